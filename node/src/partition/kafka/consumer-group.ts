// The state machine of one group under the consumer protocol of KIP-848. It does no IO. An assignor computes a *target*
// for each member, and the member approaches it step by step, in the responses to its own heartbeats:
//
//   1. The partitions that are not in its target move from `assigned` to `revoking`, and it is told to give them up.
//   2. It confirms that it has done so, which frees them.
//   3. It is assigned those partitions of its target that no other member holds.
//
// So a partition never has two owners. Each step gives the member a new epoch, and the next step waits for a heartbeat
// with that epoch. A late or repeated heartbeat can therefore not confirm a revocation that the member has not seen.
//
// Everything except the timers is logged, that is, written to the replicated log of `$kafka`. The caller,
// coordinator-service.ts, holds each answer back until that write is applied. A failover may keep any prefix of the
// changes, so each change must leave a valid state.

import type { PartitionName } from '@quorate/protocol'
import type { KafkaMemberName, KafkaMembership } from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import {
  type ConsumerHead,
  type ConsumerMember,
  consumerKey,
  type HeldPartitions,
  type PartitionKey,
  partitionKey,
  subscriberBytes,
} from '../parts/consumer-change.ts'
import type { ConsumerChange } from '../parts/kafka-change.ts'
import { assignors, defaultAssignor } from './assignors.ts'
import {
  areSameTopics,
  type ConsumerHeartbeat,
  type ConsumerReply,
  isBare,
  malformed,
  newRecord,
  noPartitions,
  refused,
  specialEpochs,
  updatedRecord,
} from './consumer-heartbeat.ts'
import {
  ConsumerSet,
  consumerMemoryBytes,
  hasSameKeys,
  hasTarget,
  type LiveConsumer,
} from './consumer-set.ts'

export interface ConsumerGroupHost {
  nowMs(): number
  log(change: ConsumerChange): void
  /** Returns by how much the group's `memoryBytes` may grow. */
  roomBytes(): number
  /** Returns true if the group also has members of the classic protocol. */
  hasClassicMembers(): boolean
}

export interface LoggedConsumers {
  readonly head: ConsumerHead
  readonly members: readonly ConsumerMember[]
}

export type ConsumerGroupState = 'Empty' | 'Assigning' | 'Reconciling' | 'Stable'

const { NONE, STALE_MEMBER_EPOCH, UNKNOWN_MEMBER_ID } = kafkaErrors
/** The heartbeat interval while the group is not stable. Each step of a member takes one interval. */
const hurriedIntervalMs = 500
/** A group pauses between two runs of its assignor for 10 ms for each this many members and partitions. */
const itemsPerPause = 200

export class ConsumerGroup {
  readonly #host: ConsumerGroupHost
  readonly #members = new ConsumerSet()
  #head: ConsumerHead
  /** The time before which the assignor does not run again, so that a large group handles many joins in one run. */
  #pauseEndMs = Number.NEGATIVE_INFINITY
  /**
   * Set when a member has found that topics were created, grown or deleted. Each member learns that in its own heartbeat.
   * The assignor waits for the others until `endMs`, or it would give a new topic to the first member alone.
   */
  #topicChange: { readonly metadataIndex: number; readonly endMs: number } | undefined
  #dueMs = Infinity

  /** Continues with the logged state, and restarts the timeouts of the members. */
  constructor(host: ConsumerGroupHost, { head, members }: LoggedConsumers) {
    this.#host = host
    this.#head = head
    for (const record of members) this.#add(record)
  }

