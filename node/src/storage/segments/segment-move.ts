// Moves one shard's committed entries from the WAL into segment files. It writes them in small
// pieces through the background IO gate, ends each file exactly at a segment boundary, adds an
// index block and syncs. Every step runs in the segment actor (segment-writer.ts), and the result
// takes effect only once both manifests list it. The order on disk is: entries and index block,
// fsync, directory fsync for a new file, manifest A, manifest B, and finally the release of the WAL
// file for reuse. This file performs the steps before the manifest, and segment-writer.ts starts
// the others.

import { asError, mayFail } from '../../observe/background-work.ts'
import type { NodeProbe } from '../../observe/probes.ts'
import type { IoGate } from '../../scheduling/io-gate.ts'
import type { Disk, DiskError, DiskFile } from '../disk/disk.ts'
import { Gatherer } from '../disk/gather.ts'
import { create } from '../disk/replace-file.ts'
import type { ManifestSegment } from '../folder/manifest.ts'
import { entryHeaderBytes, writeEntryHeader } from '../log/entry-format.ts'
import { isLargeEntry, type LogEntry } from '../log/log-entry.ts'
import type { LogMark } from '../log/log-view.ts'
import { TimestampReader } from '../log/record-timestamps.ts'
import { emptySegment, type Segment } from '../log-files/segment.ts'
import {
  encodeIndexBlock,
  encodeSegmentHeader,
  type IndexRun,
  indexBlockOf,
} from '../log-files/segment-format.ts'
import { SegmentIndexer } from '../log-files/segment-indexer.ts'
import type { WalIdentity } from '../log-files/wal-file.ts'
import { blockBytes } from '../log-files/wal-format.ts'
import type { MovedConfiguration, ShardLogState } from '../shard-log/shard-log.ts'
import { type MovePacer, movePieceBytesMax } from './move-pacer.ts'

export interface MoveOptions {
  readonly disk: Disk
  readonly identity: WalIdentity
  readonly gate: IoGate
  readonly pacer: MovePacer
  readonly indexIntervalBytes: number
  /** The feature level of the data directory. */
  readonly level: number
  /** Returns true if the WAL is so full that indexing must not slow the move down. */
  readonly isFarBehind: () => boolean
  readonly probe: NodeProbe
  /** Schedules a function to run asynchronously inside the segment actor. */
  readonly continueWith: (run: () => void) => void
}

/** The new state of one segment, which takes effect once both manifests name it. */
export interface MovedSegment {
  readonly segment: Segment
  readonly isNew: boolean
  readonly state: ManifestSegment
  readonly run: IndexRun
}

export interface MoveOutcome {
  readonly log: ShardLogState
  /**
   * The value of `log.epoch` when the move began. If it has changed, the log was reset to a snapshot in the meantime.
   */
  readonly epoch: number
  readonly configuration: MovedConfiguration | undefined
  readonly moved: readonly MovedSegment[]
  readonly entries: number
  readonly bytes: number
  /** The error that stopped the move, if any. The segments in `moved` are still valid. */
  readonly error: Error | undefined
}

interface OpenPart {
  readonly segment: Segment
  readonly isNew: boolean
  readonly file: DiskFile
  readonly indexer: SegmentIndexer
  /** The index of the last entry that this move writes to the file. */
  readonly end: number
  position: number
}

export class SegmentMove {
  readonly #options: MoveOptions
  readonly #log: ShardLogState
  readonly #through: number
  readonly #done: (outcome: MoveOutcome) => void
  readonly #moved: MovedSegment[] = []
  readonly #gatherer = new Gatherer(blockBytes)
  readonly #timestamps = new TimestampReader(() => !this.#options.isFarBehind())
  /** The value of `#timestamps.inflatedBytes` when the move last waited for the event loop or the disk. */
  #inflatedBytes = 0
  /** The last entry written so far. */
  #at: LogMark
  /** The maximum size of the write that is being gathered. */
  #pieceBytes = 0
  /**
   * True if the gathered bytes include a large entry, which is written without pauses. Large entries reach the WAL in
   * bursts, so the pacer would take the node for idle in between, and let the move fall behind.
   */
  #hasLargeEntry = false
  #entries = 0
  #bytes = 0
  #configuration: MovedConfiguration | undefined
  readonly #epoch: number
  /** The file that is currently being written. */
  #part: OpenPart | undefined
  #finished = false

  constructor(
    log: ShardLogState,
    through: number,
    options: MoveOptions,
    done: (outcome: MoveOutcome) => void,
  ) {
    this.#log = log
    this.#through = through
    this.#options = options
    this.#done = done
    this.#at = log.settled
    this.#epoch = log.epoch
  }

  start(): void {
    this.#attempt(() => this.#nextFile())
  }

  /** Runs a step. An exception ends the move in the same way as a disk error. */
  #attempt(run: () => void): void {
    try {
      run()
    } catch (error) {
      if (this.#finished) throw error
      const reason = asError(error)
      if (this.#part === undefined) this.#finish(reason)
      else this.#abandon(this.#part, reason)
    }
  }

  #continue(run: () => void): void {
    this.#options.continueWith(() => this.#attempt(run))
  }

