// Defines the linked structure that says which records a consumer holds. A `TopicMember` has a `LeaseRun` for each
// leased key, a run has a `Lease` for each record, and a `Work` is one handler call. prefetch-buffer.ts manages their
// state. Once a record is acknowledged, failed or given back, its `Lease` also describes the settlement for the node.

import {
  type Credit,
  type JoinedTopic,
  type MemberReport,
  messageIdOf,
  originalOf,
  type PlacedRecord,
  type QuorateError,
  type RunName,
  type SessionMember,
  type Settlement,
  type SettlementKind,
  type TakenRecord,
} from '@quorate/protocol'
import type { ProcessSpan, Tracing } from '../../tracing/tracing.ts'
import { type Linked, LinkedList } from '../base/linked-list.ts'
import type { TransactionRecord } from '../transact/shares.ts'
import type { EndedRuns } from './ended-runs.ts'

export type Verdict = Pick<Settlement, 'kind' | 'afterMs' | 'error'> & {
  /**
   * The records to commit atomically with an ack. `'later'` means that `commits.supply` will provide them.
   */
  readonly records?: readonly TransactionRecord[] | 'later'
}

/** Reports whether a settlement was committed. `failure` says why the transaction of an ack was aborted. */
export type Settled = (committed: boolean, failure?: { readonly thrown: unknown }) => void

/** A run: the records of one key that are leased to a member, as a linked list in delivery order. */
export class LeaseRun implements Linked<LeaseRun> {
  readonly siblings: PartitionRuns
  readonly member: TopicMember
  /** The oldest record whose settlement has not been passed to the session yet. */
  first: Lease | undefined
  /** The first record that has not started. Invariant: no record after it has started. */
  unstarted: Lease | undefined
  last: Lease | undefined
  /** Whether the lease on this key has ended. If so, any further records that arrive for this run are ignored. */
  isEnded = false
  older: LeaseRun | undefined
  newer: LeaseRun | undefined

  constructor(member: TopicMember, siblings: PartitionRuns) {
    this.member = member
    this.siblings = siblings
  }
}

/** The runs of one member in one partition. */
export interface PartitionRuns {
  readonly all: LinkedList<LeaseRun>
  /** The runs of ordered records. An unordered record is always alone in its run, so nothing looks that run up. */
  readonly byToken: Map<number, LeaseRun>
}

/** One call of a handler. */
export interface Work extends Linked<Work> {
  readonly leases: readonly Lease[]
  /** The time from which the handler's timeout counts. */
  startedMs: number
  /** Whether the call is waiting for its store, which suspends its timeout. */
  isWaiting?: boolean
  /** The error that made the call wait for its store, if there was one. */
  storeError?: string | undefined
  /** The error with which the cluster refuses the records that the call has sent. It suspends the call's timeout. */
  refusal?: string | undefined
  /** When the abort signal of one of the call's records last fired. */
  abortedMs: number | undefined
  isOver: boolean
  /** The call's consumer span. The field exists only if tracing is on. */
  span?: ProcessSpan
  /** The step that the handler last reported, for diagnostics. */
  step?: {
    readonly label: string
    readonly sinceMs: number
    readonly stack: (() => string) | undefined
  }
}

export class Lease implements Settlement {
  readonly run: LeaseRun
  readonly taken: TakenRecord
  readonly member: number
  readonly partition: number
  readonly term: number
  readonly token: number
  readonly offset: number
  /**
   * The state `committing` means that the handler has acknowledged the record together with records to send,
   * and the transaction that commits both has not ended yet.
   */
  state: 'waiting' | 'started' | 'committing' | 'decided' | 'void' = 'waiting'
  sinceMs: number
  next: Lease | undefined
  work: Work | undefined
  abortReason: Error | undefined
  /**
   * The message object, which belongs to the code that runs the handler. That code clears it after an ack that
   * sends no records.
   */
  message: unknown
  kind: SettlementKind = 'give-back'
  abandoned: boolean | undefined
  afterMs: number | undefined
  error: string | undefined
  done: Settled | undefined

