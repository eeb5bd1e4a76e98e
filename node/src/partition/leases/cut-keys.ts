// The leader's view of one group's cuts. When a key has more unsettled records than the window allows for one
// key, the rest are tracked only as a range of offsets, called a cut. This keeps a failing or very busy key
// from blocking the others. The cursor stores the range of each cut (../cursors/cursor.ts), and this file
// tracks how much of it has been read back into the window. overflow.ts defers and fetches the records,
// and leases.ts reports those that have finished.
import type { Cut } from '../cursors/cursor.ts'
import { firstThat } from '../tables/first-that.ts'
import type { GroupContext } from './group-context.ts'
import { endUnwanted, type Unwanted } from './unwanted-records.ts'

export interface CutKey extends Cut {
  from: number
  to: number
  count: number
  /**
   * The next offset of the range to read. The key's records from here up to `to` are not in the window yet.
   * Invariant: it is not in a gap that a restore has left.
   */
  walked: number
  /** How many of the key's records in this range are in the window. */
  placed: number
  /**
   * The filtered or expired records in this range that follow a record in the window, sorted by offset. Each is
   * settled only once `from` has moved past it. Otherwise the next leader would find the record in the range
   * and count it again.
   */
  readonly unwanted: { readonly offset: number; readonly why: Unwanted }[]
}

/**
 * The limits on the length of `CutKey.unwanted`, per key and in total. All those records must fit into one
 * log entry.
 */
const [unwantedOfKeyMax, unwantedMax] = [1024, 16_384]

export class CutKeys {
  readonly #context: GroupContext
  readonly #byHash = new Map<number, CutKey>()
  /** The total length of the `unwanted` lists of all keys. */
  #unwanted = 0

  constructor(context: GroupContext) {
    this.#context = context
    for (const cut of context.cursor.cuts) {
      context.probe.reached('delivery.cut-inherited')
      const walked = context.cursor.gaps.after(cut.from)
      this.#byHash.set(cut.keyHash, { ...cut, walked, placed: 0, unwanted: [] })
    }
  }

  get size(): number {
    return this.#byHash.size
  }

  all(): CutKey[] {
    return [...this.#byHash.values()]
  }

  of(keyHash: number): CutKey | undefined {
    return this.#byHash.size === 0 ? undefined : this.#byHash.get(keyHash)
  }

  /**
   * Leaves the record out of the window, and adds it to its key's range (its cut). Later records of the key
   * must be deferred too, so that they stay in order.
   */
  defer(keyHash: number, offset: number): void {
    let cut = this.of(keyHash)
    if (cut === undefined) {
      this.#context.probe.reached('delivery.key-cut')
      cut = { keyHash, from: offset, to: offset, count: 0, walked: offset, placed: 0, unwanted: [] }
      this.#byHash.set(keyHash, cut)
    }
    if (cut.walked >= cut.to) cut.walked = offset
    cut.to = offset + 1
    cut.count += 1
    this.#changed(cut)
    this.#context.writer.progressOf(this.#context.group.id).deferred.push(offset)
  }

  /** Moves the start of the key's range past `offset`, once that record has permanently left the window. */
  finished(keyHash: number, offset: number): void {
    const cut = this.of(keyHash)
    if (cut === undefined || offset < cut.from) return
    cut.from = offset + 1
    cut.count = Math.max(1, cut.count - 1)
    cut.placed -= 1
    this.#changed(cut)
    if (cut.unwanted.length > 0) this.#endUnwanted(cut)
    this.#endIfEmpty(cut)
  }

  /**
   * Notes that the key's last records have been taken out of the window, so that those in its range are read
   * again. Returns the offsets that are not in the range.
   */
  takenOut(keyHash: number, offsets: readonly number[]): readonly number[] {
    const cut = this.of(keyHash)
    const inRange = cut === undefined ? [] : offsets.filter((offset) => offset >= cut.from)
    const [first] = inRange
    if (cut === undefined || first === undefined) return offsets
    cut.placed -= inRange.length
    cut.walked = cut.placed === 0 ? this.#context.cursor.gaps.after(cut.from) : first
    const kept = firstThat(cut.unwanted, ({ offset }) => offset >= cut.walked)
    this.#unwanted -= cut.unwanted.splice(kept).length
    return offsets.filter((offset) => offset < cut.from)
  }

  /**
   * Called after `cut.walked` has advanced. If `distance` offsets were searched without finding a record, it moves the
   * start of the range there, so that the next window does not search them again.
   */
  searched(cut: CutKey, distance: number): void {
    this.#endIfEmpty(cut)
    if (cut.placed > 0 || cut.walked >= cut.to || cut.walked - cut.from < distance) return
    if (this.#context.writer.isFull(this.#context.group.id)) return
    cut.from = cut.walked
    this.#changed(cut)
  }

  /**
   * Returns whether `unwanted` can take another filtered or expired record. While it cannot, reading this
   * range must pause.
   */
  hasRoom({ placed, unwanted }: CutKey): boolean {
    return placed === 0 || (unwanted.length < unwantedOfKeyMax && this.#unwanted < unwantedMax)
  }

  /** Notes that the record at `cut.walked` is filtered or expired, and will not enter the window. */
  passOver(cut: CutKey, why: Unwanted): void {
    cut.unwanted.push({ offset: cut.walked, why })
    this.#unwanted += 1
    if (cut.placed === 0) this.#endUnwanted(cut)
  }

  /**
   * Settles the filtered or expired records below `cut.from`. If no record of the range is in the window, it
   * settles all of them.
   */
  #endUnwanted(cut: CutKey): void {
    const kept = cut.placed === 0 ? -1 : cut.unwanted.findIndex(({ offset }) => offset >= cut.from)
    for (const { offset, why } of cut.unwanted.splice(0, kept < 0 ? cut.unwanted.length : kept)) {
      endUnwanted(this.#context, why, offset)
      cut.from = Math.max(cut.from, offset + 1)
      cut.count = Math.max(1, cut.count - 1)
      this.#unwanted -= 1
    }
    this.#changed(cut)
  }

  #endIfEmpty(cut: CutKey): void {
    if (cut.placed > 0 || cut.walked < cut.to) return
    cut.from = cut.to
    this.#byHash.delete(cut.keyHash)
    this.#changed(cut)
  }

  #changed(cut: CutKey): void {
    this.#context.writer.progressOf(this.#context.group.id).cuts.set(cut.keyHash, cut)
  }
}
