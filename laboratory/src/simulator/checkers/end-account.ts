// Tracks one group in one partition: the state of every record, and how many records have left the group for
// each reason, such as being filtered or expired. end-ledger.ts updates this account from the committed
// entries, and checks that each record leaves the group once and for a valid reason.
import type { Cut } from '@quorate/node/partition/cursors/cursor'
import type { UnhandledReason } from '@quorate/protocol'
import type { CombinedGroup } from '../plan/plan-features.ts'
import type { MemberHistory } from './member-history.ts'

/** A committed record, with what the fault plan knows about it. */
export interface LoggedRecord {
  readonly value: string
  readonly region: string
  /** The simulated time at which the record was committed. */
  readonly storedMs: number
  /** The simulated time at which the record expires, or infinity if it was sent without `ttl`. */
  readonly expiresMs: number
}

/**
 * The checker's state for one group of the fault plan. It covers all of the group's ids: a group has several
 * if it consumes several topics or was recreated.
 */
export interface PlannedGroup {
  readonly name: string
  readonly plan: CombinedGroup
  readonly members: MemberHistory
  /** The commands that the operator has sent for the group. */
  readonly asked: Set<string>
  /** Set once a reset was asked for below feature level 8, where it discards parked records and dead letters. */
  resetsMayDiscard?: true
  /** The times at which nodes delivered records to the group, in ascending order. */
  readonly deliveriesMs: number[]
}

/**
 * The state of a record in a group. `displaced` means that the cluster parked the record because it matches
 * only a recently replaced filter of the group, whose records must still be kept.
 */
export type TrackedRecordState = 'open' | 'parked' | 'displaced' | 'dead' | 'ended'

export interface RecordEntry {
  state: TrackedRecordState
  /** Whether an operator has replayed the record. If so, it must not be filtered out or expire. */
  isReplayed: boolean
  /** Whether the record was parked or a dead letter until a reset. If so, it is parked instead of filtered or expired. */
  isProtected: boolean
  /** The Raft terms of the leases under which a member has acknowledged the record. */
  readonly ackedIn: Set<number>
}

export type EndCounts = Record<UnhandledReason, number>

function noEnds(): EndCounts {
  return { filtered: 0, expired: 0, skipped: 0, lost: 0, dropped: 0, forwarded: 0, unreadable: 0 }
}

export class EndAccount {
  readonly group: PlannedGroup
  /** The partition's name, in the form `topic/partition`. */
  readonly place: string
  readonly log: readonly LoggedRecord[]
  /**
   * How many records were left unhandled, by reason. It is undefined until the group's cursor keeps such
   * counts, which it does from feature level 6 on.
   */
  counts: EndCounts | undefined
  /**
   * The most by which the cluster's counts may differ from `counts`. A cursor stores only the range and the number of a
   * key's deferred records, so the cluster must estimate how many of them lie in a part of that range.
   */
  readonly tolerance: EndCounts = noEnds()
  /** How many parked records the operator has replayed. */
  replayed = 0
  /** The lowest offset to which the group was ever reset. */
  lowestResetOffset = Infinity
  /** The first offset that the group reads. It is Infinity for a dead-letter queue. */
  #from: number
  /**
   * How many records were lost since the last reset while `counts` was still undefined. Below feature level
   * 6, the cluster counts only lost records.
   */
  #lostBefore = 0
  readonly #entries = new Map<number, RecordEntry>()
  /** The range of each key's deferred records, by the hash of the key. */
  readonly #deferred = new Map<number, { from: number; readonly to: number }>()

  constructor(group: PlannedGroup, place: string, log: readonly LoggedRecord[], from: number) {
    this.group = group
    this.place = place
    this.log = log
    this.#from = from
  }

  at(offset: number): RecordEntry {
    const entry = this.#entries.get(offset) ?? {
      state: offset < this.#from ? 'ended' : 'open',
      isReplayed: false,
      isProtected: false,
      ackedIn: new Set(),
    }
    this.#entries.set(offset, entry)
    return entry
  }

  offsetsIn(...states: readonly TrackedRecordState[]): number[] {
    return [...this.log.keys()].filter((offset) => states.includes(this.at(offset).state))
  }

  /** The offsets below `end` that the group still needs. */
  neededBelow(end: number): number[] {
    return this.offsetsIn('open', 'parked', 'displaced', 'dead').filter((offset) => offset < end)
  }

  beginCounting(): void {
    this.counts ??= { ...noEnds(), lost: this.#lostBefore }
  }

  count(reason: UnhandledReason, records: number): void {
    if (this.counts !== undefined) this.counts[reason] += records
    else if (reason === 'lost') this.#lostBefore += records
  }

  trackDeferred(cuts: readonly Cut[]): void {
    for (const { keyHash, from, to } of cuts) this.#deferred.set(keyHash, { from, to })
  }

  /** Removes the deferred records below `offset`. Each range that this splits raises the tolerance by its smaller part. */
  dropDeferredBelow(offset: number, reason: 'skipped' | 'lost'): void {
    for (const range of this.#deferred.values()) {
      this.tolerance[reason] += Math.max(0, Math.min(offset - range.from, range.to - offset))
      range.from = Math.max(range.from, offset)
    }
  }

  /**
   * Resets the group to `offset`, and forgets the state of every record. `counts` is kept. With `keepsSetAside`, parked
   * records and dead letters stay as they are below the offset, and are protected from there on.
   */
  restartAt(offset: number, keepsSetAside: boolean): void {
    const before = keepsSetAside ? [...this.#entries] : []
    this.#from = offset
    this.lowestResetOffset = Math.min(this.lowestResetOffset, offset)
    this.#lostBefore = 0
    this.#entries.clear()
    this.#deferred.clear()
    for (const [at, { state, isReplayed, isProtected }] of before) {
      if (state === 'ended') continue
      if (at < offset) this.at(at).state = state === 'open' ? 'ended' : state
      else if (state === 'open') Object.assign(this.at(at), { isReplayed, isProtected })
      else this.at(at).isProtected = true
    }
  }

  nameOf(offset: number): string {
    return `${this.place}/${offset} of ${this.group.name}`
  }
}
