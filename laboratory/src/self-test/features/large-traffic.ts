// Runs the topic with large records of a fault plan. Native and Kafka producers send them between small ones, alone and in
// transactions. A reader of each protocol and a native group must receive them whole. checkers/large-ledger.ts judges
// that, and the checks of backups cover this topic like any other.

import { changesOf } from '@quorate/node/partition/parts/change-codec'
import { batchesOf } from '@quorate/node/storage/log/compound-entry'
import { EntryType, type LogEntry } from '@quorate/node/storage/log/log-entry'
import {
  apiSubject,
  type Compression,
  type DeadLettersTaken,
  decodeBatch,
  letterTopicName,
  type QuorateError,
} from '@quorate/protocol'
import { maxLargeBatchBytes, topicOptions } from '@quorate/protocol/private'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { LargeWitness } from '../../simulator/cluster/large-witness.ts'
import { losses } from '../../simulator/plan/plan-backup.ts'
import {
  largeGroup,
  largeTopic,
  mebibyte,
  type PlanLarge,
} from '../../simulator/plan/plan-large.ts'
import {
  LargeRecordLedger,
  type ReceivedValue,
  type SizedRecord,
  type SizedSend,
  sizedValue,
} from '../checkers/large-ledger.ts'
import { SimulatedKafkaClient } from '../clients/kafka/client.ts'
import { fetchLarge, produceLarge, transactLarge } from '../clients/kafka/large-client.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import type { Workload } from '../workloads/workload.ts'
import { hasTrueClocks } from './compaction-traffic.ts'
import type { Feature, FeatureCounters, FeatureHooks, Phase } from './feature.ts'
import { createOwnTopic } from './own-topic.ts'

const { name: topic, partitions } = largeTopic
const allPartitions = [...Array(partitions).keys()]
const ways = ['native sends', 'Kafka sends', 'native transactions', 'Kafka transactions'] as const
type Way = (typeof ways)[number]

const callOptions = { deadlineMs: 5_000, repeatable: true }
const askAgainMs = 500
/** The time that a healthy cluster gets for each step. */
const stepMs = 120_000
const deliveryMs = 10_000
const smallBytes = 100
const smallEveryMs = 700
const keys = 3
/** One send in this many is compressed. Its batch is then small, and only its record is large. */
const compressedEvery = 5
const unexpected = /_INTERNAL|_INVALID|_CORRUPT|_UNKNOWN_TOPIC|_UNSUPPORTED|_TOO_LARGE/

const isLarge = ({ valueBytes }: SizedRecord): boolean => valueBytes >= mebibyte

export const largeFeature: Feature = ({ plan, cluster, workload }) =>
  plan.large && new LargeTraffic(cluster, plan.large, workload)

