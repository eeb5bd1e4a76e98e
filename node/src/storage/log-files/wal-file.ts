// Tracks one WAL file: its number, the position of the next batch, and how many entries still need
// it. This file also creates WAL files at start-up, while wal-pool.ts creates them in a running
// node. wal-pool.ts releases a file once `liveEntries` and `readers` are zero and no older file is
// left.
import type { Disk, DiskFile } from '../disk/disk.ts'
import { blockBytes, encodeWalFileHeader } from './wal-format.ts'

/**
 * The size of the largest batch that bypasses the page cache. Larger ones reach the disk sooner through the cache,
 * whose pages a recycled file already has, and their entries are more likely to be read back.
 */
const directBatchBytesMax = 4 * blockBytes

export class WalFile {
  readonly number: number
  readonly path: string
  readonly file: DiskFile
  readonly sizeBytes: number
  readonly salt: number
  /** Where the next batch begins. */
  position = blockBytes
  /** The number and total size of the log entries, of all shards, that must still be kept in this file. */
  liveEntries = 0
  liveBytes = 0
  /** The number of reads in progress. The file must not be recycled until they finish. */
  readers = 0

  constructor(number: number, path: string, file: DiskFile, sizeBytes: number, salt: number) {
    this.number = number
    this.path = path
    this.file = file
    this.sizeBytes = sizeBytes
    this.salt = salt
    file.bypassCache?.(directBatchBytesMax)
  }

  changeLive(entries: number, bytes: number): void {
    this.liveEntries += entries
    this.liveBytes += bytes
  }

  get remainingBytes(): number {
    return this.sizeBytes - this.position
  }
}

export function walFolder(folder: string): string {
  return `${folder}/wal`
}

export function walPath(folder: string, number: number): string {
  return `${walFolder(folder)}/wal-${String(number).padStart(10, '0')}`
}

/** Returns the number in the name of a WAL file, or undefined for any other name. */
export function walNumberOf(name: string): number | undefined {
  const match = /^wal-(\d{10})$/.exec(name)
  return match === null ? undefined : Number(match[1])
}

export interface WalIdentity {
  readonly clusterId: string
  readonly incarnation: string
}

/** The size of each background write that fills a new file with zeros. */
export const fillPieceBytes = 256 * 1024

/** Creates a zero-filled, synced file at start-up. The caller must sync the directory. */
export function createWalFileSync(
  disk: Disk,
  folder: string,
  number: number,
  sizeBytes: number,
  salt: number,
  identity: WalIdentity,
): WalFile {
  const path = walPath(folder, number)
  const file = disk.openSync(path, 'create')
  const zeros = new Uint8Array(Math.min(1024 * 1024, sizeBytes))
  try {
    file.writeSync(encodeWalFileHeader({ fileNumber: number, sizeBytes, salt, ...identity }), 0)
    for (let position = blockBytes; position < sizeBytes; position += zeros.byteLength) {
      file.writeSync(zeros.subarray(0, Math.min(zeros.byteLength, sizeBytes - position)), position)
    }
    file.syncSync()
  } catch (error) {
    file.close()
    disk.removeSync(path)
    throw error
  }
  return new WalFile(number, path, file, sizeBytes, salt)
}
