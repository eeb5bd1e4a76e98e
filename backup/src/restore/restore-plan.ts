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
import { QuorateError } from '@quorate/protocol'
import type { BackupManifest } from '../files/manifest.ts'
import { type Backup, type BackupFolder, openBackup } from '../files/reader.ts'
import { disagreementIn } from '../replay/disagreement.ts'
import { partitionsOf, replayMetadata } from '../replay/replay.ts'
import { type RestoreTimes, restoredMetadata } from './restored-metadata.ts'

export interface RestoreRequest {
  readonly backupFolder: string
  /** The id of the backup. The default is the latest one. */
  readonly backupId?: string | undefined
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

/** A backup with the metadata before and after its restore. */
export interface Restoration extends RestoreTimes {
  readonly backup: Backup
  readonly old: MetadataMachine
  readonly restored: MetadataMachine
}

/**
 * Returns `plan` with the field `restore`. The new cluster is locked if `plan` or the backup is. `plan` must be new,
 * and at the latest feature level. A consistent backup is read whole, to match its transactions, because
 * each node later reads only its own partitions.
 */
export function planRestore(
  disk: Disk,
  plan: ClusterPlan,
  { backupFolder, backupId, nowMs, allowsDisagreement = false }: RestoreRequest,
): { readonly plan: ClusterPlan; readonly summary: RestoreSummary } {
  if (plan.formatVersion !== latestLevel)
    throw new Error(`a restored cluster starts at level ${latestLevel}, not ${plan.formatVersion}`)
  const backup = openBackup({ disk, folder: backupFolder }, backupId)
  const old = replayMetadata(backup)
  const locked: ClusterPlan = old.state.access.locked ? { ...plan, locked: true } : plan
  const restoration = restorationOf(backup, old, locked, nowMs)
  // Refuse a wrong clock now, instead of on each machine after it has copied the partition.
  for (const { topic, shard } of partitionsOf(backup, old)) {
    const { partition } = shard.shard
    restoredOffset({ topic, partition, restoreTimeMs: nowMs }, shard.end.endOffset)
  }
  const disagreement = disagreementIn(backup, old)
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
    metadataSha256: sha256Of(restored),
    timeMs: nowMs,
    origins: [...(source.restore?.origins ?? []), origin],
  }
  const summary = { ...summaryOf(restoration), ...(disagreement !== undefined && { disagreement }) }
  return { plan: { ...locked, restore }, summary }
}

/** Opens the backup that the plan names. Throws unless it gives the metadata that the plan expects. */
export function openRestoration(
  from: BackupFolder,
  plan: PublicPlan,
  restore: PlanRestore,
): Restoration {
  const backup = openBackup(from, restore.backupId)
  if (backup.sha256 !== restore.manifestSha256) {
    const detail = `backup ${restore.backupId} in ${from.folder} differs from the one for which the cluster plan was written; copy that backup to this machine`
    throw new QuorateError('QUORATE_BACKUP_FOREIGN', detail)
  }
  const restoration = restorationOf(backup, replayMetadata(backup), plan, restore.timeMs)
  if (sha256Of(restoration.restored) !== restore.metadataSha256) {
    const detail =
      'the cluster plan was edited, or written by another version of quorate; write a new plan, and format every node from it with the same version'
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  return restoration
}

function restorationOf(
  backup: Backup,
  old: MetadataMachine,
  plan: PublicPlan,
  restoreTimeMs: number,
): Restoration {
  const times = { cutTimeMs: cutTimeOf(backup.manifest), restoreTimeMs }
  return { ...times, backup, old, restored: restoredMetadata(old, plan, times) }
}

/** Returns the time at which the backup's history ends. For a salvaged backup, that is the time of its newest entry. */
function cutTimeOf({ kind, timeMs, shards }: BackupManifest): number {
  if (kind !== 'salvaged') return timeMs
  return shards.reduce((latestMs, { end }) => Math.max(latestMs, end.appendTimeMs), 0) || timeMs
}

function sha256Of(metadata: MetadataMachine): string {
  return createHash('sha256').update(metadata.snapshot()).digest('hex')
}

function summaryOf({ backup, old, restored, cutTimeMs }: Restoration): RestoreSummary {
  const topics = old.clientTopics()
  return {
    backupId: backup.manifest.id,
    oldClusterId: old.clusterId,
    cutTimeMs,
    isSalvaged: backup.manifest.kind === 'salvaged',
    wasLocked: old.state.access.locked,
    topics: topics.length,
    users: [...restored.state.access.users.keys()].sort(),
    reduced: reducedTopics(restored.state).map(({ topic, replicasBeforeRestore }) => {
      return { topic: topic.name, replicas: replicasBeforeRestore }
    }),
  }
}
