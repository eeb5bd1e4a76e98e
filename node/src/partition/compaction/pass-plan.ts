// Decides whether a partition is due for a pass of compaction, how far the pass goes, and which kept ranges it rewrites
// or retention drops. All functions are pure. README.md explains the terms.

import { topicOption } from '@quorate/protocol/private'
import { limits } from '../../limits/limits.ts'
import { retentionOf, type TopicConfig } from '../../metadata/topic-config.ts'
import type { RollPoint } from '../../replication/log-progress.ts'
import type { LogStart } from '../../replication/log-start.ts'
import { isOlder, type KeptRecords, type RetentionTime } from '../../replication/retention.ts'
import { heldBytesOf } from '../held/held-bytes.ts'
import type { PartitionMachine } from '../machine/machine.ts'
import { type Kept, type KeptRange, kept } from '../parts/kept.ts'
import type { KeyMap } from './key-map.ts'

export interface PassFacts extends RetentionTime {
  readonly machine: PartitionMachine
  readonly config: TopicConfig
  /** The oldest records that a native group still needs. */
  readonly pin: KeptRecords | undefined
}

export interface PassPlan {
  /** The ranges to rewrite, in the order of their offsets. */
  readonly ranges: readonly KeptRange[]
  /** The value of `Kept.end` after the pass. */
  readonly end: number
}

/** A pass is due when the log is this many times as large as its live records. */
const sizeFactor = 2
/**
 * `sizeFactor` is lowered to fit `retentionBytes`, but not below this value, or each pass would copy most of the log.
 */
const sizeFactorMin = 1.25
/** The leader checks the size of the log each time that it has grown by this share. */
const stepShare = 1 / 10
/** Periodic passes are spaced out so that they rewrite at most this many bytes per millisecond on average. */
const periodicBytesPerMs = 64
const rangeBytesMax = 256 * 1024
/** A record counts as at least this many bytes of its range, because a reader may get a batch header for each one. */
const recordWeightMin = 64

export function rangeBytesOf({ segmentBytes }: TopicConfig): number {
  return Math.min(rangeBytesMax, Math.floor(segmentBytes / 4))
}

export function weightOf(byteLength: number, count: number): number {
  return Math.max(byteLength, count * recordWeightMin)
}

/** Returns the last segment end up to which the log can be deleted without losing a survivor. */
export function retirableRoll(
  machine: PartitionMachine,
  part: Kept = machine.part(kept),
): RollPoint {
  if (part.end === 0) return machine.logStart
  const firstIndex = part.firstIndex()
  const isFree = ({ index, offset }: RollPoint): boolean => offset <= part.end && index < firstIndex
  return machine.rolls.findLast(isFree) ?? machine.logStart
}

/**
 * Adds a floor to a log start that deletes survivors or uncovered records. Only retention deletes those, and the
 * machine accepts such a log start only with a floor. `part` is the state at the end of the log.
 */
export function withFloor(logStart: LogStart, machine: PartitionMachine, part: Kept): LogStart {
  const isLossless = part.end === 0 || logStart.index <= retirableRoll(machine, part).index
  return isLossless ? logStart : { ...logStart, floor: logStart.offset }
}

/** Returns the size of the log without the segments that are already compacted and can be deleted. */
export function neededBytesOf(machine: PartitionMachine): number {
  return machine.logBytes - retirableRoll(machine).logBytes
}

/** Returns by how many bytes the log may grow before the leader checks its size again. */
export function stepBytesOf(machine: PartitionMachine, { segmentBytes }: TopicConfig): number {
  const bytesMin = Math.min(segmentBytes, limits.compactionStepBytes)
  return Math.max(bytesMin, Math.floor(stepShare * neededBytesOf(machine)))
}

/** Returns the first offset that a pass has yet to cover. */
export function uncoveredFrom(machine: PartitionMachine): number {
  return Math.max(machine.part(kept).end, machine.readableFrom)
}

