// A pass carries out one operator's command (an `Order`) in one partition. Each step finds matching records
// and, unless the command only lists or counts them, commits the change before the next step starts. Records
// that were processed no longer match, so a pass can stop anywhere and any leader can start it again. Unsettled
// records can be parked or forwarded only while the group has no window, so the pass suspends delivery when it
// finds the first one.
import { type DecodedRecord, QuorateError } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import {
  afterRemoval,
  afterUnparking,
  type Cursor,
  openPages,
  parkedPages,
  type Removal,
  scatteredPages,
} from '../cursors/cursor.ts'
import { rangesOf } from '../cursors/offset-set.ts'
import type { LedPartition } from '../leases/group-context.ts'
import { LogScanner } from '../reading/log-reads.ts'
import { GatheredEnds } from '../service/cursor-writer.ts'
import type { Choice } from './choice.ts'
import { forwardRoom, runForward } from './forward.ts'
import { changes, type Order, type SelectedGroup, type Suspension, takesOpen } from './order.ts'
import { OpenWalk, ParkedWalk, type Room, type SelectedOffsets, type Walk } from './walks.ts'

/**
 * The callback of a step. It may be called from outside the partition actor. Only the action `list` passes
 * `records`.
 */
export type Stepped = (error?: QuorateError, records?: readonly DecodedRecord[]) => void

const listBytesMax = 64 * 1024
const drainPollMs = 10

export class Pass {
  readonly startOffset: number
  readonly endOffset: number
  count = 0
  readonly #led: LedPartition
  readonly #group: SelectedGroup
  readonly #order: Order
  readonly #choice: Choice
  readonly #reading: LogScanner
  #walk: Walk
  #suspension: Suspension | undefined
  /**
   * The group's `epoch` when the current scan began. If the two differ, the scan's results are outdated and
   * it starts again.
   */
  #epoch: number | undefined

  constructor(led: LedPartition, group: SelectedGroup, order: Order, choice: Choice) {
    this.#led = led
    this.#group = group
    this.#order = order
    this.#choice = choice
    this.#reading = new LogScanner(led.leadership)
    this.#walk = this.#newWalk()
    this.endOffset = choice.to
    this.startOffset = this.offset
  }

  /** True if the pass has found a record to park or forward, and needs delivery to the group to be suspended. */
  get suspends(): boolean {
    return this.#suspension !== undefined
  }
  get offset(): number {
    return Math.min(this.#walk.position, this.endOffset)
  }
  get hasEnded(): boolean {
    return !this.#isOutdated && this.#walk.position >= this.#walk.end
  }
  get #isOutdated(): boolean {
    return this.suspends && this.#epoch !== this.#group.epoch
  }

  /** Runs one step, which acts on at most `count` records. */
  step(count: number, done: Stepped): void {
    if (this.#isOutdated) this.#begin(done)
    else if (!this.#walk.reads) this.#find(count, done)
    else {
      this.#reading.read(this.#walk.position, (error) => {
        if (error === undefined && !this.#isOutdated) this.#find(count, done)
        else done(error)
      })
    }
  }

  /** Stops requiring that delivery is suspended. If the pass continues later, it waits for running handlers again. */
  letGo(): void {
    this.#reading.forget()
    if (!this.suspends || this.hasEnded) return
    this.#suspension = undefined
    this.#walk = this.#newWalk()
  }

  #begin(done: Stepped): void {
    if (this.#group.endWindow(required(this.#suspension, 'the pass has suspended the group'))) {
      this.#epoch = this.#group.epoch
      this.#walk = this.#newWalk()
      done()
    } else this.#led.wakeAt({ wake: done }, this.#group.clock.monotonicMs() + drainPollMs)
  }

