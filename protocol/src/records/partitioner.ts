// Maps a key to a partition with Kafka's murmur2 hash, so that Kafka and quorate producers choose
// the same partition for the same key. For records without a key, the producer picks a partition
// per batch.

import { utf8Bytes } from '../bytes/utf8.ts'

const seed = 0x9747b28c
const multiplier = 0x5bd1e995

/** Kafka's `Utils.murmur2`, as a signed 32-bit integer. */
export function murmur2(bytes: Uint8Array): number {
  return murmur2Between(bytes, 0, bytes.length)
}

export function murmur2Between(bytes: Uint8Array, from: number, to: number): number {
  const length = to - from
  let hash = seed ^ length
  const whole = from + (length & ~3)
  for (let position = from; position < whole; position += 4) {
    let word =
      bytes[position]! |
      (bytes[position + 1]! << 8) |
      (bytes[position + 2]! << 16) |
      (bytes[position + 3]! << 24)
    word = Math.imul(word, multiplier)
    word ^= word >>> 24
    hash = Math.imul(hash, multiplier) ^ Math.imul(word, multiplier)
  }
  const rest = to - whole
  if (rest === 3) hash ^= bytes[whole + 2]! << 16
  if (rest >= 2) hash ^= bytes[whole + 1]! << 8
  if (rest >= 1) hash = Math.imul(hash ^ bytes[whole]!, multiplier)
  hash ^= hash >>> 13
  hash = Math.imul(hash, multiplier)
  return hash ^ (hash >>> 15)
}

/** Returns the partition for a key. `partitions` must be at least 1. Strings are hashed as UTF-8. */
export function partitionForKey(key: Uint8Array | string, partitions: number): number {
  const bytes = typeof key === 'string' ? utf8Bytes(key) : key
  return (murmur2(bytes) & 0x7fff_ffff) % partitions
}
