// The JSON requests and replies about records that are set aside: dead letters, and the records that an
// operator selects in order to forward, park, replay or drop them.

import { searchLevel } from '../operations/feature-levels.ts'
import {
  argument,
  closed,
  count,
  flag,
  integer,
  list,
  matching,
  number,
  object,
  oneOf,
  optional,
  refined,
  request,
  type Shape,
  text,
} from '../schema/schema.ts'
import {
  next,
  option,
  type PageRequest,
  pageFields,
  place,
  positive,
  requestLimits,
} from './body-fields.ts'
import { headerFilter } from './group-bodies.ts'
import { contentFields } from './record-bodies.ts'
import { offsetGaps } from './topic-bodies.ts'

const recordFields = {
  /** The id of the message. */
  id: text,
  group: text,
  ...place,
  offset: count,
  /** The producer's timestamp. If the batch cannot be decoded, this is the time of the failure. */
  timestampMs: number,
  ...contentFields,
}
const largeFields = {
  /**
   * Set if the record is too large to list, so that its key, headers and value are left out. A stream or `fetch`
   * returns them. For a parked record, the limit is 64 KiB.
   */
  large: optional(oneOf(true)),
}
const failureFields = {
  /** The time at which the message became a dead letter. */
  failedTimestampMs: number,
  /** The number of attempts that were made. */
  attempts: count,
  /** The last error with its stack trace, truncated to 512 bytes. */
  error: text,
}
const copyFields = {
  /** The offset of a large dead letter's copy in `$dlq.<group>`. It is absent until that copy exists. */
  copyOffset: optional(integer),
}
/** A record that is set aside for one group until it is replayed or dropped. */
export interface ParkedRecord extends Shape<typeof recordFields & typeof largeFields> {}
/** A message that a group has given up on, with its last error. */
export interface DeadLetter extends Shape<typeof recordFields & typeof failureFields> {}
export interface ListedDeadLetter
  extends DeadLetter,
    Shape<typeof largeFields & typeof copyFields> {}
const listedFields = { ...recordFields, ...largeFields, ...failureFields, ...copyFields }
export const deadLetter = object<ListedDeadLetter>(listedFields, 'DeadLetter')

const messageId = matching(
  /^\$?[\w.-]{1,200}\/\d{1,4}\/\d{1,16}$/,
  'a message id such as "orders/3/17"',
)
const filterFields = {
  /** Selects the dead letters with these message ids, such as `orders/3/17`. At most 1,000. */
  ids: optional(argument(refined(list(messageId), { maxItems: 1000 }))),
  /** Selects the dead letters that came from this topic. */
  topic: optional(argument(matching(/^(?!\.|.*\.\.)\$?[\w.-]{1,200}(?<!\.)$/, 'a topic name'))),
  key: optional(argument(refined(text, { maxLength: 65_536 }))),
  /** Selects the dead letters whose error contains this text. */
  error: optional(argument(refined(text, { maxLength: 512 }))),
  /**
   * Selects the dead letters whose error has exactly this first line. With `*` in place of every id and number, it
   * selects the errors that differ only in those. It needs feature level 7.
   */
  errorLine: optional(argument(refined(text, { maxLength: 512, checkSpelling: false }))),
}
/** Selects the dead letters that match every given field. An empty filter selects all of them. */
export interface DeadLetterFilter extends Shape<typeof filterFields> {}

const time = optional(argument(refined(count, { checkSpelling: false })))
const periodFields = {
  /** Selects the messages that became dead letters at or after this time. It needs feature level 7. */
  sinceMs: time,
  /** Selects the messages that became dead letters before this time. It needs feature level 7. */
  untilMs: time,
}

/** Returns the feature level that a filter needs, if any. An older peer would ignore these fields, and select too much. */
export function levelOfFilter({
  errorLine,
  sinceMs,
  untilMs,
}: DeadLetterFilter & Shape<typeof periodFields>): number | undefined {
  return (errorLine ?? sinceMs ?? untilMs) === undefined ? undefined : searchLevel
}

const listFields = {
  /** The maximum number of dead letters in one page. The default is 100, or 1,000 with `countErrors`. */
  limit: optional(argument(positive)),
  /** Counts the page's dead letters in `errors` instead of listing them. Add up all pages for the totals. */
  countErrors: optional(refined(flag, { checkSpelling: false })),
}
export interface DeadLettersRequest
  extends DeadLetterFilter,
    PageRequest,
    Shape<typeof periodFields & typeof listFields> {}
