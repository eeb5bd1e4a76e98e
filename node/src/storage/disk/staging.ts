// The staging buffers for direct IO, which bypasses the page cache. The kernel accepts a direct
// write only if its memory, its position and its length are aligned, so disk.io.ts first copies the
// pieces into one of these buffers. That replaces the kernel's copy into newly allocated pages.
import { sizeOfPieces } from './gather.ts'

/** The alignment that direct IO needs on common devices and file systems. */
const alignmentBytes = 4096
const mebibyte = 1024 * 1024
/**
 * The sizes of the buffers, in increasing order: one for the WAL, and one for each concurrent move to a segment. A
 * buffer uses memory only as far as it has been filled.
 */
const bufferSizes = [64 * 1024, 2 * mebibyte, 2 * mebibyte]

export class StagingBuffer {
  readonly bytes: Uint8Array
  /** The length of the staged write. It is 0 while the buffer is free. */
  usedBytes = 0

  constructor(sizeBytes: number) {
    // V8 maps whole pages for a resizable buffer, so it is aligned. An ordinary one comes from malloc and is not.
    const memory = new ArrayBuffer(sizeBytes, { maxByteLength: sizeBytes })
    this.bytes = new Uint8Array(memory, 0, sizeBytes)
  }

  release(): void {
    this.usedBytes = 0
  }
}

export class StagingPool {
  #buffers: readonly StagingBuffer[] | undefined
  #isDisabled = false

  /** Makes every later `stage` fail. Call it when the file system has refused direct IO. */
  disable(): void {
    this.#isDisabled = true
  }

  /**
   * Copies the pieces into a buffer, which the caller must release. Returns undefined if the write is not aligned, or
   * if no free buffer is large enough.
   */
  stage(pieces: readonly Uint8Array[], position: number): StagingBuffer | undefined {
    if (this.#isDisabled || position % alignmentBytes !== 0) return undefined
    const sizeBytes = sizeOfPieces(pieces)
    if (sizeBytes === 0 || sizeBytes % alignmentBytes !== 0) return undefined
    this.#buffers ??= bufferSizes.map((size) => new StagingBuffer(size))
    for (const buffer of this.#buffers) {
      if (buffer.usedBytes > 0 || buffer.bytes.length < sizeBytes) continue
      for (const piece of pieces) {
        buffer.bytes.set(piece, buffer.usedBytes)
        buffer.usedBytes += piece.length
      }
      return buffer
    }
    return undefined
  }
}
