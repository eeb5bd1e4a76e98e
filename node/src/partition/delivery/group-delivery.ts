// Delivers one partition to one group, at the partition's leader. It creates a window when there are both
// records and members to take them. It discards the window, with all leases, when the window is no longer
// needed or something other than delivery moves the cursor, such as a reset. delivery-service.ts creates it
// once the group's start is committed, and roster.ts and sessions.ts call it.

import type { Clock } from '@quorate/actors'
import {
  type DecodedRecord,
  type GroupPartition,
  type GroupStart,
  QuorateError,
  replayPartition,
  type SelectionReply,
  type Settlement,
  type SettlementResult,
} from '@quorate/protocol'
import type { CallResult, Respond } from '../../api/request.ts'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { type InvariantChecker, required } from '../../observe/invariants.ts'
import type { NodeProbe } from '../../observe/probes.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import {
  type Cursor,
  cursorAt,
  firstOpen,
  firstUnsettled,
  marksKnownFrom,
  openBelow,
  passedEnd,
  scatteredPages,
  setAsideBelow,
} from '../cursors/cursor.ts'
import { noEndings } from '../cursors/endings.ts'
import type { Failure } from '../cursors/failures.ts'
import { Inspection } from '../inspection/inspection.ts'
import { Flow } from '../leases/flow.ts'
import type { GroupContext, NodeCounts } from '../leases/group-context.ts'
import { HandOut } from '../leases/hand-out.ts'
import { AbandonedRecords, type Run, sessionEnded } from '../leases/leases.ts'
import type { Member, Takers } from '../leases/member.ts'
import type { PartitionBatches } from '../leases/partition-batches.ts'
import type { PartitionMachine } from '../machine/machine.ts'
import { cursors } from '../parts/cursors.ts'
import { kept } from '../parts/kept.ts'
import type { RateGate } from '../rate/rate-gate.ts'
import { inGap, readRecord } from '../reading/log-reads.ts'
import { findPosition } from '../reading/positions.ts'
import { isCompacted, lagOf, neededOf, withoutRemoved } from '../reading/survivors.ts'
import { changes, type Order, type SelectedGroup, type Suspension } from '../selections/order.ts'
import { Selections } from '../selections/selections.ts'
import type { CursorWriter } from '../service/cursor-writer.ts'
import { admissionOf, type LeaderContext } from '../service/leader-service.ts'
import type { DeliveryService } from './delivery-service.ts'
import { GroupReport } from './group-report.ts'
import type {
  FailedRecord,
  LedGroup,
  PartitionReset,
  ResetTarget,
  ResetWay,
} from './local-groups.ts'
import { isProvisional, MirroredCursor } from './mirrored-cursor.ts'
import type { Roster } from './roster.ts'

/** A cursor changes to the sparse form at this fraction of its limit. Most never grow that far, and need no such entry. */
const sparseFromShare = 1 / 512
/** A window is rebuilt to shrink it only after it has existed this long for each page that the next one must read again. */
const keptMsPerPage = 1000

export class GroupDelivery implements SelectedGroup, LedGroup {
  readonly partition: number
  readonly term: number
  readonly writer: CursorWriter
  readonly batches: PartitionBatches
  readonly counts: NodeCounts
  readonly clock: Clock
  readonly probe: NodeProbe
  readonly flow: Flow
  readonly abandoned: AbandonedRecords = new AbandonedRecords()
  readonly mirror: MirroredCursor | undefined
  group: GroupRecord
  epoch = 0
  isCounting = false
  readonly #led: DeliveryService
  readonly #roster: Roster
  readonly #countPartitions: () => number
  readonly #report: GroupReport
  #cursor: Cursor
  /** The applied index at which `#cursor` was looked up. */
  #cursorIndex = 0
  #handOut: HandOut | undefined
  /** Present while the group has a rate limit. */
  #rate: RateGate | undefined
  /**
   * The number of pending commits that delivery waits for, because a new window must start from an up-to-date
   * cursor.
   */
  #awaited = 0
  /**
   * True if dead letters were replayed at offsets that the window has already passed. The window is then
   * rebuilt once its leases have ended.
   */
  #isOutdated = false
  /** Nothing is handed out before this monotonic time, because an operator is parking or forwarding records. */
  #suspendedUntilMs = 0
  #selections: Selections | undefined
  #tickedMs: number
  /** The monotonic time at which the window was created. */
  #openedMs = 0
  #closed = false

