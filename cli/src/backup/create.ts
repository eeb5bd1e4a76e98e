// `quorate backup create` adds a backup to a directory. This file reads the flags, holds the directory's lock and prints
// the result. backup/online copies a running cluster and salvage.ts a stopped node. Each is loaded only when it is used.

import type { BackupFolder } from '@quorate/backup/files/layout'
import type { BackupLock } from '@quorate/backup/files/lock.io'
import { type BackupManifest, shardName } from '@quorate/backup/files/manifest'
import type { Pruned } from '@quorate/backup/files/prune'
import type { FoundDamage } from '@quorate/backup/files/writer'
import type { BackupResult, OnlineBackupOptions } from '@quorate/backup/online/online-backup'
import { reportIn } from '@quorate/backup/replay/report'
import type { JournalUse } from '@quorate/backup/salvage/journal-logs'
import type { SalvageResult } from '@quorate/backup/salvage/salvage'
import { limits } from '@quorate/node/limits/limits'
import { counted, durationText, roughSizeText } from '@quorate/node/text/units'
import { backupTimeLevel, callOperation, requesterOf } from '@quorate/protocol/private'
import { durationMs } from '../common/arguments.ts'
import type { CliCommand } from '../common/command.ts'
import { type ClientOptions, withClient } from '../common/connection.ts'
import { InterruptedError, UsageError } from '../common/errors.ts'
import { type OutputFormat, printResult } from '../common/output.ts'
import { printable } from '../common/text.ts'
import { becomeChild, reportingDisk, reportProgress, tellParent } from './child.ts'
import { type BackupTarget, withBackupTarget } from './folder.ts'
import { keepOf } from './keep.ts'
import { type BackupSummary, summaryOf } from './list.ts'
import { withScratch } from './point.ts'
import { progressBar } from './progress.ts'
import { bytesPerSecondOf } from './rate.ts'
import { historyLines, pointText, reportLines } from './report-text.ts'
import { timerHost, waitingNotes } from './waiting.ts'

interface CreateOptions extends ClientOptions {
  readonly every?: string
  readonly keep?: string
  readonly rate: string
  readonly maxPause: string
  readonly partial?: true
}

type Settings = Pick<
  OnlineBackupOptions,
  'keep' | 'scratch' | 'partial' | 'bytesPerSecond' | 'pauseMs' | 'hasJournal'
>

const everyMsMin = 1000
/** Points that are further apart than this are better taken by a scheduled job, and full backups would be late. */
const everyMsMax = 3_600_000
const damageLinesMax = 10
const salvageFlags = ['data', 'keep', 'partial', 'output']

export function defineCreate(backup: CliCommand): void {
  backup
    .command('create <dir>')
    .description(
      'add a consistent, incremental backup of a running cluster to a directory or s3://BUCKET/PREFIX',
    )
    .option(
      '--every <duration>',
      'keep running, and store a restore point at this interval, from 1s to 1h; SIGTERM stores a last one',
    )
    .option(
      '--keep <limit>',
      'number of backups to keep, or a duration such as 14d within which everything stays restorable; the rest is removed after a successful run',
    )
    .option(
      '--rate <size>',
      'maximum bytes per second to read from each node, or unlimited',
      '32MiB',
    )
    .option(
      '--max-pause <duration>',
      `longest delay of acknowledgements while the backup takes its cut, up to ${durationText(limits.backupPauseMsMax)}; raise it for a busy or distant cluster; with --every, the default grows by itself while cuts fail`,
      durationText(limits.backupPauseMs),
    )
    .option(
      '--partial',
      'keep what can be read of a partition that has no leader, is damaged or is not on the node, and label the backup salvaged',
    )
    .clientOptions()
    .dataOption(
      'after a majority of the disks is lost: read this stopped node instead of a cluster, and label the backup salvaged',
    )
    .example('quorate backup create /backups/prod --keep 48')
    .action(runCreate)
}

