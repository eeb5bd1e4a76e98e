// Finds every batch directory in a WAL file at start-up, including those after damage, or says why
// the whole file is unusable. wal-sequence.ts decides what is lost, and wal-format.ts has the
// layout.
import { QuorateError } from '@quorate/protocol'
import { type Disk, DiskError, type DiskFile } from '../disk/disk.ts'
import { readBytesSync } from '../disk/read-bytes.ts'
import type { LogEntry } from '../log/log-entry.ts'
import { type WalIdentity, walPath } from '../log-files/wal-file.ts'
import {
  announcedBlocks,
  announcedNumber,
  type BatchDirectory,
  blockBytes,
  type DirectoryRecord,
  decodeDirectory,
  decodeWalFileHeader,
  isLikeWalFileHeader,
  statedSalt,
} from '../log-files/wal-format.ts'

export interface ScannedFile {
  readonly number: number
  readonly path: string
  readonly file: DiskFile
  readonly sizeBytes: number
  readonly salt: number
  readonly batches: readonly ScannedBatch[]
  /**
   * The position of the first damaged or incomplete batch in this file, if any. It may be a write
   * that a crash has torn.
   */
  readonly tornAt: number | undefined
  /** The position at which the file was truncated, if it is shorter than it should be. */
  readonly cutAt: number | undefined
  /**
   * False if the file's header is damaged. `salt` then comes from the first batch, and `sizeBytes`
   * from the file's length.
   */
  readonly isHeaderRead: boolean
}

export interface ScannedBatch {
  readonly directory: BatchDirectory
  readonly position: number
}

/** A file in the manifest that is missing, unreadable or not the expected file. */
export interface LostFile {
  readonly number: number
  readonly path: string
  readonly reason: string
}

/** Reads the header and the batch directories of one file. Throws QUORATE_FORMAT_VERSION. */
export function scanWalFileSync(
  disk: Disk,
  folder: string,
  number: number,
  identity: WalIdentity,
  mode: 'read' | 'write',
): ScannedFile | LostFile {
  const path = walPath(folder, number)
  const lost = (reason: string): LostFile => ({ number, path, reason })
  if (!disk.existsSync(path)) return lost('the file is missing')
  const file = openOrUndefined(disk, path, mode)
  if (file === undefined) return lost('it cannot be opened')
  const header = readConfirmed(() => readHeader(file, number, identity))
  if (typeof header === 'string') {
    file.close()
    return lost(header)
  }
  const { sizeBytes, salt, isHeaderRead } = header
  const size = file.sizeSync()
  const { isBeyond, ...found } = scanBatches(file, number, sizeBytes, salt)
  // Without a header, the intended size is unknown. If the batches reach the end of the file,
  // assume that it was truncated.
  const isCut = isHeaderRead ? size < sizeBytes : isBeyond
  const cutAt = isCut ? Math.min(size, sizeBytes) : undefined
  return { number, path, file, sizeBytes, salt, cutAt, isHeaderRead, ...found }
}

/**
 * Repeats a read once if it returns the reason for a failure. A device can return wrong bytes from an intact file, and
 * an acknowledged last batch would then be dropped as a torn write.
 */
function readConfirmed<Result extends object | string>(read: () => Result): Result {
  const result = read()
  return typeof result === 'string' ? read() : result
}

function openOrUndefined(disk: Disk, path: string, mode: 'read' | 'write'): DiskFile | undefined {
  try {
    return disk.openSync(path, mode)
  } catch (error) {
    if (error instanceof DiskError && error.code === 'EIO') return undefined
    throw error
  }
}

/**
 * Returns true if a WAL file with a damaged but recognisable header has never been written to: the
 * block after the header is zeros, or is left from before the file was recycled. The caller must
 * check that this block exists, because a file without it was truncated and may have lost batches.
 */
function isUnused(blocks: Uint8Array, number: number): boolean {
  if (!isLikeWalFileHeader(blocks, number)) return false
  const first = blocks.subarray(blockBytes)
  const other = announcedNumber(first)
  return other === undefined ? first.every((byte) => byte === 0) : other < number
}

interface FoundHeader {
  readonly sizeBytes: number
  readonly salt: number
  readonly isHeaderRead: boolean
}

