// The members of a group as one node sees them. A member is one consumer of one group and topic. It has the
// credit that its client has granted, and records in flight from all partitions that this node leads.
// Sessions and plain consumers create members, and the group's roster lists them.

import {
  type Credit,
  type DeliveryFields,
  type LoopReport,
  type MemberReport,
  murmur2,
  type QuorateError,
  type RunName,
  type SessionMember,
  type WalkedBatch,
} from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import type { HotKey } from './hot-key.ts'
import type { LargeRecord } from './large-records.ts'
import type { Leases, Run } from './leases.ts'

/** What a session last reported about its process and its consumers. */
export interface Reports {
  readonly heardMs: number
  readonly loop: LoopReport | undefined
  readonly byName: ReadonlyMap<string, MemberReport>
}

/** The destination of a member's records: a session, or a plain consumer's request. */
export interface Recipient {
  /** The name of the client process. Undefined for a plain client, which has no session and owns no partition. */
  readonly process: string | undefined
  readonly reports?: Reports | undefined
  readonly connected: boolean
  /** The monotonic time of the last request for records. */
  readonly askedMs: number
  /** True while a request is waiting for records. */
  readonly asks: boolean
  /** Returns whether the client may consume as the group with this id at the moment. */
  admits(groupId: number): boolean
  /** Returns whether an open request can take a record of this size. If not, `asks` is false afterwards. */
  makeRoom(byteLength: number): boolean
  /** False if the client cannot receive a record of more than `maxLetterBatchBytes`. */
  readonly takesLarge: boolean
  /** Tells the client that the member's group waits for a large record, which the client cannot receive. */
  refuseLarge(record: LargeRecord, member: Member): void
  deliver(leases: Leases, fields: DeliveryFields, records: WalkedBatch, offset: number): void
  runsEnded(through: RunName): void
}

const encoder = new TextEncoder()

export class Member {
  readonly recipient: Recipient
  readonly number: number
  readonly groupId: number
  readonly hash: number
  /**
   * The revision of the group's settings when the consumer joined. With a pattern, this is the lowest among
   * its topics.
   */
  readonly joinedRevision: number
  /** The member's description of itself in the latest session request. */
  told: SessionMember
  credit: Omit<Credit, 'member'> = { records: 0, bytes: 0, run: 1 }
  /** The sequence number of the request that granted `credit`. */
  creditSequence = 0
  /**
   * Until this time the member gets no new records, so that it becomes idle for a record that must be handled
   * alone.
   */
  reservedUntilMs = 0
  /** The hot key to which this member's only handler was last dedicated. */
  hotKey: HotKey | undefined
  /** The error with which the next reply to the member's session ends its consumer. */
  refusal: QuorateError | undefined
  #inFlight = 0
  #bytesInFlight = 0
  #isolated = false
  #wasAdmitted = false

  constructor(recipient: Recipient, told: SessionMember, joinedRevision: number = told.revision) {
    this.joinedRevision = joinedRevision
    this.recipient = recipient
    this.told = told
    this.number = told.member
    this.groupId = told.groupId
    this.hash = murmur2(encoder.encode(told.name))
  }

  get inFlight(): number {
    return this.#inFlight
  }

  /**
   * Returns whether the member's client may consume as its group. That is unknown, and so false, until this node's
   * metadata has the group. A member that is not admitted is not listed, gets no records and settles none.
   */
  isAdmitted(): boolean {
    const isAdmitted = this.recipient.admits(this.groupId)
    this.#wasAdmitted ||= isAdmitted
    return isAdmitted
  }

  get wasAdmitted(): boolean {
    return this.#wasAdmitted || this.isAdmitted()
  }

