// Flow control for consumers: decides each member's credit, which is how many records and bytes its node may
// deliver. A consumer has one member for each node and topic. Members that have received records recently share
// the consumer's free capacity, and take turns if it is too small for all. Idle members normally keep a small
// credit, so that their nodes can deliver a new record without waiting for a credit update.

import { groupLimits } from './group-limits.ts'
import type { TopicMember } from './lease.ts'

export interface CreditDemand {
  /** How many records the consumer wants in addition to those it has. */
  readonly room: number
  /** How many prefetched records are allowed to wait for a free handler. */
  readonly ahead: number
  /** How many records of one key the consumer accepts at a time. */
  readonly run: number
  /** The credit, in records, of a member that has received nothing recently. */
  readonly standing: number
}

/**
 * How long a member may receive nothing on its credit before it loses its share of the consumer's capacity.
 * `turnMs` is the initial limit when the capacity is too small for all members, so that they must take turns.
 * `lingerMs` applies otherwise.
 */
const turnMs = 10
const lingerMs = 1_000
/**
 * The minimum credit of an active member, unless the members must take turns. It covers one record to handle
 * and one to follow, so that a hot key does not wait for a round trip after each record.
 */
const leastRecords = 2

export class CreditPlan {
  readonly #members: ReadonlySet<TopicMember>
  readonly #budget: ByteBudget
  /**
   * The members that have received records recently. The value is when the member was offered credit that it
   * has not used yet, or undefined if there is no such offer.
   */
  readonly #sources = new Map<TopicMember, number | undefined>()
  /**
   * The members outside `#sources` whose credit may need an update, because they are new or
   * have records in flight.
   */
  readonly #watched = new Set<TopicMember>()
  /**
   * How many members have received nothing on their credit since the last record arrived. The higher this is,
   * the more members get credit simultaneously, so that a node that has records is found sooner.
   */
  #misses = 0
  /**
   * The member whose node has asked this consumer to concentrate on one key that has a long backlog. While it
   * is set, the consumer's other members for the same topic get no credit.
   */
  #dedicated: TopicMember | undefined
  /** The member that received the last record. It is cleared whenever `#sources` may change in another way. */
  #latest: TopicMember | undefined
  #standing = 0
  #baseBytes = 0

  constructor(members: ReadonlySet<TopicMember>, budget: ByteBudget) {
    this.#members = members
    this.#budget = budget
  }

  get isAtRest(): boolean {
    return (
      this.#sources.size === 0 &&
      this.#dedicated === undefined &&
      this.#baseBytes === this.#budget.baseBytes
    )
  }

  add(member: TopicMember): void {
    this.#budget.members += 1
    this.#watched.add(member)
  }

