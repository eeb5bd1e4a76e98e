// Opens the backup directory that a command's argument names, which is a path or an s3:// URL. All backup commands get their `Disk` here.
import { existsSync, realpathSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { isBucketUrl, parseBucketUrl } from '@quorate/backup/bucket/bucket-url'
import type { BackupFolder } from '@quorate/backup/files/layout'
import type { BackupLock } from '@quorate/backup/files/lock.io'
import { useFastCrc } from '@quorate/node/runtime/fast-crc.io'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { identityPaths } from '@quorate/node/storage/folder/identity'
import { interruption } from '../common/connection.ts'
import { UsageError } from '../common/errors.ts'

/** A backup directory that a command may write to. */
export interface BackupTarget extends BackupFolder {
  /** Creates the directory if needed, and locks it. The caller releases the lock. */
  lock(): Promise<BackupLock>
  /** Returns the signal with which a single backup stops at Ctrl-C. */
  interruption(): AbortSignal
}

/** Opens a backup directory for reading, runs `use`, and closes the directory. */
export async function withBackupFolder<Result>(
  given: string,
  use: (from: BackupFolder) => Result | Promise<Result>,
): Promise<Result> {
  useFastCrc()
  if (isBucketUrl(given))
    return (await import('./bucket.ts')).withBucket(parseBucketUrl(given), use)
  return use({ disk: createNodeDisk(), folder: backupFolderOf(given) })
}

/** Like `withBackupFolder`, for a command that writes. Nothing is created until `use` takes the lock. */
export async function withBackupTarget<Result>(
  given: string,
  use: (to: BackupTarget) => Result | Promise<Result>,
): Promise<Result> {
  useFastCrc()
  if (isBucketUrl(given)) {
    const { noLock, withBucket } = await import('./bucket.ts')
    // No signal handler runs while the command is blocked on a request. Signals therefore end it in the default way,
    // which loses only the unfinished uploads.
    const parts = { lock: async () => noLock(), interruption: () => new AbortController().signal }
    return withBucket(parseBucketUrl(given), (to) => use({ ...to, ...parts }))
  }
  const folder = targetFolderOf(given)
  const lock = async (): Promise<BackupLock> =>
    (await import('@quorate/backup/files/lock.io')).lockBackupFolder(folder)
  return use({ disk: createNodeDisk(), folder, lock, interruption })
}

/** Returns the absolute path. It refuses a URL, which would otherwise create a local directory such as `gs:`. */
function backupFolderOf(given: string): string {
  if (/^[a-z][a-z0-9+.-]*:\/\//i.test(given)) {
    throw new UsageError(
      "the backup directory must be a local path or s3://BUCKET/PREFIX, and no other URL; for any store with an S3 interface, put the server's address in AWS_ENDPOINT_URL",
    )
  }
  return resolve(given)
}

/** Like `backupFolderOf`, for a directory that will be written. It also refuses one in a node's data directory. */
function targetFolderOf(given: string): string {
  const folder = backupFolderOf(given)
  const existing = pathAndParents(folder).find((path) => existsSync(path)) ?? folder
  const data = pathAndParents(realpathSync(existing)).find(isDataFolder)
  if (data === undefined) return folder
  throw new UsageError(
    `the backup directory must not be inside the data directory ${data}, where it would fill the node's disk and be lost with it; choose a directory on another disk`,
  )
}

function pathAndParents(path: string): string[] {
  const parent = dirname(path)
  return parent === path ? [path] : [path, ...pathAndParents(parent)]
}

/** One copy of the identity is enough, because a node still starts if the other is lost. */
function isDataFolder(path: string): boolean {
  return existsSync(`${path}/wal`) && identityPaths(path).some((copy) => existsSync(copy))
}
