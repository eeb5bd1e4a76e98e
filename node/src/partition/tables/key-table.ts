// Stores idempotency keys with their first sends outside the heap, in the order in which they were last set. It does
// the job of table.ts in a seventh of the memory, and table-layer.ts works on both. The rows are in pages (key-page.ts),
// and key-index.ts finds them. Every step touches only a few pages, so none takes longer in a larger table.
import { invariant, outOfBounds, required } from '../../observe/invariants.ts'
import { firstThat } from './first-that.ts'
import { addressOf, KeyIndex, type RowAddress, slotOf } from './key-index.ts'
import { type KeyedSend, KeyPage, LooseRow, pageRows } from './key-page.ts'
import type { Row } from './table.ts'
import { type LayeredTable, TableLayer } from './table-layer.ts'

/** The size of a row in a checkpoint, including the number of its table. */
export const keyRowBytes = 65

/** Deleted rows take at most this fraction of the table's memory, and so does the room for new rows. */
const slackShare = 1 / 32
/** A small table may have this many deleted rows and this many unused ones, so that not every change copies it. */
const slackRowsMin = 8
/** Compaction merges neighbouring pages as long as their live rows together do not exceed this number. */
const mergedRowsMax = pageRows - pageRows * slackShare - 1

const loose = new LooseRow()

export class KeyTable implements LayeredTable<string, KeyedSend> {
  readonly #isOrderedByNumber: boolean
  /** Invariant: no page is empty, and the orders of the rows rise through all pages. */
  readonly #pages: KeyPage[] = []
  #index: KeyIndex | undefined
  #size = 0
  /** The number of deleted rows that are still in the pages. */
  #deleted = 0
  #changes = 0
  #lastOrder = 0
  /** No row of the first page is live before this slot. */
  #oldestSlot = 0
  /** The position in `#pages` at which the search for a page to compact continues. */
  #compactAt = 0

  /**
   * Each row has an order, which `firstFrom` searches and reports as `began`. With `'number'`, the order is the row's
   * `number`, which must rise from row to row. With `'arrival'`, the table numbers the rows itself.
   */
  constructor(orderedBy: 'arrival' | 'number') {
    this.#isOrderedByNumber = orderedBy === 'number'
  }

  get size(): number {
    return this.#size
  }
  get byteLength(): number {
    return this.#size * keyRowBytes
  }
  get changes(): number {
    return this.#changes
  }
  /** The order of the row that was set last, or 0 if there was none. */
  get lastOrder(): number {
    return this.#lastOrder
  }
  /** The size of the table's buffers. The cost of this getter is proportional to the number of pages. */
  get allocatedBytes(): number {
    const ofIndex = this.#index?.allocatedBytes ?? 0
    return this.#pages.reduce((sum, page) => sum + page.allocatedBytes, ofIndex)
  }

  bytesOf(): number {
    return keyRowBytes
  }

  get(key: string): KeyedSend | undefined {
    const address = this.#find(key)
    if (address === 0) return undefined
    return this.#usedIndex.pageOf(address).load(slotOf(address), loose).value
  }

  set(key: string, send: KeyedSend): void {
    const address = this.#find(key)
    if (address !== 0) {
      this.#remove(address)
      this.#trim()
    }
    loose.setKey(key)
    loose.setSend(send)
    this.append(loose)
  }

