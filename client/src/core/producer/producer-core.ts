// The callback-based core of one idempotent producer. It admits records within the buffer limit, chooses
// their partitions, queues them in lanes (one per partition) and enforces the delivery deadline. Once per
// event loop iteration, it passes the lanes that may have something to send to delivery.ts.

import type { Random } from '@quorate/actors'
import {
  type Compression,
  maxBatchBytes,
  type PartitionName,
  QuorateError,
} from '@quorate/protocol'
import { partitionForIdempotency, sizeOf, sizeRefusal } from '@quorate/protocol/private'
import { durationText } from '../../common/duration.ts'
import type { ClientLimits } from '../../common/limits.ts'
import { Alarm } from '../base/alarm.ts'
import { RetryBackoff } from '../base/backoff.ts'
import { addContextIfRoom } from '../base/outgoing-record.ts'
import { Queue } from '../base/queue.ts'
import { ClockGate } from '../cluster/cluster-clock.ts'
import type { CoreParts } from '../cluster/core-parts.ts'
import { impossibleSize, isLargeRecord, topicSizeRefusal } from '../cluster/record-sizes.ts'
import { withNeededRight } from '../cluster/reply.ts'
import { keyPartition, type TopicRoute } from '../cluster/routing.ts'
import type { TransactionParts } from '../transact/transaction.ts'
import type { Batch, Entry, Gathering, PendingRecord } from './batch.ts'
import { BufferSpace, WaitingSends } from './buffer-space.ts'
import { settleByReceipts } from './bundle.ts'
import { Cancellations } from './cancellations.ts'
import { Delivery } from './delivery.ts'
import { FlushSpans } from './flush-spans.ts'
import { ProducerIdentity } from './identity.ts'
import { Lane } from './lane.ts'
import { TransactionQueue } from './transaction-queue.ts'

export interface ProducerSettings {
  readonly lingerMs: number
  readonly deliveryTimeoutMs: number
  readonly compression: Compression
  readonly maxBatchBytes: number
  readonly maxBufferedBytes: number
  /** How long a send may wait for buffer space. By default there is no limit. */
  readonly bufferTimeoutMs?: number
}

/** While its user has a produce rate, a producer checks this often whether its records wait for that rate. */
const throttleCheckMs = 1000

export class ProducerCore {
  readonly cancellations: Cancellations
  readonly transactions: TransactionQueue
  readonly #parts: TransactionParts
  readonly #settings: ProducerSettings
  readonly #identity: ProducerIdentity
  readonly #delivery: Delivery
  readonly #topics = new Map<string, ProducerTopic>()
  readonly #waiting: WaitingSends
  readonly #spans = new FlushSpans()
  #woken = new Set<Lane>()
  #turnAsked = false
  readonly #turn = (): void => this.#sendWoken()
  readonly #space: BufferSpace
  /** When a batch was last acknowledged, or was waiting for the user's produce rate. */
  #acknowledgedMs = Number.NEGATIVE_INFINITY
  #throttleCheckedMs = Number.NEGATIVE_INFINITY
  readonly #deadlines: Alarm
  #closed: QuorateError | undefined
  #ended = false
  readonly #gone: () => void
  #hasWarnedOfWaiting = false