  #newWalk(): Walk {
    const [group, choice, reading] = [this.#group, this.#choice, this.#reading]
    if (takesOpen(this.#order)) return new OpenWalk(group, choice, reading, this.suspends)
    return new ParkedWalk(group, choice, reading, this.#order.action === 'list')
  }

  #find(count: number, done: Stepped): void {
    const order = this.#order
    // Wait for a pending reset to commit. Otherwise the next window would get replayed records twice: once from
    // the cursor, and once through `unparked`.
    if (!this.#group.isSteady) {
      this.#afterCommit(done)
      return
    }
    const found = this.#walk.next(this.#roomFor(count))
    const { offsets, records, unwanted, beside } = found
    const taken: Stepped = (error) => {
      if (error === undefined) this.count += offsets.length
      // The step failed after the scan had moved past its records, so the scan must start again.
      else if (this.suspends) this.#epoch = undefined
      done(error, order.action === 'list' ? records : undefined)
    }
    const isEmpty = offsets.length + unwanted.length + beside.uncut.length === 0
    if (isEmpty || !changes(order)) taken()
    else if (!takesOpen(order)) this.#unpark(offsets, taken)
    else if (this.suspends) this.#remove(found, taken)
    else {
      this.#suspension = { sinceMs: this.#group.clock.monotonicMs(), offsets: new Set(offsets) }
      done()
    }
  }

  #roomFor(count: number): Room {
    const { action, target, topic } = this.#order
    if (target === undefined || !this.suspends)
      return { count, bytes: action === 'list' ? listBytesMax : undefined }
    const room = forwardRoom(target, topic)
    return { ...room, count: Math.min(count, room.count) }
  }

  #removalOf({ offsets, unwanted, beside }: SelectedOffsets): Removal {
    const forwards = this.#order.target !== undefined
    const forwarded = forwards
      ? offsets.map((offset) => ({ offset, kind: 'forwarded' }) as const)
      : []
    const all = [...unwanted, ...forwarded]
    const removal = { ...beside, parked: forwards ? [] : rangesOf(offsets) }
    if (!this.#group.isCounting)
      return { ...removal, settled: rangesOf(all.map(({ offset }) => offset)) }
    const ends = new GatheredEnds()
    for (const { kind, offset } of all) ends.add(kind, offset)
    return { ...removal, settled: [], ...ends.asField() }
  }

  #remove(found: SelectedOffsets, done: Stepped): void {
    const { offsets, records } = found
    const { writer, group, cursor } = this.#group
    const { target, topic: from } = this.#order
    const change = { kind: 'remove', groupId: group.id, ...this.#removalOf(found) } as const
    const refusal = this.#unlessCompact(afterRemoval(cursor, change))
    if (refusal !== undefined) done(refusal)
    else if (target === undefined || offsets.length === 0) {
      writer.add(change)
      this.#afterCommit(done)
    } else {
      const settle = (): 'done' | 'lost' => {
        // A reset, the group's removal or retention may have moved the cursor since the records were found.
        if (this.#isOutdated) return 'lost'
        writer.add(change)
        return 'done'
      }
      runForward(this.#led.leadership, { target, from, records, settle }, done)
    }
  }

  #unpark(offsets: readonly number[], done: Stepped): void {
    const group = this.#group
    const kind = this.#order.action === 'replay' ? 'unpark' : 'drop-parked'
    const ranges = rangesOf(offsets)
    const refusal = this.#unlessCompact(afterUnparking(group.cursor, ranges, kind === 'unpark'))
    if (refusal !== undefined) {
      this.#walk = this.#newWalk()
      done(refusal)
      return
    }
    group.writer.add({ kind, groupId: group.group.id, ranges })
    this.#afterCommit((error) => {
      // Retention may have deleted some of these records by the time the change is applied, so leave those out.
      const open = offsets.filter((offset) => !group.cursor.passed.has(offset))
      if (error === undefined && kind === 'unpark') group.unparked(open)
      done(error)
    })
  }

  /**
   * Returns an error if the change would fragment the cursor beyond `limits.scatteredPagesMax`. A plain range
   * of offsets is always allowed: it adds at most one page at each end, and lets an operator get below the
   * limit again. Unsettled records have a higher limit of their own, so they take no room from parked ones.
   */
  #unlessCompact(after: Cursor): QuorateError | undefined {
    const { cursor, partition } = this.#group
    const fits = (pages: typeof openPages): boolean =>
      pages(after) <= Math.max(limits.scatteredPagesMax, pages(cursor))
    if (this.#choice.isRange || fits(scatteredPages)) return undefined
    if (fits(parkedPages) && fits(openPages)) return undefined
    this.#led.leadership.probe.reached('limit.scattered-pages')
    return new QuorateError(
      'QUORATE_TOO_SCATTERED',
      `partition ${partition} of topic ${this.#order.topic}`,
    )
  }

  #afterCommit(done: Stepped): void {
    this.#group.writer.afterCommit((isCommitted) =>
      done(isCommitted ? undefined : new QuorateError('QUORATE_UNKNOWN_OUTCOME')),
    )
  }
}