async function runCreate(
  folder: string,
  options: CreateOptions,
  command: CliCommand,
): Promise<void> {
  if (options.data !== undefined) return runSalvage(folder, options.data, options, command)
  const isChild = becomeChild()
  const isPauseGrowing =
    options.every !== undefined && command.getOptionValueSource('maxPause') === 'default'
  const settings: Settings = {
    ...(isChild && { hasJournal: true }),
    keep: keepOf(options.keep),
    bytesPerSecond: bytesPerSecondOf(options.rate),
    pauseMs: isPauseGrowing ? 'growing' : pauseMsOf(options.maxPause),
    partial: options.partial,
  }
  if (options.every !== undefined && !isChild) {
    const { bytesPerSecond, pauseMs, keep } = settings
    const everyMs = everyMsOf(options.every, options)
    const { runContinuously } = await import('./continuous.ts')
    return runContinuously(
      folder,
      { everyMs, bytesPerSecond, pauseMs, prunes: keep !== undefined },
      options,
    )
  }
  const result = await withBackupTarget(folder, (to) => {
    const signal = to.interruption()
    return backUpOnline(to, settings, options, signal).catch((error: unknown) => {
      if (!signal.aborted) throw error
      throw new InterruptedError('no backup was added, and the next run reuses what was copied')
    })
  })
  printCreated(result, isChild ? 'table' : options.output)
  if (isChild) await tellParent(result)
}

function printCreated(result: BackupResult, output: OutputFormat): void {
  const { backup, readBytes, reusedBytes, shortLogs, pruned, damage } = result
  const summary = summaryOf(backup.manifest)
  const report = reportIn(backup.manifest)
  const incomplete = shortLogs.map(({ shard: { shard, topic, end }, reason }) => ({
    topic,
    partition: shard.partition,
    endOffset: end.endOffset,
    reason,
  }))
  const lines = [
    createdLine(summary),
    `read ${roughSizeText(readBytes)} from the cluster, and reused ${roughSizeText(reusedBytes)}`,
    ...shortLogs.map(
      ({ shard, reason }) =>
        `${shardName(shard)} may lack records from offset ${shard.end.endOffset} on: ${reason}`,
    ),
    ...prunedLines(pruned),
    ...(report === undefined ? [] : ['', ...reportLines(report)]),
  ]
  const removed = pruned?.removedBackups ?? []
  const json = { ...summary, readBytes, reusedBytes, incomplete, removed, report }
  printResult(output, json, lines.map(printable).join('\n'))
  warnOfDamage(damage, pruned)
  warnOfJournal(result.journal)
  failIfNotPruned(pruned)
}

function everyMsOf(text: string, { partial }: CreateOptions): number {
  const everyMs = durationMs('--every', text)
  if (everyMs < everyMsMin || everyMs > everyMsMax)
    throw new UsageError(
      `--every must be 1s to 1h, not ${text}; for rarer backups, run the command without --every from a timer`,
    )
  if (partial)
    throw new UsageError(
      '--every stores only consistent restore points; run the command once with --partial instead',
    )
  return everyMs
}

/** Returns undefined for the default, which older nodes accept only if the request leaves it out. */
function pauseMsOf(text: string): number | undefined {
  const pauseMs = durationMs('--max-pause', text)
  if (pauseMs < limits.backupPauseMs || pauseMs > limits.backupPauseMsMax) {
    const range = `${durationText(limits.backupPauseMs)} to ${durationText(limits.backupPauseMsMax)}`
    throw new UsageError(`--max-pause must be ${range}, not ${text}`)
  }
  return pauseMs === limits.backupPauseMs ? undefined : pauseMs
}