/** Returns the ends of the segments that are older than `minCompactionLag`. */
function agedRolls(facts: PassFacts): readonly RollPoint[] {
  const lagMs = topicOption(facts.config, 'minCompactionLagMs')
  const { rolls } = facts.machine
  if (lagMs === 0) return rolls
  return rolls.filter(({ recordsTimeMs }) => isOlder(facts, recordsTimeMs, lagMs))
}

export type MappablePoint = Pick<RollPoint, 'offset' | 'logBytes'>

/** Returns the point up to which the key map may be extended. Later records are too young to replace older ones. */
export function mappablePoint(facts: PassFacts): MappablePoint {
  const { machine, config } = facts
  if (topicOption(config, 'minCompactionLagMs') > 0)
    return agedRolls(facts).at(-1) ?? machine.logStart
  return { offset: machine.nextOffset, logBytes: machine.logBytes }
}

/** Returns the segment ends up to which a pass may go. */
function coverableRolls(facts: PassFacts): readonly RollPoint[] {
  const { index } = retirableRoll(facts.machine)
  const pinned = facts.pin?.offset ?? Infinity
  return agedRolls(facts).filter((roll) => roll.index > index && roll.offset <= pinned)
}

/** Returns the first offset below the log start that a native group still needs. The survivors must then stay as they are. */
function pinnedSurvivor({ pin, machine }: PassFacts): number | undefined {
  return pin && pin.offset < machine.logStart.offset ? pin.offset : undefined
}

/** Returns the name of the native group that keeps more than one closed segment from being compacted, if any. */
export function blockingGroup(facts: PassFacts): string | undefined {
  const { pin } = facts
  return pin && pin.offset < (agedRolls(facts).at(-2)?.offset ?? 0) ? pin.by : undefined
}

/** Returns true if a pass would be possible, so that it is worth mapping the keys. */
export function mayCover(facts: PassFacts): boolean {
  return coverableRolls(facts).length > 0
}

/**
 * Returns the minimum delay of a periodic pass. It grows with the size of the survivors, because the pass may rewrite
 * them all.
 */
function periodicWaitMs(machine: PartitionMachine): number {
  return Math.floor(machine.part(kept).keptBytes / periodicBytesPerMs)
}

/** Returns true if records that were appended at this time have waited long enough for a periodic pass. */
export function isOverdue(facts: PassFacts, recordsTimeMs: number): boolean {
  const { machine, config } = facts
  return isOlder(facts, recordsTimeMs, Math.max(config.segmentMs, periodicWaitMs(machine)))
}

/** Returns true if a tombstone expired more than `extraMs` ago. `keptMs` is the steady time of its first pass. */
export function hasExpired(facts: PassFacts, keptMs: number, extraMs = 0): boolean {
  const retentionMs = topicOption(facts.config, 'deleteRetentionMs')
  const { jumpsMs } = facts.machine.part(kept)
  return keptMs > 0 && isOlder(facts, keptMs + jumpsMs, retentionMs + extraMs)
}

/** Returns true if old records or expired tombstones make a pass due, whatever the size of the log. */
export function isPeriodicDue(facts: PassFacts): boolean {
  const { machine } = facts
  if (pinnedSurvivor(facts) !== undefined) return false
  const from = uncoveredFrom(machine)
  const oldest = coverableRolls(facts).find(({ offset }) => offset > from)
  if (oldest !== undefined && isOverdue(facts, oldest.recordsTimeMs)) return true
  const waitMs = periodicWaitMs(machine)
  return machine.part(kept).ranges.some(({ tombstoneMs }) => hasExpired(facts, tombstoneMs, waitMs))
}

