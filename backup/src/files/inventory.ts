// Examines a directory before a backup is written to it. It refuses a directory that is not this cluster's backup
// directory, and finds the data files that earlier backups and interrupted runs have stored. It changes nothing.

import { isLockName } from '@quorate/node/storage/folder/layout'
import type { ShardId } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { QuorateError } from '@quorate/protocol'
import { type Catalog, orDamage, readCatalog } from './catalog.ts'
import {
  type BackupFolder,
  catalogName,
  DamagedFileError,
  dataName,
  dataPath,
  isSha256,
  manifestsName,
  reading,
} from './layout.ts'
import { type BackupManifest, type DataFile, type EntryFile, filesOf } from './manifest.ts'
import { namesIn, presentIds, readBackup } from './reader.ts'
import { decodeTrailer, type Trailer, trailerBytes } from './trailer.ts'

/** Receives a stored file that continues the shard's log at `before`. For a state file, `file.last` equals `before`. */
export type FileVisitor = (shard: ShardId, before: LogMark, file: EntryFile) => void

export interface Inventory {
  /** It is undefined if the catalog is missing or damaged. */
  readonly catalog: Catalog | undefined
  /** The files of the newest readable backup and of interrupted runs. The next backup is likely to reuse them. */
  readonly recentFiles: readonly DataFile[]
  readonly damagedManifests: readonly DamagedFileError[]
}

/** The names that a directory may contain and still count as empty. A first run that fails can leave `catalog.tmp`. */
const bystanders: ReadonlySet<string> = new Set(['lost+found', '.DS_Store', `${catalogName}.tmp`])

/**
 * Passes every stored file to `found`. Throws QUORATE_BACKUP_FOREIGN for the directory of another cluster or program,
 * and QUORATE_FORMAT_VERSION if a newer version has written to it.
 */
export function takeInventory(
  from: BackupFolder,
  clusterId: string,
  found: FileVisitor,
): Inventory {
  const checkOwner = (owner: string): void => {
    if (owner === clusterId) return
    const detail = `${from.folder} holds backups of cluster ${owner}, but this is cluster ${clusterId}`
    throw new QuorateError('QUORATE_BACKUP_FOREIGN', detail)
  }
  const catalog = readCatalog(from)
  const hasCatalog = !(catalog instanceof DamagedFileError)
  if (hasCatalog) checkOwner(catalog.clusterId)
  let isOurs = hasCatalog
  const unlisted = new Set(namesIn(from, `${from.folder}/${dataName}`).filter(isSha256))
  const damagedManifests: DamagedFileError[] = []
  let recentFiles: DataFile[] = []
  for (const id of presentIds(from)) {
    const backup = orDamage(() => readBackup(from, id))
    if (backup instanceof DamagedFileError) {
      damagedManifests.push(backup)
      continue
    }
    recentFiles = backup.manifest.shards.flatMap(filesOf)
    checkOwner(backup.manifest.clusterId)
    isOurs = true
    forEachFile(backup.manifest, (shard, before, file) => {
      unlisted.delete(file.sha256)
      found(shard, before, file)
    })
  }
  if (!isOurs) checkEmpty(from, catalog as DamagedFileError)
  for (const sha256 of unlisted) {
    const read = orDamage(() => readTrailer(from, sha256))
    if (read instanceof DamagedFileError || read?.clusterId !== clusterId) continue
    const file = { sha256, sizeBytes: read.sizeBytes, last: read.last }
    recentFiles.push(file)
    found(read.shard, read.before, file)
  }
  return { catalog: hasCatalog ? catalog : undefined, recentFiles, damagedManifests }
}

function checkEmpty(from: BackupFolder, catalogError: DamagedFileError): void {
  const names = namesIn(from, from.folder).filter((name) => {
    return !bystanders.has(name) && !isLockName(name)
  })
  if (names.length === 0) return
  if ([catalogName, dataName, manifestsName].every((name) => names.includes(name)))
    throw catalogError
  const some = names.slice(0, 3).map((name) => JSON.stringify(name))
  const detail = `${from.folder} is neither empty nor a backup directory; it holds ${some.join(', ')}`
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
