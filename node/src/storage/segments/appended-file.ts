// Writes new entries at the end of one segment file, for segment-appender.ts. Each write ends with an index block and
// is synced, so the segment can later grow to the end of any write without touching the file again.

import { asError, mayFail } from '../../observe/background-work.ts'
import { required } from '../../observe/invariants.ts'
import type { Disk, DiskFile } from '../disk/disk.ts'
import { Gatherer } from '../disk/gather.ts'
import { create } from '../disk/replace-file.ts'
import type { ManifestSegment } from '../folder/manifest.ts'
import type { StorageSettings } from '../folder/options.ts'
import { entryHeaderBytes, writeEntryHeader } from '../log/entry-format.ts'
import type { LogEntry } from '../log/log-entry.ts'
import type { LogMark } from '../log/log-view.ts'
import { noTimestamp } from '../log/record-timestamps.ts'
import type { Segment } from '../log-files/segment.ts'
import {
  encodeIndexBlock,
  encodeSegmentHeader,
  type IndexRow,
  type IndexRun,
} from '../log-files/segment-format.ts'
import { SegmentIndexer } from '../log-files/segment-indexer.ts'
import type { WalIdentity } from '../log-files/wal-file.ts'
import { blockBytes } from '../log-files/wal-format.ts'
import type { ShardLogState } from '../shard-log/shard-log.ts'

export interface AppendedFileOptions {
  readonly disk: Disk
  readonly identity: WalIdentity
  readonly settings: StorageSettings
  /** Schedules a function to run asynchronously inside the appenders' actor. */
  readonly continueWith: (run: () => void) => void
}

/** A write that is synced. */
export interface AppendedWrite {
  /** The state of the segment if it ends after this write. */
  readonly state: ManifestSegment
  /** The index of this write's entries. */
  readonly run: IndexRun
  /** The position of the first entry. */
  readonly position: number
  readonly entries: number
  /** The size of the entries, without the index block. */
  readonly bytes: number
}

type Written = (result: AppendedWrite | Error) => void

/**
 * An index block repeats the rows of the blocks before it, and links past those blocks, until it has this many rows.
 * Start-up therefore reads about as few blocks as for a segment that moves have written.
 */
const repeatedRowsMax = 16

export class AppendedFile {
  readonly segment: Segment
  /** The last entry in the file. */
  last: LogMark
  /** The position of the next write. */
  position: number
  readonly #log: ShardLogState
  readonly #options: AppendedFileOptions
  readonly #gatherer = new Gatherer(blockBytes)
  #file: DiskFile | undefined
  #lastRowPosition: number
  /** The position of the index block to which the next one links. */
  #linkedPosition: number
  /** The index of the entries after the block at `#linkedPosition`. */
  #rows: IndexRow[] = []
  #maxTimestampsMs: number[] = [noTimestamp]

  /** The file is created if the segment is empty. */
  constructor(log: ShardLogState, segment: Segment, options: AppendedFileOptions) {
    this.#log = log
    this.segment = segment
    this.#options = options
    this.last = segment.last
    this.position = segment.sizeBytes
    this.#lastRowPosition = segment.index.lastRowPosition
    this.#linkedPosition = segment.indexPosition
  }

  /**
   * Writes and syncs the entries, which must follow `last`. Their index block says that the file's entries are committed
   * up to `committedIndex`. No write may be in progress, and none may follow one that has failed.
   */
  write(entries: readonly LogEntry[], committedIndex: number, done: Written): void {
    this.#open((file) => {
      if (file instanceof Error) {
        done(file)
        return
      }
      const write = this.#encode(entries, committedIndex)
      if (write instanceof Error) {
        done(write)
        return
      }
      file.bypassCache?.(this.#log.servesReads ? 0 : Number.POSITIVE_INFINITY)
      file.writeDurable(this.#gatherer.finish(), this.position, (error) => {
        this.#gatherer.reset()
        this.position = write.state.sizeBytes
        this.#options.continueWith(() => done(error ?? write))
      })
    })
  }

  /** Calls `gone` if another program has deleted or replaced the file. */
  checkPlace(gone: () => void): void {
    const { disk, continueWith } = this.#options
    if (this.#file === undefined) return
    disk.guard?.checkPlace(this.#file, (error) => {
      if (error?.code === 'ENOENT') continueWith(gone)
    })
  }

  close(): void {
    this.#file?.close()
  }

  /** Opens the file unless it is open. The name of a new file is synced, because the WAL is about to refer to it. */
  #open(done: (file: DiskFile | Error) => void): void {
    const { disk, continueWith } = this.#options
    const isNew = this.position === 0
    const opened = (error: Error | undefined, file: DiskFile): void => {
      if (error === undefined) this.#file = file
      const finish = (failure: Error | undefined): void => continueWith(() => done(failure ?? file))
      if (error === undefined && isNew) disk.syncFolder(this.#log.folder, finish)
      else finish(error)
    }
    if (this.#file !== undefined) done(this.#file)
    else if (isNew) create(disk, this.segment.path, opened)
    else disk.open(this.segment.path, 'write', opened)
  }

  /** Gathers the bytes of a write. An exception is returned, so that the entries can still go to the WAL. */
  #encode(entries: readonly LogEntry[], committedIndex: number): AppendedWrite | Error {
    const { identity, settings } = this.#options
    const { shard, replicaId } = this.#log
    const { previous } = this.segment
    const gatherer = this.#gatherer
    try {
      mayFail(settings.probe, 'segments')
      if (this.position === 0)
        gatherer.add(encodeSegmentHeader({ identity, shard, replicaId, previous }))
      const position = this.position + gatherer.byteLength
      const indexer = new SegmentIndexer(settings.indexIntervalBytes, this.#lastRowPosition)
      for (const entry of entries) {
        this.last = indexer.add(entry, this.last, this.position + gatherer.byteLength)
        writeEntryHeader(gatherer.reserve(entryHeaderBytes), entry)
        for (const piece of entry.payload.pieces) gatherer.add(piece)
      }
      const state = this.#addIndexBlock(indexer, committedIndex)
      const run = { rows: indexer.rows, maxTimestampsMs: indexer.maxTimestampsMs }
      return {
        state,
        run,
        position,
        entries: entries.length,
        bytes: state.indexPosition - position,
      }
    } catch (error) {
      return asError(error)
    }
  }

  /** Ends the write with an index block, and returns the state of the segment after it. */
  #addIndexBlock(
    { rows, maxTimestampsMs }: SegmentIndexer,
    committedIndex: number,
  ): ManifestSegment {
    const [continuedMs = noTimestamp, ...laterMs] = maxTimestampsMs
    const beforeMs = required(this.#maxTimestampsMs.pop(), 'each span has a highest timestamp')
    this.#maxTimestampsMs.push(Math.max(beforeMs, continuedMs), ...laterMs)
    this.#rows.push(...rows)
    this.#lastRowPosition = rows.at(-1)?.position ?? this.#lastRowPosition
    const indexPosition = this.position + this.#gatherer.byteLength
    const block = encodeIndexBlock(indexPosition, this.last, {
      previousPosition: this.#linkedPosition,
      rows: this.#rows,
      maxTimestampsMs: this.#maxTimestampsMs,
      committedIndex,
    })
    this.#gatherer.add(block)
    if (this.#rows.length >= repeatedRowsMax) {
      this.#linkedPosition = indexPosition
      this.#rows = []
      this.#maxTimestampsMs = [noTimestamp]
    }
    const { firstIndex } = this.segment
    const sizeBytes = indexPosition + block.byteLength
    return { firstIndex, last: this.last, sizeBytes, indexPosition, ended: false }
  }
}
