// Parses snappy in both forms that Kafka producers write. librdkafka and franz-go write one raw block. The Java client
// and kafka-python write the framing of the xerial snappy-java library.
//
//   xerial  = magic version:int32 compatible-version:int32 *( length:int32 block )   ; big-endian, may be repeated
//   block   = plain-length:uvarint *element
//   element = a tag byte, whose bits 0-1 select a literal, or a match with a distance of 11, 16 or 32 bits

import type { DecoderSteps, Lz77Cursor } from './cursor.ts'

/**
 * The first bytes of the xerial framing. They cannot be confused with a raw block, where they would encode a match
 * before there is any output to repeat.
 */
const xerialMagic = [0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0x00]
const xerialHeaderBytes = 16

export function* readSnappy(cursor: Lz77Cursor): DecoderSteps {
  if (!cursor.startsWith(xerialMagic)) yield* readBlock(cursor, cursor.remaining)
  while (cursor.remaining > 0) {
    if (cursor.startsWith(xerialMagic)) cursor.skip(xerialHeaderBytes)
    else yield* readBlock(cursor, readBlockLength(cursor))
    if (cursor.endsStep()) yield
  }
}

function readBlockLength(cursor: Lz77Cursor): number {
  let length = 0
  for (let at = 0; at < 4; at += 1) length = 256 * length + cursor.byte()
  return length
}

function* readBlock(cursor: Lz77Cursor, inputBytes: number): DecoderSteps {
  cursor.enterBlock(inputBytes)
  const plainBytes = readPlainLength(cursor)
  cursor.allow(plainBytes)
  cursor.windowStart = cursor.written
  while (!readElements(cursor)) yield
  if (cursor.written - cursor.windowStart < plainBytes)
    throw new RangeError('a block is shorter than it says')
  cursor.leaveBlock()
}

function readPlainLength(cursor: Lz77Cursor): number {
  for (let length = 0, scale = 1; scale < 2 ** 32; scale *= 0x80) {
    const byte = cursor.byte()
    length += (byte & 0x7f) * scale
    if (byte < 0x80) return length
  }
  throw new RangeError('the length of a block has more than five bytes')
}

/**
 * Decompresses the next part of a Snappy block. Returns true at the end of the block, or false if the caller should let
 * other work run and then call again.
 */
function readElements(cursor: Lz77Cursor): boolean {
  while (cursor.remaining > 0) {
    if (cursor.endsStep()) return false
    const tag = cursor.byte()
    const kind = tag & 3
    const size = tag >> 2
    // The sizes 60 to 63 of a literal mean that its real size follows in one to four bytes.
    if (kind === 0) cursor.literal((size < 60 ? size : cursor.littleEndian(size - 59)) + 1)
    else if (kind === 1) cursor.match(((size >> 3) << 8) | cursor.byte(), (size & 7) + 4)
    else cursor.match(cursor.littleEndian(kind === 2 ? 2 : 4), size + 1)
  }
  return true
}
