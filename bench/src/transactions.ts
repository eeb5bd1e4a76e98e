// What a transaction costs beside plain `send`: records a second with as many of them in flight, and the
// time of a call. In each round the two take turns on the same partitions.
import { type Producer, topic } from '@quorate/client'
import { PlannedCluster } from '@quorate/cluster-tests'
import type { BenchmarkResult, ReportTable } from './report.ts'
import { median, rounded, thousands } from './statistics.ts'
import { whileNodesRun } from './while-nodes-run.ts'

type Call = () => Promise<unknown>
type Pair<Each> = Readonly<Record<'transaction' | 'plain', Each>>

interface Run {
  readonly partitions: number
  readonly perSecond: Pair<number>
  readonly p50Ms: Pair<number>
}

const target = topic('transactions', { codec: 'bytes' })
const value = new Uint8Array(1024).fill(0x78)
const recordsOfCall = 10
const recordsInFlight = 2_000
const widths = [1, 3]

export async function transactions(rounds: number, seconds: number): Promise<BenchmarkResult> {
  await using cluster = await PlannedCluster.start()
  const client = await cluster.connect()
  const runs: Run[] = []
  await whileNodesRun(cluster, async () => {
    // Round 0 warms up.
    for (let round = 0; round <= rounds; round += 1) {
      await client.admin.createTopic(target, { partitions: 3 })
      for (const partitions of widths) {
        await using producer = client.producer()
        const run = await measure(
          producer,
          partitions,
          round === 0 ? Math.min(seconds, 2) : seconds,
        )
        if (round > 0) runs.push(run)
      }
      await client.admin.deleteTopic(target)
    }
  })
  const rates = `Records of 1 KiB a second, ${thousands(recordsInFlight)} in flight`
  const times =
    'p50 in ms of one call at a time, with a record for each partition; send: one record'
  return {
    tables: [
      table(`${rates}, ${recordsOfCall} to a transaction`, runs, 'perSecond'),
      table(times, runs, 'p50Ms'),
    ],
    raw: { runs },
  }
}

async function measure(producer: Producer, partitions: number, seconds: number): Promise<Run> {
  let sent = 0
  const next = (): { partition: number } => {
    sent += 1
    return { partition: sent % partitions }
  }
  const plain: Call = () => producer.send(target, value, next())
  const together =
    (records: number): Call =>
    () =>
      producer.transaction((send) => {
        for (let record = 0; record < records; record += 1) send(target, value, next())
      })
  const p50Ms = await medianTimes({ plain, transaction: together(partitions) }, seconds)
  const perSecond = {
    plain: await rate(plain, 1, seconds),
    transaction: await rate(together(recordsOfCall), recordsOfCall, seconds),
  }
  return { partitions, perSecond, p50Ms }
}

async function rate(call: Call, records: number, seconds: number): Promise<number> {
  const startMs = performance.now()
  let stored = 0
  const loop = async (): Promise<void> => {
    for (; performance.now() - startMs < seconds * 1000; stored += records) await call()
  }
  await Promise.all(Array.from({ length: recordsInFlight / records }, loop))
  return (stored * 1000) / (performance.now() - startMs)
}

/**
 * Times the two kinds in blocks, so that a transaction's deferred work is not charged to `send`.
 */
async function medianTimes(calls: Pair<Call>, seconds: number): Promise<Pair<number>> {
  const times: Pair<number[]> = { plain: [], transaction: [] }
  for (const untilMs = performance.now() + seconds * 1000; performance.now() < untilMs; ) {
    for (const kind of ['plain', 'transaction'] as const) {
      for (let call = 0; call < 21; call += 1) {
        const startMs = performance.now()
        await calls[kind]()
        times[kind].push(performance.now() - startMs)
      }
    }
  }
  return { plain: median(times.plain), transaction: median(times.transaction) }
}

function table(title: string, runs: readonly Run[], figure: 'perSecond' | 'p50Ms'): ReportTable {
  const text = figure === 'perSecond' ? thousands : rounded
  const rows = widths.map((width) => {
    const pairs = runs.filter(({ partitions }) => partitions === width).map((run) => run[figure])
    return [
      String(width),
      text(median(pairs.map(({ transaction }) => transaction))),
      text(median(pairs.map(({ plain }) => plain))),
      rounded(median(pairs.map(({ transaction, plain }) => transaction / plain))),
    ]
  })
  return {
    title,
    columns: ['partitions', 'transaction', 'send', 'ratio'],
    rows,
    note: 'Medians over the rounds; 3 replicas.',
  }
}
