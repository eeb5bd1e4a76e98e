// The child's side of `backup create --every`. continuous.ts starts the child for each full backup.
import type { BackupResult } from '@quorate/backup/online/online-backup'

/** The process title that marks the child. An open channel alone would not, because process managers open one too. */
export const childTitle = 'quorate full backup'

/** Returns true in the child, and makes it stop if its parent is killed. */
export function becomeChild(): boolean {
  if (process.title !== childTitle || process.send === undefined) return false
  const stop = (): void => void process.kill(process.pid, 'SIGTERM')
  if (process.connected) process.once('disconnect', stop)
  else stop()
  return true
}

export async function tellParent(result: BackupResult): Promise<void> {
  const { takenBackupOf } = await import('@quorate/backup/continuous/backup-schedule')
  await new Promise((resolve) => process.send?.(takenBackupOf(result), resolve))
}