  /** `gone` is called once, when the producer has ended. */
  constructor(parts: TransactionParts, settings: ProducerSettings, gone: () => void) {
    this.#parts = parts
    this.#settings = settings
    this.#gone = gone
    this.#deadlines = new Alarm(parts.environment.host, () => this.#expire())
    const { recordOverheadBytes } = parts.environment.limits
    this.#space = new BufferSpace(settings.maxBufferedBytes, recordOverheadBytes)
    const { bufferTimeoutMs: waitMs = Number.POSITIVE_INFINITY } = settings
    this.#waiting = new WaitingSends(parts.environment.host, waitMs, (late) => {
      const error = new QuorateError(
        'QUORATE_OVERLOADED',
        `no buffer space for ${durationText(waitMs)}; send more slowly, or raise the option \`bufferTimeout\``,
      )
      this.#settle(late, error, -1, -1)
    })
    this.transactions = new TransactionQueue(parts, settings, {
      isSendingTo: (to) =>
        this.#waiting.length > 0 || this.#topics.get(to.topic)?.mayHaveFor(to) === true,
      flush: (done) => this.flush(done),
      bufferedBytes: () => this.#space.usedBytes + this.#waiting.bytes,
    })
    this.#identity = new ProducerIdentity(
      parts.calls,
      () => this.wakeAll(),
      (error) => this.failed(error),
    )
    this.cancellations = new Cancellations(parts, this.#spans)
    const clock = new ClockGate(parts.environment, parts.clock, () => this.wakeAll())
    this.#delivery = new Delivery(parts, this.#identity, clock, settings, {
      wake: (lane) => this.#wake(lane),
      formed: (lane) => this.#topics.get(lane.topic)?.leave(lane),
      settled: (entries, error, partition, offset) => {
        if (error === undefined) this.#acknowledgedMs = parts.environment.host.monotonicMs()
        this.#settle(entries, error, partition, offset)
      },
      answered: (entries, answer) => {
        this.#acknowledgedMs = parts.environment.host.monotonicMs()
        this.#release(entries)
        settleByReceipts(entries, answer)
        this.#afterRelease()
      },
    })
  }

  /** Bytes of records that are admitted and not settled. */
  get bufferedBytes(): number {
    return this.#space.usedBytes
  }

  get waitingSends(): number {
    return this.#waiting.length
  }

  /**
   * Accepts a record, and returns the handle for `cancel`, or undefined if it is refused. The
   * record's `settled` is called exactly once, possibly before this returns.
   */
  send(record: PendingRecord): Entry | undefined {
    const { host, limits } = this.#parts.environment
    const sizeBytes = sizeOf(record)
    let refused = this.#closed ?? sendRefusal(record, sizeBytes, this.#waiting.length, limits)
    refused ??= this.#delivery.degraded.refusalOf(record.topic, sizeBytes)
    if (refused !== undefined) {
      record.settled(refused, -1, -1)
      return undefined
    }
    const group = this.#spans.current
    group.unsettled += 1
    const calledMs = record.terms?.ttlMs === undefined ? 0 : host.monotonicMs()
    const batchBytesMax = isLargeRecord(sizeBytes)
      ? this.#parts.sizes.knownLimit(record.topic, sizeBytes)
      : maxBatchBytes
    const entry: Entry = {
      record,
      sizeBytes,
      calledMs,
      batchBytesMax,
      deadlineMs: 0,
      state: 'waiting',
      group,
    }
    if (batchBytesMax === undefined) this.#checkSize(entry)
    else addContextIfRoom(record, batchBytesMax)
    if (this.#waiting.length > 0 || !this.#space.fits(sizeBytes)) this.#wait(entry)
    else this.#admit(entry)
    return entry
  }

  /** Finds out whether the topic allows a large record. Until then the record waits in its lane, which keeps the order. */
  #checkSize(entry: Entry): void {
    const { record, sizeBytes } = entry
    const { sizes, environment } = this.#parts
    sizes.readLimit(record.topic, sizeBytes, environment.limits.callDeadlineMs, (limit) => {
      if (entry.state === 'settled') return
      if (typeof limit === 'number') {
        const refusal = isCompressedToFit(record)
          ? undefined
          : topicSizeRefusal(record.topic, sizeBytes, limit)
        addContextIfRoom(record, limit)
        if (refusal === undefined) entry.batchBytesMax = limit
        else this.#refuse(entry, refusal)
      } else if (limit.retriable) this.#checkSize(entry)
      else this.#refuse(entry, withNeededRight(limit, 'produce', record.topic))
      this.wakeAll()
    })
  }

  /** Fails a record that is not part of a batch yet. */
  #refuse(entry: Entry, error: QuorateError): void {
    this.#remove(entry)
    this.#settle([entry], error, -1, -1)
  }

  #remove(entry: Entry): void {
    if (entry.state === 'waiting') this.#waiting.remove(entry)
    else this.#topics.get(entry.record.topic)?.remove(entry)
  }

  /** Queues a send that does not fit into the buffer. The queue has no byte limit, so this warns once if it grows large. */
  #wait(entry: Entry): void {
    const { limits, warn } = this.#parts.environment
    this.#waiting.push(entry)
    const { length } = this.#waiting
    const bytes = this.#waiting.bytes + length * limits.recordOverheadBytes
    if (this.#hasWarnedOfWaiting || bytes < limits.waitingWarningBytes) return
    this.#hasWarnedOfWaiting = true
    warn?.(
      'QUORATE_OVERLOADED',
      `${length} sends are waiting for buffer space and hold ${Math.floor(bytes / 2 ** 20)} MiB, so this process ` +
        'may run out of memory. Await your sends regularly, or set the option `bufferTimeout`',
    )
  }

  /**
   * Withdraws a record. Returns false if it is too late for that, because the record is already
   * in a batch or settled.
   */
  cancel(entry: Entry): boolean {
    if (entry.state === 'sent' || entry.state === 'settled') return false
    this.#remove(entry)
    this.#release([entry])
    this.#afterRelease()
    return true
  }

  /**
   * Sends the buffered records without waiting for `lingerMs`, and calls `done` when all records that were
   * sent before this call are settled.
   */
  flush(done: () => void): void {
    for (const lane of this.#lanes()) {
      if (lane.open === undefined) continue
      lane.open.due = true
      this.#wake(lane)
    }
    this.#spans.close(done)
  }

  /** Refuses new records, waits until the others are settled, and then ends the producer. */
  close(done: () => void): void {
    this.#closed ??= new QuorateError('QUORATE_CLOSED', 'producer')
    this.cancellations.close()
    this.flush(() => {
      this.destroy()
      done()
    })
  }

  /**
   * Ends the producer immediately. Records that a leader may have stored fail as `unknown`, and the others as
   * `not-applied`.
   */
  destroy(): void {
    if (this.#ended) return
    this.#ended = true
    const error = new QuorateError('QUORATE_CLOSED', 'producer')
    this.#closed ??= error
    this.#delivery.close()
    this.#identity.close()
    this.#deadlines.clear()
    // Remove the waiting sends first. Otherwise they would be admitted as the failed records free buffer
    // space.
    const waiting = this.#waiting.clear()
    this.failed(error)
    this.#settle(waiting, error, -1, -1)
    this.cancellations.destroy()
    this.#gone()
  }

  leaderChanged(topicId: number, partition: number): void {
    for (const { lanes } of this.#topics.values()) {
      const lane = lanes?.[partition]
      if (lane?.topicId === topicId) this.#delivery.leaderChanged(lane)
    }
  }

  /** Wakes every lane that has work. Called when links change, or a producer id or cluster time arrives. */
  wakeAll(): void {
    for (const topic of this.#topics.keys()) this.wakeTopic(topic)
  }

  /** Wakes the topic's lanes that have work, and requests its route again if records are waiting for it. */
  wakeTopic(name: string): void {
    const topic = this.#topics.get(name)
    if (topic === undefined) return
    if (topic.parked.length > 0) this.#parts.routing.refresh(topic.name, 'produce')
    for (const lane of topic.lanes ?? []) if (!lane.idle) this.#wake(lane)
  }

  routeRead(route: TopicRoute): void {
    const topic = this.#topics.get(route.topic)
    if (topic === undefined) return
    if (topic.lanes?.[0]?.topicId !== route.topicId) this.#replace(topic, route)
    else {
      this.#addLanes(topic, route, topic.lanes)
      this.#placeParked(topic)
    }
    for (const lane of topic.lanes!) if (!lane.idle) this.#wake(lane)
  }

  /** Fails all admitted records that are not yet acknowledged. */
  failed(error: QuorateError): void {
    for (const name of [...this.#topics.keys()]) this.topicFailed(name, error)
  }

  /** Fails all admitted records for this topic that are not yet acknowledged. */
  topicFailed(name: string, cause: QuorateError): void {
    const topic = this.#topics.get(name)
    if (topic === undefined) return
    const error = withNeededRight(cause, 'produce', name)
    this.#topics.delete(name)
    for (const lane of topic.lanes ?? []) {
      // Use a new producer id from now on. If the topic still exists, its partitions would mistake new
      // records under the old id for duplicates, because new lanes start at sequence 0.
      if (lane.numbering !== undefined) this.#identity.discard(lane.numbering.producerId)
      this.#endLane(lane, error, true)
    }
    this.#settle([...topic.parked], error, -1, -1)
  }

  #admit(entry: Entry): void {
    const nowMs = this.#parts.environment.host.monotonicMs()
    this.#space.take(entry.sizeBytes)
    entry.deadlineMs = nowMs + this.#settings.deliveryTimeoutMs
    const checkMs = this.#parts.connections.quotas.limitsSends
      ? nowMs + throttleCheckMs
      : entry.deadlineMs
    this.#deadlines.at(Math.min(entry.deadlineMs, checkMs))
    this.#place(entry, nowMs)
  }

  /**
   * Appends a record to the queue of its partition, or to `topic.parked` if it must wait for the topic's
   * route. `isNew` means that the route was read after the send, so it cannot be stale.
   */
  #place(entry: Entry, nowMs: number, isNew = false): void {
    const { record } = entry
    const topic = this.#topics.get(record.topic) ?? this.#newTopic(record.topic)
    entry.state = 'queued'
    const { maxBatchBytes: most } = this.#settings
    const lane = topic.lanes && topic.laneFor(entry, most)
    if (topic.lanes === undefined || (lane === undefined && !isNew)) {
      // The route is unknown or may be stale: the topic may have grown, or have been created again.
      topic.parked.push(entry)
      this.#parts.routing.expect(topic.name, record.partition ?? 0)
      this.#parts.routing.refresh(topic.name, 'produce')
      return
    }
    if (lane === undefined) {
      const detail = `${topic.name} has no partition ${record.partition}`
      this.#settle([entry], new QuorateError('QUORATE_INVALID_ARGUMENT', detail), -1, -1)
      return
    }
    lane.append(entry, nowMs, most, this.#parts.environment.limits.gatherMs)
    lane.closeIfFull(most)
    if (this.#spans.flushing && lane.open !== undefined) lane.open.due = true
    this.#wake(lane)
  }

  #newTopic(name: string): ProducerTopic {
    const topic = new ProducerTopic(name, this.#parts.environment.random)
    this.#topics.set(name, topic)
    const route = this.#parts.routing.route(name)
    if (route !== undefined) this.#adopt(topic, route)
    return topic
  }

  /**
   * Switches to a topic that was recreated under the same name. It first waits until the requests to the old
   * topic have ended, so that their records can be sent to the new topic ahead of later records.
   */
  #replace(topic: ProducerTopic, route: TopicRoute): void {
    const lanes = topic.lanes ?? []
    for (const lane of lanes) lane.retired = true
    const isWaiting = lanes.some(({ unsettled }) => unsettled.some(({ attempts }) => attempts > 0))
    topic.successor = isWaiting ? route : undefined
    if (!isWaiting) this.#adopt(topic, route)
  }

  #adopt(topic: ProducerTopic, route: TopicRoute): void {
    const old = topic.lanes ?? []
    this.#addLanes(topic, route, [])
    const error = new QuorateError('QUORATE_UNKNOWN_TOPIC', `${topic.name} was deleted`)
    const moved = old.flatMap((lane) => this.#endLane(lane, error, false))
    const nowMs = this.#parts.environment.host.monotonicMs()
    for (const entry of moved) this.#place(entry, nowMs, true)
    this.#placeParked(topic)
  }

  /** Adds a lane for each partition that `kept` lacks. Queued records stay in their lanes, so none is stored twice. */
  #addLanes(topic: ProducerTopic, route: TopicRoute, kept: readonly Lane[]): void {
    if (route.leaders.length <= kept.length) return
    const { random, limits } = this.#parts.environment
    const lanes = route.leaders.map(
      (_leader, partition) =>
        kept[partition] ??
        new Lane(
          topic.name,
          route.topicId,
          partition,
          new RetryBackoff(random, 'client/retry', limits.retryMs),
        ),
    )
    topic.setLanes(lanes, route.partitionCounts)
  }

  #placeParked(topic: ProducerTopic): void {
    const nowMs = this.#parts.environment.host.monotonicMs()
    while (topic.parked.length > 0) this.#place(topic.parked.take()!, nowMs, true)
  }

  /**
   * Stops using a lane and fails its records with `error`. If `all` is false, the records that certainly were
   * not stored are returned in order instead, so that they can be sent elsewhere.
   */
  #endLane(lane: Lane, error: QuorateError, all: boolean): Entry[] {
    const { host } = this.#parts.environment
    lane.retired = true
    if (lane.timer !== undefined) host.clearTimer(lane.timer)
    const free: Entry[] = []
    for (const batch of lane.unsettled) {
      if (!all && !batch.uncertain && batch.attempts === 0) {
        free.push(...batch.entries)
        this.#delivery.forget(batch)
      } else this.#delivery.fail(lane, batch, error.code, error.detail, error.cause)
    }
    for (const { entries } of lane.gatherings) free.push(...entries)
    lane.inFlight = []
    lane.drop(lane.gatherings)
    if (!all) return free
    this.#settle(free, error, lane.partition, -1)
    return []
  }

  *#lanes(): Iterable<Lane> {
    for (const { lanes } of this.#topics.values()) if (lanes !== undefined) yield* lanes
  }

  #wake(lane: Lane): void {
    this.#woken.add(lane)
    if (this.#turnAsked) return
    this.#turnAsked = true
    this.#parts.environment.host.nextTurn(this.#turn)
  }

  #sendWoken(): void {
    this.#turnAsked = false
    const woken = this.#woken
    this.#woken = new Set()
    for (const { topic: name, retired } of woken) {
      this.#parts.routing.keepFresh(name)
      const topic = retired ? this.#topics.get(name) : undefined
      if (topic?.successor !== undefined) this.#replace(topic, topic.successor)
    }
    this.#delivery.send(woken)
  }

  #settle(
    entries: readonly Entry[],
    error: QuorateError | undefined,
    partition: number,
    offset: number,
  ): void {
    this.#release(entries)
    for (let index = 0; index < entries.length; index += 1) {
      const { record } = entries[index]!
      record.settled(error, partition, offset < 0 ? -1 : offset + index)
    }
    this.#afterRelease()
  }

  #release(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.state !== 'waiting') this.#space.release(entry.sizeBytes)
      entry.state = 'settled'
      if (entry.group !== undefined) entry.group.unsettled -= 1
      entry.group = undefined
    }
  }

  #afterRelease(): void {
    while (this.#waiting.first !== undefined && this.#space.fits(this.#waiting.first.sizeBytes)) {
      this.#admit(this.#waiting.take()!)
    }
    this.#spans.release()
  }

  /**
   * Fails all sends that are waiting for buffer space if the producer is closing and has received no
   * acknowledgement for `deliveryTimeoutMs`. Otherwise they would time out one full buffer at a time, and
   * `close` would take many times that long.
   */
  #endWaiting(nowMs: number): void {
    const { deliveryTimeoutMs } = this.#settings
    if (this.#closed === undefined || nowMs - this.#acknowledgedMs < deliveryTimeoutMs) return
    const cause = new Error('no batch was acknowledged in that time')
    const error = missedDeadline('a record without buffer space', deliveryTimeoutMs, cause)
    this.#settle(this.#waiting.clear(), error, -1, -1)
  }

  /**
   * Restarts the delivery timeout of the lanes that wait for nothing but the user's produce rate. A full buffer may need
   * far longer than that timeout, and the senders then feel backpressure instead of losing their records. After a
   * failed attempt the timeout only pauses during the wait, so that the records of a broken partition still time out.
   */
  #spareThrottled(nowMs: number): void {
    if (!this.#parts.connections.quotas.limitsSends) return
    const sinceMs = Math.max(this.#throttleCheckedMs, nowMs - 2 * throttleCheckMs)
    this.#throttleCheckedMs = nowMs
    for (const lane of this.#lanes()) {
      const throttling = this.#delivery.throttling(lane, nowMs)
      if (throttling === undefined) continue
      const waitedMs = Math.max(0, nowMs - Math.max(sinceMs, lane.retryAtMs))
      const restartedMs = nowMs + this.#settings.deliveryTimeoutMs + throttleCheckMs
      lane.sparedUntilMs =
        throttling === 'only' ? restartedMs : Math.min(restartedMs, lane.deadlineMs + waitedMs)
      this.#acknowledgedMs = nowMs
    }
  }

  /** Fails the records that have missed their deadline, and sets the timer for the next deadline. */
  #expire(): void {
    const { deliveryTimeoutMs } = this.#settings
    const nowMs = this.#parts.environment.host.monotonicMs()
    this.#spareThrottled(nowMs)
    this.#endWaiting(nowMs)
    for (const topic of this.#topics.values()) {
      const parked = topic.takeParked(nowMs)
      if (parked.length > 0) {
        const cause =
          this.#parts.connections.refusedLogin ??
          new Error('no node reported the leaders of the topic')
        this.#settle(parked, missedDeadline(topic.name, deliveryTimeoutMs, cause), -1, -1)
      }
      for (const { lane, batches, entries } of topic.takeExpired(nowMs)) {
        const cause = obstacleOf(lane, this.#parts)
        const name = `${lane.topic}/${lane.partition}`
        const error = missedDeadline(name, deliveryTimeoutMs, cause)
        for (const batch of batches) {
          this.#delivery.fail(lane, batch, error.code, error.detail, error.cause)
        }
        if (entries.length > 0) this.#settle(entries, error, lane.partition, -1)
      }
    }
    let nextMs = Number.POSITIVE_INFINITY
    for (const topic of this.#topics.values()) nextMs = Math.min(nextMs, topic.nextDeadlineMs)
    const isLimited = this.#parts.connections.quotas.limitsSends && this.#space.usedBytes > 0
    this.#deadlines.at(isLimited ? Math.min(nextMs, nowMs + throttleCheckMs) : nextMs)
  }
}

/** The batches and records of a lane whose deadline has passed. */
interface Expired {
  readonly lane: Lane
  readonly batches: readonly Batch[]
  /** The expired records that are not part of a batch yet. */
  readonly entries: readonly Entry[]
}

/**
 * One topic as a producer sees it. It holds records until the route is known, then chooses their
 * partitions and owns the lanes.
 */
class ProducerTopic {
  readonly name: string
  /**
   * The records, in send order, that are waiting for the topic's route or for a newer one that includes their
   * partition.
   */
  readonly parked: Queue<Entry> = new Queue()
  /** The route of a recreated topic with this name, kept while requests to the old topic are in flight. */
  successor: TopicRoute | undefined
  /** The `partitionCounts` of the route from which the lanes were made. */
  partitionCounts: readonly number[] = []
  readonly #random: Random
  #lanes: readonly Lane[] | undefined
  /** The sticky partition, which receives all records without a key until its next batch is formed. */
  #sticky = 0

  constructor(name: string, random: Random) {
    this.name = name
    this.#random = random
  }

  /** The lanes by partition, or undefined until the route is known. */
  get lanes(): readonly Lane[] | undefined {
    return this.#lanes
  }

  setLanes(lanes: readonly Lane[], partitionCounts: readonly number[]): void {
    this.partitionCounts = partitionCounts
    this.#lanes = lanes
    this.#sticky = this.#random.integer('client/sticky', lanes.length)
  }

  /** Returns the record's lane, or undefined if its partition does not exist. The route must be known. */
  laneFor(entry: Entry, maxBatchBytes: number): Lane | undefined {
    const lanes = this.#lanes!
    const { partition, key, terms } = entry.record
    if (partition !== undefined) return lanes[partition]
    if (key !== null) return lanes[keyPartition(this, key, terms?.timer !== undefined)]
    const hashes = terms?.idempotency
    if (hashes !== undefined) return lanes[partitionForIdempotency(hashes, lanes.length)]
    const lane = lanes[this.#sticky]!
    if (!lane.isFullFor(entry, maxBatchBytes)) return lane
    this.leave(lane)
    return lanes[this.#sticky]
  }

  /**
   * If this lane currently receives the records without a key, picks another partition for future ones,
   * preferably an idle one.
   */
  leave(lane: Lane): void {
    const lanes = this.#lanes
    if (lanes === undefined || lanes.length === 1 || lanes[this.#sticky] !== lane) return
    const others = lanes.length - 1
    const start = this.#random.integer('client/sticky', others)
    const at = (step: number) => (lane.partition + 1 + ((start + step) % others)) % lanes.length
    this.#sticky = at(0)
    for (let step = 0; step < others; step += 1) {
      if (!lanes[at(step)]!.idle) continue
      this.#sticky = at(step)
      return
    }
  }

  /** Whether an unsettled record may be destined for this partition. */
  mayHaveFor({ topicId, partition }: PartitionName): boolean {
    const lane = this.#lanes?.[partition]
    return this.parked.length > 0 || lane?.topicId !== topicId || !lane.idle
  }

  /** Removes a record that is not part of a batch yet. */
  remove(entry: Entry): void {
    this.parked.filter((each) => each !== entry)
    for (const lane of this.#lanes ?? []) if (!lane.idle) lane.remove(entry)
  }

  /** Removes and returns the records whose deadline has passed while they waited for the route. */
  takeParked(nowMs: number): Entry[] {
    const expired: Entry[] = []
    for (let entry = this.parked.peek(); entry !== undefined; entry = this.parked.peek()) {
      if (entry.deadlineMs > nowMs) break
      expired.push(this.parked.take()!)
    }
    return expired
  }

  /**
   * Returns the batches and records that have missed their deadline. Records that are not in a batch are
   * removed from their lanes. Batches stay, and the caller must fail them.
   */
  takeExpired(nowMs: number): Expired[] {
    return (this.#lanes ?? []).flatMap((lane) => {
      if (lane.sparedUntilMs > nowMs) return []
      const batches = lane.unsettled.filter((batch) => batch.deadlineMs <= nowMs)
      const late = (gathering: Gathering) => gathering.entries[0]!.deadlineMs <= nowMs
      const gatherings = lane.gatherings.filter(late)
      if (batches.length === 0 && gatherings.length === 0) return []
      lane.drop(gatherings)
      return [{ lane, batches, entries: gatherings.flatMap(({ entries }) => entries) }]
    })
  }

  /** The earliest deadline of any record for this topic, or infinity if there is none. */
  get nextDeadlineMs(): number {
    let nextMs = this.parked.peek()?.deadlineMs ?? Number.POSITIVE_INFINITY
    for (const lane of this.#lanes ?? []) nextMs = Math.min(nextMs, lane.deadlineMs)
    return nextMs
  }
}

/**
 * Returns the error for a missed delivery deadline, with the outcome `not-applied`. For a batch that a leader
 * may have stored, `Delivery.fail` changes the outcome to `unknown`.
 */
function missedDeadline(name: string, timeoutMs: number, cause: Error): QuorateError {
  const detail = `${name} after ${durationText(timeoutMs)}; last error: ${cause.message}`
  const outcome = 'not-applied' as const
  return new QuorateError('QUORATE_DELIVERY_TIMEOUT', detail, { cause, outcome })
}

/** Returns the reason why a lane has missed a deadline. */
function obstacleOf(lane: Lane, { routing, connections }: CoreParts): Error {
  const { refusedLogin } = connections
  if (refusedLogin !== undefined) return refusedLogin
  const address = routing.leader(lane.topicId, lane.partition)?.address
  if (address === undefined) return lane.lastError ?? new Error('no leader is known')
  if (!connections.isOpen(address)) return new Error(`no connection to the leader at ${address}`)
  return lane.lastError ?? new Error(`the leader at ${address} did not answer`)
}

/**
 * Returns true for a record from an export, whose size is checked only after compression. That does not apply in a bundle,
 * which counts records by their full size.
 */
function isCompressedToFit({ isCopy, terms }: PendingRecord): boolean {
  return isCopy === true && terms === undefined
}

function sendRefusal(
  record: PendingRecord,
  sizeBytes: number,
  waiting: number,
  { waitingSends }: ClientLimits,
): QuorateError | undefined {
  // A leader keeps the record of a schedule in memory, so that record cannot be large.
  const tooLarge = record.terms?.recurrence ? sizeRefusal(sizeBytes) : impossibleSize(sizeBytes)
  if (tooLarge !== undefined && !isCompressedToFit(record)) return tooLarge
  if (waiting < waitingSends) return undefined
  return new QuorateError(
    'QUORATE_OVERLOADED',
    `${waitingSends} sends are already waiting for buffer space`,
  )
}
