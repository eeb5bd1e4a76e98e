// Reads one frame from front to back, however it is split into pieces. An item's head (its fields other than the
// payload) is returned as contiguous bytes, which are copied only if they span pieces. Payloads are returned by
// reference. Every read is checked against the bounds of the item and the frame. The CRC is verified only after the
// last item, so the caller must read all items before it uses any. frame-writer.ts has the layout.
import { type Chunks, QuorateError, readUint64, viewOf } from '@quorate/protocol'
import { crc32cOfRange, shortList } from '@quorate/protocol/private'
import { frameCrcBytes, itemHeadBytes, longItemMark, longLengthBytes } from './frame-writer.ts'

export class FrameReader {
  /** The view from which to read the bytes that `head()` has just consumed. It is valid until the next read. */
  view: DataView
  readonly #pieces: readonly Uint8Array[]
  #index = 0
  #piece: Uint8Array
  #pieceView: DataView
  /** The position of the next unread byte in the current piece. */
  #within = 0
  /** The number of unread bytes in the frame. */
  #frameRemaining: number
  /** The number of unread bytes in the current item. */
  #itemRemaining = 0
  #crc = 0
  /** The position, in the current piece, of the first non-payload byte that is not yet included in `#crc`. */
  #crcFrom = 0
  readonly #statedCrc: number

  constructor(frame: Chunks) {
    this.#pieces = frame.pieces
    this.#piece = frame.pieces[0] ?? new Uint8Array(0)
    this.#pieceView = viewOf(this.#piece)
    this.view = this.#pieceView
    this.#frameRemaining = frame.byteLength
    const position = this.#take(frameCrcBytes)
    this.#statedCrc = this.view.getUint32(position)
    // Restart the CRC, because only the CRC field itself has been read so far, and the checksum excludes that field.
    this.#crc = 0
    this.#crcFrom = this.#within
  }

  /** Returns the kind of the next item. At the end, verifies the CRC and returns undefined. */
  next(): number | undefined {
    if (this.#itemRemaining !== 0) throw damaged('item is longer than its fields')
    if (this.#frameRemaining === 0) {
      this.#hashHeads()
      if (this.#crc !== this.#statedCrc) throw damaged('checksum')
      return undefined
    }
    const position = this.#take(itemHeadBytes)
    const head = this.view.getUint32(position)
    this.#itemRemaining = head & longItemMark
    if (this.#itemRemaining === longItemMark) {
      const lengthPosition = this.#take(longLengthBytes)
      this.#itemRemaining = this.view.getUint32(lengthPosition)
    }
    if (this.#itemRemaining > this.#frameRemaining) throw damaged('item is longer than its frame')
    return head >>> 24
  }

  get itemRemaining(): number {
    return this.#itemRemaining
  }

  /** Consumes `byteLength` bytes of the item's head (its non-payload fields), and returns their position in `view`. */
  head(byteLength: number): number {
    if (byteLength > this.#itemRemaining) throw damaged('item is cut off')
    this.#itemRemaining -= byteLength
    return this.#take(byteLength)
  }

  uint64(position: number): number {
    return readUint64(this.view, position)
  }

  payload(byteLength: number): Chunks {
    if (byteLength > this.#itemRemaining) throw damaged('payload is cut off')
    this.#itemRemaining -= byteLength
    this.#frameRemaining -= byteLength
    this.#hashHeads()
    const pieces = shortList<Uint8Array>()
    let wanted = byteLength
    while (wanted > 0) {
      if (this.#within === this.#piece.byteLength) this.#nextPiece()
      const start = this.#within
      const end = Math.min(start + wanted, this.#piece.byteLength)
      if (end > start) {
        const whole = start === 0 && end === this.#piece.byteLength
        pieces.push(whole ? this.#piece : this.#piece.subarray(start, end))
      }
      wanted -= end - start
      this.#within = end
      this.#crcFrom = end
    }
    return { pieces, byteLength }
  }

  /** Consumes `byteLength` bytes of the frame. Throws if fewer remain. */
  #take(byteLength: number): number {
    if (byteLength > this.#frameRemaining) throw damaged('frame is cut off')
    this.#frameRemaining -= byteLength
    const position = this.#within
    if (position + byteLength <= this.#piece.byteLength) {
      this.#within = position + byteLength
      this.view = this.#pieceView
      return position
    }
    const joined = new Uint8Array(byteLength)
    let filled = 0
    while (filled < byteLength) {
      if (this.#within === this.#piece.byteLength) this.#nextPiece()
      const end = Math.min(this.#within + byteLength - filled, this.#piece.byteLength)
      joined.set(this.#piece.subarray(this.#within, end), filled)
      filled += end - this.#within
      this.#within = end
    }
    this.view = viewOf(joined)
    return 0
  }

  #nextPiece(): void {
    this.#hashHeads()
    this.#index += 1
    const piece = this.#pieces[this.#index]
    if (piece === undefined) throw new Error('pieces are shorter than their length')
    this.#piece = piece
    this.#pieceView = viewOf(piece)
    this.#within = 0
    this.#crcFrom = 0
  }

  #hashHeads(): void {
    if (this.#within > this.#crcFrom) {
      this.#crc = crc32cOfRange(this.#piece, this.#crcFrom, this.#within, this.#crc)
      this.#crcFrom = this.#within
    }
  }
}

export function damaged(what: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_REQUEST', `mesh frame: ${what}`)
}
