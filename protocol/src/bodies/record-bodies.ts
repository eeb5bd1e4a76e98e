// The JSON form of a record, and the request that reads records in that form. They serve programs that do not use
// the quorate library, and the console.

import {
  anyOf,
  count,
  dictionary,
  flag,
  list,
  number,
  object,
  oneOf,
  optional,
  refined,
  request,
  type Shape,
  text,
} from '../schema/schema.ts'
import { after, next, place, positive } from './body-fields.ts'

export const contentFields = {
  /** The record's key. If it is not UTF-8, it is in `keyBase64` instead. Both are absent if there is no key. */
  key: optional(text),
  keyBase64: optional(text),
  headers: dictionary(text),
  /** A Base64 copy of each header whose value is not valid UTF-8. */
  headersBase64: optional(dictionary(text)),
  /** The record's value. If it is not UTF-8, it is in `valueBase64` instead. Both are absent for a tombstone. */
  value: optional(text),
  valueBase64: optional(text),
}
/** The key, headers and value of a record, as `quorate consume -o jsonl` prints them. */
export interface RecordContent extends Shape<typeof contentFields> {}

export const positionFields = {
  /** The id of the message, such as `orders/3/17`. */
  id: text,
  ...place,
  offset: count,
  /** The producer's timestamp. */
  timestampMs: number,
}

const readRequestFields = {
  /** Reads only this partition. By default, all partitions are read. */
  partition: optional(count),
  /**
   * `oldest`, the default, reads forwards, and `newest` reads backwards. Without `from`, `offset` or `timeMs`, they
   * start at the oldest and at the newest record.
   */
  order: optional(oneOf('oldest', 'newest')),
  /** Starts at the oldest record or at the end. Use `latest` to wait for new records. */
  from: optional(oneOf('earliest', 'latest')),
  /** Starts at the record with this offset. It needs `partition`. */
  offset: optional(count),
  /** Starts at the first record that was appended at or after this time or, backwards, at the record before that one. */
  timeMs: optional(count),
  /**
   * Compares `timeMs` with each record's own timestamp, instead of the time at which it was appended. It needs feature
   * level 8. Earlier versions ignore the field in a NATS request, so check that the reply has it too.
   */
  byTimestamp: optional(refined(flag, { checkSpelling: false })),
  /** Returns only the records with this key. Without `partition`, only the key's own partition is searched. */
  key: optional(refined(text, { maxLength: 4096 })),
  /**
   * Returns only the records that have this text in their value, or in the name or the value of a header. The search is
   * case-sensitive. It needs feature level 7.
   */
  contains: optional(refined(text, { minLength: 1, maxLength: 250, checkSpelling: false })),
  /** The maximum number of records. The default is 100. */
  limit: optional(refined(positive, { maximum: 1000 })),
  /** Cuts each value off after this many bytes. */
  maxValueBytes: optional(count),
  /** How long to wait for a record if there is none yet. The default is 0. */
  waitMs: optional(refined(count, { maximum: 20_000 })),
  /** To continue, repeat the request with the `next` of the previous reply. It overrides the starting position. */
  after,
}
export interface ReadRequest extends Shape<typeof readRequestFields> {}
export const readRequest = request<ReadRequest>(readRequestFields, 'ReadRequest')

const sizeFields = {
  /** The size of the whole value. */
  valueBytes: count,
  /** Set if the reply has only the beginning of the value. */
  truncated: optional(oneOf(true)),
  /** Set if the key and the headers are too large for the reply, so that they are left out. */
  large: optional(oneOf(true)),
  /**
   * Set if the record's batch cannot be decoded. This entry then has no content, and stands for this many records from
   * `offset` on, in the direction of reading.
   */
  undecodable: optional(positive),
}
/** A record that `read` returns. */
export interface ReadRecord
  extends RecordContent,
    Shape<typeof positionFields & typeof sizeFields> {}
export const readRecord = object<ReadRecord>(
  { ...positionFields, ...contentFields, ...sizeFields },
  'ReadRecord',
)

const readFields = {
  /** The records. Those of one partition are in the requested order. Even an empty page may be followed by another. */
  records: list(readRecord),
  /** True if no further records are stored in that direction. */
  ended: flag,
  /** The number of records that this request has examined, including those that do not match. */
  scanned: count,
  /** With `contains`, the number of records that are still to be examined. It includes those that compaction removed. */
  remaining: optional(count),
  /** The number of records after the requested position that retention had already deleted. It is absent if none were. */
  skipped: optional(positive),
  /** Confirms that the start was found by the records' own timestamps. */
  byTimestamp: optional(oneOf(true)),
  /** The position after these records. Reading forwards, it is always present, because more records may arrive. */
  next,
}
export interface ReadReply extends Shape<typeof readFields> {}
export const readReply = object<ReadReply>(readFields, 'ReadReply')

/** A duration such as `"30s"`, or a number of milliseconds. */
export const duration = refined(anyOf(text, count), {
  description: 'a duration such as "30s", or a number of milliseconds',
})