  constructor(
    led: DeliveryService,
    group: GroupRecord,
    roster: Roster,
    countPartitions: () => number,
    isNew: boolean,
  ) {
    const { host, clock, probe } = led.leadership
    this.#led = led
    this.#roster = roster
    this.partition = group.topicId === host.shard.topicId ? host.shard.partition : replayPartition
    this.#countPartitions = countPartitions
    this.term = host.term
    this.writer = led.writer
    this.batches = led.batches
    this.counts = led.counts
    this.clock = clock
    this.#tickedMs = clock.monotonicMs()
    this.probe = probe
    this.group = group
    this.flow = new Flow(this.#tickedMs, this.endOffset)
    if (group.protocol === 'kafka') this.mirror = new MirroredCursor(led.leadership, this)
    this.#cursor = required(this.#appliedCursor(), 'the start of the group is applied')
    this.#report = new GroupReport(led, this, () => this.#handOut)
    if (group.rate) this.#rate = led.rates.open(this, isNew ? 'nothing' : 'other-leader')
    this.beginCounting()
    roster.led.set(this.partition, this)
    this.wake()
  }

  /** Looks the cursor up. A Kafka group without one is reported as if it were at the end of the log. */
  #appliedCursor(): Cursor | undefined {
    const { machine } = this.#led.leadership
    const { id, registeredAtMs } = this.group
    const stored = machine.part(cursors).get(id)
    return stored ?? (this.mirror && cursorAt(id, machine.nextOffset, registeredAtMs, machine.gaps))
  }

  /** The applied cursor. A removed group keeps its last one, because a `describe` may still be running. */
  get cursor(): Cursor {
    const { machine } = this.#led.leadership
    if (this.#cursorIndex !== machine.applied.index) {
      this.#cursorIndex = machine.applied.index
      this.#cursor = this.#appliedCursor() ?? this.#cursor
    }
    return this.#cursor
  }
  /** The current number of partitions of the topic. */
  get partitions(): number {
    return this.#countPartitions()
  }
  get allowsLargeRecords(): boolean {
    return this.#led.allowsLargeRecords(this.group.topicId)
  }
  get endOffset(): number {
    return this.#led.leadership.machine.nextOffset
  }
  /** The number of unsettled records. A Kafka group counts offsets instead, as Kafka's tools do. */
  get lag(): number {
    const { machine } = this.#led.leadership
    return lagOf(machine, this.mirror ? 0 : machine.logStart.offset, this.cursor, this.endOffset)
  }
  get seenMs(): number {
    return this.cursor.seenMs
  }
  get shard(): ShardId {
    return this.#led.leadership.host.shard
  }
  get failures(): number {
    return this.flow.failed
  }
  get moved(): number {
    return this.cursor.moved
  }
  get unmoved(): number {
    return this.cursor.failures.dead.length
  }
  get concern(): number {
    return this.#report.concern
  }
  get oldestMs(): number | undefined {
    return this.#report.oldestMs
  }
  get isSteady(): boolean {
    return this.#awaited === 0 && !this.#closed
  }
  get leased(): number {
    return this.#handOut?.leases.leased ?? 0
  }
  get isPolled(): boolean {
    return [...this.#roster.members].every(
      (member) => member.recipient.process === undefined || !member.isAdmitted(),
    )
  }
  get hasRuns(): boolean {
    return (this.#handOut?.leases.size ?? 0) > 0
  }

  /**
   * Starts counting unhandled records once the cluster allows it. Also called periodically, because no event
   * fires when the cluster reaches feature level 6.
   */
  beginCounting(): void {
    // Replayed dead letters need no such counts: they never expire or get filtered, and no reset clears their `lost`.
    if (this.isCounting || this.partition === replayPartition) return
    if (this.mirror !== undefined) return
    const hasBegun = this.cursor.endings !== undefined
    // `protectedFilters` exists only from feature level 6 on, so its presence proves that the cluster has that
    // level, even if this node has not learned of it yet.
    this.isCounting = hasBegun || this.#led.mayCount || this.group.protectedFilters !== undefined
    if (this.isCounting && !hasBegun)
      this.writer.add({ kind: 'count', groupId: this.group.id, offset: 0 })
  }

  /** Changes the cursor to the sparse form, once the cluster allows it. Delivery waits for that one commit. */
  beginSparse(): boolean {
    if (!this.#led.mayBeSparse || this.mirror) return false
    if (this.cursor.isSparse || !this.isSteady) return true
    this.writer.add({ kind: 'sparse', groupId: this.group.id })
    this.awaitCommit()
    return true
  }

  #beginSparseIfLarge(): void {
    const { cursor } = this
    if (!cursor.isSparse && scatteredPages(cursor) > sparseFromShare * limits.partlySettledPagesMax)
      this.beginSparse()
  }

  logTimeMs(): number {
    return this.#led.leadership.host.logTimeMs()
  }

  clusterTimeMs(): number {
    return this.#led.leadership.clusterTimeMs()
  }

  wake(): void {
    if (!this.#closed && this.mirror === undefined) this.#roster.offer(this)
  }

  wakeAt(monotonicMs: number): void {
    this.#led.wakeAt(this, monotonicMs)
  }

  attemptFailed({ member, sinceMs }: Run, { offset, attempts, error }: Failure): void {
    const { process } = member.recipient
    const who = { member: member.told.name, ...(process !== undefined && { process }) }
    const failed = {
      attempt: attempts,
      timestampMs: this.clusterTimeMs(),
      error: error.text,
      ...who,
    }
    const nowMs = this.clock.monotonicMs()
    this.flow.attemptFailed(nowMs, error.text === sessionEnded.text)
    this.#led.attempts.add({ groupId: this.group.id, partition: this.partition, offset }, failed, {
      startedMs: sinceMs,
      endedMs: nowMs,
      sinceAckMs: this.flow.sinceAckMs(nowMs),
    })
  }

