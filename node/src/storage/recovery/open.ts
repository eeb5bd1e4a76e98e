// Opens a data directory for a running node. It recovers the directory (recovery.ts), finishes
// interrupted work, deletes leftovers and starts a new WAL file, all synchronously. Nothing is
// appended to the WAL file that was in use before, because a crash may have torn its last write. If
// the last WAL batch is not proven to be synced, it is written again into the new file.

import { required } from '../../observe/invariants.ts'
import { type Disk, DiskError, quorateErrorOf } from '../disk/disk.ts'
import {
  checkpointIndexOf,
  replicaName,
  segmentIndexOf,
  shardsFolder,
  trashFolder,
} from '../folder/layout.ts'
import {
  type Manifest,
  type ManifestShard,
  manifestPaths,
  writeManifestsSync,
} from '../folder/manifest.ts'
import type { StorageSettings } from '../folder/options.ts'
import { nodePair, type SlotContent } from '../hard-state/hard-state-format.ts'
import { type RecoveredHardState, settleHardStateSync } from '../hard-state/hard-state-recovery.ts'
import { isMissing, splitMissing } from '../log/missing-entry.ts'
import {
  createWalFileSync,
  WalFile,
  walFolder,
  walNumberOf,
  walPath,
} from '../log-files/wal-file.ts'
import { BatchKind, blockBytes, type PreviousBatch, RecordKind } from '../log-files/wal-format.ts'
import type { WalStart } from '../wal/wal.ts'
import { WalBatch, type WalWork } from '../wal/wal-batch.ts'
import { previousOf } from '../wal/wal-recovery.ts'
import type { ScannedFile, WalRecord } from '../wal/wal-scan.ts'
import { type LastBatch, unlessSealed } from '../wal/wal-sequence.ts'
import { type RecoveredStore, readStoreSync } from './recovery.ts'

/** The extra space, in bytes, in the small WAL file that start-up creates when the disk is nearly full. */
const scantSpaceBytes = 128 * 1024

export interface OpenedStore {
  /** What recovery found, without the contents of the WAL. The entries that are still needed are in the logs. */
  readonly store: RecoveredStore
  readonly hard: RecoveredHardState
  readonly manifest: Manifest
  readonly wal: WalStart
}

/** Recovers the data directory and prepares it for writing. Throws the errors that `openStorage` lists. */
export function openStoreSync(disk: Disk, folder: string, settings: StorageSettings): OpenedStore {
  try {
    const store = readStoreSync(disk, folder, 'write', settings.indexRowsMax)
    tellOf(store, settings)
    syncWhatWasRead(disk, folder, store)
    // Make the hard-state changes from recovery durable before anything is written to the WAL.
    const hard = settleHardStateSync(store.hard, contentsOf(store))
    const kept = manifestOfLive(store)
    removeLeftoversSync(disk, folder, kept, store)
    const batch = firstBatch(store)
    const { file, manifest: named } = newWalFile(disk, folder, settings, store, kept, batch)
    const wal = startWal(store, file, named, batch)
    const manifest = withoutLost(disk, folder, store, named)
    return { store: withoutWalContents(store), hard, manifest, wal }
  } catch (error) {
    throw quorateErrorOf(error)
  }
}

/** A node keeps the result of recovery for as long as it runs, so that result must not refer to any entries. */
function withoutWalContents(store: RecoveredStore): RecoveredStore {
  return {
    ...store,
    replicas: store.replicas.map((replica) => ({ ...replica, walEntries: [] })),
    wal: { ...store.wal, files: [], replicas: new Map(), last: undefined },
  }
}

function tellOf({ wal, hard, events }: RecoveredStore, { probe }: StorageSettings): void {
  if (unlessSealed(wal.last) !== undefined) probe.reached('storage.unproven-batch-kept')
  const isTorn = events.some(({ event }) => event === 'wal.tail-dropped')
  if (isTorn) probe.reached('storage.torn-batch-dropped')
  if (hard.mended > 0) probe.reached('storage.slot-mended')
  if (hard.damaged.length > 0) probe.reached('storage.record-lost')
}

/**
 * Fsyncs the WAL files and directories that recovery has read, because a killed process may have
 * left its changes only in the page cache.
 */
function syncWhatWasRead(disk: Disk, folder: string, store: RecoveredStore): void {
  for (const { file } of store.wal.files) file.syncSync()
  for (const { log } of store.replicas) {
    if (!disk.existsSync(log.folder)) disk.makeFolderSync(log.folder)
  }
  for (const path of [folder, walFolder(folder), shardsFolder(folder)]) disk.syncFolderSync(path)
  for (const { log } of store.replicas) {
    // Skip empty directories: recovery learned nothing from them, and there may be thousands.
    const { segmentList, checkpointList, folder: own } = log
    if (segmentList.length > 0 || checkpointList.length > 0) disk.syncFolderSync(own)
  }
}

