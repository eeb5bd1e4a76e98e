// Reports a group's state in one partition for commands and metrics: its lag, the number of records in each
// state, and what has stopped it. A figure that needs a missing window or an unfinished read is omitted
// rather than reported as 0. Reporting never changes the group.

import type { GroupPartition } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import type { StoredBatch } from '../../storage/log/compound-entry.ts'
import { firstOpen, parkedCount } from '../cursors/cursor.ts'
import type { GroupContext } from '../leases/group-context.ts'
import type { HandOut } from '../leases/hand-out.ts'
import { isCursorFull } from '../leases/window-filler.ts'
import { readEntries, readRecord, readSurvivors } from '../reading/log-reads.ts'
import { isCompacted } from '../reading/survivors.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import type { DeliveryService } from './delivery-service.ts'

/** Ends the reason for `window-full` if the group has stopped because its dead letters do not leave the partition. */
export const unmovedWords = 'most are dead letters that have not moved to the dead-letter queue'
const namedMax = 3
const keyBytesMax = 64
const decoder = new TextDecoder()

type Reported = GroupContext & { readonly lag: number }

export class GroupReport {
  readonly #led: DeliveryService
  readonly #group: Reported
  readonly #handOut: () => HandOut | undefined
  /** The offset and append time of the oldest unsettled record, as of the last read. */
  #oldest: { readonly offset: number; readonly timeMs: number } | undefined
  #isReading = false
  #wasFull = false

  constructor(led: DeliveryService, group: Reported, handOut: () => HandOut | undefined) {
    this.#led = led
    this.#group = group
    this.#handOut = handOut
  }

  get concern(): number {
    const { cursor, lag } = this.#group
    const hasTrouble = cursor.lost > 0 || cursor.failures.all.length > 0 || this.#isFull()
    return lag + (hasTrouble ? 2 ** 52 : 0)
  }

  /** The append time of the oldest unsettled record, as of the last read. */
  get oldestMs(): number | undefined {
    return this.#oldest?.timeMs
  }

  get isAgeStale(): boolean {
    const offset = firstOpen(this.#group.cursor)
    return offset < this.#group.endOffset && this.#oldest?.offset !== offset
  }

  state(): GroupPartition {
    const { partition, cursor, lag, group } = this.#group
    const offset = firstOpen(cursor)
    const leased = this.#handOut()?.leases.leased ?? 0
    const waiting = this.#waiting()
    const blocked = this.#blocked(lag, leased + waiting)
    const state: { -readonly [Field in keyof GroupPartition]: GroupPartition[Field] } = {
      partition,
      offset,
      lag,
      lagBytes: lag === 0 ? 0 : Math.round(lag * this.#meanBytesFrom(offset)),
    }
    // A listing calls this for every group in every partition, and spreading objects would be several times slower.
    if (lag > 0 && this.#oldest !== undefined) state.oldestTimestampMs = this.#oldest.timeMs
    state.leased = leased
    state.waiting = waiting
    if (blocked !== undefined) state.blocked = blocked
    state.deadLetters = cursor.failures.dead.length
    state.parked = parkedCount(cursor)
    state.lost = cursor.lost
    if (cursor.endings) state.unhandled = cursor.endings.counts
    state.heldBytes = this.#led.heldBytesOf(group.id)
    if (this.#isFull()) state.stopped = this.#whyStopped(this.#blockers().map(String))
    return state
  }

  describe(done: (state: GroupPartition) => void): void {
    this.#readOldest(() => {
      const state = this.state()
      if (state.stopped === undefined) done(state)
      else
        this.#name(this.#blockers(), [], (names) =>
          done({ ...state, stopped: this.#whyStopped(names) }),
        )
    })
  }

  /** Called periodically. Refreshes the age of the lag, and reports a window that has become full. */
  tick(): void {
    if (this.#oldest === undefined && firstOpen(this.#group.cursor) >= this.#group.endOffset) return
    if (!this.#isReading) {
      this.#isReading = true
      this.#readOldest(() => {
        this.#isReading = false
      })
    }
    const isFull = this.#isFull()
    if (isFull && !this.#wasFull) {
      this.#led.event('group.window-full', {
        consumerGroup: this.#group.group.name,
        offsets: this.#blockers(),
      })
    }
    this.#wasFull = isFull
  }

