// The requests and replies with which programs without the quorate library send records, and list and cancel delayed
// ones. `send` takes bytes, so each protocol adapter has its own encoding for its request.

import type { Chunks } from '../bytes/chunks.ts'
import { heldLimits } from '../common/held-limits.ts'
import { heldLevel, kafkaLevel, sendLevel, timersLevel } from '../operations/feature-levels.ts'
import type { RecordHeader } from '../records/record-codec.ts'
import {
  anyOf,
  closed,
  count,
  flag,
  inline,
  list,
  number,
  object,
  oneOf,
  optional,
  refined,
  type Shape,
  text,
  type ValueOf,
} from '../schema/schema.ts'
import { errorCode, option, place, positive } from './body-fields.ts'
import { contentFields, type RecordContent } from './record-bodies.ts'

/** The maximum number of records in one `send` request. */
export const sendRecordsMax = 1000

/** The NATS headers that `send` interprets and `produce` does not, in lower case. */
export const sendHeaders = {
  delay: 'q-delay',
  ttl: 'q-ttl',
  idempotencyKey: 'q-idempotency-key',
  timer: 'q-timer',
  cron: 'q-cron',
  every: 'q-every',
  timeZone: 'q-time-zone',
  /** JetStream's header. It is the idempotency key unless the request has `q-idempotency-key`. */
  messageId: 'nats-msg-id',
} as const

/** One record of a `send` request. Its options are as the client gave them, and the handler validates them. */
export interface SendRecord {
  readonly key: Uint8Array | undefined
  readonly partition: number | undefined
  readonly headers: readonly RecordHeader[]
  /** The value is null for a tombstone. */
  readonly value: Chunks | null
  /** A duration, a number of milliseconds or an RFC 3339 time. */
  readonly delay: string | number | undefined
  /** A duration or a number of milliseconds. */
  readonly ttl: string | number | undefined
  readonly idempotencyKey: string | undefined
  /** The name of the timer or schedule that the record sets or replaces. */
  readonly timer?: string | undefined
  /** A cron expression with five fields. */
  readonly cron?: string | undefined
  /** The interval of a schedule, as a duration or a number of milliseconds. */
  readonly every?: string | number | undefined
  /** The IANA name of the time zone in which `cron` is read. */
  readonly timeZone?: string | undefined
  /** A producer from `http-producer`. With `sequence`, it lets the partition recognize a resend. */
  readonly producer?: string | undefined
  readonly sequence?: number | undefined
  /** True if an earlier attempt with this producer and sequence number may have stored the record. */
  readonly retry?: boolean | undefined
}

/** A `send` request. The records of one partition are stored in this order, up to the first one that fails. */
export interface SendRequest {
  readonly records: readonly SendRecord[]
  /** The producer and the sequence number of all records together. */
  readonly numbering?: Pick<SendRecord, 'producer' | 'sequence' | 'retry'>
}

/** Returns the feature level that a `send` request needs, or undefined if every cluster can serve it. */
export function levelOfSend({ records }: SendRequest): number | undefined {
  if (records.some(({ value }) => value === null)) return kafkaLevel
  if (records.some(({ timer }) => timer !== undefined)) return timersLevel
  if (records.some(({ delay, idempotencyKey }) => (delay ?? idempotencyKey) !== undefined))
    return sendLevel
  return records.some(({ ttl }) => ttl !== undefined) ? heldLevel : undefined
}

const sentFields = {
  /** The id of the message. For a delayed record, it is the id that `cancel` takes. */
  id: text,
  ...place,
  /** The record's offset. It is absent for a delayed record. */
  offset: optional(count),
  /** The time at which a delayed record is due, or the time of a schedule's next tick. */
  deliverAtMs: optional(number),
  /**
   * True if a record with this idempotency key or sequence number, or an identical schedule, was already stored. The
   * other fields then describe that record.
   */
  duplicate: flag,
}
/** Confirms that a quorum has a record on disk. */
export interface Sent extends Shape<typeof sentFields> {}
export const sent = object<Sent>(sentFields, 'Sent')

/** The body of an error reply. */
export const errorReply = inline(
  {
    error: inline({
      code: errorCode,
      message: text,
      retriable: flag,
      outcome: oneOf('applied', 'not-applied', 'unknown', 'none'),
    }),
  },
  'ErrorReply',
)

/** Has one result for each record, in the order of the request. */
export const sendReply = inline({ results: list(anyOf(sent, errorReply)) }, 'SendReply')
export type SendReply = ValueOf<typeof sendReply>

/** `producer` is an opaque text, which a record carries together with a sequence number. */
export const newProducer = inline({ producer: text }, 'NewProducer')

