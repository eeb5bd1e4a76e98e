// What operators ask about transactions that are not decided, and what they are told. Types only; all of
// it is JSON.
import type { Decision } from './check-codec.ts'
import type { PageRequest } from './group-admin-types.ts'

/** A transaction that is not decided yet, in one of the partitions that hold records of it. */
export interface TransactionSummary {
  readonly id: string
  /** `'half-message'`: its producer group is asked. `'records'`: ends by itself at its deadline. */
  readonly kind: 'half-message' | 'records'
  readonly topic: string
  readonly partition: number
  /** `'unanswered'`: asked as often as allowed, or nobody was there. It waits for a person or a new member. */
  readonly state: 'open' | 'unanswered'
  readonly startedTimestampMs: number
  readonly producerGroup?: string
  readonly checks?: number
  readonly lastError?: string
}

export interface TransactionListRequest extends PageRequest {
  readonly state?: TransactionSummary['state'] | undefined
  /** The last hex digits of an id. */
  readonly endsWith?: string | undefined
}

export interface TransactionListReply {
  /** Oldest first. */
  readonly transactions: readonly TransactionSummary[]
  readonly next?: string
}

export interface TransactionCheckRequest {
  readonly id: string
  /** Only tell what has become of the last check. */
  readonly dryRun?: boolean
}

export interface TransactionDecideRequest {
  readonly id: string
  readonly decision: 'commit' | 'rollback'
}

export interface DecisionReply {
  /** Absent while a member is being asked. */
  readonly decision?: Decision
}
