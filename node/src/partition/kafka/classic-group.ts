// The state machine of one group under Kafka's classic group protocol. It does no IO, and passes subscriptions and
// assignments on unchanged, so it serves eager and cooperative consumers, Streams and Connect alike.
//
//   Empty               → PreparingRebalance   A member joins.
//   PreparingRebalance  → CompletingRebalance  All members have joined, or the rebalance timeout has passed.
//   PreparingRebalance  → Empty                No member is left. This is logged.
//   CompletingRebalance → Stable               The group leader sends the assignments. This is logged.
//   CompletingRebalance, Stable → PreparingRebalance   A member joins, changes its protocols, leaves or expires.
//
// "Logged" means written to the replicated log of `$kafka`. The machine does not wait for such a write before it
// answers. Its caller, coordinator-service.ts, holds each answer back until the write is committed and applied.

import { Buffer } from 'node:buffer'
import type {
  KafkaGroupDescription,
  KafkaGroupState,
  KafkaJoin,
  KafkaJoinReply,
  KafkaMember,
  KafkaMemberName,
  KafkaMembership,
  KafkaSync,
  KafkaSyncReply,
} from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import { limits } from '../../limits/limits.ts'
import { type AssignedMember, type Generation, memberBytes } from '../parts/kafka-change.ts'
import { assignmentBytes, subscribedTopics } from './consumer-protocol.ts'
import { type LiveMember, MemberSet } from './member-set.ts'

export interface ClassicGroupHost {
  nowMs(): number
  log(generation: Generation): void
  /** Returns by how much the group's `memoryBytes` may grow. */
  roomBytes(): number
  /** Returns true while the partitions belong to the consumer protocol. Members then get an empty assignment. */
  mustWait(): boolean
  /** Called when the assignments of a new generation have been logged, and before they are sent. */
  assigned(): void
}

type AnswerJoin = (reply: KafkaJoinReply) => void

const { NONE, POLICY_VIOLATION, REBALANCE_IN_PROGRESS, UNKNOWN_MEMBER_ID } = kafkaErrors
const noBytes = new Uint8Array()
const emptyAssignment = assignmentBytes(new Map())
const sessionTimeoutMs = { min: 1000, max: 30 * 60_000 }
const protocolsMax = 16
const nameLengthMax = 255
/** The memory that is counted for each member or pending id, besides the member's logged size. */
const memberOverheadBytes = 1024
/** From this version of JoinGroup on, a client gets its id before it joins, so a retry adds no second member. */
const memberIdRequiredVersion = 4
/** From this version of JoinGroup on, a group leader can be told not to compute assignments. */
const skipAssignmentVersion = 9

export function refusedJoin(errorCode: number, memberId: string): KafkaJoinReply {
  return {
    errorCode,
    memberId,
    generationId: -1,
    protocolType: null,
    protocolName: '',
    leader: '',
    skipAssignment: false,
    members: [],
  }
}

export function refusedSync(errorCode: number): KafkaSyncReply {
  return { errorCode, assignment: noBytes }
}

export class ClassicGroup {
  readonly #host: ClassicGroupHost
  readonly #members = new MemberSet()
  /** The ids that clients have received but not yet joined with, and when each expires. A rebalance waits for them. */
  readonly #pendingIds = new Map<string, number>()
  #state: KafkaGroupState
  #current: Omit<Generation, 'members'>
  /**
   * The last generation that was written to the log, and the memory that its members take. After a failover, the next
   * coordinator continues from this generation.
   */
  #logged: Generation
  #loggedBytes: number
  /** The deadline for the current phase of a rebalance: first for all JoinGroup requests, then for all SyncGroup requests. */
  #phaseEndMs = Infinity
  /** A group that was empty waits for more members until this time, like Kafka's `group.initial.rebalance.delay.ms`. */
  #initialDelayEndMs: number | undefined
  #dueMs = Infinity
  /** True while the group is in the generation that this coordinator has loaded, which is until its next rebalance. */
  #isInherited = true

  /** Continues with a logged generation, and restarts the session timeouts of its members. */
  constructor(host: ClassicGroupHost, logged: Generation) {
    const { members, ...current } = logged
    this.#host = host
    this.#state = members.length === 0 ? 'Empty' : 'Stable'
    this.#current = current
    this.#logged = logged
    for (const record of members) this.#extendSession(this.#add(record))
    this.#loggedBytes = this.#liveBytes
  }

