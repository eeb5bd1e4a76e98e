// Removes old backups. The manifests go first, and the data files only once that removal is durable, so every manifest
// that survives a crash still has its files and its part of the journal. In a bucket, it also spares what concurrent
// runs may use.
import { bucketOf, type StoredObject } from './bucket-access.ts'
import { orDamage } from './catalog.ts'
import { type DatedBackup, firstNeeded, type Keep, type KeptPeriod, periodOf } from './expiry.ts'
import { trailersOf } from './inventory.ts'
import {
  type BackupFolder,
  checkOwner,
  DamagedFileError,
  dataName,
  dataPath,
  isSha256,
  manifestPath,
  manifestsName,
  sequenceOf,
} from './layout.ts'
import { type BackupManifest, filesOf } from './manifest.ts'
import { namesIn, presentIds, readBackup } from './reader.ts'
import {
  type BucketContents,
  listBucket,
  overtakerOf,
  type Spared,
  sparedIn,
} from './shared-bucket.ts'
import { runOf } from './trailer.ts'

export type { Keep } from './expiry.ts'

export interface Pruned {
  /** The ids of the removed backups, oldest first. */
  readonly removedBackups: readonly string[]
  readonly removedFiles: number
  readonly removedJournalObjects: number
  /** The size of the removed data files and journal objects. */
  readonly removedBytes: number
  /** The damaged manifests. If there is one, nothing was removed, because its list of files is unknown. */
  readonly blockedBy: readonly DamagedFileError[]
}

export interface PruneTarget extends BackupFolder {
  readonly clusterId: string
  /** Throws unless this process still holds the lock. */
  checkLock(): void
  /** Writes the catalog without these backups. */
  unlist(ids: ReadonlySet<string>): void
}

export interface RemovedJournal {
  readonly objects: number
  readonly bytes: number
}

/** What pruning needs from the journal. journal/pruning.ts implements it, because it builds on this folder. */
export interface JournalPruner {
  /**
   * Returns a function that says whether a backup can be the base of the period's first restore point. Returns undefined
   * if the period has no point.
   */
  baseTestOf(period: KeptPeriod): ((backup: BackupManifest) => boolean) | undefined
  /** Receives each consistent backup that remains, in the order of their ids. */
  addBase(backup: BackupManifest): void
  /** Calls `remove` for each journal object that no restore point after those backups needs. */
  removeUnneeded(remove: (path: string) => void): RemovedJournal
}

const nothing = { removedBackups: [], removedFiles: 0, removedJournalObjects: 0, removedBytes: 0 }

/** Removes the backups that have expired, and then the files and journal objects that no backup needs. */
export function prune(target: PruneTarget, keep: Keep, journal: JournalPruner): Pruned {
  const { disk, folder } = target
  const listed = listBucket(target)
  const choice = choose(target, listed, keep, journal)
  if ('damaged' in choice) {
    // A manifest that is gone was removed by a concurrent run, which also does the rest of the pruning.
    const present = new Set(presentIds(target).map((id) => manifestPath(target, id)))
    const blockedBy = choice.damaged.filter(({ path }) => present.has(path))
    return { ...nothing, blockedBy }
  }
  const { removed } = choice
  if (removed.length > 0) target.unlist(new Set(removed))
  const remove = (path: string): void => {
    target.checkLock()
    disk.removeSync(path)
  }
  for (const id of removed) remove(manifestPath(target, id))
  // This sync is needed even if nothing was removed, because a killed run may have left its removals unsynced.
  disk.syncFolderSync(`${folder}/${manifestsName}`)
  const result = { ...nothing, removedBackups: removed, blockedBy: [] }
  for (const { name, sizeBytes } of unneededFiles(target, listed, choice)) {
    remove(dataPath(target, name))
    result.removedFiles += 1
    result.removedBytes += sizeBytes
  }
  const { objects, bytes } = journal.removeUnneeded(remove)
  // A bucket deletes in the background, and this sync waits for all of its deletions.
  if (listed !== undefined) disk.syncFolderSync(`${folder}/${dataName}`)
  return { ...result, removedJournalObjects: objects, removedBytes: result.removedBytes + bytes }
}

interface Choice {
  readonly removed: readonly string[]
  /** The hashes of the files that the kept backups list, and of those that `filesOfLaterRuns` has found. */
  readonly needed: ReadonlySet<string>
  /** In a bucket, the files that were stored at or after this time stay as well. */
  readonly sparedSinceMs: number
}

