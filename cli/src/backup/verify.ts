// `quorate backup verify` checks that backups can be restored. It needs no cluster and changes nothing. The checks are
// in backup/src/replay/verify.ts, which is loaded only when the command runs.

import { basename } from 'node:path'
import { timeOfBackupId } from '@quorate/backup/files/layout'
import { sizeOf } from '@quorate/backup/files/manifest'
import { type BackupFolder, backupIds, chooseBackup } from '@quorate/backup/files/reader'
import { isObjectName, lastPointName, timeOfName } from '@quorate/backup/journal/names'
import {
  choosePoint,
  hasExpired,
  latestBackupId,
  type PointChoice,
} from '@quorate/backup/journal/points'
import { reportIn, type SalvageReport } from '@quorate/backup/replay/report'
import type { BackupProblem } from '@quorate/backup/replay/verify'
import { counted, roughSizeText } from '@quorate/node/text/units'
import { QuorateError } from '@quorate/protocol'
import type { CliCommand } from '../common/command.ts'
import { GuidedError, UsageError } from '../common/errors.ts'
import { failWithoutReader, type OutputFormat, printResult } from '../common/output.ts'
import { printable } from '../common/text.ts'
import { withBackupFolder } from './folder.ts'
import { type BackupSummary, pointSummaryOf, summaryOf } from './list.ts'
import { type PointFlags, pointChoiceOf, withScratch } from './point.ts'
import { progressBar } from './progress.ts'
import { reportLines } from './report-text.ts'

interface VerifyOptions extends PointFlags {
  readonly all?: true
  readonly output: OutputFormat
}

/** The result for one backup. It has the fields of the summary unless the manifest is unreadable. */
interface Verified extends Partial<BackupSummary> {
  readonly id: string
  readonly ok: boolean
  readonly problems: readonly BackupProblem[]
  /** What a salvaged backup may lack. */
  readonly report?: SalvageReport | undefined
}

export function defineVerify(backup: CliCommand): void {
  backup
    .command('verify <dir>')
    .description(
      'check every file of the latest restore point in a directory or s3://BUCKET/PREFIX, and replay its logs; exits with 1 if it finds damage',
    )
    .option('--backup-id <id>', 'check this backup instead; quorate backup ls prints the ids')
    .option(
      '--at <time>',
      'check the last restore point at or before this time, which needs a zone, or an age such as -1h',
    )
    .option('--all', 'check every backup in the directory, and the journal between them')
    .outputOption()
    .example('quorate backup verify /backups/prod')
    .action(runVerify)
}

async function runVerify(folder: string, options: VerifyOptions): Promise<void> {
  const choice = pointChoiceOf(options)
  if (options.all && (options.backupId ?? options.at) !== undefined) {
    const flag = options.at === undefined ? '--backup-id' : '--at'
    throw new UsageError(`--all and ${flag} both choose the backups to check; give only one`)
  }
  await withBackupFolder(folder, (from) => verify(from, choice, options))
}

/** Returns the ids of the backups and the names of the points to check. */
function chosenIds(from: BackupFolder, choice: PointChoice, isAll: boolean): string[] {
  const latestId = latestBackupId(from)
  if (isAll) {
    // The last point before each backup needs all of the journal since the previous backup.
    const ids = backupIds(from)
    const ends = [...ids.slice(1).map((id) => timeOfBackupId(id) - 1), Number.POSITIVE_INFINITY]
    const all = new Set(ids.flatMap((id, at) => [id, lastPointName(from, ends[at]) ?? id]))
    const oldest = [...all].find(isObjectName)
    if (oldest !== undefined && hasExpired(from, oldest)) all.delete(oldest)
    return [...all]
  }
  const { backupId, atMs } = choice
  if (backupId !== undefined)
    return [isObjectName(backupId) ? backupId : chooseBackup(from, backupId)]
  // A damaged manifest is a result of the verification, and no error of the command.
  if (atMs === undefined && lastPointName(from) === undefined) return [latestId]
  const { base, journal } = choosePoint(from, choice)
  return [journal?.name ?? base.manifest.id]
}

async function verify(
  from: BackupFolder,
  choice: PointChoice,
  options: VerifyOptions,
): Promise<void> {
  const ids = chosenIds(from, choice, options.all === true)
  const { verifyBackup, verifyCatalog, verifyPoint } = await import('@quorate/backup/replay/verify')
  failWithoutReader()
  const problems = verifyCatalog(from)
  const bar = progressBar()
  const verifyOne = (id: string, scratch: BackupFolder | undefined): Verified => {
    const progress = (done: number, total: number): void => bar.show(`verifying ${id}`, done, total)
    if (isObjectName(id)) {
      const found = verifyPoint(from, id, scratch, progress)
      const summary = found.point && pointSummaryOf(found.point)
      const size = found.backup && { sizeBytes: sizeOf(found.backup.manifest.shards) }
      return { id, ...summary, ...size, ok: found.problems.length === 0, problems: found.problems }
    }
    const found = verifyBackup(from, id, progress)
    const summary = found.backup && summaryOf(found.backup.manifest)
    const report = found.backup && reportIn(found.backup.manifest)
    return { id, ...summary, ok: found.problems.length === 0, problems: found.problems, report }
  }
  const backups = await withScratch(from, (scratch) =>
    ids.map((id) => verifyOne(id, scratch)),
  ).finally(() => bar.clear())
  const files = new Set(
    [...problems, ...backups.flatMap((each) => each.problems)].map(({ file }) => file),
  )
  const lines = [...backups.flatMap(linesOf), ...problems.map(({ message }) => message)]
  printResult(
    options.output,
    { ok: files.size === 0, backups, problems },
    lines.map(printable).join('\n'),
  )
  if (files.size > 0) throw failure([...files], backups)
}

function linesOf(verified: Verified): string[] {
  const { id, ok, kind, partitions = 0, sizeBytes = 0, problems, report } = verified
  const name = isObjectName(id) ? `the restore point ${new Date(timeOfName(id)).toISOString()}` : id
  if (ok) {
    return [
      `${name} is intact: ${kind === 'point' ? 'consistent' : kind}, ${counted(partitions, 'partition')}, ${roughSizeText(sizeBytes)}`,
      ...(report === undefined ? [] : ['', ...reportLines(report)]),
    ]
  }
  const details = problems.map(
    ({ message, log }) => `  ${message}${log ? `; it holds ${log}` : ''}`,
  )
  return [`${name} cannot be restored:`, ...details]
}

function failure(files: readonly string[], backups: readonly Verified[]): GuidedError {
  const others = files.length > 1 ? ` and ${counted(files.length - 1, 'other file')}` : ''
  const error = new QuorateError('QUORATE_BACKUP_DAMAGED', `${files[0]}${others}`)
  if (backups.every(({ ok }) => ok))
    return new GuidedError(error, { next: 'take a new backup, which writes the catalog again' })
  if (
    backups.every(({ id, ok }) => ok || isObjectName(id)) &&
    files.every((file) => isObjectName(basename(file)))
  ) {
    const next =
      'copy the named object back from another copy of the directory; if there is none, take a backup without --every, after which new restore points no longer need it'
    return new GuidedError(error, { next })
  }
  return new GuidedError(error, {
    next: 'copy the named files back from another copy of the directory; if there is none, delete them and take a new backup, which would otherwise reuse them',
  })
}
