// Writes the directory of one restored replica: its segments and checkpoints, in the same form in which a running
// node would have left them. It keeps one buffer and the sparse index of one segment in memory. It only creates files
// and appends to them, so whatever `sync` has reported stays valid, and a later process can continue from there.
import { encodeCheckpoint, type FrozenState } from '@quorate/node/storage/checkpoints/checkpoint'
import type { Disk, DiskFile } from '@quorate/node/storage/disk/disk'
import type { Identity } from '@quorate/node/storage/folder/identity'
import { checkpointPath, segmentPath } from '@quorate/node/storage/folder/layout'
import type { ManifestSegment, ManifestShard } from '@quorate/node/storage/folder/manifest'
import { defaultIndexIntervalBytes } from '@quorate/node/storage/folder/options'
import { encodeEntryHeader } from '@quorate/node/storage/log/entry-format'
import type { LogEntry } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import type { SegmentOwner } from '@quorate/node/storage/log-files/segment'
import {
  encodeIndexBlock,
  encodeSegmentHeader,
  type IndexRun,
  indexBlockOf,
} from '@quorate/node/storage/log-files/segment-format'
import { SegmentIndexer } from '@quorate/node/storage/log-files/segment-indexer'

/** Small entries are gathered into writes of this size. */
const bufferBytes = 256 * 1024

/** The node for which files are written. Its `formatVersion` is the feature level of their formats. */
export type FileIdentity = Pick<Identity, 'clusterId' | 'incarnation' | 'formatVersion'>

export interface ReplicaOwner extends SegmentOwner {
  readonly identity: FileIdentity
}

/** The segments of a log that is still being written. */
export interface WrittenLog {
  /** The position just before the first entry. */
  readonly start: LogMark
  /** Invariant: all but the last have ended. One that has not ended has no index block yet. */
  readonly segments: readonly ManifestSegment[]
}

/** Where an earlier `ReplicaFiles` has stopped. There must be a checkpoint at the end of its log. */
export interface ResumedLog extends WrittenLog {
  /** The sparse index of the last segment. Invariant: it is given exactly if that segment has not ended. */
  readonly openIndex: IndexRun | undefined
}

interface OpenSegment {
  readonly file: DiskFile
  readonly firstIndex: number
  readonly indexer: SegmentIndexer
  /** The number of bytes that have been written to the file. The buffered bytes follow them. */
  writtenBytes: number
}

export function lastOf({ start, segments }: WrittenLog): LogMark {
  return segments.at(-1)?.last ?? start
}

export class ReplicaFiles {
  readonly #disk: Disk
  readonly #folder: string
  readonly #owner: ReplicaOwner
  #start: LogMark
  /** The segments before the open one. */
  #segments: ManifestSegment[] = []
  readonly #buffer = new Uint8Array(bufferBytes)
  #bufferedBytes = 0
  #open: OpenSegment | undefined
  #last: LogMark
  /** The index of the newest checkpoint. The empty state at index 0 needs none. */
  #checkpointIndex = 0

  /** Begins a log after the given position, or continues one. `folder` must exist, and have no other files. */
  constructor(disk: Disk, folder: string, owner: ReplicaOwner, from: LogMark | ResumedLog) {
    this.#disk = disk
    this.#folder = folder
    this.#owner = owner
    this.#start = 'segments' in from ? from.start : from
    this.#last = this.#start
    if ('segments' in from) this.#resume(from)
  }

  /** The position just before the first entry. */
  get start(): LogMark {
    return this.#start
  }

  /** The position of the last entry, or the log start if there is none. */
  get last(): LogMark {
    return this.#last
  }

  /** Appends the entry that follows `last`. */
  append(entry: LogEntry): void {
    const segment = this.#open ?? this.#beginSegment()
    const position = segment.writtenBytes + this.#bufferedBytes
    this.#write(segment, encodeEntryHeader(entry))
    for (const piece of entry.payload.pieces) this.#write(segment, piece)
    this.#last = segment.indexer.add(entry, this.#last, position)
  }

  /** Ends the segment with the last entry. Retention can delete it only if there is also a checkpoint there. */
  roll(): void {
    this.#closeSegment(true)
  }

