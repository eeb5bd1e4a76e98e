// Repairs holes in a replica's log for storage.ts. Entries from another replica are verified
// against the hole, and then written to the WAL or into a rewritten segment. A hole can also be
// reread, and needs no write if its bytes turn out to be intact. A hole is removed only once its
// entries are on disk.
import { QuorateError } from '@quorate/protocol'
import type { LogPoint } from '@quorate/raft'
import { invariant, required } from '../observe/invariants.ts'
import { sameChain } from './log/chain.ts'
import { type LogHole, takesPart } from './log/damage.ts'
import { verifyEntry, verifyPayload } from './log/entry-format.ts'
import type { LogEntry } from './log/log-entry.ts'
import type { DamageBook } from './recovery/damage-reports.ts'
import { PersistStep, type Replica } from './replica.ts'
import type { EntryCache } from './shard-log/entry-cache.ts'
import { isPlaceKnown, readableAgain } from './shard-log/read-damage.ts'
import type { ShardLogState } from './shard-log/shard-log.ts'
import type { StorageDone } from './storage.ts'
import type { StorageParts } from './storage-parts.ts'
import { feedWal } from './wal-feed.ts'

export interface RepairOwner {
  readonly cache: EntryCache
  readonly damage: DamageBook
}

export function repairHole(
  parts: StorageParts,
  replica: Replica,
  wanted: LogHole,
  entries: readonly LogEntry[],
  owner: RepairOwner,
  done: StorageDone,
): void {
  const { log } = replica
  const hole = log.damaged.find(wanted)
  if (hole === undefined) {
    later(parts, () => done())
    return
  }
  const fault = faultOf(hole, entries)
  if (fault !== undefined) {
    const detail = `${log.key}: ${fault} does not fill ${hole.firstIndex}..${hole.lastIndex}`
    later(parts, () => done(new QuorateError('QUORATE_INVALID_ARGUMENT', detail)))
    return
  }
  const isWhole = entries.length === sizeOf(hole)
  const finish: StorageDone = (error) => {
    if (error === undefined && isWhole) filled(parts, log, hole, owner.damage)
    done(error)
  }
  if (hole.where === 'wal') fillInWal(parts, replica, entries, owner, finish)
  else fillInSegment(parts, log, hole, entries, finish)
}

/** Rereads a hole. If its entries are intact, the hole is removed and `done` gets them. */
export function rereadHole(
  parts: StorageParts,
  { log }: Replica,
  wanted: LogHole,
  damage: DamageBook,
  done: (entries?: readonly LogEntry[]) => void,
): void {
  const present = (): LogHole | undefined => {
    const hole = log.damaged.find(wanted)
    return hole !== undefined && isPlaceKnown(log, hole) ? hole : undefined
  }
  const hole = present()
  if (hole === undefined) {
    later(parts, () => done())
    return
  }
  parts.reader.reread(log, hole, (entries) => {
    const still = log.dropped ? undefined : present()
    const isAll = (hole: LogHole) => entries?.length === sizeOf(hole)
    if (entries === undefined || still === undefined || !isAll(still) || faultOf(still, entries)) {
      done()
      return
    }
    readableAgain(log, still, entries)
    filled(parts, log, still, damage)
    done(entries)
  })
}

/**
 * Checks that the entries are exactly those that the hole lacks, or an allowed prefix of them.
 * Returns a description of the mismatch, or undefined if there is none.
 */
function faultOf(hole: LogHole, entries: readonly LogEntry[]): string | undefined {
  if (hole.where === 'checkpoint') return 'an entry'
  const { firstIndex, before, last } = hole
  const isPart = entries.length > 0 && entries.length < sizeOf(hole) && takesPart(hole)
  if (entries.length !== sizeOf(hole) && !isPart) return `${entries.length} entries`
  let previous: LogPoint | undefined = before
  for (const [position, entry] of entries.entries()) {
    if (entry.index !== firstIndex + position || entry.missing === true) {
      return `entry ${entry.index}`
    }
    const fault = previous === undefined ? verifyPayload(entry) : verifyEntry(previous, entry)
    if (fault !== undefined) return fault
    if (isPart && entry.term !== hole.term) return `entry ${entry.index} of term ${entry.term}`
    previous = entry
  }
  if (isPart) return undefined
  const { term, chain } = required(entries.at(-1), 'a hole has at least one entry')
  return term === last.term && sameChain(chain, last.chain) ? undefined : 'another chain'
}

function sizeOf({ firstIndex, lastIndex }: LogHole): number {
  return lastIndex - firstIndex + 1
}

/**
 * Writes repaired entries to the WAL, after the replica's earlier persist requests. A later
 * truncation removes them like any other entries.
 */
function fillInWal(
  parts: StorageParts,
  replica: Replica,
  entries: readonly LogEntry[],
  owner: RepairOwner,
  done: StorageDone,
): void {
  const { log, order } = replica
  for (const entry of entries) {
    log.tail.at(entry.index).coming = entry
    parts.walActor.metrics.pendingBytes += entry.sizeBytes
  }
  const work = { truncateAfter: undefined, cut: [], entries, copied: true }
  const step = new PersistStep(
    done,
    () => {
      feedWal(parts, log, work, () => {
        owner.cache.added(log, log.fill(entries))
        order.settle(step)
      })
    },
    false,
  )
  order.add(step)
}

function fillInSegment(
  parts: StorageParts,
  log: ShardLogState,
  hole: LogHole,
  entries: readonly LogEntry[],
  done: StorageDone,
): void {
  const segment = log.segmentList.find(({ last }) => last.index >= hole.firstIndex)
  invariant(segment !== undefined, 'a hole is dropped together with its segment')
  parts.segments.reply({ type: 'repair', task: { log, segment, hole, entries, done } })
}

function filled(
  { settings }: StorageParts,
  log: ShardLogState,
  hole: LogHole,
  damage: DamageBook,
): void {
  settings.probe.reached('storage.hole-filled')
  damage.repaired(log, hole)
}

function later(parts: StorageParts, run: () => void): void {
  parts.segments.reply({ type: 'continue', run })
}
