// Stores the rows of a part of the partition machine by key, in the order in which they were last
// set. Rows are never copied: admission uses a layer over the table (table-layer.ts), and a
// checkpoint uses a frozen view. Both work because a row's value is immutable, and each row records
// the numbers of the changes that created and ended it.

import { shortList } from '@quorate/protocol/private'
import { outOfBounds, required } from '../../observe/invariants.ts'
import { firstThat } from './first-that.ts'

/** The operations on a part's rows, which both a table and a layer provide. */
export interface Rows<Key, Value> {
  readonly size: number
  /** The size of all rows in a checkpoint. */
  readonly byteLength: number
  get(key: Key): Value | undefined
  /** Sets a row and makes it the newest. Frozen views share the value, so never modify it. */
  set(key: Key, value: Value): void
  delete(key: Key): void
  oldest(): Row<Key, Value> | undefined
  /** Returns the values in an order that may differ between replicas. */
  values(): Iterable<Value>
}

export interface Row<Key, Value> {
  readonly key: Key
  readonly value: Value
  /** The number of the change that set the row. Changes are numbered from 1. */
  readonly began: number
}

interface KeptRow<Key, Value> extends Row<Key, Value> {
  /** The number of the change that replaced or deleted the row, or 0 while it is live. */
  ended: number
}

interface Page<Key, Value> {
  /**
   * The page's rows. Invariant: not empty, and sorted by `began`. The array is append-only, because frozen
   * views share it.
   */
  readonly rows: KeptRow<Key, Value>[]
  /** The number of live rows. Invariant: at least half of the rows are live. */
  held: number
}

/**
 * Stands in for a map until its first change, and must stay empty. An empty map takes 200 bytes, and most of the dozens
 * of tables of a partition never get a row.
 */
const unusedMap = new Map<never, never>()

export class Table<Key, Value> implements Rows<Key, Value> {
  /** Returns the size of one row in a checkpoint. */
  readonly bytesOf: (value: Value) => number
  readonly #pageRows: number
  #byKey: Map<Key, KeptRow<Key, Value>> = unusedMap
  readonly #pages: Page<Key, Value>[] = []
  #changes = 0
  #byteLength = 0
  /** The change number at which `oldest` starts its search. No row that was set before it is still live. */
  #oldestFrom = 0

  constructor(bytesOf: (value: Value) => number, pageRows = 1024) {
    this.bytesOf = bytesOf
    this.#pageRows = pageRows
  }

  get size(): number {
    return this.#byKey.size
  }
  get byteLength(): number {
    return this.#byteLength
  }
  /** The number of sets and deletes so far. */
  get changes(): number {
    return this.#changes
  }

  get(key: Key): Value | undefined {
    return this.#byKey.get(key)?.value
  }

  set(key: Key, value: Value): void {
    this.#changes += 1
    const before = this.#byKey.get(key)
    const row = { key, value, began: this.#changes, ended: 0 }
    if (this.#byKey === unusedMap) this.#byKey = new Map()
    this.#byKey.set(key, row)
    this.#byteLength += this.bytesOf(value)
    const last = this.#pages.at(-1)
    if (last !== undefined && last.rows.length < this.#pageRows) {
      last.rows.push(row)
      last.held += 1
    } else this.#pages.push({ rows: [row], held: 1 })
    if (before !== undefined) this.#end(before)
  }

  delete(key: Key): void {
    const row = this.#byKey.get(key)
    if (row === undefined) return
    this.#changes += 1
    this.#byKey.delete(key)
    this.#end(row)
  }

  oldest(): Row<Key, Value> | undefined {
    const row = this.firstFrom(this.#oldestFrom)
    if (row !== undefined) this.#oldestFrom = row.began
    return row
  }

  *values(): Iterable<Value> {
    for (const { value } of this.#byKey.values()) yield value
  }

  /** Returns the oldest live row that was set by this change or a later one. */
  firstFrom(change: number): Row<Key, Value> | undefined {
    for (let page = this.#pageFrom(change); page < this.#pages.length; page += 1) {
      const { rows } = this.#pages[page] ?? outOfBounds()
      for (let at = firstThat(rows, ({ began }) => began >= change); at < rows.length; at += 1) {
        const row = rows[at] ?? outOfBounds()
        if (row.ended === 0) return row
      }
    }
    return undefined
  }

  /** Returns a snapshot of the rows, oldest first. Its cost is proportional to the number of pages, not of rows. */
  freeze(): Iterable<Row<Key, Value>> {
    const pages = this.#pages.map(({ rows }) => rows)
    const changes = this.#changes
    return {
      *[Symbol.iterator]() {
        for (const rows of pages) {
          for (const row of rows) {
            if (row.began <= changes && (row.ended === 0 || row.ended > changes)) yield row
          }
        }
      },
    }
  }

  #pageFrom(change: number): number {
    return firstThat(this.#pages, ({ rows }) => (rows.at(-1) ?? outOfBounds()).began >= change)
  }

  #end(row: KeptRow<Key, Value>): void {
    row.ended = this.#changes
    this.#byteLength -= this.bytesOf(row.value)
    const at = this.#pageFrom(row.began)
    const page = required(this.#pages[at], 'a live row is in a page')
    page.held -= 1
    if (page.held * 2 < page.rows.length) this.#compact(at)
  }

  /**
   * Drops a page's replaced and deleted rows, and merges small neighbouring pages into it, to keep the page
   * count low.
   */
  #compact(at: number): void {
    const pages = this.#pages
    const isSmall = (page: Page<Key, Value> | undefined): boolean =>
      page !== undefined && page.held * 4 <= this.#pageRows
    const first = at > 0 && isSmall(pages[at - 1]) ? at - 1 : at
    const last = isSmall(pages[at + 1]) ? at + 1 : at
    const rows = shortList<KeptRow<Key, Value>>()
    for (let page = first; page <= last; page += 1) {
      for (const row of (pages[page] ?? outOfBounds()).rows) if (row.ended === 0) rows.push(row)
    }
    if (rows.length === 0) pages.splice(first, last - first + 1)
    else if (first === last) pages[first] = { rows, held: rows.length }
    else pages.splice(first, last - first + 1, { rows, held: rows.length })
  }
}