  remove(member: TopicMember): void {
    this.#latest = undefined
    this.#budget.members -= 1
    this.#budget.release(member)
    if (member === this.#dedicated) this.#dedicate(undefined)
    this.#sources.delete(member)
    this.#watched.delete(member)
  }

  delivered(member: TopicMember, isDedicated = false): void {
    if (isDedicated && this.#dedicated === undefined) this.#dedicate(member)
    else if (!isDedicated && this.#dedicated === member) this.#dedicate(undefined)
    if (member === this.#latest) return
    this.#latest = member
    if (this.#standsBack(member)) this.#watched.add(member)
    else this.#sources.set(member, undefined)
    this.#misses = 0
  }

  #dedicate(to: TopicMember | undefined): void {
    this.#dedicated = to
    this.#latest = undefined
    for (const member of this.#members) {
      this.#watched.add(member)
      if (this.#standsBack(member)) this.#sources.delete(member)
    }
  }

  #standsBack(member: TopicMember): boolean {
    return member !== this.#dedicated && member.joined.topicId === this.#dedicated?.joined.topicId
  }

  /** Updates the credit of the members. Returns the time at which to plan again if nothing else happens. */
  plan(demand: CreditDemand, nowMs: number): number {
    this.#latest = undefined
    if (this.#dedicated?.inFlight === 0 && this.#dedicated.unanswered === 0)
      this.#dedicate(undefined)
    const takesTurns = demand.ahead < this.#sources.size
    for (const [member, offeredMs] of this.#sources) {
      if (nowMs - (offeredMs ?? nowMs) < (takesTurns ? offerTimeoutMs(member) : lingerMs)) continue
      this.#sources.delete(member)
      this.#watched.add(member)
      this.#misses += 1
    }
    this.#offerStanding(demand)
    if (takesTurns) return this.#offerInTurn(demand, nowMs)
    const share = Math.ceil(demand.room / this.#sources.size)
    for (const member of this.#sources.keys()) {
      this.#offer(member, Math.max(share, leastRecords - member.inFlight), demand, nowMs)
    }
    return Number.POSITIVE_INFINITY
  }

  #offerStanding({ room, ahead, run, standing: most }: CreditDemand): void {
    const standing = ahead > 0 ? most : Math.min(most, room)
    const { baseBytes } = this.#budget
    const isSame = standing === this.#standing && baseBytes === this.#baseBytes
    this.#standing = standing
    this.#baseBytes = baseBytes
    for (const member of isSame ? this.#watched : this.#members) {
      if (member.inFlight === 0) this.#watched.delete(member)
      if (this.#sources.has(member)) continue
      const standsBack = this.#standsBack(member)
      member.offer(
        standsBack ? 0 : standing,
        this.#budget.grant(member, false),
        run,
        standsBack || ahead === 0,
      )
    }
  }

  #offerInTurn(demand: CreditDemand, nowMs: number): number {
    const sources = [...this.#sources.keys()].sort((one, other) => one.served - other.served)
    let left = demand.room === 0 ? 0 : Math.max(demand.room, Math.min(this.#misses, sources.length))
    let dueMs = Number.POSITIVE_INFINITY
    for (const [position, member] of sources.entries()) {
      const share = Math.ceil(left / (sources.length - position))
      left -= share
      this.#offer(member, share, demand, nowMs)
      if (share === 0 || sources.length === 1) continue
      dueMs = Math.min(dueMs, this.#sources.get(member)! + offerTimeoutMs(member))
    }
    return dueMs
  }

  #offer(member: TopicMember, records: number, { run, ahead }: CreditDemand, nowMs: number): void {
    this.#sources.set(member, records === 0 ? undefined : (this.#sources.get(member) ?? nowMs))
    member.offer(records, this.#budget.grant(member, true), run, ahead === 0)
  }
}

/**
 * Returns how long a member may leave its credit unused before the credit passes to other members. The time
 * doubles whenever the member's records are given back because no handler is free, so that records from slow
 * nodes are eventually handled too.
 */
function offerTimeoutMs({ session, returns }: TopicMember): number {
  return Math.min(turnMs * 2 ** returns + session.roundTripMs, lingerMs)
}

const { aheadMs, aheadRecords } = groupLimits
const rememberedCalls = 16
const rememberedMs = 4 * aheadMs

/**
 * Measures a consumer's recent speed, which decides how much it may prefetch. It uses the lower of two
 * estimates: the measured throughput, and the number of records handled concurrently divided by the duration of
 * a call. The second alone would be too high for CPU-bound handlers, which do not really run in parallel.
 */
export class Tempo {
  /** How many records the consumer's handlers can work on concurrently. */
  readonly #places: number
  #calls = 0
  #callMs = 0
  #records = 0
  #busyMs = 0
  #finishedMs = Number.NEGATIVE_INFINITY
  #busySinceMs: number | undefined
  /** Whether prefetched records were given back before they could start, and no handler call has ended since. */
  #isStalled = false

  constructor(places: number) {
    this.#places = places
  }

  /** How many records the consumer can expect to start within `aheadMs` while all its handlers are busy. */
  get ahead(): number {
    if (this.#isStalled || this.#calls === 0) return 0
    const byCalls = (aheadMs * this.#places) / this.#callMs
    const byRecords = (aheadMs * this.#records) / Math.max(this.#busyMs, aheadMs / 4)
    return Math.floor(Math.min(byCalls, byRecords, Math.max(aheadRecords, this.#places)))
  }

  /** How many calls one handler finishes within `aheadMs`. */
  get callsAhead(): number {
    return Math.min(this.ahead, Math.floor(aheadMs / this.#callMs))
  }

  /** Whether the consumer is known to be too slow to prefetch anything. */
  get isSlow(): boolean {
    return this.#isStalled || (this.#calls > 0 && this.ahead === 0)
  }

  /** Notes whether the consumer is busy (has records to work on) at `nowMs`. Throughput counts only busy time. */
  busy(isBusy: boolean, nowMs: number): void {
    this.#busyMs += nowMs - (this.#busySinceMs ?? nowMs)
    this.#busySinceMs = isBusy ? nowMs : undefined
  }

  finished(records: number, startedMs: number, nowMs: number): void {
    const callMs = nowMs - startedMs
    this.#finishedMs = nowMs
    this.#isStalled = false
    this.#calls = Math.min(this.#calls + 1, rememberedCalls)
    this.#callMs = Math.max(this.#callMs + (callMs - this.#callMs) / this.#calls, 0.001)
    this.#records += records
    const excess = Math.max(this.#busyMs / rememberedMs, this.#records / (16 * aheadRecords), 1)
    this.#busyMs /= excess
    this.#records /= excess
  }

  /**
   * Called when prefetched records were given back. If no handler call has ended within `aheadMs`, the
   * consumer counts as stalled and stops prefetching.
   */
  gaveBack(nowMs: number): void {
    if (nowMs - this.#finishedMs >= aheadMs) this.#isStalled = true
  }
}

const halfBytes = groupLimits.prefetchBytes / 2

interface Grantee {
  readonly bytesInFlight: number
}

/**
 * Divides the client's prefetch limit, in bytes, among all of its members. One half is shared equally, so
 * that every member can receive records at any time. The other half goes to the members that are currently
 * receiving records.
 */
export class ByteBudget {
  /** The number of members in all sessions. */
  members = 0
  readonly #extras = new Map<Grantee, number>()
  #grantedBytes = 0

  /**
   * The number of bytes that every member is allowed to prefetch. It is rounded down to a power of two, so
   * that adding a member rarely changes the credit of the others.
   */
  get baseBytes(): number {
    return halfBytes >> Math.ceil(Math.log2(Math.max(this.members, 1)))
  }

  /**
   * Returns how many bytes `grantee` may have in flight from now on. Bytes that it has already received stay
   * charged to it, even if they exceed the new limit.
   */
  grant(grantee: Grantee, wantsMore: boolean): number {
    const { baseBytes } = this
    this.release(grantee)
    const fairBytes = Math.floor(halfBytes / (this.#extras.size + 1))
    const freeBytes = Math.max(halfBytes - this.#grantedBytes, 0)
    const extraBytes = wantsMore ? Math.min(fairBytes, freeBytes) : 0
    const chargedBytes = Math.max(extraBytes, grantee.bytesInFlight - baseBytes)
    if (wantsMore || chargedBytes > 0) this.#extras.set(grantee, chargedBytes)
    this.#grantedBytes += chargedBytes
    return baseBytes + extraBytes
  }

  release(grantee: Grantee): void {
    this.#grantedBytes -= this.#extras.get(grantee) ?? 0
    this.#extras.delete(grantee)
  }
}
