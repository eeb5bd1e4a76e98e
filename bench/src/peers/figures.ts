// Names the figures of the `peers` benchmark, and summarizes the rounds as medians, ranges and ratios.
import type { ReportTable } from '../report.ts'
import { median, rounded, thousands } from '../statistics.ts'
import type { Description } from './system.ts'

export const figureTitles = {
  sends: ['Throughput with 2,000 sends in flight', 'records/s'],
  drained: ['A group drains a backlog', 'records/s'],
  p50At200: ['p50 of a send at 200/s', 'ms'],
  p99At200: ['p99 of a send at 200/s', 'ms'],
  p50At1000: ['p50 of a send at 1,000/s', 'ms'],
  p99At1000: ['p99 of a send at 1,000/s', 'ms'],
  p50At200AfterLoad: ['p50 at 200/s, right after load', 'ms'],
  p99At200AfterLoad: ['p99 at 200/s, right after load', 'ms'],
  p50At1000AfterLoad: ['p50 at 1,000/s, right after load', 'ms'],
  p99At1000AfterLoad: ['p99 at 1,000/s, right after load', 'ms'],
  cpuPerRecord: ['CPU of all servers per record under load', 'µs'],
  cpuPerLoneWrite: ['CPU of all servers per send at 200/s', 'ms'],
  memory: ['Peak resident memory of one server', 'MiB'],
  gap: ['Write gap after SIGKILL of a leader', 'ms'],
} as const

/** The figures of the part `disk`. */
export const diskTitles = {
  limitedSends: ['Throughput on limited disks', 'records/s'],
  limitedWriteRate: ['Writes of the busiest server on its limited disk', 'MB/s'],
  writtenPerRecord: ['Written to the device by all servers, per record', 'bytes'],
  postponedPerRecord: ['The part of those bytes that was written after the load', 'bytes'],
  readPerRecord: ['Read from the device by all servers, per record', 'bytes'],
  devicePerRecord: ['Written to the device by the whole machine, per record', 'bytes'],
} as const

/** The figures of the part `tail`. */
export const tailTitles = {
  tailP50: ['p50 of a long run at 1,000/s', 'ms'],
  tailP99: ['p99 of a long run at 1,000/s', 'ms'],
  tailP999: ['p99.9 of a long run at 1,000/s', 'ms'],
  tailMax: ['The slowest send of a long run at 1,000/s', 'ms'],
} as const

/** The figures of `peers` together with those that only the `kafka` benchmark has. */
export const allTitles = {
  toolProduced: ['ProducerPerformance', 'records/s'],
  toolConsumed: ['ConsumerPerformance, after joining the group', 'records/s'],
  loneTransactions: ['Transactions of 1 producer', 'transactions/s'],
  parallelTransactions: ['Transactions of 16 producers', 'transactions/s'],
  ...figureTitles,
  ...diskTitles,
  ...tailTitles,
  cpuPerConsumed: ['CPU of all servers per consumed record', 'µs'],
  cpuPerTransaction: ['CPU of all servers per transaction, with 16 producers', 'ms'],
} as const

export type Figure = keyof typeof allTitles
export type Figures = Partial<Record<Figure, number>>

/** One turn of the part `tail`. Each array has one element for each second of the turn. */
export interface TailRun {
  readonly startedAt: string
  /** The highest latency among the sends that were due in that second. */
  readonly slowestMs: readonly number[]
  /** The most by which the client was behind its schedule in that second. */
  readonly clientLateMs: readonly number[]
}

export interface SystemResult extends Description {
  versions: string
  /** The figures of each round. The same index means the same round for every system. */
  readonly rounds: Figures[]
  /** The course of the part `tail` in each round. */
  tailRuns?: TailRun[]
  /** The error that ended the system's measurements. */
  failure?: string
}

export interface Spread {
  readonly median: number
  readonly low: number
  readonly high: number
  readonly count: number
}

/** Summarizes a figure over the rounds, or its ratio to `other` within each round. */
export function spreadOf(
  system: SystemResult,
  figure: Figure,
  other?: SystemResult,
): Spread | undefined {
  const values = system.rounds.flatMap((round, index) => {
    const divisor = other === undefined ? 1 : other.rounds[index]?.[figure]
    const value = round[figure]
    return value === undefined || !divisor ? [] : [value / divisor]
  })
  if (values.length === 0) return undefined
  const [low, high] = [Math.min(...values), Math.max(...values)]
  return { median: median(values), low, high, count: values.length }
}

export function figureText(value: number): string {
  return value >= 100 ? thousands(value) : rounded(value, value >= 10 ? 1 : 2)
}

/** By default, the systems that ratios refer to are JetStream, the baseline program and other checkouts. */
export function summary(
  systems: readonly SystemResult[],
  references: readonly SystemResult[] = systems.filter(
    ({ name, charted }) => name === 'jetstream' || !charted,
  ),
): ReportTable[] {
  const figures = (Object.keys(allTitles) as Figure[]).map((figure) =>
    figureTable(figure, systems, references),
  )
  const failures: ReportTable = {
    title: 'Failures',
    columns: ['system', 'error'],
    rows: systems.flatMap(({ label, failure }) => (failure ? [[label, failure]] : [])),
    note: 'A system takes no further part after an error, and the failed round gives no figures.',
  }
  const meanings: ReportTable = {
    title: 'What an acknowledgement means',
    columns: ['system', 'versions', 'to a producer', 'from a consumer'],
    rows: systems.map((each) => [each.label, each.versions, each.sendAck, each.consumerAck]),
    note: 'Each figure below is the median over the rounds, with the range in brackets. Ratios are taken within each round.',
  }
  return [meanings, ...figures, failures].filter(({ rows }) => rows.length > 0)
}

function figureTable(
  figure: Figure,
  systems: readonly SystemResult[],
  allReferences: readonly SystemResult[],
): ReportTable {
  const [title, unit] = allTitles[figure]
  const measured = systems.filter((system) => spreadOf(system, figure))
  const references = allReferences.filter((system) => measured.includes(system))
  const rows = measured.map((system) => [
    system.label,
    spreadText(spreadOf(system, figure)),
    ...references.map((other) =>
      spreadText(other === system ? undefined : spreadOf(system, figure, other)),
    ),
    String(spreadOf(system, figure)?.count),
  ])
  const columns = ['system', unit, ...references.map(({ label }) => `× ${label}`), 'rounds']
  const single = figure === 'gap' ? measured.find((system) => system.single) : undefined
  if (single === undefined) return { title, columns, rows }
  const note = `${single.label} has one server and no failover. The benchmark restarts that server at once, and the gap includes loading its log.`
  return { title, columns, rows, note }
}

function spreadText(spread: Spread | undefined): string {
  if (spread === undefined) return '–'
  return `${figureText(spread.median)} (${figureText(spread.low)} to ${figureText(spread.high)})`
}
