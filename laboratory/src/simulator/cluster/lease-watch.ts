// Reads the traffic between group members and one process of a node, and tells the group ledger which leases
// begin and why they may end. group-witness.ts creates these watchers.

import type { Caller } from '@quorate/node/api/caller'
import type { WireRequest } from '@quorate/node/doors/nats/wire'
import type { NodeContext } from '@quorate/node/handlers/common/context'
import { limits } from '@quorate/node/limits/limits'
import {
  ackSubject,
  decodeSettleReply,
  decodeTakeReply,
  decodeTakeRequest,
  joinChunks,
  nextHeaders,
  type SessionRequest,
  type SettlementKind,
  SettleRequestReader,
} from '@quorate/protocol'
import type { LeaseName, TrackedLease } from '../checkers/group-account.ts'
import type { GroupLedger } from '../checkers/group-ledger.ts'

export interface WatchedNode {
  readonly ledger: GroupLedger
  hasSession(session: string): boolean
  /** Returns the node's wall-clock time, or undefined if the fault plan disturbs clocks. */
  wallMs(): number | undefined
  trace(event: string, fields: object): void
}

interface Session {
  /** The session's sequence number. Later sessions have higher numbers. */
  readonly number: number
  readonly process: string
  sequence: number
  caller: Caller
  /** The group id of each member. */
  readonly groupIds: Map<number, number>
  readonly sent: {
    readonly lease: TrackedLease
    readonly member: number
    readonly answer: number
  }[]
}

/** Receives the reply to a request, unless the reply is an error. */
export type Answered = (payload: Uint8Array, headers?: Readonly<Record<string, string>>) => void

const decoder = new TextDecoder()

/**
 * Watches members that use sessions. It derives the leases from the requests themselves, and asks
 * the node only whether a session still exists.
 */
export class SessionWatch {
  readonly #node: WatchedNode
  readonly #living = new Map<string, Session>()
  /** For each client process, its newest session that has asked for records. */
  readonly #taking = new Map<string, Session>()
  #requests = 0

  constructor(node: WatchedNode) {
    this.#node = node
  }

  asked({ verb, payload, caller }: WireRequest): Answered | undefined {
    if (verb === 'settle') return this.#settle(new SettleRequestReader(payload))
    if (verb === 'take') {
      const session = this.#living.get(decodeTakeRequest(payload).session)
      return session && this.#take(session)
    }
    if (verb !== 'session') return undefined
    const request = JSON.parse(decoder.decode(joinChunks(payload))) as SessionRequest
    return () => this.#renewed(request, caller)
  }

  /** Ends the leases of sessions that are gone. Call it before any check that depends on them. */
  findEnded(): void {
    for (const [id, { sent }] of this.#living) {
      if (this.#node.hasSession(id)) continue
      this.#living.delete(id)
      for (const { lease } of sent) lease.ended ??= 'session-ended'
    }
  }

  #renewed(request: SessionRequest, caller: Caller): void {
    const { session: id, process, sequence, received, members } = request
    this.#requests += 1
    const fresh = { process, sequence: -1, caller, groupIds: new Map(), sent: [] }
    const session: Session = this.#living.get(id) ?? { ...fresh, number: this.#requests }
    this.#living.set(id, session)
    this.#node.trace('session', { ...request, members: members.map(({ member }) => member) })
    if (sequence <= session.sequence) return
    for (const { member, groupId } of members) session.groupIds.set(member, groupId)
    for (const { lease, member, answer } of session.sent) {
      if (caller !== session.caller && answer > received) lease.ended ??= 'given-back'
      if (!members.some((each) => each.member === member)) lease.ended ??= 'goodbye'
    }
    Object.assign(session, { sequence, caller })
  }

  #take(session: Session): Answered {
    const { ledger } = this.#node
    const before = this.#taking.get(session.process)
    if (session.number > (before?.number ?? 0)) {
      this.#taking.set(session.process, session)
      for (const { lease } of before?.sent ?? []) ledger.disowned(lease)
    }
    return (payload) => {
      const { answer, records } = decodeTakeReply(payload)
      for (const { member, partition, term, token, attempt, isolated, record } of records) {
        const groupId = session.groupIds.get(member)!
        const name = { groupId, partition, term, token, offset: record.offset }
        this.#node.trace('take', { to: session.process, answer, ...name, attempt, isolated })
        const lease = ledger.sent({ ...name, attempt, isolated }, this.#node.wallMs())
        if (lease !== undefined) session.sent.push({ lease, member, answer })
      }
    }
  }

