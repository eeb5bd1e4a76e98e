// Removes old backups. The manifests go first, and the data files only once that removal is durable, so every manifest
// that survives a crash still has its files.
import { orDamage } from './catalog.ts'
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

/**
 * Keeps the newest `keep` backups and removes the others. It also keeps the newest consistent backup, so that salvaged
 * ones never displace the last backup that is known to be whole.
 */
export function prune(target: PruneTarget, keep: number): Pruned {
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
  readonly kept: string[]
  readonly removed: string[]
  /** The hashes of the files that the kept backups list. */
  readonly needed: Set<string>
  readonly blockedBy: DamagedFileError[]
}

function choose(from: BackupFolder, keep: number): Choice {
  const choice: Choice = { kept: [], removed: [], needed: new Set(), blockedBy: [] }
  let hasConsistent = false
  for (const id of presentIds(from).reverse()) {
    const backup = orDamage(() => readBackup(from, id))
    if (backup instanceof DamagedFileError) {
      choice.blockedBy.unshift(backup)
      continue
    }
    const isConsistent = backup.manifest.kind === 'consistent'
    if (choice.kept.length >= keep && (hasConsistent || !isConsistent)) {
      choice.removed.unshift(id)
      continue
    }
    if (isConsistent) hasConsistent = true
    choice.kept.unshift(id)
    for (const { sha256 } of backup.manifest.shards.flatMap(filesOf)) choice.needed.add(sha256)
  }
  return choice
}
