// Rebuilds the manifest from the files when neither copy is readable. Each segment names its owner
// and its predecessor, and batch numbers show which WAL files belong together. Every segment entry
// is verified, so such a start-up takes as long as reading all data. Nothing is guessed: if the
// files are ambiguous, the node refuses to start, or the replica is marked as possibly missing its
// last entries (`unknown-tail`).

import { invariant } from '../../observe/invariants.ts'
import type { Disk, DiskFile } from '../disk/disk.ts'
import { readBytesSync } from '../disk/read-bytes.ts'
import {
  checkpointIndexOf,
  replicaFolder,
  replicaName,
  segmentIndexOf,
  segmentPath,
} from '../folder/layout.ts'
import type { Manifest, ManifestSegment, ManifestShard } from '../folder/manifest.ts'
import type { HardStateRecord } from '../hard-state/hard-state-format.ts'
import type { RecoveredHardState } from '../hard-state/hard-state-recovery.ts'
import { sameChain } from '../log/chain.ts'
import { entryOf, verifyEntry } from '../log/entry-format.ts'
import { EntryScanner } from '../log/entry-scanner.ts'
import { shardKey } from '../log/log-entry.ts'
import type { LogMark } from '../log/log-view.ts'
import {
  decodeIndexBlock,
  decodeSegmentHeader,
  indexBlockType,
} from '../log-files/segment-format.ts'
import { type WalIdentity, walFolder, walNumberOf } from '../log-files/wal-file.ts'
import { blockBytes } from '../log-files/wal-format.ts'
import { type ScannedFile, scanWalFileSync } from '../wal/wal-scan.ts'
import { isScanned } from '../wal/wal-sequence.ts'

export interface RebuiltManifest {
  readonly manifest: Manifest
  /** True if nothing proves that the newest WAL file found is really the last one. */
  readonly isEndInDoubt: boolean
  /** The directory names of the replicas whose last segment cannot be read to its end. */
  readonly cutOff: ReadonlySet<string>
}

const windowBytes = 1024 * 1024

export function rebuildManifestSync(
  disk: Disk,
  folder: string,
  identity: WalIdentity,
  hard: RecoveredHardState,
  mode: 'read' | 'write',
): RebuiltManifest {
  const shards: ManifestShard[] = []
  const cutOff = new Set<string>()
  for (const { slot } of hard.pairs) {
    if (slot.content.kind !== 'replica') continue
    const { record } = slot.content
    const { shard, isWhole } = shardOf(disk, folder, identity, record, mode)
    if (shard !== undefined) shards.push(shard)
    if (!isWhole) cutOff.add(replicaName(record))
  }
  const { walFiles, highest, isEndInDoubt } = walFilesOf(disk, folder, identity)
  const manifest = { sequence: 1, walFiles, nextWalFile: highest + 1, shards }
  return { manifest, isEndInDoubt, cutOff }
}

// ── WAL ──────────────────────────────────────────────────────────────────────────────────────────

/**
 * Returns the newest WAL files whose batch numbers are consecutive. Files before a gap in the
 * numbers are treated as leftovers that are no longer needed.
 */
function walFilesOf(
  disk: Disk,
  folder: string,
  identity: WalIdentity,
): { readonly walFiles: number[]; readonly highest: number; readonly isEndInDoubt: boolean } {
  const numbers = disk
    .listSync(walFolder(folder))
    .map(walNumberOf)
    .filter((number) => number !== undefined)
  const walFiles: number[] = []
  let after: ScannedFile | undefined
  let hasSpare = false
  for (const number of [...numbers].reverse()) {
    const found = scanWalFileSync(disk, folder, number, identity, 'read')
    if (!isScanned(found)) {
      // Skip an unreadable file after the last batch, because it was still being created.
      if (after === undefined) continue
      break
    }
    found.file.close()
    if (found.batches.length === 0) {
      if (after !== undefined) break
      if (!isSpare(found)) continue
      hasSpare = true
    } else if (after !== undefined && !follows(found, after)) break
    else after = found
    walFiles.unshift(number)
  }
  const highest = Math.max(0, ...numbers)
  // The WAL always prepares an empty spare file after the current one. Finding the spare therefore
  // proves that no newer file has been lost.
  return { walFiles, highest, isEndInDoubt: !hasSpare }
}

/** Returns true if a WAL file without batches is a complete spare, rather than a file that was still being created. */
function isSpare({ isHeaderRead, tornAt, cutAt }: ScannedFile): boolean {
  return isHeaderRead && tornAt === undefined && cutAt === undefined
}

function follows(earlier: ScannedFile, later: ScannedFile): boolean {
  const last = earlier.batches.at(-1)?.directory.batchNumber
  const first = later.batches[0]?.directory.batchNumber
  invariant(last !== undefined && first !== undefined, 'only files with batches are compared')
  // The batch numbers may be equal, because start-up writes the last batch again unless it is known to be synced.
  return first === last || first === last + 1
}

// ── segments ─────────────────────────────────────────────────────────────────────────────────────

interface FoundSegment {
  readonly firstIndex: number
  readonly previous: LogMark
  readonly sizeBytes: number
  /** The state of the segment at the end of each index block, in file order. */
  readonly ends: readonly Omit<ManifestSegment, 'firstIndex' | 'ended'>[]
  /** The index up to which the index blocks prove that the entries are committed. */
  readonly committedIndex: number
}

interface FoundShard {
  /** The shard's part of the manifest, or undefined if it has no segments. */
  readonly shard: ManifestShard | undefined
  readonly isWhole: boolean
}

