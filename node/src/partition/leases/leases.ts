// Tracks which member has which key of one group in one partition. One member's lease on a key is called a run,
// and a key has at most one. The key becomes free only when every record of the run is settled, failed or given
// back, and those changes are committed. Otherwise a new leader could deliver a record again after a later one
// had been handled. Leases exist only in the leader's memory. Their results reach the log through
// ../service/cursor-writer.ts.

import { keptError, type Settlement, type SettlementResult } from '@quorate/protocol'
import { invariant, oldestKey, required } from '../../observe/invariants.ts'
import { type ErrorText, errorText } from '../cursors/failures.ts'
import type { GatheredProgress } from '../service/cursor-writer.ts'
import type { CutKeys } from './cut-keys.ts'
import { FreeKeys } from './free-keys.ts'
import type { GroupContext } from './group-context.ts'
import { keyIn, type LeaseRange, LeaseRanges } from './lease-ranges.ts'
import type { Member } from './member.ts'
import { isLastAttempt, retryPauseMs } from './retry.ts'
import { none, unordered, type Window } from './window.ts'

/** A run is one member's lease on one key. The member gets that key's records in order until the key is free again. */
export interface Run {
  readonly leases: Leases
  readonly token: number
  readonly key: number
  readonly member: Member
  /** The number of records that the member has. Invariant: they are the first records of the key. */
  leased: number
  /** The index in the window of the key's first record that is not leased, or `none`. */
  next: number
  /** One past the last offset that was leased and not given back. Invariant: offsets are leased in increasing order. */
  to: number
  /** The monotonic time from which the member is assumed to be handling its first leased record of this key. */
  sinceMs: number
  /** The number of settlements and failures under this lease that are not committed yet. */
  uncommitted: number
  /** True once no further records may be added to this lease. */
  ended: boolean
  /**
   * True if this was the partition's hot key during the lease. The key then goes to the `urgent` queue when
   * the lease ends.
   */
  wasHot: boolean
  /** The monotonic time since which another member has been preferred for the key. */
  outrankedSinceMs: number | undefined
}

/** The progress gathered for the next cursor entry, and the leases that wait for that entry to commit. */
interface Gathering {
  readonly progress: GatheredProgress
  /** A run is listed once per settlement. */
  readonly runs: Run[]
  /** The tokens of the acknowledged records of ranges. */
  readonly tokens: number[]
}

type Cause = 'fail' | 'terminal' | 'crash'

export const sessionEnded: ErrorText = errorText(
  'its consumer ended or fell silent before it was settled',
)

export class Leases {
  readonly free: FreeKeys
  /** The runs (leases on a key) whose members may be given further records of that key. */
  readonly extendable = new Set<Run>()
  readonly #context: GroupContext
  readonly #window: Window
  readonly #cuts: CutKeys
  readonly #byToken = new Map<number, Run>()
  readonly #byKey: (Run | undefined)[] = [undefined]
  readonly #ranges = new LeaseRanges()
  #gathering: Gathering | undefined
  #leased = 0

  constructor(context: GroupContext, window: Window, cuts: CutKeys) {
    this.#context = context
    this.#window = window
    this.#cuts = cuts
    this.free = new FreeKeys(context, window)
  }

  /** The number of records that are leased to members. */
  get leased(): number {
    return this.#leased
  }
  get size(): number {
    return this.#byToken.size + this.#ranges.size
  }