/** Returns the new contents of the hard-state slots that recovery has to change. */
function contentsOf(store: RecoveredStore): Map<number, SlotContent> {
  const contents = new Map<number, SlotContent>()
  // Mark all damaged pairs of slots as free. The code below overrides this for pairs whose owner is known.
  for (const { pair } of store.hard.damaged) contents.set(pair, { kind: 'free' })
  for (const pair of store.droppedPairs) contents.set(pair, { kind: 'free' })
  for (const { pair, record, isRecordNew } of store.replicas) {
    if (isRecordNew) contents.set(pair, { kind: 'replica', record })
  }
  for (const { pair, shard, replicaId, isNew } of store.lost) {
    if (isNew) contents.set(pair, { kind: 'amnesiac', shard, replicaId })
  }
  if (store.isExecutedIndexNew) {
    contents.set(nodePair, { kind: 'node', executedIndex: store.executedIndex })
  }
  return contents
}

function manifestOfLive(store: RecoveredStore): Manifest {
  const { manifest } = store.found
  const live = new Map(store.replicas.map(({ log }) => [replicaName(log), log]))
  const lost = new Set(store.lost.map(replicaName))
  const shards: ManifestShard[] = []
  for (const shard of manifest.shards) {
    const log = live.get(replicaName(shard))
    if (log?.start.index === shard.start.index || lost.has(replicaName(shard))) shards.push(shard)
  }
  for (const log of live.values()) {
    // Add logs that the WAL has reset to a snapshot which the manifest does not record yet.
    const { shard, replicaId, start } = log
    const known = shards.some((each) => replicaName(each) === replicaName(log))
    if (!known && start.index > 0) shards.push({ shard, replicaId, start, segments: [] })
  }
  return { ...manifest, sequence: manifest.sequence + 1, shards }
}

/**
 * Removes the missing or unreadable WAL files from the manifest. Call it only after the new WAL
 * file has recorded what was lost with them.
 */
function withoutLost(
  disk: Disk,
  folder: string,
  { wal }: RecoveredStore,
  manifest: Manifest,
): Manifest {
  if (wal.lostFiles.length === 0) return manifest
  const lost = new Set(wal.lostFiles.map(({ number }) => number))
  const walFiles = manifest.walFiles.filter((number) => !lost.has(number))
  const without = { ...manifest, sequence: manifest.sequence + 1, walFiles }
  writeManifestsSync(disk, folder, without)
  for (const { path } of wal.lostFiles) if (disk.existsSync(path)) disk.removeSync(path)
  return without
}

/**
 * Builds the first batch of the new WAL file, or returns undefined if the WAL is new. It repeats
 * the last batch of the old WAL, unless that batch is known to be synced. It also records which
 * entries are missing and, after a loss, where each log ends, so that this information survives the
 * next crash.
 */
function firstBatch(store: RecoveredStore): WalBatch | undefined {
  const { last } = store.wal
  const settles = isLosing(store)
  if (last === undefined && !settles) return undefined
  const batch = new WalBatch()
  const add = (work: Repeated): void => batch.add({ ...work, stored: undefined }, () => {})
  for (const read of unlessSealed(last)?.read ?? []) {
    if (read.record.kind === RecordKind.reference) batch.records.push(read.record)
    else for (const work of worksOf(read)) add(work)
  }
  for (const { log } of store.replicas) {
    const { shard, replicaId, lastIndex } = log
    const work = { shard, replicaId, drop: false, copied: false, truncateAfter: undefined }
    if (settles) add({ ...work, truncateAfter: lastIndex, entries: [] })
    for (const run of log.damaged.missingRuns()) add({ ...work, copied: true, entries: run })
  }
  return batch
}

type Repeated = Omit<WalWork, 'stored'>

function worksOf({ record, entries }: WalRecord): Repeated[] {
  const { shard, replicaId, copied, kind } = record
  const work = { shard, replicaId, copied, drop: false, truncateAfter: undefined }
  switch (kind) {
    case RecordKind.dropReplica:
      return [{ ...work, drop: true, entries: [] }]
    case RecordKind.truncateAfter:
      return [{ ...work, truncateAfter: record.index, entries: [] }]
    case RecordKind.resetToSnapshot:
      return [{ ...work, reset: record, entries: [] }]
    default:
      return splitMissing(entries).map((run, number) => {
        // Mark every part after the first as `copied`, so that replaying it does not truncate the log.
        return { ...work, copied: copied || number > 0, entries: run }
      })
  }
}

/**
 * Returns the WAL file to write to next, and lists it in both manifests. It reuses the empty spare
 * file from before the restart if possible, and otherwise creates a file.
 */