  /** Returns whether `append` can store this row. That holds for every row that a correct leader has written. */
  accepts(row: LooseRow): boolean {
    return row.isPackable && (!this.#isOrderedByNumber || row.number > this.#lastOrder)
  }

  /** Works like `set` for a key that the table does not have, but creates no object on the heap. */
  append(row: LooseRow): void {
    invariant(this.accepts(row), 'the receipt of an idempotency key is valid')
    const order = this.#isOrderedByNumber ? row.number : this.#lastOrder + 1
    this.#index ??= new KeyIndex()
    const page = this.#pageWithRoom()
    const slot = page.append(row, order)
    this.#lastOrder = order
    this.#changes += 1
    this.#size += 1
    this.#index.fit(this.#size)
    this.#index.link(addressOf(page, slot))
  }

  delete(key: string): void {
    const address = this.#find(key)
    if (address === 0) return
    this.#changes += 1
    this.#remove(address)
    this.#trim()
  }

  /** Deletes up to `rowsMax` rows, oldest first, and stops at the first whose `timeMs` is after `throughMs`. */
  deleteOldest(rowsMax: number, throughMs: number): void {
    for (let left = rowsMax; left > 0; left -= 1) {
      const page = this.#pages[0]
      if (page === undefined || page.timeMsAt(this.#oldestIn(page)) > throughMs) break
      this.#changes += 1
      this.#remove(addressOf(page, this.#oldestSlot))
    }
    this.#trim()
  }

  /** Deletes all rows at once. Frozen views keep theirs. */
  clear(): void {
    this.#pages.length = 0
    this.#index = undefined
    this.#size = this.#deleted = this.#oldestSlot = this.#compactAt = 0
    this.#changes += 1
  }

  /** The `timeMs` of the oldest row, or undefined if the table is empty. */
  get oldestTimeMs(): number | undefined {
    const page = this.#pages[0]
    return page?.timeMsAt(this.#oldestIn(page))
  }

  /** The `timeMs` of the newest row, or undefined if the table is empty. */
  get newestTimeMs(): number | undefined {
    const page = this.#pages.at(-1)
    if (page === undefined) return undefined
    let slot = page.length - 1
    while (!page.isLive(slot)) slot -= 1
    return page.timeMsAt(slot)
  }

  /** Returns the `timeMs` at the start of the first page that has at least this many rows before it, if there is one. */
  timeMsAfter(rows: number): number | undefined {
    let before = 0
    for (const page of this.#pages) {
      if (before >= rows) return page.timeMsAt(0)
      before += page.live
    }
    return undefined
  }

  /** Returns the oldest row whose order is at least `order`. */
  firstFrom(order: number): Row<string, KeyedSend> | undefined {
    const pages = this.#pages
    const first = firstThat(pages, (page) => page.orderAt(page.length - 1) >= order)
    for (let at = first; at < pages.length; at += 1) {
      const page = pages[at] ?? outOfBounds()
      for (let slot = page.slotFrom(order); slot < page.length; slot += 1) {
        if (!page.isLive(slot)) continue
        const { key, value } = page.load(slot, loose)
        return { key, value, began: page.orderAt(slot) }
      }
    }
    return undefined
  }

  /**
   * Returns a snapshot of the rows, oldest first. It copies no row, and its cost is proportional to the number of pages.
   * An iteration yields the same object each time, with the next row in it.
   */
  freeze(): Iterable<LooseRow> {
    const pages = this.#pages.map((page) => ({ page, length: page.length, deleted: page.deleted }))
    return {
      *[Symbol.iterator]() {
        const row = new LooseRow()
        for (const { page, length, deleted } of pages) {
          for (let slot = 0; slot < length; slot += 1)
            if (page.isLive(slot, deleted)) yield page.load(slot, row)
        }
      },
    }
  }

  #find(key: string): RowAddress {
    if (this.#index === undefined) return 0
    loose.setKey(key)
    return this.#index.find(loose.hashes)
  }

  get #usedIndex(): KeyIndex {
    return required(this.#index, 'a table with rows has an index')
  }

  /** Advances `#oldestSlot` to the first live row of `first`, which must be the first page, and returns it. */
  #oldestIn(first: KeyPage): number {
    while (!first.isLive(this.#oldestSlot)) this.#oldestSlot += 1
    return this.#oldestSlot
  }

  get #slackRows(): number {
    return Math.max(slackRowsMin, Math.floor(this.#size * slackShare))
  }

  #pageWithRoom(): KeyPage {
    const last = this.#pages.at(-1)
    if (last === undefined || last.length === pageRows) {
      const page = this.#newPage(Math.min(pageRows, this.#slackRows))
      this.#pages.push(page)
      return page
    }
    if (last.length === last.capacity) last.grow(Math.min(pageRows, last.length + this.#slackRows))
    return last
  }

  #newPage(capacity: number): KeyPage {
    return this.#usedIndex.addPage((id) => new KeyPage(id, capacity, this.#isOrderedByNumber))
  }

  #remove(address: RowAddress): void {
    const index = this.#usedIndex
    const page = index.pageOf(address)
    index.unlink(address)
    page.delete(slotOf(address))
    this.#size -= 1
    this.#deleted += 1
    index.fit(this.#size)
    if (page.live === 0) this.#compact(this.#pages.indexOf(page))
    if (this.#size === 0) this.#index = undefined
  }

  /** Compacts pages until the deleted and the unused rows are within their limits again. */
  #trim(): void {
    while (this.#deleted > this.#slackRows) this.#compact(this.#nextWasteful())
    const last = this.#pages.at(-1)
    if (last !== undefined && last.capacity - last.length > this.#slackRows + slackRowsMin)
      this.#compact(this.#pages.length - 1)
  }

  /** Returns the position of a page that has more than its share of deleted rows. The table as a whole must have that. */
  #nextWasteful(): number {
    for (let left = this.#pages.length; left >= 0; left -= 1) {
      const page = this.#pages[this.#compactAt]
      if (page !== undefined && page.deleted > page.live * slackShare) return this.#compactAt
      this.#compactAt = page === undefined ? 0 : this.#compactAt + 1
    }
    throw new Error('the deleted rows of a key table do not add up')
  }

  /** Replaces a page and its small neighbours with a new page of their live rows. Frozen views keep the old pages. */
  #compact(at: number): void {
    const [pages, index] = [this.#pages, this.#usedIndex]
    let [first, end, live] = [at, at + 1, (pages[at] ?? outOfBounds()).live]
    const fits = (page: KeyPage | undefined): page is KeyPage =>
      page !== undefined && live + page.live <= mergedRowsMax
    for (let page = pages[first - 1]; fits(page); page = pages[--first - 1]) live += page.live
    for (let page = pages[end]; fits(page); page = pages[++end]) live += page.live
    const merged = live === 0 ? undefined : this.#newPage(live)
    for (const old of pages.splice(first, end - first, ...(merged ? [merged] : []))) {
      for (let slot = 0; merged !== undefined && slot < old.length; slot += 1) {
        if (!old.isLive(slot)) continue
        index.unlink(addressOf(old, slot))
        const moved = merged.append(old.load(slot, loose), old.orderAt(slot))
        index.link(addressOf(merged, moved))
      }
      this.#deleted -= old.deleted
      index.removePage(old)
    }
    if (first === 0) this.#oldestSlot = 0
  }
}

/** A layer over a `KeyTable`. It caches its oldest row, because every log entry asks for that. */
export class KeyLayer extends TableLayer<string, KeyedSend> {
  #oldest: Row<string, KeyedSend> | undefined

  get oldestTimeMs(): number | undefined {
    this.#oldest ??= this.oldest()
    return this.#oldest?.value.timeMs
  }

  override set(key: string, send: KeyedSend): void {
    if (key === this.#oldest?.key) this.#oldest = undefined
    super.set(key, send)
  }

  override delete(key: string): void {
    if (key === this.#oldest?.key) this.#oldest = undefined
    super.delete(key)
  }

  /** See `KeyTable.deleteOldest`. */
  deleteOldest(rowsMax: number, throughMs: number): void {
    if (this.size === 0) return
    if (required(this.oldestTimeMs, 'a layer with rows has an oldest one') > throughMs) return
    this.#oldest = undefined
    this.deleteDue(rowsMax, ({ timeMs }) => timeMs <= throughMs)
  }
}
