// The rules by which several runs share a bucket without a lock. Any run may pause between two requests for any time,
// so each rule must hold even if a decision is carried out days after it was made.
//
// 1. A run chooses its sequence number when it starts. A slow run therefore never displaces a later run's backup.
// 2. A run reuses only the files of the backups from the newest consistent one on, and files that were stored after it.
// 3. Pruning spares everything that rule 2 has allowed during the last two days, by the store's clock. That clock
//    can go back, so pruning also spares a file whose sequence number is above that of the oldest spared backup.
// 4. A run does not publish if a backup with the same or a higher sequence number was stored more than a day ago. Such a
//    run is called overtaken, and rule 3 may no longer protect its files.
// 5. A run puts its sequence number into its data files. A file that pruning has decided to delete is therefore never
//    uploaded again under the same name, where a delayed deletion would remove it.
import {
  type BucketAccess,
  bucketOf,
  type ObjectListing,
  type StoredObject,
} from './bucket-access.ts'
import {
  type BackupFolder,
  DamagedFileError,
  dataName,
  dataPath,
  isBackupId,
  isSha256,
  manifestsName,
  sequenceOf,
} from './layout.ts'
import type { DataFile } from './manifest.ts'

const dayMs = 86_400_000
/** The time of rule 3. */
const sparedMs = 2 * dayMs
/**
 * The time of rule 4. Invariant: it is well below `sparedMs`, so that a manifest is visible before pruning may delete
 * its files.
 */
const overtakenMs = dayMs

/** The data files of a bucket at one moment. One listing answers for all of them. */
export class ListedData {
  readonly objects: ReadonlyMap<string, StoredObject>
  readonly #from: BackupFolder

  constructor(from: BackupFolder, bucket: BucketAccess) {
    const { objects } = bucket.listObjects(`${from.folder}/${dataName}`)
    this.#from = from
    this.objects = new Map(
      objects.filter(({ name }) => isSha256(name)).map((object) => [object.name, object]),
    )
  }

  /** Returns the error if the file is missing or has the wrong size. */
  damageOf({ sha256, sizeBytes }: DataFile): DamagedFileError | undefined {
    const foundBytes = this.objects.get(sha256)?.sizeBytes
    if (foundBytes === sizeBytes) return undefined
    const problem =
      foundBytes === undefined
        ? 'is missing'
        : `has the wrong size: it has ${foundBytes} of ${sizeBytes} bytes`
    return new DamagedFileError(dataPath(this.#from, sha256), problem)
  }
}

/** What a bucket holds. The manifests are listed first, so that all their files are in the listing of the data. */
export interface BucketContents {
  /** The manifests, in the order of their ids. */
  readonly manifests: ObjectListing
  readonly data: ListedData
}

/** Lists the manifests and the data files of a bucket. Returns undefined for a directory. */
export function listBucket(from: BackupFolder): BucketContents | undefined {
  const bucket = bucketOf(from.disk)
  if (bucket === undefined) return undefined
  const { nowMs, objects } = bucket.listObjects(`${from.folder}/${manifestsName}`)
  const manifests = objects.filter(({ name }) => isBackupId(name))
  manifests.sort((one, other) => sequenceOf(one.name) - sequenceOf(other.name))
  return { manifests: { nowMs, objects: manifests }, data: new ListedData(from, bucket) }
}

/** Returns the manifest that forbids the run with this sequence number to publish at `atMs` by rule 4, if there is one. */
export function overtakerOf(
  { objects }: ObjectListing,
  sequence: number,
  atMs: number,
): StoredObject | undefined {
  return objects.find(
    ({ name, storedAtMs }) => sequenceOf(name) >= sequence && storedAtMs < atMs - overtakenMs,
  )
}

/** What pruning must leave for the runs that may be in progress. */
export interface Spared {
  /** The backups with at least this sequence number. */
  readonly sequence: number
  /** The data files that were stored at or after this time. */
  readonly sinceMs: number
}

/** Returns what runs may have reused during the last two days. `baseIds` are the ids of the consistent backups. */
export function sparedIn({ nowMs, objects }: ObjectListing, baseIds: ReadonlySet<string>): Spared {
  const base = objects.findLast(
    ({ name, storedAtMs }) => baseIds.has(name) && storedAtMs <= nowMs - sparedMs,
  )
  if (base === undefined) return { sequence: 0, sinceMs: Number.NEGATIVE_INFINITY }
  // Two backups can have the same sequence number. A run may have started after the earlier one, so its time counts.
  const sequence = sequenceOf(base.name)
  const sinceMs = objects
    .filter(({ name }) => sequenceOf(name) >= sequence)
    .reduce((earliestMs, { storedAtMs }) => Math.min(earliestMs, storedAtMs), base.storedAtMs)
  return { sequence, sinceMs }
}
