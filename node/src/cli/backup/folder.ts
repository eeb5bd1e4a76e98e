// Checks the argument that names a backup directory.
import { resolve } from 'node:path'
import { UsageError } from '../common/errors.ts'

/** Returns the absolute path. It refuses an empty argument, which usually comes from an unset shell variable. */
export function backupFolderOf(given: string): string {
  if (given === '') throw new UsageError('the backup directory is an empty string; give its path')
  if (/^[a-z][a-z0-9+.-]*:\/\//i.test(given)) {
    throw new UsageError(
      'the backup directory must be a local path, not a URL; copy it to or from remote storage with a tool such as rclone',
    )
  }
  return resolve(given)
}
