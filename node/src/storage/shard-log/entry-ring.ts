// A ring buffer with copies of committed entries, in their disk format. It is the second level of the entry cache, and
// each new copy overwrites the oldest ones. Its memory is reused, so the garbage collector has nothing to free.
//
// Readers get bytes of their own, which they may keep. Only a reader with a `MemoryLoan` may get views of the buffer.
// Invariant: the bytes of such a view never change while its loan is open. If a new entry would overwrite them, the ring
// first copies its contents into a new buffer, and leaves the old buffer to the reader.
import { allocate, viewOf } from '@quorate/protocol'
import { invariant } from '../../observe/invariants.ts'
import {
  decodeEntryHeader,
  entryHeaderBytes,
  entryOf,
  writeEntryHeader,
} from '../log/entry-format.ts'
import type { LogEntry } from '../log/log-entry.ts'
import type { MemoryLoan } from '../log/log-view.ts'

/** The minimum space for a copy. It limits the number of copies, because each needs a `TailRecord` on the heap. */
const slotBytesMin = 1024
/** The maximum number of open loans, because each new copy asks all of them whether they have ended. */
const loansMax = 16
/** After a slow reader has forced a move to a new buffer, which is expensive, nothing is lent for this many laps. */
const lapsWithoutLoans = 64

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
  /** The position of the oldest copy in each loan that was not yet seen to have ended. */
  readonly #loans = new Map<MemoryLoan, number>()
  /** Nothing is lent until `#end` has reached this position. */
  #lendsFrom = 0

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
    if (!this.has(this.#oldestLent())) {
      this.#buffer = this.#buffer.slice()
      this.#loans.clear()
      this.#lendsFrom = this.#end + lapsWithoutLoans * this.sizeBytes
    }
    let offset = position % this.sizeBytes
    writeEntryHeader(this.#buffer, entry, offset)
    offset += entryHeaderBytes
    for (const piece of entry.payload.pieces) {
      this.#buffer.set(piece, offset)
      offset += piece.byteLength
    }
    return position
  }

  /**
   * Returns the given entries in the format that they have on disk. With a loan, the result may consist of views of the
   * ring. The caller must list the copies from oldest to newest, and check with `has` that none has been overwritten.
   */
  readEncoded(
    copies: readonly RingCopy[],
    loan?: MemoryLoan,
    allocateBytes: (byteLength: number) => Uint8Array = allocate,
  ): Uint8Array[] {
    const [buffer, [first]] = [this.#buffer, copies]
    if (first === undefined) return []
    invariant(buffer !== undefined, 'a ring with copies has a buffer')
    const views: Uint8Array[] = []
    let from = first.ringPosition % this.sizeBytes
    let to = from
    let byteLength = 0
    for (const { sizeBytes, ringPosition } of copies) {
      invariant(this.has(ringPosition), 'a copy that is read has not been overwritten')
      const offset = ringPosition % this.sizeBytes
      if (offset !== to) {
        views.push(buffer.subarray(from, to))
        from = offset
      }
      to = offset + sizeBytes
      byteLength += sizeBytes
    }
    views.push(buffer.subarray(from, to))
    if (loan !== undefined && this.#lend(loan, first.ringPosition)) return views
    const bytes = allocateBytes(byteLength)
    let usedBytes = 0
    for (const view of views) {
      bytes.set(view, usedBytes)
      usedBytes += view.byteLength
    }
    return [bytes]
  }

  /**
   * Protects the copies from `position` on until the loan has ended, and returns true. It refuses copies in the older half of
   * the ring, so that only a loan which lasts for more than half a lap forces a move to a new buffer.
   */
  #lend(loan: MemoryLoan, position: number): boolean {
    if (this.#end < this.#lendsFrom || position < this.#end - this.sizeBytes / 2) return false
    const oldest = this.#loans.get(loan)
    if (oldest === undefined) {
      this.#forgetEndedLoans()
      if (this.#loans.size >= loansMax) return false
    }
    this.#loans.set(loan, Math.min(position, oldest ?? position))
    return true
  }

  /** Returns the position of the oldest copy that is lent, or Infinity. */
  #oldestLent(): number {
    if (this.#loans.size === 0) return Number.POSITIVE_INFINITY
    this.#forgetEndedLoans()
    return Math.min(...this.#loans.values())
  }

  #forgetEndedLoans(): void {
    for (const loan of this.#loans.keys()) if (loan.hasEnded()) this.#loans.delete(loan)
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
