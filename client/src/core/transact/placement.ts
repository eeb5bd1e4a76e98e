// Prepares the records of a transaction for sending. It waits until the client knows the cluster time and the
// route of each topic, and the size limit of each topic that gets a large record. It then calls shares.ts to assign the
// records to partitions and encode them. Looking up a route may create the topic automatically.
import { type Compression, QuorateError, withExpiry } from '@quorate/protocol'
import { cancellingDueMs, sizeOf, timerControlLevel, timersLevel } from '@quorate/protocol/private'
import { addContextIfRoom } from '../base/outgoing-record.ts'
import { Waiters } from '../base/waiters.ts'
import type { CoreParts } from '../cluster/core-parts.ts'
import { isLargeRecord, topicSizeRefusal } from '../cluster/record-sizes.ts'
import { withNeededRight } from '../cluster/reply.ts'
import type { TopicRoute } from '../cluster/routing.ts'
import { isDelayed, type PartitionShare, sharesOf, type TransactionRecord } from './shares.ts'

export type Placed = (result: PartitionShare[] | QuorateError) => void

interface Waiter {
  readonly records: readonly TransactionRecord[]
  readonly compression: Compression
  readonly untilMs: number
  readonly done: Placed
  /** The topics whose routes were read during this wait, and therefore cannot be stale. */
  readonly fresh: string[]
  missing: readonly string[]
}

const notApplied = { outcome: 'not-applied' } as const

export class Placement {
  readonly #parts: CoreParts
  readonly #waiters: Waiters<Waiter>
  #closed: QuorateError | undefined

