// The state that the group checker keeps for one group in one partition, from a start or reset until the
// next. Each record is a plain object with everything that happened to it. The node's own compact data
// structures are avoided on purpose, so that the checker and the node cannot share a bug. group-ledger.ts
// updates this state.
import type { OrderBy, SettlementKind } from '@quorate/protocol'

export interface GroupRules {
  readonly name: string
  readonly orderBy: OrderBy
  readonly attempts: number
  /** Whether the group has a filter. It matches only records whose `marked` is true. */
  readonly filtered: boolean
}

export interface StoredRecord {
  readonly key: string | undefined
  readonly marked: boolean
  /** Set only for a dead letter in `$dlq.<group>`. It describes the original record that failed. */
  readonly copy?: {
    readonly partition: number
    readonly offset: number
    readonly attempts: number
    readonly hasDiedAgain?: boolean
  }
}

/** Identifies one delivery of one record. */
export interface LeaseName {
  readonly groupId: number
  readonly partition: number
  readonly term: number
  readonly token: number
  readonly offset: number
}

export type LeaseEnd = 'given-back' | 'failed' | 'goodbye' | 'session-ended' | 'overtaken'
/**
 * How a handler ended. The ledger changes `aborted` to `behind-a-failure` when an earlier record of the same
 * partition and batch fails. Only that earlier record is charged an attempt.
 */
export type HandlerEnd = 'returned' | 'threw' | 'aborted' | 'behind-a-failure'

export interface TrackedLease extends LeaseName {
  readonly account: GroupAccount
  readonly attempt: number
  readonly isolated: boolean
  /**
   * The previous lease in the same run. A run is a sequence of records with one key that are leased to one
   * member under one token.
   */
  readonly follows: TrackedLease | undefined
  /** The kinds of settlement, such as `ack` or `fail`, that the node has received for this lease. */
  readonly said: Set<SettlementKind>
  ended?: LeaseEnd
  /**
   * Set once the member's process has begun a newer session with the node. From then on, no handler may run
   * under this lease.
   */
  disowned?: true
  handler?: 'running' | HandlerEnd
  /** The leases that were passed to the handler in one call, including this one. It is set when the handler starts. */
  batch?: readonly TrackedLease[]
}

export interface RecordAccount {
  /**
   * How the group finished with the record, and the term of the entry that committed this. It is absent while
   * the record is open. `dead` marks a copy in the dead-letter queue that has not been replayed.
   */
  closed?: { readonly as: 'settled' | 'failed' | 'moved' | 'dead' | 'lost'; readonly term: number }
  attempts: number
  crashes: number
  notBeforeMs: number
  readonly leases: TrackedLease[]
}

export class GroupAccount {
  readonly partition: number
  /** The term of the entry that started or reset the group. */
  readonly term: number
  readonly from: number
  /**
   * `hasCuts` is set once the leader has deferred records of some key, and `isOvertaken` once retention has
   * deleted unsettled records. If both are set, the leader's lag and state counts may be estimates.
   */
  hasCuts = false
  isOvertaken = false
  readonly #rules: () => GroupRules
  readonly #stored: readonly StoredRecord[]
  readonly #records: RecordAccount[] = []

  /** `stored` holds the partition's records by offset. The caller keeps appending to it as the log grows. */
  constructor(
    start: Pick<LeaseName, 'partition' | 'term' | 'offset'>,
    stored: readonly StoredRecord[],
    rules: () => GroupRules,
  ) {
    this.partition = start.partition
    this.term = start.term
    this.from = start.offset
    this.#stored = stored
    this.#rules = rules
  }

  /**
   * Takes over the dead letters of `earlier` that have not moved yet and lie below `offset`, where a reset has moved the
   * group. This account must begin at the first of them. Its other records below `offset` count as settled.
   */
  keepDeadLetters(earlier: GroupAccount, offset: number): void {
    for (let at = this.from; at < offset; at += 1) {
      const { closed, attempts } = earlier.at(at)
      const isKept = closed?.as === 'failed'
      Object.assign(
        this.at(at),
        isKept ? { closed, attempts } : { closed: { as: 'settled', term: this.term } },
      )
    }
  }

  get rules(): GroupRules {
    return this.#rules()
  }

  has(offset: number): boolean {
    return offset >= this.from && offset < this.#stored.length
  }

  /** Returns the records from the group's start offset up to, but not including, the offset `to`. */
  records(to: number = this.#stored.length): readonly RecordAccount[] {
    if (to > this.from) this.at(to - 1)
    return this.#records.slice(0, Math.max(0, to - this.from))
  }

  at(offset: number): RecordAccount {
    while (this.#records.length <= offset - this.from) {
      this.#records.push({ attempts: 0, crashes: 0, notBeforeMs: 0, leases: [] })
    }
    return this.#records[offset - this.from]!
  }

  /** Returns the record's latest lease from the leader of `term`. */
  leaseOf(offset: number, term: number): TrackedLease | undefined {
    return this.at(offset).leases.findLast((lease) => lease.term === term)
  }

  storedAt(offset: number): StoredRecord {
    return this.#stored[offset]!
  }

  isWanted(offset: number): boolean {
    return !this.rules.filtered || this.#stored[offset]!.marked
  }

  /** Returns the key that orders the record, or undefined if the record is unordered. */
  keyOf(offset: number): string | undefined {
    const { orderBy } = this.rules
    if (orderBy === 'none') return undefined
    return orderBy === 'partition' ? '' : this.#stored[offset]!.key
  }

  /** Returns the offset of the previous record with the same key, if the group has not finished with it. */
  openBefore(offset: number): number | undefined {
    const key = this.keyOf(offset)
    for (let before = offset - 1; key !== undefined && before >= this.from; before -= 1) {
      if (this.keyOf(before) !== key || !this.isWanted(before)) continue
      return this.at(before).closed === undefined ? before : undefined
    }
    return undefined
  }

  nameOf(offset: number): string {
    return `${this.rules.name} ${this.partition}@${offset}`
  }
}
