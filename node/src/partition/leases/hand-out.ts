// Hands the records of one group in one partition to members that have room. It first serves keys that no
// member has, then gives members more records of the keys that they have, and then reads more of the log. A
// HandOut owns the window, and is discarded with it whenever something other than delivery moves the cursor,
// such as a reset. ../delivery/group-delivery.ts creates and calls it.

import {
  type DeliveryFields,
  maxBatchBytes,
  maxLetterBatchBytes,
  neverMs,
  type WalkedBatch,
} from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { required } from '../../observe/invariants.ts'
import { resetsAt } from '../cursors/cursor.ts'
import type { ErrorText } from '../cursors/failures.ts'
import type { RateGate } from '../rate/rate-gate.ts'
import { CutKeys } from './cut-keys.ts'
import type { KeyQueue } from './free-keys.ts'
import type { GroupContext } from './group-context.ts'
import { HotKey } from './hot-key.ts'
import { giveUp, type LargeRecord, mayBeLarge, whyTooLarge } from './large-records.ts'
import type { LeaseRange } from './lease-ranges.ts'
import { Leases, type Run } from './leases.ts'
import type { Member, Takers } from './member.ts'
import { type Reader, scatteredReader } from './partition-batches.ts'
import { mix, preferred } from './preference.ts'
import { isLastAttempt } from './retry.ts'
import { endUnwanted, isExpired, type Refusal, Sieve } from './unwanted-records.ts'
import { none, unordered, Window, type WindowBounds } from './window.ts'
import { WindowFiller } from './window-filler.ts'

/**
 * Each phase of `fill` is a turn that ends after this many steps, decoded bytes or milliseconds, so that it does not
 * block the event loop. Time is limited too, because tiny headers cost far more to filter or decode than their size shows.
 */
const stepsPerTurn = 128
const walkedBytesPerTurn = 8 * 1024 * 1024
const turnMs = 10
/** The time is checked whenever records of this total size have been handed out. */
const givenBytesPerCheck = 64 * 1024
const tinyBounds: WindowBounds = { windowRecordsMax: 12, keyRecordsMax: 2 }

export class HandOut {
  readonly window: Window
  readonly cuts: CutKeys
  readonly leases: Leases
  readonly filler: WindowFiller
  readonly reader: Reader
  readonly #context: GroupContext
  readonly #fronts: Fronts
  readonly #hot: HotKey
  /** The fields of the record that is being delivered. The object is reused, to avoid an allocation per record. */
  readonly #fields: { -readonly [Name in keyof DeliveryFields]: DeliveryFields[Name] }
  #rate: RateGate | undefined
  #walkedBytesMax = 0
  /** The monotonic time at which the current turn began. Leases count from then. */
  #turnStartMs = 0
  #isLate = false
  /** Counts the bytes that are handed out. At `givenBytesPerCheck`, the clock is read and the count starts again. */
  #givenBytes = 0
  /**
   * Whether retries and the hot key are served before the other keys. The order alternates, because whichever
   * comes first could use up all of the members' credit, or all of the turn's time.
   */
  #urgentFirst = true
  #wantsMore = false

