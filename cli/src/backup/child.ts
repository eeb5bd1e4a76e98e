// The child's side of `backup create --every`. start-child.ts starts a child for each full backup.
import type { TakenBackup } from '@quorate/backup/continuous/backup-schedule'
import type { BackupResult } from '@quorate/backup/online/online-backup'
import type { Disk } from '@quorate/node/storage/disk/disk'

/** The process title that marks the child. An open channel alone would not, because process managers open one too. */
export const childTitle = 'quorate full backup'

/** The child sends `progress` while it works, and its backup at the end. */
export type ChildMessage = 'progress' | TakenBackup

const reportEveryMs = 1000
/** The earliest time for the next report of progress. It stays infinite in any process other than the child. */
let reportDueMs = Number.POSITIVE_INFINITY

/** Returns true in the child, and makes it stop if its parent is killed. */
export function becomeChild(): boolean {
  if (process.title !== childTitle || process.send === undefined) return false
  const stop = (): void => void process.kill(process.pid, 'SIGTERM')
  if (process.connected) process.once('disconnect', stop)
  else stop()
  reportDueMs = 0
  return true
}

/** Tells the parent, if there is one, that the backup is not hung. It also works while the event loop is blocked. */
export function reportProgress(): void {
  if (performance.now() < reportDueMs) return
  reportDueMs = performance.now() + reportEveryMs
  void send('progress')
}

/** Returns a disk that reports each use as progress. That covers checking and pruning files, which can take hours. */
export function reportingDisk(disk: Disk): Disk {
  const get = (_: Disk, name: keyof Disk): unknown => {
    reportProgress()
    const member = disk[name]
    return typeof member === 'function' ? member.bind(disk) : member
  }
  return new Proxy(disk, { get })
}

export async function tellParent(result: BackupResult): Promise<void> {
  const { takenBackupOf } = await import('@quorate/backup/continuous/backup-schedule')
  await send(takenBackupOf(result))
}

/** It resolves even if the parent is gone. */
function send(message: ChildMessage): Promise<unknown> {
  return new Promise((resolve) => process.send?.(message, resolve))
}
