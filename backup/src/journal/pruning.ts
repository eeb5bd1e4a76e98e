// Deletes the journal objects that no remaining backup needs. Log positions decide that, because the times in names can
// be wrong. Objects are deleted only from the start of the journal, so no chain gets a hole, and a running command can go
// on extending its own.
import { DiskError } from '@quorate/node/storage/disk/disk'
import { metadataKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { bucketOf } from '../files/bucket-access.ts'
import { orDamage } from '../files/catalog.ts'
import type { KeptPeriod } from '../files/expiry.ts'
import { type BackupFolder, DamagedFileError } from '../files/layout.ts'
import type { BackupManifest } from '../files/manifest.ts'
import { type JournalPruner, type RemovedJournal, sizeOfFile } from '../files/prune.ts'
import { namesIn } from '../files/reader.ts'
import { type ObjectHeader, readHeader, tailBytes } from './header.ts'
import {
  hourOf,
  hourPath,
  isObjectName,
  isPointName,
  journalHours,
  journalPath,
  lastPointName,
  namesOfHour,
  objectName,
  objectPath,
  runIdOf,
  temporarySuffix,
  timeOfName,
} from './names.ts'
import { isPartlyAfter, readPoint } from './points.ts'

/** A command that has stored no point for this long is no longer running, so its unfinished object can be deleted. */
const abandonedMs = 86_400_000

interface ListedObject {
  readonly name: string
  /** The size is known only in a bucket, whose listings include it. */
  readonly sizeBytes?: number
}

/** The journal's part of one run of pruning. */
export class JournalPruning implements JournalPruner {
  readonly #from: BackupFolder
  /** The remaining consistent backup with the earliest cut. */
  #oldest: BackupManifest | undefined
  /** The time of the newest consistent backup. */
  #newestMs = 0

  constructor(from: BackupFolder) {
    this.#from = from
  }

  baseTestOf({ sinceMs, untilMs }: KeptPeriod): ((backup: BackupManifest) => boolean) | undefined {
    const from = this.#from
    const firstHour = hourOf(objectName(Math.max(0, sinceMs), '', true))
    for (const hour of journalHours(from).filter((each) => each >= firstHour)) {
      for (const name of namesOfHour(from, hour)) {
        if (timeOfName(name) > untilMs) return undefined
        if (!isPointName(name) || timeOfName(name) < sinceMs) continue
        const point = orDamage(() => readPoint(from, name))
        if (point instanceof DamagedFileError) continue
        return ({ shards }) => !isPartlyAfter(shards, point.logs)
      }
    }
    return undefined
  }

  addBase(backup: BackupManifest): void {
    if (this.#oldest === undefined || isPartlyAfter(this.#oldest.shards, backup.shards))
      this.#oldest = backup
    this.#newestMs = backup.timeMs
  }

  removeUnneeded(remove: (path: string) => void): RemovedJournal {
    const from = this.#from
    const removed = { objects: 0, bytes: 0 }
    const newest = lastPointName(from)
    if (this.#oldest === undefined || newest === undefined) return removed
    for (const { name, sizeBytes } of unneededObjects(from, this.#oldest, newest)) {
      const path = objectPath(from, name)
      removed.bytes += sizeBytes ?? sizeOfFile(from, path)
      remove(path)
      removed.objects += 1
    }
    if (bucketOf(from.disk) !== undefined) return removed
    removeEmptyHours(from, hourOf(newest))
    if (timeOfName(newest) >= this.#newestMs - abandonedMs) return removed
    for (const name of namesIn(from, journalPath(from))) {
      // A new command deletes the temporary files of all earlier ones, so only the last command can have left one.
      if (!name.startsWith(runIdOf(newest)) || !name.endsWith(temporarySuffix)) continue
      removed.bytes += sizeOfFile(from, `${journalPath(from)}/${name}`)
      remove(`${journalPath(from)}/${name}`)
    }
    return removed
  }
}

/**
 * Yields the objects before the first one with an entry that `backup` lacks. The newest point always stays, because a
 * running command continues from it. A damaged object is yielded once the backup includes a later point. An object of
 * another cluster is skipped. It can be left over in a prefix that was emptied while its journal was being written.
 */
function* unneededObjects(
  from: BackupFolder,
  backup: BackupManifest,
  newest: string,
): Generator<ListedObject> {
  const isIncluded = inclusionTestOf(backup)
  let damaged: ListedObject[] = []
  for (const hour of journalHours(from)) {
    for (const object of announcedObjects(from, hour)) {
      const header = orDamage(() => readHeader(from, object.name))
      if (header instanceof DamagedFileError) damaged.push(object)
      else if (header.clusterId !== backup.clusterId) continue
      else if (!isIncluded(header)) return
      else {
        if (header.cut !== undefined) {
          yield* damaged
          damaged = []
        }
        if (object.name < newest) yield object
      }
      if (object.name >= newest) return
    }
  }
}

/** Lists the objects of an hour, and lets a bucket fetch their headers concurrently. */
function announcedObjects(from: BackupFolder, hour: string): readonly ListedObject[] {
  const bucket = bucketOf(from.disk)
  if (bucket === undefined) return namesOfHour(from, hour).map((name) => ({ name }))
  const { objects } = bucket.listObjects(hourPath(from, hour))
  const ours = objects.filter(({ name }) => isObjectName(name) && hourOf(name) === hour)
  bucket.readAhead(ours.map(({ name }) => ({ path: objectPath(from, name), tailBytes })))
  return ours
}

/** Returns a function that says whether the backup includes all entries of an object, and its cut if it has one. */
function inclusionTestOf({ shards }: BackupManifest): (header: ObjectHeader) => boolean {
  const ends = new Map(shards.map(({ shard, end }) => [shardKey(shard), end.index]))
  const topicIds = new Set(shards.map(({ shard }) => shard.topicId))
  // A topic's id is the index of the metadata entry that created it.
  const isDeleted = (topicId: number): boolean =>
    !topicIds.has(topicId) && topicId <= (ends.get(metadataKey) ?? 0)
  return ({ ranges, cut }) =>
    !isPartlyAfter(cut?.logs ?? [], shards) &&
    ranges.every(
      ({ shard, last }) =>
        isDeleted(shard.topicId) || last.index <= (ends.get(shardKey(shard)) ?? 0),
    )
}

/** Deletes the empty directories before `newestHour`. A running command writes only to that hour or a later one. */
function removeEmptyHours(from: BackupFolder, newestHour: string): void {
  for (const hour of journalHours(from).filter((each) => each < newestHour)) {
    if (namesIn(from, hourPath(from, hour)).length > 0) continue
    try {
      from.disk.removeSync(hourPath(from, hour))
    } catch (error) {
      // A second command that lags behind may just have stored an object in it.
      if (!(error instanceof DiskError)) throw error
    }
  }
}
