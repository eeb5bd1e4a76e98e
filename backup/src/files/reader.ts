// Finds the backups in a directory and reads their manifests. A reader takes no lock and writes nothing, so it works
// on a read-only copy and beside a running backup. data-file.ts reads the logs that a manifest lists.
import { createHash } from 'node:crypto'
import { dirname } from 'node:path'
import { DiskError, quorateErrorOf } from '@quorate/node/storage/disk/disk'
import { QuorateError } from '@quorate/protocol'
import { BucketError, bucketOf } from './bucket-access.ts'
import { readCatalog, readWhole } from './catalog.ts'
import {
  type BackupFolder,
  catalogPath,
  DamagedFileError,
  isBackupId,
  manifestPath,
  manifestsName,
  sequenceOf,
} from './layout.ts'
import { type BackupManifest, decodeManifest } from './manifest.ts'

export type { BackupFolder } from './layout.ts'

export interface Backup extends BackupFolder {
  readonly manifest: BackupManifest
  /** The SHA-256 of the manifest file. It identifies the whole backup, because the manifest has the other hashes. */
  readonly sha256: string
}

/** Returns the ids of all backups, oldest first. It includes those whose manifest is damaged or has been lost. */
export function backupIds(from: BackupFolder): string[] {
  const catalog = readCatalog(from)
  const listed = catalog instanceof DamagedFileError ? [] : catalog.backups
  const present = presentIds(from)
  const ids = inOrder([...new Set([...listed, ...present])])
  if (bucketOf(from.disk) === undefined) return ids
  // A slow run can write a catalog with backups that were pruned meanwhile. The newest backup is never among those.
  return [...present, ...ids.slice(ids.indexOf(present.at(-1) ?? '') + 1)]
}

/** Returns the ids of the manifest files that exist, oldest first. */
export function presentIds(from: BackupFolder): string[] {
  return inOrder(namesIn(from, `${from.folder}/${manifestsName}`).filter(isBackupId))
}

/**
 * Opens the backup with this id, or the latest one. If the latest manifest is damaged or missing, it throws
 * QUORATE_BACKUP_DAMAGED instead of choosing an older backup. Throws QUORATE_BACKUP_NOT_FOUND if there is no such backup.
 */
export function openBackup(from: BackupFolder, id?: string): Backup {
  return readBackup(from, chooseBackup(from, id))
}

/** Returns `id` if the directory has that backup, or the latest id if none is given. */
export function chooseBackup(from: BackupFolder, id?: string): string {
  const ids = backupIds(from)
  const latest = ids.at(-1)
  if (latest === undefined) {
    const why = from.disk.existsSync(from.folder) ? 'contains no backup' : 'does not exist'
    const nearby = backupFoldersNear(from).slice(0, 3)
    const hint = nearby.length === 0 ? '' : `; did you mean ${nearby.join(' or ')}?`
    throw new QuorateError('QUORATE_BACKUP_NOT_FOUND', `${from.folder} ${why}${hint}`)
  }
  if (id === undefined || ids.includes(id)) return id ?? latest
  const detail = `${from.folder} has no backup ${JSON.stringify(id)}; its latest is ${latest}`
  throw new QuorateError('QUORATE_BACKUP_NOT_FOUND', detail)
}

/** In a bucket, each look at a directory takes two requests. */
const bucketNeighboursMax = 10

/**
 * Returns the backup directories that lie directly inside a wrong path, or up to two levels above it. People give the
 * parent of a backup directory, append the id of a backup to it, or name a manifest.
 */
function backupFoldersNear({ disk, folder }: BackupFolder): string[] {
  const names = orElse([], () => disk.listSync(folder).sort())
  const inside = (bucketOf(disk) === undefined ? names : names.slice(0, bucketNeighboursMax)).map(
    (name) => `${folder === '/' ? '' : folder}/${name}`,
  )
  return [...new Set([...inside, dirname(folder), dirname(dirname(folder))])].filter((near) =>
    orElse(false, () => near !== folder && disk.existsSync(catalogPath({ disk, folder: near }))),
  )
}

/** Returns `fallback` if the disk or the bucket fails, so that an unreadable neighbour does not hide the real error. */
function orElse<Result>(fallback: Result, read: () => Result): Result {
  try {
    return read()
  } catch (error) {
    if (error instanceof DiskError || error instanceof BucketError) return fallback
    throw error
  }
}

/** Lets a bucket download the manifests of these backups before they are read, in this order. */
export function readManifestsAhead(from: BackupFolder, ids: readonly string[]): void {
  bucketOf(from.disk)?.readAhead(ids.map((id) => ({ path: manifestPath(from, id) })))
}

/** Reads the manifest of a backup. `id` must come from `backupIds`. */
export function readBackup(from: BackupFolder, id: string): Backup {
  const path = manifestPath(from, id)
  const bytes = readWhole(from, path)
  const manifest = decodeManifest(bytes, path)
  if (manifest.id !== id) throw new DamagedFileError(path, `is the manifest of ${manifest.id}`)
  const sha256 = createHash('sha256').update(bytes).digest('hex')
  return { disk: from.disk, folder: from.folder, manifest, sha256 }
}

/** Lists a directory. The list is empty if the directory does not exist, or if the path names a file. */
export function namesIn({ disk }: BackupFolder, path: string): string[] {
  try {
    return disk.listSync(path)
  } catch (error) {
    if (error instanceof DiskError && error.code === 'ENOENT') return []
    throw quorateErrorOf(error)
  }
}

function inOrder(ids: string[]): string[] {
  return ids.sort().sort((one, other) => sequenceOf(one) - sequenceOf(other))
}
