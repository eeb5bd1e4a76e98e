// Turns the plan of a new cluster into one that restores a backup, and later checks a backup against that plan. The
// plan fixes the manifest, the restore time and the metadata that follows from them, because the founding nodes are
// formatted independently and must still end up with identical logs.
import { createHash } from 'node:crypto'
import { firstLevel, latestLevel } from '@quorate/node/limits/level'
import type { MetadataMachine } from '@quorate/node/metadata/machine'
import { reducedTopics } from '@quorate/node/metadata/reduced-topics'
import { restoredOffset } from '@quorate/node/partition/restore/restore-entries'
import type { Disk } from '@quorate/node/storage/disk/disk'
import type { ClusterPlan, PublicPlan } from '@quorate/node/storage/folder/plan'
import type { PlanRestore } from '@quorate/node/storage/folder/plan-restore'
import { metadataKey } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import { bucketOf } from '../files/bucket-access.ts'
import { readCatalog } from '../files/catalog.ts'
import { DamagedFileError } from '../files/layout.ts'
import type { BackupManifest } from '../files/manifest.ts'
import { type Backup, type BackupFolder, openBackup } from '../files/reader.ts'
import {
  choosePoint,
  logsOfPoint,
  type RestorePoint,
  readPoint,
  timeOfPoint,
} from '../journal/points.ts'
import { removeScratch, unpackPoint } from '../journal/unpack.ts'
import { disagreementIn } from '../replay/disagreement.ts'
import { partitionsIn, replayMetadata } from '../replay/replay.ts'
import { type RestoreTimes, restoredMetadata } from './restored-metadata.ts'

export interface RestoreRequest {
  readonly backupFolder: string
  /** The id of a backup. The default is the latest restore point. */
  readonly backupId?: string | undefined
  /** Chooses the last restore point at or before this time. */
  readonly atMs?: number | undefined
  /** A local directory for the metadata's part of the journal, which a point in the journal needs. It is deleted afterwards. */
  readonly scratch?: BackupFolder | undefined
  progress?(doneBytes: number, totalBytes: number): void
  /** The wall clock, which becomes the restore time. */
  readonly nowMs: number
  /** If true, a consistent backup is restored even if its logs disagree about a transaction. */
  readonly allowsDisagreement?: boolean
}

/** What an operator should know about a restore. */
export interface RestoreSummary {
  readonly backupId: string
  readonly oldClusterId: string
  readonly cutTimeMs: number
  /** The time of the restore point, if it is in the journal after that backup. */
  readonly pointTimeMs?: number
  readonly isSalvaged: boolean
  /** What the logs of a consistent backup disagree about, if the request has allowed that. */
  readonly disagreement?: string
  readonly wasLocked: boolean
  readonly topics: number
  /** The sorted names of the restored users. */
  readonly users: readonly string[]
  /** The topics that get fewer replicas than they had, because the new cluster has too few nodes. */
  readonly reduced: readonly { readonly topic: string; readonly replicas: number }[]
}

/** A restore point with the metadata before and after its restore. */
export interface Restoration extends RestoreTimes {
  readonly point: RestorePoint
  /** The point as a backup, for its time and plan. Read the logs with `unpackPoint` instead. */
  readonly backup: Backup
  readonly old: MetadataMachine
  readonly restored: MetadataMachine
}

/**
 * Returns `plan` with the field `restore`. The new cluster is locked if `plan` or the backup is. `plan` must be new,
 * and at the latest feature level. A consistent backup in a directory without a journal is read whole, to match its
 * transactions, because each node later reads only its own partitions. Otherwise that would delay a takeover too long.
 */
export function planRestore(
  disk: Disk,
  plan: ClusterPlan,
  request: RestoreRequest,
): { readonly plan: ClusterPlan; readonly summary: RestoreSummary } {
  if (plan.formatVersion !== latestLevel)
    throw new Error(`a restored cluster starts at level ${latestLevel}, not ${plan.formatVersion}`)
  const { backupFolder: folder, nowMs, allowsDisagreement = false } = request
  const point = choosePoint({ disk, folder }, request)
  const { base, journal } = point
  const { backup, old } = metadataOf(point, request)
  const locked: ClusterPlan = old.state.access.locked ? { ...plan, locked: true } : plan
  const restoration = restorationOf({ point, backup, old }, locked, nowMs)
  // Refuse a wrong clock now, instead of on each machine after it has copied the partition.
  for (const { topic, shard } of partitionsIn(base, logsOfPoint(point), old)) {
    const { partition } = shard.shard
    restoredOffset({ topic, partition, restoreTimeMs: nowMs }, shard.end.endOffset)
  }
  const disagreement = isReadWhole(point) ? disagreementIn(base, old) : undefined
  if (disagreement !== undefined && !allowsDisagreement) {
    const detail = `${disagreement}; choose another backup, or add --yes to restore ${backup.manifest.id} anyway`
    throw new QuorateError('QUORATE_BACKUP_DAMAGED', detail)
  }
  const { restored } = restoration
  const source = backup.manifest.plan
  const origin = {
    clusterId: source.clusterId,
    lastIndex: restored.applied.index,
    isTagged: source.formatVersion > firstLevel,
  }
  const restore: PlanRestore = {
    backupId: backup.manifest.id,
    manifestSha256: backup.sha256,
    ...(journal && { point: { name: journal.name, sha256: journal.sha256 } }),
    metadataSha256: sha256Of(restored),
    timeMs: nowMs,
    origins: [...(source.restore?.origins ?? []), origin],
  }
  const summary = { ...summaryOf(restoration), ...(disagreement !== undefined && { disagreement }) }
  return { plan: { ...locked, restore }, summary }
}

