// The checked text format for small files such as the identity and the manifest. A file is one line
// of JSON, followed by the CRC-32C of that line as 8 hex digits, so people can read it and damage
// is detected.

import { crc32c } from '@quorate/protocol'
import { Mismatch, matches, readValue, type Schema, s } from '@quorate/protocol/private'
import { type Disk, folderOf } from '../disk/disk.ts'
import { readBytesSync } from '../disk/read-bytes.ts'
import { formatVersion } from './layout.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true })

export function encodeCheckedText(value: unknown): Uint8Array {
  const line = `${JSON.stringify(value)}\n`
  const crc = crc32c(encoder.encode(line)).toString(16).padStart(8, '0')
  return encoder.encode(`${line}${crc}\n`)
}

/** Returns the JSON value, or undefined if the bytes are not valid checked text. */
export function decodeCheckedText(bytes: Uint8Array): unknown {
  const trailerBytes = 9
  const lineBytes = bytes.byteLength - trailerBytes
  if (lineBytes < 1) return undefined
  const line = bytes.subarray(0, lineBytes)
  try {
    const trailer = decoder.decode(bytes.subarray(lineBytes))
    if (trailer !== `${crc32c(line).toString(16).padStart(8, '0')}\n`) return undefined
    return JSON.parse(decoder.decode(line))
  } catch {
    return undefined
  }
}

/**
 * Decodes a checksummed JSON file and returns its fields. Returns undefined if it is missing or damaged, has another
 * `magic` or `formatVersion`, or does not match the schema.
 */
export function checkedFields<Value>(
  bytes: Uint8Array | undefined,
  magic: string,
  schema: Schema<Value>,
): Value | undefined {
  const found = bytes && decodeCheckedText(bytes)
  const header = s.inline({ magic: s.oneOf(magic), formatVersion: s.oneOf(formatVersion) })
  const fields = matches(header, found) ? readValue(schema, found) : undefined
  return fields instanceof Mismatch ? undefined : fields
}

/** Reads a whole file, or returns undefined if it is missing. Unreadable bytes become zeros. */
export function readFileSync(disk: Disk, path: string): Uint8Array | undefined {
  if (!disk.existsSync(path)) return undefined
  const file = disk.openSync(path, 'read')
  try {
    const bytes = new Uint8Array(file.sizeSync())
    return bytes.subarray(0, readBytesSync(file, bytes, 0))
  } finally {
    file.close()
  }
}

/**
 * Like `readFileSync`, but reads the file again if it fails to decode, because reading an intact
 * file can occasionally return wrong data. Otherwise one bad read of each copy would prevent the
 * node from starting.
 */
export function readCheckedFileSync(disk: Disk, path: string): Uint8Array | undefined {
  const bytes = readFileSync(disk, path)
  if (bytes === undefined || decodeCheckedText(bytes) !== undefined) return bytes
  return readFileSync(disk, path)
}

/** Creates a file with this content and syncs it. The caller must sync the directory. */
export function writeNewFileSync(disk: Disk, path: string, bytes: Uint8Array): void {
  const file = disk.openSync(path, 'create')
  try {
    file.writeSync(bytes, 0)
    file.syncSync()
  } finally {
    file.close()
  }
}

/** Replaces the file so that either the old or the new content is found after a crash. */
export function replaceFileSync(disk: Disk, path: string, bytes: Uint8Array): void {
  const temporary = `${path}.tmp`
  if (disk.existsSync(temporary)) disk.removeSync(temporary)
  writeNewFileSync(disk, temporary, bytes)
  disk.renameSync(temporary, path)
  disk.syncFolderSync(folderOf(path))
}