  get state(): KafkaGroupState {
    return this.#state
  }
  get protocolType(): string {
    return this.#current.protocolType
  }
  /** The earliest time at which a timeout can expire. `tick` need not be called before then. */
  get dueMs(): number {
    return this.#dueMs
  }
  /** Roughly the memory that the members take. It is 0 if nobody is in the group or about to join it. */
  get memoryBytes(): number {
    return Math.max(this.#liveBytes, this.#loggedBytes)
  }
  get #liveBytes(): number {
    return (
      this.#members.byteLength + (this.#members.size + this.#pendingIds.size) * memberOverheadBytes
    )
  }

  /** Handles JoinGroup. A member without an id gets `newId`, which must never have been used before. */
  join(request: KafkaJoin, newId: string, answer: AnswerJoin): void {
    const known = this.#joiner(request)
    if (typeof known === 'number') {
      answer(refusedJoin(known, request.memberId))
      return
    }
    const record = recordOf(request, newId, known?.record)
    const refusal = this.#joinRefusal(request, record, known)
    const hasId = request.memberId !== ''
    if (refusal !== NONE) answer(refusedJoin(refusal, request.memberId))
    else if (known !== undefined && hasId) this.#rejoin(known, record, answer)
    else if (known !== undefined) this.#replace(known, record, request.version, answer)
    else if (hasId || record.groupInstanceId !== null || request.version < memberIdRequiredVersion)
      this.#admit(record, request.protocolType, answer)
    else {
      this.#pendingIds.set(newId, this.#dueIn(request.sessionTimeoutMs))
      answer(refusedJoin(kafkaErrors.MEMBER_ID_REQUIRED, newId))
    }
  }