function newWalFile(
  disk: Disk,
  folder: string,
  settings: StorageSettings,
  store: RecoveredStore,
  kept: Manifest,
  batch: WalBatch | undefined,
): { file: WalFile; manifest: Manifest } {
  const neededBytes = blockBytes + (batch?.measure(previousRecords(store)).sizeBytes ?? 0)
  const spare = store.wal.files.at(-1)
  if (spare !== undefined && isUsable(spare, store) && spare.sizeBytes >= neededBytes) {
    writeManifestsSync(disk, folder, kept)
    return { file: walFileOf(spare), manifest: kept }
  }
  const number = kept.nextWalFile
  const salt = settings.random.integer('wal-salt', 0x1_0000_0000)
  const make = (sizeBytes: number): WalFile =>
    createWalFileSync(disk, folder, number, sizeBytes, salt, store.identity)
  const file = makeFitting(make, Math.max(settings.walFileBytes, neededBytes), neededBytes)
  disk.syncFolderSync(walFolder(folder))
  const manifest = {
    ...kept,
    walFiles: [...kept.walFiles, number],
    nextWalFile: number + 1,
  }
  writeManifestsSync(disk, folder, manifest)
  return { file, manifest }
}

/** Creates a WAL file. If the disk is full, creates a smaller one, so that the node can still serve reads and vote. */
function makeFitting(
  make: (sizeBytes: number) => WalFile,
  wantedBytes: number,
  neededBytes: number,
): WalFile {
  const scantBytes = neededBytes + scantSpaceBytes
  try {
    return make(wantedBytes)
  } catch (error) {
    const isFull = error instanceof DiskError && error.code === 'ENOSPC'
    if (!isFull || scantBytes >= wantedBytes) throw error
    return make(scantBytes)
  }
}

function previousRecords(store: RecoveredStore): number {
  const { last } = store.wal
  if (last === undefined) return 0
  const { directory } = last.batch
  return (unlessSealed(last) ? directory.previous : directory).records.length
}

/** Returns true if the file is unused, intact and newer than every lost file. */
function isUsable(file: ScannedFile, { wal }: RecoveredStore): boolean {
  const { number, batches, tornAt, cutAt, isHeaderRead } = file
  if (batches.length > 0 || tornAt !== undefined || cutAt !== undefined || !isHeaderRead)
    return false
  return wal.lostFiles.every((lost) => lost.number < number)
}

/**
 * Converts a scanned file to a `WalFile`. A truncated file gets its actual size, so that it is not
 * recycled as a full-sized one.
 */
function walFileOf({ number, path, file, sizeBytes, cutAt, salt }: ScannedFile): WalFile {
  return new WalFile(number, path, file, cutAt ?? sizeBytes, salt)
}

/** Writes the first batch, and records the file and position of every entry in the WAL. */
function startWal(
  store: RecoveredStore,
  current: WalFile,
  manifest: Manifest,
  batch: WalBatch | undefined,
): WalStart {
  const files = store.wal.files
    .filter((file) => file.number !== current.number)
    .map((scanned) => {
      const file = walFileOf(scanned)
      file.position = file.sizeBytes
      return file
    })
  const byNumber = new Map(files.map((file) => [file.number, file]))
  for (const { log, walEntries } of store.replicas) {
    for (const { entry, place } of walEntries) {
      // The placeholder of an unreadable entry is stored in the batch that is about to be written,
      // so it points to the new file.
      const file = isMissing(entry) ? current : byNumber.get(place.fileNumber)
      const record = required(log.recordOf(entry), 'a replayed entry is in the tail of its log')
      record.place(file, isMissing(entry) ? current.position : place.position)
    }
  }
  const start = { files: [...files, current], nextFileNumber: manifest.nextWalFile }
  if (batch === undefined) {
    return { ...start, nextBatchNumber: 1, previous: previousOf(undefined), sealed: true }
  }
  const { last } = store.wal
  const { batchNumber, previous } = nextAfter(last)
  const kind = kindOf(store, batch)
  const { directoryBytes, sizeBytes } = batch.measure(previous.records.length)
  const { pieces, crc } = batch.finish(kind, batchNumber, previous, current)
  const { position } = current
  let written = position
  for (const piece of pieces) {
    current.file.writeSync(piece, written)
    written += piece.byteLength
  }
  current.file.syncSync()
  current.position += sizeBytes
  const repeated = unlessSealed(last)
  if (repeated !== undefined) placeAgain(store, repeated.read, current, position + directoryBytes)
  return {
    ...start,
    nextBatchNumber: batchNumber + 1,
    previous: {
      crc,
      fileNumber: current.number,
      position,
      payloadBytes: batch.payloadBytes,
      records: batch.records,
    },
    sealed: kind === BatchKind.seal,
  }
}

/**
 * Returns the number and the predecessor of the next WAL batch. Unless the last batch is a seal,
 * which proves that all earlier writes were synced, the next batch repeats it under the same
 * number.
 */
