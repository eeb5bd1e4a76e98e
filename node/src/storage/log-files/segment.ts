// Describes one segment file of a shard, and holds its sparse index in memory. A segment contains
// only committed entries and is never truncated. Bytes after `sizeBytes` belong to an appender or are left
// over, and are ignored. Recovery opens segments, segment-writer.ts writes them and log-reader.ts reads
// them.

import { QuorateError, viewOf } from '@quorate/protocol'
import type { LogPoint } from '@quorate/raft'
import type { Disk, DiskFile } from '../disk/disk.ts'
import { readBytesSync } from '../disk/read-bytes.ts'
import { segmentPath } from '../folder/layout.ts'
import type { ManifestSegment } from '../folder/manifest.ts'
import { sameChain } from '../log/chain.ts'
import { decodeEntryHeader, entryHeaderBytes } from '../log/entry-format.ts'
import type { ShardId } from '../log/log-entry.ts'
import type { LogMark, ReadFrom, SegmentSummary } from '../log/log-view.ts'
import {
  decodeIndexBlock,
  decodeSegmentHeader,
  type IndexBlock,
  type IndexRow,
  type IndexRun,
  type SegmentHeader,
} from './segment-format.ts'
import { SegmentIndex } from './segment-index.ts'
import type { WalIdentity } from './wal-file.ts'
import { blockBytes } from './wal-format.ts'

/** The number of readers of one segment whose places are remembered. */
const bookmarksMax = 4

/**
 * The places at which the latest reads of a segment stopped. A sequential reader continues from there. Starting at a
 * row of the sparse index, it would read and verify the entries in between a second time.
 */
class Bookmarks {
  readonly #rows: IndexRow[] = []

  add(row: IndexRow): void {
    if (this.#rows.push(row) > bookmarksMax) this.#rows.shift()
  }

  /** Removes and returns the bookmark at exactly this index or offset, if there is one. */
  take(from: ReadFrom): IndexRow | undefined {
    const at = this.#rows.findIndex((row) =>
      'index' in from ? row.index === from.index : row.offsetBefore === from.offset,
    )
    return at === -1 ? undefined : this.#rows.splice(at, 1)[0]
  }
}

export class Segment {
  readonly path: string
  readonly firstIndex: number
  /** The log position just before the segment's first entry. */
  readonly previous: LogMark
  last: LogMark
  sizeBytes: number
  indexPosition: number
  /** True if no more entries will be added. */
  ended: boolean
  /** True if the header or index was damaged, so the sparse index was rebuilt by scanning the file. */
  worn = false
  index: SegmentIndex
  /** A rewrite replaces this object, so that a read that is still running on the old file cannot add to the new one. */
  bookmarks: Bookmarks = new Bookmarks()

  constructor(path: string, previous: LogMark, state: ManifestSegment, index: SegmentIndex) {
    this.path = path
    this.firstIndex = previous.index + 1
    this.previous = previous
    this.last = state.last
    this.sizeBytes = state.sizeBytes
    this.indexPosition = state.indexPosition
    this.ended = state.ended
    this.index = index
  }

  /** Adds entries that have been written and synced at the end of the file. */
  grow(state: ManifestSegment, run: IndexRun): void {
    this.last = state.last
    this.sizeBytes = state.sizeBytes
    this.indexPosition = state.indexPosition
    this.ended ||= state.ended
    this.index.extend(run)
  }

  /** Returns what the manifest stores about the segment. */
  state(): ManifestSegment {
    const { firstIndex, last, sizeBytes, indexPosition, ended } = this
    return { firstIndex, last, sizeBytes, indexPosition, ended }
  }

  summary(): SegmentSummary {
    return {
      firstIndex: this.firstIndex,
      lastIndex: this.last.index,
      firstOffset: this.previous.endOffset,
      nextOffset: this.last.endOffset,
      sizeBytes: this.sizeBytes,
      firstAppendTimeMs: this.index.row(0)?.appendTimeMs ?? this.last.appendTimeMs,
      lastAppendTimeMs: this.last.appendTimeMs,
    }
  }

  /** Returns the first row of the sparse index after this log index. Reading can resume there after damage. */
  rowAfter(index: number): IndexRow | undefined {
    return this.index.row(this.index.countBelow('index', index + 1))
  }

  /** Updates the size and the index after the whole file has been rewritten. */
  replaced(state: ManifestSegment, run: IndexRun, hasHoles: boolean): void {
    this.sizeBytes = state.sizeBytes
    this.indexPosition = state.indexPosition
    this.worn = false
    this.bookmarks = new Bookmarks()
    this.index = wholeIndexOf(run, hasHoles)
  }

  rowOfIndex(index: number): IndexRow | undefined {
    return this.#lastRowBelow('index', index + 1)
  }

  /** Returns the sparse index row at which to start scanning for the entry that holds the offset. */
  rowOfOffset(offset: number): IndexRow | undefined {
    return this.#lastRowBelow('offsetBefore', offset + 1)
  }

  /** Returns the first sparse index row after the entry that holds the offset, if there is one. */
  rowAfterOffset(offset: number): IndexRow | undefined {
    return this.index.row(Math.max(this.index.countBelow('offsetBefore', offset + 1), 1))
  }

