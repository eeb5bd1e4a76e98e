// Keys with too many open records where no cut can be made: a cut says that all records of its key in a
// range are open, and among those of an earlier window some may be parked or settled. Their records stay
// open in the cursor, and cost a bit each here until they get a place. Kept by window-filler.ts.
import { everyOffset } from '../cursors/cursor.ts'
import { rangesOf } from '../cursors/offset-set.ts'

export interface SkippedKey {
  readonly keyHash: number
  /** None of its records lies below. */
  from: number
  count: number
}

export class SkippedKeys {
  readonly #byHash = new Map<number, SkippedKey>()
  /** Every offset but the skipped ones, once `#fresh` are taken out. */
  #others = everyOffset
  readonly #fresh: number[] = []

  get size(): number {
    return this.#byHash.size
  }

  all(): SkippedKey[] {
    return [...this.#byHash.values()]
  }

  countOf(keyHash: number): number {
    return this.#byHash.size === 0 ? 0 : (this.#byHash.get(keyHash)?.count ?? 0)
  }

  skip(keyHash: number, offset: number): void {
    const key = this.#byHash.get(keyHash) ?? { keyHash, from: offset, count: 0 }
    this.#byHash.set(keyHash, key)
    key.from = Math.min(key.from, offset)
    key.count += 1
    this.#fresh.push(offset)
  }

  /** After a step that may have skipped some. */
  endStep(): void {
    if (this.#fresh.length > 0) this.#others = this.#others.without(rangesOf(this.#fresh.splice(0)))
  }

  /** The first skipped record of any key from this offset on. */
  next(offset: number): number {
    return this.#others.nextMissing(offset)
  }

  /** These were all its records below `to`. */
  fetched(key: SkippedKey, offsets: readonly number[], to: number): void {
    this.#others = this.#others.with(rangesOf(offsets))
    key.from = to
    key.count -= offsets.length
    if (key.count === 0) this.#byHash.delete(key.keyHash)
  }
}
