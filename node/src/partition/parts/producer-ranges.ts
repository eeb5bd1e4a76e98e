// Stores an epoch and a few 32-bit values for each of many producer ids, outside the heap. Nodes hand out consecutive
// ids, so the ids of one range share a row. The row is big-endian:
//
//   range = number:uint64 time:uint64 words:uint16 *(count:uint8 position:uint8 epoch:uint16 *value:uint32)

import { outOfBounds, required } from '../../observe/invariants.ts'
import type { Rows } from '../tables/table.ts'
import type { RowFormat } from './tabled-part.ts'

/** The size of a range. It is part of the format, and bounds the copy that each change of a row makes. */
const idsPerRange = 128
const headBytes = 18

export function rangeBytesMax(valuesMax: number): number {
  return headBytes + 4 * (1 + valuesMax) * idsPerRange
}

interface ProducerRange {
  /** The time of the last change. */
  readonly timeMs: number
  /** For each id, one word with its number of values, position and epoch, and then its values. Invariant: not empty. */
  readonly words: Uint32Array
}

interface RangeEntry {
  readonly epoch: number
  readonly values: readonly number[]
}

export const rangeFormat: RowFormat<number, ProducerRange> = {
  bytesOf: ({ words }) => headBytes + words.byteLength,
  write: (fields, range, { timeMs, words }) => {
    fields.uint64(range)
    fields.uint64(timeMs)
    fields.uint16(words.length)
    for (const word of words) fields.uint32(word)
  },
  read: (fields) => {
    const [range, timeMs] = [fields.uint64(), fields.uint64()]
    const words = new Uint32Array(fields.uint16()).map(() => fields.uint32())
    return [range, { timeMs, words }]
  },
}

export class ProducerRanges {
  readonly #rows: Rows<number, ProducerRange>

  constructor(rows: Rows<number, ProducerRange>) {
    this.#rows = rows
  }

  get byteLength(): number {
    return this.#rows.byteLength
  }
  /** The time of the range that has been unchanged for longest, or undefined if there is none. */
  get oldestTimeMs(): number | undefined {
    return this.#rows.oldest()?.value.timeMs
  }

  get(producerId: number): RangeEntry | undefined {
    const words = this.#wordsOf(producerId)
    const at = indexIn(words, producerId)
    if (at === words.length) return undefined
    return {
      epoch: (words[at] ?? outOfBounds()) & 0xffff,
      values: [...words.subarray(at + 1, endOf(words, at))],
    }
  }

  /** Adds a producer id or replaces its entry. Without an entry, it deletes the id. */
  set(producerId: number, entry: RangeEntry | undefined, timeMs: number): void {
    const before = this.#wordsOf(producerId)
    const at = indexIn(before, producerId)
    const rest = before.subarray(at === before.length ? at : endOf(before, at))
    const head = (count: number, epoch: number): number =>
      (count << 24) | ((producerId % idsPerRange) << 16) | epoch
    const own = entry ? [head(entry.values.length, entry.epoch), ...entry.values] : []
    const words = new Uint32Array(at + own.length + rest.length)
    words.set(before.subarray(0, at))
    words.set(own, at)
    words.set(rest, at + own.length)
    if (words.length === 0) this.#rows.delete(rangeOf(producerId))
    else this.#rows.set(rangeOf(producerId), { timeMs, words })
  }

  /** Deletes the range that has been unchanged for longest, and returns the number of its ids. */
  deleteOldest(): number {
    const { key, value } = required(this.#rows.oldest(), 'a range of producer ids is stored')
    this.#rows.delete(key)
    let ids = 0
    for (let at = 0; at < value.words.length; at = endOf(value.words, at)) ids += 1
    return ids
  }

  #wordsOf(producerId: number): Uint32Array {
    return this.#rows.get(rangeOf(producerId))?.words ?? noWords
  }
}

const noWords = new Uint32Array(0)

function rangeOf(producerId: number): number {
  return Math.floor(producerId / idsPerRange)
}

function endOf(words: Uint32Array, at: number): number {
  return at + 1 + ((words[at] ?? outOfBounds()) >>> 24)
}

/** Returns the index at which the entry of a producer id begins, or the length of `words` if there is none. */
function indexIn(words: Uint32Array, producerId: number): number {
  const position = producerId % idsPerRange
  for (let at = 0; at < words.length; at = endOf(words, at))
    if ((((words[at] ?? outOfBounds()) >>> 16) & 0xff) === position) return at
  return words.length
}