function nextAfter(last: LastBatch | undefined): {
  readonly batchNumber: number
  readonly previous: PreviousBatch
} {
  if (last === undefined) return { batchNumber: 1, previous: previousOf(undefined) }
  const { directory } = last.batch
  if (unlessSealed(last)) return directory
  return { batchNumber: directory.batchNumber + 1, previous: previousOf(last) }
}

function kindOf(store: RecoveredStore, batch: WalBatch): BatchKind {
  if (isLosing(store)) return BatchKind.recovered
  const repeated = unlessSealed(store.wal.last)
  return repeated?.batch.directory.kind ?? (batch.isEmpty ? BatchKind.seal : BatchKind.data)
}

/**
 * Returns true if recovery found that a WAL batch, a WAL file or the end of a log was lost, even if
 * no replica needed the lost data.
 */
function isLosing({ wal, replicas }: RecoveredStore): boolean {
  const isLost = wal.lostPlaces.length > 0 || wal.lostFiles.length > 0
  return isLost || replicas.some(({ cut }) => cut)
}

function placeAgain(
  store: RecoveredStore,
  read: readonly WalRecord[],
  file: WalFile,
  base: number,
): void {
  const logs = new Map(store.replicas.map(({ record, log }) => [replicaName(record), log]))
  let position = base
  for (const { record, entries } of read) {
    for (const entry of entries) {
      if (isMissing(entry)) continue
      logs.get(replicaName(record))?.recordOf(entry)?.place(file, position)
      position += entry.sizeBytes
    }
  }
}

/**
 * Deletes the trash, and the files that interrupted operations have left behind. Nothing refers to
 * these files, and they hold no acknowledged data. Replica directories are moved to the trash
 * first, so that the next start can finish an interrupted deletion.
 */
function removeLeftoversSync(
  disk: Disk,
  folder: string,
  manifest: Manifest,
  store: RecoveredStore,
): void {
  for (const path of manifestPaths(folder)) removeIfThere(disk, `${path}.tmp`)
  const listed = new Set(manifest.walFiles)
  for (const name of disk.listSync(walFolder(folder))) {
    const number = walNumberOf(name)
    if (number !== undefined && !listed.has(number)) disk.removeSync(walPath(folder, number))
    // This is the copy of a deleted WAL file whose restore was interrupted.
    if (/^wal-\d+\.tmp$/.test(name)) disk.removeSync(`${walFolder(folder)}/${name}`)
  }
  const live = new Map(store.replicas.map((replica) => [replicaName(replica.log), replica]))
  const lost = new Set(store.lost.map(replicaName))
  const shards = shardsFolder(folder)
  const trash = trashFolder(folder)
  for (const name of disk.listSync(shards)) {
    const replica = live.get(name)
    // Keep the files of a replica that has lost its term and vote, until that replica is dropped.
    if (lost.has(name)) continue
    if (replica !== undefined) {
      const { log, referenced } = replica
      const segments = new Set([
        ...log.segmentList.map(({ firstIndex }) => firstIndex),
        ...referenced,
      ])
      const checkpoints = new Set(log.checkpointList)
      removeUnlisted(disk, `${shards}/${name}`, segments, checkpoints)
    } else if (!disk.existsSync(`${trash}/${name}`)) {
      disk.renameSync(`${shards}/${name}`, `${trash}/${name}`)
    } else emptyFolder(disk, `${shards}/${name}`, true)
  }
  disk.syncFolderSync(shards)
  disk.syncFolderSync(trash)
  for (const name of disk.listSync(trash)) emptyFolder(disk, `${trash}/${name}`, true)
}

function removeUnlisted(
  disk: Disk,
  folder: string,
  segments: ReadonlySet<number>,
  checkpoints: ReadonlySet<number>,
): void {
  let removed = false
  for (const name of disk.listSync(folder)) {
    const segment = segmentIndexOf(name)
    const checkpoint = checkpointIndexOf(name)
    const unlisted =
      (segment !== undefined && !segments.has(segment)) ||
      (checkpoint !== undefined && !checkpoints.has(checkpoint)) ||
      name.endsWith('.tmp')
    if (unlisted) {
      disk.removeSync(`${folder}/${name}`)
      removed = true
    }
  }
  // Without this sync, a deleted damaged checkpoint could reappear after a power cut and be reported again.
  if (removed) disk.syncFolderSync(folder)
}

/** Deletes the files in a replica's directory, which never has subdirectories. */
function emptyFolder(disk: Disk, folder: string, remove: boolean): void {
  for (const name of disk.listSync(folder)) disk.removeSync(`${folder}/${name}`)
  if (remove) disk.removeSync(folder)
}

function removeIfThere(disk: Disk, path: string): void {
  if (disk.existsSync(path)) disk.removeSync(path)
}
