// The lock that allows one writer in a backup directory. A run on another machine can take the lock over through a
// network file system, so a writer checks `isHeld` before it publishes or removes anything.
import * as fs from 'node:fs'
import { lockWithSocket, type SocketLock } from '@quorate/node/storage/folder/socket-lock.io'
import { QuorateError } from '@quorate/protocol'

export type BackupLock = Pick<SocketLock, 'name' | 'isHeld' | 'release'>

/** Creates the directory if needed, and locks it. Fails with QUORATE_BACKUP_IN_USE if another run holds the lock. */
export async function lockBackupFolder(folder: string): Promise<BackupLock> {
  try {
    fs.mkdirSync(folder, { recursive: true, mode: 0o700 })
    const lock = await lockWithSocket(folder, 0o600)
    if (lock !== undefined) return lock
  } catch (cause) {
    throw failed(folder, cause as NodeJS.ErrnoException)
  }
  throw new QuorateError('QUORATE_BACKUP_IN_USE', folder)
}

function failed(folder: string, cause: NodeJS.ErrnoException): QuorateError {
  const detail = `cannot lock ${folder}`
  switch (cause.code) {
    case 'EEXIST':
    case 'ENOTDIR':
      return new QuorateError('QUORATE_BACKUP_FOREIGN', `${folder} is not a directory`)
    case 'ENOSPC':
    case 'EDQUOT':
      return new QuorateError('QUORATE_BACKUP_DISK_FULL', detail, { cause })
    case 'EMFILE':
    case 'ENFILE':
      return new QuorateError('QUORATE_TOO_MANY_FILES', detail, { cause })
    default:
      return new QuorateError('QUORATE_STORAGE_FAILED', detail, { cause })
  }
}