async function runSalvage(
  folder: string,
  data: string,
  options: CreateOptions,
  command: CliCommand,
): Promise<void> {
  const ofCluster = command.options.find(
    (option) =>
      !salvageFlags.includes(option.name()) &&
      command.getOptionValueSource(option.attributeName()) === 'cli',
  )
  if (ofCluster !== undefined) {
    throw new UsageError(
      `--data reads a stopped node, and ${ofCluster.long} is for a running cluster; give only one`,
    )
  }
  const keep = keepOf(options.keep)
  const settings = { keep, partial: options.partial }
  const { backUpStoppedNode } = await import('./salvage.ts')
  const result = await withBackupTarget(folder, (to) => backUpStoppedNode(data, to, settings))
  const { backup, report, pruned, damage } = result
  const summary = summaryOf(backup.manifest)
  const lines = [createdLine(summary), ...prunedLines(pruned), '', ...reportLines(report)]
  const json = { ...summary, removed: pruned?.removedBackups ?? [], report }
  printResult(options.output, json, lines.map(printable).join('\n'))
  if (options.output !== 'table')
    for (const line of historyLines(report)) process.stderr.write(`${line}\n`)
  warnOfDamage(damage, pruned)
  warnOfJournal(result.journal)
  failIfNothingCopied(result)
  failIfNotPruned(pruned)
}

/** Fails the command, so that nobody erases a disk whose records are in no backup. A node that is only behind is no failure. */
function failIfNothingCopied({ node, nothingCopied }: SalvageResult): void {
  if (nothingCopied === undefined) return
  const texts = {
    'other-history': `nothing was copied from ${node}, because it has another history than this backup directory\nnext: keep its data directory, and run the command again with an empty backup directory`,
    'no-partitions': `no records were copied from ${node}, because it has no readable replica of any partition\nnext: check that --data names the node's original directory, and run the command on each other surviving node with the same backup directory`,
    behind: `nothing was copied from ${node}, because the backup directory has a later version of each of its logs`,
  }
  process.stderr.write(`${texts[nothingCopied]}\n`)
  if (nothingCopied !== 'behind') process.exitCode = 1
}

/** The new backup is whole in any case, so damage to the files of earlier ones does not fail the command. */
function warnOfDamage(damage: readonly FoundDamage[], pruned: Pruned | undefined): void {
  const untold = damage.filter(
    ({ error }) => !pruned?.blockedBy.some(({ path }) => path === error.path),
  )
  for (const { error, isRepaired } of untold.slice(0, damageLinesMax)) {
    const outcome = isRepaired ? 'it has been written again' : 'the new backup does not use it'
    process.stderr.write(`warning: ${printable(error.detail ?? error.message)}; ${outcome}\n`)
  }
  if (untold.length > damageLinesMax)
    process.stderr.write(`warning: ${untold.length} files were missing or damaged in all\n`)
  if (untold.length > 0)
    process.stderr.write(
      'next: check the disk of the backup directory, and check the earlier backups with quorate backup verify --all\n',
    )
}

/** The salvaged backup is the best that can be had now, so a damaged journal does not fail the command. */
function warnOfJournal(journal: JournalUse | undefined): void {
  if (journal === undefined || journal.problems.length === 0) return
  const { point, problems } = journal
  for (const problem of problems.slice(0, damageLinesMax))
    process.stderr.write(`warning: the journal cannot be read completely: ${printable(problem)}\n`)
  const used =
    point === undefined ? 'nothing from the journal' : `what is readable of ${pointText(point)}`
  process.stderr.write(
    `the backup uses ${used}, and may lack later records\n` +
      'next: if another copy of the directory has that file, copy it back and run the command again\n',
  )
}

function createdLine({ id, kind, partitions, sizeBytes }: Required<BackupSummary>): string {
  return `created ${id}: ${kind}, ${counted(partitions, 'partition')}, ${roughSizeText(sizeBytes)}`
}

