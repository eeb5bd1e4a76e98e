// What the commands that read a restore point share: the flags that choose it, and the directory in which it is unpacked.
import type { BackupFolder } from '@quorate/backup/files/layout'
import { journalHours } from '@quorate/backup/journal/names'
import type { PointChoice } from '@quorate/backup/journal/points'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { roughDurationText } from '@quorate/node/text/units'
import { QuorateError } from '@quorate/protocol'
import { optionalTime, timeOfText } from '../common/arguments.ts'
import { GuidedError, UsageError } from '../common/errors.ts'

export interface PointFlags {
  readonly backupId?: string | undefined
  readonly at?: string | undefined
}

export function pointChoiceOf({ backupId, at }: PointFlags): PointChoice {
  if (backupId !== undefined && at !== undefined)
    throw new UsageError('--at and --backup-id both choose a restore point; give only one')
  return { backupId, atMs: at === undefined ? undefined : timeMsOf(at) }
}

/** The time of a point may be this far ahead of this machine's clock. */
const aheadMsMax = 120_000

/** A time that is misread by some hours would restore the very mistake that it should undo, so nothing is guessed. */
function timeMsOf(text: string): number {
  const nowMs = Date.now()
  const timeMs = optionalTime('--at', text, nowMs)?.getTime() ?? nowMs
  if (timeOfText(text) !== undefined && !/(Z|[+-]\d\d:?\d\d)$/.test(text))
    throw new UsageError(
      `--at ${text} has no time zone; write it like 2027-01-31T12:00:00Z for UTC, or like 2027-01-31T13:00:00+01:00`,
    )
  if (timeMs > nowMs + aheadMsMax)
    throw new UsageError(
      `--at ${text} is in the future, because it is now ${new Date(nowMs).toISOString()}; leave out --at for the latest restore point`,
    )
  return timeMs
}

/** Returns how long ago a time was, in seconds or a larger unit. */
export function ageText(timeMs: number): string {
  const ageMs = Math.max(0, Date.now() - timeMs)
  return ageMs < 2000 ? `${Math.round(ageMs / 1000)}s` : roughDurationText(ageMs)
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
