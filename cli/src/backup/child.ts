// The child's side of `backup create --every`. continuous.ts starts the child for each full backup.
import type { BackupResult } from '@quorate/backup/online/online-backup'

/** The hidden flag that marks the child. It has no effect without a parent. */
export const childFlag = '--as-child'

/** Returns true if the process has a parent to report to, and makes it stop if that parent is killed. */
export function becomeChild(): boolean {
  if (process.send === undefined) return false
  const stop = (): void => void process.kill(process.pid, 'SIGTERM')
  if (process.connected) process.once('disconnect', stop)
  else stop()
  return true
}

export async function tellParent(result: BackupResult): Promise<void> {
  const { takenBackupOf } = await import('@quorate/backup/continuous/backup-schedule')
  await new Promise((resolve) => process.send?.(takenBackupOf(result), resolve))
}