/** Decides what to remove. It reads the kept manifests twice, so that only one manifest is in memory at a time. */
function choose(
  target: PruneTarget,
  listed: BucketContents | undefined,
  keep: Keep,
  journal: JournalPruner,
): Choice | { readonly damaged: readonly DamagedFileError[] } {
  const ids = listed?.manifests.objects.map(({ name }) => name) ?? presentIds(target)
  const backups: DatedBackup[] = []
  const unlisted = new Map(listed?.data.objects)
  const damaged = forEachManifest(target, ids, (manifest) => {
    checkOwner(target, manifest.clusterId, target.clusterId)
    for (const { sha256 } of manifest.shards.flatMap(filesOf)) unlisted.delete(sha256)
    backups.push({ id: manifest.id, timeMs: manifest.timeMs, isBase: isBase(manifest, listed) })
  })
  if (damaged.length > 0) return { damaged }
  const baseIds = new Set(backups.filter((each) => each.isBase).map(({ id }) => id))
  const spared = listed && sparedIn(listed.manifests, baseIds)
  const first =
    typeof keep === 'number'
      ? Math.max(0, ids.length - keep)
      : firstForPeriod(target, backups, periodOf(backups, keep), journal)
  // The newest consistent backup never expires, so that salvaged ones cannot displace the last one that is whole.
  const unexpired = new Set([...ids.slice(first), [...baseIds].at(-1)])
  const isKept = (id: string): boolean =>
    unexpired.has(id) || (spared !== undefined && sequenceOf(id) >= spared.sequence)
  const needed = new Set<string>()
  const lost = forEachManifest(target, ids.filter(isKept), (manifest) => {
    for (const { sha256 } of manifest.shards.flatMap(filesOf)) needed.add(sha256)
    // A backup that lacks a file also keeps its journal, because the operator may still put that file back.
    if (manifest.kind === 'consistent') journal.addBase(manifest)
  })
  if (lost.length > 0) return { damaged: lost }
  if (spared !== undefined)
    for (const sha256 of filesOfLaterRuns(target, [...unlisted.values()], spared))
      needed.add(sha256)
  return { removed: ids.filter((id) => !isKept(id)), needed, sparedSinceMs: spared?.sinceMs ?? 0 }
}

/**
 * Returns the hashes of the files that look too old to be spared, but that a run in progress may have uploaded. Such
 * files exist if the store's clock has gone back. No manifest lists them yet, so only their trailers identify the run.
 */
function filesOfLaterRuns(
  from: BackupFolder,
  unlisted: readonly StoredObject[],
  spared: Spared,
): string[] {
  const old = unlisted
    .filter(({ storedAtMs }) => storedAtMs < spared.sinceMs)
    .map(({ name }) => name)
  if (old.length === 0) return []
  return [...trailersOf(from, old)].flatMap(([sha256, trailer]) =>
    runOf(trailer) > spared.sequence ? [sha256] : [],
  )
}

/**
 * Returns the position of the oldest backup that a period needs. If a clock was wrong, a backup that is dated before the
 * period can lie after the period's first restore point, which then needs an older one.
 */
function firstForPeriod(
  from: BackupFolder,
  backups: readonly DatedBackup[],
  period: KeptPeriod,
  journal: JournalPruner,
): number {
  const first = firstNeeded(backups, period)
  const canBeBase = first === 0 ? undefined : journal.baseTestOf(period)
  if (canBeBase === undefined) return first
  const position = backups.slice(0, first + 1).findLastIndex(({ id, isBase }) => {
    const backup = isBase && orDamage(() => readBackup(from, id))
    return backup && (backup instanceof DamagedFileError || canBeBase(backup.manifest))
  })
  return position < 0 ? first : position
}

/** Visits the manifests that can be read, and returns the errors of the others. */
function forEachManifest(
  from: BackupFolder,
  ids: readonly string[],
  visit: (manifest: BackupManifest) => void,
): DamagedFileError[] {
  bucketOf(from.disk)?.readAhead(ids.map((id) => ({ path: manifestPath(from, id) })))
  return ids.flatMap((id) => {
    const backup = orDamage(() => readBackup(from, id))
    if (backup instanceof DamagedFileError) return backup
    visit(backup.manifest)
    return []
  })
}

/**
 * Returns true if the backup is consistent and can replace older ones. In a bucket, it cannot if it lacks files, or if
 * its run is about to withdraw it.
 */
function isBase({ id, kind, shards }: BackupManifest, listed: BucketContents | undefined): boolean {
  if (kind !== 'consistent' || listed === undefined) return kind === 'consistent'
  const { manifests, data } = listed
  const storedAtMs = manifests.objects.find(({ name }) => name === id)?.storedAtMs ?? 0
  if (overtakerOf(manifests, sequenceOf(id), storedAtMs) !== undefined) return false
  return shards.flatMap(filesOf).every((file) => data.damageOf(file) === undefined)
}

function* unneededFiles(
  from: BackupFolder,
  listed: BucketContents | undefined,
  { needed, sparedSinceMs }: Choice,
): Generator<{ readonly name: string; readonly sizeBytes: number }> {
  if (listed !== undefined) {
    for (const object of listed.data.objects.values()) {
      if (!needed.has(object.name) && object.storedAtMs < sparedSinceMs) yield object
    }
    return
  }
  for (const name of namesIn(from, `${from.folder}/${dataName}`)) {
    if (isSha256(name) && !needed.has(name))
      yield { name, sizeBytes: sizeOfFile(from, dataPath(from, name)) }
  }
}

export function sizeOfFile({ disk }: BackupFolder, path: string): number {
  const file = disk.openSync(path, 'read')
  try {
    return file.sizeSync()
  } finally {
    file.close()
  }
}
