// A view of a table as it is at the end of the log: the changes of unapplied entries, layered over
// the applied rows. The underlying table later makes the same changes in the same order, and the
// layer then forgets them. Its size therefore depends only on the uncommitted entries.

import { invariant, required } from '../../observe/invariants.ts'
import type { Row, Rows } from './table.ts'

/** What a layer needs from the table below it. A row's `began` may be any number that rises from row to row. */
export interface LayeredTable<Key, Value>
  extends Pick<Rows<Key, Value>, 'size' | 'byteLength' | 'get'> {
  /** The number of sets and deletes so far. */
  readonly changes: number
  bytesOf(value: Value): number
  /** Returns the oldest row whose `began` is at least this number. */
  firstFrom(began: number): Row<Key, Value> | undefined
  freeze(): Iterable<Pick<Row<Key, Value>, 'key' | 'value'>>
}

/** A change to one row. If its value is undefined, it deletes the row. */
type Change<Key, Value> = Row<Key, Value | undefined>

/** Stands in for both maps of a layer until its first change, because most layers never get one. It must stay empty. */
const unusedMap = new Map<never, never>()

export class TableLayer<Key, Value> implements Rows<Key, Value> {
  readonly #table: LayeredTable<Key, Value>
  /** The changes after `#forgotten`, up to and including `#changes`, by their number. */
  #ahead: Map<number, Change<Key, Value>> = unusedMap
  /** The latest change in `#ahead` for each key. */
  #latest: Map<Key, Change<Key, Value>> = unusedMap
  /**
   * The number of the last change that was dropped from `#ahead`. Invariant:
   * `#forgotten <= #table.changes <= #changes`.
   */
  #forgotten: number
  #changes: number
  #size: number
  #byteLength: number
  /** The `began` at which `oldest` starts its search in the table. No row before it is still live. */
  #oldestFrom = 0
  /** The change number at which `oldest` starts its search in `#ahead`. No row that was set before it is still live. */
  #aheadFrom = 0

  constructor(table: LayeredTable<Key, Value>) {
    this.#table = table
    this.#forgotten = table.changes
    this.#changes = table.changes
    this.#size = table.size
    this.#byteLength = table.byteLength
  }

  get size(): number {
    return this.#size
  }
  get byteLength(): number {
    return this.#byteLength
  }

  get(key: Key): Value | undefined {
    const change = this.#latest.get(key)
    return change === undefined ? this.#table.get(key) : change.value
  }

  set(key: Key, value: Value): void {
    this.#change(key, value)
  }

  delete(key: Key): void {
    if (this.get(key) !== undefined) this.#change(key, undefined)
  }

  /** Deletes up to `rowsMax` rows, oldest first, and stops at the first one that is not due. */
  deleteDue(rowsMax: number, isDue: (value: Value) => boolean): void {
    for (let left = rowsMax; left > 0; left -= 1) {
      const row = this.oldest()
      if (row === undefined || !isDue(row.value)) return
      if (!this.#latest.has(row.key)) this.#oldestFrom = row.began + 1
      this.#change(row.key, undefined, row.value)
    }
  }

  oldest(): Row<Key, Value> | undefined {
    this.#forgetApplied()
    let row = this.#table.firstFrom(this.#oldestFrom)
    while (row !== undefined && this.#latest.has(row.key)) {
      this.#oldestFrom = row.began + 1
      row = this.#table.firstFrom(this.#oldestFrom)
    }
    if (row !== undefined) {
      this.#oldestFrom = row.began
      return row
    }
    row = this.#oldestAhead()
    this.#aheadFrom = row?.began ?? this.#changes + 1
    return row
  }

  *values(): Iterable<Value> {
    for (const { key, value } of this.#table.freeze()) if (!this.#latest.has(key)) yield value
    for (const { value } of this.#latest.values()) if (value !== undefined) yield value
  }

  #oldestAhead(): Row<Key, Value> | undefined {
    const from = Math.max(this.#aheadFrom, this.#forgotten + 1)
    for (let began = from; began <= this.#changes; began += 1) {
      const change = required(
        this.#ahead.get(began),
        'a layer keeps each change until it is applied',
      )
      const { key, value } = change
      if (value !== undefined && this.#latest.get(key) === change) return { key, value, began }
    }
    return undefined
  }

  #change(key: Key, value: Value | undefined, before = this.get(key)): void {
    this.#forgetApplied()
    this.#count(before, -1)
    this.#count(value, 1)
    this.#changes += 1
    const change = { key, value, began: this.#changes }
    if (this.#ahead === unusedMap) [this.#ahead, this.#latest] = [new Map(), new Map()]
    this.#ahead.set(change.began, change)
    this.#latest.set(key, change)
  }

  #count(value: Value | undefined, sign: 1 | -1): void {
    if (value === undefined) return
    this.#size += sign
    this.#byteLength += sign * this.#table.bytesOf(value)
  }

  #forgetApplied(): void {
    const applied = this.#table.changes
    if (applied > this.#changes) throw new Error('a table has overtaken its layer')
    while (this.#forgotten < applied) {
      this.#forgotten += 1
      const change = this.#ahead.get(this.#forgotten)
      invariant(change !== undefined, 'a layer keeps each change until it is applied')
      this.#ahead.delete(change.began)
      if (this.#latest.get(change.key) === change) this.#latest.delete(change.key)
    }
  }
}