  constructor(parts: CoreParts) {
    this.#parts = parts
    this.#waiters = new Waiters(parts.environment.host, ({ done, missing }) => {
      done(
        new QuorateError(
          'QUORATE_TIMEOUT',
          `no node reported the leaders of ${missing[0]}`,
          notApplied,
        ),
      )
    })
  }

  /**
   * Assigns the records to partitions and encodes them. `done` is called once with the result or an
   * error, at the latest at the monotonic time `untilMs`. It is called synchronously if cluster time,
   * the routes and the size limits are known.
   */
  place(
    records: readonly TransactionRecord[],
    compression: Compression,
    untilMs: number,
    done: Placed,
  ): void {
    const large = records.filter((record) => isLargeRecord(sizeOf(record)))
    this.#checkSizes(large, untilMs, (error) => {
      if (error !== undefined) done(error)
      else this.#placeChecked(records, compression, untilMs, done)
    })
  }

  /** Checks large records against the limits of their topics, one after another. */
  #checkSizes(
    [record, ...rest]: readonly TransactionRecord[],
    untilMs: number,
    done: (error?: QuorateError) => void,
  ): void {
    if (record === undefined) {
      done()
      return
    }
    const { sizes, environment } = this.#parts
    const [{ topic }, sizeBytes] = [record, sizeOf(record)]
    const check = (limit: number | QuorateError): void => {
      if (typeof limit === 'number') addContextIfRoom(record, limit)
      const refusal =
        typeof limit === 'number'
          ? topicSizeRefusal(topic, sizeBytes, limit)
          : withNeededRight(limit, 'produce', topic)
      if (refusal === undefined) this.#checkSizes(rest, untilMs, done)
      else done(new QuorateError(refusal.code, refusal.detail, notApplied))
    }
    const known = sizes.knownLimit(topic, sizeBytes)
    const leftMs = Math.max(1, untilMs - environment.host.monotonicMs())
    if (known === undefined) sizes.readLimit(topic, sizeBytes, leftMs, check)
    else check(known)
  }

  #placeChecked(
    records: readonly TransactionRecord[],
    compression: Compression,
    untilMs: number,
    done: Placed,
  ): void {
    const whenReady = (error = this.#closed): void => {
      if (error !== undefined) done(error)
      else this.#try({ records, compression, untilMs, done, fresh: [], missing: [] })
    }
    if (!records.some(isDelayed)) {
      this.#parts.clock.whenKnown(untilMs, whenReady)
      return
    }
    // The delays of a transaction all count from the same time. Records from a mark have their due times already.
    const fromMs = records.find(isDelayed)?.delayFromMs ?? Number.NEGATIVE_INFINITY
    this.#parts.clock.doubtIfOld()
    const cancels = records.some(({ dueMs }) => dueMs === cancellingDueMs)
    this.#parts.clock.whenLevel(cancels ? timerControlLevel : timersLevel, untilMs, (error) => {
      if (error !== undefined) done(error)
      else this.#parts.clock.whenKnownSince(fromMs, untilMs, whenReady)
    })
  }

  /** Returns the record with its due time, if it has a delay. Cluster time must be known, as it is after `place`. */
  withDueTime(record: TransactionRecord): TransactionRecord {
    const delay = record.terms?.delay
    if (delay === undefined || record.dueMs !== undefined) return record
    const monotonicMs = this.#parts.environment.host.monotonicMs()
    const ageMs = monotonicMs - (record.delayFromMs ?? monotonicMs)
    const dueMs =
      'atMs' in delay
        ? Math.max(delay.atMs, this.#parts.clock.nowMs() - ageMs)
        : this.#parts.clock.latestMs() - ageMs + delay.afterMs
    return { ...record, dueMs: Math.ceil(dueMs) }
  }

  /** Does nothing, because the choice of a partition does not depend on its leader. */
  leaderChanged(): void {}

  routeRead({ topic }: TopicRoute): void {
    for (const waiter of this.#waitingFor(topic)) {
      waiter.fresh.push(topic)
      if (this.#waiters.delete(waiter)) this.#try(waiter)
    }
  }

  wakeTopic(topic: string): void {
    if (this.#waitingFor(topic).length > 0) this.#parts.routing.refresh(topic, 'produce')
  }

  wakeAll(): void {
    for (const waiter of this.#waiters.list()) this.#ask(waiter)
  }

  topicFailed(topic: string, error: QuorateError): void {
    this.#fail(this.#waitingFor(topic), withNeededRight(error, 'produce', topic))
  }

  failed(error: QuorateError): void {
    this.#fail(this.#waiters.list(), error)
  }

  close(): void {
    this.#closed = new QuorateError('QUORATE_CLOSED', 'client')
    this.failed(this.#closed)
  }

  #try(waiter: Waiter): void {
    const missing: string[] = []
    for (const { topic, partition = 0 } of waiter.records) {
      const count = this.#parts.routing.route(topic)?.leaders.length ?? 0
      // The cached route may be stale: the topic may have grown, or have been created again.
      const isKnown = partition < count || (count > 0 && waiter.fresh.includes(topic))
      if (isKnown) this.#parts.routing.keepFresh(topic)
      else this.#parts.routing.expect(topic, partition)
      if (!isKnown && !missing.includes(topic)) missing.push(topic)
    }
    waiter.missing = missing
    this.#ask(waiter)
    if (missing.length > 0) this.#waiters.add(waiter)
    else waiter.done(this.#shares(waiter))
  }

  #shares({ records, compression }: Waiter): PartitionShare[] | QuorateError {
    try {
      return sharesOf(records.map(this.#timed), compression, this.#parts)
    } catch (cause) {
      if (cause instanceof QuorateError) return cause
      return new QuorateError('QUORATE_INTERNAL', String(cause), { cause, ...notApplied })
    }
  }

  /** Adds the due time and the expiry header. A time to live counts from the due time, or else from now. */
  readonly #timed = (given: TransactionRecord): TransactionRecord => {
    const record = this.withDueTime(given)
    const ttlMs = record.terms?.ttlMs
    if (ttlMs === undefined) return record
    return { ...record, ...withExpiry(record, (record.dueMs ?? this.#parts.clock.nowMs()) + ttlMs) }
  }

  #ask({ missing }: Waiter): void {
    for (const topic of missing) this.#parts.routing.refresh(topic, 'produce')
  }

  #waitingFor(topic: string): Waiter[] {
    return this.#waiters.list().filter(({ missing }) => missing.includes(topic))
  }

  #fail(waiters: readonly Waiter[], { code, detail }: QuorateError): void {
    for (const waiter of waiters) {
      if (this.#waiters.delete(waiter)) waiter.done(new QuorateError(code, detail, notApplied))
    }
  }
}
