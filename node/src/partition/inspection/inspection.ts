// Describes one group in one partition for `quorate doctor`, `group describe --inflight` and `trace`. It
// computes its answers on demand from what the leader already has in memory, and changes nothing.

import {
  type GroupTrace,
  type InFlightRecord,
  type RecordState,
  replayPartition,
  type WalkedBatch,
} from '@quorate/protocol'
import { required } from '../../observe/invariants.ts'
import { type Cursor, firstOpen, firstUnsettled, isParked } from '../cursors/cursor.ts'
import { endingAt } from '../cursors/endings.ts'
import type { FlowFacts } from '../leases/flow.ts'
import type { GroupContext } from '../leases/group-context.ts'
import type { HandOut } from '../leases/hand-out.ts'
import { isFilterable, recordTest } from '../leases/header-filter.ts'
import { type Run, sessionEnded } from '../leases/leases.ts'
import { none } from '../leases/window.ts'
import type { AttemptLog } from './attempt-log.ts'

type Inspected = GroupContext & { readonly lag: number }

export type InFlightHere = Pick<
  InFlightRecord,
  'offset' | 'state' | 'attempt' | 'ageMs' | 'nextAttemptTimestampMs' | 'member' | 'error'
>
type OwnState = Omit<GroupTrace, 'group' | 'failures' | 'deadLetter' | 'blockedBy'>

export interface StateHere extends OwnState {
  /** The earlier record that blocks this one. Both offsets refer to the same partition. */
  readonly blockedBy?: OwnState & { readonly offset: number }
  /** Present if the record has moved to `$dlq.<group>`: the number of dead letters moved from this partition. */
  readonly moved?: number
}

export class Inspection {
  readonly #group: Inspected
  readonly #handOut: HandOut | undefined
  readonly #attempts: AttemptLog

  /** Use an inspection immediately and do not keep it, because its window may be discarded. */
  constructor(group: Inspected, handOut: HandOut | undefined, attempts: AttemptLog) {
    this.#group = group
    this.#handOut = handOut
    this.#attempts = attempts
  }

  get cursor(): Cursor {
    return this.#group.cursor
  }

  flow(): FlowFacts {
    const { flow, clock, endOffset } = this.#group
    return flow.facts(clock.monotonicMs(), endOffset)
  }

  obstacles(stuckMs: number): Obstacles {
    return obstaclesOf(this.#group, this.#handOut, this.#attempts, stuckMs)
  }

  inFlight(): InFlightHere[] {
    const leased = this.#leased()
    const failing = this.cursor.failures.all.filter(({ dead }) => !dead).map(({ offset }) => offset)
    return [...new Set([...leased.keys(), ...failing])].map((offset) =>
      this.#inFlightAt(offset, leased.get(offset)),
    )
  }

  #inFlightAt(offset: number, run: Run | undefined): InFlightHere {
    const { group, partition, clock } = this.#group
    const failure = this.cursor.failures.at(offset)
    const logged = failure && this.#attempts.of({ groupId: group.id, partition, offset })
    const last = logged?.failures.at(-1)
    const sinceMs =
      failure === undefined
        ? required(run, 'a record in flight is leased or has failed').sinceMs
        : logged?.firstMs
    const member = run?.member.told.name ?? last?.member
    const error = failure?.error.text || last?.error
    return {
      offset,
      state: run === undefined ? 'waiting' : 'leased',
      attempt: (failure?.attempts ?? 0) + (run === undefined ? 0 : 1),
      ...(sinceMs !== undefined && { ageMs: clock.monotonicMs() - sinceMs }),
      ...(run === undefined && failure && { nextAttemptTimestampMs: failure.timeMs }),
      ...(member !== undefined && { member }),
      ...(error && { error }),
    }
  }

