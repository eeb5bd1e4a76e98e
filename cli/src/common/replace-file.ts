// Replaces a file atomically and durably. A reader sees either the old or the new content, also after a crash.

import {
  closeSync,
  fchmodSync,
  fchownSync,
  fsyncSync,
  openSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { dirname } from 'node:path'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'

export interface FileAccess {
  readonly mode: number
  /** The owner that the file gets if the command runs as root. Nobody else can give a file away. */
  readonly owner?: { readonly uid: number; readonly gid: number }
  /** If true, the umask does not apply, and the call fails if the file cannot get its owner and group. */
  readonly isExact?: boolean
}

export function replaceFile(path: string, text: string, access: FileAccess): void {
  const { mode, owner, isExact = false } = access
  const temporary = `${path}.tmp`
  rmSync(temporary, { force: true })
  // An exclusive create follows no symbolic link, so root cannot be led to write or give away another file.
  const file = openSync(temporary, 'wx', isExact ? 0o600 : mode)
  try {
    writeFileSync(file, text)
    const setsOwner = isExact || process.geteuid?.() === 0
    if (owner !== undefined && setsOwner) fchownSync(file, owner.uid, owner.gid)
    if (isExact) fchmodSync(file, mode)
    fsyncSync(file)
    renameSync(temporary, path)
  } catch (error) {
    rmSync(temporary, { force: true })
    throw error
  } finally {
    closeSync(file)
  }
  createNodeDisk().syncFolderSync(dirname(path))
}
