// The sessions of a node. This file creates them, looks them up for request handlers, and ends them when
// their last member leaves, their connection is lost or their client falls silent.

import {
  type DeliveryFields,
  QuorateError,
  type RunName,
  replayPartition,
  type SessionHead,
  type SessionMember,
  type SessionRequest,
  type SettlementResult,
  type SettleReply,
  type SettleRequestReader,
  type TakeRequest,
  type TransactionAck,
  type WalkedBatch,
} from '@quorate/protocol'
import type { Caller } from '../../api/caller.ts'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { invariant } from '../../observe/invariants.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { NodeCounts } from '../leases/group-context.ts'
import { type LargeRecord, largeRecordError } from '../leases/large-records.ts'
import type { Leases } from '../leases/leases.ts'
import { Member, type Recipient, type Reports } from '../leases/member.ts'
import type { Dispatcher } from './dispatcher.ts'
import type { GroupDelivery } from './group-delivery.ts'
import { OpenTakes, type Take } from './open-takes.ts'

/** Says whether a connection may consume as the group with this id at the moment. */
type MayConsume = (caller: Caller, groupId: number) => boolean

export class Sessions {
  readonly #dispatcher: Dispatcher
  readonly #counts: NodeCounts
  readonly #event: TellEvent
  readonly #byId = new Map<string, Session>()
  #members = 0

  constructor(dispatcher: Dispatcher, counts: NodeCounts, event: TellEvent) {
    this.#dispatcher = dispatcher
    this.#counts = counts
    this.#event = event
  }

  /** The number of members in all sessions. */
  get members(): number {
    return this.#members
  }
  /** The number of members in the largest session. */
  get mostMembers(): number {
    return [...this.#byId.values()].reduce((most, { members }) => Math.max(most, members), 0)
  }

  /** Returns the session, or throws QUORATE_LEASE_LOST if it has ended. */
  get(id: string): Session {
    const session = this.#byId.get(id)
    if (session === undefined) throw sessionEnded()
    return session
  }

  has(id: string): boolean {
    return this.#byId.has(id)
  }

  /** Returns the session's current connection, which may have closed. */
  callerOf(id: string): Caller | undefined {
    return this.#byId.get(id)?.caller
  }

  groupOf(id: string, member: number): number | undefined {
    return this.#byId.get(id)?.groupOf(member)
  }

  /** Returns why delivery cannot serve this member of a session, if it cannot. */
  refusalOf(id: string, member: number): QuorateError | undefined {
    return this.#byId.get(id)?.refusalOf(member)
  }

  /** Acknowledges a record as part of a transaction. The ack is written in the same log entry as the commit. */
  acknowledge(coordinator: ShardId, ack: TransactionAck): SettlementResult {
    return this.#byId.get(ack.session)?.acknowledge(coordinator, ack) ?? 'lost'
  }

  /**
   * Creates or renews a session, and returns how many of its `take` requests were answered. Throws if the
   * session has ended or the node has too many members.
   */
  renew(request: SessionRequest, caller: Caller, mayConsume: MayConsume): number {
    const isNew = request.begins === true && !this.has(request.session)
    const session = isNew
      ? new Session(request.session, this.#dispatcher, mayConsume)
      : this.get(request.session)
    const others = this.#members - session.members
    if (others + request.members.length > limits.membersMax) {
      const detail = `the node allows ${limits.membersMax} group members, and other sessions already have ${others}`
      throw new QuorateError('QUORATE_OVERLOADED', detail)
    }
    session.renew(request, caller)
    this.#members = others + session.members
    this.#byId.set(session.id, session)
    this.#counts.sessions = this.#byId.size
    if (session.members === 0) this.#end(session)
    this.#dispatcher.keepTicking()
    return session.answers
  }

  /** Ends the sessions that have timed out. Returns true if any sessions remain. */
  tick(nowMs: number, awakeMs: number): boolean {
    for (const session of this.#byId.values()) {
      if (session.tick(nowMs, awakeMs)) continue
      const { process, members, connected } = session
      this.#event('group.session-ended', {
        process,
        members,
        reason: connected ? 'silent' : 'closed',
      })
      this.#end(session)
    }
    return this.#byId.size > 0
  }

  #end(session: Session): void {
    this.#byId.delete(session.id)
    this.#counts.sessions = this.#byId.size
    this.#members -= session.members
    session.end()
  }
}

export function sessionEnded(): QuorateError {
  return new QuorateError('QUORATE_LEASE_LOST', "the consumer's session has ended")
}

/**
 * One client's state at one node: its members, its connection and its `take` requests. Leases live as long as
 * the session does. An outdated `session` request changes nothing, and `take` and `settle` requests are
 * accepted only over the session's current connection.
 */
class Session implements Recipient {
  readonly id: string
  process = ''
  reports: Reports | undefined
  askedMs: number = Number.NEGATIVE_INFINITY
  readonly #dispatcher: Dispatcher
  readonly #takes: OpenTakes
  readonly #mayConsume: MayConsume
  /** The members, by their number in this session. */
  readonly #members = new Map<number, Member>()
  #caller: Caller | undefined
  #unwatch: (() => void) | undefined
  /** The sequence number of the latest `session` request. */
  #sequence = -1
  /** When the session expires, on the dispatcher's `awakeMs` clock. */
  #endMs = 0
  /** True from the moment at which the user's consume rate has held back a record, until the next tick. */
  #isOverRate = false

