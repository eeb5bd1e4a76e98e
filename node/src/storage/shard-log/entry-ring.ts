// A ring buffer with copies of committed entries, in their disk format. It is the second level of the entry cache, and
// each new copy overwrites the oldest ones. Its memory is reused, so the garbage collector has nothing to free.
//
// Invariant: no view of the buffer leaves this file. Readers get bytes of their own, which they may keep.
import { allocate, viewOf } from '@quorate/protocol'
import { invariant } from '../../observe/invariants.ts'
import {
  decodeEntryHeader,
  entryHeaderBytes,
  entryOf,
  writeEntryHeader,
} from '../log/entry-format.ts'
import type { LogEntry } from '../log/log-entry.ts'

/** The minimum space for a copy. It limits the number of copies, because each needs a `TailRecord` on the heap. */
const slotBytesMin = 1024

/** The place of a copy. Positions only grow, so the offset in the buffer is `ringPosition` modulo the size of the ring. */
export interface RingCopy {
  readonly index: number
  readonly sizeBytes: number
  readonly ringPosition: number
}

/** The `ringPosition` of an entry that has no copy. */
export const notInRing: number = Number.NEGATIVE_INFINITY

export class EntryRing {
  readonly sizeBytes: number
  /** The buffer is allocated for the first copy, which a quiet node may never make. */
  #buffer: Uint8Array | undefined
  #end = 0

  constructor(sizeBytes: number) {
    this.sizeBytes = sizeBytes
  }

  /** The position after the newest copy. */
  get end(): number {
    return this.#end
  }

  /** The part of the buffer that has been written. */
  get usedBytes(): number {
    return Math.min(this.#end, this.sizeBytes)
  }

  /** Returns true if the copy at this position has not been overwritten. */
  has(position: number): boolean {
    return position >= this.#end - this.sizeBytes
  }

  /** Copies an entry, and returns its position. Returns `notInRing` if the entry is larger than the ring. */
  add(entry: LogEntry): number {
    const slotBytes = Math.max(entry.sizeBytes, slotBytesMin)
    if (slotBytes > this.sizeBytes) return notInRing
    this.#buffer ??= new Uint8Array(this.sizeBytes)
    // A copy never wraps around, so it begins the next lap if it does not fit into this one.
    const leftBytes = this.sizeBytes - (this.#end % this.sizeBytes)
    const position = slotBytes > leftBytes ? this.#end + leftBytes : this.#end
    this.#end = position + slotBytes
    let offset = position % this.sizeBytes
    writeEntryHeader(this.#buffer.subarray(offset, offset + entryHeaderBytes), entry)
    offset += entryHeaderBytes
    for (const piece of entry.payload.pieces) {
      this.#buffer.set(piece, offset)
      offset += piece.byteLength
    }
    return position
  }

  /**
   * Copies the given entries out of the ring into one new buffer, in the format that they have on disk. The caller must
   * check with `has` that none of them has been overwritten.
   */
  readEncoded(copies: readonly RingCopy[]): Uint8Array {
    const buffer = this.#buffer
    invariant(buffer !== undefined, 'a ring with copies has a buffer')
    const bytes = allocate(copies.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0))
    let usedBytes = 0
    for (const { sizeBytes, ringPosition } of copies) {
      invariant(this.has(ringPosition), 'a copy that is read has not been overwritten')
      const offset = ringPosition % this.sizeBytes
      bytes.set(buffer.subarray(offset, offset + sizeBytes), usedBytes)
      usedBytes += sizeBytes
    }
    return bytes
  }

  /** Returns the entries of these copies, whose payloads share one new buffer. `has` must be true for each copy. */
  read(
    copies: readonly RingCopy[],
    allocateBytes: (byteLength: number) => Uint8Array = allocate,
  ): LogEntry[] {
    const buffer = this.#buffer
    invariant(buffer !== undefined, 'a ring with copies has a buffer')
    const view = viewOf(buffer)
    const payloads = allocateBytes(
      copies.reduce((sum, { sizeBytes }) => sum + sizeBytes - entryHeaderBytes, 0),
    )
    let usedBytes = 0
    return copies.map(({ index, sizeBytes, ringPosition }) => {
      const offset = ringPosition % this.sizeBytes
      const header = decodeEntryHeader(view, offset)
      const isIntact = this.has(ringPosition) && header?.index === index
      invariant(isIntact, 'a copy that is read has not been overwritten')
      const byteLength = header.payloadBytes
      const payload = payloads.subarray(usedBytes, usedBytes + byteLength)
      payload.set(buffer.subarray(offset + entryHeaderBytes, offset + sizeBytes))
      usedBytes += byteLength
      return entryOf(header, { pieces: byteLength === 0 ? [] : [payload], byteLength })
    })
  }
}
