// Formats 32-bit words as hexadecimal digits. It uses a table, because `toString(16)` divides in floating point from
// 2^31 on, which is slow.

const digits = Array.from({ length: 256 }, (_none, byte) => byte.toString(16).padStart(2, '0'))

/** Returns the low 32 bits of an integer as eight lowercase digits. */
export function hex32(word: number): string {
  const high = digits[word >>> 24]! + digits[(word >>> 16) & 0xff]!
  return high + digits[(word >>> 8) & 0xff]! + digits[word & 0xff]!
}