  #nextFile(): void {
    const isStale = this.#log.dropped || this.#log.epoch !== this.#epoch
    if (this.#at.index >= this.#through || isStale) {
      this.#finish(undefined)
      return
    }
    const last = this.#moved.length === 0 ? this.#log.segmentList.at(-1) : undefined
    if (last !== undefined && !last.ended) this.#continueFile(last)
    else this.#newFile()
  }

  #continueFile(segment: Segment): void {
    this.#options.disk.open(segment.path, 'write', (error, file) => {
      this.#then(error, () => {
        this.#fill(this.#begin(segment, file, false, segment.sizeBytes))
      })
    })
  }

  #newFile(): void {
    const { disk, identity } = this.#options
    const { shard, replicaId, folder } = this.#log
    const previous = this.#at
    const segment = emptySegment(folder, previous)
    create(disk, segment.path, (openError, file) => {
      this.#then(openError, () => {
        const header = encodeSegmentHeader({ identity, shard, replicaId, previous })
        this.#gatherer.add(header)
        this.#fill(this.#begin(segment, file, true, 0))
      })
    })
  }

  #begin(segment: Segment, file: DiskFile, isNew: boolean, position: number): OpenPart {
    if (!this.#log.servesReads) file.bypassCache?.()
    const end = this.#endAfter()
    const { indexIntervalBytes } = this.#options
    const { lastRowPosition } = segment.index
    const indexer = new SegmentIndexer(indexIntervalBytes, lastRowPosition, this.#timestamps)
    this.#part = { segment, file, isNew, position, indexer, end }
    return this.#part
  }

  /**
   * Reads entries and writes them in pieces, until the segment or the move ends. A read from the WAL may return only
   * a few entries, so several reads can share one write.
   */
  #fill(part: OpenPart): void {
    const { probe, pacer } = this.#options
    if (this.#gatherer.byteLength <= blockBytes) {
      this.#pieceBytes = pacer.pieceBytes
      this.#hasLargeEntry = false
    }
    const from = { index: this.#at.index + 1 }
    const isSmall = probe.provoke('storage.move-piece-small')
    const bytes = isSmall ? 1 : this.#pieceBytes - this.#gatherer.byteLength
    this.#log.read(from, { index: part.end, bytes }, (error, _previous, entries) => {
      this.#continue(() => {
        mayFail(probe, 'segments')
        if (error !== undefined || entries.length === 0) {
          this.#abandon(part, error ?? new Error(`no entry at index ${from.index}`))
          return
        }
        this.#addAll(part, entries, () => {
          const enoughBytes = isSmall ? blockBytes : this.#pieceBytes / 2
          if (this.#at.index >= part.end) this.#close(part)
          else if (this.#gatherer.byteLength >= enoughBytes) this.#writeBlocks(part)
          else this.#fill(part)
        })
      })
    })
  }

  /** Adds the entries to the next write. Indexing decompresses their batches, so it may pause in between. */
  #addAll(part: OpenPart, entries: readonly LogEntry[], then: () => void): void {
    const { pacer } = this.#options
    const pauseAtBytes = this.#inflatedBytes + pacer.pieceBytes
    for (const [at, entry] of entries.entries()) {
      if (this.#timestamps.inflatedBytes >= pauseAtBytes) {
        this.#inflatedBytes = this.#timestamps.inflatedBytes
        pacer.nextTurn(() => this.#attempt(() => this.#addAll(part, entries.slice(at), then)))
        return
      }
      this.#add(part, entry)
    }
    then()
  }

  /**
   * Writes the whole blocks that have been gathered, and keeps the rest for the next write. That write then touches
   * no block that is already durable.
   */
  #writeBlocks(part: OpenPart): void {
    const gatherer = this.#gatherer
    const wholeBytes = gatherer.byteLength - ((part.position + gatherer.byteLength) % blockBytes)
    const { head, rest } = cut(gatherer.finish(), wholeBytes)
    // The rest is copied, because `reset` lets the gatherer reuse its memory.
    const kept = rest.map((piece) => new Uint8Array(piece))
    this.#write(part, head, false, () => {
      gatherer.reset()
      for (const piece of kept) gatherer.add(piece)
      this.#fill(part)
    })
  }

  /**
   * Returns the last log index to write to the current file: the next segment boundary or the end
   * of the move, whichever comes first.
   */
  #endAfter(): number {
    const roll = this.#log.rolls.find((index) => index > this.#at.index)
    return roll === undefined ? this.#through : Math.min(roll, this.#through)
  }

  #add(part: OpenPart, entry: LogEntry): void {
    this.#at = part.indexer.add(entry, this.#at, part.position + this.#gatherer.byteLength)
    writeEntryHeader(this.#gatherer.reserve(entryHeaderBytes), entry)
    for (const piece of entry.payload.pieces) this.#gatherer.add(piece)
    this.#hasLargeEntry ||= isLargeEntry(entry)
    this.#entries += 1
    this.#bytes += entry.sizeBytes
    const { index, term, configuration } = entry
    if (configuration !== undefined) this.#configuration = { index, term, configuration }
  }

  /**
   * Writes the pieces, in several writes if they exceed `#pieceBytes`. `isLast` says that no more entries follow
   * in this file. Every write but the last is durable and paced, unless the move is urgent. Otherwise the final fsync
   * would send many megabytes to the disk at once, and the WAL's writes would wait for all of them.
   */
  #write(part: OpenPart, pieces: readonly Uint8Array[], isLast: boolean, then: () => void): void {
    const { pacer } = this.#options
    const { head, rest } = cut(pieces, this.#hasLargeEntry ? movePieceBytesMax : this.#pieceBytes)
    this.#inflatedBytes = this.#timestamps.inflatedBytes
    const { file, position } = part
    for (const piece of head) part.position += piece.byteLength
    const isPaced = (!isLast || rest.length > 0) && !pacer.isUrgent
    const afterPause = pacer.beginWrite(part.position - position)
    const next = rest.length === 0 ? then : () => this.#write(part, rest, isLast, then)
    this.#gated(
      (settle) => {
        if (isPaced) file.writeDurable(head, position, settle)
        else file.write(head, position, settle)
      },
      (error) => {
        if (error !== undefined) this.#abandon(part, error)
        else if (isPaced && !this.#hasLargeEntry) afterPause(() => this.#attempt(next))
        else next()
      },
    )
  }

  /** Writes the remaining entries together with the index block, which ends on a block boundary, and syncs the file. */
  #close(part: OpenPart): void {
    const { segment, file, indexer, end } = part
    const indexPosition = part.position + this.#gatherer.byteLength
    const block = indexBlockOf(indexer, segment.indexPosition, this.#options.level)
    this.#gatherer.add(encodeIndexBlock(indexPosition, this.#at, block))
    this.#write(part, this.#gatherer.finish(), true, () => {
      this.#gatherer.reset()
      this.#gated(
        (settle) => file.sync(settle),
        (error) => {
          if (error !== undefined) {
            this.#abandon(part, error)
            return
          }
          file.close()
          this.#part = undefined
          const ended = this.#log.rolls.includes(end)
          const state = {
            firstIndex: segment.firstIndex,
            last: this.#at,
            sizeBytes: part.position,
            indexPosition,
            ended,
          }
          // The outcome waits for the moves of all other logs. The indexer would keep this move's buffers until then.
          const { rows, maxTimestampsMs, hasHoles } = indexer
          const run = { rows, maxTimestampsMs, hasHoles }
          this.#moved.push({ segment, isNew: part.isNew, state, run })
          if (part.isNew) this.#syncName()
          else this.#nextFile()
        },
      )
    })
  }

  #syncName(): void {
    const { folder } = this.#log
    this.#gated(
      (settle) => this.#options.disk.syncFolder(folder, settle),
      (error) => {
        // If the directory could not be synced, a crash may lose the new file, so the manifest must not list it.
        if (error !== undefined) this.#moved.pop()
        this.#then(error, () => this.#nextFile())
      },
    )
  }

  /**
   * Gives up on a file after an error. A new file is deleted, and an existing segment is marked as
   * ended, so that nothing more is appended to it.
   */
  #abandon(part: OpenPart, error: Error): void {
    this.#part = undefined
    part.file.close()
    if (!part.isNew) part.segment.ended = true
    if (!part.isNew) this.#finish(error)
    else
      this.#options.disk.remove(part.segment.path, () =>
        this.#then(undefined, () => this.#finish(error)),
      )
  }

  #gated(
    start: (settle: (error: DiskError | undefined) => void) => void,
    then: (error: DiskError | undefined) => void,
  ): void {
    this.#options.gate.run((release) => {
      start((error) => {
        release()
        this.#continue(() => then(error))
      })
    })
  }

  #then(error: DiskError | undefined, run: () => void): void {
    this.#continue(() => {
      if (error !== undefined) this.#finish(error)
      else run()
    })
  }

  #finish(error: Error | undefined): void {
    this.#finished = true
    this.#done({
      log: this.#log,
      epoch: this.#epoch,
      configuration: this.#configuration,
      moved: this.#moved,
      entries: this.#entries,
      bytes: this.#bytes,
      error,
    })
  }
}

/** Splits the pieces into the first `bytes` bytes and the rest. */
function cut(
  pieces: readonly Uint8Array[],
  bytes: number,
): { head: Uint8Array[]; rest: Uint8Array[] } {
  const head: Uint8Array[] = []
  const rest: Uint8Array[] = []
  let room = bytes
  for (const piece of pieces) {
    const taken = Math.min(room, piece.byteLength)
    if (taken > 0) head.push(taken === piece.byteLength ? piece : piece.subarray(0, taken))
    if (taken < piece.byteLength) rest.push(taken === 0 ? piece : piece.subarray(taken))
    room -= taken
  }
  return { head, rest }
}
