// What the commands that read a restore point share: the flags that choose it, and the directory in which it is unpacked.
import type { BackupFolder } from '@quorate/backup/files/layout'
import { journalHours } from '@quorate/backup/journal/names'
import type { PointChoice } from '@quorate/backup/journal/points'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { QuorateError } from '@quorate/protocol'
import { optionalTime } from '../common/arguments.ts'
import { GuidedError, UsageError } from '../common/errors.ts'

export interface PointFlags {
  readonly backupId?: string | undefined
  readonly at?: string | undefined
}

export function pointChoiceOf({ backupId, at }: PointFlags): PointChoice {
  if (backupId !== undefined && at !== undefined)
    throw new UsageError('--at and --backup-id both choose a restore point; give only one')
  return { backupId, atMs: optionalTime('--at', at, Date.now())?.getTime() }
}

/** Calls `use` with a scratch directory for the journal of `from`. Without a journal, nothing is created. */
export async function withScratch<Result>(
  from: BackupFolder,
  use: (scratch: BackupFolder | undefined) => Result | Promise<Result>,
): Promise<Result> {
  if (journalHours(from).length === 0) return use(undefined)
  const { createTemporaryFolder } = await import('@quorate/backup/files/temporary-folder.io')
  const temporary = await createTemporaryFolder()
  try {
    return await use({ disk: createNodeDisk(), folder: `${temporary.path}/unpacked` })
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== 'QUORATE_BACKUP_DISK_FULL') throw error
    throw new GuidedError(error, {
      headline: `${temporary.path} has no space for the unpacked journal`,
      next: 'set TMPDIR to a directory with space for everything that was written since the last full backup',
    })
  } finally {
    temporary.remove()
  }
}
