// Reads the whole WAL at start-up, for recovery.ts. It scans the files that the manifest lists,
// puts their batches in order, and replays them for each replica. Damage does not make it fail.
// Instead, the affected replicas are marked as having unreadable entries (holes) or as possibly
// missing their last entries (an unknown tail). It changes nothing on disk.
import type { Disk } from '../disk/disk.ts'
import { replicaName } from '../folder/layout.ts'
import type { Manifest } from '../folder/manifest.ts'
import type { LogMark } from '../log/log-view.ts'
import { type WalIdentity, walPath } from '../log-files/wal-file.ts'
import { noPreviousBatch, type PreviousBatch, RecordKind } from '../log-files/wal-format.ts'
import { followReferenceSync } from './wal-read.ts'
import { ReplicaReplay } from './wal-replay.ts'
import { type LostFile, type ScannedFile, scanWalFileSync, type WalRecord } from './wal-scan.ts'
import { isScanned, type LastBatch, type LostPlace, readSequence } from './wal-sequence.ts'

export interface StorageEvent {
  readonly event: string
  readonly [field: string]: unknown
}

export interface RecoveredWal {
  readonly files: readonly ScannedFile[]
  readonly lostFiles: readonly LostFile[]
  /** The result of replaying the WAL for each replica, by `replicaName`. */
  readonly replicas: ReadonlyMap<string, ReplicaReplay>
  /**
   * The replicas that have records in the WAL but no readable hard state, by name, each with its
   * highest entry index (or 0). Replicas that the WAL marks as dropped are left out.
   */
  readonly strangers: ReadonlyMap<string, number>
  /** The last valid batch, or undefined if the WAL is new. */
  readonly last: LastBatch | undefined
  /**
   * The file ranges in which whole batches were lost, together with all copies of their
   * directories. Losses that an earlier start-up has handled are left out.
   */
  readonly lostPlaces: readonly LostPlace[]
  readonly events: readonly StorageEvent[]
}

/** The part of a replica's log that is in segments. The WAL continues from there. */
export interface SettledReplica {
  readonly start: LogMark
  readonly settled: LogMark
}

/** Replays the WAL for the replicas in `settled`, a map whose keys come from `replicaName`. */
export function recoverWalSync(
  disk: Disk,
  folder: string,
  manifest: Manifest,
  identity: WalIdentity,
  settled: ReadonlyMap<string, SettledReplica>,
  mode: 'read' | 'write',
): RecoveredWal {
  const found = manifest.walFiles.map((number) => {
    return scanWalFileSync(disk, folder, number, identity, mode)
  })
  const replicas = new Map<string, ReplicaReplay>()
  for (const [name, { start, settled: mark }] of settled) {
    replicas.set(name, new ReplicaReplay(start, mark))
  }
  const strangers = new Map<string, number>()
  let lostPlaces: LostPlace[] = []
  let settles = false
  const last = readSequence(found, (step) => {
    if (step.kind === 'recovered') {
      lostPlaces = []
      settles = true
      for (const replica of replicas.values()) replica.settleLosses()
      return
    }
    if (step.kind === 'lost') {
      lostPlaces.push(step.place)
      for (const replica of replicas.values()) replica.lost(step.place)
      return
    }
    for (const listed of step.read) {
      const name = replicaName(listed.record)
      const replica = replicas.get(name)
      const settledIndex = settled.get(name)?.settled.index ?? Number.POSITIVE_INFINITY
      const read =
        listed.record.kind === RecordKind.reference
          ? followReferenceSync(disk, folder, listed, settledIndex)
          : listed
      if (replica !== undefined && settles && read.record.kind === RecordKind.truncateAfter) {
        replica.endedAt(read.record.index, placeOf(folder, read))
      } else if (replica !== undefined) replica.play(read)
      else if (read.record.kind === RecordKind.dropReplica) strangers.delete(name)
      else {
        const index = read.entries.at(-1)?.index ?? 0
        strangers.set(name, Math.max(index, strangers.get(name) ?? 0))
      }
    }
    settles = false
  })
  const files = found.filter(isScanned)
  return {
    files,
    lostFiles: found.filter((file): file is LostFile => !isScanned(file)),
    replicas,
    strangers,
    last,
    lostPlaces,
    events: [...tornTails(files, last), ...lostPlaces.map(lostEvent)],
  }
}

function placeOf(folder: string, { record, fileNumber }: WalRecord): LostPlace {
  const detail = `an earlier start found entries up to ${record.index}`
  return { path: walPath(folder, fileNumber), from: 0, to: 0, detail }
}

/** Returns events for incomplete directories after the last batch, which are torn writes. */
function tornTails(files: readonly ScannedFile[], last: LastBatch | undefined): StorageEvent[] {
  const lastNumber = last?.file.number ?? 0
  const events: StorageEvent[] = []
  for (const { number, path, tornAt, sizeBytes } of files) {
    if (tornAt === undefined || number < lastNumber) continue
    if (last?.file.number === number && tornAt < last.batch.position) continue
    events.push({
      event: 'wal.tail-dropped',
      file: path,
      from: tornAt,
      to: sizeBytes,
      batchNumber: (last?.batch.directory.batchNumber ?? 0) + 1,
      reason: 'its batch directory is not readable',
    })
  }
  return events
}

function lostEvent({ path, from, to, detail }: LostPlace): StorageEvent {
  return { event: 'wal.batches-lost', file: path, from, to, reason: detail }
}

/** Returns the description of `last` that the next batch stores as its `previous` field. */
export function previousOf(last: LastBatch | undefined): PreviousBatch {
  if (last === undefined) return noPreviousBatch
  const { directory, position } = last.batch
  return {
    crc: directory.crc,
    fileNumber: directory.fileNumber,
    position,
    payloadBytes: directory.payloadBytes,
    records: directory.records,
  }
}
