// `quorate backup verify` checks that backups can be restored. It needs no cluster and changes nothing. The checks are
// in backup/src/replay/verify.ts, which is loaded only when the command runs.

import { type BackupFolder, backupIds, chooseBackup } from '@quorate/backup/files/reader'
import { reportIn, type SalvageReport } from '@quorate/backup/replay/report'
import type { BackupProblem } from '@quorate/backup/replay/verify'
import { counted, roughSizeText } from '@quorate/node/text/units'
import { QuorateError } from '@quorate/protocol'
import type { CliCommand } from '../common/command.ts'
import { GuidedError, UsageError } from '../common/errors.ts'
import { failWithoutReader, type OutputFormat, printResult } from '../common/output.ts'
import { printable } from '../common/text.ts'
import { withBackupFolder } from './folder.ts'
import { type BackupSummary, summaryOf } from './list.ts'
import { progressBar } from './progress.ts'
import { reportLines } from './report-text.ts'

interface VerifyOptions {
  readonly backupId?: string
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
      'check every file of the latest backup and replay its logs; exits with 1 if it finds damage',
    )
    .option('--backup-id <id>', 'check this backup instead; quorate backup ls prints the ids')
    .option('--all', 'check every backup in the directory, one after the other')
    .outputOption()
    .example('quorate backup verify /backups/prod')
    .action(runVerify)
}

async function runVerify(folder: string, options: VerifyOptions): Promise<void> {
  if (options.all && options.backupId !== undefined)
    throw new UsageError('--all and --backup-id both choose the backups to check; give only one')
  await withBackupFolder(folder, (from) => verify(from, options))
}

async function verify(from: BackupFolder, options: VerifyOptions): Promise<void> {
  const chosen = chooseBackup(from, options.backupId)
  const { verifyBackup, verifyCatalog } = await import('@quorate/backup/replay/verify')
  failWithoutReader()
  const problems = verifyCatalog(from)
  const bar = progressBar()
  const backups: Verified[] = []
  try {
    for (const id of options.all ? backupIds(from) : [chosen]) {
      const found = verifyBackup(from, id, (done, total) => bar.show(id, done, total))
      const summary = found.backup && summaryOf(found.backup.manifest)
      const report = found.backup && reportIn(found.backup.manifest)
      const ok = found.problems.length === 0
      backups.push({ id, ...summary, ok, problems: found.problems, report })
    }
  } finally {
    bar.clear()
  }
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
  if (ok) {
    return [
      `${id} is intact: ${kind}, ${counted(partitions, 'partition')}, ${roughSizeText(sizeBytes)}`,
      ...(report === undefined ? [] : ['', ...reportLines(report)]),
    ]
  }
  const details = problems.map(
    ({ message, log }) => `  ${message}${log ? `; it holds ${log}` : ''}`,
  )
  return [`${id} cannot be restored:`, ...details]
}

function failure(files: readonly string[], backups: readonly Verified[]): GuidedError {
  const others = files.length > 1 ? ` and ${counted(files.length - 1, 'other file')}` : ''
  const error = new QuorateError('QUORATE_BACKUP_DAMAGED', `${files[0]}${others}`)
  if (backups.every(({ ok }) => ok))
    return new GuidedError(error, { next: 'take a new backup, which writes the catalog again' })
  return new GuidedError(error, {
    next: 'copy the named files back from another copy of the directory; if there is none, delete them and take a new backup, which would otherwise reuse them',
  })
}