  /** Writes the machine's state after the last entry, unless that checkpoint exists. */
  checkpoint(freeze: () => FrozenState): void {
    const { index, term, chain } = this.#last
    if (index === this.#checkpointIndex) return
    const file = this.#disk.openSync(checkpointPath(this.#folder, index), 'create')
    try {
      for (const write of encodeCheckpoint(this.#owner, { index, term, chain, state: freeze() })) {
        let { position } = write
        for (const piece of write.pieces) {
          file.writeSync(piece, position)
          position += piece.byteLength
        }
      }
      file.syncSync()
    } finally {
      file.close()
    }
    this.#checkpointIndex = index
  }

  /** Removes the ended segments up to this index from the log. The caller deletes their files. */
  forgetThrough(index: number): void {
    this.#start = this.#segments.findLast(({ last }) => last.index <= index)?.last ?? this.#start
    this.#segments = this.#segments.filter(({ last }) => last.index > index)
  }

  /** Makes everything durable, and returns what is needed to continue the log. */
  sync(): ResumedLog {
    const segments = [...this.#segments]
    const open = this.#open
    if (open !== undefined) {
      this.#flush(open)
      open.file.syncSync()
      const { firstIndex, writtenBytes: sizeBytes } = open
      segments.push({ firstIndex, last: this.#last, sizeBytes, indexPosition: 0, ended: false })
    }
    this.#disk.syncFolderSync(this.#folder)
    return { start: this.#start, segments, openIndex: open?.indexer }
  }

  /** Makes everything durable, and returns the replica's part of the data directory's manifest. */
  finish(): ManifestShard {
    this.#closeSegment(false)
    this.#disk.syncFolderSync(this.#folder)
    const { shard, replicaId } = this.#owner
    return { shard, replicaId, start: this.#start, segments: this.#segments }
  }

  /** Closes the open file, if there is one. Call it if the replica is abandoned. */
  close(): void {
    this.#open?.file.close()
    this.#open = undefined
  }

  #resume(log: ResumedLog): void {
    this.#last = lastOf(log)
    this.#checkpointIndex = this.#last.index
    this.#segments = log.segments.filter(({ ended }) => ended)
    const open = log.segments.at(-1)
    if (open === undefined || log.openIndex === undefined) return
    const { rows, maxTimestampsMs = [] } = log.openIndex
    const indexer = new SegmentIndexer(defaultIndexIntervalBytes, rows.at(-1)?.position)
    for (const row of rows) indexer.rows.push(row)
    for (const [at, timestampMs] of maxTimestampsMs.entries())
      indexer.maxTimestampsMs[at] = timestampMs
    const { firstIndex, sizeBytes: writtenBytes } = open
    const file = this.#disk.openSync(segmentPath(this.#folder, firstIndex), 'write')
    this.#open = { file, firstIndex, indexer, writtenBytes }
  }

  #beginSegment(): OpenSegment {
    const firstIndex = this.#last.index + 1
    const file = this.#disk.openSync(segmentPath(this.#folder, firstIndex), 'create')
    const indexer = new SegmentIndexer(defaultIndexIntervalBytes)
    const segment: OpenSegment = { file, firstIndex, indexer, writtenBytes: 0 }
    this.#open = segment
    this.#write(segment, encodeSegmentHeader({ ...this.#owner, previous: this.#last }))
    return segment
  }

  #closeSegment(ended: boolean): void {
    const segment = this.#open
    if (segment === undefined) return
    const { file, firstIndex, indexer } = segment
    const last = this.#last
    const indexPosition = segment.writtenBytes + this.#bufferedBytes
    const block = indexBlockOf(indexer, 0, this.#owner.identity.formatVersion)
    this.#write(segment, encodeIndexBlock(indexPosition, last, block))
    this.#flush(segment)
    file.syncSync()
    this.close()
    this.#segments.push({ firstIndex, last, sizeBytes: segment.writtenBytes, indexPosition, ended })
  }

  #write(segment: OpenSegment, bytes: Uint8Array): void {
    for (let at = 0; at < bytes.byteLength;) {
      const piece = bytes.subarray(at, at + bufferBytes - this.#bufferedBytes)
      this.#buffer.set(piece, this.#bufferedBytes)
      this.#bufferedBytes += piece.byteLength
      at += piece.byteLength
      if (this.#bufferedBytes === bufferBytes) this.#flush(segment)
    }
  }

  #flush(segment: OpenSegment): void {
    segment.file.writeSync(this.#buffer.subarray(0, this.#bufferedBytes), segment.writtenBytes)
    segment.writtenBytes += this.#bufferedBytes
    this.#bufferedBytes = 0
  }
}
