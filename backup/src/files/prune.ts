// Removes old backups. The manifests go first, and the data files only once that removal is durable, so every manifest
// that survives a crash still has its files.
import { orDamage } from './catalog.ts'
import { type DatedBackup, type Keep, keptOf } from './expiry.ts'
import {
  type BackupFolder,
  DamagedFileError,
  dataName,
  dataPath,
  isSha256,
  manifestPath,
  manifestsName,
} from './layout.ts'
import { filesOf } from './manifest.ts'
import { namesIn, presentIds, readBackup } from './reader.ts'

export type { Keep } from './expiry.ts'

export interface Pruned {
  /** The ids of the removed backups, oldest first. */
  readonly removedBackups: readonly string[]
  readonly removedFiles: number
  readonly removedBytes: number
  /** The damaged manifests. If there is one, nothing was removed, because its list of files is unknown. */
  readonly blockedBy: readonly DamagedFileError[]
}

export interface PruneTarget extends BackupFolder {
  /** Throws unless this process still holds the lock. */
  checkLock(): void
  writeCatalog(backups: readonly string[]): void
}

/** Removes the backups that have expired, and then the files that no backup lists. */
export function prune(target: PruneTarget, keep: Keep): Pruned {
  const { disk, folder } = target
  const { kept, removed, needed, blockedBy } = choose(target, keep)
  const result = { removedBackups: removed, removedFiles: 0, removedBytes: 0, blockedBy }
  if (blockedBy.length > 0) return { ...result, removedBackups: [] }
  if (removed.length > 0) target.writeCatalog(kept)
  for (const id of removed) {
    target.checkLock()
    disk.removeSync(manifestPath(target, id))
  }
  // This sync is needed even if nothing was removed, because a killed run may have left its removals unsynced.
  disk.syncFolderSync(`${folder}/${manifestsName}`)
  for (const name of namesIn(target, `${folder}/${dataName}`)) {
    if (!isSha256(name) || needed.has(name)) continue
    target.checkLock()
    const file = disk.openSync(dataPath(target, name), 'read')
    try {
      result.removedBytes += file.sizeSync()
    } finally {
      file.close()
    }
    disk.removeSync(file.path)
    result.removedFiles += 1
  }
  return result
}

interface Choice {
  readonly kept: readonly string[]
  readonly removed: readonly string[]
  /** The hashes of the files that the kept backups list. */
  readonly needed: ReadonlySet<string>
  readonly blockedBy: readonly DamagedFileError[]
}

function choose(from: BackupFolder, keep: Keep): Choice {
  const backups: DatedBackup[] = []
  const blockedBy: DamagedFileError[] = []
  for (const id of presentIds(from)) {
    const backup = orDamage(() => readBackup(from, id))
    if (backup instanceof DamagedFileError) blockedBy.push(backup)
    else
      backups.push({
        id,
        timeMs: backup.manifest.timeMs,
        isBase: backup.manifest.kind === 'consistent',
      })
  }
  const kept = keptOf(backups, keep).map(({ id }) => id)
  const needed = new Set<string>()
  for (const id of kept) {
    for (const { sha256 } of readBackup(from, id).manifest.shards.flatMap(filesOf))
      needed.add(sha256)
  }
  const isKept = new Set(kept)
  const removed = backups.map(({ id }) => id).filter((id) => !isKept.has(id))
  return { kept, removed, needed, blockedBy }
}
