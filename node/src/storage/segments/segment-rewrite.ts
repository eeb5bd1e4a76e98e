// Rewrites a whole segment from the readable parts of the old file, plus the entries that fill one
// hole, if any. Any other holes keep their damaged bytes, so that each hole can be repaired
// separately. The new file is synced and renamed over the old one before the manifest is updated.
// After a crash between those two steps, start-up scans the new file and rebuilds its index. Every
// step runs in the segment actor (segment-writer.ts).

import { QuorateError } from '@quorate/protocol'
import { asError, mayFail } from '../../observe/background-work.ts'
import { outOfBounds, required } from '../../observe/invariants.ts'
import { type Disk, type DiskError, type DiskFile, folderOf } from '../disk/disk.ts'
import { Gatherer } from '../disk/gather.ts'
import { backgroundPieceBytes, create } from '../disk/replace-file.ts'
import type { ManifestSegment } from '../folder/manifest.ts'
import type { LogHole } from '../log/damage.ts'
import { entryHeaderBytes, writeEntryHeader } from '../log/entry-format.ts'
import type { LogEntry } from '../log/log-entry.ts'
import type { LogMark } from '../log/log-view.ts'
import type { Segment } from '../log-files/segment.ts'
import {
  encodeIndexBlock,
  encodeSegmentHeader,
  type IndexRun,
  indexBlockOf,
} from '../log-files/segment-format.ts'
import { SegmentIndexer } from '../log-files/segment-indexer.ts'
import { blockBytes } from '../log-files/wal-format.ts'
import { beginOf } from '../shard-log/read-damage.ts'
import type { ShardLogState } from '../shard-log/shard-log.ts'
import type { MoveOptions } from './segment-move.ts'

export interface RepairTask {
  readonly log: ShardLogState
  readonly segment: Segment
  /** The hole to fill. It is undefined if only the header or the index is damaged. */
  readonly hole: LogHole | undefined
  /** The entries that fill the hole exactly. */
  readonly entries: readonly LogEntry[]
  readonly done: (error?: Error) => void
}

/**
 * Returns a rewrite task for each segment whose index had to be rebuilt at start-up. If a rewrite
 * fails, it is not retried until the next start.
 */
export function wornSegments(logs: readonly ShardLogState[]): RepairTask[] {
  return logs.flatMap((log) =>
    log.segmentList
      .filter(({ worn }) => worn)
      .map((segment) => ({ log, segment, hole: undefined, entries: [], done: () => {} })),
  )
}

export interface RewrittenSegment {
  readonly state: ManifestSegment
  readonly run: IndexRun
  /** The remaining holes, with their positions in the new file. */
  readonly holes: readonly LogHole[]
}

export class SegmentRewrite {
  readonly #task: RepairTask
  /** The old file, or undefined if it cannot be opened. */
  readonly #old: DiskFile | undefined
  readonly #options: MoveOptions
  readonly #disk: Disk
  /**
   * The completion callback. If it receives both an error and a result, the file was replaced but
   * the rename is not synced, so a crash may bring the old file back.
   */
  readonly #done: (error: Error | undefined, rewritten?: RewrittenSegment) => void
  readonly #temporary: string
  readonly #indexer: SegmentIndexer
  readonly #holes: LogHole[] = []
  readonly #gatherer = new Gatherer()
  /** The temporary file, which stays open until it is complete and synced. */
  #file: DiskFile | undefined
  #finished = false
  #at: LogMark
  #position = blockBytes

  constructor(
    task: RepairTask,
    old: DiskFile | undefined,
    options: MoveOptions,
    done: (error: Error | undefined, rewritten?: RewrittenSegment) => void,
  ) {
    this.#task = task
    this.#old = old
    this.#options = options
    this.#disk = options.disk
    this.#done = done
    this.#indexer = new SegmentIndexer(options.indexIntervalBytes)
    this.#temporary = `${task.segment.path}.tmp`
    this.#at = task.segment.previous
  }

