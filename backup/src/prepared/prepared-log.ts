// The prepared files of one partition: segments and checkpoints as a node stores them, and a progress file. The log
// can be continued at the end of each of its segments, including the open one, because there is a checkpoint at each.
//
// Files are synced before the progress file lists them, and deleted only after it has stopped listing them. A power
// cut therefore loses only the work since the last save.
import { required } from '@quorate/node/observe/invariants'
import { type ApplyResult, PartitionMachine } from '@quorate/node/partition/machine/machine'
import type { SegmentRule } from '@quorate/node/replication/log-progress'
import { chunkBytes } from '@quorate/node/storage/checkpoints/checkpoint'
import { type Disk, DiskError, folderOf } from '@quorate/node/storage/disk/disk'
import { ensureFolderSync, removeTreeSync } from '@quorate/node/storage/disk/folders'
import { checkpointPath, segmentPath } from '@quorate/node/storage/folder/layout'
import type { LogEntry } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import type { IndexRun } from '@quorate/node/storage/log-files/segment-format'
import { readEntryFile } from '../files/data-file.ts'
import { defaultFileBytesMax } from '../files/file-sizes.ts'
import { type BackupShard, isSameMark } from '../files/manifest.ts'
import type { Backup, BackupFolder } from '../files/reader.ts'
import {
  applyInSteps,
  type BackupPartition,
  firstRuleOf,
  replayPartition,
} from '../replay/replay.ts'
import {
  adoptCheckpoint,
  adoptSegment,
  checkedStateBytes,
  holdsSegment,
  type OwnedFolder,
} from './adoption.ts'
import { type PreparedExtent, readExtent, readOpenIndex, writeProgress } from './progress-file.ts'
import { lastOf, ReplicaFiles, type ReplicaOwner } from './replica-files.ts'

/** A log that is open for appending, with the state at its end. The caller must close `files`. */
export interface OpenLog {
  readonly files: ReplicaFiles
  readonly machine: PartitionMachine
}

export interface FollowOptions {
  /** The segments up to this index are deleted, even if no entry records that retention has deleted them. */
  readonly startIndex: number
  /** The progress is saved whenever about this many bytes have been copied. */
  readonly stepBytes: number
  copied(bytes: number): void
}

/** Allows every format in a checkpoint, because a restored cluster starts at the latest feature level. */
const everyLevel = { has: (): boolean => true }

/** Appends an entry that the machine has just applied, and ends the segment if the machine's result says so. */
export function store(log: OpenLog, entry: LogEntry, { roll }: { readonly roll: boolean }): void {
  log.files.append(entry)
  if (!roll) return
  log.files.roll()
  checkpoint(log)
}

export function checkpoint({ files, machine }: OpenLog): void {
  files.checkpoint(() => machine.freeze(everyLevel))
}

export class PreparedLog implements OwnedFolder {
  readonly disk: Disk
  readonly folder: string
  readonly owner: ReplicaOwner
  readonly #progressPath: string
  /** What the progress file says. It is undefined if nothing is prepared. */
  #extent: PreparedExtent | undefined

  constructor(disk: Disk, folder: string, progressPath: string, owner: ReplicaOwner) {
    this.disk = disk
    this.folder = folder
    this.owner = owner
    this.#progressPath = progressPath
    this.#extent = readExtent(disk, progressPath)
  }

  /** The position of the last prepared entry, or undefined if nothing is prepared. */
  get last(): LogMark | undefined {
    return this.#extent && lastOf(this.#extent)
  }

  /**
   * Returns true if the log ends at `end`, and starts where a restore starts it. That is at `startIndex`, or later if
   * its entries say that retention has deleted more.
   */
  isAt(startIndex: number, end: LogMark): boolean {
    const extent = this.#extent
    if (extent?.announcedStartIndex === undefined || !isSameMark(lastOf(extent), end)) return false
    return extent.start.index === Math.max(startIndex, extent.announcedStartIndex)
  }

  /** Returns the index up to which the prepared entries are known to be committed ones of this cluster. */
  committedIndexIn(clusterId: string): number {
    const { committed } = this.#extent ?? {}
    return committed?.clusterId === clusterId ? Math.min(committed.index, this.last?.index ?? 0) : 0
  }

