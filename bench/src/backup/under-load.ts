// Measures what a running backup costs a producer. Turns with and without a backup alternate on one cluster, and are
// compared within each round, because the speed of a shared machine changes from minute to minute.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, topic } from '@quorate/client'
import { type LocalCluster, PlannedCluster } from '@quorate/cluster-tests'
import type { BenchmarkResult, ReportTable } from '../report.ts'
import {
  median,
  medianInterval,
  newHistogram,
  percentiles,
  rounded,
  thousands,
} from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import { createBackup } from './command.ts'
import { fill, partitions, storedTopic } from './fill.ts'

export interface UnderLoadOptions {
  /** The size of the records that each backup copies, apart from those that are sent meanwhile. */
  readonly storedBytes: number
  readonly rounds: number
  readonly warmUpSeconds: number
  readonly dataFolder: string
  /** The value of `--rate` for `backup create`. Without it, the command uses its default. */
  readonly rate?: string | undefined
}

interface Turn {
  readonly seconds: number
  readonly perSecond: number
  readonly failed: number
  readonly p99Ms: number
}

interface Pair {
  readonly load: string
  readonly without: Turn
  readonly during: Turn
  readonly backupBytesPerSecond: number
}

const value = new Uint8Array(1024).fill(0x78)
const inFlightMax = 2000
const loadTopic = topic('load', { codec: 'bytes' })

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
  const unpaced = Number.POSITIVE_INFINITY
  await turn(client, unpaced, () => sleep(options.warmUpSeconds * 1000))
  const folder = join(options.dataFolder, 'under-load')
  const flags = options.rate === undefined ? [] : ['--rate', options.rate]
  let seconds = 0
  const pair = async (load: string, perSecond: number, isBackupFirst: boolean): Promise<Pair> => {
    const alone = () => turn(client, perSecond, () => sleep(seconds * 1000))
    const before = isBackupFirst ? undefined : await alone()
    let backupBytesPerSecond = 0
    const during = await turn(client, perSecond, async () => {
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

/** Sends to a new topic for as long as `work` takes. Only sends that are acknowledged in that time count. */
async function turn(
  client: Client,
  perSecond: number,
  work: () => Promise<unknown>,
): Promise<Turn> {
  await client.admin.createTopic(loadTopic.name, { partitions, replicas: 3 })
  const producer = client.producer()
  await Promise.all(
    Array.from({ length: partitions }, (_, partition) =>
      producer.send(loadTopic, value, { partition }),
    ),
  )
  const latencies = newHistogram()
  const startMs = performance.now()
  let [sent, acknowledged, failed] = [0, 0, 0]
  const sendDue = (): void => {
    const due = ((performance.now() - startMs + 1) / 1000) * perSecond
    while (sent < due && sent - acknowledged - failed < inFlightMax) {
      const calledMs = performance.now()
      sent += 1
      producer.send(loadTopic, value).then(
        () => {
          acknowledged += 1
          latencies.recordValue(Math.ceil((performance.now() - calledMs) * 1000))
        },
        () => {
          failed += 1
        },
      )
    }
  }
  const timer = setInterval(sendDue, 1)
  try {
    await work()
  } finally {
    clearInterval(timer)
  }
  const seconds = (performance.now() - startMs) / 1000
  const rate = acknowledged / seconds
  await producer.close()
  await client.admin.deleteTopic(loadTopic.name)
  return { seconds, perSecond: rate, failed, p99Ms: percentiles(latencies).p99Ms }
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
