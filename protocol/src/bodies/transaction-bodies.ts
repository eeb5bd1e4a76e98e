// The JSON requests and replies with which clients read the cluster time, and operators inspect and decide
// open transactions.

import { decision } from '../codecs/check-codec.ts'
import {
  argument,
  count,
  integer,
  list,
  matching,
  number,
  object,
  oneOf,
  optional,
  optionalOrUndefined,
  refined,
  request,
  type Shape,
  text,
} from '../schema/schema.ts'
import { hexId, next, option, type PageRequest, pageFields, place } from './body-fields.ts'
import { nodeAddresses } from './topic-bodies.ts'

const clockRequestFields = {
  /** Makes the request fail with QUORATE_UNSUPPORTED unless the cluster has this feature level. */
  level: optional(count),
}
export interface ClockRequest extends Shape<typeof clockRequestFields> {}
export const clockRequest = refined(object<ClockRequest>(clockRequestFields, 'ClockRequest'), {
  ignoreInvalid: true,
})

const clockFields = {
  /** The cluster time, which is the time that the nodes agree on. */
  nowMs: number,
  nodes: nodeAddresses,
  /** Repeats the request's `level`. Nodes that are too old to check it leave it out. */
  level: optional(count),
}
/** The reply to `clock`. That operation needs a feature level that supports delays and transactions. */
export interface ClockReply extends Shape<typeof clockFields> {}
export const clockReply = object<ClockReply>(clockFields, 'ClockReply')

const summaryFields = {
  /**
   * The transaction id. On a locked cluster, its last 20 digits are zeros unless the user is an administrator, or it
   * is the id of a half message and the user may produce to the topic or manage it.
   */
  id: text,
  /**
   * A `half-message` is decided by asking its producer group. A `records` transaction is aborted unless it commits
   * by its deadline.
   */
  kind: oneOf('half-message', 'records'),
  ...place,
  /**
   * `unanswered` means that all checks were used up without a decision, or that no producer could be asked. The
   * half message then waits for an operator or for a new member of its producer group.
   */
  state: oneOf('open', 'unanswered'),
  startedTimestampMs: number,
  /** The producer group that is asked about a half message. */
  producerGroup: optional(text),
  /** The number of times that the producer group has been asked. */
  checks: optional(integer),
  /** Says why the last check gave no decision. */
  lastError: optional(text),
  /** The half message was restored from a backup. A check can commit it, but only an operator can roll it back. */
  restored: optional(oneOf(true)),
}
/** Describes an undecided transaction in one of the partitions that hold its records. */
export interface TransactionSummary extends Shape<typeof summaryFields> {}
export const transactionSummary = object<TransactionSummary>(summaryFields, 'TransactionSummary')

const filterFields = {
  state: optionalOrUndefined(argument(summaryFields.state)),
  /** Selects the transactions whose id ends with these hexadecimal digits. */
  endsWith: optionalOrUndefined(
    argument(matching(/^[0-9a-f]{1,32}$/, '1 to 32 hexadecimal digits')),
  ),
}
export interface TransactionListRequest extends PageRequest, Shape<typeof filterFields> {}
export const listRequest = request<TransactionListRequest>(
  { ...filterFields, ...pageFields },
  'TransactionListRequest',
)

const listFields = {
  /** The transactions, oldest first. */
  transactions: list(transactionSummary),
  next,
}
export interface TransactionListReply extends Shape<typeof listFields> {}
export const listReply = object<TransactionListReply>(listFields, 'TransactionListReply')

const checkFields = {
  id: argument(hexId),
  /** Reports the result of the last check without starting another. */
  dryRun: option,
}
export interface TransactionCheckRequest extends Shape<typeof checkFields> {}
export const checkRequest = request<TransactionCheckRequest>(checkFields, 'TransactionCheckRequest')

const decideFields = { id: argument(hexId), decision: argument(oneOf('commit', 'rollback')) }
export interface TransactionDecideRequest extends Shape<typeof decideFields> {}
export const decideRequest = request<TransactionDecideRequest>(
  decideFields,
  'TransactionDecideRequest',
)

const decisionFields = {
  /** The decision about the half message. It is absent while a member of the producer group is being asked. */
  decision: optional(decision),
}
export interface DecisionReply extends Shape<typeof decisionFields> {}
export const decisionReply = object<DecisionReply>(decisionFields, 'DecisionReply')