  constructor(context: GroupContext) {
    const { partition, term, probe } = context
    const bounds = probe.provoke('delivery.window-tiny') ? tinyBounds : limits
    this.#context = context
    this.reader = scatteredReader(context)
    this.window = new Window(context.counts, bounds.windowRecordsMax)
    this.#hot = new HotKey(this.window)
    this.cuts = new CutKeys(context)
    this.leases = new Leases(context, this.window, this.cuts)
    this.filler = new WindowFiller(context, this.window, this.leases, this.cuts, bounds)
    this.#fronts = new Fronts(context, this)
    this.#fields = {
      partition,
      term,
      member: 0,
      token: 0,
      attempt: 1,
      keyHash: undefined,
      last: false,
      isolated: false,
      dedicated: false,
      resets: undefined,
      identity: undefined,
    }
  }

  /** True if a member with room got no record because the window is full. */
  get isStuck(): boolean {
    return this.#wantsMore && this.window.isFull
  }

  /** True if `checkTime` has found that this turn's time is used up. No record is handed out then. */
  get isLate(): boolean {
    return this.#isLate
  }

  /** Ends the turn if its time is used up. Call it only after processing a record, so that every turn makes progress. */
  checkTime(): void {
    const { clock, probe } = this.#context
    if (clock.monotonicMs() < this.#turnStartMs + turnMs && !probe.provoke('delivery.turn-short'))
      return
    this.#isLate = true
    this.#context.wake()
  }

  /** Hands out as many records as the members can take now. Returns true if more records may be waiting. */
  fill(takers: Takers, rate: RateGate | undefined): boolean {
    const { free } = this.leases
    const { counts, cursor, group, partitions } = this.#context
    // Once `limits.failingRecordsMax` is reached, deliver only retries. Otherwise every other record in the
    // window could fail as well.
    const onlyRetries = cursor.failures.all.length >= limits.failingRecordsMax
    const isUnbounded = rate === undefined && !onlyRetries
    const before = counts.delivered
    const { ended } = this.#fronts
    this.#rate = rate
    this.#wantsMore = false
    free.endPauses(takers.nowMs)
    this.#beginTurn()
    const hasUnchecked = !this.#fronts.checkPaused()
    this.#hot.allow(group.orderBy === 'key' && isUnbounded && takers.handlers > partitions)
    if (group.orderBy === 'key') this.#lookAhead()
    this.#beginTurn()
    const hot = this.#hot.run
    if (hot && (this.#urgentFirst || hot.member.isDedicated)) this.#extend(hot, takers)
    const hasMore = this.#giveAndWalk(takers, onlyRetries)
    // If a filtered or expired record was just removed, ask for another call, which examines the next record of
    // its key.
    const hasUrgent =
      !this.#giveFree(free.urgent, takers) || hasUnchecked || this.#fronts.ended > ended
    if (counts.delivered > before || this.#isLate) this.#urgentFirst = !this.#urgentFirst
    return hasMore || hasUrgent || this.leases.extendable.size > 0 || free.isolated.first !== none
  }

  /** Alternates between handing out and reading. Returns false if nothing more can be delivered for now. */
  #giveAndWalk(takers: Takers, onlyRetries: boolean): boolean {
    const { leases, window } = this
    const { urgent, ready } = leases.free
    for (let step = 0; step < stepsPerTurn && !this.#isTurnOver(); step += 1) {
      this.#giveIsolated(takers)
      if (this.#urgentFirst && !this.#giveFree(urgent, takers)) return true
      if (!onlyRetries && !(this.#giveFree(ready, takers) && this.#extendRuns(takers))) return true
      if (takers.withRoom.length === 0) return true
      // The whole partition is one key, so while one record has to wait, no later record can be delivered.
      if (this.#context.group.orderBy === 'partition' && window.size > leases.leased) return false
      const walk = this.filler.step()
      this.#wantsMore = walk === 'later'
      if (walk !== 'walked') return this.#wantsMore
      this.checkTime()
    }
    this.#context.wake()
    return true
  }

  /**
   * Reads more records into the window before handing any out. Otherwise a few keys could use up all credit
   * before any other key is found.
   */
  #lookAhead(): void {
    this.#beginTurn()
    if (this.#hot.runsShort) this.filler.step()
    for (let step = 0; step < stepsPerTurn && this.window.isFlooded; step += 1) {
      if (this.#isTurnOver() || this.filler.step() !== 'walked') return
      this.checkTime()
    }
  }

  #beginTurn(): void {
    this.#walkedBytesMax = this.#context.batches.walkedBytes + walkedBytesPerTurn
    this.#turnStartMs = this.#context.clock.monotonicMs()
    this.#isLate = false
  }

  #isTurnOver(): boolean {
    if (!this.#isLate && this.#context.batches.walkedBytes < this.#walkedBytesMax) return false
    this.#context.wake()
    return true
  }

  close(): void {
    this.#hot.allow(false)
    this.leases.close()
    this.window.close()
  }

  #giveIsolated(takers: Takers): void {
    const { isolated } = this.leases.free
    while (isolated.first !== none) {
      if (this.#fronts.endIfUnwanted(isolated)) continue
      const place = this.window.firstOf(isolated.first)
      if (this.#fronts.isUnjudged(place)) return
      const member = takers.emptyOrReserve(this.#largeAt(place))
      const records = member && this.#recordsAt(place)
      if (member === undefined || records === undefined) return
      if (this.#begin(isolated, member, records)) {
        this.#context.probe.reached('delivery.isolated')
        member.isolate()
      }
      takers.check(member)
    }
  }

  /** Leases the keys in the queue to members, for as long as they have room. Returns true if the queue is now empty. */
  #giveFree(ready: KeyQueue, takers: Takers): boolean {
    const { window } = this
    for (let key = ready.first; key !== none; key = ready.first) {
      if (this.#fronts.endIfUnwanted(ready)) continue
      const place = window.firstOf(key)
      if (this.#fronts.isUnjudged(place)) return false
      const large = this.#largeAt(place)
      const able = large === undefined ? takers.withRoom : takers.forLarge(large)
      const member = preferred(able, window.hashOf(key) || window.offsetAt(place))
      const records = member && this.#recordsAt(place)
      if (member === undefined || records === undefined) return false
      const most = this.#rangeRecords(key, takers)
      if (most > 1) this.#giveRange(ready, member, records, most)
      else this.#begin(ready, member, records)
      takers.check(member)
    }
    return true
  }

  /** Describes the record at this index of the window if only some clients can receive it. */
  #largeAt(place: number): LargeRecord | undefined {
    const byteLength = this.window.bytesAt(place)
    if (byteLength <= maxLetterBatchBytes) return undefined
    const { group, partition } = this.#context
    return { group: group.name, partition, offset: this.window.offsetAt(place), byteLength }
  }

  /** Returns how many records may be leased as one range that begins with this free key. */
  #rangeRecords(key: number, takers: Takers): number {
    const offset = this.window.offsetAt(this.window.firstOf(key))
    if (!this.#fitsRange(key, offset) || this.#rate !== undefined || this.#fronts.hasFilterChanged)
      return 1
    const records = takers.rangeRecords(this.#context.endOffset - offset)
    return Math.min(records, limits.leasedRecordsMax - this.leases.leased)
  }

  /** Returns whether the key holds the record at `offset`, and that record is unordered and small, has no ttl and has never failed. */
  #fitsRange(key: number, offset: number): boolean {
    const { window } = this
    if (key === none || window.hashOf(key) !== unordered) return false
    const place = window.firstOf(key)
    if (window.offsetAt(place) !== offset || window.expiryAt(place) !== neverMs) return false
    if (window.bytesAt(place) > maxBatchBytes) return false
    return this.#context.cursor.failures.at(offset) === undefined
  }

  /** Leases up to `most` consecutive records of one batch from the front of the queue, and delivers them. */
  #giveRange(queue: KeyQueue, member: Member, records: WalkedBatch, most: number): void {
    const { leases, window } = this
    const from = window.offsetAt(window.firstOf(queue.first))
    const batch = required(this.#context.batches.at(from, this.reader), 'the batch is cached')
    const to = Math.min(from + most, batch.to)
    let range: LeaseRange | undefined
    for (let offset = from; offset < to && member.asks && !this.#isLate; offset += 1) {
      const key = queue.first
      if (!this.#fitsRange(key, offset)) return
      if (!member.recipient.makeRoom(records.byteLengthOf(offset))) return
      queue.shift()
      if (range === undefined) {
        range = leases.beginRange(member, this.#turnStartMs)
        this.#describe(member, unordered, 1, false)
      }
      this.#deliver(member, leases.leaseInRange(range, key), records, offset)
    }
  }

  /**
   * Leases the queue's first key to the member and delivers its first record. Returns false if that record
   * does not fit.
   */
  #begin(queue: KeyQueue, member: Member, records: WalkedBatch): boolean {
    const { leases, window } = this
    const key = queue.first
    const place = window.firstOf(key)
    if (!member.recipient.makeRoom(window.bytesAt(place))) return false
    queue.shift()
    const run = leases.begin(key, member, this.#turnStartMs)
    const attempts = this.#context.cursor.failures.at(window.offsetAt(place))?.attempts ?? 0
    if (attempts === 0 && this.#hot.consider(run)) this.#context.wake()
    this.#give(run, records, attempts + 1, queue === leases.free.isolated)
    // A retry is delivered alone, so that it is not blamed if a later record of its key crashes the consumer.
    if (attempts > 0) leases.end(run)
    else if (run.next !== none) leases.extendable.add(run)
    return true
  }

  /**
   * Gives members more records of the keys that they already have. Returns false if a limit or a pending read
   * stopped this.
   */
  #extendRuns(takers: Takers): boolean {
    for (const run of this.leases.extendable) {
      if (this.#hot.consider(run)) takers.check(run.member)
      if (!this.#extend(run, takers)) return false
      if (takers.withRoom.length === 0) break
    }
    return true
  }

  #extend(run: Run, takers: Takers): boolean {
    const { leases, window } = this
    const { member } = run
    if (this.#isOutranked(run, takers)) leases.end(run)
    while (this.#goesOn(run)) {
      if (!member.hasRoom(takers.nowMs, run)) return true
      const records = this.#recordsAt(run.next)
      if (records === undefined) return false
      if (this.#fronts.refusalAt(run.next) !== undefined) leases.end(run)
      else if (member.recipient.makeRoom(window.bytesAt(run.next)))
        this.#give(run, records, 1, false)
      takers.check(member)
    }
    leases.extendable.delete(run)
    return true
  }

  #goesOn({ ended, next, to, leased, member }: Run): boolean {
    if (ended || next === none || leased >= member.credit.run) return false
    // A replayed record can follow higher offsets of its key. Offsets must rise within a `Run`, so it has to
    // wait for a new one.
    if (this.window.offsetAt(next) < to) return false
    // A large record begins a run of its own, because not every member may be able to receive it.
    if (this.window.bytesAt(next) > maxBatchBytes) return false
    if (isExpired(this.#context, this.window.expiryAt(next))) return false
    return this.#context.cursor.failures.at(this.window.offsetAt(next)) === undefined
  }

  #isOutranked(run: Run, takers: Takers): boolean {
    const hash = this.window.hashOf(run.key)
    const rival = takers.owner ?? preferred(takers.withRoom, hash) ?? run.member
    const isBetter = rival === takers.owner || mix(rival.hash, hash) > mix(run.member.hash, hash)
    if (rival === run.member || !isBetter) {
      run.outrankedSinceMs = undefined
      return false
    }
    run.outrankedSinceMs ??= takers.nowMs
    return takers.nowMs - run.outrankedSinceMs >= limits.outrankedMs
  }

  /** Returns the record's batch, or undefined while a limit, the rate or a pending read delays the record. */
  #recordsAt(place: number): WalkedBatch | undefined {
    const context = this.#context
    const { leased } = this.leases
    // The results of all leased records must fit into one cursor entry, and a record in a cut takes twice the room.
    if (leased + Math.min(leased, this.cuts.size) >= limits.leasedRecordsMax) {
      context.probe.reached('limit.leased-records')
      return undefined
    }
    if (context.writer.isFull(context.group.id) || this.#isTurnOver()) return undefined
    if (this.#rate?.admits() === false) return undefined
    return context.batches.at(this.window.offsetAt(place), this.reader)?.records
  }

  #give(run: Run, records: WalkedBatch, attempt: number, isolated: boolean): void {
    const offset = this.window.offsetAt(run.next)
    this.#rate?.use()
    this.leases.lease(run)
    this.#describe(run.member, this.window.hashOf(run.key), attempt, isolated)
    this.#deliver(run.member, run.token, records, offset)
  }

  /** Sets the fields that all records of a range share, for the following calls of `#deliver`. */
  #describe(member: Member, hash: number, attempt: number, isolated: boolean): void {
    const fields = this.#fields
    fields.member = member.number
    fields.attempt = attempt
    fields.keyHash = hash === unordered ? undefined : hash
    fields.last = isLastAttempt(this.#context.group.retry, attempt)
    fields.isolated = isolated
    fields.dedicated = member.isDedicated
  }

  #deliver({ told, recipient }: Member, token: number, records: WalkedBatch, offset: number): void {
    const fields = this.#fields
    fields.token = token
    fields.resets = told.marks ? resetsAt(this.#context.cursor, offset) : undefined
    fields.identity = told.identities
      ? this.#context.batches.at(offset, this.reader)?.identityAt?.(offset)
      : undefined
    recipient.deliver(this.leases, fields, records, offset)
    this.#givenBytes += records.byteLengthOf(offset)
    if (this.#givenBytes < givenBytesPerCheck) return
    this.#givenBytes = 0
    this.checkTime()
  }
}

/**
 * Checks the first record of an unleased key again before it is handed out, and settles it if it has expired or
 * no longer matches the filter. The key's next record may be delivered before this settlement is committed.
 * That is safe, because the next record's settlement cannot be committed before this one. Records that are
 * already leased are not checked.
 */
class Fronts {
  /** The number of records that this check has found expired or filtered, and has settled. */
  ended = 0
  readonly #context: GroupContext
  readonly #open: HandOut
  readonly #sieve: Sieve
  /** The group's settings at the last call of `checkPaused`. */
  #group: GroupRecord
  /** While this is false, every record in the window has passed the current filter. */
  hasFilterChanged = false

  constructor(context: GroupContext, open: HandOut) {
    this.#context = context
    this.#open = open
    this.#sieve = new Sieve(context)
    this.#group = context.group
  }

  /**
   * After a filter change, tests the records that wait for a retry against the new filter, so that those it
   * rejects stop blocking their keys. Returns false if some are left for the next call.
   */
  checkPaused(): boolean {
    const { window, leases } = this.#open
    const { unchecked } = leases.free
    this.#noticeChange()
    for (let key = unchecked.first; key !== none; key = unchecked.first) {
      if (this.endIfUnwanted(unchecked)) continue
      const offset = window.offsetAt(window.firstOf(key))
      const { batches, writer, group } = this.#context
      if (writer.isFull(group.id) || this.#open.isLate) return false
      if (batches.at(offset, this.#open.reader) === undefined) return false
      unchecked.shift()
      leases.free.add(key, offset, false, true)
      this.#open.checkTime()
    }
    return true
  }

  #noticeChange(): void {
    const { group, isCounting } = this.#context
    if (group === this.#group || !isCounting) return
    if (JSON.stringify(group.filter) !== JSON.stringify(this.#group.filter)) {
      this.hasFilterChanged = true
      this.#open.leases.free.filterChanged()
    }
    this.#group = group
  }

  /**
   * Returns why a changed filter refuses the record at this index of the window. Returns undefined if the
   * record passes. It also does so if the batch is still being read or the turn is late, in which case the record cannot
   * be handed out anyway.
   */
  refusalAt(place: number): Refusal | undefined {
    if (!this.hasFilterChanged || this.#open.isLate) return undefined
    const offset = this.#open.window.offsetAt(place)
    const records = this.#context.batches.at(offset, this.#open.reader)?.records
    const refusal = records && this.#sieve.refusalOf(records, offset)
    if (refusal !== undefined) this.#open.checkTime()
    return refusal
  }

  /** Returns true if the record at this index of the window is not yet known to be small enough for its topic. */
  isUnjudged(place: number): boolean {
    return this.#sizeErrorAt(place) !== undefined
  }

  /** Returns why the record is too large to be delivered, or `unread` while its batch is being read. */
  #sizeErrorAt(place: number): ErrorText | 'unread' | undefined {
    const context = this.#context
    const { window, reader } = this.#open
    if (window.bytesAt(place) <= maxBatchBytes || context.allowsLargeRecords) return undefined
    const offset = window.offsetAt(place)
    const batch = context.batches.at(offset, reader)
    if (batch?.records === undefined) return 'unread'
    const isAllowed = !batch.records.isTooLarge(offset) || mayBeLarge(context, batch)
    return isAllowed ? undefined : whyTooLarge(batch.records, offset)
  }

  /**
   * Settles the first record of the queue's first key if it is filtered or expired, or makes it a dead letter if it is
   * too large. Returns whether it did.
   */
  endIfUnwanted(queue: KeyQueue): boolean {
    const context = this.#context
    const { window, cuts, leases } = this.#open
    const key = queue.first
    const place = window.firstOf(key)
    const why = isExpired(context, window.expiryAt(place))
      ? 'expired'
      : (this.refusalAt(place) ?? this.#sizeErrorAt(place))
    // If the next cursor entry is full, the record stays queued. It cannot be delivered by mistake, because
    // delivery also pauses while that entry is full.
    if (why === undefined || why === 'unread' || context.writer.isFull(context.group.id))
      return false
    const offset = window.offsetAt(place)
    queue.shift()
    window.removeFirst(key)
    cuts.finished(window.hashOf(key), offset)
    if (typeof why === 'string') endUnwanted(context, why, offset)
    else giveUp(context, offset, why)
    this.ended += 1
    const next = window.firstOf(key)
    if (next === none) window.removeKey(key)
    else leases.free.add(key, window.offsetAt(next))
    context.wake()
    return true
  }
}
