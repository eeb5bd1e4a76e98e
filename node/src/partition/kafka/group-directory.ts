// Holds all Kafka groups and their offsets on the coordinator, including changes that are logged but not yet committed.
// The directory creates and deletes groups, enforces the limits that they share, and decides what must be logged. It does
// no IO. A method that returns a single number returns a Kafka error code.

import type { PartitionName } from '@quorate/protocol'
import type {
  KafkaJoin,
  KafkaJoinReply,
  KafkaLeaveReply,
  KafkaMemberName,
  KafkaMembership,
  KafkaSync,
  KafkaSyncReply,
} from '@quorate/protocol/private'
import { groupBy } from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import { type ConsumerMember, noHead } from '../parts/consumer-change.ts'
import {
  type CommittedOffset,
  type Generation,
  type KafkaChange,
  kafkaChangeBytes,
  noGeneration,
} from '../parts/kafka-change.ts'
import type { StoredKafkaGroups } from '../parts/kafka-groups.ts'
import { refusedJoin, refusedSync } from './classic-group.ts'
import type { ConsumerGroup } from './consumer-group.ts'
import {
  type ConsumerHeartbeat,
  type ConsumerReply,
  refused,
  specialEpochs,
} from './consumer-heartbeat.ts'
import { assignedPartitions, subscribedTopics } from './consumer-protocol.ts'
import {
  describeGroup,
  type MemberClient,
  type MixedGroupDescription,
  ownersOf,
  type TopicNamer,
} from './group-description.ts'
import { KafkaGroup } from './kafka-group.ts'

export interface GroupDirectoryHost {
  /** The stored state, which includes every change that was passed to `log`. */
  readonly stored: StoredKafkaGroups
  log(change: KafkaChange): void
  /** Reports that an idle group has been evicted. Its deletion has been passed to `log`, but is not committed yet. */
  evicted(group: string): void
  nowMs(): number
  logTimeMs(): number
}

/** Says which members read which partitions. During a rebalance, it describes the previous generation. */
export interface GroupAssignment extends AssignmentTimes {
  /** The member that each partition is assigned to, by the topic's Kafka name and the partition. */
  readonly owners: ReadonlyMap<string, ReadonlyMap<number, MemberClient>>
}

interface AssignmentTimes {
  /** When the members first got partitions. It is undefined if that was under an earlier coordinator. */
  readonly formedMs: number | undefined
  /** When they last got partitions, or when this coordinator loaded the group. */
  readonly assignedMs: number
}

interface GroupListing {
  readonly groupId: string
  readonly groupState: string
  readonly groupType: KafkaGroup['type']
  readonly protocolType: string
  /** The time since an empty group last had a member or a commit. */
  readonly emptyForMs: number | undefined
}

interface Group {
  /** It is defined if the logged state assigns partitions to consumers. */
  assigned: AssignmentTimes | undefined
  readonly name: string
  readonly machine: KafkaGroup
  /** An index of the stored offsets, by topic id and partition. Invariant: no inner map is empty. */
  readonly offsets: Map<number, Map<number, CommittedOffset>>
}

/** The sender of a commit that comes from outside the group. Only an empty group accepts it. */
export const noMember: KafkaMembership = { memberId: '', groupInstanceId: null, generationId: -1 }

const { NONE, POLICY_VIOLATION, UNKNOWN_MEMBER_ID } = kafkaErrors
const deletionsPerChange = 10_000
/** Idle groups are evicted while more than this share of a size limit is used. */
const crowdedShare = 0.9
const evictionsAtOnce = 16

export class GroupDirectory {
  readonly #host: GroupDirectoryHost
  readonly #groups = new Map<string, Group>()
  /** The groups whose offsets or assignments have changed since the last call of `takeChanged`. */
  readonly #changed = new Set<string>()
  /** The sum of `memoryBytes` over all groups. */
  #memoryBytes = 0
  #dueMs = Infinity

