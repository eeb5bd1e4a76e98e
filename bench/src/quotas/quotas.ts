// Measures how well a quota holds: the rate that a flooding user gets, and what its flood does to the latency of another
// user. Each flood is compared with a run without it directly before or after, because the speed of a shared machine drifts.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, topic } from '@quorate/client'
import { waitUntil } from '@quorate/cluster-tests'
import { callOperation, type Grant } from '@quorate/protocol/private'
import { chosen } from '../chosen.ts'
import { sendAtRate } from '../peers/workload.ts'
import type { BenchmarkResult, ReportTable } from '../report.ts'
import { SecuredCluster, topicName } from '../security/secured-cluster.ts'
import { median, medianInterval, type Percentiles, rounded } from '../statistics.ts'
import { batchOf, smallRetention, WriteLoad } from '../write-load.ts'
import type { FloodKind, FloodTarget } from './flooder.ts'

export interface QuotasOptions {
  /** The duration of one measurement of the latency. */
  readonly seconds: number
  readonly rounds: number
  /** The kinds of flood to run. The default is all. */
  readonly parts?: readonly string[] | undefined
}

interface FloodCase {
  readonly title: string
  readonly kind: FloodKind
  readonly topic: 'flooded' | 'backlog'
  readonly isUnlimited?: true
}

interface FloodRound {
  readonly alone: Percentiles
  readonly flooded: Percentiles
  /** The bytes of the values that the flooding user has sent or read. */
  readonly bytesPerSecond: number
}

const quotaBytesPerSecond = 1024 * 1024
const otherSendsPerSecond = 200
/** A flood runs this long before it is measured, so that the burst which an idle user has saved up does not count. */
const leadInSeconds = 2
const unlimitedRoundsMax = 6

const allCases: readonly FloodCase[] = [
  { title: '`send()`', kind: 'send', topic: 'flooded' },
  { title: 'Batches on 16 connections', kind: 'batches', topic: 'flooded' },
  { title: 'HTTP on 32 connections', kind: 'http', topic: 'flooded' },
  { title: 'Kafka producers', kind: 'kafka-send', topic: 'flooded' },
  { title: '`consume()`', kind: 'consume', topic: 'backlog' },
  { title: 'Kafka consumer', kind: 'kafka-consume', topic: 'backlog' },
  { title: 'Batches without a quota', kind: 'batches', topic: 'flooded', isUnlimited: true },
]

export async function quotas({ seconds, rounds, parts }: QuotasOptions): Promise<BenchmarkResult> {
  const kinds = chosen('flood', [...new Set(allCases.map(({ kind }) => kind))], parts)
  const cases = allCases.filter(({ kind }) => kinds.includes(kind))
  await using nodes = await SecuredCluster.start({ tls: false, kafka: true })
  await createTopics(nodes, seconds)
  await nodes.setLocked(true)
  await using client = await nodes.connect()
  const measure = latencyOf(client, seconds)
  const results = cases.map((): FloodRound[] => [])
  const runRound = async (round: number, isUnlimited: boolean): Promise<void> => {
    process.stderr.write(round === 0 ? 'warm-up\n' : `round ${round}\n`)
    for (const [index, each] of cases.entries()) {
      if ((each.isUnlimited === true) !== isUnlimited) continue
      const before = round % 2 === 0 ? await measure() : undefined
      const during = await floodAtOneLeader(nodes, each, `flood-${round}-${index}`, measure)
      const alone = before ?? (await measure())
      const [from, to] = [alone, during.flooded].map(({ p99Ms }) => rounded(p99Ms, 1))
      process.stderr.write(`  ${each.title}: p99 is ${from} ms alone and ${to} ms with the flood\n`)
      // Round 0 is a warm-up, in which V8 optimizes the nodes' code for each protocol, so its result is discarded.
      if (round > 0) results[index]!.push({ ...during, alone })
    }
  }
  for (let round = 0; round <= rounds; round++) await runRound(round, false)
  // A flood without a quota comes last, because the nodes keep working on its data after it has ended.
  for (let round = 1; round <= Math.min(rounds, unlimitedRoundsMax); round++)
    await runRound(round, true)
  const raw = Object.fromEntries(cases.map(({ title }, index) => [title, results[index]]))
  return { tables: [table(cases, results)], raw }
}

/** A quota holds on each node, so both topics have one partition. The backlog lasts for twice the quota. */
async function createTopics(nodes: SecuredCluster, seconds: number): Promise<void> {
  await using client = await nodes.connect()
  for (const name of ['flooded', 'backlog'])
    await client.admin.createTopic(name, { partitions: 1, replicas: 3, ...smallRetention })
  const load = await WriteLoad.open(nodes.cluster, client, 'backlog')
  const batchBytes = 16 * 1024
  const backlogBytes = 2 * quotaBytesPerSecond * (seconds + leadInSeconds + 2)
  await load.send(batchOf(batchBytes), 16, Math.ceil(backlogBytes / batchBytes))
  load.close()
}