  constructor(run: LeaseRun, taken: TakenRecord, nowMs: number) {
    this.run = run
    this.taken = taken
    this.member = taken.member
    this.partition = taken.partition
    this.term = taken.term
    this.token = taken.token
    this.offset = taken.record.offset
    this.sinceMs = nowMs
  }

  get topic(): string {
    return this.run.member.joined.topic
  }

  /**
   * The record with its original topic, partition and offset, which the program sees. For a replayed record,
   * these differ from the partition and offset that are used to settle it.
   */
  get original(): PlacedRecord {
    return originalOf(this.topic, this.partition, this.taken.record)
  }

  get id(): string {
    return messageIdOf(this.original)
  }
}

export function isCommitting({ leases }: Work): boolean {
  return leases.some(({ state }) => state === 'committing')
}

const namedMax = 8

/** Lists the message ids of the given handler calls, for use in a warning. */
export function idsOf(works: Iterable<Pick<Work, 'leases'>>): string {
  const leases = [...works].flatMap((work) => work.leases)
  const named = leases
    .slice(0, namedMax)
    .map(({ id }) => id)
    .join(', ')
  return leases.length > namedMax ? `${named} and ${leases.length - namedMax} more` : named
}

/** The methods that a member calls on the consumer that it belongs to. */
export interface MemberOwner {
  /** Traces the records that a handler sends. */
  readonly tracing: Tracing | undefined
  describe(): Omit<SessionMember, 'member' | 'topicId' | 'groupId' | 'revision'>
  report(nowMs: number): MemberReport | undefined
  /** Called when a record's failed attempt is queued to be reported to the node. */
  failed(lease: Lease): void
  /** Captures the program's current stack if `diagnostics` is enabled. */
  callStack(): (() => string) | undefined
  receive(member: TopicMember, taken: TakenRecord, nowMs: number): void
  /** Called after the last record of a `take` reply has been passed to `receive`. */
  received(): void
  lose(run: LeaseRun, why: string): void
  /** Called when something has happened that the consumer may be waiting for. */
  wake(): void
  refused(joined: JoinedTopic, error: QuorateError): void
  /** Passes on the node's description of how other members' settings differ. `text` is undefined if all agree. */
  mismatch(member: TopicMember, text: string | undefined): void
  /** Passes on the node's list of other nodes from which replayed dead letters may come. */
  further(member: TopicMember, addresses: readonly string[]): void
}

export interface TermFence {
  /**
   * Returns whether records that were leased in `term` are still valid, which is false if a higher Raft term
   * is known for the partition. If `term` is a new maximum, the records leased in older terms are dropped.
   */
  admit(partition: number, term: number): boolean
}

/** What a member and its leases use of the session that carries them. */
export interface MemberSession {
  readonly id: string
  readonly address: string
  readonly isConfirmed: boolean
  readonly roundTripMs: number
  readonly countsAbandoned: boolean
  readonly endedRuns: EndedRuns
  creditChanged(member: TopicMember, isUrgent: boolean): void
  settle(lease: Lease): void
}

/**
 * One consumer of one topic in the session with one node. It tracks its credit (how much the node may deliver) and its
 * runs, and decides whether an arriving record is still valid.
 */
export class TopicMember<Session extends MemberSession = MemberSession> {
  readonly owner: MemberOwner
  readonly joined: JoinedTopic
  readonly session: Session
  readonly number: number
  readonly #terms: TermFence
  /**
   * The member's runs (the leased records of one key), by partition. Invariant: no run is
   * empty, and each was leased in its partition's highest known term.
   */
  readonly #runs = new Map<number, PartitionRuns>()
  /** For each partition, the term and token of the newest lease that the node has revoked along with all older ones. */
  readonly #endedThrough = new Map<number, RunName>()
  /** For each partition, the offset up to which records are handled one by one because their batch failed. */
  readonly singlyThrough: Map<number, number> = new Map()
  inFlight = 0
  bytesInFlight = 0
  /** The number of this member's prefetched records that have not been passed to a handler yet. */
  waiting = 0
  /**
   * `unanswered` counts the member's settlements that await a reply. `unansweredCredits` counts its credit
   * updates that were sent in a `settle` request and await a reply.
   */
  unanswered = 0
  unansweredCredits = 0
  highestToken = 0
  /**
   * Ranks the members by when a handler last started on one of their records. A higher value means more
   * recently. The least recently served member gets credit first.
   */
  served = 0
  /**
   * How many times this member's records were given back because no handler was free. It is reset when a
   * handler starts on one of its records.
   */
  returns = 0
  /**
   * The sequence number of the first `session` request that carries the member's latest state. Once that
   * request or a later one is answered, the node knows this state.
   */
  announced = 0
  credit: Credit
  /** The credit that was last sent to the node. */
  told: Credit