  constructor(host: GroupDirectoryHost) {
    this.#host = host
    const consumers = groupBy([...host.stored.consumers()], ({ group }) => group)
    for (const { group, generation } of host.stored.groups())
      this.#create(
        group,
        generation,
        consumers.get(group)?.map(({ member }) => member),
      )
    for (const { group, committed } of host.stored.offsets())
      this.#index(
        required(this.#groups.get(group), 'an offset belongs to a stored group'),
        committed,
      )
  }

  /** The earliest time at which a timeout can expire in any group. `tick` need not be called before then. */
  get dueMs(): number {
    return this.#dueMs
  }
  get size(): number {
    return this.#groups.size
  }
  get memoryBytes(): number {
    return this.#memoryBytes
  }
  get hasChanges(): boolean {
    return this.#changed.size > 0
  }

  /** Returns the groups whose offsets or assignments have changed since the last call, or since they were loaded. */
  takeChanged(): string[] {
    const names = [...this.#changed]
    this.#changed.clear()
    return names
  }

  list(): GroupListing[] {
    return Array.from(this.#groups.values(), (group) => ({
      groupId: group.name,
      groupState: group.machine.state,
      groupType: group.machine.type,
      protocolType: group.machine.protocolType,
      emptyForMs: this.#emptyForMs(group),
    }))
  }

  /** Describes a group of either protocol. See `describeGroup`. */
  describe(name: string, nameOf?: TopicNamer): MixedGroupDescription | undefined {
    const group = this.#groups.get(name)
    return group && describeGroup(group.machine, nameOf)
  }

  /** Returns a read-only view of a group's members under the consumer protocol. */
  consumersOf(
    name: string,
  ): Pick<ConsumerGroup, 'head' | 'state' | 'assignor' | 'record' | 'records'> | undefined {
    return this.#groups.get(name)?.machine.consumers
  }

  hasMembers(name: string): boolean {
    return this.#groups.get(name)?.machine.isEmpty === false
  }

  /** Returns the topics to which a group's members subscribe, or undefined if a subscription is malformed. */
  subscribedTopics(name: string, nameOf: TopicNamer): Set<string> | undefined {
    const machine = this.#groups.get(name)?.machine
    const names = subscribedTopics(machine?.classic.records() ?? [])
    for (const { subscription, topics } of machine?.consumers.records() ?? [])
      for (const topic of [
        ...subscription.names,
        ...Array.from(topics.partitionCounts.keys(), nameOf),
      ])
        if (topic !== undefined) names?.add(topic)
    return names
  }

  assignmentOf(name: string, nameOf: TopicNamer): GroupAssignment | undefined {
    const group = this.#groups.get(name)
    return group?.assigned && { ...group.assigned, owners: ownersOf(group.machine, nameOf) }
  }

  /** Returns the names of the groups whose members read partitions, but have committed nothing. */
  assignedWithoutOffsets(): string[] {
    return [...this.#groups.values()]
      .filter(({ assigned, offsets }) => assigned !== undefined && offsets.size === 0)
      .map(({ name }) => name)
  }

  /** Returns the ids of the topics in which the group has an offset. */
  committedTopics(name: string): Set<number> {
    return new Set(this.#groups.get(name)?.offsets.keys())
  }

  offsetsOf(name: string): CommittedOffset[] {
    return [...(this.#groups.get(name)?.offsets.values() ?? [])].flatMap((ofTopic) => [
      ...ofTopic.values(),
    ])
  }

  offsetAt(name: string, { topicId, partition }: PartitionName): CommittedOffset | undefined {
    return this.#groups.get(name)?.offsets.get(topicId)?.get(partition)
  }

  join(
    name: string,
    request: KafkaJoin,
    newId: string,
    answer: (reply: KafkaJoinReply) => void,
  ): void {
    const group = this.#findOrCreate(name)
    if (group === undefined) answer(refusedJoin(POLICY_VIOLATION, request.memberId))
    else this.#step(group, (machine) => machine.join(request, newId, answer))
  }

  sync(name: string, request: KafkaSync, answer: (reply: KafkaSyncReply) => void): void {
    const group = this.#groups.get(name)
    if (group === undefined) answer(refusedSync(UNKNOWN_MEMBER_ID))
    else this.#step(group, (machine) => machine.classic.sync(request, answer))
  }

  heartbeat(name: string, request: KafkaMembership): number {
    return this.#groups.get(name)?.machine.classic.heartbeat(request) ?? UNKNOWN_MEMBER_ID
  }

  /** Handles ConsumerGroupHeartbeat. The caller must have checked that the cluster has `sizeLevel`. */
  consumerHeartbeat(name: string, request: ConsumerHeartbeat): ConsumerReply {
    const joins = request.memberEpoch === specialEpochs.join
    const group = joins ? this.#findOrCreate(name) : this.#groups.get(name)
    if (group !== undefined)
      return this.#step(group, (machine) => machine.consumerHeartbeat(request))
    return joins
      ? refused('POLICY_VIOLATION', `the cluster has ${limits.kafkaGroupsMax} Kafka groups`)
      : refused('UNKNOWN_MEMBER_ID', 'the group has no members')
  }

  /** See `ConsumerGroup.keepAlive`. */
  keepAlive(name: string, request: ConsumerHeartbeat): ConsumerReply | undefined {
    return this.#groups.get(name)?.machine.consumers.keepAlive(request)
  }

  /** Checks the sender of OffsetFetch, if it names itself and the group has only the consumer protocol. */
  admitFetch(name: string, { memberId, generationId }: KafkaMembership): number {
    const machine = this.#groups.get(name)?.machine
    if (generationId < 0 || machine?.type !== 'consumer' || machine.classic.state !== 'Empty')
      return NONE
    const member = machine.consumers.record(memberId)
    if (member === undefined) return UNKNOWN_MEMBER_ID
    return generationId > member.epoch ? kafkaErrors.STALE_MEMBER_EPOCH : NONE
  }

  leave(name: string, names: readonly KafkaMemberName[]): KafkaLeaveReply {
    const group = this.#groups.get(name)
    if (group === undefined) return { errorCode: UNKNOWN_MEMBER_ID, members: [] }
    const codes = this.#step(group, (machine) => machine.leave(names))
    return {
      errorCode: NONE,
      members: names.map((member, at) => ({ ...member, errorCode: codes[at] ?? NONE })),
    }
  }

  /** Checks whether the sender may commit in these partitions, and stores nothing. */
  admitCommit(
    name: string,
    sender: KafkaMembership,
    partitions: readonly PartitionName[] = [],
  ): number {
    const withoutGroup = sender.generationId < 0 ? NONE : kafkaErrors.ILLEGAL_GENERATION
    return this.#groups.get(name)?.machine.admitCommit(sender, partitions) ?? withoutGroup
  }

  /** Stores all of the offsets or none. The caller must have checked the size of their metadata. */
  commit(name: string, sender: KafkaMembership, offsets: readonly CommittedOffset[]): number {
    const refusal = this.admitCommit(name, sender, offsets)
    if (refusal !== NONE || offsets.length === 0) return refusal
    const change = { kind: 'offsets', group: name, offsets } as const
    if (kafkaChangeBytes(change) > limits.kafkaChangeBytesMax)
      return kafkaErrors.INVALID_COMMIT_OFFSET_SIZE
    const group = this.#host.stored.hasRoomFor(name, offsets) ? this.#findOrCreate(name) : undefined
    if (group === undefined) return POLICY_VIOLATION
    this.#host.log(change)
    for (const committed of offsets) this.#index(group, committed)
    return NONE
  }

  /** Checks whether a transaction may commit these offsets. The membership is checked only if the sender names one. */
  admitPending(name: string, sender: KafkaMembership, offsets: readonly CommittedOffset[]): number {
    const namesMember = sender.generationId >= 0 || sender.memberId !== ''
    const refusal = namesMember ? this.admitCommit(name, sender, offsets) : NONE
    // Producers do not know the errors of the consumer protocol.
    if (refusal === kafkaErrors.STALE_MEMBER_EPOCH) return kafkaErrors.ILLEGAL_GENERATION
    // Accept a member that still awaits its assignment, because producers treat REBALANCE_IN_PROGRESS as fatal.
    if (refusal !== NONE && refusal !== kafkaErrors.REBALANCE_IN_PROGRESS) return refusal
    const fits = this.#groups.has(name) || this.#groups.size < limits.kafkaGroupsMax
    return fits && this.#host.stored.hasRoomFor(name, offsets) ? NONE : POLICY_VIOLATION
  }

  /**
   * Indexes the offsets that a transaction has committed. No limit is checked, because the commit is already decided.
   */
  adopt(name: string, offsets: readonly CommittedOffset[]): void {
    const group = this.#groups.get(name) ?? this.#create(name, noGeneration)
    for (const committed of offsets) this.#index(group, committed)
  }

  /** Deletes offsets, and returns the ids of the topics in which the group now has no offset left. */
  deleteOffsets(name: string, partitions: readonly PartitionName[]): number[] {
    const offsets = this.#groups.get(name)?.offsets
    const deleted = partitions.filter(({ topicId, partition }) =>
      offsets?.get(topicId)?.delete(partition),
    )
    for (let at = 0; at < deleted.length; at += deletionsPerChange) {
      this.#host.log({
        kind: 'delete-offsets',
        group: name,
        partitions: deleted.slice(at, at + deletionsPerChange),
      })
      this.#changed.add(name)
    }
    const topicIds = new Set(deleted.map(({ topicId }) => topicId))
    const emptied = [...topicIds].filter((topicId) => offsets?.get(topicId)?.size === 0)
    for (const topicId of emptied) offsets?.delete(topicId)
    return emptied
  }

  delete(name: string): number {
    const group = this.#groups.get(name)
    if (group === undefined) return kafkaErrors.GROUP_ID_NOT_FOUND
    if (!group.machine.isEmpty) return kafkaErrors.NON_EMPTY_GROUP
    this.deleteOffsets(name, this.offsetsOf(name))
    this.#host.log({ kind: 'forget', group: name })
    this.#memoryBytes -= group.machine.memoryBytes
    this.#groups.delete(name)
    return NONE
  }

  /** Acts on the timeouts that have passed in any group. */
  tick(): void {
    const nowMs = this.#host.nowMs()
    if (nowMs < this.#dueMs) return
    this.#dueMs = Infinity
    for (const group of this.#groups.values()) {
      if (group.machine.dueMs <= nowMs) this.#step(group, (machine) => machine.tick())
      else this.#dueMs = Math.min(this.#dueMs, group.machine.dueMs)
    }
  }

  /** Deletes the offsets of deleted topics, and the groups that have no offsets and have been empty for a while. */
  sweep(isDeleted: (topicId: number) => boolean): void {
    for (const group of this.#groups.values()) {
      for (const [topicId, ofTopic] of group.offsets)
        if (isDeleted(topicId)) this.deleteOffsets(group.name, [...ofTopic.values()])
      if (group.offsets.size === 0 && (this.#emptyForMs(group) ?? 0) >= limits.kafkaEmptyGroupMs) {
        this.delete(group.name)
        // The group may still be registered for the topics that its members were assigned.
        this.#changed.add(group.name)
      }
    }
  }

  /**
   * Deletes a few of the groups that have been idle longest, if the offsets or the registrations are close to their
   * size limit. Abandoned groups with many partitions or topics reach these limits long before `groupsMax`.
   */
  evictIfCrowded(registeredBytes: number): void {
    const share = Math.max(
      this.#host.stored.offsetBytes / limits.kafkaOffsetBytesMax,
      registeredBytes / limits.groupStateBytesMax,
    )
    if (share > crowdedShare) this.evict(evictionsAtOnce, () => true)
  }

  /** Deletes up to `count` groups that have had no member and no commit for `groupIdleMs`, and returns their names. */
  evict(count: number, isEligible: (name: string) => boolean): string[] {
    const longest = this.list()
      .map(({ groupId, emptyForMs = 0 }) => ({ groupId, emptyForMs }))
      .filter(({ groupId, emptyForMs }) => emptyForMs > limits.groupIdleMs && isEligible(groupId))
      .sort((one, other) => other.emptyForMs - one.emptyForMs)
      .slice(0, count)
      .map(({ groupId }) => groupId)
    for (const name of longest) {
      this.delete(name)
      this.#host.evicted(name)
    }
    return longest
  }

  /**
   * Marks the groups that have offsets but no registration as changed, so that the mirror registers them again. This
   * happens if a commit arrives between the two steps of a deletion, which removes the offsets and then the registration.
   */
  reportUnregistered(isRegistered: (name: string, topicId: number) => boolean): void {
    for (const { name, offsets } of this.#groups.values())
      for (const topicId of offsets.keys())
        if (!isRegistered(name, topicId)) this.#changed.add(name)
  }

  #emptyForMs({ name, machine }: Group): number | undefined {
    if (machine.memoryBytes > 0) return undefined
    return this.#host.stored.unchangedForMs(name, this.#host.logTimeMs())
  }

  /** Returns the group, and creates it if necessary. Returns undefined if that would exceed `kafkaGroupsMax`. */
  #findOrCreate(name: string): Group | undefined {
    const hasRoom = this.#groups.size < limits.kafkaGroupsMax
    return this.#groups.get(name) ?? (hasRoom ? this.#create(name, noGeneration) : undefined)
  }

  #create(name: string, logged: Generation, members: readonly ConsumerMember[] = []): Group {
    const noteAssignment = (isAssigned: boolean): void =>
      this.#noteAssignment(
        group,
        isAssigned,
        group.assigned ? group.assigned.formedMs : this.#host.nowMs(),
      )
    const machine: KafkaGroup = new KafkaGroup(
      {
        nowMs: () => this.#host.nowMs(),
        logGeneration: (generation) => {
          this.#host.log({ kind: 'generation', group: name, generation })
          noteAssignment(assignsPartitions(machine, generation))
        },
        logConsumers: (change) => {
          this.#host.log({ ...change, group: name })
          if (machine.consumers.head.isActive) noteAssignment(machine.consumers.holdsPartitions)
        },
        roomBytes: () => limits.kafkaMemberBytesMax - this.#memoryBytes,
      },
      logged,
      { head: this.#host.stored.headOf(name) ?? noHead, members },
    )
    const group: Group = { name, machine, offsets: new Map(), assigned: undefined }
    this.#noteAssignment(group, assignsPartitions(machine, logged), undefined)
    this.#groups.set(name, group)
    this.#memoryBytes += machine.memoryBytes
    this.#dueMs = Math.min(this.#dueMs, machine.dueMs)
    return group
  }

  #noteAssignment(group: Group, isAssigned: boolean, formedMs: number | undefined): void {
    if (isAssigned || group.assigned !== undefined) this.#changed.add(group.name)
    group.assigned = isAssigned ? { formedMs, assignedMs: this.#host.nowMs() } : undefined
  }

  /** Runs a call that can change a group's members, and then updates `#memoryBytes` and `#dueMs`. */
  #step<Result>({ name, machine }: Group, step: (machine: KafkaGroup) => Result): Result {
    const beforeBytes = machine.memoryBytes
    const result = step(machine)
    this.#memoryBytes += machine.memoryBytes - beforeBytes
    this.#dueMs = Math.min(this.#dueMs, machine.dueMs)
    // Drop a group that has neither members nor stored state, for example because its first join was refused.
    if (machine.memoryBytes === 0 && !this.#host.stored.has(name)) this.#groups.delete(name)
    return result
  }

  #index({ name, offsets }: Group, committed: CommittedOffset): void {
    const ofTopic = offsets.get(committed.topicId) ?? new Map<number, CommittedOffset>()
    if (ofTopic.get(committed.partition)?.offset !== committed.offset) this.#changed.add(name)
    offsets.set(committed.topicId, ofTopic.set(committed.partition, committed))
  }
}

/** Returns true if a group with this generation has consumers that were given partitions, under either protocol. */
function assignsPartitions(
  { consumers }: KafkaGroup,
  { protocolType, members }: Generation,
): boolean {
  if (consumers.size > 0 && consumers.head.isActive) return consumers.holdsPartitions
  return (
    protocolType === 'consumer' &&
    members.some(({ assignment }) => assignedPartitions(assignment).size > 0)
  )
}
