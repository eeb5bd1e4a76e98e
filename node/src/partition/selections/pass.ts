// A pass carries out one operator's command (an `Order`) in one partition. Each step finds matching records
// and, unless the command only lists or counts them, commits the change before the next step starts. Records
// that were processed no longer match, so a pass can stop anywhere and any leader can start it again. Unsettled
// records can be parked or forwarded only while the group has no window, so the pass suspends delivery when it
// finds the first one.
import { type DecodedRecord, QuorateError } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import { sleep, type Task, waitFor } from '../../scheduling/task.ts'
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
import { successOf } from '../service/leader-tasks.ts'
import type { Choice } from './choice.ts'
import { forwardRoom, runForward } from './forward.ts'
import { changes, type Order, type SelectedGroup, type Suspension, takesOpen } from './order.ts'
import { OpenWalk, ParkedWalk, type Room, type SelectedOffsets, type Walk } from './walks.ts'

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

  /** Runs one step, which acts on at most `count` records, and returns them if the action is `list`. */
  *step(count: number): Task<readonly DecodedRecord[]> {
    const order = this.#order
    if (!(yield* this.#prepare())) return []
    const found = this.#walk.next(this.#roomFor(count))
    const { offsets, records, unwanted, beside } = found
    const isEmpty = offsets.length + unwanted.length + beside.uncut.length === 0
    if (!isEmpty && changes(order)) {
      if (takesOpen(order) && !this.suspends) {
        this.#suspension = { sinceMs: this.#group.clock.monotonicMs(), offsets: new Set(offsets) }
        return []
      }
      try {
        yield* takesOpen(order) ? this.#remove(found) : this.#unpark(offsets)
      } catch (error) {
        // The step failed after the scan had moved past its records, so the scan must start again.
        if (this.suspends) this.#epoch = undefined
        throw error
      }
    }
    this.count += offsets.length
    return order.action === 'list' ? records : []
  }

  /** Stops requiring that delivery is suspended. If the pass continues later, it waits for running handlers again. */
  letGo(): void {
    this.#reading.forget()
    if (!this.suspends || this.hasEnded) return
    this.#suspension = undefined
    this.#walk = this.#newWalk()
  }

  /** Gets the scan ready for its next records. Returns false if that needs another step. */
  *#prepare(): Task<boolean> {
    if (this.#isOutdated) {
      if (this.#group.endWindow(required(this.#suspension, 'the pass has suspended the group'))) {
        this.#epoch = this.#group.epoch
        this.#walk = this.#newWalk()
      } else yield* sleep(drainPollMs)
      return false
    }
    if (this.#walk.reads) yield* successOf((done) => this.#reading.read(this.#walk.position, done))
    if (this.#isOutdated) return false
    if (this.#group.isSteady) return true
    // Wait for a pending reset to commit. Otherwise the next window would get replayed records twice: once from
    // the cursor, and once through `unparked`.
    yield* this.#committed()
    return false
  }

  #newWalk(): Walk {
    const [group, choice, reading] = [this.#group, this.#choice, this.#reading]
    if (takesOpen(this.#order)) return new OpenWalk(group, choice, reading, this.suspends)
    return new ParkedWalk(group, choice, reading, this.#order.action === 'list')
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

  *#remove(found: SelectedOffsets): Task {
    const { offsets, records } = found
    const { writer, group, cursor } = this.#group
    const { target, topic: from } = this.#order
    const change = { kind: 'remove', groupId: group.id, ...this.#removalOf(found) } as const
    const refusal = this.#unlessCompact(afterRemoval(cursor, change))
    if (refusal !== undefined) throw refusal
    if (target === undefined || offsets.length === 0) {
      writer.add(change)
      yield* this.#committed()
    } else {
      const settle = (): 'done' | 'lost' => {
        // A reset, the group's removal or retention may have moved the cursor since the records were found.
        if (this.#isOutdated) return 'lost'
        writer.add(change)
        return 'done'
      }
      yield* runForward(this.#led.leadership, { target, from, records, settle })
    }
  }

  *#unpark(offsets: readonly number[]): Task {
    const group = this.#group
    const kind = this.#order.action === 'replay' ? 'unpark' : 'drop-parked'
    const ranges = rangesOf(offsets)
    const refusal = this.#unlessCompact(afterUnparking(group.cursor, ranges, kind === 'unpark'))
    if (refusal !== undefined) {
      this.#walk = this.#newWalk()
      throw refusal
    }
    group.writer.add({ kind, groupId: group.group.id, ranges })
    yield* this.#committed()
    // Retention may have deleted some of these records by the time the change is applied, so leave those out.
    const open = offsets.filter((offset) => !group.cursor.passed.has(offset))
    if (kind === 'unpark') group.unparked(open)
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

  /** Waits until the changes that the cursor writer has gathered are applied, and continues before any later entry is. */
  *#committed(): Task {
    const isCommitted = yield* waitFor<boolean>((done) => this.#group.writer.afterCommit(done))
    if (!isCommitted) throw new QuorateError('QUORATE_UNKNOWN_OUTCOME')
  }
}