  get head(): ConsumerHead {
    return this.#head
  }
  get size(): number {
    return this.#members.size
  }
  get state(): ConsumerGroupState {
    if (this.size === 0) return 'Empty'
    if (!this.#head.isAssigned) return 'Assigning'
    return this.#members.isSettled ? 'Stable' : 'Reconciling'
  }
  /** The name of the assignor that most members prefer. */
  get assignor(): string {
    const votes = new Map([[defaultAssignor, 0]])
    for (const { assignor } of this.records())
      if (assignor !== null) votes.set(assignor, (votes.get(assignor) ?? 0) + 1)
    return [...votes].reduce((best, each) => (each[1] > best[1] ? each : best))[0]
  }
  get holdsPartitions(): boolean {
    return this.#members.holdsPartitions
  }
  /** The earliest time at which a timeout can expire. `tick` need not be called before then. */
  get dueMs(): number {
    return this.#dueMs
  }
  /** Roughly the memory that the members take. It is 0 if there are none. */
  get memoryBytes(): number {
    return this.#members.memoryBytes
  }

  records(): ConsumerMember[] {
    return this.#members.all().map(({ record }) => record)
  }

  record(memberId: string): ConsumerMember | undefined {
    return this.#members.get(memberId)?.record
  }

  ofInstance(groupInstanceId: string | null): ConsumerMember | undefined {
    return this.#members.ofInstance(groupInstanceId)?.record
  }

  /** Handles ConsumerGroupHeartbeat, with which members also join and leave. */
  heartbeat(request: ConsumerHeartbeat): ConsumerReply {
    const { memberId, memberEpoch } = request
    const member = malformed(request) ?? this.#senderOf(request)
    if ('errorCode' in member) return member
    if (memberEpoch < specialEpochs.join) {
      if (memberEpoch === specialEpochs.away && member.record.groupInstanceId !== null)
        this.#suspend(member)
      else this.#remove(member)
      return { errorCode: NONE, memberId, memberEpoch }
    }
    const refusal = this.#update(member, request)
    if (refusal !== undefined) return refusal
    this.#extendSession(member)
    this.#assignIfDue()
    if (memberEpoch === member.record.epoch) this.#reconcile(member, request.owned)
    return this.#reply(member, request)
  }

  /**
   * Answers a heartbeat that has no effect except to extend a session, or returns undefined. It writes nothing to the
   * log, so it may be called outside `CoordinatorService.propose`. Its reply repeats only what the member knows already.
   */
  keepAlive(request: ConsumerHeartbeat): ConsumerReply | undefined {
    const member = this.#members.identify(request)
    if (typeof member === 'number' || !isBare(request)) return undefined
    const { record } = member
    if (record.isAway || record.epoch !== request.memberEpoch) return undefined
    if (this.#needsAssignor || updatedRecord(record, request) !== record) return undefined
    if (this.#nextStep(record, null) !== undefined) return undefined
    member.metadataIndex = Math.max(member.metadataIndex, request.topics.metadataIndex)
    this.#extendSession(member)
    return this.#reply(member, request)
  }

  /**
   * Checks whether a member may commit offsets, and returns an error code. A commit may have been under way while the
   * member got a new epoch. It is accepted if the member has held all of its partitions since the epoch that it names.
   */
  admitCommit(sender: KafkaMembership, partitions: readonly PartitionName[]): number {
    const member = this.#members.identify(sender)
    if (typeof member === 'number') return member
    const { epoch, isAway, assigned, revoking } = member.record
    if (isAway || sender.generationId > epoch) return STALE_MEMBER_EPOCH
    const wasHeld = ({ topicId, partition }: PartitionName): boolean => {
      const key = partitionKey(topicId, partition)
      return (assigned.get(key) ?? revoking.get(key) ?? Infinity) <= sender.generationId
    }
    return sender.generationId === epoch || partitions.every(wasHeld) ? NONE : STALE_MEMBER_EPOCH
  }

  /** Removes a member for LeaveGroup, and returns an error code. Admin tools name a static member by its instance id. */
  leave(name: KafkaMemberName): number {
    const instance =
      name.memberId === '' ? this.#members.ofInstance(name.groupInstanceId) : undefined
    const member = instance ?? this.#members.identify(name)
    if (typeof member === 'number') return member
    this.#remove(member)
    return NONE
  }

  /** Gives the group's partitions to the classic protocol. The caller must ensure that no member is left here. */
  deactivate(): void {
    if (this.#head.isActive) this.#logHead({ isActive: false })
  }

  /** Removes the members whose session has expired, or that have not given up their partitions in time. */
  tick(): void {
    const nowMs = this.#host.nowMs()
    this.#dueMs = Infinity
    for (const member of this.#members.all()) {
      const endMs = Math.min(member.sessionEndMs, member.revocationEndMs)
      if (endMs <= nowMs) this.#remove(member)
      else this.#dueMs = Math.min(this.#dueMs, endMs)
    }
  }

  // ── membership ─────────────────────────────────────────────────────────────────────────────

  /** Returns the member that sent the heartbeat, or an error response. A member that is joining is added first. */
  #senderOf(request: ConsumerHeartbeat): LiveConsumer | ConsumerReply {
    const { memberEpoch } = request
    if (memberEpoch === specialEpochs.join) return this.#join(request)
    const member = this.#members.identify(request)
    if (member === UNKNOWN_MEMBER_ID)
      return refused('UNKNOWN_MEMBER_ID', 'the member has left, or its session has expired')
    if (typeof member === 'number')
      return refused('FENCED_INSTANCE_ID', 'another member has this group.instance.id now')
    const { epoch, previousEpoch, isAway } = member.record
    const isKnown = !isAway && (memberEpoch === epoch || memberEpoch === previousEpoch)
    if (isKnown || memberEpoch < specialEpochs.join) return member
    return refused('FENCED_MEMBER_EPOCH', `the member's epoch is not ${memberEpoch}`)
  }

  #join(request: ConsumerHeartbeat): LiveConsumer | ConsumerReply {
    const known = this.#members.get(request.memberId)
    const before = this.#members.ofInstance(request.groupInstanceId)
    if (known !== undefined && known.record.groupInstanceId !== request.groupInstanceId)
      return refused('INVALID_REQUEST', 'the member has joined with another group.instance.id')
    // A member that joins twice keeps its partitions, because this may be a late copy of its first request.
    if (known !== undefined && !known.record.isAway) return known
    if (before !== undefined && !before.record.isAway) {
      const seconds = limits.kafkaConsumerSessionMs / 1000
      const reason = `another member has this group.instance.id; if it has crashed, it is removed within ${seconds} s`
      return refused('UNRELEASED_INSTANCE_ID', reason)
    }
    if (before === undefined && this.size >= limits.kafkaMembersMax)
      return refused('GROUP_MAX_SIZE_REACHED', `the group has ${limits.kafkaMembersMax} members`)
    const record = { ...newRecord(request), target: before?.record.target ?? new Set() }
    const refusal = this.#lackOfRoom(before?.record, record)
    if (refusal !== undefined) return refusal
    if (before === undefined || needsOtherTarget(before.record, record)) this.#invalidateTargets()
    if (before !== undefined) this.#members.remove(before)
    // `#reconcile` logs the member with its first epoch. That change also removes the previous member of its instance.
    return this.#add(record)
  }

  /** Takes over the settings and the topics of a heartbeat. Returns a refusal if there is no room for them. */
  #update(member: LiveConsumer, request: ConsumerHeartbeat): ConsumerReply | undefined {
    const [before, record] = [member.record, updatedRecord(member.record, request)]
    const { metadataIndex } = request.topics
    member.metadataIndex = Math.max(member.metadataIndex, metadataIndex)
    if (record === before) return undefined
    const refusal = this.#lackOfRoom(before, record)
    if (refusal !== undefined) return refusal
    if (needsOtherTarget(before, record)) this.#invalidateTargets()
    if (record.topics !== before.topics && record.subscription === before.subscription) {
      const endMs = this.#host.nowMs() + limits.kafkaConsumerHeartbeatMs + hurriedIntervalMs
      this.#topicChange ??= { metadataIndex, endMs }
    }
    this.#store(member, record)
    return undefined
  }

  #lackOfRoom(
    before: ConsumerMember | undefined,
    record: ConsumerMember,
  ): ConsumerReply | undefined {
    const growth = (sizeOf: (record: ConsumerMember) => number): number =>
      sizeOf(record) - (before === undefined ? 0 : sizeOf(before))
    if (subscriberBytes(record) > limits.kafkaSubscriptionBytesMax)
      return refused('POLICY_VIOLATION', 'the subscription exceeds kafkaSubscriptionBytesMax')
    if (this.#members.subscriberBytes + growth(subscriberBytes) > limits.kafkaChangeBytesMax)
      return refused('POLICY_VIOLATION', "the group's subscriptions exceed kafkaChangeBytesMax")
    if (growth(consumerMemoryBytes) > Math.max(0, this.#host.roomBytes()))
      return refused('POLICY_VIOLATION', 'the members of all groups exceed kafkaMemberBytesMax')
    return undefined
  }

  #add(record: ConsumerMember): LiveConsumer {
    const { metadataIndex } = record.topics
    const member = { record, sessionEndMs: 0, revocationEndMs: Infinity, metadataIndex }
    this.#members.add(member)
    this.#extendSession(member)
    this.#timeRevocation(member)
    return member
  }

  /** Keeps the target of a static member that has stopped, until it returns or its session expires. */
  #suspend(member: LiveConsumer): void {
    if (member.record.isAway) return
    this.#advance(member, { isAway: true, assigned: noPartitions, revoking: noPartitions })
    this.#extendSession(member)
  }

  #remove(member: LiveConsumer): void {
    this.#invalidateTargets()
    this.#members.remove(member)
    this.#host.log({ kind: 'consumer-left', key: consumerKey(member.record) })
  }

