// Runs the growing topic of a fault plan. Clients send keyed records and transactions, while partitions are added. A
// stream and a group that both began at `latest` before the first send must receive every record, whatever partition it
// is in. checkers/growth-rules.ts judges the result.
import { partitionForKey, type QuorateError } from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { GrowthWitness, grownValuePrefix } from '../../simulator/cluster/growth-witness.ts'
import type { PolledRecord } from '../../simulator/history/event.ts'
import { growingTopicName, type PlanGrowth } from '../../simulator/plan/plan-growth.ts'
import {
  checkGrownRead,
  checkGrownSends,
  type GrownSend,
  placeOfGrown,
} from '../checkers/growth-rules.ts'
import { exceededRate } from '../checkers/rate-bound.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import { takeRecords, type Workload } from '../workloads/workload.ts'
import type { Feature, FeatureCounters, FeatureHooks, Phase } from './feature.ts'
import { createOwnTopic } from './own-topic.ts'
import { timerTopicName } from './timer-senders.ts'
import { timerPartitions } from './timer-traffic.ts'

type Producer = ReturnType<SimulatedClient['core']['producer']>

const topic = growingTopicName
const callOptions = { deadlineMs: 5_000, repeatable: true }
const askAgainMs = 500
/** The time that a healthy cluster gets for each step. It exceeds the age at which clients read a route again. */
const stepMs = 120_000
const keys = 6
/** One send in this many is a transaction with two records. */
const transactionsEvery = 4
const transactionMs = 3_000
const unexpected = /_INTERNAL|_INVALID|_CORRUPT|_UNKNOWN_TOPIC|_UNSUPPORTED/
const encoder = new TextEncoder()

export const growthFeature: Feature = ({ plan, cluster, workload }) =>
  plan.growth && new GrowthTraffic(cluster, plan.growth, workload)

