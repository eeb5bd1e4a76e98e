// Examines a directory before a backup is written to it. It refuses a directory that is not this cluster's backup
// directory, and finds the data files that earlier backups and interrupted runs have stored. It changes nothing.

import { isLockName } from '@quorate/node/storage/folder/layout'
import type { ShardId } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { QuorateError } from '@quorate/protocol'
import { bucketOf } from './bucket-access.ts'
import { type Catalog, orDamage, readCatalog } from './catalog.ts'
import {
  type BackupFolder,
  catalogName,
  checkOwner,
  DamagedFileError,
  dataName,
  dataPath,
  isHourName,
  isSha256,
  journalName,
  manifestsName,
  reading,
  sequenceOf,
} from './layout.ts'
import { type BackupManifest, type DataFile, type EntryFile, filesOf } from './manifest.ts'
import { namesIn, presentIds, readBackup } from './reader.ts'
import { type BucketContents, type ListedData, listBucket } from './shared-bucket.ts'
import { decodeTrailer, type Trailer, trailerBytes } from './trailer.ts'

/** Receives a stored file that continues the shard's log at `before`. For a state file, `file.last` equals `before`. */
export type FileVisitor = (shard: ShardId, before: LogMark, file: EntryFile) => void

export interface Inventory {
  /** The catalog, or undefined if it is missing or damaged. */
  readonly catalog: Catalog | undefined
  /** The files of the newest readable backup and of interrupted runs. The next backup is likely to reuse them. */
  readonly recentFiles: readonly DataFile[]
  readonly damagedManifests: readonly DamagedFileError[]
  /** The highest sequence number of any backup, or 0. */
  readonly sequence: number
  /** The data files of a bucket. It is undefined for a directory. */
  readonly listedData: ListedData | undefined
}

/** The names that a directory may contain and still count as empty. A first run that fails can leave `catalog.tmp`. */
const bystanders: ReadonlySet<string> = new Set(['lost+found', '.DS_Store', `${catalogName}.tmp`])

/**
 * Passes every file that the run may reuse to `found`. Throws QUORATE_BACKUP_FOREIGN for the directory of another
 * cluster or program, and QUORATE_FORMAT_VERSION if a newer version has written to it.
 */
export function takeInventory(
  from: BackupFolder,
  clusterId: string,
  found: FileVisitor,
): Inventory {
  // The names are listed first, because a concurrent first run in a bucket writes its catalog before anything else.
  const names = namesIn(from, from.folder)
  const catalog = readCatalog(from)
  const hasCatalog = !(catalog instanceof DamagedFileError)
  if (hasCatalog) checkOwner(from, catalog.clusterId, clusterId)
  let isOurs = hasCatalog
  const listed = listBucket(from)
  const ids = listed?.manifests.objects.map(({ name }) => name) ?? presentIds(from)
  const reusable = listed === undefined ? allIn(from, ids) : reusableIn(from, listed)
  const unlisted = new Set(reusable.files)
  const damagedManifests: DamagedFileError[] = []
  let recentFiles: DataFile[] = []
  for (const id of reusable.ids) {
    const backup = orDamage(() => readBackup(from, id))
    if (backup instanceof DamagedFileError) {
      damagedManifests.push(backup)
      continue
    }
    recentFiles = backup.manifest.shards.flatMap(filesOf)
    checkOwner(from, backup.manifest.clusterId, clusterId)
    isOurs = true
    forEachFile(backup.manifest, (shard, before, file) => {
      unlisted.delete(file.sha256)
      found(shard, before, file)
    })
  }
  if (!isOurs) checkEmpty(from, names, catalog as DamagedFileError)
  for (const [sha256, read] of trailersOf(from, [...unlisted])) {
    if (read.clusterId !== clusterId) continue
    const file = { sha256, sizeBytes: read.sizeBytes, last: read.last }
    recentFiles.push(file)
    found(read.shard, read.before, file)
  }
  const known = hasCatalog ? [...catalog.backups, ...ids] : ids
  return {
    catalog: hasCatalog ? catalog : undefined,
    recentFiles,
    damagedManifests,
    sequence: known.reduce((highest, id) => Math.max(highest, sequenceOf(id)), 0),
    listedData: listed?.data,
  }
}