  constructor(
    owner: MemberOwner,
    joined: JoinedTopic,
    terms: TermFence,
    session: Session,
    number: number,
  ) {
    this.owner = owner
    this.joined = joined
    this.#terms = terms
    this.session = session
    this.number = number
    this.credit = { member: this.number, records: 0, bytes: 0, run: 1 }
    this.told = this.credit
  }

  describe(): SessionMember {
    const { topicId, groupId, revision } = this.joined
    return { member: this.number, topicId, groupId, revision, ...this.owner.describe() }
  }

  accepts(taken: TakenRecord): boolean {
    if (!this.#terms.admit(taken.partition, taken.term)) return false
    if (this.session.endedRuns.has(taken)) return false
    if (this.#endedThrough.size === 0) return true
    const through = this.#endedThrough.get(taken.partition)
    return through === undefined || isAfter(taken, through)
  }

  runsOf(partition: number): PartitionRuns {
    let runs = this.#runs.get(partition)
    if (runs === undefined) {
      runs = { all: new LinkedList(), byToken: new Map() }
      this.#runs.set(partition, runs)
    }
    return runs
  }

  runs(): LeaseRun[] {
    return [...this.#runs.values()].flatMap((runs) => [...runs.all])
  }

  loseRun({ partition, term, token }: RunName): void {
    const run = this.#runs.get(partition)?.byToken.get(token)
    if (run?.first?.term === term)
      this.owner.lose(run, "the partition's leader no longer knows this lease")
  }

  loseBefore(partition: number, term: number): void {
    for (const run of this.#runs.get(partition)?.all ?? []) {
      if (run.first!.term < term) this.owner.lose(run, 'its partition has a new leader')
    }
  }

  loseThrough(through: RunName): void {
    this.#endedThrough.set(through.partition, through)
    for (const run of this.#runs.get(through.partition)?.all ?? []) {
      if (isAfter(run.first!, through)) continue
      this.owner.lose(
        run,
        "its group's position was changed, or its partition's leader stepped down",
      )
    }
  }

  loseAll(why: string): void {
    for (const run of this.runs()) this.owner.lose(run, why)
    this.#endedThrough.clear()
    this.highestToken = 0
  }

  /**
   * Sets the member's credit, so that its node may deliver `more` further records. The update normally travels
   * with the next request. It is sent immediately if the old credit would stall delivery, if the byte limit has
   * halved, or if `isStrict` is set and `more` is 0 while the old credit still allows records.
   */
  offer(more: number, bytes: number, run: number, isStrict: boolean): void {
    const { told, inFlight, bytesInFlight } = this
    const records = inFlight + more
    this.credit = { member: this.number, records, bytes, run }
    if (records === told.records && bytes === told.bytes && run === told.run) return
    const isFull =
      told.records <= inFlight || (told.bytes <= bytesInFlight && bytesInFlight < bytes)
    const opens = more > 0 && isFull && (isStrict || this.waiting === 0)
    const closes = isStrict && more === 0 && told.records > inFlight
    this.session.creditChanged(this, opens || closes || bytes <= told.bytes / 2)
  }
}

function isAfter(run: RunName, other: RunName): boolean {
  return run.term > other.term || (run.term === other.term && run.token > other.token)
}