  /** Handles SyncGroup. During a rebalance, the answer waits until the group leader has sent the assignments. */
  sync(request: KafkaSync, answer: (reply: KafkaSyncReply) => void): void {
    const member = this.#inGeneration(request)
    const { protocolType, protocolName, leader } = this.#current
    const agrees =
      (request.protocolType ?? protocolType) === protocolType &&
      (request.protocolName ?? protocolName) === protocolName
    if (typeof member === 'number') answer(refusedSync(member))
    else if (!agrees) answer(refusedSync(kafkaErrors.INCONSISTENT_GROUP_PROTOCOL))
    else if (this.#state === 'PreparingRebalance') answer(refusedSync(REBALANCE_IN_PROGRESS))
    else if (this.#isResumingLeader(member) && this.#differFromCurrent(request.assignments)) {
      this.#prepareRebalance()
      answer(refusedSync(REBALANCE_IN_PROGRESS))
    } else {
      this.#refuseWaiting(member, REBALANCE_IN_PROGRESS)
      member.answerSync = answer
      member.owesSync = false
      if (this.#state === 'Stable') this.#sendAssignment(member)
      else if (request.memberId === leader) this.#assign(request.assignments)
    }
  }

  /**
   * Handles Heartbeat: extends the member's session, and returns an error code. It writes nothing to the log, so it may
   * be called outside `CoordinatorService.propose`.
   */
  heartbeat(request: KafkaMembership): number {
    const member = this.#inGeneration(request)
    if (typeof member === 'number') return member
    this.#extendSession(member)
    return this.#state === 'PreparingRebalance' ? REBALANCE_IN_PROGRESS : NONE
  }

  /**
   * Checks whether the sender may commit offsets, and returns an error code. Commits are allowed in PreparingRebalance,
   * because members commit before they rejoin.
   */
  admitCommit(request: KafkaMembership): number {
    if (request.generationId < 0 && this.#state === 'Empty') return NONE
    const member = this.#inGeneration(request)
    if (typeof member === 'number') return member
    if (this.#state === 'CompletingRebalance') return REBALANCE_IN_PROGRESS
    this.#extendSession(member)
    return NONE
  }

  /**
   * Handles LeaveGroup, and returns an error code for each member. Admin tools may name a static member by its
   * `group.instance.id` alone.
   */
  leave(names: readonly KafkaMemberName[]): number[] {
    const codes = names.map((name) => {
      if (this.#pendingIds.delete(name.memberId)) return NONE
      const instance =
        name.memberId === '' ? this.#members.ofInstance(name.groupInstanceId) : undefined
      const member = instance ?? this.#members.identify(name)
      if (typeof member === 'number') return member
      this.#remove(member)
      return NONE
    })
    this.#completeJoinIfReady()
    return codes
  }

  /** Makes all members join again, if there are any. */
  rebalance(): void {
    if (this.#state !== 'Empty') this.#prepareRebalance()
  }

  /** Removes the members and pending ids that have timed out, and ends a rebalance phase whose deadline has passed. */
  tick(): void {
    const nowMs = this.#host.nowMs()
    for (const [id, untilMs] of this.#pendingIds) if (untilMs <= nowMs) this.#pendingIds.delete(id)
    const isSyncLate = this.#state !== 'PreparingRebalance' && this.#phaseEndMs <= nowMs
    if (isSyncLate) this.#phaseEndMs = Infinity
    for (const member of this.#members.all())
      if (sessionEndOf(member) <= nowMs || (isSyncLate && member.owesSync)) this.#remove(member)
    this.#completeJoinIfReady()
    this.#dueMs = Math.min(
      this.#phaseEndMs,
      this.#initialDelayEndMs ?? Infinity,
      ...this.#pendingIds.values(),
      ...this.#members.all().map(sessionEndOf),
    )
  }

  describe(): KafkaGroupDescription {
    const isStable = this.#state === 'Stable'
    return {
      groupState: this.#state,
      protocolType: this.protocolType,
      protocolData: isStable ? this.#current.protocolName : '',
      members: this.records().map((record) => ({
        memberId: record.memberId,
        groupInstanceId: record.groupInstanceId,
        clientId: record.clientId,
        clientHost: record.clientHost,
        memberMetadata: isStable ? this.#metadataOf(record) : noBytes,
        memberAssignment: isStable ? this.#assignmentOf(record) : noBytes,
      })),
    }
  }

  records(): AssignedMember[] {
    return this.#members.all().map(({ record }) => record)
  }

  // ── joining ────────────────────────────────────────────────────────────────────────────────

  /** Returns the member that a join continues or replaces, undefined for a new member, or an error code. */
  #joiner(request: KafkaJoin): LiveMember | undefined | number {
    const { memberId, groupInstanceId } = request
    if (memberId === '') return this.#members.ofInstance(groupInstanceId)
    if (groupInstanceId === null && this.#pendingIds.has(memberId)) return undefined
    return this.#members.identify(request)
  }

  #joinRefusal(request: KafkaJoin, record: AssignedMember, known: LiveMember | undefined): number {
    const { protocolType, protocols, sessionTimeoutMs: timeoutMs } = request
    const members = this.#members
    if (timeoutMs < sessionTimeoutMs.min || timeoutMs > sessionTimeoutMs.max)
      return kafkaErrors.INVALID_SESSION_TIMEOUT
    const hasType = members.size === 0 ? protocolType !== '' : protocolType === this.protocolType
    if (!hasType || !protocols.some(({ name }) => members.allSupport(name)))
      return kafkaErrors.INCONSISTENT_GROUP_PROTOCOL
    if (protocols.length > protocolsMax) return POLICY_VIOLATION
    const names = [protocolType, record.groupInstanceId ?? '', ...protocols.map(({ name }) => name)]
    if (names.some(({ length }) => length > nameLengthMax)) return POLICY_VIOLATION
    const isNew = known === undefined && request.memberId === ''
    if (isNew && members.size + this.#pendingIds.size >= limits.kafkaMembersMax)
      return kafkaErrors.GROUP_MAX_SIZE_REACHED
    const growthBytes = memberBytes(record) - (known ? memberBytes(known.record) : 0)
    return this.#hasRoom(growthBytes, isNew ? memberOverheadBytes : 0) ? NONE : POLICY_VIOLATION
  }

  #hasRoom(growthBytes: number, overheadBytes = 0): boolean {
    if (this.#members.byteLength + growthBytes > limits.kafkaChangeBytesMax) return false
    return (
      this.#liveBytes + growthBytes + overheadBytes <= this.memoryBytes + this.#host.roomBytes()
    )
  }

  #add(record: AssignedMember): LiveMember {
    const member = { record, heardMs: this.#host.nowMs(), owesSync: false }
    this.#members.add(member)
    return member
  }

  #admit(record: AssignedMember, protocolType: string, answer: AnswerJoin): void {
    this.#pendingIds.delete(record.memberId)
    this.#current = { ...this.#current, protocolType }
    if (this.#state === 'Empty' || this.#initialDelayEndMs !== undefined)
      this.#initialDelayEndMs = this.#dueIn(limits.kafkaFirstJoinWaitMs)
    this.#logInstance(record)
    this.#awaitRebalance(this.#add(record), answer)
  }

  /**
   * Handles the join of a current member. If its protocols are unchanged, it has probably missed a response, and gets
   * the current generation again. The leader of a stable group normally starts a rebalance instead, because joining is
   * how it asks for new assignments, for example when a subscribed topic has been created.
   */
  #rejoin(member: LiveMember, record: AssignedMember, answer: AnswerJoin): void {
    const wantsRebalance =
      record.memberId === this.#current.leader && !this.#isResumingLeader(member)
    const mayRepeat =
      this.#state === 'CompletingRebalance' || (this.#state === 'Stable' && !wantsRebalance)
    if (mayRepeat && hasSameProtocols(member.record, record)) {
      this.#extendSession(member)
      answer(this.#joined(record))
    } else {
      this.#members.update(member, record)
      this.#awaitRebalance(member, answer)
    }
  }

  /**
   * Returns true for a group leader that may rejoin without a rebalance. Clients such as sarama rejoin only because the
   * previous coordinator has failed. The leader then computes the assignments again, and `sync` starts a rebalance only
   * if they have changed. This excludes static leaders, which send no assignments after a restart, and other protocol
   * types, such as Kafka Connect's, whose assignors keep state for each generation.
   */
  #isResumingLeader({ record }: LiveMember): boolean {
    const { leader, protocolType } = this.#current
    const isDynamicLeader = record.memberId === leader && record.groupInstanceId === null
    return this.#isInherited && isDynamicLeader && protocolType === 'consumer'
  }

  #differFromCurrent(assignments: KafkaSync['assignments']): boolean {
    const assigned = assignmentLookup(assignments)
    return this.records().some(
      (record) => Buffer.compare(assigned(record), record.assignment) !== 0,
    )
  }

  /**
   * Gives a restarted static member its new member id, which fences the old one. Unlike in `#rejoin`, changed protocol
   * metadata causes a rebalance only if it names other topics. It also lists the partitions that the consumer owns, and
   * so differs after every restart.
   */
  #replace(member: LiveMember, record: AssignedMember, version: number, answer: AnswerJoin): void {
    const { leader, protocolName } = this.#current
    const isLeader = member.record.memberId === leader
    const hasOtherTopics = this.protocolType === 'consumer' && differInTopics(member.record, record)
    this.#refuseWaiting(member, kafkaErrors.FENCED_INSTANCE_ID)
    this.#members.update(member, record)
    if (isLeader) this.#current = { ...this.#current, leader: record.memberId }
    if (
      this.#state !== 'Stable' ||
      hasOtherTopics ||
      this.#members.chooseProtocol(protocolName) !== protocolName
    ) {
      this.#logInstance(record)
      this.#awaitRebalance(member, answer)
      return
    }
    this.#logCurrent()
    this.#extendSession(member)
    // A restarted leader must not compute assignments, because the group would ignore them. A client that does not know
    // `skipAssignment` is given the leader's old id, so that it acts as a follower.
    if (version < skipAssignmentVersion) answer({ ...this.#joined(record), leader, members: [] })
    else answer({ ...this.#joined(record), skipAssignment: isLeader })
  }

  /** Writes a static member's new id into the logged generation, so that the next coordinator fences the old id. */
  #logInstance({ memberId, groupInstanceId }: KafkaMemberName): void {
    if (groupInstanceId === null) return
    const { leader, members } = this.#logged
    const old = members.find((member) => member.groupInstanceId === groupInstanceId)
    if (old === undefined) return
    this.#logged = {
      ...this.#logged,
      leader: leader === old.memberId ? memberId : leader,
      members: members.map((member) => (member === old ? { ...old, memberId } : member)),
    }
    this.#host.log(this.#logged)
  }

  #joined({ memberId }: KafkaMemberName): KafkaJoinReply {
    const members = (memberId === this.#current.leader ? this.records() : []).map((record) => ({
      memberId: record.memberId,
      groupInstanceId: record.groupInstanceId,
      metadata: this.#metadataOf(record),
    }))
    return { ...this.#current, errorCode: NONE, skipAssignment: false, memberId, members }
  }

  #metadataOf({ protocols }: KafkaMember): Uint8Array {
    return protocols.find(({ name }) => name === this.#current.protocolName)?.metadata ?? noBytes
  }

  // ── rebalancing ────────────────────────────────────────────────────────────────────────────

  #awaitRebalance(member: LiveMember, answer: AnswerJoin): void {
    this.#prepareRebalance()
    this.#refuseWaiting(member, REBALANCE_IN_PROGRESS)
    member.answerJoin = answer
    this.#completeJoinIfReady()
  }

  #prepareRebalance(): void {
    if (this.#state === 'PreparingRebalance') return
    this.#isInherited = false
    this.#beginPhase('PreparingRebalance')
    for (const member of this.#members.all()) this.#refuseWaiting(member, REBALANCE_IN_PROGRESS)
  }

  #beginPhase(state: KafkaGroupState): void {
    this.#state = state
    this.#phaseEndMs = this.#dueIn(
      Math.max(0, ...this.records().map((record) => record.rebalanceTimeoutMs)),
    )
  }

  #completeJoinIfReady(): void {
    if (this.#state !== 'PreparingRebalance') return
    const members = this.#members.all()
    const isOver =
      this.#host.nowMs() >= Math.min(this.#phaseEndMs, this.#initialDelayEndMs ?? Infinity)
    const expectsMore =
      this.#initialDelayEndMs !== undefined ||
      this.#pendingIds.size > 0 ||
      !members.every(hasJoined)
    if (expectsMore && !isOver && members.length > 0) return
    this.#initialDelayEndMs = undefined
    // Remove the dynamic members that have not rejoined in time. A static member stays until its session times out.
    for (const member of members)
      if (!hasJoined(member) && member.record.groupInstanceId === null) this.#remove(member)
    const joined = members.filter(hasJoined)
    const leader =
      joined.find(({ record }) => record.memberId === this.#current.leader) ?? joined[0]
    if (leader !== undefined) this.#beginGeneration(leader.record.memberId)
    else if (this.#members.size > 0) this.#beginPhase('PreparingRebalance')
    else {
      this.#state = 'Empty'
      this.#phaseEndMs = Infinity
      this.#nextGeneration('', '')
      this.#logCurrent()
    }
  }

  #nextGeneration(leader: string, protocolName: string): void {
    // Wrap around to 1, because Kafka's generation id is an int32, and a negative one stands for no generation.
    const generationId = (this.#current.generationId % 0x7fffffff) + 1
    this.#current = { ...this.#current, generationId, leader, protocolName }
  }

  #beginGeneration(leader: string): void {
    this.#nextGeneration(leader, this.#members.chooseProtocol(this.#current.protocolName))
    this.#beginPhase('CompletingRebalance')
    for (const member of this.#members.all()) {
      member.owesSync = true
      if (member.answerJoin === undefined) continue
      member.answerJoin(this.#joined(member.record))
      this.#answered(member)
    }
  }

  #assign(assignments: KafkaSync['assignments']): void {
    const assigned = assignmentLookup(assignments)
    const members = this.#members.all()
    let growthBytes = 0
    for (const { record } of members)
      growthBytes += assigned(record).byteLength - record.assignment.byteLength
    if (!this.#hasRoom(growthBytes)) {
      for (const member of members) this.#refuseWaiting(member, POLICY_VIOLATION)
      this.#prepareRebalance()
      return
    }
    for (const member of members)
      this.#members.update(member, { ...member.record, assignment: assigned(member.record) })
    this.#state = 'Stable'
    this.#logCurrent()
    this.#host.assigned()
    for (const member of members) this.#sendAssignment(member)
  }

  #sendAssignment(member: LiveMember): void {
    if (member.answerSync === undefined) return
    const { protocolType, protocolName } = this.#current
    member.answerSync({
      errorCode: NONE,
      protocolType,
      protocolName,
      assignment: this.#assignmentOf(member.record),
    })
    this.#answered(member)
  }

  #assignmentOf({ assignment }: AssignedMember): Uint8Array {
    return this.#host.mustWait() ? emptyAssignment : assignment
  }

  #logCurrent(): void {
    this.#logged = { ...this.#current, members: this.records() }
    this.#loggedBytes = this.#members.byteLength + this.#members.size * memberOverheadBytes
    this.#host.log(this.#logged)
  }

