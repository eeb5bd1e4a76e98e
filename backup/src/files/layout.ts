// The names of the files in a backup directory, and the errors that refer to them. The formats are described in
// docs/reference/storage-format.md.

import { type Disk, DiskError, quorateErrorOf } from '@quorate/node/storage/disk/disk'
import { QuorateError } from '@quorate/protocol'

/** The version of the backup format. Every later version of quorate must keep reading each released one. */
export const backupFormatVersion = 1
/** The version of the catalog of a directory that has a journal. All other files keep `backupFormatVersion`. */
export const journalCatalogVersion = 2

/** A backup directory, and the disk that holds it. */
export interface BackupFolder {
  readonly disk: Disk
  readonly folder: string
}

export const catalogName = 'catalog'
export const manifestsName = 'manifests'
export const dataName = 'data'
export const journalName = 'journal'
/** The subdirectory for files that are still being written. Nothing in it belongs to a backup. */
export const temporaryName = 'tmp'

export function catalogPath({ folder }: BackupFolder): string {
  return `${folder}/${catalogName}`
}

export function manifestPath({ folder }: BackupFolder, id: string): string {
  return `${folder}/${manifestsName}/${id}`
}

export function dataPath({ folder }: BackupFolder, sha256: string): string {
  return `${folder}/${dataName}/${sha256}`
}

export function isSha256(name: string): boolean {
  return /^[0-9a-f]{64}$/.test(name)
}

/** Returns true for the name of a subdirectory of the journal, such as `20270131T12`. */
export function isHourName(name: string): boolean {
  return /^\d{8}T\d\d$/.test(name)
}

export function isBackupId(name: string): boolean {
  return /^\d{6,15}-\d{8}T\d{6}Z$/.test(name)
}

/**
 * Returns an id such as `000042-20260131T120000Z`. Backups are ordered by the sequence number and not by the time,
 * because clocks can go back, and a salvaged backup can be dated before the backup that it extends.
 */
export function backupId(sequence: number, timeMs: number): string {
  const time = new Date(timeMs).toISOString().replace(/[-:]|\.\d+/g, '')
  return `${String(sequence).padStart(6, '0')}-${time}`
}

/** Returns the time in an id, which is that of the backup rounded down to a second. */
export function timeOfBackupId(id: string): number {
  return Date.parse(id.replace(/^\d+-(....)(..)(..T..)(..)/, '$1-$2-$3:$4:'))
}

export function sequenceOf(id: string): number {
  return Number.parseInt(id, 10)
}

/** An error about one file of a backup. `problem` completes a sentence that starts with the path. */
export class DamagedFileError extends QuorateError {
  readonly path: string
  readonly problem: string

  constructor(path: string, problem: string, cause?: unknown) {
    super('QUORATE_BACKUP_DAMAGED', `${path} ${problem}`, { cause })
    this.path = path
    this.problem = problem
  }
}

/** Runs a read of one file. A missing or unreadable file is damage, but a lack of rights or descriptors is not. */
export function reading<Result>(path: string, read: () => Result): Result {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof DiskError)) throw error
    if (error.code === 'ENOENT') throw new DamagedFileError(path, 'is missing')
    if (error.code === 'EACCES' || error.code === 'EMFILE') throw quorateErrorOf(error)
    throw new DamagedFileError(path, 'cannot be read', error)
  }
}

/** Runs a change of the directory, and converts the errors of the disk. */
export function writing<Result>(write: () => Result): Result {
  try {
    return write()
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== 'ENOSPC') throw quorateErrorOf(error)
    throw new QuorateError('QUORATE_BACKUP_DISK_FULL', `cannot write ${error.path}`)
  }
}

/** Throws QUORATE_BACKUP_FOREIGN unless `owner`, which a file of the directory names, is this cluster. */
export function checkOwner({ folder }: BackupFolder, owner: string, clusterId: string): void {
  if (owner === clusterId) return
  const detail = `${folder} holds backups of cluster ${owner}, but this is cluster ${clusterId}`
  throw new QuorateError('QUORATE_BACKUP_FOREIGN', detail)
}

export function newerFormat(path: string, found: string, supported: number): QuorateError {
  const detail = `${path} has ${found}, but this version of quorate supports up to ${supported}`
  return new QuorateError('QUORATE_FORMAT_VERSION', detail)
}
