// A doubly linked list whose items carry their own links. It replaces a Set where an item is added and deleted for every
// record, because a Set that keeps changing also keeps allocating new hash tables.

/** The fields that a `LinkedList` owns. An item belongs to one list, and both fields start as undefined. */
export interface Linked<Item> {
  older: Item | undefined
  newer: Item | undefined
}

export class LinkedList<Item extends Linked<Item>> {
  #oldest: Item | undefined
  #newest: Item | undefined
  #size = 0

  get size(): number {
    return this.#size
  }

  /** Appends an item, which must not be in the list. */
  add(item: Item): void {
    item.older = this.#newest
    if (this.#newest === undefined) this.#oldest = item
    else this.#newest.newer = item
    this.#newest = item
    this.#size += 1
  }

  /** Removes an item, and returns whether it was in the list. */
  delete(item: Item): boolean {
    if (!this.#has(item)) return false
    const { older, newer } = item
    if (older === undefined) this.#oldest = newer
    else older.newer = newer
    if (newer === undefined) this.#newest = older
    else newer.older = older
    item.older = undefined
    item.newer = undefined
    this.#size -= 1
    return true
  }

  clear(): void {
    while (this.#oldest !== undefined) this.delete(this.#oldest)
  }

  /** Yields the items, oldest first. Items that are added or deleted during the iteration are skipped. */
  *[Symbol.iterator](): Generator<Item, void> {
    const items: Item[] = []
    for (let item = this.#oldest; item !== undefined; item = item.newer) items.push(item)
    for (const item of items) if (this.#has(item)) yield item
  }

  #has(item: Item): boolean {
    return item.older !== undefined || item === this.#oldest
  }
}
