// The JSON requests and replies that trace what happened to one record. Nodes remember senders and failed attempts
// only in memory and only for the latest records, so those fields may be absent.

import {
  count,
  inline,
  integer,
  list,
  number,
  object,
  oneOf,
  optional,
  refined,
  request,
  type Schema,
  type Shape,
  text,
} from '../schema/schema.ts'
import { hexId, place } from './body-fields.ts'
import { type UnhandledReason, unhandledFields } from './group-bodies.ts'
import { scheduleFields } from './send-bodies.ts'

const traceRequestFields = {
  partition: count,
  offset: count,
  /** If given, the reply describes only this group. Nodes before version 0.5.0 ignore it. */
  group: optional(refined(text, { ignoreInvalid: true, checkSpelling: false })),
}
export interface TraceRequest extends Shape<typeof traceRequestFields> {}
export const traceRequest = request<TraceRequest>(traceRequestFields, 'TraceRequest')

const states = [
  'ready',
  'leased',
  'waiting',
  'blocked',
  'settled',
  'parked',
  'dead-letter',
] as const
/**
 * The state of a record in one group. `settled` means that the group acknowledged it, and `before-start` that the
 * group began after it. `unknown` means that the group is done with the record, but no longer knows the outcome.
 * Below feature level 6, `settled` covers every outcome except `filtered`.
 */
export type RecordState = (typeof states)[number] | UnhandledReason | 'before-start' | 'unknown'
const reasons = Object.keys(unhandledFields) as UnhandledReason[]
const recordState: Schema<RecordState> = oneOf(...states, ...reasons, 'before-start', 'unknown')

const failureFields = {
  attempt: count,
  timestampMs: number,
  member: text,
  process: optional(text),
  error: text,
}
export interface FailedAttempt extends Shape<typeof failureFields> {}
export const failedAttempt = object<FailedAttempt>(failureFields, 'FailedAttempt')

const stateFields = {
  /**
   * The record's state, or absent if it is unknown. If it is absent and `attempts` is 0, the record is either
   * `ready` or `blocked`.
   */
  state: optional(refined(recordState, { title: 'RecordState' })),
  /** The number of attempts that have failed. */
  attempts: optional(integer),
  /** The member to which the record is leased. */
  member: optional(text),
  /** The error of the last failed attempt. */
  error: optional(text),
  nextAttemptTimestampMs: optional(number),
}
type BlockingRecord = { readonly id: string } & Shape<typeof stateFields>
const historyFields = {
  /** For a `blocked` record, describes the earlier record of the same key or partition that it is waiting for. */
  blockedBy: optional(object<BlockingRecord>({ id: text, ...stateFields })),
  /** The id of the record's copy in `$dlq.<group>`, which is a dead letter or is being replayed. */
  deadLetter: optional(text),
  /** Lists the failed attempts, oldest first. */
  failures: list(failedAttempt),
}
/** Says what has happened to a record in one group. */
export interface GroupTrace extends Shape<typeof stateFields & typeof historyFields> {
  readonly group: string
}

const senderFields = {
  /** The node that led the partition when the record was sent. */
  node: text,
  /** Identifies the client, or the node that forwarded the client's request. */
  peer: text,
  /** The `cid` of the client's connection in the node's `/connz`. */
  connection: optional(integer),
}
export interface Sender extends Shape<typeof senderFields> {}

const traceFields = {
  /** The id of the message. For a delayed record that is not due yet, it is the id that `cancel` takes. */
  id: text,
  ...place,
  /** The record's offset. It is absent while the record is delayed, and the trace then reports only `deliverAtMs`. */
  offset: optional(integer),
  /** The time at which a delayed record is due. */
  deliverAtMs: optional(number),
  /** The name of a pending timer or schedule. */
  timer: optional(text),
  /** Set for a schedule, whose `deliverAtMs` is the time of its next tick. It has either `cron` or `everyMs`. */
  schedule: optional(inline(scheduleFields)),
  /** The first 256 bytes of the key. If they are not UTF-8, they are in `keyBase64` instead. */
  key: optional(text),
  keyBase64: optional(text),
  /** The timestamp that the producer gave the record. */
  timestampMs: optional(number),
  /** The time at which the leader appended the record to its log. */
  storedTimestampMs: optional(number),
  producerId: optional(integer),
  /** The connection that sent the record. Nodes remember it only for recent records. */
  sender: optional(object<Sender>(senderFields)),
  /** The id of the original message, if this record was forwarded. */
  origin: optional(text),
  groups: list(object<GroupTrace>({ group: text, ...stateFields, ...historyFields }, 'GroupTrace')),
}
/** Says where a record came from, and what has happened to it in each group. */
export interface RecordTrace extends Shape<typeof traceFields> {}
export const recordTrace = object<RecordTrace>(traceFields, 'RecordTrace')

const findKeyRequestFields = {
  /** The first 32 hexadecimal digits of the SHA-256 of the idempotency key. */
  keyHash: hexId,
}
export interface FindKeyRequest extends Shape<typeof findKeyRequestFields> {}
export const findKeyRequest = request<FindKeyRequest>(findKeyRequestFields, 'FindKeyRequest')

const findKeyFields = {
  topicId: count,
  /**
   * The sends with this idempotency key, one for each partition that still remembers it. A delayed record has
   * offset -1 and is identified by `number`.
   */
  sends: list(inline({ partition: count, offset: integer, number: integer, dueMs: number })),
}
export interface FindKeyReply extends Shape<typeof findKeyFields> {}
export const findKeyReply = object<FindKeyReply>(findKeyFields, 'FindKeyReply')