  /** Drops the newest segments, until one ends at a position for which `isKept` returns true. */
  rewind(isKept: (mark: LogMark) => boolean): void {
    const extent = this.#extent
    if (extent === undefined || isKept(lastOf(extent))) return
    const count = extent.segments.slice(0, -1).findLastIndex(({ last }) => isKept(last)) + 1
    if (count === 0) this.discard()
    else
      this.#save({
        ...extent,
        segments: extent.segments.slice(0, count),
        announcedStartIndex: undefined,
      })
  }

  /**
   * Returns a test for `rewind`, which says whether the end of a prepared segment is a position of the backup's log.
   * The chain hash then proves that all earlier entries agree. It reads a file once for all segments that end in it.
   */
  positionTest(source: BackupFolder, shard: BackupShard): (mark: LogMark) => boolean {
    const ends = this.#extent?.segments.map(({ last }) => last.index)
    const chains = new Map<number, LogMark['chain']>()
    return (mark) => {
      if (mark.index <= shard.start.index) return isSameMark(mark, shard.start)
      const at = shard.files.findIndex(({ last }) => last.index >= mark.index)
      const file = shard.files[at]
      if (file === undefined) return false
      if (file.last.index === mark.index) return isSameMark(file.last, mark)
      if (!chains.has(mark.index)) {
        const wanted = new Set(ends).add(mark.index)
        const before = shard.files[at - 1]?.last ?? shard.start
        for (const { index, chain } of readEntryFile(source, before, file)) {
          if (wanted.has(index)) chains.set(index, chain)
          if (index === mark.index) break
        }
      }
      const chain = chains.get(mark.index)
      return chain !== undefined && isSameMark({ ...mark, chain }, mark)
    }
  }

  /** Writes the owner's ids into all files. It drops the first damaged segment that it notices, and all later ones. */
  adopt(): void {
    const extent = this.#extent
    if (extent === undefined) return
    const isIntact = (mark: LogMark): boolean => checkedStateBytes(this, mark) !== undefined
    if (!adoptCheckpoint(this, extent.start) || !isIntact(extent.start)) {
      this.discard()
      return
    }
    let adopted = extent.start
    for (const segment of extent.segments) {
      if (!segment.ended && readOpenIndex(this.disk, this.#progressPath) === undefined) break
      if (!adoptSegment(this, adopted, segment) || !adoptCheckpoint(this, segment.last)) break
      adopted = segment.last
    }
    this.rewind((mark) => mark.index <= adopted.index && isIntact(mark))
  }

  /**
   * Copies the entries of a backup's log that are not prepared yet, and yields after each data file and within large
   * ones. If the prepared files turn out to be damaged, it only drops those and returns false, and the caller must try
   * again.
   */
  *follow(
    source: Backup,
    partition: BackupPartition,
    options: FollowOptions,
  ): Generator<void, boolean> {
    const { shard } = partition
    this.rewind(this.positionTest(source, shard))
    const log =
      this.#extent === undefined
        ? this.#begin(source, partition)
        : this.open(firstRuleOf(partition.topic))
    if (log === undefined) {
      this.adopt()
      return false
    }
    const { clusterId, kind } = source.manifest
    const formerIndex = this.committedIndexIn(clusterId)
    const save = (): void => {
      const index = kind === 'consistent' ? log.files.last.index : formerIndex
      this.#saveOpen(log, options.startIndex, { clusterId, index })
    }
    const entry = (each: LogEntry, result: ApplyResult): void => {
      store(log, each, result)
      options.copied(each.sizeBytes)
    }
    const turnBytes = Math.min(options.stepBytes, defaultFileBytesMax)
    try {
      // The progress is saved only between files, because a file's SHA-256 is checked at its end.
      let unsavedBytes = 0
      for (const [at, file] of shard.files.entries()) {
        if (file.last.index <= log.files.last.index) continue
        if (unsavedBytes >= options.stepBytes) {
          save()
          unsavedBytes = 0
        }
        const part = { ...shard, start: shard.files[at - 1]?.last ?? shard.start, files: [file] }
        yield* applyInSteps(source, part, log.machine, { entry }, turnBytes)
        unsavedBytes += file.sizeBytes
        yield
      }
      save()
      return true
    } catch (error) {
      // Free the unsaved files, because the next attempt needs a little space before it can delete anything.
      if (error instanceof DiskError && error.code === 'ENOSPC') {
        if (this.#extent === undefined) this.discard()
        else this.#sweep()
      }
      throw error
    } finally {
      log.files.close()
    }
  }

  /** Opens the prepared log for appending. Returns undefined if a file that this needs is damaged or not adopted. */
  open(rule: SegmentRule): OpenLog | undefined {
    const extent = required(this.#extent, 'only a prepared log is opened')
    const isOpen = extent.segments.at(-1)?.ended === false
    const openIndex = isOpen ? readOpenIndex(this.disk, this.#progressPath) : undefined
    if (isOpen && (openIndex === undefined || !this.#hasLastSegment(extent))) return undefined
    const machine = this.#machineAt(lastOf(extent), rule)
    if (machine === undefined) return undefined
    ensureFolderSync(this.disk, this.folder)
    this.#sweep()
    const files = new ReplicaFiles(this.disk, this.folder, this.owner, { ...extent, openIndex })
    return { files, machine }
  }

  /** Replaces whatever is prepared with an empty log that begins after `start`. */
  create(start: LogMark): ReplicaFiles {
    this.discard()
    this.disk.makeFolderSync(this.folder)
    this.disk.syncFolderSync(folderOf(this.folder))
    return new ReplicaFiles(this.disk, this.folder, this.owner, start)
  }

  /** Deletes all files of the log. */
  discard(): void {
    this.#extent = undefined
    if (this.disk.existsSync(this.#progressPath)) {
      this.disk.removeSync(this.#progressPath)
      this.disk.syncFolderSync(folderOf(this.#progressPath))
    }
    removeTreeSync(this.disk, this.folder)
  }

  /** Creates the log at the start of `shard`. Returns undefined if `shard` lacks the state there. */
  #begin(source: BackupFolder, { topic, shard }: BackupPartition): OpenLog | undefined {
    if (shard.state === undefined && shard.start.index > 0) return undefined
    const machine = replayPartition(source, { topic, shard: { ...shard, files: [] } })
    const files = this.create(shard.start)
    checkpoint({ files, machine })
    return { files, machine }
  }

  #saveOpen(log: OpenLog, startIndex: number, committed: PreparedExtent['committed']): void {
    const announcedStartIndex = log.machine.logStart.index
    checkpoint(log)
    log.files.forgetThrough(Math.max(startIndex, announcedStartIndex))
    const { start, segments, openIndex } = log.files.sync()
    this.#save({ start, segments, announcedStartIndex, committed }, openIndex)
  }

  #save(extent: PreparedExtent, openIndex?: IndexRun): void {
    writeProgress(this.disk, this.#progressPath, extent, openIndex)
    this.#extent = extent
    this.#sweep()
  }

  /** Deletes the files that the progress file does not list. */
  #sweep(): void {
    const { disk, folder } = this
    const { start, segments } = required(this.#extent, 'only a prepared log is swept')
    const listed = new Set([checkpointPath(folder, start.index)])
    for (const { firstIndex, last } of segments)
      listed.add(segmentPath(folder, firstIndex)).add(checkpointPath(folder, last.index))
    for (const name of disk.listSync(folder))
      if (!listed.has(`${folder}/${name}`)) removeTreeSync(disk, `${folder}/${name}`)
  }

  #hasLastSegment({ start, segments }: PreparedExtent): boolean {
    const segment = required(segments.at(-1), 'the log has an open segment')
    const path = segmentPath(this.folder, segment.firstIndex)
    if (!this.disk.existsSync(path)) return false
    const file = this.disk.openSync(path, 'read')
    try {
      return holdsSegment(file, this.owner, segments.at(-2)?.last ?? start, segment)
    } finally {
      file.close()
    }
  }

  #machineAt(mark: LogMark, rule: SegmentRule): PartitionMachine | undefined {
    if (mark.index === 0) return new PartitionMachine(rule)
    // The file is checked first, because a decoder can fail in any way on damaged bytes.
    const stateBytes = checkedStateBytes(this, mark)
    if (stateBytes === undefined) return undefined
    const reader = PartitionMachine.reader(rule)
    const file = this.disk.openSync(checkpointPath(this.folder, mark.index), 'read')
    try {
      const fileBytes = file.sizeSync()
      for (let position = fileBytes - stateBytes; position < fileBytes; position += chunkBytes) {
        const chunk = new Uint8Array(Math.min(chunkBytes, fileBytes - position))
        file.readSync(chunk, position)
        reader.read(chunk)
      }
    } finally {
      file.close()
    }
    return reader.finish()
  }
}
