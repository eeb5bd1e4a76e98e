// The CRC of each block of a run of bytes that passes by in pieces of any size. Checkpoints
// (checkpoint.ts) and snapshots keep such a list in their headers.
import { crc32c } from '@quorate/protocol'

export class BlockCrcs {
  readonly #blockBytes: number
  /** The last one is of a block that may not be full. */
  readonly values: number[] = []
  byteLength = 0

  constructor(blockBytes: number) {
    this.#blockBytes = blockBytes
  }

  add(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.byteLength; ) {
      const filled = this.byteLength % this.#blockBytes
      const piece = bytes.subarray(at, at + this.#blockBytes - filled)
      this.values.push(crc32c(piece, filled === 0 ? 0 : this.values.pop()))
      this.byteLength += piece.byteLength
      at += piece.byteLength
    }
  }

  /** Whether what has passed is what a header says. */
  match(byteLength: number, crcOf: (block: number) => number): boolean {
    return this.byteLength === byteLength && this.values.every((crc, at) => crc === crcOf(at))
  }
}