  /** Returns the runs, oldest first. They include all leased records, because those in ranges are moved into runs. */
  runs(): Run[] {
    for (const token of this.#ranges.tokens()) this.runOf(token)
    return [...this.#byToken.values()].sort((one, other) => one.token - other.token)
  }

  /** Returns the run with this token. If it is the token of a leased record in a range, a run is created for it. */
  runOf(token: number): Run | undefined {
    const range = this.#ranges.find(token)
    if (range === undefined) return this.#byToken.get(token)
    const place = this.#window.firstOf(keyIn(range, token))
    if (place === none) return undefined
    const run = this.#addRun(token, this.#ranges.remove(range, token), range.member, range.sinceMs)
    run.leased = 1
    run.next = none
    run.to = this.#window.offsetAt(place) + 1
    return run
  }

  /** Adds a record to the window, after the other records of its key. */
  place(hash: number, offset: number, byteLength: number, expiryMs?: number): void {
    const window = this.#window
    const known = window.keyOf(hash)
    const key = known === none ? window.addKey(hash) : known
    const place = window.append(key, offset, byteLength, expiryMs)
    while (this.#byKey.length <= key) this.#byKey.push(undefined)
    const run = this.#byKey[key]
    if (known === none) this.free.add(key, offset)
    else if (run?.next === none && !run.ended) {
      run.next = place
      this.extendable.add(run)
    }
  }

  /**
   * Takes the key's records after its first `count` out of the window, and returns their offsets. The leased
   * records stay in any case, and so does the one after them, to which `Run.next` refers.
   */
  shorten(key: number, count: number): number[] {
    return this.#window.shorten(key, Math.max(count, (this.#byKey[key]?.leased ?? 0) + 1))
  }

  /** Gives a free key to a member. The caller must call `lease` for its first record immediately afterwards. */
  begin(key: number, member: Member, nowMs: number): Run {
    const { counts } = this.#context
    counts.token += 1
    counts.runs += 1
    return this.#addRun(counts.token, key, member, nowMs)
  }

  /** Begins an empty range. The caller must call `leaseInRange` for its records before it leases anything else. */
  beginRange(member: Member, nowMs: number): LeaseRange {
    return this.#ranges.begin(member, this.#context.counts.token + 1, nowMs)
  }

  /** Leases a free, unordered key as the next record of the range, and returns its token. */
  leaseInRange(range: LeaseRange, key: number): number {
    const { counts } = this.#context
    range.member.took(this.#window.bytesAt(this.#window.firstOf(key)))
    this.#ranges.append(range, key)
    this.#leased += 1
    counts.delivered += 1
    counts.runs += 1
    counts.token += 1
    return counts.token
  }

  #addRun(token: number, key: number, member: Member, sinceMs: number): Run {
    const run: Run = {
      leases: this,
      token,
      key,
      member,
      leased: 0,
      next: this.#window.firstOf(key),
      to: 0,
      sinceMs,
      uncommitted: 0,
      ended: false,
      wasHot: false,
      outrankedSinceMs: undefined,
    }
    this.#byToken.set(run.token, run)
    this.#byKey[key] = run
    return run
  }

  /** Leases the next record of `run.key` to `run.member`. */
  lease(run: Run): void {
    run.member.took(this.#window.bytesAt(run.next))
    run.to = this.#window.offsetAt(run.next) + 1
    run.next = this.#window.after(run.next)
    run.leased += 1
    this.#leased += 1
    this.#context.counts.delivered += 1
  }

  end(run: Run): void {
    run.ended = true
    this.extendable.delete(run)
  }

  /** Applies a member's settlement. The result `done` is final only after the writer's next `afterCommit`. */
  settle(member: Member, settlement: Settlement, nowMs: number): SettlementResult {
    const { token, offset, kind } = settlement
    const range = this.#ranges.find(token)
    if (range === undefined) return this.#settleRun(member, settlement, nowMs)
    if (range.member !== member) return 'lost'
    const place = this.#window.firstOf(keyIn(range, token))
    if (place === none) return 'done'
    if (kind !== 'ack' || offset !== this.#window.offsetAt(place))
      return this.#settleRun(member, settlement, nowMs)
    this.#release(member, place)
    this.#acknowledged(keyIn(range, token), offset, nowMs).tokens.push(token)
    return 'done'
  }

  #settleRun(member: Member, settlement: Settlement, nowMs: number): SettlementResult {
    const { offset, kind } = settlement
    const run = this.runOf(settlement.token)
    if (run === undefined || run.member !== member) return 'lost'
    if (kind === 'give-back') {
      if (settlement.abandoned) return this.#abandon(run, offset)
      this.giveBack(run, offset)
      return 'done'
    }
    if (run.leased === 0) return this.#repeated(run, offset)
    const first = this.#window.offsetAt(this.#window.firstOf(run.key))
    if (offset < first) return 'done'
    if (offset > first) return this.#early(run, offset)
    if (kind === 'ack') {
      this.#acknowledge(run, offset, nowMs)
      return 'done'
    }
    return this.#failWith(run, kind, settlement.error ?? '', settlement.afterMs)
  }

  #abandon(run: Run, offset: number): SettlementResult {
    const window = this.#window
    const isHeld = run.leased > 0 && window.offsetAt(window.firstOf(run.key)) === offset
    if (isHeld && this.#context.abandoned.add(offset)) {
      return this.#failWith(run, 'fail', abandonedError, undefined)
    }
    this.giveBack(run, offset)
    return 'done'
  }

  #failWith(run: Run, cause: Cause, text: string, afterMs: number | undefined): SettlementResult {
    const { writer, group } = this.#context
    const error = writer.progressOf(group.id).errorOf(keptError(text))
    if (error === undefined) return 'retry'
    this.#fail(run, cause, error, afterMs)
    return 'done'
  }

  /**
   * Answers a settlement that arrives when the member has no leased record of the key. A duplicate gets
   * `done`, because `lost` would make the member drop later records of the key that may be on their way.
   */
  #repeated(run: Run, offset: number): SettlementResult {
    const first = this.#window.firstOf(run.key)
    if (first === none || offset < run.to) return 'done'
    return offset < this.#window.offsetAt(first) ? 'done' : 'lost'
  }

  #early(run: Run, offset: number): SettlementResult {
    const isLeased = run.next === none || offset < this.#window.offsetAt(run.next)
    return isLeased || offset < run.to ? 'retry' : 'lost'
  }