function backUpOnline(
  to: BackupTarget,
  settings: Settings,
  options: ClientOptions,
  signal: AbortSignal,
): Promise<BackupResult> {
  // Connect first, so that a wrong address or login leaves no empty directory behind.
  return withClient(
    options,
    async ({ admin }) => {
      const lock = await to.lock()
      try {
        const copy = (scratch?: BackupFolder): Promise<BackupResult> =>
          copyCluster(to, { ...settings, scratch }, admin, lock, signal)
        const result = await (settings.partial ? withScratch(to, copy) : copy())
        // The journal reports for its full backups, because their success alone must not silence the alert.
        if (!settings.hasJournal) await reportDone(admin, result.backup.manifest, signal)
        return result
      } finally {
        lock.release()
      }
    },
    signal,
  )
}

/** Tells the cluster about a complete backup, for its metric. The backup exists already, so a failure is only a warning. */
async function reportDone(
  admin: object,
  { kind, level, timeMs }: BackupManifest,
  signal: AbortSignal,
): Promise<void> {
  if (kind !== 'consistent' || level < backupTimeLevel) return
  await callOperation(admin, { verb: 'backup-done', body: { timeMs } }, { signal }).catch(
    ({ message }: Error) =>
      process.stderr.write(
        `the backup was added, but the metric quorate_last_backup_seconds may not show it: ${printable(message)}\n`,
      ),
  )
}

async function copyCluster(
  { disk, folder }: BackupTarget,
  settings: Settings,
  admin: object,
  lock: BackupLock,
  signal: AbortSignal,
): Promise<BackupResult> {
  const { backUpCluster } = await import('@quorate/backup/online/online-backup')
  const partial = settings.partial && (await import('@quorate/backup/online/partial-steps'))
  const { tuneForCopying } = await import('@quorate/node/runtime/v8-flags.io')
  tuneForCopying()
  signal.throwIfAborted()
  const bar = progressBar()
  const options: OnlineBackupOptions = {
    ...settings,
    partialSteps: partial ? partial.partialSteps : undefined,
    disk: settings.hasJournal ? reportingDisk(disk) : disk,
    folder,
    lock,
    host: timerHost,
    request: requesterOf(admin),
    progress: (doneBytes, totalBytes) => {
      reportProgress()
      waitingNotes.endWait()
      bar.show('copying', doneBytes, totalBytes)
    },
    checking: (doneBytes, totalBytes) => bar.show('checking', doneBytes, totalBytes),
    unpacking: (doneBytes, totalBytes) => bar.show('unpacking', doneBytes, totalBytes),
    waiting: (obstacle) => waitingNotes.waiting(obstacle),
  }
  return new Promise<BackupResult>((resolve, reject) => {
    const stop = backUpCluster(options, (outcome) => {
      if ('value' in outcome) resolve(outcome.value)
      else reject(outcome.error)
    })
    signal.addEventListener('abort', () => {
      stop()
      reject(signal.reason)
    })
  }).finally(() => bar.clear())
}

function prunedLines(pruned: Pruned | undefined): string[] {
  if (pruned === undefined) return []
  const { removedBackups, removedJournalObjects } = pruned
  const removed = [
    ...(removedBackups.length > 0 ? [counted(removedBackups.length, 'older backup')] : []),
    ...(removedJournalObjects > 0 ? [counted(removedJournalObjects, 'journal object')] : []),
  ]
  if (removed.length === 0) return []
  return [`removed ${removed.join(' and ')}, which freed ${roughSizeText(pruned.removedBytes)}`]
}

/** Fails the command if a damaged manifest has blocked `--keep`, so that a scheduled job alerts before the disk is full. */
function failIfNotPruned(pruned: Pruned | undefined): void {
  for (const { message } of pruned?.blockedBy ?? []) {
    process.exitCode = 1
    process.stderr.write(
      `the backup was added, but --keep removed nothing, because ${printable(message)}\n` +
        'next: copy that file back from another copy of the directory, or delete it to give up that backup\n',
    )
  }
}
