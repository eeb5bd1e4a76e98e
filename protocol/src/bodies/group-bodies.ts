// The JSON requests and replies with which consumers join groups, and operators inspect and reset them. A
// field without a value is absent, so an unknown lag is never 0.

import {
  anyOf,
  argument,
  closed,
  count,
  dictionary,
  flag,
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
  type ValueOf,
} from '../schema/schema.ts'
import { next, option, texts } from './body-fields.ts'

/** Says which records are handled one after another: those of one key, of one partition, or none. */
export type OrderBy = 'key' | 'partition' | 'none'
export const orderBy: Schema<OrderBy> = oneOf('key', 'partition', 'none')

/** A number of messages per second, minute or hour, such as `'200/s'`. */
export type Rate = `${number}/${'s' | 'm' | 'h'}`
const rate: Schema<Rate> = { type: 'string', description: 'a rate such as "200/s"' }

/** A record must have each of these headers with one of its values. A final `*` matches any suffix. */
export type HeaderFilter = Readonly<Record<string, string | readonly string[]>>
export const headerFilter: Schema<HeaderFilter> = dictionary(
  anyOf(text, refined(texts, { minItems: 1 })),
)

/**
 * A time means the first record that was appended at or after it. With `byTimestamp`, which needs feature level 8, it
 * means the first record whose own timestamp is at or after it.
 */
export type GroupStart =
  'earliest' | 'latest' | { readonly timeMs: number; readonly byTimestamp?: true }
const starts = [
  oneOf('earliest', 'latest'),
  closed(inline({ timeMs: count, byTimestamp: optional(oneOf(true)) })),
] as const

const retryFields = {
  /** The number of attempts, including the first, before a message becomes a dead letter. */
  attempts: anyOf(count, oneOf('unlimited')),
  /**
   * The retry delays after the first failure, the second, and so on. The last delay repeats. The list is never
   * empty.
   */
  backoffMs: list(count),
}
export interface RetryPolicy extends Shape<typeof retryFields> {}

const settingFields = {
  retry: object<RetryPolicy>(retryFields, 'RetryPolicy'),
  /** The rate limit for the whole group. It is absent if there is none. */
  rate: optional(rate),
  /** The headers that a record must have to be delivered. It is absent if there is no filter. */
  filter: optional(headerFilter),
}
/** The settings of one group for one topic. */
export interface GroupSettings extends Shape<typeof settingFields> {
  readonly orderBy: OrderBy
}
/** The settings that can differ between the members of one group. */
export type MemberSettings = Omit<GroupSettings, 'orderBy'>

const partialRetry = { attempts: optional(retryFields.attempts), backoffMs: optional(list(count)) }
const joinRequestFields = {
  /** The name of a topic, or a pattern with `*` or `>`. */
  topic: text,
  from: optional<GroupStart>(argument(anyOf(...starts))),
  orderBy: optional(argument(orderBy)),
  retry: optional(argument(object<Partial<RetryPolicy>>(partialRetry))),
  rate: optional(argument(rate)),
  filter: optional(argument(headerFilter)),
  /** If true, a group that is already registered keeps its settings, and those in this request are ignored. */
  keepSettings: option,
  /** Set by consumers with a store. It asks for `markScope` in the reply, and needs feature level 4. */
  marks: option,
  /**
   * If true, the cluster may restore the group's earlier settings after this member leaves, and keeps a rate limit
   * that other members ask for. Otherwise this request's settings apply in full until the next join.
   */
  reversible: optional(refined(flag, { ignoreInvalid: true, checkSpelling: false })),
}
/** The body of a `join` request. It may leave out parts of `retry`, which then get their defaults. */
export interface JoinBody extends Shape<typeof joinRequestFields> {}
export const joinRequest = request<JoinBody>(joinRequestFields, 'JoinRequest')
/** A `join` request whose `retry`, if present, is complete. A setting that is left out gets its default. */
export interface JoinRequest extends JoinBody {
  readonly retry?: RetryPolicy
}

const joinedFields = {
  topic: text,
  topicId: count,
  /** Identifies this group for this topic. The id is never reused. */
  groupId: count,
  /** The revision of the group's settings. It increases with each change. */
  revision: count,
  /**
   * A permanent id of this group for this topic, unique across clusters. A store uses it in the keys of its marks,
   * the rows that record which messages have been handled.
   */
  markScope: optional(text),
}
export interface JoinedTopic extends GroupSettings, Shape<typeof joinedFields> {}