/** Returns the file's properties, or the reason why the whole file is unusable. */
function readHeader(file: DiskFile, number: number, identity: WalIdentity): FoundHeader | string {
  const blocks = new Uint8Array(2 * blockBytes)
  const isFirstThere = readBytesSync(file, blocks, 0) === blocks.byteLength
  const header = decodeWalFileHeader(blocks)
  if (header === 'version') throw new QuorateError('QUORATE_FORMAT_VERSION', file.path)
  if (header === undefined) {
    // The header is damaged, so take the salt from the first batch, provided that its CRC matches.
    // A client cannot forge that batch, because client data is never stored at that position.
    const salt = statedSalt(blocks.subarray(blockBytes))
    const sizeBytes = Math.floor(file.sizeSync() / blockBytes) * blockBytes
    const first = readDirectory(file, number, sizeBytes, salt, blockBytes)
    // `blocks` may come from a misdirected read, so the file counts as unused only if the second read agrees. With a
    // wrong salt, all its batches would be dropped as one torn write.
    const isEmpty = first === 'none' && isFirstThere && isUnused(blocks, number)
    const isKnown = typeof first === 'object' || isEmpty
    return isKnown ? { sizeBytes, salt, isHeaderRead: false } : 'its header is not readable'
  }
  const { clusterId, incarnation } = identity
  if (header.clusterId !== clusterId || header.incarnation !== incarnation) {
    return 'it belongs to another node'
  }
  if (header.fileNumber !== number) return `its header has the file number ${header.fileNumber}`
  return { sizeBytes: header.sizeBytes, salt: header.salt, isHeaderRead: true }
}

function scanBatches(
  file: DiskFile,
  number: number,
  sizeBytes: number,
  salt: number,
): {
  batches: ScannedBatch[]
  tornAt: number | undefined
  /** True if a batch reaches or passes the end of the file, so that more may have followed. */
  isBeyond: boolean
} {
  const batches: ScannedBatch[] = []
  let tornAt: number | undefined
  let isBeyond = false
  let position = blockBytes
  /**
   * True once the scan has passed damage. From then on the scan also searches inside payloads,
   * because a misdirected write may have put one batch over another.
   */
  let isAstray = false
  while (position < sizeBytes) {
    const directory = readConfirmed(() => readDirectory(file, number, sizeBytes, salt, position))
    if (typeof directory === 'object') {
      batches.push({ directory, position })
      position += isAstray ? directory.directoryBytes : directory.sizeBytes
      if (!isAstray) continue
    }
    if (directory === 'torn' || directory === 'beyond') tornAt ??= position
    if (directory === 'beyond') isBeyond = true
    // Search the remaining blocks, because a later batch may start at any of them.
    const from = typeof directory === 'object' ? position : position + blockBytes
    const later = findLater(file, number, sizeBytes, salt, from)
    if (later === undefined) break
    position = later
    isAstray = true
  }
  if (position >= sizeBytes) isBeyond = true
  // Sort by batch number, because a misdirected write may have put a batch in the wrong place.
  batches.sort((one, other) => one.directory.batchNumber - other.directory.batchNumber)
  return { batches, tornAt, isBeyond }
}

/** The number of blocks in each read while searching for a later batch. */
const searchBlocks = 256

function findLater(
  file: DiskFile,
  number: number,
  sizeBytes: number,
  salt: number,
  from: number,
): number | undefined {
  const window = new Uint8Array(searchBlocks * blockBytes)
  for (let start = from; start < sizeBytes; start += window.byteLength) {
    const read = readBytesSync(file, window, start)
    for (let at = 0; at + blockBytes <= read; at += blockBytes) {
      if (announcedBlocks(window.subarray(at, at + blockBytes), number) === undefined) continue
      const position = start + at
      const directory = readDirectory(file, number, sizeBytes, salt, position)
      if (typeof directory === 'object') return position
    }
  }
  return undefined
}

/**
 * Reads the batch directory at a position. Returns `none` if no directory belonging to this WAL
 * file starts there, `torn` if the directory is damaged, and `beyond` if its batch extends past the
 * end of the file.
 */
function readDirectory(
  file: DiskFile,
  number: number,
  sizeBytes: number,
  salt: number,
  position: number,
): BatchDirectory | 'none' | 'torn' | 'beyond' {
  const first = new Uint8Array(blockBytes)
  readBytesSync(file, first, position)
  const blocks = announcedBlocks(first, number)
  if (blocks === undefined) return 'none'
  const bytes = new Uint8Array(blocks * blockBytes)
  if (readBytesSync(file, bytes, position) < bytes.byteLength) return 'beyond'
  const directory = decodeDirectory(bytes, number, salt)
  if (directory === undefined) return 'torn'
  return position + directory.sizeBytes > sizeBytes ? 'beyond' : directory
}

/** A directory record with its entries, if it has any. Unreadable ones are marked as missing. */
export interface WalRecord {
  readonly fileNumber: number
  readonly record: DirectoryRecord
  readonly entries: readonly LogEntry[]
  /**
   * The position of each entry in the file. For an unreadable entry, it is the position at which
   * the entry or its placeholder was written. For a readable entry of a reference, it is `inSegment`.
   */
  readonly positions: readonly number[]
}
