// Handles damage that a read finds. It determines the unreadable range as exactly as the file's
// index allows, and records it as a hole in the log so that it gets repaired. It removes the hole
// again if a later read succeeds.

import { QuorateError } from '@quorate/protocol'
import type { LogPoint } from '@quorate/raft'
import { invariant, outOfBounds, required } from '../../observe/invariants.ts'
import type { DiskError } from '../disk/disk.ts'
import { nextChain, sameChain } from '../log/chain.ts'
import { type LogHole, segmentHole } from '../log/damage.ts'
import type { LogEntry } from '../log/log-entry.ts'
import type { ReadDone } from '../log/log-view.ts'
import type { Segment } from '../log-files/segment.ts'
import { blockBytes } from '../log-files/wal-format.ts'
import type { ShardLogState } from './shard-log.ts'

export interface ReadDamage {
  readonly error: QuorateError
  /** The entry before the first one that cannot be read. */
  readonly before: LogPoint
  readonly position: number
  /** The damaged entry, if its header is intact and continues the chain, and so identifies it. */
  readonly entry: LogEntry | undefined
}

/** Describes damage at a position. Pass `entry` if the header there could be decoded. */
export function damageAt(
  place: { readonly path: string },
  before: LogPoint,
  position: number,
  what: string,
  entry?: LogEntry,
): ReadDamage {
  const detail = `${place.path} at byte ${position}: entry ${before.index + 1}: ${what}`
  const follows = entry !== undefined && isNext(before, entry)
  return {
    error: new QuorateError('QUORATE_STORAGE_DAMAGED', detail),
    before: { index: before.index, term: before.term, chain: before.chain },
    position,
    entry: follows ? entry : undefined,
  }
}

function isNext(before: LogPoint, entry: LogEntry): boolean {
  const { index, term, type, appendTimeMs, payloadCrc } = entry
  if (index !== before.index + 1) return false
  const payloadBytes = entry.payload.byteLength
  const fields = { index, term, type, appendTimeMs, payloadBytes, payloadCrc }
  return sameChain(nextChain(before.chain, fields), entry.chain)
}

/** The error of a read that may succeed if it is retried, because the damage is being repaired or is already gone. */
export class RepairableDamage extends QuorateError {
  constructor(detail: string | undefined) {
    super('QUORATE_STORAGE_DAMAGED', detail)
  }
}

export function holeError({ file, from, to, firstIndex, lastIndex }: LogHole): QuorateError {
  const detail = `${file}: bytes ${from}..${to}: entries ${firstIndex}..${lastIndex} are unreadable`
  return new RepairableDamage(detail)
}

/** Returns true for errors that suggest lost data, as opposed to errors such as running out of file descriptors. */
export function mayBeDamage({ code }: DiskError): boolean {
  return code === 'EIO' || code === 'ENOENT'
}

export function foundInSegment(log: ShardLogState, segment: Segment, damage: ReadDamage): void {
  if (log.dropped || !log.segmentList.includes(segment)) return
  const { before, position, entry } = damage
  const { last: end } = segment
  if (before.index >= end.index) return
  const row = segment.rowAfter(before.index + 1)
  let last: LogPoint = row?.previous ?? end
  let to = row?.position ?? segment.sizeBytes
  if (entry !== undefined) {
    const { index, term, chain, appendTimeMs } = entry
    last = { index, term, chain }
    to = position + entry.sizeBytes
    if (index < end.index) {
      // Add an index row for the next entry, so that reads can resume there. Its offset and time
      // are only lower bounds.
      const offsetBefore =
        entry.nextOffset >= 0
          ? entry.nextOffset
          : required(segment.rowOfIndex(index), 'a scan has begun at a row').offsetBefore
      segment.index.patch({
        index: index + 1,
        position: to,
        appendTimeMs,
        previous: last,
        offsetBefore,
      })
    }
  }
  // End the new hole where a known one begins, so that no entry is in two holes.
  const known = log.damaged.after(before.index + 1)
  if (known?.before !== undefined && known.firstIndex <= last.index) {
    last = known.before
    to = known.from
  }
  const hole = segmentHole(before, last, segment.path, position, to)
  if (log.damaged.addInSegment(hole)) log.owner.holeFound(log, hole)
}

/**
 * Records an unreadable WAL entry as a hole. The hole covers only that entry, because the position
 * and chain hash of each WAL entry are kept in memory.
 */
export function foundInWal(log: ShardLogState, { before }: ReadDamage): void {
  const index = before.index + 1
  const record = log.tail.get(index)
  if (log.dropped || record?.file === undefined || record.isMissing) return
  const { file, position, sizeBytes } = record
  const to = position + sizeBytes
  log.damaged.addInWal(index, { evidence: 'synced', fileNumber: file.number, from: position, to })
  log.owner.holeFound(log, required(log.damaged.at(index), 'a missing entry is in a hole'))
}

/** Returns the file position of a hole's first entry. */
export function beginOf({ where, from }: LogHole): number {
  // The hole of a completely lost segment starts at byte 0, so skip the header block.
  return where === 'segment' ? Math.max(from, blockBytes) : from
}

/**
 * Returns true if the hole's bytes can be located and reread. In the WAL, this is possible only for
 * a single entry that a read found to be damaged. For a hole that start-up found, or whose
 * placeholder was since copied to a newer WAL file, the position of the bytes is not known.
 */
export function isPlaceKnown(log: ShardLogState, hole: LogHole): boolean {
  const { where, before, file, from, to, firstIndex, lastIndex } = hole
  if (before === undefined || where === 'checkpoint') return false
  if (where === 'segment') return true
  const record = log.tail.at(firstIndex)
  const isThere = record.file?.path === file && record.position === from
  return isThere && record.sizeBytes === to - from && lastIndex === firstIndex
}

/** Removes a hole whose entries were reread successfully. `isPlaceKnown` must be true for it. */
export function readableAgain(
  log: ShardLogState,
  hole: LogHole,
  entries: readonly LogEntry[],
): void {
  if (hole.where === 'wal') {
    log.damaged.removeInWal(hole.firstIndex)
    return
  }
  const segment = log.segmentList.find(({ path }) => path === hole.file)
  invariant(segment !== undefined, 'a hole is dropped together with its segment')
  const previous = required(hole.before, 'a hole that is reread follows a known entry')
  const { index, appendTimeMs } = required(entries[0], 'a hole has at least one entry')
  const offsetBefore =
    entries.find(({ nextOffset }) => nextOffset >= 0)?.baseOffset ??
    segment.rowAfter(hole.lastIndex)?.offsetBefore ??
    segment.last.endOffset
  // Add an index row at the start of the former hole, because a scan from an earlier row may not be able to reach it.
  const position = beginOf(hole)
  segment.index.patch({ index, position, appendTimeMs, previous, offsetBefore })
  log.damaged.removeInSegment(hole)
}

/**
 * Wraps the callback of a read by offset, so that the read fails if the offset is inside a hole.
 * Otherwise the read would start after the hole, and silently skip its records.
 */
export function notInside(log: ShardLogState, offset: number, done: ReadDone): ReadDone {
  return (error, previous, entries) => {
    const first = entries.find(({ nextOffset }) => nextOffset >= 0)
    const hole =
      first !== undefined && first.baseOffset > offset
        ? log.damaged.at((entries[0] ?? outOfBounds()).index - 1)
        : undefined
    if (hole === undefined) done(error, previous, entries)
    else done(holeError(hole), previous, [])
  }
}
