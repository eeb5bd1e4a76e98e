// Finds out where a new command goes on with the journal. The directory is the command's only durable state.
import { metadataKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import { orDamage, readCatalog } from '../files/catalog.ts'
import { type BackupFolder, checkOwner, DamagedFileError } from '../files/layout.ts'
import type { BackupManifest } from '../files/manifest.ts'
import { sizeOfFile } from '../files/prune.ts'
import { presentIds, readBackup } from '../files/reader.ts'
import { type PointLog, readHeader } from '../journal/header.ts'
import { lastPointName, namesAfter, newestTime, objectPath } from '../journal/names.ts'
import { baseOf, isPartlyAfter, readPoint } from '../journal/points.ts'
import { type ChainEnd, type JournalWriterOptions, plausibleTime } from './journal-writer.ts'

type Directory = BackupFolder & Pick<JournalWriterOptions, 'wallMs'>

export interface JournalStart {
  readonly end: ChainEnd
  /** The newest consistent backup. */
  readonly backup: BackupManifest
  /** True if a manifest is damaged, which blocks pruning. */
  readonly hasDamagedManifest: boolean
  /** An estimate of the size of the journal after `backup`. */
  readonly journalBytes: number
}

/**
 * Returns the newest point, or the newest consistent backup if that is later or the point is unusable. Returns
 * undefined if a backup must be taken first. Throws QUORATE_BACKUP_FOREIGN for the directory of another cluster.
 */
export function findJournalStart(
  from: Directory,
  clusterId: string,
  warn: (text: string) => void,
): JournalStart | undefined {
  const catalog = readCatalog(from)
  if (catalog instanceof DamagedFileError) return undefined
  checkOwner(from, catalog.clusterId, clusterId)
  if (!catalog.hasJournal) return undefined
  let backup: BackupManifest | undefined
  let hasDamagedManifest = false
  for (const id of presentIds(from)) {
    const read = orDamage(() => readBackup(from, id))
    if (read instanceof DamagedFileError) hasDamagedManifest = true
    else if (read.manifest.kind === 'consistent') backup = read.manifest
  }
  if (backup === undefined) return undefined
  const journalBytes = journalBytesAfter(from, backup.timeMs)
  return { end: chainEnd(from, backup, warn), backup, hasDamagedManifest, journalBytes }
}

/** A day has thousands of objects, and each size is a request to a bucket, so only this many are measured. */
const measuredObjectsMax = 32

function journalBytesAfter(from: Directory, timeMs: number): number {
  try {
    const names = [...namesAfter(from, timeMs)]
    const step = Math.ceil(names.length / measuredObjectsMax)
    const measured = names.filter((_name, index) => index % step === 0)
    const bytes = measured.reduce((sum, name) => sum + sizeOfFile(from, objectPath(from, name)), 0)
    return (bytes * names.length) / Math.max(1, measured.length)
  } catch {
    // Another command may have just removed an object. Without the estimate, the next backup is still due within a day.
    return 0
  }
}

function chainEnd(from: Directory, backup: BackupManifest, warn: (text: string) => void): ChainEnd {
  const timeMs = Math.max(newestTime(from), plausibleTime(from, backup.timeMs))
  const name = lastPointName(from)
  try {
    const point = name === undefined ? undefined : readPoint(from, name)
    if (point !== undefined && !isPartlyAfter(backup.shards, point.logs)) {
      baseOf(from, point)
      const { firstMetadataIndex, logs } = point
      return { previous: name, firstMetadataIndex, timeMs, logs }
    }
  } catch (error) {
    if (!(error instanceof QuorateError) || !unusableCodes.has(error.code)) throw error
    warn(`${error.detail}; the journal goes on from backup ${backup.id}`)
  }
  const metadata = backup.shards.find(({ shard }) => shardKey(shard) === metadataKey)
  const firstMetadataIndex = metadata?.end.index ?? 0
  return { previous: undefined, firstMetadataIndex, timeMs, logs: backup.shards }
}

/** A restore point that this command has stored. */
export interface StoredPoint {
  readonly name: string
  readonly logs: readonly PointLog[]
}

/** Returns the error of a point's object if it has been deleted or damaged, and later points still need it. */
export function lossOf(from: BackupFolder, point: StoredPoint): DamagedFileError | undefined {
  const header = orDamage(() => readHeader(from, point.name))
  if (!(header instanceof DamagedFileError)) return undefined
  const id = presentIds(from).at(-1)
  const backup = id === undefined ? undefined : orDamage(() => readBackup(from, id))
  if (backup === undefined || backup instanceof DamagedFileError) return header
  const { kind, shards } = backup.manifest
  return kind === 'consistent' && !isPartlyAfter(point.logs, shards) ? undefined : header
}

const unusableCodes: ReadonlySet<string> = new Set([
  'QUORATE_BACKUP_DAMAGED',
  'QUORATE_BACKUP_NOT_FOUND',
])