  // ── sessions ───────────────────────────────────────────────────────────────────────────────

  #inGeneration(request: KafkaMembership): LiveMember | number {
    const member = this.#members.identify(request)
    const isCurrent = request.generationId === this.#current.generationId
    return typeof member === 'number' || isCurrent ? member : kafkaErrors.ILLEGAL_GENERATION
  }

  #remove(member: LiveMember): void {
    this.#refuseWaiting(member, UNKNOWN_MEMBER_ID)
    this.#members.remove(member)
    this.#prepareRebalance()
  }

  #refuseWaiting(member: LiveMember, errorCode: number): void {
    if (!isWaiting(member)) return
    member.answerJoin?.(refusedJoin(errorCode, member.record.memberId))
    member.answerSync?.(refusedSync(errorCode))
    this.#answered(member)
  }

  #answered(member: LiveMember): void {
    member.answerJoin = undefined
    member.answerSync = undefined
    this.#extendSession(member)
  }

  #extendSession(member: LiveMember): void {
    member.heardMs = this.#host.nowMs()
    this.#dueIn(member.record.sessionTimeoutMs)
  }

  /** Returns the time `delayMs` from now, and lowers `dueMs` so that `tick` is called by then. */
  #dueIn(delayMs: number): number {
    const atMs = this.#host.nowMs() + delayMs
    this.#dueMs = Math.min(this.#dueMs, atMs)
    return atMs
  }
}

