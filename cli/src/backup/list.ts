// `quorate backup ls` lists the backups in a directory. It reads only their manifests, and needs no cluster.

import { type BackupManifest, sizeOf } from '@quorate/backup/files/manifest'
import {
  type BackupFolder,
  backupIds,
  chooseBackup,
  readBackup,
  readManifestsAhead,
} from '@quorate/backup/files/reader'
import type { PointLog } from '@quorate/backup/journal/header'
import { timeOfName } from '@quorate/backup/journal/names'
import {
  hasExpired,
  type JournalPoint,
  latestPointName,
  readPoint,
} from '@quorate/backup/journal/points'
import { roughSizeText } from '@quorate/node/text/units'
import { QuorateError } from '@quorate/protocol'
import { kafkaTopicName } from '@quorate/protocol/private'
import type { CliCommand } from '../common/command.ts'
import { type OutputFormat, printList } from '../common/output.ts'
import { printable } from '../common/text.ts'
import { withBackupFolder } from './folder.ts'

/** A backup as the commands print it. */
export interface BackupSummary {
  readonly id: string
  /** A `point` is a restore point in the journal, and its id is the name of its object. */
  readonly kind: BackupManifest['kind'] | 'point'
  /** The time of the cut, in UTC. */
  readonly time: string
  readonly clusterId: string
  readonly level: number
  readonly topics: number
  readonly partitions: number
  /** The size of all files that the backup needs. Backups share most of their files. It is unknown for a point. */
  readonly sizeBytes?: number
}

interface ListOptions {
  readonly output: OutputFormat
}

interface Unreadable {
  readonly id: string
  readonly kind: 'unreadable'
  readonly error: { readonly code: string; readonly message: string }
}

export function defineList(backup: CliCommand): void {
  backup
    .command('ls <dir>')
    .description(
      'list the backups in a directory or s3://BUCKET/PREFIX, oldest first, and its latest restore point; exits with 1 if one is unreadable',
    )
    .outputOption()
    .example('quorate backup ls /backups/prod')
    .action((folder: string, options: ListOptions) =>
      withBackupFolder(folder, (from) => list(from, options)),
    )
}

function list(from: BackupFolder, options: ListOptions): void {
  // This fails if there is no backup, so that a mistyped path does not look like an empty list.
  chooseBackup(from)
  const ids = backupIds(from)
  readManifestsAhead(from, ids)
  const backups = ids.map((id) => describe(id, () => summaryOf(readBackup(from, id).manifest)))
  const latest = latestPointName(from)
  if (latest !== undefined && !hasExpired(from, latest)) {
    const point = describe(latest, () => pointSummaryOf(readPoint(from, latest)))
    const later = backups.findIndex(
      (each) => 'time' in each && 'time' in point && each.time > point.time,
    )
    backups.splice(later < 0 ? backups.length : later, 0, point)
  }
  printList(options.output, backups, (each) => {
    const known = each.kind === 'unreadable' ? undefined : each
    const { time, topics, partitions } = known ?? {}
    const size = known?.sizeBytes === undefined ? undefined : roughSizeText(known.sizeBytes)
    return { id: each.id, time, kind: each.kind, topics, partitions, size }
  })
  for (const each of backups) {
    if (each.kind !== 'unreadable') continue
    process.stderr.write(`${each.error.code}: ${printable(each.error.message)}\n`)
    process.exitCode = 1
  }
}

export function summaryOf(manifest: BackupManifest): Required<BackupSummary> {
  return { ...commonFields(manifest, manifest.shards), sizeBytes: sizeOf(manifest.shards) }
}

export function pointSummaryOf(point: JournalPoint): BackupSummary {
  const { name, logs } = point
  return commonFields({ ...point, id: name, kind: 'point', timeMs: timeOfName(name) }, logs)
}

function commonFields(
  {
    id,
    kind,
    timeMs,
    clusterId,
    level,
  }: Pick<BackupSummary, 'id' | 'kind' | 'clusterId' | 'level'> & { readonly timeMs: number },
  shards: readonly PointLog[],
): BackupSummary {
  const listed = shards.filter(({ topic }) => topic !== kafkaTopicName)
  return {
    id,
    kind,
    time: new Date(timeMs).toISOString(),
    clusterId,
    level,
    // One of the shards is the metadata.
    topics: new Set(listed.map(({ shard }) => shard.topicId)).size - 1,
    partitions: listed.length - 1,
  }
}

function describe(id: string, read: () => BackupSummary): BackupSummary | Unreadable {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    const { code, message } = error
    if (code !== 'QUORATE_BACKUP_DAMAGED' && code !== 'QUORATE_FORMAT_VERSION') throw error
    return { id, kind: 'unreadable', error: { code, message } }
  }
}