/** Returns the pass that is due, if any. The map must have been extended as far towards `mappable` as possible. */
export function planPass(
  facts: PassFacts,
  map: KeyMap,
  mappable: MappablePoint,
): PassPlan | undefined {
  const { machine } = facts
  const isPeriodic = isPeriodicDue(facts)
  const roll = isPeriodic ? coverableRolls(facts).at(-1) : rollForSize(facts, map, mappable)
  if (roll === undefined && !isPeriodic) return undefined
  const part = machine.part(kept)
  const wantedEnd = Math.min(roll?.offset ?? 0, map.to)
  // Do not move `end` if the pass would cover only deleted records. Retention may already have proposed a log start
  // beyond `wantedEnd`.
  const end = wantedEnd > machine.readableFrom ? Math.max(part.end, wantedEnd) : part.end
  // If the map stops short of `roll`, the segments after its end stay, and so can the ranges in them.
  const retired = machine.rolls.findLast(
    ({ index, offset }) => index <= (roll?.index ?? 0) && offset <= end,
  )
  const isDue = (range: KeptRange | undefined): boolean =>
    range !== undefined &&
    (range.index <= (retired?.index ?? 0) ||
      range.checkedTo < end ||
      (isPeriodic && hasExpired(facts, range.tombstoneMs)))
  // Merge a small range into a neighbour that is being written anyway, so that small ranges do not accumulate.
  const smallBytes = rangeBytesOf(facts.config) / 2
  const ranges = part.ranges.filter((range, at, all) => {
    if (isDue(range)) return true
    const isNextDue = at === all.length - 1 ? end > part.end : isDue(all[at + 1])
    return weightOf(range.byteLength, range.count) < smallBytes && (isNextDue || isDue(all[at - 1]))
  })
  return ranges.length > 0 || end > part.end ? { ranges, end } : undefined
}

/** Returns the segment end up to which the log must be deleted to have its target size, if it is too large. */
function rollForSize(
  facts: PassFacts,
  map: KeyMap,
  mappable: MappablePoint,
): RollPoint | undefined {
  const { machine, config } = facts
  const rolls = coverableRolls(facts)
  const { logBytes: fromBytes } = retirableRoll(machine)
  const { keptBytes } = machine.part(kept)
  const sizeBytes = mappable.logBytes - fromBytes - heldBytesOf(machine)
  // The live size is unknown if the map is incomplete. A pass would then rewrite all ranges, so it runs only if the log
  // is much larger than they are.
  if (map.to < mappable.offset)
    return sizeBytes >= sizeFactor * keptBytes ? rolls.at(-1) : undefined
  const liveBytes = map.liveBytes + keptBytes
  const { retentionBytes } = retentionOf(config)
  const roomBytes = retentionBytes < 0 ? Infinity : 0.75 * retentionBytes
  const targetBytes = Math.max(
    sizeFactorMin * liveBytes,
    Math.min(sizeFactor * liveBytes, roomBytes),
  )
  if (sizeBytes <= targetBytes) return undefined
  return (
    rolls.find(({ logBytes }) => logBytes - fromBytes >= sizeBytes - targetBytes) ?? rolls.at(-1)
  )
}

/** Returns the floor that drops the ranges which are past the topic's retention, or undefined if there are none. */
export function floorForRetention(facts: PassFacts): number | undefined {
  const { machine } = facts
  const { retentionMs, retentionBytes } = retentionOf(facts.config)
  const { ranges, jumpsMs, end } = machine.part(kept)
  if (ranges.length === 0 || (retentionMs < 0 && retentionBytes < 0)) return undefined
  // `laterBytes` is the size of everything after a range: the later ranges, and the uncovered segments.
  const covered = machine.rolls.findLast(({ offset }) => offset <= end) ?? machine.logStart
  const coveredBytes = sumOf(ranges.filter(({ index }) => index <= covered.index))
  let laterBytes = machine.logBytes - covered.logBytes + coveredBytes - heldBytesOf(machine)
  const pinned = facts.config.unsettled === 'expire' ? undefined : pinnedSurvivor(facts)
  let floor: number | undefined
  for (const range of ranges) {
    if (range.nextOffset > (pinned ?? Infinity)) break
    laterBytes -= range.byteLength
    const isTooMuch = retentionBytes >= 0 && laterBytes >= retentionBytes
    if (!isTooMuch && !isOlder(facts, range.recordsTimeMs + jumpsMs, retentionMs)) break
    floor = range.nextOffset
  }
  return floor
}

function sumOf(ranges: readonly KeptRange[]): number {
  return ranges.reduce((sum, { byteLength }) => sum + byteLength, 0)
}