class LargeTraffic implements FeatureHooks {
  readonly witness: LargeWitness
  readonly finish: Phase = ['the topic with large records', () => this.#finish()]
  /** Counts the large records by the way in which they were sent, and by who has received them. */
  readonly #tally: Record<string, number> = {}
  readonly #cluster: SimulatedCluster
  readonly #plan: PlanLarge
  readonly #workload: Workload
  readonly #ledger: LargeRecordLedger
  /** A plan that loses a majority gets no passes, because a recovery cannot report a torn transaction after one. */
  readonly #compacts: boolean
  /** Whether a group consumes the topic. None does in a plan with `groups`, whose checkers expect no other group. */
  readonly #hasGroup: boolean
  /** The records that the group has acknowledged, and those that it has turned into dead letters. */
  readonly #handled = new Set<SizedRecord>()
  readonly #rejected = new Set<SizedRecord>()
  /** The next offset in each partition, by the name of the reader. */
  readonly #positions = new Map<string, number[]>()
  readonly #closers: (() => void)[] = []
  #hasJoined = false
  #hasPass = false
  #isCalm = false
  #isReplaying = false

  constructor(cluster: SimulatedCluster, plan: PlanLarge, workload: Workload) {
    this.witness = cluster.witness(LargeWitness)
    this.#cluster = cluster
    this.#plan = plan
    this.#workload = workload
    this.#hasGroup = cluster.plan.groups === undefined
    this.#compacts =
      plan.compacts === 1 && (cluster.plan.backup?.loss ?? losses.none) === losses.none
    this.#ledger = new LargeRecordLedger(this.#compacts, (violation) => this.#report(violation))
    this.witness.onCommitted = (partition, entry) => this.#committed(partition, entry)
  }

  /** Creates the topic, and starts its group. Returns false if that fails. */
  prepare(): boolean {
    const cluster = this.#cluster
    const body = {
      ...{ partitions, replicas: cluster.plan.workload.replicas, retentionMs: -1 },
      ...{ maxMessageBytes: maxLargeBatchBytes, segmentBytes: topicOptions.segmentBytes.min },
      ...(this.#compacts && { cleanupPolicy: 'compact', segmentMs: 1_000 }),
    }
    createOwnTopic(this.#workload.reader, { topic, body }, (topicId) => {
      this.witness.topicId = topicId
    })
    if (!cluster.waitUntil(() => this.witness.topicId !== undefined, stepMs)) return false
    if (this.#hasGroup) this.#consume()
    return cluster.waitUntil(() => this.#hasJoined === this.#hasGroup, stepMs)
  }

  start(): void {
    const { clients, reader } = this.#workload
    const { records, firstBytes, otherBytesMax } = this.#plan
    const { durationMs } = this.#cluster.plan.workload
    // Kafka transactions need the checkers of native ones to ignore `$kafka`, which they do only in such plans.
    const wayCount = this.#cluster.plan.kafka?.transactions ? ways.length : ways.length - 1
    const sendLater = (atMs: number, valueBytes: number): void => {
      const way = ways[this.#below('way', wayCount)]!
      const client = clients[this.#below('client', clients.length)]!
      reader.host.setTimer(() => {
        if (!this.#isCalm && client.connected && !client.host.paused)
          this.#send(client, way, valueBytes)
      }, atMs)
    }
    for (let number = 0; number < records; number += 1) {
      const drawnBytes = mebibyte + this.#below('size', otherBytesMax - mebibyte + 1)
      sendLater(this.#below('time', durationMs), number === 0 ? firstBytes : drawnBytes)
    }
    const everyMs = Math.max(smallEveryMs, Math.ceil(durationMs / 20))
    for (let atMs = 0; atMs < durationMs; atMs += everyMs) sendLater(atMs, smallBytes)
    this.#startReaders('running')
  }

  stop(): void {
    this.#isCalm = true
  }

  counters(): FeatureCounters {
    return { large: this.#tally }
  }

  /** Checks that the healed cluster stores a large record, and that everybody receives what is stored. */
  #finish(): boolean {
    const [cluster, ledger] = [this.#cluster, this.#ledger]
    if (!ledger.stored.some(isLarge)) {
      const last = this.#send(this.#workload.reader, 'native sends', this.#plan.firstBytes)
      this.#await(() =>
        last.outcome === 'acked' ? undefined : 'the healed cluster takes no large record',
      )
    }
    this.#await(() => ledger.mismatch() ?? this.#unread() ?? this.#unhandled(this.#rejected))
    this.#isReplaying = true
    if (this.#rejected.size > 0) this.#replay()
    if (this.#compacts && hasTrueClocks(cluster.plan))
      this.#await(() => (this.#hasPass ? undefined : 'compaction makes no pass'))
    if (this.#compacts) this.#startReaders('new')
    this.#await(() => ledger.mismatch() ?? this.#unread())
    for (const close of this.#closers) close()
    return !cluster.violated
  }

  #committed(partition: number, entry: LogEntry): void {
    for (const { payload } of batchesOf(entry))
      for (const record of decodeBatch(payload)) this.#ledger.committed(partition, record)
    for (const change of entry.type === EntryType.compound ? changesOf(entry) : []) {
      if (change.kind !== 'keep') continue
      this.#hasPass = true
      if (entry.payload.byteLength >= mebibyte) this.#count('survivors of compaction')
    }
  }

  /** Sends one record. A transaction also has a small record for the other partition. */
  #send(client: SimulatedClient, way: Way, valueBytes: number): SizedSend {
    const partition = this.#below('partition', partitions)
    const key = `key-${this.#below('key', keys)}`
    const other = { partition: (partition + 1) % partitions, key, valueBytes: smallBytes }
    const send = this.#ledger.sending([
      { partition, key, valueBytes },
      ...(way.endsWith('transactions') ? [other] : []),
    ])
    const compression = this.#below('compression', compressedEvery) === 0 ? 'gzip' : 'none'
    const ended = (): void => {
      if (valueBytes >= mebibyte && compression === 'gzip')
        this.#count(`compressed sends ${send.outcome}`)
      if (valueBytes >= mebibyte) this.#count(`${way} ${send.outcome}`)
      if (valueBytes === 16 * mebibyte) this.#count(`sends of 16 MiB ${send.outcome}`)
    }
    if (way.startsWith('native')) this.#sendNatively(client, send, compression, ended)
    else {
      const kafka = this.#kafkaClient(`producer-${send.records[0]!.number}`, client)
      kafka.run(
        (way === 'Kafka sends' ? produceLarge : transactLarge)(kafka, send, compression),
        () => {
          kafka.close()
          ended()
        },
      )
    }
    return send
  }

  #sendNatively(
    { core, host }: SimulatedClient,
    send: SizedSend,
    compression: Compression,
    ended: () => void,
  ): void {
    const records = send.records.map((record) => ({
      ...{ topic, partition: record.partition, key: Buffer.from(record.key), headers: [] },
      ...{ value: sizedValue(record), timestampMs: Math.floor(host.wallMs()) },
    }))
    const settled = (error: QuorateError | undefined): void => {
      if (error === undefined) send.outcome = 'acked'
      else if (error.outcome === 'not-applied') send.outcome = error.outcome
      // A partition rightly refuses a deadline that was set before its clock jumped back.
      const isExcused =
        !hasTrueClocks(this.#cluster.plan) && error?.message.includes('check the clocks')
      if (error && unexpected.test(error.code) && !isExcused)
        this.#report(`a send fails: ${error.message}`)
      ended()
    }
    const deliveryTimeoutMs = this.#isCalm ? stepMs : deliveryMs
    const untilMs = host.monotonicMs() + deliveryTimeoutMs
    const sizes = { maxBatchBytes: 16 * 1024, maxBufferedBytes: mebibyte }
    if (records.length > 1) core.transaction({ records, compression, untilMs }, settled)
    else
      core
        .producer({ lingerMs: 0, deliveryTimeoutMs, compression, ...sizes })
        .send({ ...records[0]!, settled })
  }

  /** Starts one reader of each protocol at the beginning of the topic. */
  #startReaders(label: string): void {
    const [native, ofKafka] = [allPartitions.map(() => 0), allPartitions.map(() => 0)]
    const name = `the ${label} native reader`
    this.#positions.set(name, native).set(`the ${label} Kafka reader`, ofKafka)
    this.#stream(topic, (partition, record) => {
      native[partition] = this.#ledger.read(name, partition, native[partition]!, record)
    })
    for (const partition of allPartitions) {
      const kafka = this.#kafkaClient(`${label}-reader-${partition}`, this.#workload.reader)
      kafka.run(fetchLarge(kafka, this.#ledger, partition, ofKafka))
      this.#closers.push(() => kafka.close())
    }
  }

  #stream(name: string, receive: (partition: number, record: ReceivedValue) => void): void {
    const { core, host } = this.#workload.reader
    let hasStarted = false
    const reader = core.reader(
      {
        topic: name,
        from: { kind: 'earliest' },
        partitions: undefined,
        untilEnd: false,
        maxBufferedBytes: mebibyte,
      },
      {
        started: () => {
          hasStarted = true
        },
        ready: () => {
          for (let batch = reader.take(); batch !== undefined; batch = reader.take()) {
            const { partition, fromOffset, endOffset } = batch
            for (const record of decodeBatch(batch.bytes))
              if (record.offset >= fromOffset && record.offset < endOffset)
                receive(partition, record)
          }
        },
        failed: ({ message }) => {
          if (hasStarted) this.#report(`a reader of ${name} fails: ${message}`)
          else host.setTimer(() => this.#stream(name, receive), askAgainMs)
        },
      },
    )
    this.#closers.push(() => reader.close())
  }

  #consume(): void {
    const { core, host } = this.#workload.reader
    const handleAll = (): void => {
      this.#hasJoined = true
      for (let work = consumer.start(); work !== undefined; work = consumer.start()) {
        for (const lease of work.leases) {
          const isHandled = this.#handle(lease.taken.record)
          consumer.settle(
            lease,
            isHandled ? { kind: 'ack' } : { kind: 'terminal', error: 'rejected' },
          )
        }
        consumer.finish(work)
      }
    }
    const consumer = core.consumer(
      {
        ...{ group: largeGroup, topic, from: 'earliest', orderBy: 'key', concurrency: 4, batch: 1 },
        ...{ timeoutMs: stepMs, isLoop: false, untilEnd: false },
        retry: { attempts: 'unlimited', backoffMs: [100] },
      },
      {
        ...{ started: handleAll, ready: handleAll, aborted: () => {}, timedOut: () => {} },
        ended: () => host.setTimer(() => this.#consume(), askAgainMs),
      },
    )
  }

  /** Returns false if the record is to become a dead letter. */
  #handle(received: ReceivedValue): boolean {
    const record = this.#ledger.identify('the group', received)
    if (record === undefined) return true
    const isDue = this.#ledger.stored.filter(isLarge).indexOf(record) % 2 === 0
    const rejects = this.#plan.deadLetters === 1 && isDue && !this.#isReplaying
    if (!rejects && isLarge(record) && !this.#handled.has(record))
      this.#count('handled by the group')
    const outcomes = rejects ? this.#rejected : this.#handled
    outcomes.add(record)
    return !rejects
  }

  /** Waits until the dead-letter queue has every rejected record whole, and until a replay has delivered them again. */
  #replay(): void {
    const { core, host } = this.#workload.reader
    const copied = new Set<SizedRecord | undefined>()
    this.#stream(letterTopicName(largeGroup), (_partition, record) => {
      copied.add(this.#ledger.identify('the dead-letter queue', record))
    })
    // A record whose rejection was lost is delivered again, and is then handled instead.
    this.#await(() => this.#unhandled(copied))
    this.#count('dead letters', copied.size)
    const replay = (after?: string): void => {
      if (this.#unhandled(new Set()) === undefined) return
      const subject = apiSubject('dlq-replay', undefined, largeGroup)
      core.call(subject, { after }, callOptions, (_error, reply) => {
        const page = reply as DeadLettersTaken | undefined
        this.#count('dead letters replayed', page?.count ?? 0)
        host.setTimer(() => replay(page?.next), askAgainMs)
      })
    }
    replay()
    this.#await(() => this.#unhandled(new Set()))
  }

  #unread(): string | undefined {
    for (const [reader, positions] of this.#positions) {
      const [missed] = positions.flatMap((at, partition) => this.#ledger.unread(partition, at))
      if (missed) return `${reader} does not get ${missed.partition}@${missed.offset}`
    }
    return undefined
  }

  /** Describes a record that the group has not handled, and that is not among the `excused` ones. */
  #unhandled(excused: ReadonlySet<SizedRecord | undefined>): string | undefined {
    const due = this.#hasGroup ? this.#ledger.stored : []
    const missed = due.find((record) => !this.#handled.has(record) && !excused.has(record))
    const step = missed && this.#rejected.has(missed) ? 'the dead letter' : 'the record'
    return missed && `the group does not get ${step} ${missed.partition}@${missed.offset}`
  }

  /** Polls `search` until it finds nothing unfinished. At the time limit, its last result becomes a violation. */
  #await(search: () => string | undefined): void {
    const cluster = this.#cluster
    for (let leftMs = stepMs; !cluster.violated; leftMs -= askAgainMs) {
      const open = search()
      if (open === undefined) return
      if (leftMs <= 0) this.#report(open)
      cluster.waitUntil(() => false, askAgainMs)
    }
  }

  #kafkaClient(name: string, process: SimulatedClient): SimulatedKafkaClient {
    const cluster = this.#cluster
    const recorder = { sending: () => () => {}, fetched: () => {} }
    // These requests are never delayed on purpose, so none arrives after the run has ended.
    const stage = { cluster, plan: cluster.plan.kafka!, recorder, isCalm: true, count: () => {} }
    return new SimulatedKafkaClient(`${topic}-${name}`, stage, process, topic)
  }

  #report(violation: string): void {
    this.#cluster.alarms.push(`in the topic with large records, ${violation}`)
  }

  #count(what: string, times = 1): void {
    this.#tally[what] = (this.#tally[what] ?? 0) + times
  }

  #below(purpose: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`large/${purpose}`, bound)
  }
}