  constructor(id: string, dispatcher: Dispatcher, mayConsume: MayConsume) {
    this.id = id
    this.#mayConsume = mayConsume
    this.#dispatcher = dispatcher
    this.#takes = new OpenTakes((run) => dispatcher.soon(run))
  }

  get caller(): Caller | undefined {
    return this.#caller
  }
  get connected(): boolean {
    return this.#caller?.closed === false
  }
  get asks(): boolean {
    return this.#takes.size > 0 && !this.#isOverRate
  }
  get answers(): number {
    return this.#takes.answers
  }
  get members(): number {
    return this.#members.size
  }

  groupOf(member: number): number | undefined {
    return this.#members.get(member)?.groupId
  }

  admits(groupId: number): boolean {
    return this.#caller !== undefined && this.#mayConsume(this.#caller, groupId)
  }

  makeRoom(byteLength: number): boolean {
    if (!this.#takes.makeRoom(byteLength)) return false
    this.#isOverRate = this.#caller?.admitsRecord?.(byteLength) === false
    return !this.#isOverRate
  }

  get takesLarge(): boolean {
    return (this.#caller?.clientLevel ?? 0) >= sizeLevel
  }

  /** An older client would repeat a failed `take` without a word, whereas it reports a member that is refused. */
  refuseLarge(record: LargeRecord, member: Member): void {
    member.refusal ??= largeRecordError(record, 'upgrade the client to receive it')
  }

  refusalOf(member: number): QuorateError | undefined {
    return this.#members.get(member)?.refusal
  }

  deliver(leases: Leases, fields: DeliveryFields, records: WalkedBatch, offset: number): void {
    this.#takes.deliver(leases, fields, records, offset)
  }

  runsEnded(through: RunName): void {
    this.#takes.runsEnded(through)
  }

  renew(request: SessionRequest, caller: Caller): void {
    if (request.sequence <= this.#sequence) {
      this.#check(caller)
      return
    }
    this.#sequence = request.sequence
    this.process = request.process
    const byName = new Map(request.reports?.map((report) => [report.name, report]))
    this.reports = { heardMs: this.#dispatcher.nowMs(), loop: request.loop, byName }
    const isNew = caller !== this.#caller
    if (isNew || this.connected) this.#endMs = this.#dispatcher.awakeMs() + limits.sessionSilenceMs
    this.#takes.confirm(request.received)
    if (isNew) this.#moveTo(caller)
    this.#setMembers(request.members)
  }

  #moveTo(caller: Caller): void {
    this.#unwatch?.()
    this.#takes.abandon()
    if (this.#takes.takeBack()) this.#dispatcher.probe.reached('delivery.answer-lost')
    this.#caller = caller
    this.#unwatch = caller.whenClosed(() => {
      this.#endMs = Math.min(this.#endMs, this.#dispatcher.awakeMs() + limits.sessionClosedMs)
      this.#takes.abandon()
      this.#wake()
    })
  }

  #setMembers(all: readonly SessionMember[]): void {
    const dispatcher = this.#dispatcher
    const byNumber = new Map(all.map((told) => [told.member, told]))
    let endsTakes = false
    for (const member of this.#members.values()) {
      const told = byNumber.get(member.number)
      const stays = told?.groupId === member.groupId
      endsTakes ||= !stays || (told.paused === true && member.told.paused !== true)
      if (stays) member.told = told
      else this.#remove(member)
    }
    let joinedRevisions: ReadonlyMap<string, number> | undefined
    for (const told of byNumber.values()) {
      if (this.#members.has(told.member)) continue
      joinedRevisions ??= lowestRevisions(all)
      const member = new Member(this, told, joinedRevisions.get(told.name))
      this.#members.set(member.number, member)
      const roster = dispatcher.rosterOf(member.groupId)
      roster.members.add(member)
      if (roster.silent?.process === this.process) roster.silent = undefined
    }
    if (endsTakes) this.#takes.endUntil(Number.POSITIVE_INFINITY)
    this.#wake()
  }

  #remove(member: Member, endedSession?: string): void {
    this.#members.delete(member.number)
    const nowMs = this.#dispatcher.nowMs()
    const left = member.attendee(endedSession === undefined ? 'closed' : 'lost')
    if (member.wasAdmitted) this.#dispatcher.departures.add(member.groupId, left, nowMs)
    this.#dispatcher.rosterOf(member.groupId).remove(member, nowMs, endedSession)
  }

  take(request: TakeRequest, caller: Caller, respond: Take['respond']): void {
    this.#check(caller)
    this.askedMs = this.#dispatcher.nowMs()
    this.#takes.confirm(request.received)
    this.#credit(request)
    const untilMs = this.askedMs + Math.min(request.waitMs, limits.takeWaitMsMax)
    if (!this.#takes.add({ untilMs, respond })) {
      const detail = `the session already has ${limits.takesPerSessionMax} take requests that are pending or unconfirmed`
      throw new QuorateError('QUORATE_OVERLOADED', detail)
    }
    if (!this.connected) this.#takes.abandon()
    this.#wake()
  }

