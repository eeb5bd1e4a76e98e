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
  type DecodedRecord,
  decodeBatch,
  decodeLetterCopy,
  letterTopicName,
  type QuorateError,
} from '@quorate/protocol'
import { maxLargeBatchBytes, maxStoredBatchBytes, topicOptions } from '@quorate/protocol/private'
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
  replacedTimestampMs,
  type SizedRecord,
  type SizedSend,
  sizedValue,
} from '../checkers/large-ledger.ts'
import { SimulatedKafkaClient } from '../clients/kafka/client.ts'
import {
  fetchLarge,
  type Producing,
  produceLarge,
  transactLarge,
} from '../clients/kafka/large-client.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'
import type { Workload } from '../workloads/workload.ts'
import { hasTrueClocks } from './compaction-traffic.ts'
import type { Feature, FeatureCounters, FeatureHooks, Phase } from './feature.ts'
import { createOwnTopic } from './own-topic.ts'
import { SizeLimitChanges } from './size-limit-changes.ts'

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
const unexpected = /_INTERNAL|_INVALID|_CORRUPT|_UNKNOWN_TOPIC|_UNSUPPORTED/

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
  /** The large records whose stored batch is not large. Under a lowered limit, they may become dead letters. */
  readonly #inSmallBatches = new Set<SizedRecord>()
  readonly #limit: SizeLimitChanges
  /** For each partition, the term of its last entry, and how many of its records are from earlier terms. */
  readonly #terms = allPartitions.map(() => ({ term: 0, earlierRecords: 0 }))
  /** The next offset in each partition, by the name of the reader. */
  readonly #positions = new Map<string, number[]>()
  readonly #closers: (() => void)[] = []
  /** True while the group waits for the first lowered limit, so that it has a backlog of large records then. */
  #isGroupLate: boolean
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
    // Compaction would remove records before a late group exists.
    this.#isGroupLate = this.#hasGroup && !this.#compacts && (plan.limitChanges ?? 0) > 0
    const options = { compacts: this.#compacts, hasAppendTime: plan.appendTime === 1 }
    this.#ledger = new LargeRecordLedger(options, (violation) => this.#report(violation))
    this.#limit = new SizeLimitChanges(cluster, workload.reader, {
      sendLarge: () => this.#sendLater(0, this.#drawnBytes()),
      changed: (direction) => {
        this.#count(`limits ${direction}`)
        this.#startLateGroup()
      },
    })
    this.witness.onCommitted = (partition, entry) => this.#committed(partition, entry)
  }

  /** Creates the topic, and starts its group. Returns false if that fails. */
  prepare(): boolean {
    const cluster = this.#cluster
    const body = {
      ...{ partitions, replicas: cluster.plan.workload.replicas, retentionMs: -1 },
      ...{ maxMessageBytes: maxLargeBatchBytes, segmentBytes: topicOptions.segmentBytes.min },
      ...(this.#compacts && { cleanupPolicy: 'compact', segmentMs: 1_000 }),
      ...(this.#ledger.hasAppendTime && { timestampType: 'LogAppendTime' }),
    }
    createOwnTopic(this.#workload.reader, { topic, body }, (topicId) => {
      this.witness.topicId = topicId
    })
    if (!cluster.waitUntil(() => this.witness.topicId !== undefined, stepMs)) return false
    const joins = this.#hasGroup && !this.#isGroupLate
    if (joins) this.#consume()
    return cluster.waitUntil(() => this.#hasJoined === joins, stepMs)
  }

  start(): void {
    const { records, firstBytes, limitChanges } = this.#plan
    const { durationMs } = this.#cluster.plan.workload
    for (let number = 0; number < records; number += 1) {
      const drawnBytes = this.#drawnBytes()
      this.#sendLater(this.#below('time', durationMs), number === 0 ? firstBytes : drawnBytes)
    }
    const everyMs = Math.max(smallEveryMs, Math.ceil(durationMs / 20))
    for (let atMs = 0; atMs < durationMs; atMs += everyMs) this.#sendLater(atMs, smallBytes)
    this.#startReaders('running')
    if (limitChanges) this.#limit.start(limitChanges)
  }

  stop(): void {
    this.#isCalm = true
    this.#limit.stop()
  }

  counters(): FeatureCounters {
    return { large: this.#tally }
  }

  #drawnBytes(): number {
    return mebibyte + this.#below('size', this.#plan.otherBytesMax - mebibyte + 1)
  }

  #sendLater(delayMs: number, valueBytes: number): void {
    const { clients, reader } = this.#workload
    // Kafka transactions need the checkers of native ones to ignore `$kafka`, which they do only in such plans.
    const wayCount = this.#cluster.plan.kafka?.transactions ? ways.length : ways.length - 1
    const way = ways[this.#below('way', wayCount)]!
    const client = clients[this.#below('client', clients.length)]!
    reader.host.setTimer(() => {
      if (!this.#isCalm && client.connected && !client.host.paused)
        this.#send(client, way, valueBytes)
    }, delayMs)
  }

  /** Checks that the healed cluster stores a large record, and that everybody receives what is stored. */
  #finish(): boolean {
    const [cluster, ledger] = [this.#cluster, this.#ledger]
    this.#await(() => (this.#limit.isChanging ? 'the size limit cannot be changed' : undefined))
    this.#startLateGroup()
    if (this.#limit.hasBegun || !ledger.stored.some(isLarge)) {
      const last = this.#send(this.#workload.reader, 'native sends', this.#plan.firstBytes)
      this.#await(() =>
        last.outcome === 'acked' ? undefined : 'the healed cluster takes no large record',
      )
    }
    const mayBeDead = () =>
      new Set([...this.#rejected, ...(this.#limit.hasBegun ? this.#inSmallBatches : [])])
    this.#await(() => ledger.mismatch() ?? this.#unread() ?? this.#unhandled(mayBeDead()))
    this.#isReplaying = true
    if (this.#rejected.size > 0 || this.#unhandled(new Set()) !== undefined) this.#replay()
    if (this.#compacts && hasTrueClocks(cluster.plan))
      this.#await(() => (this.#hasPass ? undefined : 'compaction makes no pass'))
    if (this.#compacts || ledger.hasAppendTime) this.#startReaders('new')
    this.#await(() => ledger.mismatch() ?? this.#unread())
    for (const { earlierRecords } of ledger.hasAppendTime && !this.#compacts ? this.#terms : [])
      this.#count('append times read after an election', earlierRecords)
    for (const close of this.#closers) close()
    return !cluster.violated
  }

  #committed(partition: number, entry: LogEntry): void {
    if (entry.term > this.#terms[partition]!.term) {
      const earlier = this.#ledger.stored.filter((record) => record.partition === partition)
      this.#terms[partition] = { term: entry.term, earlierRecords: earlier.length }
    }
    for (const { payload } of batchesOf(entry)) {
      for (const received of decodeBatch(payload)) {
        const record = this.#ledger.committed(partition, received)
        if (record && isLarge(record) && payload.byteLength <= maxStoredBatchBytes)
          this.#inSmallBatches.add(record)
      }
    }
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
        (way === 'Kafka sends' ? produceLarge : transactLarge)(
          kafka,
          send,
          this.#producing(client, compression),
        ),
        () => {
          kafka.close()
          ended()
        },
      )
    }
    return send
  }

  #producing(client: SimulatedClient, compression: Compression): Producing {
    const ledger = this.#ledger
    return {
      compression,
      // A clock that jumps ahead can make a partition forget the producer, and store its batch again.
      resends: ledger.hasAppendTime && hasTrueClocks(this.#cluster.plan),
      timestampMs: () => this.#timestampMs(client),
      acknowledged: (record, logAppendTimeMs, isResend) => {
        // The response to a resend has no timestamp if the partition no longer knows the original.
        if (!ledger.hasAppendTime || (isResend && logAppendTimeMs === -1)) return
        ledger.stamped('a response to Produce', record, logAppendTimeMs)
        this.#count(`append times of ${isResend ? 'resends' : 'responses'}`)
      },
      refusedAsTooLarge: (record) => this.#refusedAsTooLarge('Kafka', record),
    }
  }

  #timestampMs({ host }: SimulatedClient): number {
    return this.#ledger.hasAppendTime ? replacedTimestampMs : Math.floor(host.wallMs())
  }

  #refusedAsTooLarge(protocol: 'native' | 'Kafka', record: SizedRecord): void {
    if (this.#limit.hasBegun && isLarge(record)) this.#count(`${protocol} refusals as too large`)
    else
      this.#report(`record ${record.number} is refused as too large, although the limit allows it`)
  }

  #sendNatively(
    client: SimulatedClient,
    send: SizedSend,
    compression: Compression,
    ended: () => void,
  ): void {
    const { core, host } = client
    const records = send.records.map((record) => ({
      ...{ topic, partition: record.partition, key: Buffer.from(record.key), headers: [] },
      ...{ value: sizedValue(record), timestampMs: this.#timestampMs(client) },
    }))
    const settled = (error: QuorateError | undefined): void => {
      if (error === undefined) send.outcome = 'acked'
      else if (error.outcome === 'not-applied') send.outcome = error.outcome
      // A partition rightly refuses a deadline that was set before its clock jumped back.
      const isExcused =
        !hasTrueClocks(this.#cluster.plan) && error?.message.includes('check the clocks')
      if (error && unexpected.test(error.code) && !isExcused)
        this.#report(`a send fails: ${error.message}`)
      if (error?.code.endsWith('_TOO_LARGE')) this.#refusedAsTooLarge('native', send.records[0]!)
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

  #stream(name: string, receive: (partition: number, record: DecodedRecord) => void): void {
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

  #startLateGroup(): void {
    if (this.#isGroupLate) this.#consume()
    this.#isGroupLate = false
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
    if (this.#ledger.hasAppendTime) this.#count('append times in the group')
    if (this.#limit.isLowered && isLarge(record)) this.#count('deliveries under a lowered limit')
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
      copied.add(this.#identifyCopy(record))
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

  /**
   * Returns the record of a dead letter. Under a lowered limit, the copy of a compressed large record has the stored batch
   * as its value. A replay skips such a copy, so the record counts as handled.
   */
  #identifyCopy(copy: DecodedRecord): SizedRecord | undefined {
    const receiver = 'the dead-letter queue'
    const isBatch = decodeLetterCopy(copy).cause === 'undecodable'
    if (!isBatch || copy.value === null) return this.#ledger.identify(receiver, copy)
    const record = this.#ledger.identify(receiver, decodeBatch(copy.value)[0]!)
    if (record === undefined) return undefined
    if (!this.#limit.hasBegun || !this.#inSmallBatches.has(record))
      this.#report(`the dead letter of record ${record.number} cannot be replayed`)
    this.#handled.add(record)
    this.#count('dead letters of a lowered limit')
    return record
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