/** Opens the restore point that the plan names. Throws unless it gives the metadata that the plan expects. */
export function openRestoration(
  from: BackupFolder,
  plan: PublicPlan,
  restore: PlanRestore,
  metadataAt: (point: RestorePoint) => Pick<Restoration, 'backup' | 'old'>,
): Restoration {
  const differs = (what: string): QuorateError => {
    const detail = `${what} in ${from.folder} differs from the one for which the cluster plan was written; copy that backup to this machine`
    return new QuorateError('QUORATE_BACKUP_FOREIGN', detail)
  }
  const catalog = readCatalog(from)
  const wantedId = restore.origins.at(-1)?.clusterId
  if (!(catalog instanceof DamagedFileError) && catalog.clusterId !== wantedId) {
    const detail = `${from.folder} holds backups of cluster ${catalog.clusterId}, but the plan restores cluster ${wantedId}`
    throw new QuorateError('QUORATE_BACKUP_FOREIGN', detail)
  }
  const base = openBackup(from, restore.backupId)
  if (base.sha256 !== restore.manifestSha256) throw differs(`backup ${restore.backupId}`)
  const journal = restore.point && readPoint(from, restore.point.name)
  if (journal?.sha256 !== restore.point?.sha256) throw differs(`restore point ${journal?.name}`)
  const point = { base, journal }
  const restoration = restorationOf({ point, ...metadataAt(point) }, plan, restore.timeMs)
  if (sha256Of(restoration.restored) !== restore.metadataSha256) {
    const detail =
      'the cluster plan was edited, or written by another version of quorate; write a new plan, and format every node from it with the same version'
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  return restoration
}

function metadataOf(
  point: RestorePoint,
  { scratch, progress }: Pick<RestoreRequest, 'scratch' | 'progress'>,
): Pick<Restoration, 'backup' | 'old'> {
  if (point.journal === undefined) return { backup: point.base, old: replayMetadata(point.base) }
  if (scratch === undefined) throw new Error('a point in the journal needs a scratch directory')
  try {
    const backup = unpackPoint(point, {
      scratch,
      wanted: new Set([metadataKey]),
      ...(progress && { progress }),
    })
    return { backup, old: replayMetadata(backup) }
  } finally {
    removeScratch(scratch)
  }
}

function isReadWhole({ base, journal }: RestorePoint): boolean {
  if (journal !== undefined || bucketOf(base.disk) !== undefined) return false
  const catalog = readCatalog(base)
  return catalog instanceof DamagedFileError || !catalog.hasJournal
}

function restorationOf(
  { point, backup, old }: Pick<Restoration, 'point' | 'backup' | 'old'>,
  plan: PublicPlan,
  restoreTimeMs: number,
): Restoration {
  const times = { cutTimeMs: cutTimeOf(backup.manifest), restoreTimeMs }
  return { ...times, point, backup, old, restored: restoredMetadata(old, plan, times) }
}

/** Returns the time at which the backup's history ends. For a salvaged backup, that is the time of its newest entry. */
function cutTimeOf({ kind, timeMs, shards }: BackupManifest): number {
  if (kind !== 'salvaged') return timeMs
  return shards.reduce((latestMs, { end }) => Math.max(latestMs, end.appendTimeMs), 0) || timeMs
}

function sha256Of(metadata: MetadataMachine): string {
  return createHash('sha256').update(metadata.snapshot()).digest('hex')
}

function summaryOf({ point, backup, old, restored, cutTimeMs }: Restoration): RestoreSummary {
  const topics = old.clientTopics()
  return {
    backupId: backup.manifest.id,
    oldClusterId: old.clusterId,
    cutTimeMs,
    ...(point.journal && { pointTimeMs: timeOfPoint(point) }),
    isSalvaged: backup.manifest.kind === 'salvaged',
    wasLocked: old.state.access.locked,
    topics: topics.length,
    users: [...restored.state.access.users.keys()].sort(),
    reduced: reducedTopics(restored.state).map(({ topic, replicasBeforeRestore }) => {
      return { topic: topic.name, replicas: replicasBeforeRestore }
    }),
  }
}
