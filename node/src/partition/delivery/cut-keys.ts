// Keys that have more open records than a window gives to one key, so that neither a failing nor a
// flooding key stops the others. The cursor keeps a range for each (cursors/cursor.ts); here is how far
// its records have been fetched back. window-filler.ts defers and fetches, leases.ts tells what is over.
import type { Cut } from '../cursors/cursor.ts'
import type { GroupContext } from './group-context.ts'

export interface CutKey extends Cut {
  from: number
  to: number
  count: number
  /** Its records below this offset have had a place. */
  walked: number
  /** Those that have one now. */
  placed: number
}

export class CutKeys {
  readonly #context: GroupContext
  readonly #byHash = new Map<number, CutKey>()

  constructor(context: GroupContext) {
    this.#context = context
    for (const cut of context.cursor.cuts) {
      context.probe.reached('delivery.cut-inherited')
      this.#byHash.set(cut.keyHash, { ...cut, walked: cut.from, placed: 0 })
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

  /** The record gets no place for now, and no later one of its key before it. */
  defer(keyHash: number, offset: number): void {
    let cut = this.of(keyHash)
    if (cut === undefined) {
      this.#context.probe.reached('delivery.key-cut')
      cut = { keyHash, from: offset, to: offset, count: 0, walked: offset, placed: 0 }
      this.#byHash.set(keyHash, cut)
    }
    if (cut.walked >= cut.to) cut.walked = offset
    cut.to = offset + 1
    cut.count += 1
    this.#changed(cut)
    this.#context.writer.progressOf(this.#context.group.id).deferred.push(offset)
  }

  /** The first record of a key has left the window for good. */
  finished(keyHash: number, offset: number): void {
    const cut = this.of(keyHash)
    if (cut === undefined || offset < cut.from) return
    cut.from = offset + 1
    cut.count = Math.max(1, cut.count - 1)
    cut.placed -= 1
    this.#changed(cut)
    this.endIfEmpty(cut)
  }

  /** One of its records needs no place any more. */
  passedOver(cut: CutKey): void {
    cut.count = Math.max(1, cut.count - 1)
    this.#changed(cut)
  }

  endIfEmpty(cut: CutKey): void {
    if (cut.placed > 0 || cut.walked < cut.to) return
    cut.from = cut.to
    this.#byHash.delete(cut.keyHash)
    this.#changed(cut)
  }

  #changed(cut: CutKey): void {
    this.#context.writer.progressOf(this.#context.group.id).cuts.set(cut.keyHash, cut)
  }
}