  /** Returns the state of a record. `records` is its batch, or undefined if that cannot be decoded. */
  stateOf(offset: number, records: WalkedBatch | undefined): StateHere {
    const { cursor, group, isCounting, partition } = this.#group
    if (isParked(cursor, offset)) return { state: 'parked' }
    const tried = this.#triedState(offset)
    if (tried !== undefined) return tried
    // Below feature level 6 the cursor does not store why records left the group, so guess from the current filter.
    const guesses =
      !isCounting && partition !== replayPartition && records && isFilterable(records, offset)
    if (guesses && !recordTest(group.filter)(records, offset)) return { state: 'filtered' }
    const hash = records?.keyHashOf(offset)
    const cut = cursor.cuts.find(({ keyHash }) => keyHash === hash)
    const isInCut = cut !== undefined && offset >= cut.from && offset < cut.to
    if (cursor.passed.has(offset) && !isInCut) return this.endOf(offset)
    const first = this.#handOut ? (this.#firstOfKey(hash) ?? offset) : this.#firstIfIdle(offset)
    if (first === undefined) return { attempts: 0 }
    if (first === offset) return { state: 'ready', attempts: 0 }
    const blockedBy = { offset: first, ...(this.#triedState(first) ?? { state: 'ready' }) } as const
    return { state: 'blocked', attempts: 0, blockedBy }
  }

  /**
   * Returns how a record left the group. The record must not be unsettled, parked, or a dead letter that is
   * still in this partition.
   */
  endOf(offset: number): StateHere & { readonly state: RecordState } {
    const { endings, moved } = this.cursor
    // For a Kafka group, `endings` is set only if the group has committed in this partition. The record is then below
    // the committed offset, and so is settled. Without a commit, it counts as not consumed yet.
    if (this.#group.group.protocol === 'kafka') return { state: endings ? 'settled' : 'ready' }
    if (endings === undefined) return { state: this.#group.isCounting ? 'unknown' : 'settled' }
    const ending = endingAt(endings, offset)
    return ending === 'moved' ? { state: 'dead-letter', moved } : { state: ending }
  }

  /** Returns the state of a record that is leased or has failed, and undefined for any other record. */
  #triedState(offset: number): OwnState | undefined {
    const failure = this.cursor.failures.at(offset)
    const failed = failure && { attempts: failure.attempts, error: failure.error.text }
    if (failure?.dead) return { state: 'dead-letter', ...failed }
    const run = this.#leased().get(offset)
    if (run !== undefined)
      return { state: 'leased', member: run.member.told.name, attempts: 0, ...failed }
    return failure && { state: 'waiting', ...failed, nextAttemptTimestampMs: failure.timeMs }
  }

  /**
   * Returns the offset of the record that blocks this one while the group has no window. Only an earlier
   * record that waits for a retry can do so. Returns `offset` if there is none, and undefined if the answer
   * depends on keys, which only a window knows.
   */
  #firstIfIdle(offset: number): number | undefined {
    const { orderBy } = this.#group.group
    const isBehindRetry = this.cursor.failures.all.some(
      (each) => !each.dead && each.offset < offset,
    )
    if (orderBy === 'none' || !isBehindRetry) return offset
    return orderBy === 'partition' ? firstOpen(this.cursor) : undefined
  }

  /** Returns the offset of the key's first record in the window. */
  #firstOfKey(hash: number | undefined): number | undefined {
    const window = this.#handOut?.window
    if (window === undefined) return undefined
    const [whole = none] = window.orderedKeys()
    const key = this.#group.group.orderBy === 'key' ? window.keyOf(hash ?? 0) : whole
    const first = key === none ? none : window.firstOf(key)
    return first === none ? undefined : window.offsetAt(first)
  }

  /** Returns the leased records by offset, each with the `Run` that says which member has it. */
  #leased(): Map<number, Run> {
    const found = new Map<number, Run>()
    if (this.#handOut === undefined) return found
    const { window, leases } = this.#handOut
    for (const run of leases.runs()) {
      let place = window.firstOf(run.key)
      for (let left = run.leased; left > 0; left -= 1) {
        found.set(window.offsetAt(place), run)
        place = window.after(place)
      }
    }
    return found
  }
}

interface FailingRecord {
  readonly offset: number
  readonly attempts: number
  readonly error: string
  /** How long ago the record's first attempt began, if this leader saw it. */
  readonly failingMs: number | undefined
  /** How long ago the record's first, second and latest attempts failed. For `failsAlone`, see `AttemptHistory`. */
  readonly failedAgoMs: number[]
  readonly failsAlone: boolean
}

/** After this many failed attempts, a record is suspected of being a poison message. */
export const poisonAttempts = 3

export interface Obstacles {
  /** The numbers of records that are blocked by a failed record, and by a stuck handler. */
  readonly behindFailing: number
  readonly behindStuck: number
  readonly failing: number
  /** The failing record that `suspicionOf` ranks highest. */
  readonly worst?: FailingRecord | undefined
  /** A few records whose last attempt failed because the session ended, those with the most crashes first. */
  readonly crashed: readonly (FailingRecord & { readonly crashes: number })[]
  /** How many records have failed `poisonAttempts` times, and how many keep failing while others succeed. */
  readonly failures: { readonly repeated: number; readonly failingAlone: number }
  /**
   * The number of failing records that a later record has overtaken, by being settled first. It comes from the cursor,
   * so unlike `failingAlone` it survives a change of leader, and does not depend on when that record was settled.
   */
  readonly overtaken: number
  /**
   * The number of records that an operator has parked, if one of them is the oldest record that the group
   * needs. Otherwise 0.
   */
  readonly parkedHolding: number
  /** The time until the first of the failed records is due again. */
  readonly nextAttemptMs?: number | undefined
  /**
   * `keys` counts the keys that have neither a failing record nor a stuck handler. `keyedRecords` counts the
   * records that are known to have those keys.
   */
  readonly keys: number
  readonly keyedRecords: number
  /** The number of stuck handlers. `stuck` lists the oldest of them. */
  readonly stuckCount: number
  readonly stuck: readonly {
    readonly offset: number
    readonly member: string
    readonly forMs: number
  }[]
  /**
   * The keys with the most records, except those with a failing record or a stuck handler. Each key is
   * identified by the offset of its first record.
   */
  readonly hot: readonly { readonly offset: number; readonly records: number }[]
}

const [stuckMax, hotMax, crashedMax] = [3, 3, 3]

/**
 * Finds what slows a group down in one partition: a failing record, a stuck handler or a hot key. It visits
 * each key of the window once.
 */
function obstaclesOf(
  group: Inspected,
  handOut: HandOut | undefined,
  attempts: AttemptLog,
  stuckMs: number,
): Obstacles {
  const { failing, worst, crashed, failures, nextAttemptMs } = failuresOf(group, attempts)
  const parkedHolding = parkedHoldingOf(group)
  const withoutWindow = {
    overtaken: overtakenOf(group),
    failing,
    worst,
    crashed,
    failures,
    nextAttemptMs,
    parkedHolding,
    behindFailing: 0,
    behindStuck: 0,
    hot: [],
    keys: 0,
    keyedRecords: 0,
    stuckCount: 0,
    stuck: [],
  }
  if (handOut === undefined) return withoutWindow
  const nowMs = group.clock.monotonicMs()
  const { window, leases } = handOut
  const runs = leases
    .runs()
    .filter(({ leased, sinceMs }) => leased > 0 && nowMs - sinceMs >= stuckMs)
  const stuck = runs
    .sort((one, other) => one.sinceMs - other.sinceMs)
    .slice(0, stuckMax)
    .map(({ key, member, sinceMs }) => {
      const offset = window.offsetAt(window.firstOf(key))
      return { offset, member: member.told.name, forMs: nowMs - sinceMs }
    })
  const ofKeys = keysOf(group, handOut, new Set(runs.map(({ key }) => key)))
  return { ...withoutWindow, ...ofKeys, stuckCount: runs.length, stuck }
}

function overtakenOf({ cursor }: GroupContext): number {
  // `passed` also contains the unsettled records of cuts, which must not count as settled.
  const isCutEnd = cursor.cuts.some(({ to }) => to >= cursor.passed.end)
  const end = isCutEnd ? 0 : cursor.passed.end
  return cursor.failures.all.filter(({ dead, offset }) => !dead && offset < end).length
}

function failuresOf(
  group: GroupContext,
  log: AttemptLog,
): Pick<Obstacles, 'failing' | 'worst' | 'crashed' | 'failures' | 'nextAttemptMs'> {
  const nowMs = group.clock.monotonicMs()
  const place = { groupId: group.group.id, partition: group.partition }
  const failures = group.cursor.failures.all.filter(({ dead }) => !dead)
  const all = failures.map(({ offset, attempts, crashes, error }) => {
    const { firstMs, failedMs = [], failsAlone = false } = log.of({ ...place, offset }) ?? {}
    const failingMs = firstMs === undefined ? undefined : nowMs - firstMs
    const failedAgoMs = failedMs.map((ms) => nowMs - ms)
    return { offset, attempts, crashes, error: error.text, failingMs, failedAgoMs, failsAlone }
  })
  const crashed = all.filter(({ error }) => error === sessionEnded.text)
  const dueMs = failures.reduce((first, { timeMs }) => Math.min(first, timeMs), Number.MAX_VALUE)
  return {
    failing: all.length,
    worst: all.toSorted((one, other) => suspicionOf(other) - suspicionOf(one))[0],
    crashed: crashed.toSorted((one, other) => other.crashes - one.crashes).slice(0, crashedMax),
    failures: {
      repeated: all.filter(({ attempts }) => attempts >= poisonAttempts).length,
      failingAlone: all.filter(({ failsAlone }) => failsAlone).length,
    },
    nextAttemptMs: all.length === 0 ? undefined : Math.max(0, dueMs - group.logTimeMs()),
  }
}

/**
 * Ranks a record as a possible poison message. Records that fail while others succeed rank highest, followed by
 * those with the most attempts.
 */
export function suspicionOf(record: {
  attempts: number
  failsAlone?: boolean | undefined
}): number {
  return record.attempts + (record.failsAlone ? 2 ** 32 : 0)
}

/**
 * Computes `Obstacles.parkedHolding`. Records that a filter change has parked do not count, as they never
 * block retention.
 */
function parkedHoldingOf({ cursor, endOffset }: GroupContext): number {
  const { unparked } = cursor
  return unparked.floor < firstUnsettled(cursor) ? unparked.missingBelow(endOffset) : 0
}

function keysOf(
  { cursor, lag, group }: Inspected,
  { window, cuts, filler }: HandOut,
  stuck: ReadonlySet<number>,
): Pick<Obstacles, 'behindFailing' | 'behindStuck' | 'hot' | 'keys' | 'keyedRecords'> {
  const hot: { offset: number; records: number }[] = []
  let [behindFailing, behindStuck, keys, keyedRecords] = [0, 0, 0, 0]
  for (const key of window.orderedKeys()) {
    const place = window.firstOf(key)
    if (place === none) continue
    const offset = window.offsetAt(place)
    const cut = cuts.of(window.hashOf(key))
    const unplaced =
      filler.skipped.countOf(window.hashOf(key)) +
      (cut === undefined ? 0 : Math.max(0, cut.count - cut.placed))
    const records = group.orderBy === 'partition' ? lag : window.countOf(key) + unplaced
    if (stuck.has(key)) behindStuck += records - 1
    else if (cursor.failures.at(offset) !== undefined) behindFailing += records - 1
    else if (group.orderBy === 'key') {
      keys += 1
      keyedRecords += records
      if (records <= (hot[hotMax - 1]?.records ?? 1)) continue
      hot.push({ offset, records })
      hot.sort((one, other) => other.records - one.records).splice(hotMax)
    }
  }
  return { behindFailing, behindStuck, hot, keys, keyedRecords }
}
