// The callback-based core of reading a topic without a group. The reader finds the start in each partition,
// keeps one long poll open for each partition while the buffer has room, and follows leader changes. It returns
// batches in arrival order, which is offset order within a partition, with no duplicates. stream.ts decodes the
// batches.

import type { TimerHandle } from '@quorate/actors'
import {
  apiSubject,
  decodeFetchReply,
  type ErrorCode,
  emptyChunks,
  encodeFetchRequest,
  errorByCode,
  type FetchReply,
  joinChunks,
  partitionForKey,
  QuorateError,
  splitBatches,
} from '@quorate/protocol'
import { OffsetOutOfRangeError } from '../../common/errors.ts'
import type { LinkMessage, RequestFailure } from '../../transport/link.ts'
import { RetryBackoff } from '../base/backoff.ts'
import { Queue } from '../base/queue.ts'
import type { CoreParts } from '../cluster/core-parts.ts'
import { errorOfReply, withNeededRight } from '../cluster/reply.ts'
import type { TopicRoute } from '../cluster/routing.ts'
import type { WatchedRequest } from '../cluster/silence-watch.ts'
import { LargeTurns } from './large-turns.ts'
import { type FetchedBatch, PartitionReader } from './partition-reader.ts'
import { StartFinder, type StartSettings } from './start-finder.ts'

export interface ReaderSettings extends StartSettings {
  /**
   * The partitions to read. By default, the reader reads every partition that `key` has belonged to, or all if
   * there is no key. That includes partitions that are added while it reads, unless `untilEnd` is set.
   */
  readonly partitions: readonly number[] | undefined
  readonly key?: Uint8Array | undefined
  /** The buffer limit. It may change while reading, and the reader must be woken after an increase. */
  readonly maxBufferedBytes: number
  /**
   * Whether to skip records that retention has deleted before they were read. By default that is an error.
   */
  readonly skipsOvertaken?: boolean
  /** Whether the stream also returns records whose time to live has expired. */
  readonly givesExpired?: boolean
}

export interface ReaderListener {
  /** The start offset of every partition has been found. */
  started(): void
  /** Called when a batch may be available, or the reader may have reached the end. */
  ready(): void
  /** The reader has failed, and no further event follows. */
  failed(error: QuorateError): void
}

/** A reader of one topic, or of a pattern. */
export interface BatchSource {
  /** Whether every batch up to the end has been taken. */
  readonly ended: boolean
  take(): FetchedBatch | undefined
  close(): void
}

function partitionsToRead(
  { partitions, key }: ReaderSettings,
  partitionCounts: readonly number[],
): readonly number[] {
  if (partitions !== undefined) return [...new Set(partitions)]
  if (key === undefined) return [...Array(partitionCounts.at(-1)).keys()]
  return [...new Set(partitionCounts.map((count) => partitionForKey(key, count)))]
}

/** The shortened long-poll time that a fetch uses among large records, or when a simulation triggers the probe `client.fetch-wait-short`. */
const shortWaitMs = 10

export class ReaderCore {
  readonly #parts: CoreParts
  readonly #starts: StartFinder
  readonly #largeTurns = new LargeTurns()
  /** The deadline for reading the topic's route and finding the start offsets of all partitions. */
  readonly #startByMs: number
  readonly #settings: ReaderSettings
  readonly #listener: ReaderListener
  readonly #gone: () => void
  readonly #fetched: FetchedBuffer
  #partitions: readonly PartitionReader[] | undefined
  #byNumber = new Map<number, PartitionReader>()
  #topicId = -1
  #unresolved = 0
  #startTimer: TimerHandle | undefined
  #closed = false

