// Takes logs for a salvaged backup from the journal. It stores the logs of the latest restore point as ordinary data
// files, wherever they are ahead of the backups. If that point is damaged, it uses the last one that is not.
import { basename } from 'node:path'
import { type LogEntry, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import { orDamage } from '../files/catalog.ts'
import { readEntryFile, readState } from '../files/data-file.ts'
import { type BackupFolder, DamagedFileError } from '../files/layout.ts'
import { type BackupShard, isAhead, shardName } from '../files/manifest.ts'
import { type Backup, presentIds, readBackup } from '../files/reader.ts'
import type { ShardWriter } from '../files/shard-writer.ts'
import type { BackupWriter } from '../files/writer.ts'
import { isObjectName, lastPointName, timeOfName } from '../journal/names.ts'
import { baseOf, isPartlyAfter, latestPointName, readPoint } from '../journal/points.ts'
import { removeScratch, unpackPoint } from '../journal/unpack.ts'
import type { FoundLog } from './best-log.ts'

export interface JournalLogsOptions {
  /** A local directory as for `unpackPoint`. It is needed only if the backup directory has a journal. */
  readonly scratch?: BackupFolder | undefined
  /** Called while the journal is read. */
  unpacking?(doneBytes: number, totalBytes: number): void
}

/** What a salvaged backup has got from the journal. */
export interface JournalUse {
  /** The name of the point that has supplied logs, if one has. */
  readonly point: string | undefined
  /** Says what could not be read. If there is anything, the journal may have had later records. */
  readonly problems: readonly string[]
}

export interface JournalLogs extends JournalUse {
  readonly logs: ReadonlyMap<ShardKey, FoundLog>
}

const runBytes = 1024 * 1024

/** Stores those logs of the latest readable point that are wanted, and ahead of their `earlier` versions. */
export function storeJournalLogs(
  writer: BackupWriter,
  earlier: ReadonlyMap<ShardKey, FoundLog>,
  options: JournalLogsOptions,
  isWanted: (key: ShardKey) => boolean = () => true,
): JournalLogs {
  const logs = new Map<ShardKey, FoundLog>()
  const problems: string[] = []
  let name = latestPointName(writer)
  if (name === undefined) return { logs, point: undefined, problems }
  const { scratch, unpacking = () => {} } = options
  if (scratch === undefined) throw new Error('a scratch directory is needed to read the journal')
  const backedUp = newestConsistentLogs(writer)
  const unpack = (pointName: string): Backup | undefined => {
    const journal = readPoint(writer, pointName)
    if (isPartlyAfter(backedUp, journal.logs)) return undefined
    const ahead = journal.logs.filter(({ shard, end }) => {
      const known = earlier.get(shardKey(shard))?.shard.end
      return isWanted(shardKey(shard)) && (known === undefined || isAhead(end, known))
    })
    if (ahead.length === 0) return undefined
    const wanted = new Set(ahead.map(({ shard }) => shardKey(shard)))
    const point = { base: baseOf(writer, journal), journal }
    return unpackPoint(point, { scratch, wanted, progress: unpacking })
  }
  try {
    let unpacked: Backup | undefined
    while (name !== undefined) {
      try {
        unpacked = unpack(name)
        break
      } catch (error) {
        if (!isUnusable(error)) throw error
        if (problems.length === 0) problems.push(withoutAdvice(error))
        name = pointBefore(writer, error)
      }
    }
    if (unpacked === undefined || name === undefined) return { logs, point: undefined, problems }
    for (const log of unpacked.manifest.shards) {
      const shard = orDamage(() => storeLog(writer.newShard(log.shard), unpacked, log))
      if (shard instanceof DamagedFileError) problems.push(`for ${shardName(log)}, ${shard.detail}`)
      else logs.set(shardKey(log.shard), { shard, origin: { state: 'whole', backupId: name } })
    }
    return { logs, point: name, problems }
  } finally {
    removeScratch(scratch)
  }
}

/** A point before these logs has nothing to add, and its own base may have been pruned. */
function newestConsistentLogs(from: BackupFolder): readonly BackupShard[] {
  for (const id of presentIds(from).reverse()) {
    const backup = orDamage(() => readBackup(from, id))
    if (!(backup instanceof DamagedFileError) && backup.manifest.kind === 'consistent')
      return backup.manifest.shards
  }
  return []
}

function isUnusable(error: unknown): error is QuorateError {
  if (error instanceof DamagedFileError) return true
  return error instanceof QuorateError && error.code === 'QUORATE_BACKUP_NOT_FOUND'
}

/** An error about a journal object ends with advice for a restore, which does not apply here. */
function withoutAdvice({ detail, message }: QuorateError): string {
  return (detail ?? message).replace(/; the last restore point before it.*/, '')
}

/** Returns the last point before a damaged object. If a backup is lost instead, no earlier point would do better. */
function pointBefore(from: BackupFolder, error: QuorateError): string | undefined {
  const name = error instanceof DamagedFileError ? basename(error.path) : ''
  return isObjectName(name) ? lastPointName(from, timeOfName(name) - 1) : undefined
}

/** Reuses the files that an unpacked log has from its base backup, and copies those in the scratch directory. */
function storeLog(writer: ShardWriter, unpacked: Backup, log: BackupShard): BackupShard {
  const files = log.files.filter(({ location }) => location === undefined)
  if (log.state?.location === undefined)
    writer.adopt({ ...log, files, end: files.at(-1)?.last ?? log.start })
  else if (!writer.begin(log.start)) {
    for (const bytes of readState(unpacked, log)) writer.writeState(bytes)
    writer.endState()
  }
  for (const file of log.files.slice(files.length)) {
    let run: LogEntry[] = []
    let bytes = 0
    for (const entry of readEntryFile(unpacked, writer.last, file)) {
      run.push(entry)
      bytes += entry.sizeBytes
      if (bytes < runBytes) continue
      writer.append(run)
      run = []
      bytes = 0
    }
    writer.append(run)
  }
  return writer.finish(log.topic)
}
