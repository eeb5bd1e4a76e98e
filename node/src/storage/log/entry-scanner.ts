// Splits the bytes of a segment or WAL file into entries. It accepts blocks of any size, and
// payloads refer to those blocks without being copied. It detects damaged headers, but the caller
// must verify payloads and chain hashes. log-reader.ts, recovery and `storage dump` use it.
import { type Chunks, emptyChunks, joinChunks, viewOf } from '@quorate/protocol'
import { required } from '../../observe/invariants.ts'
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
  /** A view of `#pieces[0]`, which is created when the first header in that piece is decoded. */
  #view: DataView | undefined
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
    this.#header ??= this.#decodeHeader()
    return this.#header ?? 'damaged'
  }

  /** Returns the next entry, `damaged` for a bad header, or undefined if more bytes are needed. */
  next(): ScannedEntry | 'damaged' | undefined {
    const header = this.peek()
    if (typeof header !== 'object') return header
    if (this.#available < header.sizeBytes) return undefined
    this.#skip(entryHeaderBytes)
    const payload = this.#slice(header.payloadBytes)
    this.#skip(header.payloadBytes)
    const position = this.#position
    this.#position += header.sizeBytes
    this.#header = undefined
    return { header, payload, position }
  }

  #decodeHeader(): EntryHeader | undefined {
    const first = this.#piece(0)
    if (first.byteLength - this.#within < entryHeaderBytes)
      return decodeEntryHeader(viewOf(joinChunks(this.#slice(entryHeaderBytes))), 0)
    this.#view ??= viewOf(first)
    return decodeEntryHeader(this.#view, this.#within)
  }

  /** Returns the next bytes by reference, and does not advance. */
  #slice(byteLength: number): Chunks {
    if (byteLength === 0) return emptyChunks
    const first = this.#piece(0).subarray(this.#within, this.#within + byteLength)
    const pieces = [first]
    for (let wanted = byteLength - first.byteLength; wanted > 0;) {
      const piece = this.#piece(pieces.length).subarray(0, wanted)
      pieces.push(piece)
      wanted -= piece.byteLength
    }
    return { pieces, byteLength }
  }

  #piece(at: number): Uint8Array {
    return required(this.#pieces[at], 'only bytes that were fed are read')
  }

  #skip(byteLength: number): void {
    const pieces = this.#pieces
    this.#available -= byteLength
    this.#within += byteLength
    let used = 0
    for (const piece of pieces) {
      if (this.#within < piece.byteLength) break
      this.#within -= piece.byteLength
      used += 1
    }
    if (used === 0) return
    pieces.splice(0, used)
    this.#view = undefined
  }
}