  // ── targets ────────────────────────────────────────────────────────────────────────────────

  /** True if the targets are out of date. Members get none while classic members have the partitions. */
  get #needsAssignor(): boolean {
    const { isActive, isAssigned } = this.#head
    return isActive ? !isAssigned : !this.#host.hasClassicMembers()
  }

  /** Call it before the change that outdates the targets is logged, so that a failover cannot separate the two. */
  #invalidateTargets(): void {
    if (this.#head.isAssigned) this.#logHead({ epoch: this.#nextEpoch, isAssigned: false })
  }

  #assignIfDue(): void {
    const nowMs = this.#host.nowMs()
    if (!this.#needsAssignor || nowMs < this.#pauseEndMs) return
    const members = this.#members.all()
    const { metadataIndex = 0, endMs = 0 } = this.#topicChange ?? {}
    const lags = (member: LiveConsumer): boolean =>
      !member.record.isAway && member.metadataIndex < metadataIndex
    if (nowMs < endMs && members.some(lags)) return
    if (!this.#head.isActive) this.#logHead({ isActive: true, isAssigned: false })
    const assign = required(assignors.get(this.assignor), 'members prefer known assignors')
    const targets = assign(members.map(({ record }) => record))
    for (const [at, member] of members.entries()) {
      const target = required(targets[at], 'each member has a target')
      if (!hasSameKeys(member.record.target, target))
        this.#store(member, { ...member.record, target })
    }
    this.#logHead({ isAssigned: true })
    const items = targets.reduce((sum, { size }) => sum + size, members.length)
    this.#pauseEndMs = nowMs + 10 * Math.floor(items / itemsPerPause)
    this.#topicChange = undefined
  }

  // ── reconciliation ─────────────────────────────────────────────────────────────────────────

  /** Takes the next step of a member that knows its current epoch. A member that has just joined always gets an epoch. */
  #reconcile(member: LiveConsumer, owned: ReadonlySet<PartitionKey> | null): void {
    const step = this.#nextStep(member.record, owned)
    if (step !== undefined || member.record.epoch === specialEpochs.join)
      this.#advance(member, step)
  }

  /** Returns what the member holds after its next step, or undefined if it has its target or must wait. */
  #nextStep(
    record: ConsumerMember,
    owned: ReadonlySet<PartitionKey> | null,
  ): Pick<ConsumerMember, 'assigned' | 'revoking'> | undefined {
    if (this.#members.isSettled || hasTarget(record)) return undefined
    const { assigned, revoking, target } = record
    if ([...revoking.keys()].some((key) => owned?.has(key) ?? true)) return undefined
    const select = (isWanted: boolean): HeldPartitions =>
      new Map([...assigned].filter(([key]) => target.has(key) === isWanted))
    const unwanted = select(false)
    if (unwanted.size > 0) return { assigned: select(true), revoking: unwanted }
    const free = [...target].filter((key) => revoking.has(key) || !this.#members.isHeld(key))
    if (free.length === 0 && revoking.size === 0) return undefined
    const added = free.map((key) => [key, this.#nextEpoch] as const)
    return { assigned: new Map([...assigned, ...added]), revoking: noPartitions }
  }

  /** Changes what a member holds, and gives it the next epoch. */
  #advance(member: LiveConsumer, step: Partial<ConsumerMember> | undefined): void {
    const { record } = member
    this.#logHead({ epoch: this.#nextEpoch })
    this.#store(member, {
      ...record,
      ...step,
      epoch: this.#head.epoch,
      previousEpoch: record.epoch,
    })
    this.#timeRevocation(member)
  }

  #reply({ record }: LiveConsumer, request: ConsumerHeartbeat): ConsumerReply {
    const isHurried = this.state !== 'Stable'
    // A client sends its rebalance timeout again after an error, and then expects its assignment too.
    const knowsAssignment = request.memberEpoch === record.epoch && request.rebalanceTimeoutMs < 0
    return {
      errorCode: NONE,
      memberId: record.memberId,
      memberEpoch: record.epoch,
      heartbeatIntervalMs: isHurried ? hurriedIntervalMs : limits.kafkaConsumerHeartbeatMs,
      ...(!knowsAssignment && { assigned: [...record.assigned.keys()] }),
    }
  }

  // ── logging and timers ─────────────────────────────────────────────────────────────────────

  /** Epochs wrap around to 1, because they are an int32 on the wire, and the others have special meanings. */
  get #nextEpoch(): number {
    return (this.#head.epoch % 0x7fffffff) + 1
  }

  #logHead(fields: Partial<ConsumerHead>): void {
    this.#head = { ...this.#head, ...fields }
    this.#host.log({ kind: 'consumer-head', head: this.#head })
  }

  #store(member: LiveConsumer, record: ConsumerMember): void {
    this.#members.update(member, record)
    this.#host.log({ kind: 'consumer', member: record })
  }

  #extendSession(member: LiveConsumer): void {
    member.sessionEndMs = this.#dueIn(limits.kafkaConsumerSessionMs)
  }

  #timeRevocation(member: LiveConsumer): void {
    const { revoking, rebalanceTimeoutMs } = member.record
    member.revocationEndMs = revoking.size > 0 ? this.#dueIn(rebalanceTimeoutMs) : Infinity
  }

  /** Returns the time `delayMs` from now, and lowers `dueMs` so that `tick` is called by then. */
  #dueIn(delayMs: number): number {
    const atMs = this.#host.nowMs() + delayMs
    this.#dueMs = Math.min(this.#dueMs, atMs)
    return atMs
  }
}

function needsOtherTarget(before: ConsumerMember, after: ConsumerMember): boolean {
  return before.assignor !== after.assignor || !areSameTopics(before.topics, after.topics)
}
