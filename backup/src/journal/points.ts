// Chooses the moment to restore. A restore point is either a backup, or a journal object together with the backup from
// which the journal leads to it. Like reader.ts, this code takes no lock and writes nothing.
import { metadataKey, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import { bucketOf } from '../files/bucket-access.ts'
import { orDamage } from '../files/catalog.ts'
import { type BackupFolder, DamagedFileError, sequenceOf, timeOfBackupId } from '../files/layout.ts'
import type { BackupManifest } from '../files/manifest.ts'
import { type Backup, backupIds, chooseBackup, openBackup, readBackup } from '../files/reader.ts'
import { type ObjectHeader, type PointCut, type PointLog, readHeader, tailBytes } from './header.ts'
import {
  isObjectName,
  lastPointName,
  lastPointsOfRuns,
  namesAfter,
  objectPath,
  timeOfName,
} from './names.ts'

export interface JournalPoint extends PointCut {
  readonly name: string
  /** The SHA-256 of the object's header. */
  readonly sha256: string
  readonly clusterId: string
  readonly firstMetadataIndex: number
}

export interface RestorePoint {
  /** The backup to restore. If there is a journal point, the backup is consistent, and no log of it ends later. */
  readonly base: Backup
  readonly journal?: JournalPoint | undefined
}

/** Without either field, the latest point is chosen. */
export interface PointChoice {
  /** The id of a backup, or the name of a point in the journal. */
  readonly backupId?: string | undefined
  /** Chooses the last consistent point at or before this time. */
  readonly atMs?: number | undefined
}

/** The number of suitable backups that are compared, newest first. The newest is the best, unless two commands wrote at once. */
const candidatesMax = 4

/**
 * Returns the chosen point. If that is damaged, it throws QUORATE_BACKUP_DAMAGED instead of choosing an earlier one.
 * Throws QUORATE_BACKUP_NOT_FOUND if there is no such point.
 */
export function choosePoint(from: BackupFolder, choice: PointChoice = {}): RestorePoint {
  const { backupId, atMs } = choice
  if (backupId !== undefined && isObjectName(backupId)) {
    const journal = readPoint(from, backupId)
    return { base: baseOf(from, journal), journal }
  }
  if (backupId !== undefined) return { base: openBackup(from, backupId) }
  const name = atMs === undefined ? latestPointName(from) : lastPointName(from, atMs)
  const point = lastStoredPoint(from, name, atMs)
  if (atMs !== undefined) checkNoneMissing(point, name, atMs)
  return point
}

/** Chooses between the journal's point `name` and the last backup. */
function lastStoredPoint(
  from: BackupFolder,
  name: string | undefined,
  atMs: number | undefined,
): RestorePoint {
  const backup =
    atMs === undefined ? readBackup(from, latestBackupId(from)) : lastBackupAt(from, atMs)
  if (name === undefined) {
    if (backup === undefined) throw nothingAt(from, atMs ?? 0)
    return { base: backup }
  }
  if (backup && name <= (backup.manifest.replacedPoint ?? '')) return { base: backup }
  const journal = orDamage(() => readPoint(from, name))
  if (journal instanceof DamagedFileError) {
    // The damage does not matter if a backup was taken after that object.
    if (backup && timeOfName(name) < backup.manifest.timeMs) return { base: backup }
    throw withEarlierPoint(from, name, journal)
  }
  if (backup && isLater(backup, journal)) return { base: backup }
  return { base: baseOf(from, journal), journal }
}

/**
 * Throws if an object after the chosen point is missing, and may have been the right point for `atMs`. It looks for the
 * predecessor of each object, up to the first one after `atMs`. `name` is the journal's last point at `atMs`, if any.
 */
function checkNoneMissing(chosen: RestorePoint, name: string | undefined, atMs: number): void {
  const from = chosen.base
  // The chosen backup can be dated before `name`, and the objects before that name may have been pruned.
  const chosenMs = Math.max(timeOfPoint(chosen), name === undefined ? 0 : timeOfName(name))
  if (chosenMs >= atMs) return
  const present = new Set<string>()
  const isLost = (previous: string, next: ObjectHeader): boolean => {
    if (present.has(previous) || timeOfName(previous) <= chosenMs) return false
    // Pruning removes the start of the journal, but only as far as a backup has the same entries.
    return name !== undefined || isPartlyAfter(logsBefore(next), logsOfPoint(chosen))
  }
  for (const next of namesAfter(from, chosenMs)) {
    const header = orDamage(() => readHeader(from, next))
    if (
      !(header instanceof DamagedFileError) &&
      header.previous &&
      isLost(header.previous, header)
    ) {
      const problem = `is missing; the last restore point before it is ${new Date(chosenMs).toISOString()}, which --at can choose`
      throw new DamagedFileError(objectPath(from, header.previous), problem)
    }
    if (timeOfName(next) > atMs) return
    present.add(next)
  }
}

/** Returns where the logs ended before an object, as far as its header shows that. */
function logsBefore({ ranges, cut }: ObjectHeader): PointLog[] {
  const changed = new Set(ranges.map(({ shard }) => shardKey(shard)))
  return [
    ...(cut?.logs ?? []).filter(({ shard }) => !changed.has(shardKey(shard))),
    ...ranges.flatMap(({ shard, before, state }) => (state ? [] : { shard, end: before })),
  ]
}

/**
 * Returns the name of the point whose cut is the latest, if there is a point. That is the last name, unless two commands
 * have written at once. One of them may then have seen a wrong clock, or have uploaded a point late, so the last points
 * of all recent commands are compared by their logs.
 */
export function latestPointName(from: BackupFolder): string | undefined {
  const [newest, ...others] = lastPointsOfRuns(from)
  if (newest === undefined || others.length === 0) return newest
  const reads = [newest, ...others].map((name) => ({ path: objectPath(from, name), tailBytes }))
  bucketOf(from.disk)?.readAhead(reads)
  let latest = orDamage(() => readPoint(from, newest))
  if (latest instanceof DamagedFileError) return newest
  for (const name of others) {
    const point = orDamage(() => readPoint(from, name))
    if (!(point instanceof DamagedFileError) && isLaterCut(point.logs, latest.logs)) latest = point
  }
  return latest.name
}

/**
 * Returns the id of the backup whose cut is the latest. That is the last id, unless runs have overlapped in a bucket, because a
 * run gets its number before its cut, and a higher one if its id is taken. A backup that has the same number as the last one, or
 * is not dated before it, is therefore compared by its logs. Throws QUORATE_BACKUP_NOT_FOUND if there is no backup.
 */
export function latestBackupId(from: BackupFolder): string {
  const ids = backupIds(from)
  const lastId = ids.pop() ?? chooseBackup(from)
  const rivals = ids.filter(
    (id) => sequenceOf(id) === sequenceOf(lastId) || timeOfBackupId(id) >= timeOfBackupId(lastId),
  )
  let latest = rivals.length === 0 ? undefined : consistentManifest(from, lastId)
  if (latest === undefined) return lastId
  for (const id of rivals.slice(1 - candidatesMax)) {
    const rival = consistentManifest(from, id)
    if (rival !== undefined && isLaterCut(rival.shards, latest.shards)) latest = rival
  }
  return latest.id
}

/** Returns undefined if the backup is salvaged, or if its manifest is damaged. */
function consistentManifest(from: BackupFolder, id: string): BackupManifest | undefined {
  const backup = orDamage(() => readBackup(from, id))
  if (backup instanceof DamagedFileError) return undefined
  return backup.manifest.kind === 'consistent' ? backup.manifest : undefined
}

/**
 * Returns true if the cut `one` was taken after the cut `other`. The partitions decide first, because they show one
 * instant, while the metadata is read a little later.
 */
function isLaterCut(one: readonly PointLog[], other: readonly PointLog[]): boolean {
  const isPartition = ({ shard }: PointLog): boolean => shardKey(shard) !== metadataKey
  return !isPartlyAfter(other.filter(isPartition), one) && isPartlyAfter(one, other)
}

/** Returns the time that the commands print for a point. `--at` with this time chooses it. */
export function timeOfPoint({ base, journal }: RestorePoint): number {
  return journal === undefined ? base.manifest.timeMs : timeOfName(journal.name)
}

/** Returns the logs of a point, and where each ends. */
export function logsOfPoint({ base, journal }: RestorePoint): readonly PointLog[] {
  return journal?.logs ?? base.manifest.shards
}

/** Reads the header of a restore point in the journal. Throws QUORATE_BACKUP_DAMAGED. */
export function readPoint(from: BackupFolder, name: string): JournalPoint {
  const { cut, sha256, clusterId, firstMetadataIndex } = readHeader(from, name)
  if (cut === undefined) throw new DamagedFileError(objectPath(from, name), 'is no restore point')
  return { ...cut, name, sha256, clusterId, firstMetadataIndex }
}

/**
 * Returns true if some log of `one` ends after the same log of `other`, by its index or by its append time. Within one
 * history, a later append time implies a higher index. If a cluster was rolled back to copies of its disks, its new
 * history has lower indexes but later times than the lost one, so neither is taken for a continuation of the other.
 */
export function isPartlyAfter(one: readonly PointLog[], other: readonly PointLog[]): boolean {
  const ends = new Map(other.map(({ shard, end }) => [shardKey(shard), end]))
  return one.some(({ shard, end }) => {
    const otherEnd = ends.get(shardKey(shard)) ?? end
    return end.index > otherEnd.index || end.appendTimeMs > otherEnd.appendTimeMs
  })
}

/** Extends the error about a journal object with the time of the last restore point before that object. */
export function withEarlierPoint(
  from: BackupFolder,
  name: string,
  error: DamagedFileError,
): DamagedFileError {
  const atMs = timeOfName(name) - 1
  const point = lastPointName(from, atMs)
  const backup = orDamage(() => lastBackupAt(from, atMs))
  if (backup === undefined || backup instanceof DamagedFileError) return error
  const timeMs = Math.max(backup.manifest.timeMs, point === undefined ? 0 : timeOfName(point))
  const problem = `${error.problem}; the last restore point before it is ${new Date(timeMs).toISOString()}, which --at can choose`
  return new DamagedFileError(error.path, problem, error.cause)
}

/**
 * Returns true if the backup is a later moment than the point. The logs decide that. The times count only if neither is
 * ahead, or if each is ahead in some log, as can happen with a partial backup.
 */
function isLater({ manifest }: Backup, point: JournalPoint): boolean {
  const isBackupAhead = isPartlyAfter(manifest.shards, point.logs)
  const isPointAhead = isPartlyAfter(point.logs, manifest.shards)
  if (isBackupAhead !== isPointAhead) return isBackupAhead
  if (!isBackupAhead && manifest.kind === 'salvaged') return false
  return manifest.timeMs >= timeOfName(point.name)
}

/** Returns the consistent backup with the latest time up to `atMs`. Throws if a damaged manifest may be that backup's. */
function lastBackupAt(from: BackupFolder, atMs: number): Backup | undefined {
  const ids = backupIds(from).filter((id) => timeOfBackupId(id) <= atMs)
  ids.sort((one, other) => timeOfBackupId(one) - timeOfBackupId(other))
  let best: Backup | undefined
  for (const id of ids.reverse()) {
    // The time in an id is rounded down to a second, so all backups of the same second must be compared.
    if (best !== undefined && timeOfBackupId(id) < timeOfBackupId(best.manifest.id)) break
    const backup = orDamage(() => readBackup(from, id))
    if (backup instanceof DamagedFileError) {
      // The damaged backup is not needed if the journal has a later point, which can build on an earlier backup.
      const point = lastPointName(from, atMs)
      if (point !== undefined && timeOfName(point) >= timeOfBackupId(id) + 1000) continue
      throw backup
    }
    const { kind, timeMs } = backup.manifest
    if (kind === 'consistent' && timeMs <= atMs && timeMs > (best?.manifest.timeMs ?? -1))
      best = backup
  }
  return best
}

/** Returns the most advanced consistent backup in which no log ends after the point. */
export function baseOf(from: BackupFolder, point: JournalPoint): Backup {
  const ends = endIndexes(point.logs)
  const candidates: { backup: Backup; metadataIndex: number; entries: number }[] = []
  let damage: DamagedFileError | undefined
  for (const id of backupIds(from).reverse()) {
    const backup = orDamage(() => readBackup(from, id))
    if (backup instanceof DamagedFileError) {
      damage ??= backup
      continue
    }
    const { kind, clusterId, shards } = backup.manifest
    if (clusterId !== point.clusterId)
      throw new DamagedFileError(objectPath(from, point.name), 'belongs to another cluster')
    const own = endIndexes(shards)
    const metadataIndex = own.get(metadataKey) ?? 0
    if (kind !== 'consistent' || metadataIndex < point.firstMetadataIndex) continue
    if (isPartlyAfter(shards, point.logs)) continue
    let entries = 0
    for (const [key, index] of own) if (key !== metadataKey && ends.has(key)) entries += index
    if (candidates.push({ backup, metadataIndex, entries }) === candidatesMax) break
  }
  candidates.sort((a, b) => b.entries - a.entries || b.metadataIndex - a.metadataIndex)
  const [best] = candidates
  if (best !== undefined) return best.backup
  const time = new Date(timeOfName(point.name)).toISOString()
  const detail = `${from.folder} no longer has the backup on which the restore point ${time} builds`
  throw damage ?? new QuorateError('QUORATE_BACKUP_NOT_FOUND', detail)
}

/** Returns true if `--keep` has removed the backup that a point needs. Pruning always leaves the newest object. */
export function hasExpired(from: BackupFolder, name: string): boolean {
  try {
    baseOf(from, readPoint(from, name))
    return false
  } catch (error) {
    // Whoever reads the point meets any other error again, and reports it.
    return error instanceof QuorateError && error.code === 'QUORATE_BACKUP_NOT_FOUND'
  }
}

function nothingAt(from: BackupFolder, atMs: number): QuorateError {
  // This throws the better error if there is no backup at all.
  chooseBackup(from)
  let oldestMs = Number.POSITIVE_INFINITY
  for (const id of backupIds(from)) {
    const backup = orDamage(() => readBackup(from, id))
    if (backup instanceof DamagedFileError || backup.manifest.kind !== 'consistent') continue
    oldestMs = Math.min(oldestMs, backup.manifest.timeMs)
  }
  const hint = Number.isFinite(oldestMs)
    ? `its oldest is ${new Date(oldestMs).toISOString()}`
    : 'it has no consistent backup, so choose one with --backup-id'
  const detail = `${from.folder} has no restore point at or before ${new Date(atMs).toISOString()}; ${hint}`
  return new QuorateError('QUORATE_BACKUP_NOT_FOUND', detail)
}

function endIndexes(logs: readonly PointLog[]): Map<ShardKey, number> {
  return new Map(logs.map(({ shard, end }) => [shardKey(shard), end.index]))
}
