// Maps the 128-bit hash of an idempotency key to 32 bits for key-index.ts. Clients compute those 128 bits themselves, so
// a fixed mapping would let one client put all its keys into one bucket and slow down the node. This is simple
// tabulation hashing with tables that each process draws at random. Any two keys then share a bucket with a probability
// of about one in the number of buckets, however they were chosen. The tables affect only where a key is indexed, and
// never a result, an order or a size, so replicas and simulations stay deterministic.
import { randomFillSync } from 'node:crypto'
import { outOfBounds } from '../../observe/invariants.ts'

const tables = randomFillSync(new Int32Array(16 * 256))

/** Hashes the four words that start at `at`. */
export function bucketHash(words: Int32Array, at: number): number {
  let hash = 0
  for (let word = 0; word < 4; word += 1) {
    const value = words[at + word] ?? outOfBounds()
    const first = 1024 * word
    hash ^=
      (tables[first + (value & 0xff)] ?? outOfBounds()) ^
      (tables[first + 256 + ((value >>> 8) & 0xff)] ?? outOfBounds()) ^
      (tables[first + 512 + ((value >>> 16) & 0xff)] ?? outOfBounds()) ^
      (tables[first + 768 + (value >>> 24)] ?? outOfBounds())
  }
  return hash
}