  #settle(request: SettleRequestReader): Answered {
    const { ledger } = this.#node
    const session = this.#living.get(request.head.session)
    const all: (readonly [TrackedLease | undefined, SettlementKind])[] = []
    while (request.next()) {
      const { member, partition, term, token, offset, kind } = request
      const name = { groupId: session?.groupIds.get(member) ?? 0, partition, term, token, offset }
      const lease = ledger.leaseOf(name)
      this.#node.trace('settle', { kind, ...name })
      if (lease !== undefined) ledger.said(lease, kind)
      // A record is abandoned if the member left its `for await` loop without settling it. The node may count
      // that as a failed attempt.
      if (lease !== undefined && request.abandoned) ledger.said(lease, 'fail')
      all.push([lease, kind])
    }
    return (payload) => {
      const { results } = decodeSettleReply(payload)
      for (const [at, [lease, kind]] of all.entries()) {
        if (lease !== undefined && results[at] === 'done') ledger.confirmed(lease, kind)
      }
    }
  }
}

export const plainWords = { ack: '+ACK', fail: '-NAK', terminal: '+TERM' } as const

type Headers = Readonly<Record<string, string>>

const kinds = new Map<string, string>(
  Object.entries(plainWords).map(([kind, word]) => [word, kind]),
)

/** Parses the lease from the headers of a reply to `next`. The reply must contain a record. */
export function plainLeaseName(headers: Headers): LeaseName {
  const numbers = headers[nextHeaders.ack]!.split('.').at(-1)!.split('-').map(Number)
  const [groupId = 0, partition = 0, term = 0, token = 0, offset = 0] = numbers
  return { groupId, partition, term, token, offset }
}

/** Watches plain NATS consumers. */
export class PlainWatch {
  readonly #node: WatchedNode
  readonly #context: NodeContext
  /** The leases, by the subject on which they are acknowledged. */
  readonly #leases = new Map<string, TrackedLease>()
  /** The time at which each lease may expire, with the earliest first. */
  readonly #ends = new Map<TrackedLease, number>()

  constructor(node: WatchedNode, context: NodeContext) {
    this.#node = node
    this.#context = context
  }

  asked({ verb, subject, payload }: WireRequest): Answered | undefined {
    if (verb === 'next') return (_payload, headers = {}) => this.#sent(headers)
    const lease = this.#leases.get(subject)
    if (lease === undefined) return undefined
    const word = decoder.decode(joinChunks(payload))
    // A payload that is not in `kinds` is itself the settlement kind. For example, a node that fetched one
    // record too many returns it with `give-back`.
    const kind = (kinds.get(word) ?? word) as SettlementKind
    this.#node.trace('ack', { kind, subject })
    this.#node.ledger.said(lease, kind)
    return () => this.#node.ledger.confirmed(lease, kind)
  }

  findEnded(): void {
    for (const [lease, endMs] of this.#ends) {
      if (endMs > this.#context.host.monotonicMs()) return
      this.#ends.delete(lease)
      lease.ended ??= 'session-ended'
    }
  }

  #sent(headers: Headers): void {
    const subject = headers[nextHeaders.ack]
    if (subject?.startsWith(ackSubject(this.#context.cluster.self, '')) !== true) return
    const sending = { ...plainLeaseName(headers), attempt: Number(headers[nextHeaders.attempt]) }
    this.#node.trace('next', sending)
    // Each `next` request acts as a separate member with one record, so the record is always handled in isolation.
    const lease = this.#node.ledger.sent({ ...sending, isolated: true }, this.#node.wallMs())
    if (lease === undefined) return
    this.#leases.set(subject, lease)
    this.#ends.set(lease, this.#context.host.monotonicMs() + limits.plainLeaseMs)
  }
}