  constructor(
    parts: CoreParts,
    settings: ReaderSettings,
    listener: ReaderListener,
    gone: () => void,
  ) {
    this.#parts = parts
    this.#settings = settings
    this.#listener = listener
    this.#gone = gone
    this.#fetched = new FetchedBuffer(settings)
    const { host, limits } = parts.environment
    this.#startByMs = host.monotonicMs() + limits.streamStartMs
    this.#starts = new StartFinder(parts.calls, settings, (counts) => this.#addAtStart(counts))
    this.#startTimer = host.setTimer(() => {
      if (settings.from.kind === 'beginning') return
      const detail = `no route to ${settings.topic} after ${limits.streamStartMs} ms`
      this.failed(new QuorateError('QUORATE_TIMEOUT', detail))
    }, limits.streamStartMs)
    // Start in the next event loop iteration, so that no listener is called before the
    // constructor has returned.
    host.nextTurn(() => {
      const route = parts.routing.recentRoute(settings.topic)
      // The cached route may be stale: the topic may have grown, or have been created again.
      for (const number of settings.partitions ?? []) parts.routing.expect(settings.topic, number)
      if (route === undefined || this.#missing(route) !== undefined) this.wakeTopic(settings.topic)
      else this.routeRead(route)
    })
  }

  get bufferedBytes(): number {
    return this.#fetched.bytes
  }

  /** Whether every batch up to the end has been taken. */
  get ended(): boolean {
    if (this.#partitions === undefined || !this.#fetched.isEmpty) return false
    return this.#partitions.every((each) => each.done)
  }

  take(): FetchedBatch | undefined {
    const wasFull = this.#fetched.isFull
    const batch = this.#fetched.take()
    if (batch === undefined) return undefined
    const reader = this.#byNumber.get(batch.partition)!
    reader.bufferedBytes -= batch.bytes.byteLength
    if (wasFull && !this.#fetched.isFull) this.#advanceAll()
    else this.#advance(reader)
    return batch
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    const { host } = this.#parts.environment
    if (this.#startTimer !== undefined) host.clearTimer(this.#startTimer)
    this.#leave(this.#partitions ?? [])
    this.#gone()
  }

  #leave(readers: readonly PartitionReader[]): void {
    this.#starts.close()
    for (const reader of readers) {
      this.#abandon(reader)
      if (reader.timer !== undefined) this.#parts.environment.host.clearTimer(reader.timer)
    }
    this.#byNumber.clear()
  }

  leaderChanged(topicId: number, partition: number): void {
    const reader = this.#byNumber.get(partition)
    if (reader === undefined || topicId !== this.#topicId) return
    const address = this.#parts.routing.leader(topicId, partition)?.address
    if (address !== undefined && reader.attempt?.address !== address) this.#abandon(reader)
    reader.retryAtMs = 0
    this.#advance(reader)
  }

  /** Called when a link has opened or closed. */
  wakeAll(): void {
    this.wakeTopic(this.#settings.topic)
  }

  wakeTopic(topic: string): void {
    if (topic !== this.#settings.topic || this.#closed) return
    if (this.#partitions === undefined || this.#isUnsure) {
      this.#parts.routing.refresh(topic, 'read')
    }
    this.#advanceAll()
  }

  routeRead(route: TopicRoute): void {
    if (route.topic !== this.#settings.topic || this.#closed) return
    const readers = this.#partitions
    if (readers === undefined) this.#begin(route)
    else if (route.topicId === this.#topicId) {
      for (const reader of readers) if (reader.unknown) this.#resolve(reader)
      if (!this.#settings.untilEnd) this.#addWhileReading(route.partitionCounts)
      this.#advanceAll()
    } else if (readers.some((reader) => reader.confirmed)) {
      const detail = `${route.topic} was deleted; a new topic has its name`
      this.failed(new QuorateError('QUORATE_UNKNOWN_TOPIC', detail))
    } else {
      // The topic had already been recreated when this reader began with a stale route. Restart on the new
      // topic.
      this.#leave(readers)
      this.#begin(route)
    }
  }

  /** Whether a node has replied that the topic is unknown. Rereading the route will show whether it was deleted. */
  get #isUnsure(): boolean {
    return this.#partitions?.some((reader) => reader.unknown) ?? false
  }

  topicFailed(topic: string, error: QuorateError): void {
    if (topic === this.#settings.topic) this.failed(withNeededRight(error, 'consume', topic))
  }

  #begin(route: TopicRoute): void {
    const { host } = this.#parts.environment
    if (this.#startTimer !== undefined) host.clearTimer(this.#startTimer)
    this.#startTimer = undefined
    this.#topicId = route.topicId
    const missing = this.#missing(route)
    if (missing !== undefined) {
      const detail = `${route.topic} has no partition ${missing}`
      this.failed(new QuorateError('QUORATE_INVALID_ARGUMENT', detail))
      return
    }
    this.#partitions = []
    this.#unresolved = 0
    this.#addAtStart(route.partitionCounts)
  }

  /** Adds the partitions that existed when the reader began. They start where the settings say. */
  #addAtStart(partitionCounts: readonly number[]): void {
    const added = this.#add(partitionCounts)
    const { key, partitions, untilEnd } = this.#settings
    const [first, second] = this.#partitions ?? []
    for (const reader of added) {
      // A reader with `untilEnd` ignores later routes, so it checks once that its route has all partitions.
      reader.asksForCounts = untilEnd && partitions === undefined && reader === first
      reader.precedesOthers =
        key !== undefined && partitions === undefined && (untilEnd || second !== undefined)
    }
    this.#unresolved += added.length
    for (const reader of added) this.#resolve(reader)
  }

  /** Adds the partitions that the route has gained since the reader began. They start at offset 0, unless one is given. */
  #addWhileReading(partitionCounts: readonly number[]): void {
    const { from, key } = this.#settings
    const earlier = this.#partitions ?? []
    const added = this.#add(partitionCounts)
    for (const reader of added) {
      reader.position =
        (from.kind === 'offsets' ? from.offsets.get(reader.partition) : undefined) ?? 0
      reader.endOffset = Number.POSITIVE_INFINITY
    }
    if (key !== undefined && added.length > 0) for (const reader of earlier) reader.precedeOthers()
  }

  /** Creates and returns the partition readers that are still missing. */
  #add(partitionCounts: readonly number[]): PartitionReader[] {
    const { random, limits } = this.#parts.environment
    const topic = { topic: this.#settings.topic, topicId: this.#topicId }
    const added = partitionsToRead(this.#settings, partitionCounts)
      .filter((number) => !this.#byNumber.has(number))
      .map(
        (number) =>
          new PartitionReader(
            topic,
            number,
            new RetryBackoff(random, 'client/fetch', limits.retryMs),
          ),
      )
    for (const reader of added) {
      this.#byNumber.set(reader.partition, reader)
      this.#parts.routing.expect(topic.topic, reader.partition)
    }
    this.#partitions = [...(this.#partitions ?? []), ...added]
    return added
  }

  /** Whether this reader must wait, because one of the key's earlier partitions still has older records to read. */
  #waitsForEarlier(reader: PartitionReader): boolean {
    if (this.#settings.key === undefined) return false
    const readers = this.#partitions ?? []
    return readers.slice(0, readers.indexOf(reader)).some((each) => each.holdsOthersBack)
  }

  /** Returns a requested partition that the route does not have, if there is one. */
  #missing({ leaders }: TopicRoute): number | undefined {
    return this.#settings.partitions?.find((number) => leaders[number] === undefined)
  }

  /** Finds the start and end offsets of a partition, and then starts reading it. */
  #resolve(reader: PartitionReader): void {
    const { environment, routing } = this.#parts
    const remainingMs = this.#startByMs - environment.host.monotonicMs()
    reader.unknown = false
    this.#starts.find(reader, Math.max(remainingMs, 1), (error) => {
      if (this.#closed) return
      if (error?.code === 'QUORATE_UNKNOWN_TOPIC' && remainingMs > 0) {
        reader.unknown = true
        routing.refresh(this.#settings.topic, 'read')
        return
      }
      if (error !== undefined) {
        this.failed(error)
        return
      }
      this.#unresolved -= 1
      if (this.#unresolved === 0) this.#listener.started()
      this.#advanceFrom(reader)
      if (reader.done) this.#listener.ready()
    })
  }

  /** Advances a reader whose position has changed, and those that may have waited for it. */
  #advanceFrom(reader: PartitionReader): void {
    if (reader.precedesOthers || this.#largeTurns.has(reader)) this.#advanceAll()
    else this.#advance(reader)
  }

  #advanceAll(): void {
    for (const reader of this.#largeTurns.readers) this.#advance(reader)
    for (const reader of this.#partitions ?? []) this.#advance(reader)
  }

  /**
   * Sends the next fetch if the buffer has room. If the route or the link is missing, it requests that first.
   */
  #advance(reader: PartitionReader): void {
    if (this.#closed || reader.attempt !== undefined || reader.done) return
    if (reader.position === undefined || reader.endOffset === undefined) return
    if (!this.#fetched.hasRoomFor(reader, this.#partitions!.length)) return
    if (this.#waitsForEarlier(reader) || !this.#largeTurns.mayFetch(reader)) return
    const { environment, routing, connections } = this.#parts
    const { topic } = this.#settings
    const address = routing.leader(reader.topicId, reader.partition)?.address
    if (address === undefined) {
      routing.refresh(topic, 'read')
      return
    }
    const nowMs = environment.host.monotonicMs()
    if (!connections.isOpen(address)) {
      connections.want(address)
      this.#inVain(reader, address, nowMs)
      routing.refresh(topic, 'read', address)
      return
    }
    reader.inVainSinceMs = undefined
    if (nowMs < reader.retryAtMs) {
      if (reader.timer !== undefined) return
      reader.timer = environment.host.setTimer(() => {
        reader.timer = undefined
        this.#advance(reader)
      }, reader.retryAtMs - nowMs)
      return
    }
    this.#fetch(reader, address, nowMs)
    routing.keepFresh(topic)
  }

  /**
   * Called while the partition's leader is unreachable. A reader with `untilEnd` eventually fails if this
   * client has never reached that leader, because the outage is then unlikely to be temporary. Other readers
   * keep waiting, and connections.ts warns the user.
   */
  #inVain(reader: PartitionReader, address: string, nowMs: number): void {
    reader.inVainSinceMs ??= nowMs
    const { connections, environment } = this.#parts
    const forMs = nowMs - reader.inVainSinceMs
    if (!this.#settings.untilEnd || forMs < environment.limits.streamStartMs) return
    const problem = connections.neverReached(address)
    if (problem === undefined) return
    const where = `the leader of ${this.#settings.topic}/${reader.partition} at ${problem}`
    this.failed(new QuorateError('QUORATE_CONNECTION_FAILED', where))
  }

  #fetch(reader: PartitionReader, address: string, nowMs: number): void {
    const { environment, connections, silence } = this.#parts
    const { fetchBytes, silenceMs, callAttemptMs, fetchWaitMs: usualWaitMs } = environment.limits
    // A partition that has no more records must not keep its turn for a whole long poll.
    const isShort =
      environment.probe.provoke('client.fetch-wait-short') || this.#largeTurns.has(reader)
    const fetchWaitMs = isShort ? shortWaitMs : usualWaitMs
    const { topicId, partition } = reader
    const attempt: WatchedRequest = {
      address,
      sentMs: nowMs,
      dueMs: nowMs + fetchWaitMs + silenceMs,
      partitions: [reader],
    }
    reader.attempt = attempt
    silence.watch(attempt)
    const maxBytes = Math.min(fetchBytes, this.#settings.maxBufferedBytes)
    const request = { topicId, partition, offset: reader.position!, maxBytes, waitMs: fetchWaitMs }
    const payload = joinChunks(encodeFetchRequest(request))
    const timeoutMs = fetchWaitMs + callAttemptMs
    connections.request(address, apiSubject('fetch'), payload, timeoutMs, (failure, reply) => {
      if (reader.attempt !== attempt || this.#closed) return
      this.#abandon(reader)
      this.#answered(reader, attempt, failure, reply)
    })
  }

  #abandon(reader: PartitionReader): void {
    if (reader.attempt !== undefined) this.#parts.silence.forget(reader.attempt)
    reader.attempt = undefined
  }

  #answered(
    reader: PartitionReader,
    attempt: WatchedRequest,
    failure: RequestFailure | undefined,
    message: LinkMessage | undefined,
  ): void {
    if (message === undefined) {
      if (failure !== 'closed') this.#pause(reader)
      this.#parts.routing.refresh(this.#settings.topic, 'read', attempt.address)
      if (this.#largeTurns.has(reader)) this.#advanceAll()
      else this.#advance(reader)
      return
    }
    const reply = fetchReplyOf(message)
    const hadTurn = this.#largeTurns.answered(reader, reply)
    if (reply !== undefined && reply.highWatermark >= 0) reader.confirmed = true
    if (reply?.error === undefined) this.#accept(reader, attempt, reply)
    else this.#refused(reader, attempt, reply, reply.error)
    if (hadTurn) this.#advanceAll()
  }

  #accept(reader: PartitionReader, attempt: WatchedRequest, reply: FetchReply | undefined): void {
    const before = reader.position
    try {
      for (const { header, bytes } of reply === undefined ? [] : splitBatches(reply.batches)) {
        const batch = reader.accept(header, bytes)
        if (batch !== undefined) this.#fetched.push(batch)
      }
    } catch (error) {
      const detail = `${this.#settings.topic}/${reader.partition} offset ${reader.position}`
      this.failed(new QuorateError('QUORATE_CORRUPT_BATCH', detail, { cause: error }))
      return
    }
    reader.aheadSinceMs = undefined
    if (reply !== undefined)
      reader.sawEnd(reader.position === before ? undefined : reply.highWatermark)
    const { probe } = this.#parts.environment
    if (probe.provoke('client.route-needless')) {
      this.#parts.routing.refresh(this.#settings.topic, 'read')
    }
    if (reader.position !== before) reader.backoff.reset()
    // An empty reply normally arrives when the long poll ends. If it came immediately, pause to avoid a busy
    // loop.
    else if (this.#parts.environment.host.monotonicMs() - attempt.sentMs < 10) this.#pause(reader)
    this.#advanceFrom(reader)
    if (reader.position !== before) this.#listener.ready()
  }

  #refused(
    reader: PartitionReader,
    attempt: WatchedRequest,
    reply: FetchReply,
    code: ErrorCode,
  ): void {
    const { routing } = this.#parts
    const { topicId, partition } = reader
    if (reply.leader !== undefined) routing.hint(topicId, partition, reply.leader)
    if (code === 'QUORATE_OFFSET_OUT_OF_RANGE') {
      this.#outOfRange(reader, reply)
      return
    }
    if (!errorByCode(code).retriable && code !== 'QUORATE_UNKNOWN_TOPIC') {
      this.failed(withNeededRight(new QuorateError(code, reply.detail), 'consume', reader.topic))
      return
    }
    const leader = routing.leader(topicId, partition)?.address
    if (leader === undefined || leader === attempt.address) {
      if (code === 'QUORATE_NOT_LEADER') routing.notLeader(topicId, partition, attempt.address)
      this.#pause(reader)
      routing.refresh(this.#settings.topic, 'read', attempt.address)
    }
    this.#advance(reader)
  }

  #outOfRange(reader: PartitionReader, reply: FetchReply): void {
    const { host, limits } = this.#parts.environment
    const offset = reader.position!
    const { logStartOffset: startOffset, highWatermark: endOffset } = reply
    const isFirst = !reader.begun && this.#starts.startsAtEarliest(reader)
    if (offset < startOffset && (isFirst || this.#settings.skipsOvertaken === true)) {
      reader.position = startOffset
      this.#advanceFrom(reader)
      if (reader.done) this.#listener.ready()
      return
    }
    // A new leader may not know yet how far the log is committed.
    if (offset > endOffset && reader.trusted) {
      const nowMs = host.monotonicMs()
      reader.aheadSinceMs ??= nowMs
      if (nowMs - reader.aheadSinceMs < limits.streamStartMs) {
        this.#pause(reader)
        this.#parts.routing.refresh(this.#settings.topic, 'read')
        this.#advance(reader)
        return
      }
    }
    const range = { startOffset, endOffset }
    this.failed(
      new OffsetOutOfRangeError(reader.topic, reader.partition, offset, range, reply.detail),
    )
  }

  #pause(reader: PartitionReader): void {
    const nowMs = this.#parts.environment.host.monotonicMs()
    if (reader.retryAtMs <= nowMs) reader.retryAtMs = nowMs + reader.backoff.next()
  }

  failed(error: QuorateError): void {
    if (this.#closed) return
    this.close()
    this.#listener.failed(error)
  }
}

/** Holds fetched batches in arrival order until they are taken, and counts the space left for fetches. */
class FetchedBuffer {
  readonly #settings: ReaderSettings
  readonly #batches = new Queue<FetchedBatch>()
  #bytes = 0

  constructor(settings: ReaderSettings) {
    this.#settings = settings
  }

  get bytes(): number {
    return this.#bytes
  }
  get isEmpty(): boolean {
    return this.#batches.length === 0
  }
  get isFull(): boolean {
    return this.#bytes >= this.#settings.maxBufferedBytes
  }

  push(batch: FetchedBatch): void {
    this.#bytes += batch.bytes.byteLength
    this.#batches.push(batch)
  }

  take(): FetchedBatch | undefined {
    const batch = this.#batches.take()
    if (batch !== undefined) this.#bytes -= batch.bytes.byteLength
    return batch
  }

  /**
   * Whether this partition may fetch. Each gets an equal share of the buffer, so that none starves
   * the others.
   */
  hasRoomFor(reader: PartitionReader, partitions: number): boolean {
    if (this.isFull) return false
    return (
      reader.bufferedBytes === 0 ||
      reader.bufferedBytes < this.#settings.maxBufferedBytes / partitions
    )
  }
}

/**
 * Decodes a fetch reply, or returns undefined if it is unreadable. A request error becomes the
 * reply's `error`.
 */
function fetchReplyOf(message: LinkMessage): FetchReply | undefined {
  const error = errorOfReply(message)
  try {
    if (error === undefined) return decodeFetchReply(message.payload)
  } catch {
    return undefined
  }
  const { code, detail } = error
  const base = { error: code, highWatermark: -1, logStartOffset: -1, batches: emptyChunks }
  return detail === undefined ? base : { ...base, detail }
}
