// The window holds the unsettled records that a leader has read for one group, as one linked list per key. A
// *place* is a record's index into the typed arrays, and a *key* is such an index too. A settled record frees
// its place at once, so one slow record does not keep later ones in memory. The window stores no record bytes
// and knows nothing of members. window-filler.ts fills it, and leases.ts empties it. A method that takes a place or a key
// throws if it is given `none`.
import { neverMs } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { invariant, outOfBounds } from '../../observe/invariants.ts'

/** The index that stands for "no record" or "no key". */
export const none = -1
/** The key hash of a record that needs no ordering. Each such record gets a key of its own. */
export const unordered = 0

/** The memory that all windows of a node use together. */
export interface WindowBudget {
  windowBytes: number
  /** The node's share of memory for windows. It can only lower `limits.windowBytesMax`. */
  readonly windowBytesMax?: number
}

export interface WindowBounds {
  readonly windowRecordsMax: number
  readonly keyRecordsMax: number
}

const firstCapacity = 64
const [floodKeysMax, floodRecordsMin] = [8, 128]
/** The estimated memory for one record and one key, including the key's entries in maps and queues. */
const slotBytes = 80

export class Window {
  /**
   * True while the window rereads offsets that an earlier window has worked on. It may need more room there,
   * so it may use the reserved quarter of the node's memory budget.
   */
  isCatchingUp = false
  /** Is called with a key's hash whenever `removeFirst` has removed a record of that key. */
  onRemoved: ((hash: number) => void) | undefined
  readonly #budget: WindowBudget
  readonly #capacityMax: number
  readonly #keyByHash = new Map<number, number>()
  #offsets = new Float64Array(0)
  /** Two numbers per record: the index of its key's next record (or of the next free slot), and the record's size. */
  #places = new Int32Array(0)
  /**
   * Four numbers per key: the index of its first record (or of the next free key), the index of its last
   * record, its record count, and its hash.
   */
  #keys = new Int32Array(0)
  /** The expiry time of each record. The array is allocated when the first record with an expiry arrives. */
  #expiries: Float64Array | undefined
  #freePlace = none
  #freeKey = none
  #size = 0
  #heads = 0

  constructor(budget: WindowBudget, capacityMax: number) {
    this.#budget = budget
    this.#capacityMax = capacityMax
  }

