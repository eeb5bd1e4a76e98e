// The values of the soak test's records. A value is ASCII text, and has the form `CHECKSUM ID FILLER`, so a reader can
// tell which record it has received and whether any byte has changed. python/ledger.py reads the same form.
import { randomBytes } from 'node:crypto'
import { crc32 } from 'node:zlib'

const checksumLength = 8
const checksumOf = (rest: string): string => crc32(rest).toString(16).padStart(checksumLength, '0')

export function valueFor(id: number, sizeBytes: number): string {
  const rest = ` ${id} ${randomBytes(Math.ceil(0.75 * sizeBytes)).toString('base64')}`
  return checksumOf(rest) + rest
}

/** Returns the id in a value, which is 0 if it has none. */
export function readValue(value: string): { id: number; isIntact: boolean } {
  const rest = value.slice(checksumLength)
  return { id: Number.parseInt(rest, 10) || 0, isIntact: value.startsWith(checksumOf(rest)) }
}
