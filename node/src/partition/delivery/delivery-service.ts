// The leader's service for the consumer groups of one partition. It writes the start of each new group, drops
// removed groups, wakes groups when records arrive, and proposes their progress to the log. Members are shared
// by all partitions of the node, so handing out and settling run outside the partition actor (see
// node-groups.ts). Only work that writes or applies log entries runs inside the actor.

import { type GroupStart, isLetterTopic } from '@quorate/protocol'
import { allowsLargeRecords } from '@quorate/protocol/private'
import { groupSettingsLevel, groupsLevel, sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { isAddedAfter } from '../../metadata/state.ts'
import { type InvariantChecker, required } from '../../observe/invariants.ts'
import type { EntryRun } from '../../replication/entry-run.ts'
import { quorumHeardMs } from '../../replication/quorum-contact.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import { type Cursor, firstAtRisk, firstNeeded, firstOpen } from '../cursors/cursor.ts'
import { DeadLetterIndex, type DeadLetterIndexes } from '../dead-letters/dead-letter-index.ts'
import { type MoveDependencies, Mover } from '../dead-letters/mover.ts'
import type { AttemptLog } from '../inspection/attempt-log.ts'
import type { LedPartition, NodeCounts, Sleeper } from '../leases/group-context.ts'
import { PartitionBatches } from '../leases/partition-batches.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import { cursors } from '../parts/cursors.ts'
import type { NodeRates } from '../rate/node-rates.ts'
import { neededOf } from '../reading/survivors.ts'
import { CursorWriter } from '../service/cursor-writer.ts'
import { admissionOf, type LeaderContext, type LeaderService } from '../service/leader-service.ts'
import { findStart, GroupDelivery } from './group-delivery.ts'
import { AppendTimes } from './group-report.ts'
import { isProvisional } from './mirrored-cursor.ts'
import type { NodeGroups } from './node-groups.ts'
import type { RetentionPins } from './retention-pins.ts'

/**
 * For this long after its registration, a group with `from: 'latest'` may start at the current end of the log.
 * The consumer's `join` request is normally still waiting for that start (up to `limits.groupStartWaitMs`), so
 * no record that is sent after the join is skipped.
 */
const justRegisteredMs = 1500
/** The maximum delay of one timer. A retry backoff can exceed what a timer supports, so it may take several timers. */
const sleepMsMax = 3_600_000
/** The interval between calls of `tick` on the groups, while all of them are idle. */
const restMs = 60_000

export interface DeliveryDependencies {
  readonly groups: NodeGroups
  readonly pins: RetentionPins
  readonly attempts: AttemptLog
  readonly deadLetterIndexes: DeadLetterIndexes
  readonly moves: MoveDependencies
  readonly checker: InvariantChecker | undefined
}

export class DeliveryService implements LeaderService, LedPartition {
  readonly leadership: LeaderContext
  readonly writer: CursorWriter
  readonly batches: PartitionBatches
  readonly appendTimes: AppendTimes
  readonly counts: NodeCounts
  readonly attempts: AttemptLog
  readonly event: TellEvent
  readonly checker: InvariantChecker | undefined
  readonly rates: NodeRates
  readonly shareRate: MoveDependencies['shareRate']
  readonly #node: NodeGroups
  readonly #pins: RetentionPins
  readonly #indexes: DeadLetterIndexes
  /** The delivery of each group, by group id. */
  readonly #groups = new Map<number, GroupDelivery>()
  /** The number of uncommitted cursor changes for each group that has no GroupDelivery. */
  readonly #changing = new Map<number, number>()
  readonly #sleeping = new Map<Sleeper, number>()
  readonly #mover: Mover
  /** Present only if this partition belongs to a dead-letter queue, `$dlq.<group>`. */
  #deadLetterIndex: DeadLetterIndex | undefined
  /**
   * The revision of the topic's groups that `followMetadata` last handled. Set it to undefined to handle them
   * again.
   */
  #revision: number | undefined
  #metadataIndex = 0
  /** The log time of this leader's first entry. */
  #begunMs = 0
  #endOffset = 0
  /** Until this time, the previous leader may still hand out records, so this one does not. */
  readonly #rivalUntilMs: number
  #contactUntilMs = 0
  #contactAskedMs = -1
  #restsUntilMs = 0
  #drainUntilMs: number | undefined
  #closed = false

  constructor(leadership: LeaderContext, dependencies: DeliveryDependencies, event: TellEvent) {
    const { groups: node, moves } = dependencies
    this.leadership = leadership
    this.#node = node
    this.#rivalUntilMs = leadership.host.mayHaveRival
      ? leadership.clock.monotonicMs() + node.overlapMs
      : 0
    this.#pins = dependencies.pins
    this.#indexes = dependencies.deadLetterIndexes
    this.event = event
    this.checker = dependencies.checker
    this.rates = node.rates
    this.shareRate = moves.shareRate
    this.counts = node.counts
    this.attempts = dependencies.attempts
    this.appendTimes = new AppendTimes(leadership)
    this.writer = new CursorWriter(() => leadership.proposeSoon())
    this.#mover = new Mover(
      this,
      { moves, level: node.level, metadata: node.metadata },
      this.#groups,
    )
    this.writer.died = (groupId) => this.#mover.add(groupId)
    this.batches = new PartitionBatches(
      leadership,
      node.batchBudget,
      () => this.#wakeAll(),
      () => this.#lowestFloor(),
    )
  }

  get draining(): boolean {
    return this.#drainUntilMs !== undefined
  }

  /**
   * Stops handing out records before a leadership transfer, because the next leader would deliver those in
   * flight again. Returns true once they are all settled and committed, or after `limits.drainMs`.
   */
  drain(): boolean {
    const nowMs = this.leadership.clock.monotonicMs()
    this.#drainUntilMs ??= nowMs + limits.drainMs
    return nowMs >= this.#drainUntilMs || ![...this.#groups.values()].some(({ hasRuns }) => hasRuns)
  }

  goOn(): void {
    this.#drainUntilMs = undefined
    if (this.#groups.size + this.#changing.size > 0) this.leadership.proposeSoon()
    this.#wakeAll()
  }

  begun(): void {
    this.#node.leading.add(this)
    this.#begunMs = this.leadership.machine.lastAppendTimeMs
    if (this.#rivalUntilMs > this.leadership.clock.monotonicMs())
      this.wakeAt({ wake: () => this.#wakeAll() }, this.#rivalUntilMs)
    this.followMetadata()
  }

  applied(): void {
    const { applied, nextOffset } = this.leadership.machine
    this.#restsUntilMs = 0
    this.batches.dropCompacted()
    this.writer.applied(applied.index)
    if (nextOffset === this.#endOffset) return
    this.#endOffset = nextOffset
    this.#wakeAll()
  }

  checkInvariants(checker: InvariantChecker): void {
    for (const group of this.#groups.values()) group.checkInvariants(checker)
  }

  #lowestFloor(): number {
    let floor = Number.POSITIVE_INFINITY
    for (const { cursor } of this.#groups.values()) floor = Math.min(floor, cursor.passed.floor)
    return floor
  }

  #wakeAll(): void {
    for (const group of this.#groups.values()) group.wake()
  }

  propose(run: EntryRun, admission: BatchAdmission): void {
    // Propose nothing during a leadership transfer: the successor needs the whole log to win the election.
    if (this.leadership.handingOver) return
    for (const groupId of this.writer.fullGroups()) this.#groups.get(groupId)?.wake()
    this.writer.propose(run, admission)
  }

  wakeAt(sleeper: Sleeper, monotonicMs: number): void {
    if (monotonicMs >= (this.#sleeping.get(sleeper) ?? Number.POSITIVE_INFINITY)) return
    const untilMs = Math.min(monotonicMs, this.leadership.clock.monotonicMs() + sleepMsMax)
    this.#sleeping.set(sleeper, untilMs)
    this.leadership.runLater(() => {
      if (!this.#closed) this.leadership.wakeAt(untilMs)
    })
  }

  woken(): void {
    const nowMs = this.leadership.clock.monotonicMs()
    for (const [sleeper, untilMs] of [...this.#sleeping]) {
      if (untilMs > nowMs) this.leadership.wakeAt(untilMs)
      else {
        this.#sleeping.delete(sleeper)
        sleeper.wake()
      }
    }
  }

  /**
   * Returns whether records may be handed out now. This requires recent contact with a quorum, because a
   * leader whose process was paused may have been replaced without knowing it.
   */
  mayHandOut(nowMs: number): boolean {
    if (this.draining || this.#node.isLeaving || !this.#node.knowsSettings) return false
    if (nowMs < this.#rivalUntilMs) return false
    if (nowMs >= this.#contactUntilMs && nowMs !== this.#contactAskedMs) {
      this.#contactAskedMs = nowMs
      const heardMs = quorumHeardMs(this.leadership.host.inspect(), nowMs)
      this.#contactUntilMs = heardMs + this.#node.contactMs
    }
    return nowMs < this.#contactUntilMs
  }

  /** True once the cluster has the feature level at which cursors count unhandled records. */
  get mayCount(): boolean {
    return this.#node.level.has(groupSettingsLevel)
  }

  allowsLargeRecords(topicId: number): boolean {
    return allowsLargeRecords(this.#node.metadata().topicById(topicId)?.config ?? {})
  }

  /** True once the cluster has the feature level at which cursors can have the sparse form. */
  get mayBeSparse(): boolean {
    return this.#node.level.has(sizeLevel)
  }

  /** True once the cluster has the feature level at which a reset can keep parked records and dead letters. */
  get mayKeepSetAside(): boolean {
    return this.#node.level.has(sizeLevel)
  }

  /** True once all nodes can deliver the survivors of compaction to native groups. */
  get maySeekSurvivors(): boolean {
    return this.#node.level.has(sizeLevel)
  }

  /** Returns the bytes of the log that are past their retention but are kept for this group. */
  heldBytesOf(groupId: number): number {
    return this.#pins.bytesOf(this.leadership.host.shard, groupId)
  }

  /** Restarts the partition actor after an unexpected error in delivery code that ran outside the actor. */
  failed(error: unknown): void {
    this.leadership.runLater(() => {
      throw error
    })
    this.close()
  }

  close(): void {
    this.#closed = true
    this.#node.leading.delete(this)
    if (this.#deadLetterIndex !== undefined)
      this.#indexes.byTopicId.delete(this.leadership.host.shard.topicId)
    this.#deadLetterIndex = undefined
    for (const group of this.#groups.values()) group.close()
    this.#groups.clear()
    this.writer.close()
    this.batches.close()
  }

  /** Does the periodic upkeep of the groups. While all of them are idle, their `tick` is called only every `restMs`. */
  tick(): void {
    this.followMetadata()
    for (const group of this.#groups.values()) group.beginCounting()
    this.#deadLetterIndex?.tick(this.#node.metadata())
    this.batches.tidy()
    const nowMs = this.leadership.clock.monotonicMs()
    if (this.#groups.size === 0 || nowMs < this.#restsUntilMs) return
    const logTimeMs = this.leadership.host.logTimeMs()
    const resting = [...this.#groups.values()].filter((group) => group.tick(nowMs, logTimeMs))
    if (resting.length === this.#groups.size) this.#restsUntilMs = nowMs + restMs
  }

  /** Returns true if `tick` may find work within `aheadMs`, although no entry is applied and the metadata stays the same. */
  hasWorkWithin(aheadMs: number): boolean {
    if (this.#revision === undefined || this.#changing.size > 0 || this.draining) return true
    if (this.#deadLetterIndex !== undefined) return true
    const thenMs = this.leadership.clock.monotonicMs() + aheadMs
    return this.#groups.size > 0 && thenMs >= this.#restsUntilMs
  }

  followMetadata(): void {
    if (this.#closed || !this.#node.level.has(groupsLevel)) return
    const { host, machine } = this.leadership
    const metadata = this.#node.metadata()
    const { index } = metadata.applied
    const topic = metadata.topicById(host.shard.topicId)
    // Ignore the older states that the metadata passes through while it is reloaded from disk.
    if (topic === undefined || index < this.#metadataIndex) return
    this.#metadataIndex = index
    if (this.#deadLetterIndex === undefined && isLetterTopic(topic.name))
      this.#openDeadLetterIndex()
    // Replays use the group settings of their original topics, so any metadata change may affect them.
    const revision =
      this.#deadLetterIndex === undefined ? metadata.groupsRevisionOf(topic.id) : index
    if (revision === this.#revision) return
    this.#revision = revision
    const stored = machine.part(cursors)
    for (const [groupId, { group }] of this.#groups) {
      // Drop the Kafka groups that have been removed. The loops below would miss one that has no cursor.
      if (group.protocol === 'kafka' && metadata.groupById(groupId) === undefined)
        this.#drop(groupId)
    }
    let registered = 0
    for (const record of metadata.groupsOfTopic(topic.id)) {
      this.#follow(record)
      if (stored.get(record.id) !== undefined) registered += 1
    }
    for (const { groupId } of registered < stored.size ? stored.all() : []) {
      const record = metadata.groupById(groupId)
      if (groupId > index) this.#revision = undefined
      else if (record === undefined) this.#drop(groupId)
      else this.#follow(record)
    }
  }

  #openDeadLetterIndex(): void {
    this.#deadLetterIndex = new DeadLetterIndex(
      this.leadership,
      this.writer,
      this.#node.level,
      (groupId, offset) => {
        if (!this.#groups.has(groupId)) this.#revision = undefined
        this.followMetadata()
        this.#groups.get(groupId)?.replayed(offset)
      },
    )
    this.#indexes.byTopicId.set(this.leadership.host.shard.topicId, this.#deadLetterIndex)
  }

  /**
   * Starts or updates a group's delivery. `isNew` means that this leader has just written the group's start,
   * so no earlier leader has delivered to it.
   */
  #follow(record: GroupRecord, isNew = false): void {
    const { id } = record
    const group = this.#groups.get(id)
    if (group !== undefined) group.changed(record)
    else if (this.#changing.has(id)) return
    else if (
      (record.protocol !== 'kafka' || this.#isAddedAfter(record)) &&
      this.leadership.machine.part(cursors).get(id) === undefined
    )
      this.#start(record)
    else {
      const topic = this.#node.metadata().topicById(record.topicId)
      const { length } = required(topic, 'the topic of a group exists').partitions
      // The metadata lacks the topic, or its latest partitions, while it is reloaded from disk.
      const count = (): number =>
        Math.max(length, this.#node.metadata().topicById(record.topicId)?.partitions.length ?? 0)
      const delivery = new GroupDelivery(this, record, this.#node.rosterOf(id), count, isNew)
      this.#groups.set(id, delivery)
      if (delivery.unmoved > 0) this.#mover.add(id)
    }
  }

  #start(record: GroupRecord): void {
    const groupId = record.id
    this.#countChange(groupId, 1)
    findStart(this.leadership, this.#startOf(record), (found) => {
      if (this.#closed) return
      if ('value' in found) {
        const offset = found.value
        this.writer.add({ kind: 'start', groupId, offset })
        if (this.mayCount) this.writer.add({ kind: 'count', groupId, offset })
        this.#followAfterCommit(groupId, true)
      } else {
        this.#countChange(groupId, -1)
        this.#revision = undefined
      }
    })
  }

  /**
   * Returns where a new group starts. If this leader learns of the group late, `latest` becomes the time of
   * registration, so that the records sent since then are not skipped.
   */
  #startOf(record: GroupRecord): GroupStart {
    if (this.#isAddedAfter(record)) return 'earliest'
    const { from, registeredAtMs } = record
    const ageMs = this.leadership.host.logTimeMs() - registeredAtMs
    const isLate = this.#begunMs > registeredAtMs || ageMs > justRegisteredMs
    return from === 'latest' && isLate ? { timeMs: registeredAtMs } : from
  }

  /** Returns true if this partition was added to the group's topic after the group had registered there. */
  #isAddedAfter(record: GroupRecord): boolean {
    const { topicId, partition } = this.leadership.host.shard
    const topic = this.#node.metadata().topicById(topicId)
    return topic !== undefined && isAddedAfter(topic, partition, record)
  }

  #drop(groupId: number): void {
    if (this.#changing.has(groupId)) return
    this.#countChange(groupId, 1)
    const group = this.#groups.get(groupId)
    group?.close()
    this.#groups.delete(groupId)
    if (group?.mirror === undefined) this.writer.add({ kind: 'drop', groupId })
    else group.mirror.drop()
    this.#followAfterCommit(groupId)
  }

  #followAfterCommit(groupId: number, isNew = false): void {
    this.writer.afterCommit(() => {
      this.#countChange(groupId, -1)
      const metadata = this.#node.metadata()
      const record = metadata.groupById(groupId)
      if (this.#closed || record === undefined || metadata.applied.index < this.#metadataIndex)
        this.#revision = undefined
      else this.#follow(record, isNew)
    })
  }

  #countChange(groupId: number, by: 1 | -1): void {
    const count = (this.#changing.get(groupId) ?? 0) + by
    if (count === 0) this.#changing.delete(groupId)
    else this.#changing.set(groupId, count)
  }

  /**
   * Prepares for retention to delete the log below `offset`, by writing which groups lose records. Returns
   * false if a group still pins that part of the log, for example after a reset that is not applied yet.
   * `isCompacted` means that the surviving records stay readable. A native group is still promised every record
   * from its start on, so it blocks that as well.
   */
  releaseBelow(
    offset: number,
    isCompacted: boolean,
    run: EntryRun,
    admission: BatchAdmission,
  ): boolean {
    this.writer.flush(run, admission)
    const { shard } = this.leadership.host
    const behind = admission
      .part(cursors)
      .all()
      .filter(
        (cursor) => firstAtRisk(cursor) < offset && !(isCompacted && this.#pins.isKafka(cursor)),
      )
    if (
      isCompacted &&
      behind.some((cursor) => this.#pins.blocksCompaction(cursor, run.appendTimeMs))
    )
      return false
    const holding = behind.filter((cursor) => firstNeeded(cursor) < offset)
    if (holding.some((cursor) => this.#pins.keeps(shard, cursor, run.appendTimeMs))) return false
    for (const cursor of behind) this.#overtake(cursor, offset)
    this.#deadLetterIndex?.loseBelow(offset)
    this.writer.flush(run, admission)
    return true
  }

  /**
   * Prepares for a change of the survivors below `offset`, by writing which native groups lose records. Returns false if a
   * group that is reading them prevents the change. None can prevent a client's request to delete them.
   */
  releaseSurvivors(
    offset: number,
    cause: 'pass' | 'retention' | 'request',
    run: EntryRun,
    admission: BatchAdmission,
  ): boolean {
    const pins = this.#pins
    const to = Math.min(offset, admission.startOffset)
    const behind = (): Cursor[] =>
      admission
        .part(cursors)
        .all()
        .filter((cursor) => firstAtRisk(cursor) < to && !pins.isKafka(cursor))
    if (behind().length === 0) return true
    const prevents = (cursor: Cursor): boolean =>
      cause === 'pass'
        ? pins.blocksCompaction(cursor, run.appendTimeMs)
        : cause === 'retention' && pins.keeps(this.leadership.host.shard, cursor, run.appendTimeMs)
    this.writer.flush(run, admission)
    if (behind().some(prevents)) return false
    for (const cursor of behind()) this.#overtake(cursor, to)
    this.writer.flush(run, admission)
    return true
  }

  #overtake(cursor: Cursor, offset: number): void {
    const { groupId } = cursor
    // A Kafka group that has never committed may well have read these records, so they do not count as lost.
    if (isProvisional(cursor, this.#node.metadata().groupById(groupId))) {
      this.writer.add({ kind: 'start', groupId, offset })
      return
    }
    const admission = admissionOf(this.leadership)
    const lost = neededOf(admission, admission.startOffset, cursor, offset)
    this.writer.add({ kind: 'overtake', groupId, offset, lost })
    const group = this.#groups.get(groupId)
    if (group === undefined) {
      this.#countChange(groupId, 1)
      this.#followAfterCommit(groupId)
    } else if (firstOpen(cursor) < offset) group.beginAnew()
    // Make operators' commands wait for the commit. Otherwise a replay or drop could still find and count
    // parked records that retention is deleting.
    else group.awaitCommit()
    this.writer.afterCommit((isCommitted) => {
      const consumerGroup = this.#node.metadata().groupById(groupId)?.name
      if (isCommitted && lost > 0) this.event('group.records-lost', { consumerGroup, lost, offset })
    })
  }
}