  /** The number of records in the window. */
  get size(): number {
    return this.#size
  }
  /** The number of keys that have a record in the window. */
  get heads(): number {
    return this.#heads
  }
  get isFull(): boolean {
    return (this.#freePlace === none || this.#freeKey === none) && this.#growth() === 0
  }
  /** True if the window holds many records that all belong to a few keys. */
  get isFlooded(): boolean {
    return this.#heads <= floodKeysMax && this.#size >= floodRecordsMin
  }
  /**
   * The number of records that the window can hold: its maximum capacity, or its current capacity if it cannot
   * grow now.
   */
  get room(): number {
    return this.#growth() === 0 ? this.#offsets.length : this.#capacityMax
  }
  /**
   * True if the window should be rebuilt. That is the case if it is empty, or large and mostly empty, because
   * its arrays cannot shrink. It is also the case if it is full because the memory budget has stopped it from
   * growing, since a rebuilt window admits fewer records of each key.
   */
  get isIllSized(): boolean {
    const capacity = this.#offsets.length
    if (this.isFull) return capacity < this.#capacityMax
    return this.#size === 0 || (capacity > 16 * firstCapacity && 8 * this.#size < capacity)
  }

  keyOf(hash: number): number {
    return hash === unordered ? none : (this.#keyByHash.get(hash) ?? none)
  }
  /** Returns all keys except those of unordered records. */
  orderedKeys(): Iterable<number> {
    return this.#keyByHash.values()
  }
  placesOf(hash: number): number {
    const key = this.keyOf(hash)
    return key === none ? 0 : this.countOf(key)
  }
  firstOf(key: number): number {
    return this.#keys[4 * key] ?? outOfBounds()
  }
  countOf(key: number): number {
    return this.#keys[4 * key + 2] ?? outOfBounds()
  }
  hashOf(key: number): number {
    return this.#keys[4 * key + 3] ?? outOfBounds()
  }
  offsetAt(place: number): number {
    return this.#offsets[place] ?? outOfBounds()
  }
  bytesAt(place: number): number {
    return this.#places[2 * place + 1] ?? outOfBounds()
  }
  expiryAt(place: number): number {
    return this.#expiries === undefined ? neverMs : (this.#expiries[place] ?? outOfBounds())
  }
  /** Returns the index of the next record with the same key, or `none`. */
  after(place: number): number {
    return this.#places[2 * place] ?? outOfBounds()
  }

  /** Adds a key without records, and returns it. The window must not be full. */
  addKey(hash: number): number {
    if (this.#freeKey === none) this.#grow()
    const key = this.#freeKey
    this.#freeKey = this.firstOf(key)
    this.#keys[4 * key] = none
    this.#keys[4 * key + 3] = hash
    if (hash !== unordered) this.#keyByHash.set(hash, key)
    return key
  }

  /** Removes a key, which must have no records. */
  removeKey(key: number): void {
    if (this.hashOf(key) !== unordered) this.#keyByHash.delete(this.hashOf(key))
    this.#keys[4 * key] = this.#freeKey
    this.#freeKey = key
  }

  /** Appends a record to its key, and returns the record's index. The window must not be full. */
  append(key: number, offset: number, byteLength: number, expiryMs: number = neverMs): number {
    if (this.#freePlace === none) this.#grow()
    const place = this.#freePlace
    const keys = this.#keys
    this.#freePlace = this.after(place)
    this.#offsets[place] = offset
    if (expiryMs !== neverMs)
      this.#expiries ??= new Float64Array(this.#offsets.length).fill(neverMs)
    if (this.#expiries !== undefined) this.#expiries[place] = expiryMs
    this.#places[2 * place] = none
    this.#places[2 * place + 1] = byteLength
    const count = this.countOf(key)
    if (count === 0) {
      keys[4 * key] = place
      this.#heads += 1
    } else this.#places[2 * (keys[4 * key + 1] ?? outOfBounds())] = place
    keys[4 * key + 1] = place
    keys[4 * key + 2] = count + 1
    this.#size += 1
    return place
  }

  removeFirst(key: number): void {
    const place = this.firstOf(key)
    this.#keys[4 * key] = this.after(place)
    const count = this.countOf(key) - 1
    this.#keys[4 * key + 2] = count
    this.#places[2 * place] = this.#freePlace
    this.#freePlace = place
    this.#size -= 1
    if (count === 0) this.#heads -= 1
    this.onRemoved?.(this.hashOf(key))
  }

  /** Removes all records of the key after its first `count`, which must be positive, and returns their offsets. */
  shorten(key: number, count: number): number[] {
    const offsets: number[] = []
    if (this.countOf(key) <= count) return offsets
    let last = this.firstOf(key)
    for (let kept = 1; kept < count; kept += 1) last = this.after(last)
    for (let place = this.after(last); place !== none; place = this.after(last)) {
      offsets.push(this.offsetAt(place))
      this.#places[2 * last] = this.after(place)
      this.#places[2 * place] = this.#freePlace
      this.#freePlace = place
    }
    this.#keys[4 * key + 1] = last
    this.#keys[4 * key + 2] = count
    this.#size -= offsets.length
    return offsets
  }

  /** Throws unless the lists of `keys`, which must be all keys in use, hold exactly the window's records. */
  checkInvariants(keys: ReadonlySet<number>): void {
    let [size, heads, ordered] = [0, 0, 0]
    for (const key of keys) {
      const count = this.countOf(key)
      let [place, last] = [this.firstOf(key), none]
      for (let left = count; left > 0; left -= 1) {
        invariant(place !== none, 'a key has as many places as it counts')
        last = place
        place = this.after(place)
      }
      invariant(place === none, 'a key has as many places as it counts')
      invariant(count === 0 || last === this.#keys[4 * key + 1], 'a key knows its last place')
      if (this.hashOf(key) !== unordered) {
        invariant(this.keyOf(this.hashOf(key)) === key, 'a hash has one key')
        ordered += 1
      }
      size += count
      heads += Math.min(count, 1)
    }
    invariant(size === this.#size && heads === this.#heads, 'every record belongs to a key in use')
    invariant(ordered === this.#keyByHash.size, 'every hash belongs to a key in use')
  }

  close(): void {
    this.#budget.windowBytes -= this.#offsets.length * slotBytes
  }

  /**
   * Returns the number of records by which the window's capacity can grow. The last quarter of the node's
   * memory budget is reserved for windows that are new or catching up, so that large windows cannot starve
   * other groups.
   */
  #growth(): number {
    const capacity = this.#offsets.length
    const more = Math.min(capacity || firstCapacity, this.#capacityMax - capacity)
    const nodeBytesMax = Math.min(limits.windowBytesMax, this.#budget.windowBytesMax ?? Infinity)
    const bytesMax = nodeBytesMax * (capacity === 0 || this.isCatchingUp ? 1 : 0.75)
    return this.#budget.windowBytes + more * slotBytes <= bytesMax ? more : 0
  }

  #grow(): void {
    const before = this.#offsets.length
    const capacity = before + this.#growth()
    if (capacity === before) throw new Error('cannot add a record or key to a full window')
    this.#budget.windowBytes += (capacity - before) * slotBytes
    this.#offsets = filledFrom(this.#offsets, new Float64Array(capacity))
    this.#expiries &&= filledFrom(this.#expiries, new Float64Array(capacity))
    this.#places = filledFrom(this.#places, new Int32Array(2 * capacity))
    this.#keys = filledFrom(this.#keys, new Int32Array(4 * capacity))
    for (let slot = capacity - 1; slot >= before; slot -= 1) {
      this.#places[2 * slot] = this.#freePlace
      this.#keys[4 * slot] = this.#freeKey
      this.#freePlace = slot
      this.#freeKey = slot
    }
  }
}

function filledFrom<Slots extends Float64Array | Int32Array>(before: Slots, larger: Slots): Slots {
  larger.set(before)
  return larger
}
