// Checks the argument that names a backup directory.
import { resolve } from 'node:path'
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