  /**
   * Counts the records that wait for a retry. Leased records are excluded: backoffs end by the monotonic
   * clock, so after the wall clock went back, a record can be leased before its stored time.
   */
  #waiting(): number {
    const { cursor } = this.#group
    if (cursor.failures.all.length === 0) return 0
    const nowMs = this.#group.logTimeMs()
    const paused = cursor.failures.all.filter(({ dead, timeMs }) => !dead && timeMs > nowMs)
    const handOut = this.#handOut()
    if (paused.length === 0 || handOut === undefined) return paused.length
    const { window, leases } = handOut
    const runs = leases.runs().filter(({ leased }) => leased > 0)
    const inFlight = new Set(runs.map(({ key }) => window.offsetAt(window.firstOf(key))))
    return paused.filter(({ offset }) => !inFlight.has(offset)).length
  }

  /** Counts the records blocked by an earlier one of their key. Records not yet read count as ready. */
  #blocked(lag: number, busy: number): number | undefined {
    const { orderBy } = this.#group.group
    if (orderBy === 'none' || lag <= busy) return 0
    if (orderBy === 'partition') return busy === 0 ? 0 : lag - busy
    const handOut = this.#handOut()
    if (handOut === undefined) return busy === 0 ? 0 : undefined
    const { window, leases, cuts, filler } = handOut
    const skipped = filler.skipped.all().reduce((sum, { count }) => sum + count, 0)
    const ahead = leases.runs().reduce((sum, run) => sum + Math.max(0, run.leased - 1), 0)
    // Count the blocked records outside the window. If a key has no record in the window, its first record
    // outside is ready, not blocked.
    const deferred = cuts.all().reduce((sum, { keyHash, count, placed }) => {
      return sum + count - (window.placesOf(keyHash) === 0 ? 1 : placed)
    }, 0)
    return Math.min(
      lag - busy,
      Math.max(0, window.size - window.heads - ahead + deferred + skipped),
    )
  }

  #meanBytesFrom(offset: number): number {
    const { machine } = this.#led.leadership
    const { rolls, logStart, logBytes, nextOffset, gaps } = machine
    const from = rolls.findLast((roll) => roll.offset <= offset) ?? logStart
    const records =
      isCompacted(machine, offset) && this.#group.group.protocol !== 'kafka'
        ? machine.recordsFrom(machine.readableFrom)
        : gaps.recordsBetween(from.offset, nextOffset)
    return (logBytes - from.logBytes) / records
  }

  #isFull(): boolean {
    return isCursorFull(this.#group.cursor) || this.#handOut()?.isStuck === true
  }

  /** Returns the oldest offsets among the records that keep the window or the cursor full. */
  #blockers(): number[] {
    const { cursor, endOffset } = this.#group
    const { failures, passed } = cursor
    if (failures.all.length >= limits.failingRecordsMax) {
      return failures.all.slice(0, namedMax).map(({ offset }) => offset)
    }
    const offsets: number[] = []
    for (let next = firstOpen(cursor); next < endOffset && offsets.length < namedMax;) {
      offsets.push(next)
      next = passed.nextMissing(next + 1)
    }
    return offsets
  }

  #whyStopped(blockers: readonly string[]): string {
    return `window-full: ${this.#limitReached()}, first at offsets ${blockers.join(', ')}`
  }

  /** Says which limit has stopped the group. `doctor` chooses its advice by the limit's name in this text. */
  #limitReached(): string {
    const { cursor } = this.#group
    const { length } = cursor.failures.all
    if (length >= limits.failingRecordsMax) {
      const text = `${length} records have failed, and the limit is ${limits.failingRecordsMax} (failingRecordsMax)`
      return 2 * cursor.failures.dead.length > length ? `${text}; ${unmovedWords}` : text
    }
    if (isCursorFull(cursor))
      return 'too many records are unsettled among settled ones (the limit partlySettledPagesMax)'
    const size = this.#handOut()?.window.size ?? 0
    const limit = size < limits.windowRecordsMax ? 'windowBytesMax' : 'windowRecordsMax'
    return `${size} records are unsettled and fill the window (the limit ${limit})`
  }

  #name(
    offsets: readonly number[],
    names: readonly string[],
    done: (names: readonly string[]) => void,
  ): void {
    const offset = offsets[names.length]
    if (offset === undefined) {
      done(names)
      return
    }
    readRecord(this.#led.leadership, offset, (_error, record) => {
      const key = record?.key && JSON.stringify(decoder.decode(record.key.subarray(0, keyBytesMax)))
      this.#name(offsets, [...names, key ? `${offset} (key ${key})` : `${offset}`], done)
    })
  }

  #readOldest(done: () => void): void {
    const offset = firstOpen(this.#group.cursor)
    if (offset >= this.#group.endOffset) this.#oldest = undefined
    if (!this.isAgeStale) done()
    else {
      this.#led.appendTimes.ask(offset, (timeMs) => {
        this.#oldest = timeMs === undefined ? undefined : { offset, timeMs }
        done()
      })
    }
  }
}

interface TimeRequest {
  readonly offset: number
  /** Receives the record's append time, or undefined if the record cannot be read. */
  readonly done: (timeMs: number | undefined) => void
}

/**
 * Finds out when records were stored, for the age of a group's lag. It makes one read at a time for all
 * groups of a partition, because most of them need the same few batches.
 */
export class AppendTimes {
  readonly #leadership: LeaderContext
  /** The unanswered requests. The read in progress is for the first one. */
  #open: TimeRequest[] = []

  constructor(leadership: LeaderContext) {
    this.#leadership = leadership
  }

  ask(offset: number, done: TimeRequest['done']): void {
    this.#open.push({ offset, done })
    if (this.#open.length === 1) this.#read(offset)
  }

  /** Reads the entry with this offset, or else the first survivor from there on. */
  #readOne(offset: number, done: (stored: Omit<StoredBatch, 'payload'> | undefined) => void): void {
    const leadership = this.#leadership
    if (!isCompacted(leadership.machine, offset)) {
      readEntries(leadership, offset, 1, (_error, [entry]) => done(entry))
      return
    }
    readSurvivors(leadership, offset, 1, (_error, batches) => {
      const survivor = batches.find(({ isRemoved }) => !isRemoved)
      const last = batches.at(-1)
      if (survivor !== undefined || last === undefined) done(survivor)
      else this.#readOne(leadership.machine.gaps.after(last.nextOffset), done)
    })
  }

  #read(offset: number): void {
    this.#readOne(offset, (entry) => {
      // If the read failed, answer all pending requests, because most of their reads would fail too. Their
      // groups ask again later.
      const isAnswered = (request: TimeRequest): boolean =>
        entry === undefined ||
        request.offset === offset ||
        (request.offset >= entry.baseOffset && request.offset < entry.nextOffset)
      const answered = this.#open.filter(isAnswered)
      this.#open = this.#open.filter((request) => !isAnswered(request))
      const [next] = this.#open
      if (next !== undefined) this.#read(next.offset)
      for (const { done } of answered) done(entry?.appendTimeMs)
    })
  }
}
