// A `Member` represents one consumer of one topic in the session with one node. It tracks its credit (how
// much the node may deliver) and its runs (the leased records of each key), and decides whether an arriving
// record is still valid.
import type {
  Credit,
  JoinedTopic,
  MemberReport,
  QuorateError,
  RunName,
  SessionMember,
  TakenRecord,
} from '@quorate/protocol'
import type { Environment } from '../environment.ts'
import type { Lease, Run } from './lease.ts'
import type { Session } from './session.ts'

/** The methods that a member calls on the consumer that it belongs to. */
export interface MemberOwner {
  /** Traces the records that a handler sends. */
  readonly tracing: Environment['tracing']
  describe(): Omit<SessionMember, 'member' | 'topicId' | 'groupId' | 'revision'>
  report(nowMs: number): MemberReport | undefined
  /** Called when a record's failed attempt is queued to be reported to the node. */
  failed(lease: Lease): void
  /** Captures the program's current stack if `diagnostics` is enabled. */
  callStack(): (() => string) | undefined
  receive(member: Member, taken: TakenRecord, nowMs: number): void
  /** Called after the last record of a `take` reply has been passed to `receive`. */
  received(): void
  lose(run: Run, why: string): void
  /** Called when something has happened that the consumer may be waiting for. */
  wake(): void
  refused(joined: JoinedTopic, error: QuorateError): void
  /** Passes on the node's description of how other members' settings differ. `text` is undefined if all agree. */
  mismatch(member: Member, text: string | undefined): void
  /** Passes on the node's list of other nodes from which replayed dead letters may come. */
  further(member: Member, addresses: readonly string[]): void
}

export interface Terms {
  /**
   * Returns whether records that were leased in `term` are still valid, which is false if a higher Raft term
   * is known for the partition. If `term` is a new maximum, the records leased in older terms are dropped.
   */
  admit(partition: number, term: number): boolean
}

export class Member {
  readonly owner: MemberOwner
  readonly joined: JoinedTopic
  readonly session: Session
  readonly number: number
  readonly #terms: Terms
  /**
   * The member's runs (the leased records of one key), by partition and lease token. Invariant: no run is
   * empty, and each was leased in its partition's highest known term.
   */
  readonly #runs = new Map<number, Map<number, Run>>()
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

  constructor(owner: MemberOwner, joined: JoinedTopic, terms: Terms, session: Session) {
    this.owner = owner
    this.joined = joined
    this.#terms = terms
    this.session = session
    this.number = session.nextMember()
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
    const through = this.#endedThrough.get(taken.partition)
    return through === undefined || isAfter(taken, through)
  }

  runsOf(partition: number): Map<number, Run> {
    let runs = this.#runs.get(partition)
    if (runs === undefined) {
      runs = new Map()
      this.#runs.set(partition, runs)
    }
    return runs
  }

  runs(): Run[] {
    return [...this.#runs.values()].flatMap((runs) => [...runs.values()])
  }

  loseRun({ partition, term, token }: RunName): void {
    const run = this.#runs.get(partition)?.get(token)
    if (run?.first?.term === term)
      this.owner.lose(run, "the partition's leader no longer knows this lease")
  }

  loseBefore(partition: number, term: number): void {
    for (const run of this.#runs.get(partition)?.values() ?? []) {
      if (run.first!.term < term) this.owner.lose(run, 'its partition has a new leader')
    }
  }

  loseThrough(through: RunName): void {
    this.#endedThrough.set(through.partition, through)
    for (const run of this.#runs.get(through.partition)?.values() ?? []) {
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
