// Splits zstd data into its frames (RFC 8878). The data may have any number of frames, but Node.js decompresses only
// the first one, and ignores the rest.
//
//   data      = 1*( frame / skippable )                                     ; little-endian
//   skippable = magic:uint32 length:uint32 bytes
//   frame     = magic:uint32 descriptor:uint8 [window:uint8] [dictionary-id] [content-size] 1*block [checksum:uint32]
//   block     = header:uint24 bytes                   ; bit 0: last block, bits 1-2: type, the other bits: size

import { isSkippableMagic, Lz77Cursor } from './lz77/cursor.ts'

const frameMagic = 0xfd2f_b528
const singleSegmentFlag = 0x20
const checksumFlag = 0x04
/** A block of this type repeats one byte, so its size is that of its result. */
const repeatingBlock = 1
const windowPosition = 5
/** The window descriptor for 64 MiB, which is `maxDecompressedBytes`. No match can reach further back than that. */
const windowMax = (26 - 10) << 3

/**
 * Returns the frames that have content. Throws a RangeError if one is cut off. It ignores bytes that follow a frame
 * and begin no other, because released versions have stored and delivered such batches. It then returns their number.
 */
export function* zstdFrames(bytes: Uint8Array): Generator<Uint8Array, number> {
  const cursor = new Lz77Cursor(bytes, 0)
  do {
    const from = cursor.position
    const magic = cursor.remaining < 4 ? 0 : cursor.littleEndian(4)
    if (isSkippableMagic(magic)) cursor.skip(cursor.littleEndian(4))
    else if (magic === frameMagic) {
      const hasWindow = skipFrame(cursor)
      const frame = bytes.subarray(from, cursor.position)
      yield hasWindow ? withUsableWindow(frame) : frame
    } else if (from === 0) throw new RangeError('the data is not a frame')
    else return bytes.length - from
  } while (cursor.remaining > 0)
  return 0
}

/** Moves the cursor from the end of a frame's magic to the end of the frame. Returns true if it names a window size. */
function skipFrame(cursor: Lz77Cursor): boolean {
  const descriptor = cursor.byte()
  const hasWindow = (descriptor & singleSegmentFlag) === 0
  const sizeFlag = descriptor >> 6
  const sizeBytes = sizeFlag === 0 && hasWindow ? 0 : 1 << sizeFlag
  const dictionaryBytes = (1 << (descriptor & 3)) >> 1
  cursor.skip(Number(hasWindow) + dictionaryBytes + sizeBytes)
  for (let isLast = false; !isLast;) {
    const header = cursor.littleEndian(3)
    isLast = (header & 1) === 1
    cursor.skip(((header >> 1) & 3) === repeatingBlock ? 1 : header >> 3)
  }
  if (descriptor & checksumFlag) cursor.skip(4)
  return hasWindow
}

/** Lowers a window size that the decoder would refuse or allocate in vain. The checksum does not cover it. */
function withUsableWindow(frame: Uint8Array): Uint8Array {
  if (frame[windowPosition]! <= windowMax) return frame
  const copy = new Uint8Array(frame)
  copy[windowPosition] = windowMax
  return copy
}
