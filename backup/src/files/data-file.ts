// Reads the data files of a backup in blocks, and checks their sizes, hashes and chains. Every error names the file.
// A file's SHA-256 is known only after its last block, so a caller must not trust what it has read until the
// generator has ended.
import { createHash } from 'node:crypto'
import type { DiskFile } from '@quorate/node/storage/disk/disk'
import { entryOf, verifyEntry } from '@quorate/node/storage/log/entry-format'
import { EntryScanner } from '@quorate/node/storage/log/entry-scanner'
import type { LogEntry, ShardId } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { QuorateError } from '@quorate/protocol'
import { bucketOf } from './bucket-access.ts'
import { type BackupFolder, DamagedFileError, dataPath, reading } from './layout.ts'
import {
  type BackupShard,
  type DataFile,
  type EntryFile,
  isSameMark,
  shardName,
} from './manifest.ts'
import { trailerBytes } from './trailer.ts'

const blockBytes = 1024 * 1024

/** Lets a bucket download files before they are read. The caller then reads them whole, in this order. */
export function readFilesAhead(from: BackupFolder, files: readonly DataFile[]): void {
  bucketOf(from.disk)?.readAhead(
    files
      .filter(({ location }) => location === undefined)
      .map(({ sha256, sizeBytes }) => ({ path: dataPath(from, sha256), sizeBytes })),
  )
}

/** Yields the state at the shard's log start in pieces. It yields nothing if the log starts at index 0. */
export function* readState(from: BackupFolder, { state }: BackupShard): Generator<Uint8Array> {
  if (state !== undefined) yield* readBlocks(from, state)
}

/** Yields all entries of a shard in order. Their payloads stay valid, because no buffer is reused. */
export function* readEntries(from: BackupFolder, shard: BackupShard): Generator<LogEntry> {
  let before = shard.start
  for (const file of shard.files) {
    yield* readEntryFile(from, before, file)
    before = file.last
  }
}

/** Yields the entries of one file, which must continue the log at `before`. */
export function* readEntryFile(
  from: BackupFolder,
  before: LogMark,
  file: EntryFile,
): Generator<LogEntry> {
  const path = filePath(from, file)
  const scanner = new EntryScanner(0)
  let last = before
  for (const block of readBlocks(from, file)) {
    scanner.feed(block)
    for (let found = scanner.next(); found !== undefined; found = scanner.next()) {
      if (found === 'damaged')
        throw new DamagedFileError(path, `has a damaged entry at byte ${scanner.position}`)
      const entry = entryOf(found.header, found.payload)
      const fault = verifyEntry(last, entry)
      if (fault !== undefined)
        throw new DamagedFileError(path, `has a damaged entry at byte ${found.position} (${fault})`)
      last = markAfter(last, entry)
      yield entry
    }
  }
  if (scanner.position !== file.sizeBytes - trailerBytes || !isSameMark(last, file.last))
    throw new DamagedFileError(path, `does not end with entry ${file.last.index} of its manifest`)
}

/** Yields the content of a data file without its trailer, and then checks the file's SHA-256. */
export function* readBlocks(from: BackupFolder, expected: DataFile): Generator<Uint8Array> {
  const file = openDataFile(from, expected)
  const { path } = file
  try {
    checkSize(file, expected)
    const hash = createHash('sha256')
    const contentBytes = expected.sizeBytes - trailerBytes
    for (let position = 0; position < expected.sizeBytes; position += blockBytes) {
      const block = new Uint8Array(Math.min(blockBytes, expected.sizeBytes - position))
      reading(path, () => file.readSync(block, position))
      hash.update(block)
      // The hash is checked before the last block is yielded, so that no part of a small damaged file is ever decoded.
      const isLast = position + blockBytes >= expected.sizeBytes
      if (isLast && hash.digest('hex') !== expected.sha256)
        throw new DamagedFileError(path, 'does not match its SHA-256')
      if (position < contentBytes) yield block.subarray(0, contentBytes - position)
    }
  } finally {
    file.close()
  }
}

/** Reads the whole file, and throws QUORATE_BACKUP_DAMAGED unless it has the right size and SHA-256. */
export function checkContent(from: BackupFolder, expected: DataFile): void {
  const blocks = readBlocks(from, expected)
  while (!blocks.next().done);
}

/** Throws QUORATE_BACKUP_DAMAGED unless the file exists and has the right size. It does not read the file. */
export function checkPresent(from: BackupFolder, expected: DataFile): void {
  const file = openDataFile(from, expected)
  try {
    checkSize(file, expected)
  } finally {
    file.close()
  }
}

export function filePath(from: BackupFolder, { sha256, location = from }: DataFile): string {
  return dataPath(location, sha256)
}

function openDataFile(from: BackupFolder, file: DataFile): DiskFile {
  const path = filePath(from, file)
  return reading(path, () => (file.location ?? from).disk.openSync(path, 'read'))
}

function checkSize(file: DiskFile, { sizeBytes }: DataFile): void {
  const { path } = file
  const foundBytes = reading(path, () => file.sizeSync())
  if (foundBytes === sizeBytes && sizeBytes >= trailerBytes) return
  const problem = foundBytes < sizeBytes ? 'is truncated' : 'has the wrong size'
  throw new DamagedFileError(path, `${problem}: it has ${foundBytes} of ${sizeBytes} bytes`)
}

/** Throws QUORATE_STORAGE_DAMAGED unless the entries are intact, and continue the log at `before`. */
export function checkContinuation(
  shard: ShardId,
  before: LogMark,
  entries: readonly LogEntry[],
): void {
  for (const [position, entry] of entries.entries()) {
    const fault = verifyEntry(entries[position - 1] ?? before, entry)
    if (fault === undefined) continue
    const detail = `${shardName({ shard })} has an invalid entry (${fault})`
    throw new QuorateError('QUORATE_STORAGE_DAMAGED', detail)
  }
}

/** Returns the position of `entry`, which follows `before`. */
export function markAfter(before: LogMark, entry: LogEntry): LogMark {
  const { index, term, chain, nextOffset, appendTimeMs } = entry
  const endOffset = nextOffset < 0 ? before.endOffset : nextOffset
  return { index, term, chain, endOffset, appendTimeMs }
}
