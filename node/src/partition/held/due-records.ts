// Releases a partition's delayed records when they are due, earliest first. A new leader finds them
// in parts/delays.ts, so no record depends on a timer of the previous leader. A schedule that is
// due goes to ticks.ts instead, and returns with the time of its next tick.

import type { TransactResult } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { outOfBounds, required } from '../../observe/invariants.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import { type Delays, delays } from '../parts/delays.ts'
import { schedules } from '../parts/schedules.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import { takeApplied } from '../service/take-applied.ts'
import type { CompoundDraft } from './compound-draft.ts'
import { backgroundBatches, CopyQueue, roundBatches } from './copy-queue.ts'
import type { Reschedule } from './node-holds.ts'
import { judgeReschedule } from './reschedule-rules.ts'
import { Ticks } from './ticks.ts'

/**
 * A timer is set only for a record that is due within this time. A periodic tick finds later ones,
 * because timers cannot span the longest delays and do not follow the wall clock.
 */
const timedMs = 10_000
/** How often a record is looked at that waits only because cluster time is in doubt. */
const doubtedMs = 250
/**
 * The number of due batches that a node reads in one round of copying, shared among its partitions with a
 * backlog. One partition gets at most half. The number is large because records that fall due together may be
 * scattered, so that each round has to read the whole log.
 */
const backlogBatches = 32 * roundBatches

export class DueRecords {
  readonly #leadership: LeaderContext
  readonly #backlogged: Set<LeaderContext>
  readonly #copies: CopyQueue
  readonly #ticks: Ticks
  /** The delayed records by due time. Cancelled ones stay until they are the majority, and then the heap is rebuilt. */
  #heap = new DueHeap()
  /** The first record number that has not been added to the heap, or 0 before the first tick. */
  #nextNumber = 0
  /** The records whose due times the entry at `index` changes. The heap follows when that entry is applied. */
  readonly #rescheduled: { readonly index: number; readonly number: number }[] = []
  /** The record that each operation has fired, with the due time that it gave that record. */
  readonly #fired = new WeakMap<Reschedule, { readonly number: number; readonly dueMs: number }>()

  constructor(leadership: LeaderContext, backlogged: Set<LeaderContext>, event: TellEvent) {
    this.#backlogged = backlogged
    this.#leadership = leadership
    this.#copies = new CopyQueue(leadership, 'release', backgroundBatches)
    this.#ticks = new Ticks(leadership, event)
  }

  /** Returns whether any delayed records are due now. Sets a timer if the next one is due soon. */
  tick(): boolean {
    return this.#watchHeap() || this.#ticks.isDue
  }

