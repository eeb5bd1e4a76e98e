// Verifies backups without a cluster. It checks every hash, replays every log and matches the transactions across
// partitions. It continues after damage, so that one run names every file that must be replaced.

import { metadataKey, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import { orDamage, readCatalog } from '../files/catalog.ts'
import { filePath, readBlocks, readFilesAhead } from '../files/data-file.ts'
import { type BackupFolder, DamagedFileError, manifestPath } from '../files/layout.ts'
import { type BackupShard, filesOf, shardName, sizeOf } from '../files/manifest.ts'
import { type Backup, backupIds, readBackup } from '../files/reader.ts'
import { objectPath } from '../journal/names.ts'
import { choosePoint, type JournalPoint } from '../journal/points.ts'
import { removeScratch, unpackPoint } from '../journal/unpack.ts'
import { disagreementIn } from './disagreement.ts'
import { hasTransactions } from './matching.ts'
import { partitionsOf, replayMetadata, replayPartition } from './replay.ts'

export interface BackupProblem {
  /** The path of the file that is damaged, truncated or missing. */
  readonly file: string
  /** A sentence that starts with the path. */
  readonly message: string
  /** The log that the file belongs to, such as `partition 3 of orders`. */
  readonly log?: string
}

export interface BackupVerification {
  readonly id: string
  /** The backup, unless its manifest is unreadable. */
  readonly backup?: Backup
  /** The list is empty if the backup can be restored. */
  readonly problems: readonly BackupProblem[]
}

export type VerifyProgress = (doneBytes: number, totalBytes: number) => void

/** Checks the directory's catalog. A restore does not need it, but without it a lost manifest goes unnoticed. */
export function verifyCatalog(from: BackupFolder): BackupProblem[] {
  const catalog = readCatalog(from)
  return catalog instanceof DamagedFileError ? [problemOf(catalog)] : []
}

/**
 * Verifies one backup, whose id must come from `backupIds`. It throws only if it cannot tell whether the backup is
 * intact: for a newer format, a lack of rights, or a backup that another process has pruned meanwhile.
 */
export function verifyBackup(
  from: BackupFolder,
  id: string,
  progress: VerifyProgress = () => {},
): BackupVerification {
  const backup = orDamage(() => readBackup(from, id))
  const verification =
    backup instanceof DamagedFileError
      ? { id, problems: [problemOf(backup)] }
      : { id, backup, problems: new LogChecker(backup, manifestPath(from, id), progress).run() }
  if (verification.problems.length === 0 || backupIds(from).includes(id)) return verification
  const detail = `another process removed ${id} from ${from.folder} while it was being verified`
  throw new QuorateError('QUORATE_BACKUP_NOT_FOUND', detail)
}

/**
 * Verifies a restore point in the journal, with the backup on which it builds. `scratch` is as for `unpackPoint`, and is
 * deleted afterwards. It throws only if it cannot tell whether the point is intact.
 */
export function verifyPoint(
  from: BackupFolder,
  name: string,
  scratch: BackupFolder | undefined,
  progress: VerifyProgress = () => {},
): BackupVerification & { readonly point?: JournalPoint } {
  const chosen = orDamage(() => choosePoint(from, { backupId: name }))
  if (chosen instanceof DamagedFileError) return { id: name, problems: [problemOf(chosen)] }
  if (scratch === undefined || chosen.journal === undefined)
    throw new Error(`${name} must be a point in the journal, which needs a scratch directory`)
  const known = { id: name, point: chosen.journal }
  try {
    const backup = orDamage(() => unpackPoint(chosen, { scratch, progress }))
    if (backup instanceof DamagedFileError) return { ...known, problems: [problemOf(backup)] }
    const problems = new LogChecker(backup, objectPath(from, name), progress).run()
    return { ...known, backup, problems }
  } finally {
    removeScratch(scratch)
  }
}

class LogChecker {
  readonly #backup: Backup
  /** The file that lists the logs. */
  readonly #listPath: string
  readonly #progress: VerifyProgress
  readonly #totalBytes: number
  readonly #problems: BackupProblem[] = []
  /** The logs that have not been checked yet. */
  readonly #waiting: Set<BackupShard>
  /** The size of the logs that have been checked. */
  #doneBytes = 0

  constructor(backup: Backup, listPath: string, progress: VerifyProgress) {
    this.#listPath = listPath
    this.#backup = backup
    this.#progress = progress
    this.#totalBytes = sizeOf(backup.manifest.shards)
    this.#waiting = new Set(backup.manifest.shards)
  }

  run(): BackupProblem[] {
    this.#replayAll()
    // Without the metadata, no partition can be replayed, but its files can still be hashed.
    for (const shard of this.#waiting) this.#check(shard, () => this.#hashFiles(shard))
    return this.#problems
  }

  #replayAll(): void {
    const backup = this.#backup
    const log = backup.manifest.shards.find(({ shard }) => shardKey(shard) === metadataKey)
    const metadata = log && this.#check(log, () => replayMetadata(backup))
    if (metadata === undefined) return
    const partitions = this.#ofManifest(() => partitionsOf(backup, metadata)) ?? []
    readFilesAhead(
      backup,
      partitions.flatMap(({ shard }) => filesOf(shard)),
    )
    const idle = new Set<ShardKey>()
    for (const partition of partitions) {
      let readBytes = 0
      const read = (bytes: number): void => {
        readBytes += bytes
        this.#progress(this.#doneBytes + readBytes, this.#totalBytes)
      }
      const machine = this.#check(partition.shard, () =>
        replayPartition(backup, partition, {
          state: (bytes) => read(bytes.byteLength),
          entry: (entry) => read(entry.sizeBytes),
        }),
      )
      if (machine !== undefined && !hasTransactions(machine))
        idle.add(shardKey(partition.shard.shard))
    }
    if (this.#problems.length > 0) return
    this.#ofManifest(() => {
      const disagreement = disagreementIn(backup, metadata, idle)
      if (disagreement !== undefined) throw new QuorateError('QUORATE_BACKUP_DAMAGED', disagreement)
    })
  }

  /** Runs the check of one log. If it finds damage, the log's other files are hashed too. */
  #check<Result>(shard: BackupShard, check: () => Result): Result | undefined {
    const result = orDamage(check)
    const isDamaged = result instanceof DamagedFileError
    if (isDamaged) this.#hashFiles(shard, result)
    this.#waiting.delete(shard)
    this.#doneBytes += sizeOf([shard])
    this.#progress(this.#doneBytes, this.#totalBytes)
    return isDamaged ? undefined : result
  }

  /** Hashes the files of a log. If `first` is given, it is reported, and only the files after it are read. */
  #hashFiles(shard: BackupShard, first?: DamagedFileError): void {
    const files = filesOf(shard)
    const known = files.findIndex((file) => filePath(this.#backup, file) === first?.path)
    const errors = files.slice(known + 1).map((file) =>
      orDamage(() => {
        for (const _ of readBlocks(this.#backup, file));
      }),
    )
    for (const error of [first, ...errors]) {
      if (error) this.#problems.push({ ...problemOf(error), log: shardName(shard) })
    }
  }

  /** Runs a check whose failure means that the manifest does not fit its logs. */
  #ofManifest<Result>(check: () => Result): Result | undefined {
    try {
      return check()
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'QUORATE_BACKUP_DAMAGED') throw error
      const file = this.#listPath
      this.#problems.push({ file, message: `${file} does not fit its logs: ${error.detail}` })
      return undefined
    }
  }
}

function problemOf({ path, detail, cause }: DamagedFileError): BackupProblem {
  const reason = cause instanceof Error ? ` (${cause.message})` : ''
  return { file: path, message: `${detail}${reason}` }
}
