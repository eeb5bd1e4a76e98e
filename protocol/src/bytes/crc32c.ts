// Computes CRC-32C (Castagnoli) over a buffer or `Chunks`. Large inputs use native code. A
// slice-by-8 implementation handles inputs below 200 bytes, where it is faster, and platforms
// without the native binary. Both give the same result, however the bytes are split into pieces.

import { createRequire } from 'node:module'
import type { Chunks } from './chunks.ts'

type Checksum = (bytes: Uint8Array, previous: number) => number

/** Below this many bytes the call into native code costs more than it saves. */
const nativeFromBytes = 200

/** The native implementation; `undefined` where the platform has no binary of it. */
export let nativeCrc32c: Checksum | undefined

useNativeCrc32c(() => createRequire(import.meta.url)('@node-rs/crc32'))

/** Switches to the native module that `load` returns. Returns false, and changes nothing, if the module does not work. */
export function useNativeCrc32c(load: () => { readonly crc32c: Checksum } | undefined): boolean {
  try {
    const native = load()?.crc32c
    if (native?.(new Uint8Array([0x61]), 0) !== 0xc1d04330) return false
    nativeCrc32c = native
    return true
  } catch {
    return false
  }
}

/** The lookup tables of slice-by-8, each with 256 entries. Table k has the CRC of a byte followed by k zero bytes. */
const tables = makeTables()

function makeTables(): Int32Array {
  const polynomial = 0x82f63b78
  const made = new Int32Array(8 * 256)
  for (let byte = 0; byte < 256; byte++) {
    let value = byte
    for (let bit = 0; bit < 8; bit++) value = value & 1 ? (value >>> 1) ^ polynomial : value >>> 1
    made[byte] = value
  }
  for (let index = 256; index < made.length; index++) {
    const before = made[index - 256]!
    made[index] = (before >>> 8) ^ made[before & 0xff]!
  }
  return made
}

export function softwareCrc32c(
  bytes: Uint8Array,
  previous = 0,
  from = 0,
  to: number = bytes.length,
): number {
  let crc = ~previous
  let position = from
  for (const end = to - 7; position < end; position += 8) {
    const low =
      crc ^
      (bytes[position]! |
        (bytes[position + 1]! << 8) |
        (bytes[position + 2]! << 16) |
        (bytes[position + 3]! << 24))
    crc =
      tables[0x700 + (low & 0xff)]! ^
      tables[0x600 + ((low >>> 8) & 0xff)]! ^
      tables[0x500 + ((low >>> 16) & 0xff)]! ^
      tables[0x400 + (low >>> 24)]! ^
      tables[0x300 + bytes[position + 4]!]! ^
      tables[0x200 + bytes[position + 5]!]! ^
      tables[0x100 + bytes[position + 6]!]! ^
      tables[bytes[position + 7]!]!
  }
  for (; position < to; position++) {
    crc = (crc >>> 8) ^ tables[(crc ^ bytes[position]!) & 0xff]!
  }
  return ~crc >>> 0
}

/** Returns the CRC. To continue a checksum, pass the CRC of the preceding bytes as `previous`. */
export function crc32c(bytes: Uint8Array | Chunks, previous = 0): number {
  if (bytes instanceof Uint8Array) return crc32cOfRange(bytes, 0, bytes.length, previous)
  let crc = previous
  for (const piece of bytes.pieces) crc = crc32cOfRange(piece, 0, piece.length, crc)
  return crc
}

/** Returns the CRC of the bytes from `from` up to `to`. It costs less than `crc32c` of a slice. */
export function crc32cBetween({ pieces }: Chunks, from: number, to: number): number {
  let crc = 0
  for (let index = 0, start = 0; start < to && index < pieces.length; index++) {
    const piece = pieces[index]!
    crc = crc32cOfRange(piece, Math.max(from - start, 0), Math.min(to - start, piece.length), crc)
    start += piece.length
  }
  return crc
}

/** Works like `crc32c` for the bytes of one buffer from `from` up to `to`. It creates no view of a short range. */
export function crc32cOfRange(bytes: Uint8Array, from: number, to: number, previous = 0): number {
  if (nativeCrc32c === undefined || to - from < nativeFromBytes)
    return softwareCrc32c(bytes, previous, from, to)
  return nativeCrc32c(to - from === bytes.length ? bytes : bytes.subarray(from, to), previous)
}