class GrowthTraffic implements FeatureHooks {
  readonly witness: GrowthWitness
  readonly finish: Phase = ['the growing topic', () => this.#finish()]
  /** Counts the additions, the records in added partitions, and the outcomes of sends. */
  readonly #tally: Record<string, number> = {}
  readonly #cluster: SimulatedCluster
  readonly #plan: PlanGrowth
  readonly #workload: Workload
  readonly #sends: GrownSend[] = []
  readonly #streamed: PolledRecord[] = []
  /** The places of the records that the group has received. */
  readonly #handled = new Set<string>()
  /** Whether a group consumes the topic. None does in a plan with `groups`, whose checkers expect no other group. */
  readonly #hasGroup: boolean
  #isStreaming = false
  #hasJoined = false
  #isCalm = false
  #producers = 0
  #values = 0

  constructor(cluster: SimulatedCluster, plan: PlanGrowth, workload: Workload) {
    this.witness = cluster.witness(GrowthWitness)
    this.#cluster = cluster
    this.#plan = plan
    this.#workload = workload
    this.#hasGroup = cluster.plan.groups === undefined
  }

  /** Creates the topic, and starts its stream and its group. Returns false if that fails. */
  prepare(): boolean {
    const { plan } = this.#cluster
    const { reader } = this.#workload
    const { segmentBytes } = plan.settings
    const body = {
      partitions: this.#plan.partitions,
      replicas: plan.workload.replicas,
      segmentBytes,
      retentionMs: -1,
    }
    createOwnTopic(reader, { topic, body }, (topicId) => {
      this.witness.topicId = topicId
    })
    if (!this.#cluster.waitUntil(() => this.witness.topicId !== undefined, stepMs)) return false
    this.#stream()
    if (this.#hasGroup) this.#consume()
    return this.#cluster.waitUntil(
      () => this.#isStreaming && this.#hasJoined === this.#hasGroup,
      stepMs,
    )
  }

  start(): void {
    const { clients, restartListeners, reader } = this.#workload
    const { additions } = this.#plan
    for (const client of clients) this.#sendFrom(client)
    restartListeners.push((client) => this.#sendFrom(client))
    for (let added = 1; added <= additions; added += 1) {
      const atMs = (this.#cluster.plan.workload.durationMs * added) / (additions + 1)
      reader.host.setTimer(() => this.#growAll(added, () => this.#isCalm), Math.floor(atMs))
    }
  }

  stop(): void {
    this.#isCalm = true
  }

  counters(): FeatureCounters {
    return { growth: this.#tally }
  }

  /** Completes the growth in the healed cluster, sends to every partition, and returns the violations. */
  #finish(): string[] {
    const { partitions, additions } = this.#plan
    const { records } = this.witness
    const wait = (condition: () => boolean): boolean => this.#cluster.waitUntil(condition, stepMs)
    if (!wait(this.#growAll(additions, () => false))) return ['partitions cannot be added']
    const producer = this.#producerIn(this.#workload.reader, stepMs)
    const last = Array.from({ length: partitions + additions }, (_, partition) =>
      this.#send(this.#workload.reader, producer, 0, partition),
    )
    if (!wait(() => last.every(({ outcome }) => outcome === 'acked')))
      return ['a partition of the growing topic takes no writes']
    const counts = Array.from({ length: additions + 1 }, (_, added) => partitions + added)
    // A transaction with an unknown outcome may still be on its way to its second partition.
    let wrong: string[] = []
    for (let waitedMs = 0; waitedMs < stepMs && !this.#cluster.violated; waitedMs += askAgainMs) {
      wrong = [...checkGrownSends(this.#sends, records, counts), ...this.#checkConsumers()]
      if (wrong.length === 0) break
      this.#cluster.waitUntil(() => false, askAgainMs)
    }
    this.#count(
      'records in added partitions',
      records.filter((each) => each.partition >= partitions).length,
    )
    return wrong.length > 0 ? wrong : [...this.#checkRate(), ...this.#readBack(counts)]
  }

  #checkConsumers(): string[] {
    const { records } = this.witness
    const missed = records.find((each) => this.#hasGroup && !this.#handled.has(placeOfGrown(each)))
    return [
      ...checkGrownRead('the running stream', this.#streamed, records),
      ...(missed ? [`the group of the growing topic skips ${placeOfGrown(missed)}`] : []),
    ]
  }

  #checkRate(): string[] {
    const { plan } = this.#cluster
    const { rate } = this.#plan
    const hasWrongClocks =
      plan.settings.calendarSpeed !== undefined ||
      plan.steps.some(({ fault }) => fault.endsWith('-clock'))
    if (rate === 0 || hasWrongClocks || !this.#hasGroup) return []
    this.#count('deliveries within a rate', this.witness.deliveriesMs.length)
    const excess = exceededRate(this.witness.deliveriesMs, { fromMs: 0, toMs: Infinity, rate })
    return excess === undefined ? [] : [`the group of the growing topic ${excess}`]
  }

  /** Reads the topic to its end in a client that has sent to it: once whole, and once by a key that has moved. */
  #readBack(counts: readonly number[]): string[] {
    const names = Array.from({ length: keys }, (_, number) => `key-${number}`)
    const moved = names.find(
      (name) => new Set(counts.map((count) => partitionForKey(name, count))).size > 1,
    )
    return [undefined, moved].flatMap((key) => {
      const due = this.witness.records.filter((each) => key === undefined || each.key === key)
      const name = key === undefined ? 'a stream to the end' : 'a stream by key'
      const read: PolledRecord[] = []
      let failure: QuorateError | undefined
      const reader = this.#workload.clients[0]!.core.reader(
        {
          ...{ topic, from: { kind: 'earliest' }, partitions: undefined, untilEnd: true },
          ...{ key: key === undefined ? key : encoder.encode(key), maxBufferedBytes: 1 << 20 },
        },
        {
          started: () => {},
          ready: () => void read.push(...takeRecords(reader, topic)),
          failed: (error) => {
            failure = error
          },
        },
      )
      const hasEnded = this.#cluster.waitUntil(() => reader.ended || failure !== undefined, stepMs)
      reader.close()
      if (failure !== undefined || !hasEnded) return `${name} does not end: ${failure?.message}`
      // A transaction whose client has crashed may be released during the read.
      const before = new Set(due.map(placeOfGrown))
      return checkGrownRead(
        name,
        read.filter((each) => before.has(placeOfGrown(each))),
        due,
      )
    })
  }

  /** Retries `alter` until each topic has gained `added` partitions. Returns a function that is true once all have. */
  #growAll(added: number, givesUp: () => boolean): () => boolean {
    const { reader } = this.#workload
    const open = new Map([[topic, this.#plan.partitions + added]])
    if (this.#cluster.plan.timers) open.set(timerTopicName, timerPartitions + added)
    const grow = (name: string, partitions: number): void => {
      if (givesUp()) return
      reader.call('alter', name, { partitions, force: true }, callOptions, (_reply, error) => {
        if (error === undefined && !this.#isCalm) this.#count('additions under faults')
        // A later addition may have overtaken this one.
        if (error === undefined || error.message.includes('cannot be removed')) open.delete(name)
        else reader.host.setTimer(() => grow(name, partitions), askAgainMs)
      })
    }
    for (const [name, partitions] of open) grow(name, partitions)
    return () => open.size === 0
  }

  #stream(): void {
    const { core, host } = this.#workload.reader
    const reader = core.reader(
      {
        topic,
        from: { kind: 'latest' },
        partitions: undefined,
        untilEnd: false,
        maxBufferedBytes: 1 << 20,
      },
      {
        started: () => {
          this.#isStreaming = true
        },
        ready: () => void this.#streamed.push(...takeRecords(reader, topic)),
        failed: ({ message }) => {
          if (this.#isStreaming)
            this.#cluster.alarms.push(`the stream of the growing topic fails: ${message}`)
          else host.setTimer(() => this.#stream(), askAgainMs)
        },
      },
    )
  }

  #consume(): void {
    const { core, host } = this.#workload.reader
    const { rate } = this.#plan
    const handleAll = (): void => {
      this.#hasJoined = true
      for (let work = consumer.start(); work !== undefined; work = consumer.start()) {
        for (const lease of work.leases) {
          this.#handled.add(placeOfGrown(lease))
          consumer.settle(lease, { kind: 'ack' })
        }
        consumer.finish(work)
      }
    }
    const consumer = core.consumer(
      {
        ...{ group: topic, topic, from: 'latest', orderBy: 'key', concurrency: 16, batch: 1 },
        ...{ timeoutMs: stepMs, isLoop: false, untilEnd: false },
        retry: { attempts: 'unlimited', backoffMs: [100] },
        ...(rate > 0 && { rate: `${rate}/s` as const }),
      },
      {
        ...{ started: handleAll, ready: handleAll, aborted: () => {}, timedOut: () => {} },
        ended: () => host.setTimer(() => this.#consume(), askAgainMs),
      },
    )
  }

  #producerIn({ core }: SimulatedClient, deliveryTimeoutMs: number): Producer {
    const sizes = { maxBatchBytes: 16 * 1024, maxBufferedBytes: 1 << 20 }
    return core.producer({ lingerMs: 0, deliveryTimeoutMs, compression: 'none', ...sizes })
  }

  #sendFrom(client: SimulatedClient): void {
    const { host } = client
    const producer = this.#producerIn(client, this.#cluster.plan.settings.deliveryTimeoutMs)
    const number = ++this.#producers
    const next = (): void => {
      if (this.#isCalm) return
      if (this.#below('transaction', transactionsEvery) === 0) this.#transact(client)
      else this.#send(client, producer, number)
      host.setTimer(next, this.#plan.everyMs)
    }
    next()
  }

  #send(
    client: SimulatedClient,
    producer: Producer,
    number: number,
    partition?: number,
  ): GrownSend {
    const { value, record } = this.#newRecord(client, partition)
    const send: GrownSend = { values: [value], producer: number, outcome: 'unknown' }
    this.#sends.push(send)
    producer.send({
      ...record,
      settled: (error, partition, offset) => {
        if (offset >= 0) send.place = placeOfGrown({ partition, offset })
        this.#ended(send, 'sends', error)
      },
    })
    return send
  }

  #transact(client: SimulatedClient): void {
    const both = [this.#newRecord(client), this.#newRecord(client)]
    const send: GrownSend = {
      values: both.map(({ value }) => value),
      producer: undefined,
      outcome: 'unknown',
    }
    this.#sends.push(send)
    const untilMs = client.host.monotonicMs() + transactionMs
    const request = {
      records: both.map(({ record }) => record),
      compression: 'none',
      untilMs,
    } as const
    client.core.transaction(request, (error) => this.#ended(send, 'transactions', error))
  }

  /** Returns a record with a random key, or one without a key for the given partition. */
  #newRecord({ host }: SimulatedClient, partition?: number) {
    const value = `${grownValuePrefix}${++this.#values}`
    const key = partition === undefined ? encoder.encode(`key-${this.#below('key', keys)}`) : null
    const timestampMs = Math.floor(host.wallMs())
    return {
      value,
      record: { topic, partition, key, value: encoder.encode(value), headers: [], timestampMs },
    }
  }

  #ended(send: GrownSend, kind: string, error: QuorateError | undefined): void {
    send.outcome =
      error === undefined ? 'acked' : error.outcome === 'not-applied' ? error.outcome : 'unknown'
    this.#count(`${kind} ${send.outcome}`)
    // A partition rightly refuses a deadline that was set before its clock jumped back.
    const hasWrongClocks = this.#cluster.plan.steps.some(({ fault }) => /^\w+-clock$/.test(fault))
    if (hasWrongClocks && error?.message.includes('check the clocks')) return
    if (error !== undefined && unexpected.test(error.code))
      this.#cluster.alarms.push(`a send to the growing topic fails: ${error.message}`)
  }

  #count(what: string, times = 1): void {
    this.#tally[what] = (this.#tally[what] ?? 0) + times
  }

  #below(purpose: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`growth/${purpose}`, bound)
  }
}
