// Packs the items for one peer and channel into frames. Item heads (the fields other than the
// payload) are written into a buffer that several frames share (the slab), and payloads are passed
// by reference. raft-codec.ts and call-codec.ts encode the items. peer-link.ts sends each frame as
// one NATS message, and the peer reads it with frame-reader.ts.
//
//   frame = crc uint32 | item+                     at most max_payload of the peer
//   item  = kind uint8 | length uint24 | body      length of the body; an item never spans frames
//         | kind uint8 | 0xffffff | length uint32 | body      for a longer body, which has a large batch
//   body  = head and payloads as the kind says     crc: CRC-32C of all but the payloads, in order
import { type Chunks, viewOf, writeUint64 } from '@quorate/protocol'
import { crc32cOfRange, shortList } from '@quorate/protocol/private'

export const frameCrcBytes = 4
export const itemHeadBytes = 4
/** The value of an item's 24-bit length field which says that the real length follows in 32 bits. */
export const longItemMark = 0xff_ffff
export const longLengthBytes = 4

/** Returns the size that an item with this body has in a frame. */
export function itemBytes(bodyBytes: number): number {
  return itemHeadBytes + (bodyBytes >= longItemMark ? longLengthBytes : 0) + bodyBytes
}

/**
 * Payload pieces below this size are copied into the slab, which costs less than adding another
 * buffer to the vectored write.
 */
const copyBelowBytes = 512
const slabBytes = 16 * 1024

export class FrameWriter {
  /** A view of `#slab`. Callers write an item's non-payload fields through it, at the position that `head` returns. */
  view: DataView
  #slab: Uint8Array
  /** The next free position in the `#slab` buffer. The bytes before it may not have been sent yet. */
  #position = 0
  /** The position of the first byte of the slab that is not yet in `#pieces`. */
  #runStart = 0
  /**
   * The slab position of the first non-payload byte that is not yet included in `#crc`. Invariant:
   * `#crcFrom >= #runStart`.
   */
  #crcFrom = 0
  #crc = 0
  #pieces = shortList<Uint8Array>()
  /** The size of the current frame, or 0 between frames. */
  #frameBytes = 0
  #items = 0
  /** The view into which `finish` writes the frame's CRC. */
  #crcView: DataView
  #crcPosition = 0

  constructor() {
    this.#slab = new Uint8Array(slabBytes)
    this.view = viewOf(this.#slab)
    this.#crcView = this.view
  }

  /** The size of the current frame including its CRC, or 0 if there is none. */
  get byteLength(): number {
    return this.#frameBytes
  }

  get items(): number {
    return this.#items
  }

  /** Returns the size that the frame would have with one more item of this body size. */
  sizeWith(bodyBytes: number): number {
    return Math.max(this.#frameBytes, frameCrcBytes) + itemBytes(bodyBytes)
  }

  /** Starts an item. The caller must then add exactly `bodyBytes` bytes with `head()` and `payload()`. */
  begin(kind: number, bodyBytes: number): void {
    if (this.#frameBytes === 0) {
      this.#crcPosition = this.#reserve(frameCrcBytes)
      this.#crcView = this.view
      this.#crcFrom = this.#position
      this.#crc = 0
    }
    // Reserve before reading `this.view`, because reserving may switch to a new slab.
    const position = this.#reserve(itemBytes(bodyBytes) - bodyBytes)
    this.view.setUint32(position, kind * 0x100_0000 + Math.min(bodyBytes, longItemMark))
    if (bodyBytes >= longItemMark) this.view.setUint32(position + itemHeadBytes, bodyBytes)
    this.#items += 1
  }

  /**
   * Reserves `byteLength` bytes for the item's head (its fields other than the payload), and
   * returns their position in `view`.
   */
  head(byteLength: number): number {
    return this.#reserve(byteLength)
  }

  /** The buffer that `view` covers. Like `view`, it may change with each call of `head`. */
  get bytes(): Uint8Array {
    return this.#slab
  }

  uint64(position: number, value: number): void {
    writeUint64(this.view, position, value)
  }

  /**
   * Adds a payload. Its small pieces are copied, and large ones are passed by reference. The
   * frame's CRC does not cover payloads, because log entries and snapshots have their own
   * checksums.
   */
  payload(bytes: Chunks): void {
    if (bytes.byteLength === 0) return
    this.#hashHeads()
    for (const piece of bytes.pieces) {
      if (piece.byteLength < copyBelowBytes) {
        const position = this.#reservePayload(piece.byteLength)
        this.#slab.set(piece, position)
      } else {
        this.#closeRun()
        this.#pieces.push(piece)
        this.#frameBytes += piece.byteLength
      }
    }
    this.#crcFrom = this.#position
  }

  /** Returns the current frame. The next item starts a new one. */
  finish(): Chunks {
    if (this.#frameBytes === 0) throw new Error('there is no frame to finish')
    this.#hashHeads()
    this.#closeRun()
    this.#crcView.setUint32(this.#crcPosition, this.#crc)
    const frame = { pieces: this.#pieces, byteLength: this.#frameBytes }
    this.#pieces = shortList()
    this.#frameBytes = 0
    this.#items = 0
    return frame
  }

  #reserve(byteLength: number): number {
    if (this.#position + byteLength > this.#slab.byteLength) {
      if (this.#frameBytes > 0) this.#hashHeads()
      this.#newSlab(byteLength)
    }
    return this.#advance(byteLength)
  }

  #reservePayload(byteLength: number): number {
    if (this.#position + byteLength > this.#slab.byteLength) this.#newSlab(byteLength)
    return this.#advance(byteLength)
  }

  #advance(byteLength: number): number {
    const position = this.#position
    this.#position = position + byteLength
    this.#frameBytes += byteLength
    return position
  }

  #newSlab(byteLength: number): void {
    this.#closeRun()
    this.#slab = new Uint8Array(Math.max(slabBytes, byteLength))
    this.view = viewOf(this.#slab)
    this.#position = 0
    this.#runStart = 0
    this.#crcFrom = 0
  }

  #closeRun(): void {
    if (this.#position > this.#runStart) {
      this.#pieces.push(this.#slab.subarray(this.#runStart, this.#position))
      this.#runStart = this.#position
    }
  }

  #hashHeads(): void {
    if (this.#position > this.#crcFrom) {
      this.#crc = crc32cOfRange(this.#slab, this.#crcFrom, this.#position, this.#crc)
      this.#crcFrom = this.#position
    }
  }
}
