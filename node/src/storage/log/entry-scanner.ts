// Splits the bytes of a segment or WAL file into entries. It accepts blocks of any size, and
// payloads refer to those blocks without being copied. It detects damaged headers, but the caller
// must verify payloads and chain hashes. log-reader.ts, recovery and `storage dump` use it.
import { type Chunks, emptyChunks, viewOf } from '@quorate/protocol'
import { decodeEntryHeader, type EntryHeader, entryHeaderBytes } from './entry-format.ts'

export interface ScannedEntry {
  readonly header: EntryHeader
  readonly payload: Chunks
  /** The position of the entry's header in the file. */
  readonly position: number
}

export class EntryScanner {
  #position: number
  #pieces: Uint8Array[] = []
  /** The number of bytes of `#pieces[0]` that have been consumed. */
  #within = 0
  #available = 0
  #header: EntryHeader | undefined

  /** `position` is the file position of the first byte that will be fed. */
  constructor(position: number) {
    this.#position = position
  }

  /** The position of the next entry, or of the damage that `next` reported. */
  get position(): number {
    return this.#position
  }

  /** The minimum number of bytes that must still be fed to complete the next entry. */
  get missingBytes(): number {
    const wanted = entryHeaderBytes + (this.#header?.payloadBytes ?? 0)
    return Math.max(wanted - this.#available, 0)
  }

  /** Adds a block. The caller must not modify it afterwards, because payloads refer to it. */
  feed(block: Uint8Array): void {
    if (block.byteLength === 0) return
    this.#pieces.push(block)
    this.#available += block.byteLength
  }

  /** Like `next`, but returns only the header, and does not advance. */
  peek(): EntryHeader | 'damaged' | undefined {
    if (this.#available < entryHeaderBytes) return undefined
    this.#header ??= decodeEntryHeader(viewOf(this.#peekHeader()), 0)
    return this.#header ?? 'damaged'
  }

  /** Returns the next entry, `damaged` for a bad header, or undefined if more bytes are needed. */
  next(): ScannedEntry | 'damaged' | undefined {
    const header = this.peek()
    if (typeof header !== 'object') return header
    if (this.#available < header.sizeBytes) return undefined
    this.#take(entryHeaderBytes)
    const payload = this.#take(header.payloadBytes)
    const position = this.#position
    this.#position += header.sizeBytes
    this.#header = undefined
    return { header, payload, position }
  }

  #peekHeader(): Uint8Array {
    const first = this.#pieces[0]!
    if (first.byteLength - this.#within >= entryHeaderBytes) {
      return first.subarray(this.#within, this.#within + entryHeaderBytes)
    }
    const joined = new Uint8Array(entryHeaderBytes)
    let filled = 0
    let within = this.#within
    for (const piece of this.#pieces) {
      const part = piece.subarray(within, within + entryHeaderBytes - filled)
      joined.set(part, filled)
      filled += part.byteLength
      within = 0
      if (filled === entryHeaderBytes) break
    }
    return joined
  }

  #take(byteLength: number): Chunks {
    if (byteLength === 0) return emptyChunks
    const taken: Uint8Array[] = []
    let wanted = byteLength
    let used = 0
    while (wanted > 0) {
      const piece = this.#pieces[used]!
      const end = Math.min(this.#within + wanted, piece.byteLength)
      taken.push(piece.subarray(this.#within, end))
      wanted -= end - this.#within
      this.#within = end
      if (end === piece.byteLength) {
        used += 1
        this.#within = 0
      }
    }
    if (used > 0) this.#pieces.splice(0, used)
    this.#available -= byteLength
    return { pieces: taken, byteLength }
  }
}