  get asks(): boolean {
    const { records, bytes } = this.credit
    if (this.#inFlight >= records || this.#isolated || this.told.paused === true) return false
    return (this.#inFlight === 0 || this.#bytesInFlight < bytes) && this.recipient.asks
  }

  attendee(presence: Attendee['presence']): Attendee {
    const { settingsId, revision } = this.told
    return {
      settingsId,
      revision: settingsId === undefined ? this.joinedRevision : revision,
      presence,
    }
  }

  get isDedicated(): boolean {
    if (this.hotKey !== undefined && this.hotKey.run?.member !== this) this.hotKey = undefined
    return this.hotKey !== undefined
  }

  /**
   * Returns whether the member can take another record. With `run`, that is a record of the key that it already
   * leases, and otherwise one of a new key.
   */
  hasRoom(nowMs: number, run?: Run): boolean {
    const hotKey = this.isDedicated ? this.hotKey : undefined
    if (hotKey !== undefined && hotKey.run !== run) return false
    return this.asks && nowMs >= this.reservedUntilMs
  }

  /**
   * Returns whether the member takes part in delivery. A member is excluded while this node's group settings
   * are older than its own, because an older filter could drop records that the member wants.
   */
  isPresent(group: GroupRecord, nowMs: number): boolean {
    const { told, recipient } = this
    if (told.revision > group.revision || told.orderBy !== group.orderBy) return false
    if (told.paused === true || !recipient.connected || !this.isAdmitted()) return false
    return this.#inFlight > 0 || nowMs - recipient.askedMs < limits.absentMs
  }

  took(byteLength: number): void {
    this.#inFlight += 1
    this.#bytesInFlight += byteLength
  }

  gave(byteLength: number): void {
    this.#inFlight -= 1
    this.#bytesInFlight -= byteLength
    this.#isolated = false
  }

  /** Stops deliveries to the member until it has settled or given back the record that it was just given. */
  isolate(): void {
    this.#isolated = true
    this.reservedUntilMs = 0
  }
}

/**
 * How long a member is kept free for a record that must be handled alone. Each dispatcher tick renews the
 * reservation, and this is longer than two tick intervals.
 */
const reservedMs = 600
const [rangeRecordsMax, rangesPerHandler] = [64, 2]

/** The members that can be given records in one round of delivery. roster.ts creates the list for hand-out.ts. */
export class Takers {
  readonly nowMs: number
  /** With `orderBy: 'partition'`, the member that should get the partition, whether or not it has room. */
  readonly owner: Member | undefined
  readonly withRoom: Member[]
  /** The total concurrency of the members, including those without room. */
  readonly handlers: number
  readonly #members: readonly Member[]

  constructor(members: readonly Member[], nowMs: number, owner?: Member) {
    this.nowMs = nowMs
    this.owner = owner
    this.#members = members
    this.handlers = members.reduce((sum, { told }) => sum + told.concurrency, 0)
    this.withRoom = members.filter((member) => member.hasRoom(nowMs))
  }

  /**
   * Returns how many consecutive unordered records a member may get at once, if `backlog` records are waiting. The
   * number is the same for all members, so that their shares stay equal. It is no more than any of them accepts of
   * one key, and leaves several ranges for every handler.
   */
  rangeRecords(backlog: number): number {
    let records = Math.min(
      rangeRecordsMax,
      Math.floor(backlog / (rangesPerHandler * this.handlers)),
    )
    for (const { credit } of this.withRoom) records = Math.min(records, credit.run)
    return records
  }

  /** Returns the members with room that can receive the large record. If no member can, all of them get an error. */
  forLarge(record: LargeRecord): Member[] {
    const takesLarge = ({ recipient }: Member): boolean => recipient.takesLarge
    if (!this.#members.some(takesLarge))
      for (const member of this.withRoom) member.recipient.refuseLarge(record, member)
    return this.withRoom.filter(takesLarge)
  }

  /** Removes the member from `withRoom` if it has no room left. Call it after each delivery. */
  check(member: Member): void {
    if (member.hasRoom(this.nowMs)) return
    const at = this.withRoom.indexOf(member)
    if (at !== -1) this.withRoom.splice(at, 1)
  }

  /**
   * Returns an idle member for a record that must be handled alone. If there is none, it stops deliveries to
   * the least busy member, so that one becomes idle.
   */
  emptyOrReserve(large?: LargeRecord): Member | undefined {
    if (large !== undefined) this.forLarge(large)
    const able = this.#members.filter(({ recipient }) => !large || recipient.takesLarge)
    const empty = able.filter((member) => member.inFlight === 0 && member.asks)
    // Prefer a member that is not handling records from other nodes either, because it would have to finish
    // those first.
    if (empty.length > 0) return empty.find(({ told }) => told.working === 0) ?? empty[0]
    let least: Member | undefined
    for (const member of able) {
      if (member.credit.records === 0) continue
      if (least === undefined || member.inFlight < least.inFlight) least = member
    }
    if (least === undefined) return undefined
    least.reservedUntilMs = this.nowMs + reservedMs
    this.check(least)
    return undefined
  }
}

/** Which group settings a member uses, and whether it is still present at this node. */
export interface Attendee {
  /** The id of the settings that the member uses, or undefined if its client does not send one. */
  readonly settingsId: number | undefined
  /** The revision of the group that the member joined with. */
  readonly revision: number
  /** `closed` means that the member left cleanly, and `lost` that its session ended before it did. */
  readonly presence: 'present' | 'closed' | 'lost'
}

interface Departure extends Attendee {
  readonly atMs: number
}

const departuresPerGroupMax = 32

/**
 * The members that have recently left a group at this node. A member that left cleanly is certainly gone,
 * while one whose session ended may still come back. Request handlers read this to tell which settings are
 * still in use.
 */
export class Departures {
  /** The departures by group id. Invariant: groups are ordered by latest departure, and no list is empty. */
  readonly #byGroup = new Map<number, readonly Departure[]>()

  add(groupId: number, left: Attendee, nowMs: number): void {
    const isOther = ({ settingsId, revision, presence }: Attendee): boolean =>
      settingsId !== left.settingsId || revision !== left.revision || presence !== left.presence
    const others = this.of(groupId, nowMs).filter(isOther)
    this.#byGroup.delete(groupId)
    this.#byGroup.set(groupId, [
      ...others.slice(1 - departuresPerGroupMax),
      { ...left, atMs: nowMs },
    ])
    for (const oldest of this.#byGroup.keys()) {
      if (this.of(oldest, nowMs).length > 0) break
      this.#byGroup.delete(oldest)
    }
  }

  of(groupId: number, nowMs: number): Departure[] {
    const all = this.#byGroup.get(groupId) ?? []
    return all.filter(({ atMs }) => nowMs - atMs < limits.settingsGraceMs)
  }
}
