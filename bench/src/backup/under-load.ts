// Measures what a running backup costs a producer. Turns with and without a backup alternate on one cluster, and are
// compared within each round, because the speed of a shared machine changes from minute to minute. Other checkouts take
// turns in a rotating order, each with its own nodes and command. The nodes that wait are paused with SIGSTOP.
import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { PlannedCluster, quorateScript } from '@quorate/cluster-tests'
import { type Checkout, checkDistinctNames, nodesOf, parseCheckout } from '../checkout.ts'
import { progress, rotated, untilQuiet } from '../peers/peers.ts'
import { pidsOf, signalAll } from '../process-usage.ts'
import type { BenchmarkResult, ReportTable } from '../report.ts'
import { median, medianInterval, rounded, thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import { createBackup } from './command.ts'
import { fill, partitions, storedTopic } from './fill.ts'
import {
  msPerMebibyte,
  type ReadCosts,
  type ReadCostTarget,
  readCosts,
  readCostTable,
} from './read-costs.ts'
import { type Turn, type TurnTarget, turn } from './turn.ts'

export interface UnderLoadOptions {
  /** The size of the records that each backup copies, apart from those that are sent meanwhile. */
  readonly storedBytes: number
  readonly rounds: number
  readonly warmUpSeconds: number
  readonly dataFolder: string
  /** Whether each round also has a pair of turns at half of the highest rate. */
  readonly hasHalfLoad: boolean
  /** The value of `--rate` for `backup create`. Without it, the command uses its default. */
  readonly rate?: string | undefined
  /** Other checkouts of quorate, each as `NAME=DIR`. */
  readonly checkouts?: readonly string[] | undefined
}

interface Pair {
  readonly load: string
  readonly without: Turn
  readonly during: Turn
  readonly backupBytesPerSecond: number
  readonly commandMsPerMebibyte: number
}

interface SystemRounds {
  readonly name: string
  readonly pairs: Pair[]
  readonly costs: ReadCosts[]
}

interface Entrant extends SystemRounds, Pick<Checkout, 'script'> {
  readonly cluster: PlannedCluster
  storedBytes: number
  /** The length of the latest turn with a backup. The next turn without one takes as long. */
  seconds: number
}

type Target = TurnTarget & ReadCostTarget

const unpaced = Number.POSITIVE_INFINITY
/** How long the nodes get to come to rest before their CPU time is measured, and before they are paused. */
const restSecondsMax = 2

export async function backupUnderLoad(options: UnderLoadOptions): Promise<BenchmarkResult> {
  const others = (options.checkouts ?? []).map(parseCheckout)
  const checkouts = [{ name: 'quorate', script: quorateScript }, ...others]
  checkDistinctNames(checkouts.map(({ name }) => name))
  const entrants: Entrant[] = []
  try {
    for (const { name, script } of checkouts) {
      const cluster = await PlannedCluster.start(nodesOf(script))
      const entrant = { name, script, cluster, storedBytes: 0, seconds: 0, pairs: [], costs: [] }
      entrants.push(entrant)
      await awake(entrant, options, (target) => prepare(entrant, target, options))
    }
    for (let round = 0; round < options.rounds; round += 1) {
      for (const entrant of rotated(entrants, round))
        await awake(entrant, options, (target) => measureRound(entrant, target, round, options))
    }
  } finally {
    for (const { cluster } of entrants) signalAll(pidsOf(cluster.nodes), 'SIGCONT')
    await Promise.all(entrants.map(({ cluster }) => cluster.stop()))
  }
  const systems = entrants.map(({ name, pairs, costs }) => ({ name, pairs, costs }))
  const tables = [summary(systems, options.rate), readCostTable(systems)]
  return { tables, raw: { underLoad: systems } }
}

/** Lets the nodes run during `work`. All checkouts are driven by the client library of this one. */
async function awake(
  { cluster, script, storedBytes }: Entrant,
  { dataFolder }: UnderLoadOptions,
  work: (target: Target) => Promise<void>,
): Promise<void> {
  const pids = pidsOf(cluster.nodes)
  signalAll(pids, 'SIGCONT')
  await whileNodesRun(cluster, async () => {
    await untilQuiet(pids, restSecondsMax)
    const client = await cluster.connect()
    await work({ cluster, client, partitions, script, storedBytes })
    await client.close()
  })
  signalAll(pids, 'SIGSTOP')
  // Data that these nodes left in the page cache must not be written during the next turn.
  execFileSync('sync', ['--file-system', dataFolder])
}

async function prepare(entrant: Entrant, target: Target, options: UnderLoadOptions): Promise<void> {
  await target.client.admin.createTopic(storedTopic, { partitions, replicas: 3 })
  entrant.storedBytes = await fill(target.cluster, target.client, options.storedBytes)
  await turn(target, unpaced, () => sleep(options.warmUpSeconds * 1000))
  // The first run of a checkout's command fills Node's compile cache, which takes longer than a short backup.
  await readCosts(target, join(options.dataFolder, 'under-load'))
}

async function measureRound(
  entrant: Entrant,
  target: Target,
  round: number,
  options: UnderLoadOptions,
): Promise<void> {
  const folder = join(options.dataFolder, 'under-load')
  const flags = options.rate === undefined ? [] : ['--rate', options.rate]
  const command = { servers: target.cluster.servers, script: target.script }
  const pair = async (load: string, perSecond: number): Promise<Pair> => {
    const alone = () => turn(target, perSecond, () => sleep(entrant.seconds * 1000))
    const before = round % 2 === 0 ? undefined : await alone()
    const backup = { backupBytesPerSecond: 0, commandMsPerMebibyte: 0 }
    const during = await turn(target, perSecond, async () => {
      const { readBytes, seconds, cpuSeconds } = await createBackup(command, folder, ...flags)
      backup.backupBytesPerSecond = readBytes / seconds
      backup.commandMsPerMebibyte = msPerMebibyte(cpuSeconds, readBytes)
    })
    rmSync(folder, { recursive: true })
    entrant.seconds = during.seconds
    const without = before ?? (await alone())
    const rates = `${thousands(without.perSecond)} sends/s, and ${thousands(during.perSecond)} during a backup`
    progress(`round ${round + 1}, ${entrant.name}, ${load.toLowerCase()}: ${rates}`)
    return { load, without, during, ...backup }
  }
  const full = await pair('As fast as possible', unpaced)
  entrant.pairs.push(full)
  if (options.hasHalfLoad)
    entrant.pairs.push(await pair('Half of that rate', full.without.perSecond / 2))
  await untilQuiet(pidsOf(target.cluster.nodes), restSecondsMax)
  entrant.costs.push(await readCosts(target, folder))
}

function summary(systems: readonly SystemRounds[], rate: string | undefined): ReportTable {
  const groups = systems.flatMap(({ name, pairs }) =>
    [...Map.groupBy(pairs, ({ load }) => load)].map(([load, own]) => ({ name, load, own })),
  )
  const rows = groups.map(({ name, load, own }) => {
    const middle = (of: (pair: Pair) => number): number => median(own.map(of))
    const ratios = own.map(({ during, without }) => during.perSecond / without.perSecond)
    const interval = medianInterval(ratios)?.map((bound) => rounded(bound))
    return [
      name,
      load,
      thousands(middle(({ without }) => without.perSecond)),
      thousands(middle(({ during }) => during.perSecond)),
      rounded(median(ratios)),
      interval?.join(' to ') ?? '–',
      `${middle(({ without }) => without.p99Ms).toFixed(0)} and ${middle(({ during }) => during.p99Ms).toFixed(0)}`,
      String(own.reduce((sum, { during }) => sum + during.failed, 0)),
      rounded(middle((each) => each.backupBytesPerSecond) / 1024 ** 2, 0),
      rounded(middle((each) => each.commandMsPerMebibyte)),
    ]
  })
  return {
    title: `Sends of 1 KiB without and during a backup at ${rate === undefined ? 'the default rate' : `--rate ${rate}`}`,
    columns: [
      'system',
      'load',
      'sends/s without',
      'sends/s during',
      'ratio',
      '95% interval',
      'p99 in ms',
      'failed during',
      'backup MiB/s',
      "command's CPU in ms per MiB",
    ],
    rows,
    note: 'The targets are a ratio of at least 0.80 and no failed send. The interval needs at least six rounds.',
  }
}