export const deadLettersRequest = request<DeadLettersRequest>(
  { ...filterFields, ...periodFields, ...pageFields, ...listFields },
  'DeadLettersRequest',
)

const errorCountFields = {
  /** The first line of the errors, with `*` for each id and number. As a filter, it selects exactly these errors. */
  errorLine: text,
  count,
  /** The time at which the newest of these messages became a dead letter. */
  failedTimestampMs: number,
}
const deadLettersFields = {
  /** The dead letters, newest first. Even an empty page may be followed by another. */
  deadLetters: list(deadLetter),
  /** With `countErrors`, counts the page's dead letters by their error. Older nodes leave it out. */
  errors: optional(list(object<Shape<typeof errorCountFields>>(errorCountFields))),
  next,
}
export interface DeadLettersReply extends Shape<typeof deadLettersFields> {}
export const deadLettersReply = object<DeadLettersReply>(deadLettersFields, 'DeadLettersReply')

const dryRunFields = { dryRun: option }
/**
 * A request to replay or delete dead letters, one page at a time. The request for the first page changes nothing,
 * and the request for any later page is safe to repeat.
 */
export interface TakeDeadLetters
  extends DeadLetterFilter,
    PageRequest,
    Shape<typeof periodFields & typeof dryRunFields> {}
const takeFields = { ...filterFields, ...periodFields, ...pageFields, ...dryRunFields }
export const takeDeadLetters = closed(request<TakeDeadLetters>(takeFields, 'TakeDeadLetters'))

const takenFields = {
  /** The number of dead letters that this request replayed or deleted. */
  count,
  next,
}
export interface DeadLettersTaken extends Shape<typeof takenFields> {}
export const deadLettersTaken = object<DeadLettersTaken>(takenFields, 'DeadLettersTaken')

/** This header of a forwarded record holds the id of the original message. */
export const originHeader = 'q-origin'

const selectorFields = {
  firstOffset: optional(count),
  lastOffset: optional(count),
  offsets: optional(refined(list(count), { maxItems: requestLimits.selectorItems })),
  /** Selects the records that were appended at or after this time. */
  sinceMs: optional(count),
  /** Selects the records that were appended before this time. */
  untilMs: optional(count),
  /** Compares `sinceMs` and `untilMs` with each record's own timestamp instead. It needs feature level 8. */
  byTimestamp: optional(flag),
  /** Selects the records that have one of these keys, compared as UTF-8. */
  keys: optional(refined(list(text), { maxItems: requestLimits.selectorItems })),
  headers: optional(headerFilter),
  /** Selects the records that have failed at least this many times. */
  attempts: optional(positive),
}
/** Selects the records that match every given field. An empty selector selects all records. */
export interface Selector extends Shape<typeof selectorFields> {}

const callFields = {
  partition: count,
  /** An id that the caller chooses and repeats in each request, so that the leader continues the same scan. */
  call: refined(text, { minLength: 1, maxLength: 64 }),
  /** The topic to which `group-forward` copies the records. */
  to: optional(text),
  /** The maximum number of records that this request affects. */
  limit: optional(positive),
  dryRun: optional(flag),
}
/**
 * A request to forward, park, list, replay or drop the selected records of one partition. The caller repeats it
 * until the reply has `ended`.
 */
export interface SelectionRequest extends Selector, Shape<typeof callFields> {}
export const selectionRequest = closed(
  object<SelectionRequest>({ ...callFields, ...selectorFields }, 'SelectionRequest'),
)

const selectionFields = {
  /** Identifies the leader's scan of the records. It changes when a leader restarts the scan, which resets `count`. */
  pass: text,
  /** The number of records that this scan has selected so far. */
  count,
  startOffset: integer,
  /** The next offset that the scan will examine. */
  offset: integer,
  /**
   * The end of the scan (exclusive). Set `lastOffset` to `endOffset - 1` in the following requests, because a new
   * leader would otherwise include records that arrived later.
   */
  endOffset: integer,
  /** The offsets that restores have skipped, each range without its `to`. It is absent if there are none. */
  gaps: optional(offsetGaps),
  ended: flag,
  /** The parked records that this `park-list` request found. */
  records: optional(
    list(object<ParkedRecord>({ ...recordFields, ...largeFields }, 'ParkedRecord')),
  ),
}
export interface SelectionReply extends Shape<typeof selectionFields> {}
export const selectionReply = object<SelectionReply>(selectionFields, 'SelectionReply')
