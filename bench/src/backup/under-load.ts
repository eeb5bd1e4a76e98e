// Measures what a running backup costs a producer. Turns with and without a backup alternate on one cluster, and are
// compared within each round, because the speed of a shared machine changes from minute to minute.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type LocalCluster, PlannedCluster } from '@quorate/cluster-tests'
import type { BenchmarkResult, ReportTable } from '../report.ts'
import { median, medianInterval, rounded, thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import { createBackup } from './command.ts'
import { fill, partitions, storedTopic } from './fill.ts'
import { type Turn, turn } from './turn.ts'

export interface UnderLoadOptions {
  /** The size of the records that each backup copies, apart from those that are sent meanwhile. */
  readonly storedBytes: number
  readonly rounds: number
  readonly warmUpSeconds: number
  readonly dataFolder: string
  /** The value of `--rate` for `backup create`. Without it, the command uses its default. */
  readonly rate?: string | undefined
}

interface Pair {
  readonly load: string
  readonly without: Turn
  readonly during: Turn
  readonly backupBytesPerSecond: number
}

export async function backupUnderLoad(options: UnderLoadOptions): Promise<BenchmarkResult> {
  const cluster = await PlannedCluster.start()
  try {
    const pairs = await whileNodesRun(cluster, () => measured(cluster, options))
    return { tables: [summary(pairs, options.rate)], raw: { pairs } }
  } finally {
    await cluster.stop()
  }
}

async function measured(cluster: LocalCluster, options: UnderLoadOptions): Promise<Pair[]> {
  const client = await cluster.connect()
  await client.admin.createTopic(storedTopic, { partitions, replicas: 3 })
  await fill(cluster, client, options.storedBytes)
  const target = { cluster, client, partitions }
  const unpaced = Number.POSITIVE_INFINITY
  await turn(target, unpaced, () => sleep(options.warmUpSeconds * 1000))
  const folder = join(options.dataFolder, 'under-load')
  const flags = options.rate === undefined ? [] : ['--rate', options.rate]
  let seconds = 0
  const pair = async (load: string, perSecond: number, isBackupFirst: boolean): Promise<Pair> => {
    const alone = () => turn(target, perSecond, () => sleep(seconds * 1000))
    const before = isBackupFirst ? undefined : await alone()
    let backupBytesPerSecond = 0
    const during = await turn(target, perSecond, async () => {
      const created = await createBackup(cluster, folder, ...flags)
      backupBytesPerSecond = created.readBytes / created.seconds
    })
    rmSync(folder, { recursive: true })
    seconds = during.seconds
    const without = before ?? (await alone())
    const rates = `${thousands(without.perSecond)} sends/s, and ${thousands(during.perSecond)} during a backup`
    process.stderr.write(`${load}: ${rates}\n`)
    return { load, without, during, backupBytesPerSecond }
  }
  const pairs: Pair[] = []
  for (let round = 0; round < options.rounds; round += 1) {
    const full = await pair('As fast as possible', unpaced, round % 2 === 0)
    pairs.push(full, await pair('Half of that rate', full.without.perSecond / 2, round % 2 === 0))
  }
  return pairs
}

function summary(pairs: readonly Pair[], rate: string | undefined): ReportTable {
  const rows = [...Map.groupBy(pairs, ({ load }) => load)].map(([load, own]) => {
    const middle = (of: (pair: Pair) => number): number => median(own.map(of))
    const ratios = own.map(({ during, without }) => during.perSecond / without.perSecond)
    const interval = medianInterval(ratios)?.map((bound) => rounded(bound))
    return [
      load,
      thousands(middle(({ without }) => without.perSecond)),
      thousands(middle(({ during }) => during.perSecond)),
      rounded(median(ratios)),
      interval?.join(' to ') ?? '–',
      `${middle(({ without }) => without.p99Ms).toFixed(0)} and ${middle(({ during }) => during.p99Ms).toFixed(0)}`,
      String(own.reduce((sum, { during }) => sum + during.failed, 0)),
      rounded(middle((each) => each.backupBytesPerSecond) / 1024 ** 2, 0),
    ]
  })
  return {
    title: `Sends of 1 KiB without and during a backup at ${rate === undefined ? 'the default rate' : `--rate ${rate}`}`,
    columns: [
      'load',
      'sends/s without',
      'sends/s during',
      'ratio',
      '95% interval',
      'p99 in ms',
      'failed during',
      'backup MiB/s',
    ],
    rows,
    note: 'The targets are a ratio of at least 0.90 and no failed send. The interval needs at least six rounds.',
  }
}
