// The session between a client and one node, shared by all of the client's consumers. It announces its members,
// keeps `take` requests open, passes records to them and sends settlements. A session outlives its
// connection for a short time. If it expires, all records from that node are dropped and a new session starts
// under another id.
import {
  apiSubject,
  type Chunks,
  decodeSettleReply,
  decodeTakeReply,
  encodeTakeRequest,
  isErrorCode,
  joinChunks,
  QuorateError,
  type SessionHead,
  type SessionReply,
  type SessionRequest,
  type SettleReply,
  type TakeReply,
} from '@quorate/protocol'
import { encodeSettleRanges, matches, s } from '@quorate/protocol/private'
import { payloadChunks } from '../../transport/link.ts'
import { Alarm } from '../base/alarm.ts'
import { RetryBackoff } from '../base/backoff.ts'
import type { Connections } from '../cluster/connections.ts'
import { errorOfReply, jsonBytes, parseJson } from '../cluster/reply.ts'
import { EndedRuns } from './ended-runs.ts'
import { groupLimits } from './group-limits.ts'
import type { Lease, MemberOwner, MemberSession, TopicMember } from './lease.ts'
import { withinBudget } from './self-report.ts'
import { Settlements } from './settlements.ts'
import { randomName, type SharedParts } from './shared-parts.ts'

const never = Number.POSITIVE_INFINITY

export class NodeSession implements MemberSession {
  readonly address: string
  readonly endedRuns: EndedRuns = new EndedRuns()
  roundTripMs = 0
  /**
   * Whether the node understands the flag `abandoned`, which marks a message that was still unsettled when
   * the program left its `for await` loop.
   */
  countsAbandoned = false
  /** Set while the node is not serving this session: since when, why, and whether the user was warned. */
  trouble: { readonly sinceMs: number; why: string; isTold: boolean } | undefined
  readonly #parts: SharedParts
  readonly #line: SessionLine
  readonly #settlements = new Settlements(this.endedRuns)
  readonly #alarm: Alarm
  readonly #backoff: RetryBackoff
  readonly #members = new Map<number, TopicMember>()
  /** The members that have joined, left or changed, and whose change the node has not confirmed yet. */
  readonly #announced = new Set<TopicMember>()
  /** Members whose current credit has not been sent to the node. */
  readonly #credits = new Set<TopicMember>()
  #isCreditUrgent = false
  #id: string
  #lastMember = 0
  #sequence = 0
  #received = 0
  /** Whether a `session` request was answered on the current connection. */
  #isBound = false
  /**
   * Set while it is unclear whether the node still has this session. No `take` request is sent, and arriving
   * records are given back, until the node answers a `session` request with at least this sequence number.
   */
  #doubtedFrom: number | undefined = 0
  /** When the next `session` request is due. */
  #tellMs = 0
  #notBeforeMs = 0
  /** When the session expires. Invariant: it is infinite until a `session` request has been answered. */
  #endsMs = never
  #isWoken = false

  constructor(parts: SharedParts, address: string) {
    const { host, random, limits } = parts.environment
    this.#parts = parts
    this.address = address
    this.#id = randomName(random)
    this.#line = new SessionLine(parts.connections, address)
    this.#alarm = new Alarm(host, () => this.wake())
    this.#backoff = new RetryBackoff(random, 'client/session', limits.reopenMs)
  }

  get id(): string {
    return this.#id
  }

  /** Whether the last member has left. An empty session is ending and gets no new members. */
  get isEmpty(): boolean {
    return this.#members.size === 0
  }

  get isOver(): boolean {
    return this.isEmpty && this.#announced.size === 0 && this.#line.count('settle') === 0
  }

  get isConfirmed(): boolean {
    return this.#doubtedFrom === undefined
  }

  /**
   * Whether the consumer should wait for the node to confirm that `member` has joined, changed or left. If the
   * node is failing, the consumer waits only while that node may still have the session, which is until
   * `#endsMs`.
   */
  awaits(member: TopicMember): boolean {
    return this.#announced.has(member) && (this.trouble === undefined || this.#endsMs !== never)
  }

