// Measures what rights and TLS cost, as ratios to an open cluster without users. The speed of a shared machine drifts
// by more than rights cost. Each comparison therefore runs many short rounds, and divides only figures of one round.
import { type Client, topic } from '@quorate/client'
import { parseCheckout } from '../checkout.ts'
import { cpuSeconds, pidsOf } from '../process-usage.ts'
import { processorTime } from '../processor-time.ts'
import type { BenchmarkResult, ReportTable } from '../report.ts'
import { sendAsFastAsPossible } from '../send-load.ts'
import { median, medianInterval, rounded, thousands } from '../statistics.ts'
import { whileNodesRun } from '../while-nodes-run.ts'
import { batchOf, recordsIn, WriteLoad } from '../write-load.ts'
import { partitions, SecuredCluster, topicName } from './secured-cluster.ts'

export interface SecurityOptions {
  /** The duration of both comparisons together, with their warm-up. */
  readonly minutes: number
  /** The duration of one run of one workload. */
  readonly seconds: number
  /** A value of `--checkout`. If it is given, only locked clusters of that checkout and of this one are compared. */
  readonly checkout?: string | undefined
}

interface Variant {
  readonly nodes: SecuredCluster
  readonly locked: boolean
  readonly tls: boolean
}

interface Sent {
  readonly records: number
  readonly seconds: number
  /** The number of batches that were refused and sent again, by error code. */
  readonly errors?: Readonly<Record<string, number>>
}

interface Run extends Sent {
  readonly requests: number
  /** The CPU time of the three nodes together. */
  readonly nodesSeconds: number
}

/** Holds one run of each workload, by the workload's name. */
type Runs = Readonly<Record<string, Run>>

interface Round {
  readonly open: Runs
  readonly secured: Runs
}

interface Comparison {
  readonly rounds: readonly Round[]
  /** The share of all cores that other processes used meanwhile. */
  readonly othersPercent: number
}

type Workload = (client: Client, load: WriteLoad, seconds: number) => Promise<Sent>

const workloads: Readonly<Record<string, Workload>> = {
  'send() of 1 KiB': async (client, _load, seconds) => {
    const { sends, seconds: took } = await sendAsFastAsPossible(client, topicName, seconds)
    return { records: sends, seconds: took }
  },
  // Rights are checked once for each batch, so they weigh most when a batch has only one record.
  'Batches of 1 KiB': batches(1024, 64),
  'Batches of 128 KiB': batches(128 * 1024, 16),
}

const measures: Readonly<Record<string, (run: Run) => number>> = {
  'records/s': ({ records, seconds }) => records / seconds,
  'CPU µs/record': ({ records, nodesSeconds }) => (1e6 * nodesSeconds) / records,
  'CPU µs/request': ({ requests, nodesSeconds }) => (1e6 * nodesSeconds) / requests,
}

/** The shares of the whole duration. Rights get the most, because their cost is the hardest to tell from noise. */
const shares = { warmUp: 0.1, tls: 0.2, rights: 0.7 }

export async function security(options: SecurityOptions): Promise<BenchmarkResult> {
  const { minutes, seconds, checkout } = options
  if (checkout !== undefined) return againstCheckout(checkout, options)
  const msOf = (part: keyof typeof shares): number => shares[part] * minutes * 60_000
  await using plain = await SecuredCluster.start({ tls: false })
  const open = { nodes: plain, locked: false, tls: false }
  let tls: Comparison
  // A running node cannot give up its certificate, so TLS needs a second cluster. It is compared first, while
  // both clusters are equally old.
  {
    await using encrypted = await SecuredCluster.start({ tls: true })
    const secured = { nodes: encrypted, locked: true, tls: true }
    await compare('warm-up', open, secured, seconds, msOf('warmUp'))
    tls = await compare('TLS', open, secured, seconds, msOf('tls'))
  }
  // Two clusters can differ by a few percent for as long as they run, so rights are compared on the same processes.
  const rights = await compare('rights', open, { ...open, locked: true }, seconds, msOf('rights'))
  return {
    tables: [
      table('Rights', ['open', 'locked'], rights),
      table('Rights and TLS', ['open', 'locked with TLS'], tls),
    ],
    raw: { rights, tls },
  }
}

/** Two clusters can differ by a few percent for as long as they run, so the rounds are spread over several pairs. */
const checkoutPairs = 4

