// Parses LZ4 frames. It skips their checksums and content sizes, because the CRC of the batch covers the same bytes.
//
//   data      = 1*( frame / legacy / skippable )                          ; little-endian
//   frame     = magic:uint32 flags:uint8 block-size:uint8 [content-size:uint64] checksum:uint8
//               *block end:uint32(0) [checksum:uint32]
//   legacy    = magic:uint32 *( length:uint32 *sequence )                 ; ends at the next magic
//   skippable = magic:uint32 length:uint32 bytes
//   block     = length:uint32 *sequence [checksum:uint32]                 ; bit 31 of length: not compressed
//   sequence  = token:uint8 *length literals [distance:uint16 *length]    ; the last one has no match

import { type DecoderSteps, isSkippableMagic, type Lz77Cursor } from './cursor.ts'

const frameMagic = 0x184d_2204
const legacyMagic = 0x184c_2102
const legacyBlockBytesMax = 8 * 1024 * 1024
const flag = {
  dictionary: 0x01,
  contentChecksum: 0x04,
  contentSize: 0x08,
  blockChecksums: 0x10,
  independentBlocks: 0x20,
} as const
const matchBytesMin = 4

export function* readLz4(cursor: Lz77Cursor): DecoderSteps {
  let isInLegacyFrame = false
  do {
    const word = cursor.littleEndian(4)
    const isMagic = word === frameMagic || word === legacyMagic || isSkippableMagic(word)
    if (isMagic) isInLegacyFrame = word === legacyMagic
    if (word === frameMagic) yield* readFrame(cursor)
    else if (isSkippableMagic(word)) cursor.skip(cursor.littleEndian(4))
    else if (!isInLegacyFrame) throw new RangeError('the data is not a frame')
    else if (!isMagic) yield* readLegacyBlock(cursor, word)
    if (cursor.endsStep()) yield
  } while (cursor.remaining > 0)
}

function* readLegacyBlock(cursor: Lz77Cursor, inputBytes: number): DecoderSteps {
  cursor.windowStart = cursor.written
  cursor.enterBlock(inputBytes)
  cursor.allow(legacyBlockBytesMax)
  while (!readSequences(cursor)) yield
  cursor.leaveBlock()
}

/** Reads the rest of a frame after its magic. */
function* readFrame(cursor: Lz77Cursor): DecoderSteps {
  const flags = cursor.byte()
  if (flags >> 6 !== 1) throw new RangeError(`the frame has the unknown version ${flags >> 6}`)
  if (flags & flag.dictionary) throw new RangeError('the frame needs a dictionary')
  // Bits 4 to 6 of the next byte encode the maximum decompressed size of a block, up to 4 MiB. Enforcing that size also
  // bounds how long one match can block the event loop, because a match is copied without yielding.
  const blockBytesMax = 256 << (2 * ((cursor.byte() >> 4) & 7))
  cursor.skip(flags & flag.contentSize ? 9 : 1)
  cursor.windowStart = cursor.written
  for (let length = cursor.littleEndian(4); length !== 0; length = cursor.littleEndian(4)) {
    if (flags & flag.independentBlocks) cursor.windowStart = cursor.written
    cursor.enterBlock(length & 0x7fff_ffff)
    cursor.allow(blockBytesMax)
    if (length >>> 31 === 1) cursor.literal(cursor.remaining)
    else while (!readSequences(cursor)) yield
    cursor.leaveBlock()
    if (flags & flag.blockChecksums) cursor.skip(4)
    if (cursor.endsStep()) yield
  }
  if (flags & flag.contentChecksum) cursor.skip(4)
}

/**
 * Decompresses the next part of an LZ4 block. Returns true at the end of the block, or false if the caller should let
 * other work run and then call again.
 */
function readSequences(cursor: Lz77Cursor): boolean {
  while (!cursor.endsStep()) {
    const token = cursor.byte()
    cursor.literal(readLength(cursor, token >> 4))
    if (cursor.remaining === 0) return true
    const distance = cursor.littleEndian(2)
    cursor.match(distance, readLength(cursor, token & 15) + matchBytesMin)
  }
  return false
}

/**
 * Reads the length of a literal or a match, given its four bits from the token. The value 15 means that further bytes
 * are added to it, up to and including the first one below 255.
 */
function readLength(cursor: Lz77Cursor, inToken: number): number {
  if (inToken < 15) return inToken
  for (let length = inToken; ;) {
    const byte = cursor.byte()
    length += byte
    if (byte < 255) return length
  }
}