/** The backups whose files a run may reuse, oldest first, and the hashes of further files that it may reuse. */
interface Reusable {
  readonly ids: readonly string[]
  readonly files: readonly string[]
}

function allIn(from: BackupFolder, ids: readonly string[]): Reusable {
  return { ids, files: namesIn(from, `${from.folder}/${dataName}`).filter(isSha256) }
}

/** Returns the newest consistent backup of a bucket and what came after it. A concurrent run may prune anything older. */
function reusableIn(from: BackupFolder, { manifests, data }: BucketContents): Reusable {
  const position = manifests.objects.findLastIndex(({ name }) => {
    const backup = orDamage(() => readBackup(from, name))
    return !(backup instanceof DamagedFileError) && backup.manifest.kind === 'consistent'
  })
  const sinceMs = manifests.objects[position]?.storedAtMs ?? Number.NEGATIVE_INFINITY
  const files = [...data.objects.values()].filter(({ storedAtMs }) => storedAtMs >= sinceMs)
  return {
    ids: manifests.objects.slice(Math.max(0, position)).map(({ name }) => name),
    files: files.map(({ name }) => name),
  }
}

function checkEmpty(
  from: BackupFolder,
  all: readonly string[],
  catalogError: DamagedFileError,
): void {
  const names = all.filter((name) => !bystanders.has(name) && !isLockName(name))
  if (names.length === 0) return
  // A running journal goes on adding objects to a bucket that has been emptied.
  const hours = names.join() === journalName ? namesIn(from, `${from.folder}/${journalName}`) : []
  if (hours.length > 0 && hours.every(isHourName)) return
  if ([catalogName, dataName, manifestsName].every((name) => names.includes(name)))
    throw catalogError
  const some = names.slice(0, 3).map((name) => JSON.stringify(name))
  const detail = `${from.folder} is not empty and has no backups; it holds ${some.join(', ')}`
  throw new QuorateError('QUORATE_BACKUP_FOREIGN', detail)
}

function forEachFile({ shards }: BackupManifest, found: FileVisitor): void {
  for (const { shard, start, state, files } of shards) {
    if (state !== undefined) found(shard, start, { ...state, last: start })
    for (const [position, file] of files.entries()) {
      found(shard, files[position - 1]?.last ?? start, file)
    }
  }
}

/** Yields the hash and the trailer of each of these data files, unless its trailer is missing or damaged. */
export function* trailersOf(
  from: BackupFolder,
  hashes: readonly string[],
): Generator<[sha256: string, trailer: Trailer & { readonly sizeBytes: number }]> {
  bucketOf(from.disk)?.readAhead(
    hashes.map((sha256) => ({ path: dataPath(from, sha256), tailBytes: trailerBytes })),
  )
  for (const sha256 of hashes) {
    const read = orDamage(() => readTrailer(from, sha256))
    if (read !== undefined && !(read instanceof DamagedFileError)) yield [sha256, read]
  }
}

function readTrailer(
  from: BackupFolder,
  sha256: string,
): (Trailer & { readonly sizeBytes: number }) | undefined {
  const path = dataPath(from, sha256)
  return reading(path, () => {
    const file = from.disk.openSync(path, 'read')
    try {
      const sizeBytes = file.sizeSync()
      if (sizeBytes < trailerBytes) return undefined
      const bytes = new Uint8Array(trailerBytes)
      file.readSync(bytes, sizeBytes - trailerBytes)
      const trailer = decodeTrailer(bytes)
      return trailer && { ...trailer, sizeBytes }
    } finally {
      file.close()
    }
  })
}