  #acknowledge(run: Run, offset: number, nowMs: number): void {
    this.#releaseFrom(run, this.#window.firstOf(run.key))
    this.#acknowledged(run.key, offset, nowMs).runs.push(run)
    run.uncommitted += 1
    run.sinceMs = nowMs
    if (run.next !== none && !run.ended) this.extendable.add(run)
  }

  /** Removes the key's first record from the window, and adds its ack to the next cursor entry. */
  #acknowledged(key: number, offset: number, nowMs: number): Gathering {
    this.#finishFirst(key, offset)
    const gathering = this.#gather()
    gathering.progress.settled.push(offset)
    this.#context.counts.acknowledged += 1
    this.#context.flow.acknowledgedMs = nowMs
    return gathering
  }

  /**
   * Takes back the key's leased records from `offset` on, and ends `run`. They are redelivered with no
   * attempt counted.
   */
  giveBack(run: Run, offset: number): void {
    if (!this.#byToken.has(run.token)) return
    const window = this.#window
    this.end(run)
    let place = window.firstOf(run.key)
    let left = run.leased
    for (; left > 0 && window.offsetAt(place) < offset; left -= 1) place = window.after(place)
    run.next = place
    if (left > 0) run.to = window.offsetAt(place)
    for (; left > 0; left -= 1) {
      this.#releaseFrom(run, place)
      place = window.after(place)
    }
    this.#freeIfOver(run)
  }

  /**
   * Counts a failed attempt for the key's first leased record, whose handler may have been running when the
   * session ended.
   */
  crashed(run: Run, session: string): void {
    const { writer, group, probe } = this.#context
    probe.reached('delivery.session-ended')
    writer.progressOf(group.id).sessionEnded(session)
    this.#fail(run, 'crash', sessionEnded, 0)
  }

  #fail(run: Run, cause: Cause, error: ErrorText, afterMs: number | undefined): void {
    const context = this.#context
    const { retry } = context.group
    const offset = this.#window.offsetAt(this.#window.firstOf(run.key))
    const before = context.cursor.failures.at(offset)
    const attempts = Math.min((before?.attempts ?? 0) + 1, 2 ** 31)
    const crashes = Math.min((before?.crashes ?? 0) + (cause === 'crash' ? 1 : 0), 255)
    const dead = cause === 'terminal' || isLastAttempt(retry, attempts)
    const pauseMs = dead ? 0 : retryPauseMs(retry, attempts, offset + run.token, afterMs)
    const timeMs = Math.floor(context.logTimeMs() + pauseMs)
    const failure = { offset, attempts, crashes, dead, timeMs, error }
    const { progress, runs } = this.#gather()
    progress.failures.push(failure)
    runs.push(run)
    run.uncommitted += 1
    context.attemptFailed(run, failure)
    this.giveBack(run, offset)
    if (!dead) return
    context.flow.dead += 1
    this.#finishFirst(run.key, offset)
  }

  #releaseFrom(run: Run, place: number): void {
    run.leased -= 1
    this.#release(run.member, place)
  }

  #release(member: Member, place: number): void {
    member.gave(this.#window.bytesAt(place))
    this.#leased -= 1
  }

  #finishFirst(key: number, offset: number): void {
    this.#context.flow.handled += 1
    this.#window.removeFirst(key)
    this.#cuts.finished(this.#window.hashOf(key), offset)
  }

  #gather(): Gathering {
    const gathering = this.#gathering
    return gathering?.progress.isOpen ? gathering : this.#beginGathering()
  }

  #beginGathering(): Gathering {
    const { writer, group } = this.#context
    const gathering: Gathering = { progress: writer.progressOf(group.id), runs: [], tokens: [] }
    this.#gathering = gathering
    writer.afterCommit(() => this.#committed(gathering))
    return gathering
  }

  #committed({ runs, tokens }: Gathering): void {
    if (this.size === 0) return
    for (const token of tokens) {
      const range = required(this.#ranges.find(token), 'an ack stays in its range until the commit')
      this.#window.removeKey(this.#ranges.remove(range, token))
    }
    this.#context.counts.runs -= tokens.length
    for (const run of runs) {
      run.uncommitted -= 1
      this.#freeIfOver(run)
    }
    this.#context.wake()
  }

  #freeIfOver(run: Run): void {
    if (run.leased > 0 || run.uncommitted > 0) return
    const { key } = run
    run.ended = true
    this.#byToken.delete(run.token)
    this.#byKey[key] = undefined
    this.#context.counts.runs -= 1
    const first = this.#window.firstOf(key)
    if (this.extendable.size > 0) this.extendable.delete(run)
    if (first === none) this.#window.removeKey(key)
    else {
      this.free.add(key, this.#window.offsetAt(first), run.wasHot)
      this.#context.wake()
    }
  }

  /** Throws unless the window is consistent and each of its keys is either free or leased exactly once. */
  checkInvariants(): void {
    const free = this.free.all()
    const keys = new Set(free)
    for (const key of free) invariant(this.#window.countOf(key) > 0, 'a free key has a record')
    let leased = 0
    for (const run of this.#byToken.values()) {
      this.#checkRun(run)
      keys.add(run.key)
      leased += run.leased
    }
    for (const token of this.#ranges.tokens()) {
      const key = keyIn(required(this.#ranges.find(token), 'the tokens of ranges rise'), token)
      invariant(this.#window.hashOf(key) === unordered, 'a range has only unordered records')
      keys.add(key)
      leased += this.#window.countOf(key)
    }
    invariant(keys.size === free.length + this.size, 'a key is either free or in one run')
    invariant(leased === this.#leased, 'the leased records are those of the runs')
    for (const { token } of this.extendable) {
      invariant(this.#byToken.has(token), 'a run that is over is not extended')
    }
    this.#window.checkInvariants(keys)
  }

  #checkRun(run: Run): void {
    const window = this.#window
    invariant(this.#byKey[run.key] === run, 'a key is either free or in one run')
    invariant(run.leased > 0 || run.uncommitted > 0, 'a run waits for a member or a commit')
    invariant(run.leased <= window.countOf(run.key), 'a run leases only records of its key')
    invariant(run.leased <= run.member.inFlight, 'a member counts its leased records')
    let [place, previous] = [window.firstOf(run.key), -1]
    for (let left = run.leased; left > 0; left -= 1) {
      const offset = window.offsetAt(place)
      invariant(previous < offset && offset < run.to, 'the offsets of a run rise')
      previous = offset
      place = window.after(place)
    }
    invariant(run.ended || run.next === place, 'a run goes on after its leased records')
  }

  /** Cancels all leases, and notifies the members that still have leased records. */
  close(): void {
    const { partition, term, counts } = this.#context
    const told = new Set<Member>()
    for (const run of this.runs()) {
      if (run.leased > 0) told.add(run.member)
      for (
        let place = this.#window.firstOf(run.key);
        run.leased > 0;
        place = this.#window.after(place)
      ) {
        this.#releaseFrom(run, place)
      }
    }
    counts.runs -= this.size
    this.#ranges.clear()
    this.#byToken.clear()
    for (const { recipient, number } of told) {
      recipient.runsEnded({ member: number, partition, term, token: counts.token })
    }
  }
}

const abandonedError =
  'a `for await` loop keeps ending at this message without ack() or fail(): its body throws or breaks'

const freeTimes = 3
const recordsMax = 1000

/**
 * Decides whether a record that a `for await` loop has abandoned uses up an attempt. An iterator cannot
 * distinguish `break` from an exception, so the first few times do not count. After that, the record fails like
 * any other. The counts are kept only in the leader's memory, since losing them merely delays that failure.
 */
export class AbandonedRecords {
  /** How many times each offset was abandoned. The least recently abandoned offset is evicted first. */
  readonly #times = new Map<number, number>()

  /** Increments the record's count of abandonments, and returns whether this one counts as a failed attempt. */
  add(offset: number): boolean {
    const times = (this.#times.get(offset) ?? 0) + 1
    this.#times.delete(offset)
    this.#times.set(offset, times)
    if (this.#times.size > recordsMax) this.#times.delete(oldestKey(this.#times))
    return times > freeTimes
  }

  clear(): void {
    this.#times.clear()
  }
}