  inspect(): Inspection {
    return new Inspection(this, this.#handOut, this.#led.attempts)
  }

  runs(): Run[] {
    return this.#handOut?.leases.runs() ?? []
  }

  changed(group: GroupRecord): void {
    if (group === this.group) return
    if (group.orderBy !== this.group.orderBy) this.beginAnew()
    this.group = group
    this.#followRate()
    this.beginCounting()
    this.wake()
  }

  #followRate(): void {
    const { rates } = this.#led
    if (this.group.rate && !this.#closed) {
      this.#rate ??= rates.open(this, 'no-rate')
      rates.connect(this.#rate)
    } else if (this.#rate !== undefined) {
      rates.close(this.#rate)
      this.#rate = undefined
    }
  }

  isRateLimitedFor(withinMs: number): boolean {
    return this.#rate?.isClosedFor(withinMs) ?? false
  }

  leads(): boolean {
    return this.#led.mayHandOut(this.clock.monotonicMs())
  }

  /** Called when dead letters at or after `offset` have been replayed and can be delivered. */
  replayed(offset: number): void {
    this.#isOutdated ||= this.#handOut?.filler.goBack(offset) === false
    this.wake()
  }

  select(order: Order, done: Respond<SelectionReply>): void {
    this.beginCounting()
    if (changes(order)) this.beginSparse()
    this.#selections ??= new Selections(this.#led, this)
    this.#selections.serve(order, done)
  }

  suspend(untilMs: number): void {
    this.#suspendedUntilMs = untilMs
    if (Number.isFinite(untilMs)) this.wakeAt(untilMs)
  }

  endWindow({ sinceMs, offsets }: Suspension): boolean {
    const overMs = this.clock.monotonicMs() - limits.drainMs
    const window = this.#handOut?.window
    if (window === undefined) return this.isSteady
    const isMeant = (run: Run): boolean => offsets.has(window.offsetAt(window.firstOf(run.key)))
    const isAwaited = (run: Run): boolean =>
      run.leased > 0 && Math.max(run.sinceMs, isMeant(run) ? 0 : sinceMs) > overMs
    if (!this.runs().some(isAwaited)) this.beginAnew()
    return this.#handOut === undefined && this.isSteady
  }

  unparked(offsets: readonly number[]): void {
    this.#handOut?.filler.unparked(offsets)
    this.wake()
  }

  /** Hands records to these members. Returns true if more may be waiting, so that the caller must call again later. */
  fill(takers: Takers): boolean {
    if (this.mirror !== undefined) return false
    if (this.#closed || this.#awaited > 0 || this.group.paused) return false
    if (takers.nowMs < this.#suspendedUntilMs) return true
    if (this.#isOutdated) {
      if (!this.hasRuns) this.beginAnew()
      return true
    }
    if (this.#handOut === undefined) {
      if (firstOpen(this.cursor) >= this.endOffset) return false
      if (takers.withRoom.length === 0) return true
    }
    if (!this.#led.mayHandOut(takers.nowMs)) return true
    const hasFixedShares = this.#rate !== undefined && !this.#led.rates.pools()
    if (hasFixedShares && this.partition === replayPartition && !this.group.sharesRate) {
      this.#led.shareRate(this.group, true)
      return true
    }
    try {
      this.#handOut ??= this.#open()
      const hasMore = this.#handOut?.fill(takers, this.#rate) ?? false
      if (this.#led.checker !== undefined) this.checkInvariants(this.#led.checker)
      return hasMore
    } catch (error) {
      this.#led.failed(error)
      return false
    }
  }

  checkInvariants(checker: InvariantChecker): void {
    if (this.#handOut === undefined) return
    const { leases, window } = this.#handOut
    checker.check(leases, window.size + leases.size)
  }

  #open(): HandOut | undefined {
    this.epoch += 1
    this.#openedMs = this.clock.monotonicMs()
    if (this.group.orderBy === 'key' || this.cursor.cuts.length === 0) return new HandOut(this)
    // The cursor has `cuts`, which need `orderBy: 'key'`. Rewinding the group removes them. That repeats
    // records but loses none.
    const offset = firstUnsettled(this.cursor)
    if (this.#led.mayKeepSetAside) this.#startAt(offset, 'keeping-reset', true)
    else this.#startAt(offset, 'start', false)
    return undefined
  }

  /** Applies a member's settlement. The result `done` is final only after the writer's next `afterCommit`. */
  settle(
    member: Member,
    settlement: Settlement,
    nowMs: number = this.clock.monotonicMs(),
  ): SettlementResult {
    if (settlement.term !== this.term || this.#handOut === undefined) return 'lost'
    try {
      return this.#handOut.leases.settle(member, settlement, nowMs)
    } catch (error) {
      this.#led.failed(error)
      return 'lost'
    }
  }

  /** Like `settle`, but a repeated ack returns `lost`, so that only one transaction can commit for a record. */
  acknowledgeOnce(member: Member, ack: Settlement): SettlementResult {
    const before = this.counts.acknowledged
    const result = this.settle(member, ack)
    return result === 'done' && this.counts.acknowledged === before ? 'lost' : result
  }

  /** Discards the window and its leases. A new window is built once the pending cursor changes are applied. */
  beginAnew(): void {
    this.#closeWindow()
    this.awaitCommit()
  }

  /** Pauses delivery and operators' commands for this group until its pending cursor changes are applied. */
  awaitCommit(): void {
    this.#awaited += 1
    this.writer.afterCommit(() => {
      this.#awaited -= 1
      this.wake()
    })
  }

  #closeWindow(): void {
    this.epoch += 1
    const handOut = this.#handOut
    this.#handOut = undefined
    this.#isOutdated = false
    handOut?.close()
    this.#roster.wake()
  }

  /**
   * Moves the group to `offset`. `skipped` is the number of records that it skips. The caller must supply that number for
   * the compacted part of the log, where the cursor would also count the offsets of removed records.
   */
  #startAt(
    offset: number,
    way: Exclude<ResetWay, 'dry-run'>,
    keepsMarks: boolean,
    skipped?: number,
  ): void {
    this.beginCounting()
    this.abandoned.clear()
    const keepsSetAside = way === 'keeping-reset'
    const keeps = { ...(keepsMarks && { keepsMarks }), ...(keepsSetAside && { keepsSetAside }) }
    const kind = keepsSetAside ? 'reset' : way
    const isAmongSurvivors = isCompacted(this.#led.leadership.machine, firstOpen(this.cursor))
    const isCapped = keepsSetAside && isAmongSurvivors && this.mirror === undefined
    const cap = isCapped && skipped !== undefined && { skippedMax: Math.max(0, skipped) }
    this.writer.add({ kind, ...keeps, ...cap, groupId: this.group.id, offset })
    this.beginAnew()
  }

  /**
   * Does the group's periodic upkeep. Returns true if it is idle: it has nothing to deliver and no window in
   * memory.
   */
  tick(nowMs: number, logTimeMs: number): boolean {
    const { members, leftMs } = this.#roster
    const isUsed = members.size > 0 || nowMs - leftMs < limits.absentMs
    const wasUsed = this.mirror === undefined && (isUsed || leftMs >= this.#tickedMs)
    this.#tickedMs = nowMs
    if (wasUsed && logTimeMs - this.seenMs >= limits.groupSeenMs) {
      this.writer.add({ kind: 'seen', groupId: this.group.id })
    }
    this.mirror?.tick()
    this.#beginSparseIfLarge()
    const isSpare = this.#handOut && (!isUsed || this.group.paused || this.#isIllSized(nowMs))
    if (isSpare && !this.hasRuns) this.beginAnew()
    this.#report.tick()
    this.#selections?.tick(nowMs)
    const busy = this.leased + this.cursor.failures.all.length
    const queued = this.lag - busy
    this.flow.tick(nowMs, this.endOffset, queued, this.#roster.handlerMs(nowMs))
    if (this.partition === replayPartition && this.group.sharesRate) {
      if (firstOpen(this.cursor) >= this.endOffset) this.#led.shareRate(this.group, false)
      return false
    }
    return this.#handOut === undefined && firstOpen(this.cursor) >= this.endOffset
  }

  #isIllSized(nowMs: number): boolean {
    const window = this.#handOut?.window
    if (window === undefined || !window.isIllSized) return false
    const isDue = nowMs - this.#openedMs >= keptMsPerPage * (this.cursor.passed.pages - 1)
    return isDue || window.isFull
  }

  close(): void {
    this.#closed = true
    this.#followRate()
    this.#selections?.close()
    this.#roster.withdraw(this)
    this.#closeWindow()
  }

  state(): GroupPartition {
    return this.#withOwner(this.#report.state())
  }

  get isAgeStale(): boolean {
    return this.#report.isAgeStale
  }

  describe(done: (state: GroupPartition) => void): void {
    this.#report.describe((state) => done(this.#withOwner(state)))
  }

  #withOwner(state: GroupPartition): GroupPartition {
    if (this.mirror?.exists === false || isProvisional(this.cursor, this.group)) {
      const { offset: _offset, ...others } = state
      const { machine } = this.#led.leadership
      const recordsWithoutCommit = Math.max(
        0,
        machine.recordsFrom(machine.readableFrom) - (state.lag ?? 0),
      )
      return { ...others, recordsWithoutCommit, unhandled: noEndings.counts }
    }
    if (this.group.orderBy !== 'partition') return state
    const owner = this.runs()[0]?.member ?? this.#roster.ownerOf(this, this.clock.monotonicMs())
    return owner === undefined ? state : { ...state, member: owner.told.name }
  }

  reset(
    to: ResetTarget,
    way: ResetWay,
    done: (outcome: CallResult<PartitionReset>) => void,
    keepsMarks = false,
  ): void {
    // A store may have marked a record under its identity, which a survivor no longer has.
    const readsSurvivors = this.mirror !== undefined || (this.#led.maySeekSurvivors && !keepsMarks)
    planReset(this.#led.leadership, this, to, readsSurvivors, (planned) => {
      const plan = keepsMarks && 'value' in planned ? ifMarksAreKnown(this, planned.value) : planned
      if (this.#closed) done({ error: new QuorateError('QUORATE_NOT_LEADER') })
      else if ('error' in plan) done(plan)
      else if (way === 'dry-run') done(this.#withMoved(plan.value))
      else {
        this.#startAt(plan.value.to, way, keepsMarks, plan.value.skipped)
        this.writer.afterCommit((isCommitted) => {
          if (isCommitted) done(this.#withMoved(plan.value))
          else done({ error: new QuorateError('QUORATE_UNKNOWN_OUTCOME') })
        })
      }
    })
  }

  #withMoved(reset: PartitionReset): CallResult<PartitionReset> {
    if (this.moved === 0) return { value: reset }
    const compactedBelow = this.#led.leadership.machine.logStart.offset
    const compacted = this.#led.maySeekSurvivors && reset.to < compactedBelow && { compactedBelow }
    return { value: { ...reset, moved: this.moved, ...compacted } }
  }

  deadLetters(): readonly FailedRecord[] {
    return this.cursor.failures.dead.map(({ offset, attempts, timeMs, error }) => {
      return { offset, attempts, failedTimestampMs: timeMs, error: error.text }
    })
  }

  read(offset: number, done: (error?: QuorateError, record?: DecodedRecord) => void): void {
    readRecord(this.#led.leadership, offset, done)
  }
}

/**
 * Resolves a start position to an offset. The result is below the log start only if compaction has kept records there,
 * even if that start is not committed yet.
 */
export function findStart(
  leadership: LeaderContext,
  at: GroupStart,
  done: (outcome: CallResult<number>) => void,
): void {
  findPosition(leadership, at, (answer) => {
    if ('error' in answer) {
      done({ error: new QuorateError(answer.error) })
      return
    }
    const admission = admissionOf(leadership)
    const { startOffset, readableFrom } = admission
    const offset = Math.max(answer.offset, Math.min(readableFrom, startOffset))
    const hasSurvivors = admission.part(kept).recordsBetween(offset, startOffset) > 0
    done({ value: hasSurvivors ? offset : Math.max(offset, startOffset) })
  })
}

/** Works out where a reset would move the group, and what it would repeat and skip. It changes nothing. */
function planReset(
  leadership: LeaderContext,
  group: GroupContext,
  target: ResetTarget,
  readsSurvivors: boolean,
  done: (outcome: CallResult<PartitionReset>) => void,
): void {
  const { machine } = leadership
  if (typeof target === 'string' || !('offset' in target)) {
    findStart(leadership, target, (found) => {
      if ('error' in found) return done(found)
      const { startOffset } = admissionOf(leadership)
      if (readsSurvivors || found.value >= startOffset)
        return done({ value: resetTo(machine, group, found.value) })
      const detail = `cannot reset partition ${group.partition} to compacted records if marks are kept, or before feature level ${sizeLevel}; choose an offset from ${startOffset} to ${group.endOffset}`
      done({ error: new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', detail) })
    })
    return
  }
  const { offset } = target
  const { gaps, readableFrom } = machine
  const admission = admissionOf(leadership)
  const startOffset = Math.max(
    readsSurvivors ? admission.readableFrom : admission.startOffset,
    readableFrom,
  )
  const gap = gaps.around(offset)
  if (gap !== undefined) done({ error: inGap(group.partition, offset, gap) })
  else if (gaps.after(offset) >= startOffset && offset <= group.endOffset)
    done({ value: resetTo(machine, group, Math.max(offset, startOffset)) })
  else {
    const detail = `cannot reset partition ${group.partition} to offset ${offset}; choose an offset from ${startOffset} to ${group.endOffset}`
    done({ error: new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', detail) })
  }
}

/** Refuses a reset that must keep marks, if a store might not find the marks of some records that it repeats. */
function ifMarksAreKnown(
  { cursor }: GroupContext,
  reset: PartitionReset,
): CallResult<PartitionReset> {
  const knownFrom = Math.min(marksKnownFrom(cursor), passedEnd(cursor))
  if (cursor.gaps.recordsBetween(reset.to, knownFrom) <= 0) return { value: reset }
  const detail = `a reset that keeps marks cannot go back before offset ${knownFrom}, because an earlier reset did not keep them; choose that offset or a later one, or reset without keeping marks`
  return { error: new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', detail) }
}

function resetTo(machine: PartitionMachine, context: GroupContext, to: number): PartitionReset {
  const { group, partition, cursor, endOffset } = context
  const logStart = group.protocol === 'kafka' ? 0 : machine.logStart.offset
  const settledBelow = (end: number): number =>
    cursor.gaps.recordsBetween(to, end) - (openBelow(cursor, end) - openBelow(cursor, to))
  const repeated = withoutRemoved(machine, logStart, to, endOffset, settledBelow)
  const setAside = setAsideBelow(cursor, to)
  const skipped = neededOf(machine, logStart, cursor, to) - setAside.deadLetters - setAside.parked
  return { partition, from: firstOpen(cursor), to, repeated, skipped, setAside }
}