  /** Returns true if `tick` must be called within `aheadMs` of cluster time. */
  isDueWithin(aheadMs: number): boolean {
    if (this.#copies.size > 0 || this.#ticks.isDue) return true
    const thenMs = this.#leadership.clusterTimeMs() + aheadMs
    return this.#heap.size > 0 && this.#heap.firstDueMs - thenMs < timedMs
  }

  #watchHeap(): boolean {
    const leadership = this.#leadership
    this.#follow(leadership.machine.part(delays))
    if (this.#copies.size > 0) return true
    if (this.#heap.size === 0) return false
    const leftMs = this.#heap.firstDueMs - leadership.earliestTimeMs()
    if (leftMs <= 0) return true
    if (this.#heap.firstDueMs - leadership.clusterTimeMs() < timedMs)
      leadership.wakeAt(leadership.clock.monotonicMs() + (leftMs < timedMs ? leftMs : doubtedMs))
    return false
  }

  reschedule(operation: Reschedule, draft: CompoundDraft): TransactResult {
    if (this.#rescheduled.length >= limits.reschedulesMax) {
      const detail = `a partition fires, pauses or resumes at most ${limits.reschedulesMax} timers at a time`
      return { error: 'QUORATE_OVERLOADED', detail }
    }
    return judgeReschedule(operation, draft, this.#leadership, (number, dueMs) => {
      this.#rescheduled.push({ index: draft.index, number })
      if (operation.action === 'fire') this.#fired.set(operation, { number, dueMs })
    })
  }

  /** Returns whether the record or tick that this operation has fired is not readable yet. Its entry must be applied. */
  isFiring(operation: Reschedule): boolean {
    const fired = this.#fired.get(operation)
    return (
      fired !== undefined &&
      this.#leadership.machine.part(delays).get(fired.number)?.dueMs === fired.dueMs
    )
  }

  /** Implements `LedHolds.visitDelayed`. Due records that wait for their release have already left the heap. */
  visit(visit: (number: number, dueMs: number) => boolean): void {
    const table = this.#leadership.machine.part(delays)
    this.#follow(table)
    for (const number of this.#waiting()) visit(number, table.get(number)?.dueMs ?? 0)
    this.#heap.visit(visit)
  }

  /** Returns the records and schedules that have left the heap, and may return to it. */
  #waiting(): Set<number> {
    const waiting = new Set(this.#ticks.taken)
    for (const { number } of this.#copies.names()) waiting.add(number)
    return waiting
  }

  #follow(table: Delays): void {
    if (this.#nextNumber === 0 || this.#heap.size > 2 * table.size + roundBatches) {
      this.#heap = new DueHeap()
      const waiting = this.#waiting()
      table.each((number, dueMs) => {
        if (!waiting.has(number)) this.#heap.add(number, dueMs)
      })
      this.#nextNumber = table.nextNumber
    }
    for (; this.#nextNumber < table.nextNumber; this.#nextNumber += 1) {
      const record = table.get(this.#nextNumber)
      if (record !== undefined) this.#heap.add(record.number, record.dueMs)
    }
    const { machine, admission } = this.#leadership
    for (const { number } of takeApplied(this.#rescheduled, machine.applied.index)) {
      const record = table.get(number)
      if (record !== undefined) this.#heap.move(record.number, record.dueMs)
    }
    for (const number of this.#ticks.takeFinished()) {
      // Use the end of the log, or a schedule whose pause is uncommitted would fall due again and again.
      const record = (admission?.part(delays) ?? table).get(number)
      if (record !== undefined) this.#heap.add(number, record.dueMs)
    }
  }

  propose(draft: CompoundDraft): void {
    if (this.#heap.size + this.#copies.size === 0 && !this.#ticks.isDue) return
    const nowMs = this.#leadership.earliestTimeMs()
    const share = Math.max(roundBatches, backlogBatches / Math.max(2, this.#backlogged.size))
    while (this.#heap.firstDueMs <= nowMs && this.#copies.size < share) {
      const number = this.#heap.takeFirst()
      if (draft.part(schedules).get(number) === undefined) this.#copies.add({ id: '', number })
      else this.#ticks.add(number)
    }
    this.#ticks.propose(draft)
    this.#copies.propose(draft, share, ({ number }) => this.#takeBackIfEarly(number, draft, nowMs))
    if (this.#copies.size > roundBatches) this.#backlogged.add(this.#leadership)
    else this.#backlogged.delete(this.#leadership)
    if (this.#copies.size === 0 && this.#watchHeap()) this.#leadership.proposeSoon()
  }

  /**
   * Returns a queued record to the heap if it is not due at `nowMs`, and returns whether it did. The clock may have
   * gone back since the record was queued.
   */
  #takeBackIfEarly(number: number, draft: CompoundDraft, nowMs: number): boolean {
    const { dueMs } = required(draft.part(delays).get(number), 'a record that is copied is held')
    if (dueMs <= nowMs) return false
    this.#heap.add(number, dueMs)
    return true
  }
}

/** A binary heap of delayed records, ordered by due time and then by number. Each takes 16 bytes. */
export class DueHeap {
  readonly #dueMs: number[] = []
  readonly #numbers: number[] = []

  get size(): number {
    return this.#numbers.length
  }
  get firstDueMs(): number {
    return this.#dueMs[0] ?? Number.POSITIVE_INFINITY
  }

  add(number: number, dueMs: number): void {
    let at = this.size
    while (at > 0 && !this.#isBefore((at - 1) >> 1, number, dueMs))
      at = this.#fill(at, (at - 1) >> 1)
    this.#numbers[at] = number
    this.#dueMs[at] = dueMs
  }

  /** Gives a record another due time, if it is in the heap. Finding it takes linear time. */
  move(number: number, dueMs: number): void {
    let at = this.#numbers.indexOf(number)
    if (at === -1) return
    // Its ancestors move down by one level, which overwrites the record and leaves a spare element at the root.
    while (at > 0) at = this.#fill(at, (at - 1) >> 1)
    this.takeFirst()
    this.add(number, dueMs)
  }

  /** Removes the earliest record and returns its number. The heap must not be empty. */
  takeFirst(): number {
    const first = required(this.#numbers[0], 'the heap is not empty')
    const [number, dueMs] = [
      this.#numbers.pop() ?? outOfBounds(),
      this.#dueMs.pop() ?? outOfBounds(),
    ]
    const { size } = this
    if (size === 0) return first
    let at = 0
    for (let child = 1; child < size; child = 2 * at + 1) {
      if (
        child + 1 < size &&
        this.#isBefore(
          child + 1,
          this.#numbers[child] ?? outOfBounds(),
          this.#dueMs[child] ?? outOfBounds(),
        )
      )
        child += 1
      if (!this.#isBefore(child, number, dueMs)) break
      at = this.#fill(at, child)
    }
    this.#numbers[at] = number
    this.#dueMs[at] = dueMs
    return first
  }

  /** Visits the records from the root down. If `visit` returns false, the records below that one are skipped. */
  visit(visit: (number: number, dueMs: number) => boolean, at = 0): void {
    if (
      at >= this.size ||
      !visit(this.#numbers[at] ?? outOfBounds(), this.#dueMs[at] ?? outOfBounds())
    )
      return
    this.visit(visit, 2 * at + 1)
    this.visit(visit, 2 * at + 2)
  }

  #isBefore(at: number, number: number, dueMs: number): boolean {
    return this.#dueMs[at] === dueMs
      ? (this.#numbers[at] ?? outOfBounds()) < number
      : (this.#dueMs[at] ?? outOfBounds()) < dueMs
  }

  /** Moves the element at `from` into the free slot, and returns the slot that it vacated. */
  #fill(free: number, from: number): number {
    this.#numbers[free] = this.#numbers[from] ?? outOfBounds()
    this.#dueMs[free] = this.#dueMs[from] ?? outOfBounds()
    return from
  }
}