const joinFields = {
  /** Has one item if the request named a topic, and all current matches if it gave a pattern. */
  topics: list(object<JoinedTopic>({ ...joinedFields, orderBy, ...settingFields })),
  /** Identifies the settings that this `join` asked for. The member sends this id in its `session` requests. */
  settingsId: optional(integer),
  /**
   * Set in the reply to a join with `keepSettings` if the cluster no longer has these settings in its history for
   * the topic pattern, for example because the group was removed and registered again. The member that originally
   * set them then rejoins without `keepSettings`.
   */
  forgotten: optional(oneOf(true)),
}
export interface JoinReply extends Shape<typeof joinFields> {}
export const joinReply = object<JoinReply>(joinFields, 'JoinReply')

const groupFields = { group: text }
export interface GroupReply extends Shape<typeof groupFields> {}
export const groupReply = object<GroupReply>(groupFields, 'GroupReply')

const summaryFields = {
  group: text,
  topic: text,
  /**
   * It is `kafka` for a group of Kafka consumers, and absent for a native group. A record of a Kafka group counts as
   * settled once it is below the committed offset. The group's `orderBy` and `retry` have no effect.
   */
  protocol: optional(oneOf('kafka')),
  orderBy,
  paused: flag,
  /** The number of members connected to the nodes that answered. If `lag` is absent, there may be more members. */
  members: count,
  /** The number of records that are not settled. */
  lag: optional(integer),
  /** The time at which the oldest unsettled record was stored. */
  oldestTimestampMs: optional(number),
  deadLetters: optional(integer),
  /** The number of records that are set aside until they are replayed or dropped. `lag` excludes them. */
  parked: optional(integer),
  /** The number of records that retention deleted before the group had settled them. */
  lost: optional(integer),
}
/** Describes one group for one topic. */
export interface GroupSummary extends Shape<typeof summaryFields> {}

const listFields = { groups: list(object<GroupSummary>(summaryFields, 'GroupSummary')), next }
export interface GroupListReply extends Shape<typeof listFields> {}
export const groupListReply = object<GroupListReply>(listFields, 'GroupListReply')

// The `& string` in `UnhandledReason` makes editors show that name instead of these keys.
export const unhandledFields = {
  filtered: count,
  expired: count,
  skipped: count,
  lost: count,
  dropped: count,
  forwarded: count,
  unreadable: count,
}
/**
 * Why a record left a group without being handled.
 * - `filtered`: it did not match the group's filter.
 * - `expired`: its `ttl` had passed.
 * - `skipped`: a reset moved the group past it.
 * - `lost`: retention deleted it, or it had to be parked and parking was at its limit.
 * - `dropped`: `park drop` or `dlq rm` removed it.
 * - `forwarded`: `group forward` copied it to another topic.
 * - `unreadable`: its batch cannot be decoded. The batch's first offset becomes a dead letter instead.
 */
export type UnhandledReason = keyof typeof unhandledFields & string
/** The number of records that left a group unhandled, by reason. The counts never decrease, even after a reset. */
export type UnhandledCounts = Readonly<Record<UnhandledReason, number>>
export const unhandledCounts = object<UnhandledCounts>(unhandledFields, 'UnhandledCounts')

const positionFields = {
  partition: count,
  /** Every record below this offset is settled. It is absent where a Kafka group has not committed. */
  offset: optional(integer),
  /** The number of records that `lag` excludes because a Kafka group has neither committed here nor begun to fetch them. */
  recordsWithoutCommit: optional(count),
  deadLetters: optional(integer),
  parked: optional(integer),
}
const backlogFields = {
  /** The number of records that are not settled. */
  lag: optional(integer),
  /** The size of the unsettled records, estimated from the mean size of the records around them. */
  lagBytes: optional(number),
  /** The time at which the oldest unsettled record was stored. */
  oldestTimestampMs: optional(number),
  /** The number of records that are currently leased to members. */
  leased: optional(integer),
  /** The number of records that wait for their next attempt. */
  waiting: optional(integer),
  /** The number of records that wait for an earlier record with the same key. */
  blocked: optional(integer),
  /** The number of records that retention deleted before the group had settled them. */
  lost: optional(integer),
  /**
   * Counts the records that the group will never handle, by reason. It includes dead letters, and needs feature
   * level 6.
   */
  unhandled: optional(unhandledCounts),
  /** The size of the log that has passed its retention limit, but is kept because this group still needs it. */
  heldBytes: optional(number),
  /** The member to which the partition is assigned, if the group has `orderBy: 'partition'`. */
  member: optional(text),
  /** Says why no further records are delivered, such as `'window-full'`, and which offsets cause that. */
  stopped: optional(text),
}
/** Describes a group's progress in one partition. Every unsettled record is ready, leased, waiting or blocked. */
export interface GroupPartition extends Shape<typeof positionFields & typeof backlogFields> {}
export const groupPartition = object<GroupPartition>(
  { ...positionFields, ...backlogFields },
  'GroupPartition',
)

