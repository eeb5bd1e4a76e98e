// The JSON bodies of sessions, in which members of groups report on themselves, and of the operations with
// which operators inspect those members and the records in flight.

import {
  count,
  flag,
  inline,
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
import { errorCode, next, place, positive, requestLimits } from './body-fields.ts'
import { type GroupMember, memberFields, orderBy } from './group-bodies.ts'

/** The start of the `step` that a member reports while the cluster refuses a handler's records. The error follows. */
export const refusedSendsStep = 'waiting to send its records: '

/** The limits of what a member may report. A node ignores a report that exceeds them. */
export const reportLimits = {
  errors: 20,
  running: 100,
  stepLength: 200,
  /** The maximum length of an error message or a stack trace. */
  textLength: 512,
  /**
   * The maximum JSON size of all reports in one request. If they do not fit, details such as errors and running
   * handlers are dropped first, and then whole reports.
   */
  bytes: 196_608,
} as const

const amount = refined(number, { minimum: 0 })
const reportedId = refined(text, { maxLength: 256 })
const reportedText = refined(text, { maxLength: reportLimits.textLength })

const loopFields = {
  /** The longest delay of a timer during the last 10 seconds. */
  delayMs: amount,
  /** The share of the last 10 seconds in which the event loop was busy. */
  utilization: optional(amount),
  /** The time and stack trace of the last event-loop stall. It needs the `diagnostics` option. */
  blocked: optional(inline({ timestampMs: amount, stack: reportedText })),
}
/** Describes the event loop of the client process that owns a session. */
export interface LoopReport extends Shape<typeof loopFields> {}
const loopReport = object<LoopReport>(loopFields, 'LoopReport')

const timeFields = {
  p50Ms: amount,
  p99Ms: amount,
  /** The mean number of records in one call. */
  recordsPerCall: refined(number, { minimum: 1 }),
}
/** Describes the calls of a handler that have ended recently. */
export interface HandlerTimes extends Shape<typeof timeFields> {}

const errorFields = {
  /** The error with its stack trace, truncated to 512 bytes. */
  error: reportedText,
  count: amount,
  /** The id of the last message that failed with this error. `timestampMs` says when. */
  id: reportedId,
  timestampMs: amount,
}
export interface MemberError extends Shape<typeof errorFields> {}
const memberError = object<MemberError>(errorFields, 'MemberError')

const runningFields = {
  /** The id of the handler's message, or of the first message of its batch. */
  id: reportedId,
  attempt: amount,
  runningMs: amount,
  /** Set if the handler's abort signal has fired. The handler still blocks its key for up to 30 seconds after that. */
  aborted: optional(oneOf(true)),
  /** The name that the handler last passed to `message.step`. */
  step: optional(refined(text, { maxLength: reportLimits.stepLength })),
  /** The time since the handler last called `message.step`. */
  stepMs: optional(amount),
  /** The stack trace of the handler's last call to `message.step`. It needs the `diagnostics` option. */
  stepStack: optional(reportedText),
}
/** Describes a call of a handler that has not ended yet. */
export interface RunningHandler extends Shape<typeof runningFields> {}
const runningHandler = object<RunningHandler>(runningFields, 'RunningHandler')

const storeFields = {
  /**
   * The mean number of handlers that were waiting for the store to begin a transaction. They are included in
   * `busy`.
   */
  waiting: amount,
  /** How long the longest-waiting handler has been waiting for the store, or 0 if none is waiting. */
  longestMs: amount,
  /** The store's last error for a handler that is still waiting to begin its transaction. */
  error: optional(reportedText),
}
type StoreLoad = Shape<typeof storeFields>

const loadFields = {
  /** The mean number of handlers in use during the last few seconds. */
  busy: amount,
  /** The time per record of the fastest successful handler call since the member started. */
  fastestMs: optional(amount),
  /** The time per record of the fastest recent handler call that succeeded. */
  recentFastestMs: optional(amount),
  /**
   * The difference in duration between the slowest and the fastest of the first `concurrency` handler calls. A
   * large value suggests that handlers queue for a shared resource. Absent until those calls have ended.
   */
  firstSpreadMs: optional(amount),
  /** For a `for await` consumer: whether the loop is waiting for its next message (`asking`) or running its body. */
  iterator: optional(oneOf('asking', 'working')),
  /** Describes the handlers' waits for the store. It is present only if the consumer has a store. */
  store: optional(object<StoreLoad>(storeFields)),
}
type MemberLoad = Shape<typeof loadFields>

const reportFields = {
  /** Says how the handlers spend their time. Clients of older versions do not report it. */
  load: optional(object<MemberLoad>(loadFields, 'MemberLoad')),
  handler: optional(object<HandlerTimes>(timeFields)),
  /** Lists the latest distinct errors, newest first. */
  errors: optional(refined(list(memberError), { maxItems: reportLimits.errors })),
  /** Lists the handlers that have been running longest, oldest first. */
  running: optional(refined(list(runningHandler), { maxItems: reportLimits.running })),
  /** The stack trace of the call that started the consumer. */
  startStack: optional(reportedText),
}
export interface MemberReport extends Shape<typeof reportFields> {
  /** The name of the consumer that this report describes. Its entries for all topics share this `name`. */
  readonly name: string
}
const memberReport = object<MemberReport>({ name: text, ...reportFields }, 'MemberReport')

const sessionMemberFields = {
  /** Identifies the member in `take` and `settle`. The session never reuses the number. */
  member: refined(count, { maximum: 2 ** 32 - 1 }),
  /** The member's name. It must be the same on every node, because keys and partitions are assigned by name. */
  name: refined(text, { minLength: 1, maxLength: 128 }),
  topicId: count,
  groupId: count,
  /** The revision of the group's settings that `join` returned. A node delivers nothing until it has that revision. */
  revision: count,
  /** The `settingsId` that `join` returned. Without it, the member is matched to its settings by `revision`. */
  settingsId: optional(count),
  orderBy,
  concurrency: positive,
  /** The maximum number of records in one call of the handler. The default is 1. */
  batch: optional(positive),
  /** The number of handlers that are running. */
  working: count,
  paused: optional(flag),
  /**
   * If true, each delivery to this member includes `resets`. A consumer with a store needs that count to build its
   * marks, the rows that record which messages it has handled.
   */
  marks: optional(flag),
  /**
   * If true, deliveries to this member include the identities of ticks and of records that were held. A consumer with
   * a store recognises them by that after a restore, which gives them new offsets.
   */
  identities: optional(flag),
  /** The member also accepts replayed dead letters. */
  replays: optional(flag),
}
/** Describes one consumer's membership in a group, for one topic. */
export interface SessionMember extends Shape<typeof sessionMemberFields> {}
const sessionMember = object<SessionMember>(sessionMemberFields, 'SessionMember')

const perMember = { maxItems: requestLimits.sessionMembers }
// Invalid reports are ignored, so that they cannot make the whole `session` request fail.
const lenient = { ignoreInvalid: true }
const sessionRequestFields = {
  /** The client chooses this id, and never uses it for another session. */
  session: matching(/^[!-~]{1,64}$/, '1 to 64 printable ASCII characters'),
  /**
   * The request's sequence number. It increases with each `session`, `take` and `settle` request, so that a node
   * can recognize a stale one.
   */
  sequence: count,
  /**
   * True until the client has received its first reply in this session. If it is not set, a node that does not know
   * the session replies with QUORATE_LEASE_LOST instead of creating the session.
   */
  begins: optional(flag),
  /**
   * The client has received every reply to `take` up to this reply number. When the session moves to a new
   * connection, the records of later replies are redelivered, and this does not count as an attempt.
   */
  received: count,
  /** The host and process id, which are shown to operators. */
  process: refined(text, { maxLength: 300 }),
  /** Lists all members of the session. An omitted member leaves its group, and an empty list ends the session. */
  members: refined(list(sessionMember), perMember),
  loop: optional(refined(loopReport, lenient)),
  /** Has one report for each consumer with something to report. They replace all earlier reports. */
  reports: optional(refined(list(refined(memberReport, lenient)), { ...perMember, ...lenient })),
}
/** Begins a session, keeps it alive, or moves it to the connection that carries this request. */
export interface SessionRequest extends Shape<typeof sessionRequestFields> {}
export const sessionRequest = object<SessionRequest>(sessionRequestFields, 'SessionRequest')

const sessionFields = {
  /** The number of replies to `take` so far. On a new connection, the numbering of replies continues from here. */
  answers: count,
  /** Lists the members that cannot continue, because their topic or group is gone or the group's `orderBy` differs. */
  refused: list(inline({ member: count, code: errorCode, detail: text })),
  /** Set if the node accepts settlements that have the `abandoned` flag. Older nodes leave it out. */
  countsAbandoned: optional(oneOf(true)),
  /**
   * Additional nodes that the listed members should poll. These nodes have dead letters to replay, but no partition
   * of the members' topic.
   */
  further: optional(list(inline({ address: text, members: list(count) }))),
  /** Warnings for members whose settings differ from those of other members of their group. */
  mismatches: optional(list(inline({ detail: text, members: list(count) }))),
}
export interface SessionReply extends Shape<typeof sessionFields> {}
export const sessionReply = object<SessionReply>(sessionFields, 'SessionReply')

const livenessFields = {
  /** The time since the member's last report. Members report every 3 seconds. */
  silentMs: optional(number),
  paused: optional(oneOf(true)),
  loop: optional(loopReport),
}
/** Describes a member as of its last report. Older clients and plain NATS clients send no reports. */
export interface MemberDescription
  extends GroupMember,
    Shape<typeof livenessFields & typeof reportFields> {}
const descriptionFields = { ...memberFields, ...livenessFields, ...reportFields }
export const memberDescription = object<MemberDescription>(descriptionFields, 'MemberDescription')

const membersFields = {
  /** The members, sorted by name. */
  members: list(memberDescription),
  /** Pass this as `after` to get the following page. It is absent on the last page. */
  next,
}
export interface MembersReply extends Shape<typeof membersFields> {}
export const membersReply = object<MembersReply>(membersFields, 'MembersReply')

const inFlightRequestFields = {
  /** The sort order: most attempts first (`attempts`, the default), or longest in flight first (`age`). */
  sort: optional(oneOf('attempts', 'age')),
  /** The maximum number of records to return, up to 500. The default is 100. */
  limit: optional(refined(positive, { maximum: 500 })),
}
export interface InFlightRequest extends Shape<typeof inFlightRequestFields> {}
export const inFlightRequest = request<InFlightRequest>(inFlightRequestFields, 'InFlightRequest')

const recordFields = {
  /** The id of the message, such as `orders/3/17`. */
  id: text,
  ...place,
  offset: count,
  /** The first 256 bytes of the key. If they are not UTF-8, they are in `keyBase64` instead. */
  key: optional(text),
  keyBase64: optional(text),
  /** A `leased` record has been delivered to a member, and a `waiting` one is waiting for its next attempt. */
  state: oneOf('leased', 'waiting'),
  /** The number of the attempt that is running, or that failed last. */
  attempt: count,
  /** The time since the first attempt. It is unknown after a change of leader. */
  ageMs: optional(number),
  /** The time at which a waiting record is due again. Older nodes leave it out. */
  nextAttemptTimestampMs: optional(number),
  /** The member that has the record, or that had it last. */
  member: optional(text),
  /** The error of the last failed attempt. */
  error: optional(text),
  /** The record is a replayed dead letter. */
  replayed: optional(oneOf(true)),
}
/** Describes a record that is leased to a member or is waiting for its next attempt. */
export interface InFlightRecord extends Shape<typeof recordFields> {}
export const inFlightRecord = object<InFlightRecord>(recordFields, 'InFlightRecord')

const inFlightFields = { records: list(inFlightRecord) }
export interface InFlightReply extends Shape<typeof inFlightFields> {}
export const inFlightReply = object<InFlightReply>(inFlightFields, 'InFlightReply')
