// Checks the argument that names a backup directory.
import { existsSync, realpathSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { identityPaths } from '@quorate/node/storage/folder/identity'
import { UsageError } from '../common/errors.ts'

/** Returns the absolute path. It refuses a URL, which would otherwise create a local directory such as `s3:`. */
export function backupFolderOf(given: string): string {
  if (/^[a-z][a-z0-9+.-]*:\/\//i.test(given)) {
    throw new UsageError(
      'the backup directory must be a local path, not a URL; copy it to or from remote storage with a tool such as rclone',
    )
  }
  return resolve(given)
}

/** Like `backupFolderOf`, for a directory that will be written. It also refuses one in a node's data directory. */
export function targetFolderOf(given: string): string {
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