export const memberFields = {
  /** The member's name. */
  member: text,
  /** The host and process id, as the client reported them. */
  process: text,
  /** The number of handlers that are running. */
  working: count,
  /** The maximum number of handlers that can run in parallel. */
  concurrency: count,
  /** The settings that this member asked for. They are present only if they differ from the group's. */
  settings: optional(object<MemberSettings>(settingFields)),
}
/** Describes one consumer in a group. */
export interface GroupMember extends Shape<typeof memberFields> {}
export const groupMember = object<GroupMember>(memberFields, 'GroupMember')

const detailFields = {
  /** Counts the records that left the group unhandled. It is absent if that is unknown for a partition. */
  unhandled: optional(unhandledCounts),
  partitions: list(groupPartition),
  /**
   * The backlog of dead letters that were replayed but are not settled yet, which `lag` includes. The object is
   * empty if that backlog is unknown.
   */
  replayed: optional(object<Omit<GroupPartition, keyof typeof positionFields>>(backlogFields)),
  /** The connected members. The list is limited to a few thousand, and `members` is the total. */
  connected: list(groupMember),
  /**
   * Lists the earlier filters that are still protected, because members use them or they were replaced recently. A
   * record that matches one of these but not the current filter is parked. The empty filter stands for a member without
   * a filter.
   */
  protectedFilters: optional(list(headerFilter)),
}
/** Describes one group for one topic in detail, with its settings, partitions and members. */
export interface GroupDescription extends GroupSummary, GroupSettings, Shape<typeof detailFields> {}
const descriptionFields = { ...summaryFields, ...settingFields, ...detailFields }

const describeFields = {
  /** Has one item for each topic of the group. */
  topics: list(object<GroupDescription>(descriptionFields, 'GroupDescription')),
  /** Pass this as `after` to get the following page. It is absent on the last page. */
  next,
}
export interface GroupDescribeReply extends Shape<typeof describeFields> {}
export const groupDescribeReply = object<GroupDescribeReply>(describeFields, 'GroupDescribeReply')

const offsets = refined(list(inline({ partition: count, offset: count })), { minItems: 1 })
const atOffsets = closed(inline({ offsets }))
const resetRequestFields = {
  to: optional<GroupStart | ValueOf<typeof atOffsets>>(argument(anyOf(...starts, atOffsets))),
  orderBy: optional(argument(orderBy)),
  /**
   * If true, a consumer with a store skips the repeated records for which it still has marks. It needs feature level 7.
   * Earlier versions ignore the field, so first check that the reply to a dry run has `keepsMarks`.
   */
  keepMarks: option,
  dryRun: option,
}
export interface GroupResetRequest extends Shape<typeof resetRequestFields> {}
export const groupResetRequest = request<GroupResetRequest>(resetRequestFields, 'GroupResetRequest')

const movedFields = {
  partition: count,
  /** The group's offset before the reset. Like the two counts, it is absent where a Kafka group has not committed. */
  from: optional(integer),
  /** The group's offset after the reset. */
  to: count,
  /** The number of already settled records that the reset delivers again. */
  repeated: optional(integer),
  /**
   * The number of unsettled records that will never be delivered. Below feature level 8, it includes the parked records
   * and dead letters before the new offset.
   */
  skipped: optional(integer),
}
type MovedPartition = Shape<typeof movedFields>

const resetFields = {
  /** Lists the partitions in which the reset moved the group's offset. */
  partitions: list(object<MovedPartition>(movedFields)),
  /**
   * The numbers of dead letters and parked records that stay as they are, because the reset does not deliver them again.
   * They include the dead letters that it had no time to check. The field is absent for a Kafka group, and below
   * feature level 8, where a reset discards them.
   */
  kept: optional(inline({ deadLetters: count, parked: count })),
  /** Whether a connected member of the group has a store. It is absent if that is unknown, as when none is connected. */
  usesStore: optional(flag),
  /** True if the request has set `keepMarks`. */
  keepsMarks: optional(flag),
  /** It is `kafka` for a group of Kafka consumers, and absent for a native group. */
  protocol: optional(oneOf('kafka')),
}
/** Describes the effect of resetting a group or, in a dry run, the effect that it would have. */
export interface GroupReset extends Shape<typeof resetFields> {}
export const groupReset = object<GroupReset>(resetFields, 'GroupReset')
