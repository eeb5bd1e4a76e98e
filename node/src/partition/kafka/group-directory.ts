// Holds all Kafka groups and their offsets on the coordinator, including changes that are logged but not yet committed.
// The directory creates and deletes groups, enforces the limits that they share, and decides what must be logged. It does
// no IO. A method that returns a single number returns a Kafka error code.

import type { PartitionName } from '@quorate/protocol'
import type {
  KafkaGroupDescription,
  KafkaGroupListing,
  KafkaJoin,
  KafkaJoinReply,
  KafkaLeaveReply,
  KafkaMember,
  KafkaMemberName,
  KafkaMembership,
  KafkaSync,
  KafkaSyncReply,
} from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import {
  type CommittedOffset,
  type Generation,
  type KafkaChange,
  kafkaChangeBytes,
  noGeneration,
} from '../parts/kafka-change.ts'
import type { StoredKafkaGroups } from '../parts/kafka-groups.ts'
import { ClassicGroup, refusedJoin, refusedSync } from './classic-group.ts'
import { assignedPartitions } from './consumer-protocol.ts'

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
  readonly owners: ReadonlyMap<string, ReadonlyMap<number, KafkaMember>>
}

interface AssignmentTimes {
  /** When the members first got partitions. It is undefined if that was under an earlier coordinator. */
  readonly formedMs: number | undefined
  /** When they last got partitions, or when this coordinator loaded the group. */
  readonly assignedMs: number
}

interface Group {
  /** It is defined if the last logged generation assigns partitions to consumers. */
  assigned: AssignmentTimes | undefined
  readonly name: string
  readonly machine: ClassicGroup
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
    for (const { group, generation } of host.stored.groups()) this.#create(group, generation)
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

  /** Lists all groups. `emptyForMs` is the time since an empty group last had a member or a commit. */
  list(): (KafkaGroupListing & { readonly emptyForMs: number | undefined })[] {
    return Array.from(this.#groups.values(), (group) => ({
      groupId: group.name,
      groupState: group.machine.state,
      protocolType: group.machine.protocolType,
      emptyForMs: this.#emptyForMs(group),
    }))
  }

  describe(name: string): KafkaGroupDescription | undefined {
    return this.#groups.get(name)?.machine.describe()
  }

  membersOf(name: string): readonly KafkaMember[] {
    return this.#groups.get(name)?.machine.records() ?? []
  }

  assignmentOf(name: string): GroupAssignment | undefined {
    const group = this.#groups.get(name)
    if (group?.assigned === undefined) return undefined
    const owners = new Map<string, Map<number, KafkaMember>>()
    for (const member of group.machine.records()) {
      for (const [topic, partitions] of assignedPartitions(member.assignment)) {
        const ofTopic = owners.get(topic) ?? new Map<number, KafkaMember>()
        for (const partition of partitions) ofTopic.set(partition, member)
        owners.set(topic, ofTopic)
      }
    }
    return { ...group.assigned, owners }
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
    else this.#step(group, (machine) => machine.sync(request, answer))
  }

  heartbeat(name: string, request: KafkaMembership): number {
    return this.#groups.get(name)?.machine.heartbeat(request) ?? UNKNOWN_MEMBER_ID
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

  /** Checks whether the sender may commit, and stores nothing. */
  admitCommit(name: string, sender: KafkaMembership): number {
    const withoutGroup = sender.generationId < 0 ? NONE : kafkaErrors.ILLEGAL_GENERATION
    return this.#groups.get(name)?.machine.admitCommit(sender) ?? withoutGroup
  }

  /** Stores all of the offsets or none. The caller must have checked the size of their metadata. */
  commit(name: string, sender: KafkaMembership, offsets: readonly CommittedOffset[]): number {
    const refusal = this.admitCommit(name, sender)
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
    const refusal = namesMember ? this.admitCommit(name, sender) : NONE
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
    if (group.machine.state !== 'Empty') return kafkaErrors.NON_EMPTY_GROUP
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

  #create(name: string, logged: Generation): Group {
    const machine = new ClassicGroup(
      {
        nowMs: () => this.#host.nowMs(),
        log: (generation) => {
          this.#host.log({ kind: 'generation', group: name, generation })
          const formedMs = group.assigned ? group.assigned.formedMs : this.#host.nowMs()
          this.#noteAssignment(group, generation, formedMs)
        },
        roomBytes: () => limits.kafkaMemberBytesMax - this.#memoryBytes,
      },
      logged,
    )
    const group: Group = { name, machine, offsets: new Map(), assigned: undefined }
    this.#noteAssignment(group, logged, undefined)
    this.#groups.set(name, group)
    this.#memoryBytes += machine.memoryBytes
    this.#dueMs = Math.min(this.#dueMs, machine.dueMs)
    return group
  }

  #noteAssignment(group: Group, generation: Generation, formedMs: number | undefined): void {
    const isAssigned =
      generation.protocolType === 'consumer' &&
      generation.members.some(({ assignment }) => assignedPartitions(assignment).size > 0)
    if (isAssigned || group.assigned !== undefined) this.#changed.add(group.name)
    group.assigned = isAssigned ? { formedMs, assignedMs: this.#host.nowMs() } : undefined
  }

  /** Runs a call that can change a group's members, and then updates `#memoryBytes` and `#dueMs`. */
  #step<Result>({ name, machine }: Group, step: (machine: ClassicGroup) => Result): Result {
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