  /** Returns the sparse index row at which to start scanning for the first entry at or after `timeMs`. */
  rowOfTime(timeMs: number): IndexRow | undefined {
    return this.#lastRowBelow('appendTimeMs', timeMs)
  }

  /**
   * Returns the last row whose value is below `value`. If there is none, it returns the first row, or undefined if no
   * part of the file is readable.
   */
  #lastRowBelow(
    column: 'index' | 'offsetBefore' | 'appendTimeMs',
    value: number,
  ): IndexRow | undefined {
    return this.index.row(Math.max(this.index.countBelow(column, value) - 1, 0))
  }
}

/** Returns a segment without entries, for a file that is about to be created in a replica's directory. */
export function emptySegment(replicaFolder: string, previous: LogMark): Segment {
  const firstIndex = previous.index + 1
  const state = { firstIndex, last: previous, sizeBytes: 0, indexPosition: 0, ended: false }
  return new Segment(segmentPath(replicaFolder, firstIndex), previous, state, new SegmentIndex())
}

/** Returns the index of a segment that has been scanned or rewritten as a whole. */
export function wholeIndexOf(run: IndexRun, hasHoles: boolean): SegmentIndex {
  const index = new SegmentIndex()
  index.isPatched = hasHoles
  index.extend(run)
  return index
}

export interface SegmentOwner {
  readonly identity: WalIdentity
  readonly shard: ShardId
  readonly replicaId: number
}

/**
 * Loads a segment's header and index blocks, without verifying its entries. Returns a
 * `SegmentFault` if the file is missing, too short or damaged there. It keeps only index rows that are
 * `spacingBytes` apart.
 */
export function openSegmentSync(
  disk: Disk,
  path: string,
  owner: SegmentOwner,
  previous: LogMark,
  state: ManifestSegment,
  spacingBytes: number,
): Segment | SegmentFault {
  if (!disk.existsSync(path)) return { reason: 'the file is missing', isOurs: false }
  const file = disk.openSync(path, 'read')
  try {
    const header = headerFault(file, owner, previous)
    if (header !== undefined) return header
    const size = file.sizeSync()
    if (size < state.sizeBytes) {
      return { reason: `bytes ${size}..${state.sizeBytes} are missing`, isOurs: true }
    }
    const blocks = readBlocksSync(file, state)
    if (typeof blocks === 'number') {
      return { reason: `the index block at byte ${blocks} is not readable`, isOurs: true }
    }
    const index = new SegmentIndex(spacingBytes)
    for (const block of blocks) index.extend(block)
    return new Segment(path, previous, state, index)
  } finally {
    file.close()
  }
}

export interface SegmentFault {
  readonly reason: string
  /** Whether the file belongs to this log. It is undefined if the header is unreadable. */
  readonly isOurs: boolean | undefined
}

function headerFault(
  file: DiskFile,
  owner: SegmentOwner,
  previous: LogMark,
): SegmentFault | undefined {
  const block = new Uint8Array(blockBytes)
  readBytesSync(file, block, 0)
  const header = decodeSegmentHeader(block)
  if (header === 'version') throw new QuorateError('QUORATE_FORMAT_VERSION', file.path)
  if (header === undefined) {
    return { reason: `bytes 0..${blockBytes} are not readable`, isOurs: undefined }
  }
  if (belongsTo(header, owner, previous)) return undefined
  return { reason: 'it belongs to another log', isOurs: false }
}

/** Returns all index blocks in order, or the position of a block that is unreadable. */
function readBlocksSync(file: DiskFile, state: ManifestSegment): IndexBlock[] | number {
  const blocks: IndexBlock[] = []
  let position = state.indexPosition
  while (position > 0) {
    const block = readIndexBlockSync(file, position)
    if (block === undefined || block.previousPosition >= position) return position
    blocks.push(block)
    position = block.previousPosition
  }
  return blocks.reverse()
}

/** Returns undefined unless there is an intact index block at this position. */
export function readIndexBlockSync(file: DiskFile, position: number): IndexBlock | undefined {
  const headerBytes = new Uint8Array(entryHeaderBytes)
  readBytesSync(file, headerBytes, position)
  const header = decodeEntryHeader(viewOf(headerBytes), 0)
  if (header === undefined) return undefined
  const payload = new Uint8Array(header.payloadBytes)
  readBytesSync(file, payload, position + entryHeaderBytes)
  return decodeIndexBlock(header, payload)
}

/** Returns true if the header belongs to a segment of `owner` whose first entry follows `previous`. */
export function belongsTo(header: SegmentHeader, owner: SegmentOwner, previous: LogPoint): boolean {
  return (
    header.identity.clusterId === owner.identity.clusterId &&
    header.identity.incarnation === owner.identity.incarnation &&
    header.shard.topicId === owner.shard.topicId &&
    header.shard.partition === owner.shard.partition &&
    header.replicaId === owner.replicaId &&
    header.previous.index === previous.index &&
    sameChain(header.previous.chain, previous.chain)
  )
}
