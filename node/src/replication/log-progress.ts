// Tracks how far a state machine has applied its log, where the log starts and where its segments end. The
// partition and metadata machines share it, because all shards follow the same rules for this.
//
// Everything here is a function of the entries, so all replicas end their segments, and take a checkpoint
// there, at the same indexes. This is required because segments are deleted as whole files, and a log can
// start only where every replica has a checkpoint.
import type { Chain, LogPoint } from '@quorate/raft'
import { limits } from '../limits/limits.ts'
import { outOfBounds } from '../observe/invariants.ts'
import { emptyChain, logBegin, sameChain } from '../storage/log/chain.ts'
import type { LogEntry } from '../storage/log/log-entry.ts'
import { MachineDisagreement } from './disagreement.ts'
import type { LogStart } from './log-start.ts'
import { thinnedRolls } from './thinned-rolls.ts'

/** The end of a segment. Retention can move the log start to such a point. */
export interface RollPoint {
  readonly index: number
  /** The offset of the first record after the entry at `index`. */
  readonly offset: number
  readonly chain: Chain
  /** The append time of the last entry with records at or before `index`, or 0 if there is no such entry. */
  readonly recordsTimeMs: number
  /** The total payload size of all entries ever applied, up to and including `index`. */
  readonly logBytes: number
}

export interface LogProgressState {
  /** The last entry applied. */
  readonly applied: LogPoint
  /** The offset of the next record. Invariant: it never decreases. */
  readonly nextOffset: number
  /** The append time of the last entry. Invariant: it never decreases. */
  readonly lastAppendTimeMs: number
  /**
   * The append time of the last entry with records, including those of uncommitted transactions, or 0 if there was
   * none.
   */
  readonly lastRecordsTimeMs: number
  /** The total payload size of all entries ever applied. */
  readonly logBytes: number
  /**
   * The point after which the retained log begins. Invariant: its index is 0 or a segment's end, and never
   * decreases.
   */
  readonly logStart: RollPoint
  /**
   * The end points of the closed segments that follow the log start, oldest first. Invariant: there are at most
   * `limits.rollPointsMax`. In a very long log, some are left out (thinned-rolls.ts).
   */
  readonly rolls: readonly RollPoint[]
  /** The end of the last closed segment, even if retention has deleted that segment. */
  readonly lastRoll: RollPoint
  /** The append time of the first entry after `lastRoll`, or 0 if there is none yet. */
  readonly openSinceMs: number
}

export interface SegmentRule {
  /** A segment ends with the entry that brings its total payload size to at least this many bytes. */
  readonly segmentBytes: number
  /** A segment ends with the first entry that is at least this much newer than the segment's first entry. */
  readonly segmentMs: number
}

export const beforeFirst: RollPoint = {
  index: 0,
  offset: 0,
  chain: emptyChain,
  recordsTimeMs: 0,
  logBytes: 0,
}

export class LogProgress {
  applied: LogPoint
  nextOffset: number
  lastAppendTimeMs: number
  lastRecordsTimeMs: number
  logBytes: number
  logStart: RollPoint
  lastRoll: RollPoint
  openSinceMs: number
  /**
   * The size and age limits at which a segment ends. Invariant: the rule changes only when an entry is applied, so all
   * replicas change it at the same index.
   */
  rule: SegmentRule
  /** The payload bytes after which the open segment will be full. It is not part of the state, and is unknown at first. */
  segmentRoomBytes: number = Number.POSITIVE_INFINITY
  #rolls: RollPoint[]

  constructor(rule: SegmentRule, state: LogProgressState = emptyProgress) {
    this.rule = rule
    this.applied = state.applied
    this.nextOffset = state.nextOffset
    this.lastAppendTimeMs = state.lastAppendTimeMs
    this.lastRecordsTimeMs = state.lastRecordsTimeMs
    this.logBytes = state.logBytes
    this.logStart = state.logStart
    this.#rolls = [...state.rolls]
    this.lastRoll = state.lastRoll
    this.openSinceMs = state.openSinceMs
  }

  get rolls(): readonly RollPoint[] {
    return this.#rolls
  }