function recordOf(
  request: KafkaJoin,
  newId: string,
  before: AssignedMember | undefined,
): AssignedMember {
  return {
    memberId: request.memberId || newId,
    groupInstanceId: (before ?? request).groupInstanceId,
    clientId: request.clientId,
    clientHost: request.clientHost,
    sessionTimeoutMs: request.sessionTimeoutMs,
    // Version 0 of JoinGroup has no rebalance timeout.
    rebalanceTimeoutMs:
      request.rebalanceTimeoutMs > 0 ? request.rebalanceTimeoutMs : request.sessionTimeoutMs,
    protocols: request.protocols,
    assignment: before?.assignment ?? noBytes,
  }
}

/** Returns a function that finds a member's assignment. A member that the group leader has left out gets an empty one. */
function assignmentLookup(
  assignments: KafkaSync['assignments'],
): (member: KafkaMemberName) => Uint8Array {
  const byId = new Map(assignments.map(({ memberId, assignment }) => [memberId, assignment]))
  return ({ memberId }) => byId.get(memberId) ?? noBytes
}

function hasSameProtocols(one: KafkaMember, other: KafkaMember): boolean {
  if (one.protocols.length !== other.protocols.length) return false
  return one.protocols.every(({ name, metadata }, at) => {
    const protocol = other.protocols[at]
    return protocol?.name === name && Buffer.compare(protocol.metadata, metadata) === 0
  })
}

function differInTopics(one: KafkaMember, other: KafkaMember): boolean {
  const [before, after] = [subscribedTopics([one]), subscribedTopics([other])]
  if (before === undefined || after === undefined) return false
  return before.size !== after.size || [...before].some((topic) => !after.has(topic))
}

function hasJoined(member: LiveMember): boolean {
  return member.answerJoin !== undefined
}

function isWaiting(member: LiveMember): boolean {
  return hasJoined(member) || member.answerSync !== undefined
}

function sessionEndOf(member: LiveMember): number {
  return isWaiting(member) ? Infinity : member.heardMs + member.record.sessionTimeoutMs
}
