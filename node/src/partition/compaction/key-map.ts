// Maps the keys of a partition's uncovered records to their last offsets, so that a pass can tell which records have
// been replaced. It stores a 128-bit hash of each key instead of the key, in open-addressed tables of typed arrays. The
// hash need not be cryptographic, because whoever can write a colliding key to a topic can also overwrite the key
// itself.
import { outOfBounds } from '../../observe/invariants.ts'
import type { KeyedRecord } from '../reading/packed-records.ts'

/** A slot has four words of the hash, the record's size, one unused word, and the offset as a 64-bit float. */
const slotWords = 8
const slotBytes = 4 * slotWords
/** The position of the size in a slot. A size of 0 marks a free slot. */
const sizeWord = 4
/** The keys are spread over many tables, so that growing one of them blocks the event loop only briefly. */
const tableCount = 16
const firstSlots = 4
const loadMax = 0.8

/** The hash of the key that is being looked up. */
const hash = new Int32Array(4)

class HashTable {
  readonly words: Int32Array
  readonly offsets: Float64Array
  readonly mask: number
  size = 0

  /** `slots` must be a power of two. */
  constructor(slots: number) {
    this.words = new Int32Array(slots * slotWords)
    this.offsets = new Float64Array(this.words.buffer)
    this.mask = slots - 1
  }

  isFree(slot: number): boolean {
    return this.words[slot * slotWords + sizeWord] === 0
  }

  /** Returns the slot that has `hash`, or else the free slot where it belongs. */
  find(): number {
    const { words, mask } = this
    for (let slot = (hash[0] ?? outOfBounds()) & mask; ; slot = (slot + 1) & mask) {
      const at = slot * slotWords
      if (words[at + sizeWord] === 0) return slot
      const isSame = words[at] === hash[0] && words[at + 1] === hash[1]
      if (isSame && words[at + 2] === hash[2] && words[at + 3] === hash[3]) return slot
    }
  }

  /** Frees a slot, and moves later slots into the hole if a search for them would otherwise stop there. */
  delete(slot: number): void {
    const { words, mask } = this
    let hole = slot
    for (let next = (slot + 1) & mask; !this.isFree(next); next = (next + 1) & mask) {
      const distance = (next - (words[next * slotWords] ?? outOfBounds())) & mask
      if (distance < ((next - hole) & mask)) continue
      copySlot(words, next, words, hole)
      hole = next
    }
    words[hole * slotWords + sizeWord] = 0
    this.size -= 1
  }

  doubled(): HashTable {
    const larger = new HashTable(2 * (this.mask + 1))
    for (let slot = 0; slot <= this.mask; slot += 1) {
      if (this.isFree(slot)) continue
      let free = (this.words[slot * slotWords] ?? outOfBounds()) & larger.mask
      while (!larger.isFree(free)) free = (free + 1) & larger.mask
      copySlot(this.words, slot, larger.words, free)
    }
    larger.size = this.size
    return larger
  }
}

function copySlot(from: Int32Array, slot: number, to: Int32Array, toSlot: number): void {
  for (let word = 0; word < slotWords; word += 1)
    to[toSlot * slotWords + word] = from[slot * slotWords + word] ?? outOfBounds()
}

const offsetAt = (slot: number): number => (slot * slotWords) / 2 + 3

export class KeyMap {
  /** The map has the last record of each key among the offsets from `from` up to `to`. */
  from: number
  to: number
  /** The total size of the records that are the last of their key. */
  liveBytes = 0
  readonly #bytesMax: number
  readonly #tables = Array.from({ length: tableCount }, () => new HashTable(firstSlots))

  constructor(offset: number, bytesMax: number) {
    this.from = offset
    this.to = offset
    this.#bytesMax = bytesMax
  }

  /** The memory that the map uses. */
  get byteLength(): number {
    return this.#tables.reduce((sum, { words }) => sum + words.byteLength, 0)
  }

  /** Stores a record as the last of its key. `sizeBytes` must be above 0. Returns false if the map is full. */
  set(record: KeyedRecord, sizeBytes: number): boolean {
    if (record.keyFrom >= 0) {
      const number = hashKey(record)
      let table = this.#tables[number] ?? outOfBounds()
      let slot = table.find()
      if (table.isFree(slot) && table.size + 1 > loadMax * (table.mask + 1)) {
        if (2 * (table.mask + 1) * slotBytes * tableCount > this.#bytesMax) return false
        table = table.doubled()
        this.#tables[number] = table
        slot = table.find()
      }
      const at = slot * slotWords
      if (table.isFree(slot)) table.size += 1
      for (let word = 0; word < 4; word += 1) table.words[at + word] = hash[word] ?? outOfBounds()
      this.liveBytes -= table.words[at + sizeWord] ?? outOfBounds()
      table.words[at + sizeWord] = sizeBytes
      table.offsets[offsetAt(slot)] = record.offset
    }
    this.liveBytes += sizeBytes
    return true
  }

  /**
   * Returns true if the map has a later record with this key. If this record is the last of its key, the key is removed
   * from the map. That is safe, because a pass asks about an uncovered record only while it covers that record.
   */
  isReplaced(record: KeyedRecord, sizeBytes: number): boolean {
    if (record.keyFrom >= 0) {
      const table = this.#tables[hashKey(record)] ?? outOfBounds()
      const slot = table.find()
      if (table.isFree(slot)) return false
      if ((table.offsets[offsetAt(slot)] ?? outOfBounds()) > record.offset) return true
      table.delete(slot)
    }
    if (record.offset >= this.from) this.liveBytes -= sizeBytes
    return false
  }
}

/**
 * Computes `hash` from a key, and returns the number of the key's table. Each word of the key is added to a state of four
 * words, which is then permuted by rounds of additions, rotations and exclusive ors.
 */
function hashKey({ bytes, keyFrom, keyTo }: KeyedRecord): number {
  let a = (keyTo - keyFrom) ^ 0x243f_6a88
  let b = 0x1319_8a2e
  let c = 0x299f_31d0
  let d = 0x082e_fa98
  // The two steps after the end of the key only mix the state.
  for (let at = keyFrom; at < keyTo + 8; at += 4) {
    let word = 0
    for (let byte = Math.min(at + 3, keyTo - 1); byte >= at; byte -= 1)
      word = (word << 8) | (bytes[byte] ?? outOfBounds())
    d ^= word
    for (let round = 0; round < 2; round += 1) {
      a = (a + b) | 0
      d = rotate(d ^ a, 16)
      c = (c + d) | 0
      b = rotate(b ^ c, 12)
      a = (a + b) | 0
      d = rotate(d ^ a, 8)
      c = (c + d) | 0
      b = rotate(b ^ c, 7)
    }
  }
  hash[0] = a
  hash[1] = b
  hash[2] = c
  hash[3] = d
  return d & (tableCount - 1)
}

function rotate(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits))
}