function shardOf(
  disk: Disk,
  folder: string,
  identity: WalIdentity,
  { shard, replicaId }: HardStateRecord,
  mode: 'read' | 'write',
): FoundShard {
  const path = replicaFolder(folder, shardKey(shard), replicaId)
  const names = disk.listSync(path)
  const found: FoundSegment[] = []
  let isWhole = true
  for (const firstIndex of names.map(segmentIndexOf).filter((index) => index !== undefined)) {
    const file = disk.openSync(segmentPath(path, firstIndex), mode)
    try {
      const segment = segmentOf(file, firstIndex, identity, { shard, replicaId })
      isWhole = segment !== undefined && isComplete(segment)
      if (segment === undefined) continue
      found.push(segment)
      // Sync the file, because a killed process may have left its writes only in the page cache.
      if (mode === 'write') file.syncSync()
    } finally {
      file.close()
    }
  }
  const segments = joined(found)
  const checkpoints = new Set(names.map(checkpointIndexOf))
  // Skip the oldest segments if there is no checkpoint at their start, which means that retention was deleting them.
  const begins = segments.findIndex(
    ({ previous }) => previous.index === 0 || checkpoints.has(previous.index),
  )
  const kept = segments.slice(Math.max(begins, 0))
  const [first] = kept
  if (first === undefined) return { shard: undefined, isWhole }
  const states = kept.map(({ state }) => state)
  return { shard: { shard, replicaId, start: first.previous, segments: states }, isWhole }
}

/**
 * Returns true if the file is readable to its end, and it is known which of its entries are committed. An appender's
 * last index block says so, and has no entries of its own unless they are committed.
 */
function isComplete({ ends, sizeBytes, committedIndex }: FoundSegment): boolean {
  const end = ends.at(-1)
  if (end?.sizeBytes !== sizeBytes) return false
  return end.last.index <= committedIndex || end.last.index === ends.at(-2)?.last.index
}

function segmentOf(
  file: DiskFile,
  firstIndex: number,
  identity: WalIdentity,
  owner: Pick<HardStateRecord, 'shard' | 'replicaId'>,
): FoundSegment | undefined {
  const block = new Uint8Array(blockBytes)
  readBytesSync(file, block, 0)
  const header = decodeSegmentHeader(block)
  if (typeof header !== 'object') return undefined
  const { previous, replicaId, shard } = header
  const isOurs =
    header.identity.clusterId === identity.clusterId &&
    header.identity.incarnation === identity.incarnation &&
    shardKey(shard) === shardKey(owner.shard) &&
    replicaId === owner.replicaId &&
    previous.index + 1 === firstIndex
  if (!isOurs) return undefined
  return { firstIndex, previous, sizeBytes: file.sizeSync(), ...endsOf(file, previous) }
}

/**
 * Returns the state of a segment at each of its index blocks. The scan stops at the first entry
 * that is damaged or out of sequence.
 */
function endsOf(file: DiskFile, previous: LogMark): Pick<FoundSegment, 'ends' | 'committedIndex'> {
  const ends: { last: LogMark; sizeBytes: number; indexPosition: number }[] = []
  const scanner = new EntryScanner(blockBytes)
  const size = file.sizeSync()
  let last = previous
  let committedIndex = previous.index
  for (let from = blockBytes; from < size; from += windowBytes) {
    const window = new Uint8Array(Math.min(windowBytes, size - from))
    readBytesSync(file, window, from)
    scanner.feed(window)
    for (let scanned = scanner.next(); scanned !== undefined; scanned = scanner.next()) {
      if (scanned === 'damaged') return { ends, committedIndex }
      const { header, payload, position } = scanned
      const entry = entryOf(header, payload)
      if (header.type === indexBlockType) {
        const bytes = new Uint8Array(payload.byteLength)
        let at = 0
        for (const piece of payload.pieces) {
          bytes.set(piece, at)
          at += piece.byteLength
        }
        const block = decodeIndexBlock(header, bytes)
        if (block === undefined) return { ends, committedIndex }
        committedIndex = Math.max(committedIndex, block.committedIndex ?? last.index)
        ends.push({ last, sizeBytes: position + header.sizeBytes, indexPosition: position })
      } else if (verifyEntry(last, entry) !== undefined) return { ends, committedIndex }
      else {
        const { index, term, chain, appendTimeMs, nextOffset } = entry
        const endOffset = nextOffset < 0 ? last.endOffset : nextOffset
        last = { index, term, chain, appendTimeMs, endOffset }
      }
    }
  }
  return { ends, committedIndex }
}

interface JoinedSegment {
  readonly previous: LogMark
  readonly state: ManifestSegment
}

/** Returns the newest segments that form an unbroken sequence, in which each ends where the next begins. */
function joined(found: readonly FoundSegment[]): JoinedSegment[] {
  const segments: JoinedSegment[] = []
  let next: LogMark | undefined
  for (const { firstIndex, previous, sizeBytes, ends, committedIndex } of [...found].reverse()) {
    const end = ends.findLast(({ last }) =>
      next === undefined ? last.index <= committedIndex : isSame(last, next),
    )
    if (end !== undefined) {
      segments.unshift({ previous, state: { ...end, firstIndex, ended: true } })
    } else if (next === undefined) continue
    else if (previous.index >= next.index) break
    else {
      // The segment is damaged, but the next one shows where it ends. Recovery will scan it.
      const state = { firstIndex, last: next, sizeBytes, indexPosition: blockBytes, ended: true }
      segments.unshift({ previous, state })
    }
    next = previous
  }
  return segments
}

function isSame(one: LogMark, other: LogMark): boolean {
  return one.index === other.index && sameChain(one.chain, other.chain)
}