async function againstCheckout(
  checkout: string,
  { minutes, seconds }: SecurityOptions,
): Promise<BenchmarkResult> {
  const { name, script } = parseCheckout(checkout)
  const pairMs = (minutes * 60_000) / checkoutPairs
  const parts: Comparison[] = []
  while (parts.length < checkoutPairs) {
    await using other = await SecuredCluster.start({ tls: false, script })
    await using own = await SecuredCluster.start({ tls: false })
    const locked = (nodes: SecuredCluster): Variant => ({ nodes, locked: true, tls: false })
    await compare('warm-up', locked(other), locked(own), seconds, 0.25 * pairMs)
    parts.push(await compare(name, locked(other), locked(own), seconds, 0.75 * pairMs))
  }
  const all = {
    rounds: parts.flatMap(({ rounds }) => rounds),
    othersPercent: median(parts.map(({ othersPercent }) => othersPercent)),
  }
  return { tables: [table('Locked clusters', [name, 'this checkout'], all)], raw: { parts } }
}

/** Runs at least one round, and more until `durationMs` has passed. The two variants take turns to go first. */
async function compare(
  name: string,
  open: Variant,
  secured: Variant,
  seconds: number,
  durationMs: number,
): Promise<Comparison> {
  const untilMs = performance.now() + durationMs
  const used = processorTime([
    ...new Set([open, secured].flatMap(({ nodes }) => nodes.cluster.nodes)),
  ])
  const measure = (variant: Variant): Promise<Runs> =>
    whileNodesRun(variant.nodes.cluster, () => runWorkloads(variant, seconds))
  const rounds: Round[] = []
  while (rounds.length === 0 || performance.now() < untilMs) {
    if (rounds.length % 10 === 0) process.stderr.write(`${name}: round ${rounds.length + 1}\n`)
    rounds.push(
      rounds.length % 2 === 0
        ? { open: await measure(open), secured: await measure(secured) }
        : { secured: await measure(secured), open: await measure(open) },
    )
  }
  return { rounds, othersPercent: used().othersPercent }
}

async function runWorkloads(variant: Variant, seconds: number): Promise<Runs> {
  const { nodes, locked } = variant
  await nodes.setLocked(locked)
  await using client = await nodes.connect()
  const load = await WriteLoad.open(nodes.cluster, client, topicName, nodes.login)
  try {
    await reachAllLeaders(client)
    const runs: Record<string, Run> = {}
    let before = await nodes.connections()
    for (const [name, workload] of Object.entries(workloads)) {
      const cpu = cpuSeconds(pidsOf(nodes.cluster.nodes))
      const sent = await workload(client, load, seconds)
      const nodesSeconds = cpu()
      const after = await nodes.connections()
      let requests = 0
      for (const [id, { in_msgs }] of after) requests += in_msgs - (before.get(id)?.in_msgs ?? 0)
      runs[name] = { ...sent, requests, nodesSeconds }
      before = after
    }
    await nodes.verify(client, variant)
    return runs
  } finally {
    load.close()
  }
}

/** Sends to each partition, so that the client's handshakes and logins are over before a run starts. */
async function reachAllLeaders(client: Client): Promise<void> {
  await using producer = client.producer()
  const target = topic(topicName, { codec: 'bytes' })
  await Promise.all(
    Array.from({ length: partitions }, (_unused, partition) =>
      producer.send(target, new Uint8Array(1), { partition }),
    ),
  )
}

function batches(bytes: number, window: number): Workload {
  const batch = batchOf(bytes)
  return async (_client, load, seconds) => {
    const { frames, seconds: took, errors } = await load.run(batch, window, seconds)
    return { records: frames * recordsIn(bytes), seconds: took, errors }
  }
}

function table(
  title: string,
  names: readonly [open: string, secured: string],
  { rounds, othersPercent }: Comparison,
): ReportTable {
  const figure = (value: number): string => (value < 1000 ? rounded(value) : thousands(value))
  const rows = Object.keys(workloads).flatMap((workload) =>
    Object.entries(measures).map(([unit, measure]) => {
      const open = rounds.map((round) => measure(round.open[workload]!))
      const secured = rounds.map((round) => measure(round.secured[workload]!))
      const ratios = secured.map((value, index) => value / open[index]!)
      const interval = medianInterval(ratios)?.map((bound) => rounded(bound, 3))
      return [
        workload,
        unit,
        figure(median(open)),
        figure(median(secured)),
        rounded(median(ratios), 3),
        interval?.join(' to ') ?? 'too few rounds',
      ]
    }),
  )
  return {
    title,
    columns: ['', 'unit', ...names, 'ratio', '95% interval'],
    rows,
    note: [
      `Rounds: ${rounds.length}. The ratio is the median of the ratios within each round. CPU time is that of all`,
      `three nodes. Other processes used ${rounded(othersPercent, 0)}% of the machine's CPU time.`,
    ].join('\n'),
  }
}
