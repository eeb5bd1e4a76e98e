// Reads the logs in the data directory of a stopped node, as start-up would find them, and changes nothing. Segments
// are read in blocks. The WAL is read whole, as it is at every start, so its size limit also bounds the memory here.

import { checkCheckpointSync } from '@quorate/node/storage/checkpoints/checkpoint-file'
import { type Disk, quorateErrorOf } from '@quorate/node/storage/disk/disk'
import { readBytesSync } from '@quorate/node/storage/disk/read-bytes'
import type { Identity } from '@quorate/node/storage/folder/identity'
import { checkpointPath, replicaFolder, replicaName } from '@quorate/node/storage/folder/layout'
import { sameChain } from '@quorate/node/storage/log/chain'
import { entryOf, verifyEntry } from '@quorate/node/storage/log/entry-format'
import { EntryScanner } from '@quorate/node/storage/log/entry-scanner'
import { type LogEntry, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { isMissing } from '@quorate/node/storage/log/missing-entry'
import type { Segment, SegmentOwner } from '@quorate/node/storage/log-files/segment'
import { indexBlockType } from '@quorate/node/storage/log-files/segment-format'
import { RecordKind } from '@quorate/node/storage/log-files/wal-format'
import { type RecoveredStore, readStoreSync } from '@quorate/node/storage/recovery/recovery'
import { findReplica, type RecoveredReplica } from '@quorate/node/storage/recovery/replica-recovery'
import type { RecoveredWal } from '@quorate/node/storage/wal/wal-recovery'
import { groupBy } from '@quorate/protocol/private'
import type { LogPoint } from '@quorate/raft'

export interface DataFolder {
  readonly disk: Disk
  readonly folder: string
}

export interface Survivor {
  readonly identity: Identity
  /** The metadata index up to which the node has created its replicas. */
  readonly executedIndex: number
  /** The replicas of each log. A node has more than one while it has not yet deleted a replica that was replaced. */
  readonly replicas: ReadonlyMap<ShardKey, readonly SurvivingReplica[]>
  /** The replicas that have segments but no term and vote. Each was being deleted, or has lost them through damage. */
  readonly strays: readonly SurvivingReplica[]
}

interface ReplicaParts {
  readonly owner: SegmentOwner
  readonly folder: string
  readonly start: LogMark
  readonly segments: readonly Segment[]
  /** The entries after the segments. Unreadable ones are placeholders. */
  readonly tail: readonly LogEntry[]
  /** Why entries may be missing after the last known one, if they may. */
  readonly unknownTail: string | undefined
}

type ReplicaName = Pick<SegmentOwner, 'shard' | 'replicaId'>

/** Stands in for the replica's position in the hard state files, if its hard state is lost. */
const noPair = -1
const readBytes = 256 * 1024

/** Opens a data directory. Throws the same errors as `openStorage`. The caller must hold the data lock. */
export function openSurvivor({ disk, folder }: DataFolder): Survivor {
  try {
    const store = readStoreSync(disk, folder, 'read')
    for (const file of store.hard.files) file.close()
    for (const { file } of store.wal.files) file.close()
    const parts = [
      ...store.replicas.map((replica) => partsOf(store, replica)),
      ...store.lost.map((replica) => partsOfLost({ disk, folder }, store, replica)),
    ]
    const replicas = groupBy(
      parts.map((each) => new SurvivingReplica(disk, each)),
      ({ owner }) => shardKey(owner.shard),
    )
    const known = new Set(parts.map(({ owner }) => replicaName(owner)))
    const strays = store.found.manifest.shards
      .filter((each) => !known.has(replicaName(each)))
      .map((each) => new SurvivingReplica(disk, partsOfLost({ disk, folder }, store, each)))
    return { identity: store.identity, executedIndex: store.executedIndex, replicas, strays }
  } catch (error) {
    throw quorateErrorOf(error)
  }
}

function partsOf({ identity, wal }: RecoveredStore, replica: RecoveredReplica): ReplicaParts {
  const { log, record, walEntries } = replica
  const { shard, replicaId, tailUnknown } = record
  // Nothing on disk says which of these entries were committed. Any of them may have been acknowledged.
  const tail = walEntries.map(({ entry }) => entry)
  return {
    owner: { identity, shard, replicaId },
    folder: log.folder,
    start: log.start,
    segments: log.segmentList,
    tail: withoutTornEnd(tail, wal),
    unknownTail: tailUnknown
      ? 'a part of the WAL is lost, so its last entries may be missing'
      : undefined,
  }
}

/**
 * Removes an interrupted write from the end of a log. That is no damage, because the node never confirmed the write. If
 * the node has restarted and stored further entries since then, the write is a hole like any other, and stays.
 */
function withoutTornEnd(tail: readonly LogEntry[], { last }: RecoveredWal): readonly LogEntry[] {
  const torn = tail.findIndex((entry) => isMissing(entry) && entry.loss.evidence === 'begun')
  if (torn === -1) return tail
  const isLastWrite = last?.read.some(
    ({ record, entries }) => record.kind === RecordKind.append && entries.includes(tail[torn]!),
  )
  return isLastWrite || tail.slice(torn).every(isMissing) ? tail.slice(0, torn) : tail
}

/** Returns the segments of a replica that has lost its term and vote. Recovery does not replay the WAL for it. */
function partsOfLost(data: DataFolder, store: RecoveredStore, lost: ReplicaName): ReplicaParts {
  const { identity } = store
  const { shard, replicaId } = lost
  const folder = replicaFolder(data.folder, shardKey(shard), replicaId)
  const listed = store.found.manifest.shards.find((each) => replicaName(each) === replicaName(lost))
  const { start, segments } = findReplica(data.disk, folder, identity, noPair, lost, listed)
  const unknownTail = 'its term and vote are lost, so its entries in the WAL cannot be recovered'
  return { owner: { identity, shard, replicaId }, folder, start, segments, tail: [], unknownTail }
}

/** One replica in a data directory. */
export class SurvivingReplica {
  readonly owner: SegmentOwner
  readonly start: LogMark
  /** The last entry that the replica is known to have had, even if it is unreadable now. */
  readonly last: Pick<LogPoint, 'index' | 'term'>
  readonly unknownTail: string | undefined
  readonly segmentEnds: readonly number[]
  readonly sizeBytes: number
  readonly #disk: Disk
  readonly #parts: ReplicaParts

  constructor(disk: Disk, parts: ReplicaParts) {
    const { start, segments, tail } = parts
    this.#disk = disk
    this.#parts = parts
    this.owner = parts.owner
    this.start = start
    this.last = tail.at(-1) ?? segments.at(-1)?.last ?? start
    this.unknownTail = parts.unknownTail
    this.segmentEnds = segments.filter(({ ended }) => ended).map(({ last }) => last.index)
    this.sizeBytes = [...segments, ...tail].reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  }

  /** Passes the state at the log start to `take` in pieces. If it is unreadable, it passes nothing and returns false. */
  readState(take: (bytes: Uint8Array) => void): boolean {
    const { owner, start } = this
    const path = this.fileOf(start.index)
    let fileBytes = 0
    const found = checkCheckpointSync(this.#disk, path, owner, (block) => {
      fileBytes += block.byteLength
    })
    if (typeof found !== 'object' || !sameChain(found.chain, start.chain)) return false
    let headerBytes = fileBytes - found.stateBytes
    const again = checkCheckpointSync(this.#disk, path, owner, (block) => {
      if (headerBytes < block.byteLength) take(block.subarray(headerBytes))
      headerBytes = Math.max(0, headerBytes - block.byteLength)
    })
    return typeof again === 'object'
  }

  /** Yields the verified entries that continue the log at `after`. It ends before the first that it cannot read. */
  *entriesAfter(after: LogPoint): Generator<LogEntry> {
    let previous = after
    for (const entry of this.#storedAfter(after.index)) {
      if (entry.index <= after.index) continue
      if (isMissing(entry) || verifyEntry(previous, entry) !== undefined) return
      yield entry
      previous = entry
    }
  }

  /** Returns the file that holds the entry with this index, or the state if it is the index of the log start. */
  fileOf(index: number): string {
    const { folder, start, segments } = this.#parts
    if (index === start.index) return checkpointPath(folder, index)
    return segments.find(({ last }) => last.index >= index)?.path ?? 'the WAL'
  }

  /** Yields the stored entries after `index`, and possibly some before. It skips unreadable ones, and verifies none. */
  *#storedAfter(index: number): Generator<LogEntry> {
    for (const segment of this.#parts.segments) {
      if (segment.last.index > index) yield* this.#entriesIn(segment, index + 1)
    }
    yield* this.#parts.tail
  }

  *#entriesIn(segment: Segment, fromIndex: number): Generator<LogEntry> {
    const row = segment.rowOfIndex(fromIndex)
    if (row === undefined || !this.#disk.existsSync(segment.path)) return
    const file = this.#disk.openSync(segment.path, 'read')
    try {
      const scanner = new EntryScanner(row.position)
      for (let position = row.position; position < segment.sizeBytes; position += readBytes) {
        const block = new Uint8Array(Math.min(readBytes, segment.sizeBytes - position))
        readBytesSync(file, block, position)
        scanner.feed(block)
        for (let found = scanner.next(); found !== undefined; found = scanner.next()) {
          if (found === 'damaged') return
          if (found.header.type !== indexBlockType) yield entryOf(found.header, found.payload)
        }
      }
    } finally {
      file.close()
    }
  }
}