function latencyOf(client: Client, seconds: number): () => Promise<Percentiles> {
  const producer = client.producer()
  const target = topic(topicName, { codec: 'bytes' })
  const value = new Uint8Array(1024)
  return () =>
    sendAtRate({ send: () => producer.send(target, value) }, otherSendsPerSecond, seconds)
}

/** Runs a flood, and repeats it once if the partition's leader changes during it. Some floods send to one fixed node. */
async function floodAtOneLeader(
  nodes: SecuredCluster,
  each: FloodCase,
  user: string,
  measure: () => Promise<Percentiles>,
): Promise<Omit<FloodRound, 'alone'>> {
  const termOf = async (): Promise<number> =>
    (await nodes.admin.describeTopic(each.topic)).partitionStates[0]!.term
  const term = await termOf()
  const first = flood(nodes, each, user, measure)
  await Promise.allSettled([first])
  if ((await termOf()) === term) return first
  process.stderr.write(
    `The leader has changed during the flood '${each.kind}', which is repeated.\n`,
  )
  return flood(nodes, each, `${user}-again`, measure)
}

/** Runs one flood as a new user, and measures the other user's latency meanwhile. */
async function flood(
  nodes: SecuredCluster,
  { kind, topic: name, isUnlimited }: FloodCase,
  user: string,
  measure: () => Promise<Percentiles>,
): Promise<Omit<FloodRound, 'alone'>> {
  const grant: Grant[] = [
    { right: name === 'flooded' ? 'produce' : 'consume', on: name },
    { right: 'group', on: user },
  ]
  const rate = isUnlimited ? 'unlimited' : quotaBytesPerSecond
  const token = await nodes.addUser(user, {
    grant,
    quota: { produceRate: rate, consumeRate: rate },
  })
  const { leader } = (await nodes.admin.describeTopic(name)).partitionStates[0]!
  const { address, http, kafka } = nodes.cluster.nodes.find(({ id }) => id === leader)!
  const target: FloodTarget = { kind, address, http, kafka: kafka!, user, token, topic: name }
  const flooder = fork(new URL('./flooder.ts', import.meta.url), [JSON.stringify(target)])
  const exited = once(flooder, 'exit')
  const count = async (): Promise<number> => {
    if (flooder.connected) flooder.send('count')
    const reply = await Promise.race([once(flooder, 'message'), exited.then(() => undefined)])
    if (reply === undefined)
      throw new Error(`The flood '${kind}' has failed, so this is no result.`)
    return reply[0]
  }
  try {
    await waitUntil('the flood has begun', async () => (await count()) > 0, { timeoutMs: 30_000 })
    await sleep(1000 * leadInSeconds)
    const [fromBytes, fromMs] = [await count(), performance.now()]
    const flooded = await measure()
    const bytes = (await count()) - fromBytes
    return { flooded, bytesPerSecond: (1000 * bytes) / (performance.now() - fromMs) }
  } finally {
    flooder.kill()
    await exited
    await untilQuiet(nodes, name)
  }
}

/** Waits until a topic no longer grows, because a node may still carry out the requests of a flood that has ended. */
async function untilQuiet({ admin }: SecuredCluster, name: string): Promise<void> {
  const request = { verb: 'offsets', topic: name, body: { partition: 0, at: 'latest' } } as const
  for (let before = -1; ; await sleep(500)) {
    const { offset } = await callOperation(admin, request)
    if (offset === before) return
    before = offset
  }
}

function table(
  cases: readonly FloodCase[],
  results: readonly (readonly FloodRound[])[],
): ReportTable {
  const rows = cases.map(({ title }, index) => {
    const rounds = results[index]!
    const shares = rounds.map(({ bytesPerSecond }) => bytesPerSecond / quotaBytesPerSecond)
    const ratios = rounds.map(({ alone, flooded }) => flooded.p99Ms / alone.p99Ms)
    const interval = medianInterval(ratios)?.map((bound) => rounded(bound))
    return [
      title,
      rounded(median(shares)),
      `${rounded(Math.min(...shares))} to ${rounded(Math.max(...shares))}`,
      rounded(median(rounds.map(({ alone }) => alone.p99Ms)), 1),
      rounded(median(rounds.map(({ flooded }) => flooded.p99Ms)), 1),
      rounded(median(ratios)),
      interval?.join(' to ') ?? 'too few rounds',
    ]
  })
  return {
    title: 'A flood with a quota of 1 MiB/s',
    columns: [
      'flood',
      'rate ÷ quota',
      'range',
      'p99 alone, ms',
      'p99 with flood, ms',
      'ratio',
      '95% interval',
    ],
    rows,
    note: [
      `Another user sends ${otherSendsPerSecond} records of 1 KiB a second, and p99 is that of its sends. The rate counts only the`,
      'values of the flood, while a quota also counts their framing. The ratio is the median of the ratios within each round.',
    ].join('\n'),
  }
}