  settle(
    request: SettleRequestReader,
    caller: Caller,
    respond: (reply: SettleReply) => void,
  ): void {
    this.#check(caller)
    this.#credit(request.head)
    const results: SettlementResult[] = []
    const places = this.#applySettlements(request, results)
    const { answers } = this
    let open = places.size + 1
    const answered = (): void => {
      open -= 1
      if (open === 0) this.#dispatcher.soon(() => respond({ answers, results }))
    }
    for (const [delivery, ofDelivery] of places) {
      delivery.wake()
      delivery.writer.afterCommit((isCommitted) => {
        if (!isCommitted) for (const { from, to } of ofDelivery) results.fill('lost', from, to)
        answered()
      })
    }
    answered()
    this.#wake()
  }

  /** Applies the settlements and appends their results. Returns which results depend on each partition's commit. */
  #applySettlements(
    request: SettleRequestReader,
    results: SettlementResult[],
  ): Map<GroupDelivery, ResultRange[]> {
    const places = new Map<GroupDelivery, ResultRange[]>()
    const nowMs = this.#dispatcher.nowMs()
    let admitted: Member | undefined
    for (let hasNext = request.next(); hasNext;) {
      const member = this.#members.get(request.member)
      // Settlements come in runs of one member, so the rights are judged once for each run.
      if (member !== admitted) admitted = member?.isAdmitted() ? member : undefined
      const delivery =
        admitted && this.#dispatcher.rosterOf(admitted.groupId).led.get(request.partition)
      const from = results.length
      hasNext = settleAlike(request, delivery, member, nowMs, results)
      if (delivery === undefined) continue
      const ranges = places.get(delivery) ?? []
      if (ranges.length === 0) places.set(delivery, ranges)
      ranges.push({ from, to: results.length })
    }
    return places
  }

  acknowledge({ topicId, partition }: ShardId, ack: TransactionAck): SettlementResult {
    const member = this.#members.get(ack.member)
    if (!member?.isAdmitted()) return 'lost'
    const roster = this.#dispatcher.rosterOf(member.groupId)
    const delivery = [partition, replayPartition]
      .map((each) => roster.led.get(each))
      .find((each) => each?.shard.topicId === topicId)
    if (delivery === undefined) return 'lost'
    const result = delivery.acknowledgeOnce(member, { ...ack, partition, kind: 'ack' })
    delivery.wake()
    roster.wake()
    return result
  }

  /** Answers the `take` requests whose wait is over. Returns false if the session has expired. */
  tick(nowMs: number, awakeMs: number): boolean {
    this.#isOverRate = false
    this.#takes.endUntil(nowMs)
    return awakeMs < this.#endMs
  }

  end(): void {
    this.#unwatch?.()
    this.#takes.abandon()
    for (const member of this.#members.values()) {
      if (this.connected && member.wasAdmitted) {
        const { process, caller, reports } = this
        invariant(caller !== undefined && reports !== undefined, 'members join by a renewal')
        const silent = { process, caller, sinceMs: reports.heardMs }
        this.#dispatcher.rosterOf(member.groupId).silent = silent
      }
      this.#remove(member, this.id)
    }
  }

  #check(caller: Caller): void {
    if (caller !== this.#caller) throw otherConnection()
  }

  #credit({ sequence, credits }: SessionHead): void {
    for (const credit of credits) {
      const member = this.#members.get(credit.member)
      if (member === undefined || sequence < member.creditSequence) continue
      member.credit = credit
      member.creditSequence = sequence
    }
  }

  #wake(): void {
    for (const { groupId } of this.#members.values()) this.#dispatcher.rosterOf(groupId).wake()
  }
}

interface ResultRange {
  readonly from: number
  readonly to: number
}

/**
 * Applies the request's current settlement, and those after it that have the same member and partition. Returns whether
 * the request stands at a further settlement.
 */
function settleAlike(
  request: SettleRequestReader,
  delivery: GroupDelivery | undefined,
  member: Member | undefined,
  nowMs: number,
  results: SettlementResult[],
): boolean {
  const { member: number, partition } = request
  while (request.member === number && request.partition === partition) {
    results.push(delivery && member ? delivery.settle(member, request, nowMs) : 'lost')
    if (!request.next()) return false
  }
  return true
}

/** Returns, for each consumer name, the lowest revision of the group's settings among that consumer's members. */
function lowestRevisions(members: readonly SessionMember[]): ReadonlyMap<string, number> {
  const lowest = new Map<string, number>()
  for (const { name, revision } of members) {
    lowest.set(name, Math.min(revision, lowest.get(name) ?? revision))
  }
  return lowest
}

export function otherConnection(): QuorateError {
  return new QuorateError('QUORATE_CONNECTION_FAILED', 'the session belongs to another connection')
}