const delayedId = refined(text, { minLength: 1, maxLength: 300 })

const timerName = refined(text, { minLength: 1, maxLength: heldLimits.timerNameBytes })

/** A request has exactly one of `id` and `timer`. With `dryRun`, it only looks up the timer. */
export const cancelRequest = closed(
  inline({ id: optional(delayedId), timer: optional(timerName), dryRun: option }, 'CancelRequest'),
)
/**
 * `cancelled` is true if the record will never be delivered, and false if it was delivered or is unknown. A dry
 * run returns what a real one would, and the `id` if the timer is pending.
 */
export const cancelReply = inline({ cancelled: flag, id: optional(text) }, 'CancelReply')

/** Names a delayed record, a timer or a schedule. A request has exactly one of `id` and `timer`. */
export const rescheduleRequest = closed(
  inline({ id: optional(delayedId), timer: optional(timerName) }, 'RescheduleRequest'),
)
export type RescheduleRequest = ValueOf<typeof rescheduleRequest>
/** `found` is false if the topic has no such record or schedule, in which case nothing has changed. */
export const rescheduleReply = inline({ found: flag }, 'RescheduleReply')

const delayedRequestFields = {
  /** Returns only the record with this id. */
  id: optional(delayedId),
  /** Returns only the timer or schedule with this name. */
  timer: optional(timerName),
  /** The maximum number of records. The default is 100. */
  limit: optional(refined(positive, { maximum: 1000 })),
  /** To get the following page, pass the `next` of the previous one. */
  after: optional(text),
}
export interface DelayedRequest extends Shape<typeof delayedRequestFields> {}
export const delayedRequest = closed(object<DelayedRequest>(delayedRequestFields, 'DelayedRequest'))

export const scheduleFields = {
  cron: optional(text),
  timeZone: optional(text),
  everyMs: optional(count),
  /** The time to live of each tick's record, counted from its scheduled time. */
  ttlMs: optional(count),
  /** The scheduled time of the latest tick. It is absent before the first tick. */
  lastTickMs: optional(number),
  /** Set while the schedule is paused. */
  paused: optional(oneOf(true)),
  /** The user who set the schedule. It is absent if that is unknown, or if the caller lacks the role `monitor`. */
  setBy: optional(text),
}

const delayedRecordFields = {
  /** The id that `cancel` takes. */
  id: text,
  ...place,
  /** The time at which the record is due. For a paused schedule, it is in the year 9999. */
  deliverAtMs: number,
  /** The name of the timer or schedule. It is absent for a delayed record without a name. */
  timer: optional(text),
  /** Set for a schedule, whose `deliverAtMs` is the time of its next tick. It has either `cron` or `everyMs`. */
  schedule: optional(inline(scheduleFields)),
  /**
   * Set if the value is left out because it is larger than 64 KiB. If the key and the headers together exceed that
   * size, they are left out as well as the value.
   */
  large: optional(oneOf(true)),
}
/** A delayed record that readers cannot see yet. */
export interface DelayedRecord extends RecordContent, Shape<typeof delayedRecordFields> {}
export const delayedRecord = object<DelayedRecord>(
  { ...delayedRecordFields, ...contentFields },
  'DelayedRecord',
)

const delayedFields = {
  /** The records, with the one that is due first at the beginning. */
  records: list(delayedRecord),
  next: optional(text),
}
export interface DelayedReply extends Shape<typeof delayedFields> {}
export const delayedReply = object<DelayedReply>(delayedFields, 'DelayedReply')

export const scheduleListRequest = closed(
  inline(
    {
      /** Returns only the schedules of this topic. */
      topic: optional(text),
      /** Returns only the schedules that this user has set. The user need not exist any more. */
      setBy: optional(refined(text, { minLength: 1, maxLength: 64 })),
      /** To get the following page, pass the `next` of the previous one. */
      after: optional(text),
    },
    'ScheduleListRequest',
  ),
)

const listedScheduleFields = {
  /** The id that `cancel` takes. It changes when the schedule gets a different definition. */
  id: text,
  ...place,
  /** The schedule's name. */
  timer: text,
  /** It is absent while the schedule is paused. */
  nextTickMs: optional(number),
  ...scheduleFields,
}
/** A schedule without its value and headers. */
export interface ListedSchedule extends Shape<typeof listedScheduleFields> {}
export const listedSchedule = object<ListedSchedule>(listedScheduleFields, 'ListedSchedule')

export const scheduleListReply = inline(
  { schedules: list(listedSchedule), next: optional(text) },
  'ScheduleListReply',
)