  state(): LogProgressState {
    return {
      applied: this.applied,
      nextOffset: this.nextOffset,
      lastAppendTimeMs: this.lastAppendTimeMs,
      lastRecordsTimeMs: this.lastRecordsTimeMs,
      logBytes: this.logBytes,
      logStart: this.logStart,
      rolls: [...this.#rolls],
      lastRoll: this.lastRoll,
      openSinceMs: this.openSinceMs,
    }
  }

  /** Throws unless the entry can follow the last applied one. Call it before changing any state. */
  check(entry: LogEntry): void {
    const { applied } = this
    if (entry.index !== applied.index + 1) {
      throw new MachineDisagreement(entry.index, `the last applied index is ${applied.index}`)
    }
    if (entry.term < applied.term) {
      throw new MachineDisagreement(entry.index, `term ${entry.term} follows term ${applied.term}`)
    }
    if (entry.appendTimeMs < this.lastAppendTimeMs) {
      throw new MachineDisagreement(entry.index, 'append time goes back')
    }
  }

  /** Throws unless the log may start at `logStart`. Call it before changing any state. */
  checkLogStart(entry: LogEntry, logStart: LogStart): void {
    if (logStart.index <= this.logStart.index) return
    const roll = this.#rolls.find((each) => each.index === logStart.index)
    if (roll === undefined) {
      throw new MachineDisagreement(
        entry.index,
        `log start ${logStart.index} is not the end of a segment`,
      )
    }
    if (roll.offset !== logStart.offset) {
      throw new MachineDisagreement(
        entry.index,
        `log start ${logStart.index} has offset ${logStart.offset}, expected ${roll.offset}`,
      )
    }
    if (!sameChain(roll.chain, logStart.chain)) {
      throw new MachineDisagreement(
        entry.index,
        `log start ${logStart.index} has the wrong chain hash`,
      )
    }
  }

  /**
   * Records an applied entry, and returns true if it ends a segment. If `bytesMin` is larger than `rule.segmentBytes`,
   * it is used as the segment size instead.
   */
  advance(entry: LogEntry, nextOffset: number, askedToRoll: boolean, bytesMin = 0): boolean {
    const { index, term, appendTimeMs } = entry
    // Copy the hash field by field, because extra fields or a different field order would change a checkpoint's bytes.
    const chain: Chain = { high: entry.chain.high, low: entry.chain.low }
    if (nextOffset > this.nextOffset) this.lastRecordsTimeMs = appendTimeMs
    this.applied = { index, term, chain }
    this.nextOffset = nextOffset
    this.lastAppendTimeMs = appendTimeMs
    this.logBytes += entry.payload.byteLength
    if (this.openSinceMs === 0) this.openSinceMs = appendTimeMs
    const segmentBytes = Math.max(this.rule.segmentBytes, bytesMin)
    this.segmentRoomBytes = segmentBytes - (this.logBytes - this.lastRoll.logBytes)
    const full = this.segmentRoomBytes <= 0
    const old = appendTimeMs - this.openSinceMs >= this.rule.segmentMs
    const asked = askedToRoll && nextOffset > this.lastRoll.offset
    if (!full && !old && !asked) return false
    const { lastRecordsTimeMs: recordsTimeMs, logBytes } = this
    this.lastRoll = { index, offset: nextOffset, chain, recordsTimeMs, logBytes }
    this.openSinceMs = 0
    this.segmentRoomBytes = segmentBytes
    this.#rolls.push(this.lastRoll)
    // From feature level 8 on, the leader has the list thinned long before it is full. Forgetting the oldest segment end
    // loses no record, but retention finds nothing to delete if all remaining ones are too young.
    if (this.#rolls.length > limits.rollPointsMax) this.#rolls.shift()
    return true
  }

  /**
   * Moves the stored timestamps forward by `byMs` after the wall clock has jumped ahead, so that the jump does not
   * make records or segments look older.
   */
  jump(byMs: number): void {
    const moved = (timeMs: number): number => (timeMs === 0 ? 0 : timeMs + byMs)
    const movedRoll = (roll: RollPoint): RollPoint => {
      return { ...roll, recordsTimeMs: moved(roll.recordsTimeMs) }
    }
    this.lastRecordsTimeMs = moved(this.lastRecordsTimeMs)
    this.openSinceMs = moved(this.openSinceMs)
    this.lastRoll = movedRoll(this.lastRoll)
    this.#rolls = this.#rolls.map(movedRoll)
  }

  /** Applies a log-start entry. Returns true if the log start has moved, which it does only to a later segment end. */
  begin({ index, thinTo }: LogStart): boolean {
    const position = this.#rolls.findIndex((each) => each.index === index)
    if (position !== -1) this.logStart = this.#rolls[position] ?? outOfBounds()
    this.#rolls.splice(0, position + 1)
    if (thinTo !== undefined) this.#rolls = thinnedRolls(this.#rolls, thinTo)
    return position !== -1
  }
}

const emptyProgress: LogProgressState = {
  applied: logBegin,
  nextOffset: 0,
  lastAppendTimeMs: 0,
  lastRecordsTimeMs: 0,
  logBytes: 0,
  logStart: beforeFirst,
  rolls: [],
  lastRoll: beforeFirst,
  openSinceMs: 0,
}