  /** Whether the node may still deliver records to the member, or may still count records as leased to it. */
  mayCharge(member: TopicMember): boolean {
    if (this.#endsMs === never) return false
    const isOpen = !this.isConfirmed || member.told.records > member.inFlight
    return isOpen || member.unanswered + member.unansweredCredits > 0
  }

  nextMember(): number {
    this.#lastMember += 1
    return this.#lastMember
  }

  add(member: TopicMember): void {
    this.#members.set(member.number, member)
    this.announce(member)
  }

  remove(member: TopicMember): void {
    // Send pending settlements first, because the node takes back all unsettled records when a member leaves.
    while (this.#isBound && member.unanswered > 0 && this.#settlements.unsent > 0) {
      this.#sendSettlements(this.#parts.environment.host.monotonicMs())
    }
    this.#members.delete(member.number)
    this.#credits.delete(member)
    this.announce(member)
    if (this.trouble !== undefined) this.#announced.delete(member)
  }

  announce(member: TopicMember): void {
    member.announced = this.#sequence + 1
    this.#announced.add(member)
    this.#tellMs = 0
    this.wake()
  }

  creditChanged(member: TopicMember, isUrgent: boolean): void {
    this.#credits.add(member)
    this.#isCreditUrgent ||= isUrgent
    if (isUrgent) this.wake()
  }

  settle(lease: Lease): void {
    if (lease.error !== undefined) lease.run.member.owner.failed(lease)
    this.#settlements.add(lease)
    this.wake()
  }

  wake(): void {
    if (!this.#isWoken) this.#parts.flushSoon(this)
    this.#isWoken = true
  }

  beat(): void {
    this.#line.beat()
    this.wake()
  }

  /**
   * Called when the node may have ended the session. Asks the node to confirm the session, or starts a new
   * session if this one has expired.
   */
  doubt(nowMs: number): void {
    if (nowMs >= this.#endsMs) this.#beginAgain()
    else this.#askAgain()
  }

  connectionLost(why: string, nowMs: number): void {
    if (this.#endsMs !== never)
      this.#endsMs = Math.min(this.#endsMs, nowMs + groupLimits.reconnectMs)
    this.#unbind()
    this.#troubled(why, nowMs)
  }

  /** Sends the requests that are due. */
  flush(nowMs: number): void {
    const { connections } = this.#parts
    if (nowMs >= this.#endsMs) this.#beginAgain()
    this.#isWoken = false
    this.#alarm.at(this.#endsMs)
    if (!connections.isOpen(this.address)) {
      if (this.isEmpty) this.#forgetLeavers()
      else connections.keep(this.address)
    } else if (nowMs < this.#notBeforeMs) this.#alarm.at(this.#notBeforeMs)
    else {
      if (nowMs >= this.#tellMs) this.#sendSession(nowMs)
      if (!this.#isBound || this.isEmpty) return
      this.#flushSettlements(nowMs)
      while (this.isConfirmed && this.#line.count('take') < groupLimits.takes) this.#sendTake()
    }
  }

  close(): void {
    this.#alarm.clear()
    this.#line.forget()
    this.#settlements.loseAll()
  }

  #sendSession(nowMs: number): void {
    this.#sequence += 1
    // This time is checked every `beatMs`. Subtract half of that, so that a slightly early timer does not
    // delay the request by a whole interval.
    this.#tellMs = nowMs + groupLimits.sessionEveryMs - groupLimits.beatMs / 2
    const owners = new Set([...this.#members.values()].map(({ owner }) => owner))
    const reports = withinBudget([...owners].flatMap((owner) => owner.report(nowMs) ?? []))
    const request: SessionRequest = {
      session: this.#id,
      sequence: this.#sequence,
      ...(this.#endsMs === never ? { begins: true } : {}),
      received: this.#received,
      process: this.#parts.environment.processName ?? 'unknown',
      members: [...this.#members.values()].map((member) => member.describe()),
      loop: this.#parts.loop.report(),
      ...(reports.length > 0 && { reports }),
    }
    this.#line.request('session', jsonBytes(request), readSessionReply, (reply) => {
      if (reply instanceof QuorateError) this.#refused(reply)
      else this.#confirmed(reply, request.sequence, nowMs)
    })
  }

  #confirmed(reply: SessionReply, sequence: number, sentMs: number): void {
    const { answers, refused, further = [], mismatches = [] } = reply
    if (!this.#isBound) this.#received = answers
    this.#isBound = true
    this.countsAbandoned = reply.countsAbandoned === true
    this.#endsMs = sentMs + groupLimits.silenceMs
    this.roundTripMs = this.#parts.environment.host.monotonicMs() - sentMs
    if (sequence >= (this.#doubtedFrom ?? never)) {
      this.#doubtedFrom = undefined
      this.trouble = undefined
      for (const member of this.#members.values()) this.creditChanged(member, true)
    }
    for (const member of this.#announced) {
      if (member.announced > sequence) continue
      this.#announced.delete(member)
      member.owner.wake()
    }
    this.wake()
    for (const { member: number, code, detail } of refused) {
      const member = this.#members.get(number)
      const error = new QuorateError(isErrorCode(code) ? code : 'QUORATE_UNSUPPORTED', detail)
      member?.owner.refused(member.joined, error)
    }
    const mismatchOf = new Map(
      mismatches.flatMap(({ detail, members }) => members.map((number) => [number, detail])),
    )
    for (const member of [...this.#members.values()]) {
      if (member.announced > sequence) continue
      member.owner.mismatch(member, mismatchOf.get(member.number))
      const nodes = further.filter(({ members }) => members.includes(member.number))
      member.owner.further(
        member,
        nodes.map(({ address }) => address),
      )
    }
  }

  /**
   * Returns the common header of a `take` or `settle` request, including pending credit updates. The request
   * must follow the `session` request that names its members, on the same connection.
   */
  #head(): SessionHead {
    const credits = [...this.#credits].map((member) => {
      member.told = member.credit
      return member.credit
    })
    this.#credits.clear()
    this.#isCreditUrgent = false
    this.#sequence += 1
    return { session: this.#id, sequence: this.#sequence, credits }
  }

  #sendTake(): void {
    const request = { ...this.#head(), received: this.#received, waitMs: groupLimits.takeWaitMs }
    const read = (bytes: Chunks): TakeReply => {
      const reply = decodeTakeReply(bytes)
      if (reply.answer === this.#received + 1) return reply
      throw new Error(`answer ${reply.answer} follows ${this.#received}`)
    }
    this.#line.request('take', encodeTakeRequest(request), read, (reply) => {
      const nowMs = this.#parts.nowMs()
      if (request.session !== this.#id) return
      if (reply instanceof QuorateError) this.#refused(reply)
      else this.#taken(reply, nowMs)
    })
  }

  #taken({ answer, ended, records }: TakeReply, nowMs: number): void {
    this.#received = answer
    this.#backoff.reset()
    for (const through of ended) this.#members.get(through.member)?.loseThrough(through)
    const owners = new Set<MemberOwner>()
    let last: TopicMember | undefined
    for (const taken of records) {
      const member = last?.number === taken.member ? last : this.#members.get(taken.member)
      if (member === undefined || !member.accepts(taken)) continue
      member.owner.receive(member, taken, nowMs)
      if (member !== last) owners.add(member.owner)
      last = member
    }
    this.endedRuns.received(answer)
    this.wake()
    for (const owner of owners) owner.received()
  }

  #flushSettlements(nowMs: number): void {
    const settlements = this.#settlements
    while (settlements.unsent > 0 || this.#isCreditUrgent) {
      if (settlements.dueMs > nowMs) {
        this.#alarm.at(settlements.dueMs)
        return
      }
      this.#sendSettlements(nowMs)
    }
  }

  #sendSettlements(nowMs: number): void {
    if (this.#tellMs === 0) this.#sendSession(nowMs)
    const ranges = this.#settlements.take(nowMs)
    const records = ranges.reduce((sum, { count }) => sum + count, 0)
    const credited = [...this.#credits]
    for (const member of credited) member.unansweredCredits += 1
    const read = (bytes: Chunks): SettleReply => {
      const reply = decodeSettleReply(joinChunks(bytes))
      if (reply.results.length === records) return reply
      throw new Error(`${reply.results.length} results for ${records} settlements`)
    }
    this.#line.request('settle', encodeSettleRanges(this.#head(), ranges), read, (reply) => {
      for (const member of credited) {
        member.unansweredCredits -= 1
        if (member.told.records <= member.inFlight) member.owner.wake()
      }
      this.wake()
      if (reply instanceof QuorateError) {
        this.#settlements.repeat(ranges)
        this.#refused(reply)
      } else this.#settlements.answered(ranges, reply)
    })
  }

  #refused(error: QuorateError): void {
    const nowMs = this.#parts.environment.host.monotonicMs()
    if (nowMs >= this.#notBeforeMs) this.#notBeforeMs = nowMs + this.#backoff.next()
    if (error.code === 'QUORATE_LEASE_LOST' && !this.isEmpty) this.#beginAgain()
    else this.#askAgain()
    this.#troubled(error.message, nowMs)
    if (error.code !== 'QUORATE_PERMISSION' && error.code !== 'QUORATE_INVALID_REQUEST') return
    for (const member of this.#members.values()) member.owner.refused(member.joined, error)
  }

  #troubled(why: string, nowMs: number): void {
    if (this.trouble === undefined) for (const member of this.#announced) member.owner.wake()
    this.trouble ??= { sinceMs: nowMs, why, isTold: false }
    this.trouble.why = why
    this.#forgetLeavers()
  }

  #forgetLeavers(): void {
    for (const member of this.#announced) {
      if (this.#members.has(member.number)) continue
      this.#announced.delete(member)
      member.owner.wake()
    }
  }

  #askAgain(): void {
    this.#doubtedFrom = this.#sequence + 1
    this.#tellMs = 0
    this.wake()
  }

  #unbind(): void {
    this.#isBound = false
    this.#line.forget()
    this.#settlements.repeatAll()
    for (const member of this.#members.values()) member.unansweredCredits = 0
    this.#askAgain()
  }

  #beginAgain(): void {
    this.#unbind()
    this.#id = randomName(this.#parts.environment.random)
    this.#received = 0
    this.#endsMs = never
    this.#settlements.loseAll()
    for (const member of this.#members.values()) {
      member.loseAll(`the session with ${this.address} has ended`)
      member.owner.wake()
    }
  }
}

type SessionVerb = keyof typeof groupLimits.answerBeats

/**
 * A timeout long enough to disable the link's own timer, which would fire spuriously after the event loop was
 * blocked.
 */
const linkTimeoutMs = 3_600_000

/**
 * Tracks the requests of one session on its current connection. If a reply is late or unreadable, it closes the
 * connection. Ignoring such a reply would be unsafe, because it may contain leased records. Timeouts count
 * calls of `beat`, not elapsed time, so that requests do not time out merely because this process's event loop
 * was blocked.
 */
class SessionLine {
  readonly #connections: Connections
  readonly #address: string
  readonly #out = new Set<{ readonly verb: SessionVerb; beats: number }>()

  constructor(connections: Connections, address: string) {
    this.#connections = connections
    this.#address = address
  }

  count(verb: SessionVerb): number {
    let count = 0
    for (const request of this.#out) if (request.verb === verb) count += 1
    return count
  }

  /**
   * Sends a request, and decodes its reply with `read`. If `read` throws, the connection is closed. `done` is
   * not called if the connection closes or `forget` was called.
   */
  request<Reply>(
    verb: SessionVerb,
    payload: Uint8Array,
    read: (bytes: Chunks) => Reply,
    done: (reply: Reply | QuorateError) => void,
  ): void {
    const request = { verb, beats: 0 }
    this.#out.add(request)
    this.#connections.request(
      this.#address,
      apiSubject(verb),
      payload,
      linkTimeoutMs,
      (failure, message) => {
        if (failure === 'closed' || !this.#out.delete(request)) return
        let reply: Reply | QuorateError
        try {
          if (message === undefined) throw new QuorateError('QUORATE_TIMEOUT', failure)
          reply = errorOfReply(message) ?? read(payloadChunks(message))
        } catch (error) {
          this.#close(`no readable answer to ${verb}: ${(error as Error).message}`)
          return
        }
        done(reply)
      },
    )
  }

  beat(): void {
    for (const request of this.#out) {
      request.beats += 1
      if (request.beats > groupLimits.answerBeats[request.verb])
        this.#close(`no answer to ${request.verb}`)
    }
  }

  forget(): void {
    this.#out.clear()
  }

  #close(why: string): void {
    this.#connections.drop(this.#address, why)
  }
}

/** Only the fields without which a session cannot continue, because an unreadable reply closes the connection. */
const usableReply = s.inline({ answers: s.count, refused: s.list(s.inline({ member: s.count })) })

function readSessionReply(bytes: Chunks): SessionReply {
  const reply = parseJson(joinChunks(bytes))
  if (matches(usableReply, reply)) return reply as SessionReply
  throw new Error('it is not a session reply')
}
