// What the judge of groups remembers of one group in one partition, from one start to the next: for each
// record a plain object with everything that happened to it. No bits, windows or cuts, so that it shares
// no mistake with the node. Kept by group-ledger.ts.
import type { OrderBy, SettlementKind } from '@quorate/protocol'

export interface GroupRules {
  readonly name: string
  readonly orderBy: OrderBy
  readonly attempts: number
  /** It has a filter, which lets only marked records pass. */
  readonly filtered: boolean
}

export interface StoredRecord {
  readonly key: string | undefined
  readonly marked: boolean
  /** In `$dlq.<group>`: what it says of its original. */
  readonly copy?: {
    readonly partition: number
    readonly offset: number
    readonly attempts: number
    readonly hasDiedAgain?: boolean
  }
}

/** One sending of one record. */
export interface LeaseName {
  readonly groupId: number
  readonly partition: number
  readonly term: number
  readonly token: number
  readonly offset: number
}

export type LeaseEnd = 'given-back' | 'failed' | 'goodbye' | 'session-ended' | 'overtaken'
/** `behind-a-failure`: in one batch with an earlier record of its key, which alone is charged. */
export type HandlerEnd = 'returned' | 'threw' | 'aborted' | 'behind-a-failure'

export interface Lease extends LeaseName {
  readonly account: GroupAccount
  readonly attempt: number
  readonly isolated: boolean
  /** The lease of the record before it in its run. */
  readonly follows: Lease | undefined
  /** What its member has said of it, as far as that reached the node. */
  readonly said: Set<SettlementKind>
  ended?: LeaseEnd
  /** Its process has begun another session with the node. */
  disowned?: true
  handler?: 'running' | HandlerEnd
}

export interface RecordAccount {
  /** By a committed entry of this term. `dead`: a copy that is not replayed. */
  closed?: { readonly as: 'settled' | 'failed' | 'moved' | 'dead' | 'lost'; readonly term: number }
  attempts: number
  crashes: number
  notBeforeMs: number
  readonly leases: Lease[]
}

export class GroupAccount {
  readonly partition: number
  /** Of the entry that began it. */
  readonly term: number
  readonly from: number
  /** Some key was cut, and retention took records: counts may be estimates when both are so. */
  hasCuts = false
  isOvertaken = false
  readonly #rules: () => GroupRules
  readonly #stored: readonly StoredRecord[]
  readonly #records: RecordAccount[] = []

  /** `stored`: by offset; it grows with the log. */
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

  get rules(): GroupRules {
    return this.#rules()
  }

  has(offset: number): boolean {
    return offset >= this.from && offset < this.#stored.length
  }

  /** From `from` on, up to this offset. */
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

  /** The last one that the leader of this term gave. */
  leaseOf(offset: number, term: number): Lease | undefined {
    return this.at(offset).leases.findLast((lease) => lease.term === term)
  }

  storedAt(offset: number): StoredRecord {
    return this.#stored[offset]!
  }

  isWanted(offset: number): boolean {
    return !this.rules.filtered || this.#stored[offset]!.marked
  }

  /** Undefined: it has no order. */
  keyOf(offset: number): string | undefined {
    const { orderBy } = this.rules
    if (orderBy === 'none') return undefined
    return orderBy === 'partition' ? '' : this.#stored[offset]!.key
  }

  /** The record before it in its key, if that one is still open. */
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