  start(): void {
    const { log, segment } = this.#task
    const { shard, replicaId } = log
    const { previous } = segment
    create(this.#disk, this.#temporary, (error, file) => {
      this.#continue(() => {
        if (error !== undefined) {
          this.#end(error)
          return
        }
        this.#file = file
        const header = { identity: this.#options.identity, shard, replicaId, previous }
        this.#write([encodeSegmentHeader(header)], 0, () => this.#next())
      })
    })
  }

  get #openFile(): DiskFile {
    return required(this.#file, 'the temporary file is open until the rewrite ends')
  }

  /** Runs a step. An exception ends the attempt in the same way as a disk error. */
  #continue(run: () => void): void {
    this.#options.continueWith(() => {
      try {
        run()
      } catch (error) {
        if (this.#finished) throw error
        this.#abandon(asError(error))
      }
    })
  }

  #end(error: Error | undefined, rewritten?: RewrittenSegment): void {
    this.#finished = true
    this.#done(error, rewritten)
  }

  #next(): void {
    mayFail(this.#options.probe, 'segments')
    const { log, segment, hole, entries } = this.#task
    const index = this.#at.index + 1
    if (index > segment.last.index) {
      this.#finish()
      return
    }
    if (hole !== undefined && index >= hole.firstIndex && index <= hole.lastIndex) {
      this.#add(piece(entries, index - hole.firstIndex))
      return
    }
    const lost = log.damaged.at(index)
    if (lost !== undefined) {
      this.#keep(lost)
      return
    }
    const isBefore = hole !== undefined && index < hole.firstIndex
    const end = isBefore ? hole.firstIndex - 1 : segment.last.index
    log.read({ index }, { index: end, bytes: backgroundPieceBytes }, (error, _, read) => {
      this.#continue(() => {
        if (error === undefined && read.length > 0) this.#add(read)
        else this.#abandon(error ?? new Error(`no entry at index ${index}`))
      })
    })
  }

  /**
   * Copies the bytes of a hole that this rewrite does not fill. It adds an index row for them, so
   * that reads find the hole after a restart.
   */
  #keep(lost: LogHole): void {
    const { segment } = this.#task
    const { lastIndex, last } = lost
    const position = this.#position
    this.#indexer.addHole(this.#at, position)
    const isLast = lastIndex === segment.last.index
    // Do not copy the old index block that follows the last entry.
    const to = isLast && segment.indexPosition > beginOf(lost) ? segment.indexPosition : lost.to
    this.#copy(beginOf(lost), to, () => {
      this.#holes.push({ ...lost, from: position, to: this.#position })
      // The time and offset at the end of the hole are unknown, so take them from the next index
      // row. Values that are too high only make a search start earlier.
      const row = segment.rowAfter(lastIndex)
      this.#at = {
        ...last,
        appendTimeMs: row?.appendTimeMs ?? segment.last.appendTimeMs,
        endOffset: row?.offsetBefore ?? segment.last.endOffset,
      }
      this.#next()
    })
  }

  #copy(from: number, to: number, then: () => void): void {
    const old = this.#old
    if (from >= to) {
      then()
      return
    }
    if (old === undefined) {
      this.#joinHoles()
      return
    }
    const bytes = new Uint8Array(Math.min(to - from, backgroundPieceBytes))
    this.#options.gate.run((release) => {
      const read = (error: DiskError | undefined): void => {
        release()
        this.#continue(() => {
          if (error !== undefined) {
            this.#joinHoles()
            return
          }
          const position = this.#position
          this.#position += bytes.byteLength
          this.#write([bytes], position, () => this.#copy(from + bytes.byteLength, to, then))
        })
      }
      old.read(bytes, from, read)
    })
  }

  /**
   * Abandons the rewrite because a hole's bytes cannot be copied. It merges all holes of the
   * segment into one, so that a single repair fetches all their entries.
   */
  #joinHoles(): void {
    const { log, segment } = this.#task
    const inside = log.damaged
      .all()
      .filter(({ firstIndex }) => firstIndex >= segment.firstIndex)
      .filter(({ firstIndex }) => firstIndex <= segment.last.index)
    const { firstIndex, lastIndex } = log.damaged.joinInSegment(inside)
    const detail = `${log.key}: entries ${firstIndex}..${lastIndex} can only be rewritten together`
    this.#abandon(new QuorateError('QUORATE_STORAGE_DAMAGED', detail))
  }

  #add(entries: readonly LogEntry[]): void {
    this.#gatherer.reset()
    const from = this.#position
    for (const entry of entries) {
      this.#at = this.#indexer.add(entry, this.#at, this.#position)
      writeEntryHeader(this.#gatherer.reserve(entryHeaderBytes), entry)
      for (const part of entry.payload.pieces) this.#gatherer.add(part)
      this.#position += entry.sizeBytes
    }
    this.#write(this.#gatherer.finish(), from, () => this.#next())
  }

  #finish(): void {
    const { segment } = this.#task
    const indexPosition = this.#position
    const contents = indexBlockOf(this.#indexer, 0, this.#options.level)
    const block = encodeIndexBlock(indexPosition, this.#at, contents)
    this.#write([block], indexPosition, () => {
      this.#gated(
        (settle) => this.#openFile.sync(settle),
        () => {
          this.#openFile.close()
          this.#file = undefined
          this.#rename({
            firstIndex: segment.firstIndex,
            last: this.#at,
            sizeBytes: indexPosition + block.byteLength,
            indexPosition,
            ended: segment.ended,
          })
        },
      )
    })
  }

  #rename(state: ManifestSegment): void {
    const { path } = this.#task.segment
    this.#disk.rename(this.#temporary, path, (error) => {
      this.#continue(() => {
        if (error !== undefined) {
          this.#end(error)
          return
        }
        this.#disk.syncFolder(folderOf(path), (syncError) => {
          this.#continue(() => {
            // If the rename could not be synced, the new file is in use but must not count as repaired.
            this.#end(syncError, { state, run: this.#indexer, holes: this.#holes })
          })
        })
      })
    })
  }

  #write(pieces: readonly Uint8Array[], position: number, then: () => void): void {
    this.#gated((settle) => this.#openFile.write(pieces, position, settle), then)
  }

  #gated(start: (settle: (error: DiskError | undefined) => void) => void, then: () => void): void {
    this.#options.gate.run((release) => {
      start((error) => {
        release()
        this.#continue(() => {
          if (error === undefined) then()
          else this.#abandon(error)
        })
      })
    })
  }

  #abandon(error: Error): void {
    this.#file?.close()
    this.#file = undefined
    this.#disk.remove(this.#temporary, () => this.#continue(() => this.#end(error)))
  }
}

/** Returns the entries from position `from` on that make up about one background write. */
function piece(entries: readonly LogEntry[], from: number): readonly LogEntry[] {
  let to = from
  for (let bytes = 0; to < entries.length && bytes < backgroundPieceBytes; to += 1) {
    bytes += (entries[to] ?? outOfBounds()).sizeBytes
  }
  return entries.slice(from, to)
}
