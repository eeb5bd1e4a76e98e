// The data of the checker for held records: the calls that clients made, and their effects in the logs.
// Records are identified by their unique values, and are tracked until the run ends. held-ledger.ts updates
// this data.
import { deadlineOf, type IdempotencyHashes } from '@quorate/protocol'

/** The prefix that identifies the values of records that this checker tracks. */
export const heldMark = '<h'

/**
 * The maximum time for which a transaction is relevant: the time until its deadline, plus the time for which
 * the cluster remembers its outcome.
 */
export const reachMs = 390_000

/**
 * One transaction, half message or send that a client makes. If the client starts it over, it may use several
 * transaction ids.
 */
export interface Call {
  readonly name: string
  readonly kind: 'transaction' | 'half' | 'send'
  readonly records: HeldSend[]
  /** The consumed message that this transaction acknowledges, if any. */
  readonly input?: Readable
  readonly idempotency?: IdempotencyHashes
  /** For a delayed send, the earliest time at which the record may be due, by a clock without faults. */
  readonly earliestMs?: number
  /** Set once the client has learned that none of the call's records is stored. */
  isRefused?: true
  commit?: HeldCommit
  /**
   * For a half message, `row` is the decision in the sender's database, and `isOverruled` is set if
   * an operator has also made a decision.
   */
  row?: 'commit' | 'rollback'
  isOverruled?: true
  delayed?: TrackedDelay
}

export interface HeldSend {
  readonly call: Call
  readonly mark: string
  readonly topic: string
  readonly partition: number
  readonly key: string
  /** The set of held records to which this record last belonged. It is absent if the record was never held. */
  share?: TrackedShare
  readable?: Readable
}

export interface Readable {
  readonly log: LogAccount
  readonly offset: number
  readonly mark: string
  readonly key: string
  /** The append time of the entry that made the record readable. */
  readonly timeMs: number
  /** The index of the entry that settles the record for the group. */
  settledIn?: number
  /** The commit of the transaction in which this record's handler sent its output and its ack. */
  output?: HeldCommit
}

export interface HeldCommit {
  readonly id: string
  readonly index: number
  /** The shard keys of the participants that the commit names. */
  readonly others: readonly string[]
  call: Call | undefined
}

/** One partition's part of a transaction or half message: the records that it holds under that id. */
export interface TrackedShare {
  readonly id: string
  readonly log: LogAccount
  readonly call: Call
  readonly producerGroup: string | undefined
  readonly parts: Set<number>
  readonly records: HeldSend[]
  checks: number
  wasUnanswered: boolean
}

export interface TrackedDelay {
  readonly sent: HeldSend
  readonly number: number
  readonly dueMs: number
  isCancelled: boolean
}

export interface LogAccount {
  readonly key: string
  readonly topicId: number
  readonly partition: number
  /** The index, term and append time of the last entry that any node has applied. */
  index: number
  term: number
  timeMs: number
  /**
   * `clusterTimeMs` is the most recent cluster time in the log, and `latestMs` is the highest. They differ if
   * the clock went back.
   */
  clusterTimeMs: number
  latestMs: number
  /** Set once the cluster time has jumped by more than `reachMs`. Any deadline may then count as passed. */
  hasJumped: boolean
  /** The ids of the transactions for which this partition, as coordinator, has answered that they will not commit. */
  readonly denied: Set<string>
  isClosed: boolean
  /** The idempotency window that the log has recorded last. */
  windowMs?: number
  /** The readable records, by offset. */
  readonly records: Readable[]
  /** The held records of each transaction or half message, by its id, in the order of arrival. */
  readonly shares: Map<string, TrackedShare>
  /** The first decision to commit or abort each transaction or half message, with the term of its entry. */
  readonly decisions: Map<string, { readonly commits: boolean; readonly term: number }>
  readonly refusals: Set<string>
  /** The delayed records, by the number that the partition assigned to each. */
  readonly delayed: Map<number, TrackedDelay>
  /** The offset at which the group starts, or undefined if no group reads this partition. */
  consumedFrom?: number
  /** The offset after the last record that any reader has received. */
  readTo?: number
}

export interface HeldAccount {
  /** The logs, by shard key. */
  readonly logs: Map<string, LogAccount>
  /** The records that were sent, by the unique mark at the start of their value. */
  readonly sent: Map<string, HeldSend>
  /** The commits, by transaction id. */
  readonly commits: Map<string, HeldCommit>
  /**
   * The stored sends for each idempotency key. Only the last one may still be in effect; the others must have
   * been cancelled, or their window must be over.
   */
  readonly keyed: Map<string, Call[]>
  readonly terms: HeldTerms
}

/** What the checker needs to know about the simulation that it checks. */
export interface HeldTerms {
  readonly hasRightClocks: boolean
  /** Whether the load is light and the run has had no faults so far. */
  isUndisturbed(): boolean
  /** Whether the group's cursors only mirror the offsets that Kafka clients have committed. */
  isKafkaGroup(groupId: number): boolean
  /** Whether the handler of this record sends other records in one transaction with its ack. */
  hasOutput(record: Readable): boolean
  isGone(topicId: number): boolean
}

export function placeOf({ log, offset }: Readable): string {
  return `${log.key}@${offset}`
}

/** Returns an upper bound on how long ago the transaction's deadline passed, according to this log's cluster time. */
export function lateMsOf({ latestMs, hasJumped }: LogAccount, id: string): number {
  const lateMs = latestMs - deadlineOf(id)
  return hasJumped || lateMs < -reachMs ? Number.POSITIVE_INFINITY : lateMs
}

/** Whether the partition still holds these records: they were not aborted, and some are not yet readable. */
export function isHeld({ id, log, records }: TrackedShare): boolean {
  return log.decisions.get(id)?.commits !== false && records.some(({ readable }) => !readable)
}

/** Finds a record of the call that is not readable although its topic still exists. */
export function missingOf({ terms }: HeldAccount, call: Call): HeldSend | undefined {
  return call.records.find(
    ({ readable, share }) => !readable && !(share && terms.isGone(share.log.topicId)),
  )
}

/**
 * Finds an earlier half message that blocks the release of `share`: one from the same producer group that is
 * still held and has a key in common with `share`. A half message that was marked as unanswered blocks
 * nothing.
 */
export function awaitedBy(share: TrackedShare): TrackedShare | undefined {
  const keys = new Set(share.records.map(({ key }) => key))
  for (const earlier of share.log.shares.values()) {
    if (earlier === share) break
    if (earlier.producerGroup !== share.producerGroup || earlier.wasUnanswered) continue
    if (isHeld(earlier) && earlier.records.some(({ key }) => keys.has(key))) return earlier
  }
  return undefined
}
