// The JSON request and reply of `diagnose`, which says why messages pile up and what to do about it. A
// figure that is unknown is absent, never 0.

import {
  anyOf,
  count,
  flag,
  integer,
  list,
  number,
  object,
  oneOf,
  optional,
  request,
  type Schema,
  type Shape,
  text,
} from '../schema/schema.ts'
import { next, type PageRequest, pageFields, texts } from './body-fields.ts'

/** The cause of a backlog, as `quorate doctor` reports it. `healthy` means that nothing is wrong. */
export type BacklogVerdict =
  | 'paused'
  | 'no-member'
  | 'event-loop-blocked'
  | 'disk-slow'
  | 'replication-slow'
  | 'window-full'
  | 'poison-message'
  | 'stuck-handler'
  | 'hot-key'
  | 'hot-partition'
  | 'slow-handler'
  | 'producer-burst'
  | 'too-few-members'
  | 'retention-held'
  | 'scheduled-only'
  | 'waiting-for-store'
  | 'records-expire'
  | 'unknown'
  | 'settings-conflict'
  | 'handlers-fail'
  | 'schedule-ahead'
  | 'restored-half-messages'
  | 'compaction-stopped'
  | 'sends-refused'
  | 'limit-filling'
  | 'two-replicas'
  | 'healthy'
const verdict: Schema<BacklogVerdict> = { type: 'string', description: 'a verdict of doctor' }

const nameFields = {
  /** The name of the topic or group to diagnose. By default, all of them are diagnosed. */
  name: optional(text),
}
export interface DiagnoseRequest extends PageRequest, Shape<typeof nameFields> {}
export const diagnoseRequest = request<DiagnoseRequest>(
  { ...nameFields, ...pageFields },
  'DiagnoseRequest',
)

// The schema is not an enumeration, so that generated clients accept the routes that a later version adds.
const route: Schema<
  'resumeGroup' | 'createTopic' | 'parkRecords' | 'forwardRecords' | 'replayParked'
> = {
  type: 'string',
  description: 'the operationId of a route',
}
const stepRequestFields = {
  group: optional(text),
  topic: optional(text),
  /** Selects records by message id. The routes take an id such as `orders/3/17` as `partition` and `offsets`. */
  ids: optional(texts),
  keys: optional(texts),
  attempts: optional(count),
  untilMs: optional(count),
  to: optional(text),
  partitions: optional(count),
  replicas: optional(count),
  retentionMs: optional(integer),
}
const stepFields = {
  /** The `operationId` of a route of the HTTP API. A later version may use further routes. */
  route,
  /** The parameters of the route's path and the fields of its body. If the path has a partition, visit each one. */
  request: object<Shape<typeof stepRequestFields>>(stepRequestFields),
}
/** One command of a remedy, as a call of the HTTP API. */
export interface RemedyStep extends Shape<typeof stepFields> {}

const findingFields = {
  verdict,
  /** A code such as `'D07'`, which never changes between versions. */
  code: text,
  /** Says in words what is wrong. `advice` says what to do. */
  cause: text,
  advice: text,
  /** Lists shell commands to run in this order. None of them loses a record. */
  commands: texts,
  /**
   * If true, running `commands` clears the backlog. Otherwise they only show more details, and the fix is outside
   * the broker.
   */
  remediable: flag,
  /** Has one step for each of `commands` if `remediable` is true. Older nodes leave it out. */
  steps: optional(list(object<RemedyStep>(stepFields, 'RemedyStep'))),
}
/** One cause of a backlog, with advice on how to fix it. */
export interface Finding extends Shape<typeof findingFields> {}

const rateFields = { arrival: number, settle: number, failure: number }
/** The rates at which records arrive, are settled and fail, in records per second. */
export interface Rates extends Shape<typeof rateFields> {}
const rates = object<Rates>(rateFields, 'Rates')

const memberFields = {
  member: text,
  process: text,
  concurrency: count,
  p50Ms: optional(number),
  p99Ms: optional(number),
  /** The mean number of records in one call of the handler. */
  recordsPerCall: optional(number),
  loopDelayMs: optional(number),
}
export interface MemberEvidence extends Shape<typeof memberFields> {}

const evidenceFields = {
  /** The number of records in the partitions for which a Kafka group has not committed, if any. `lag` excludes them. */
  recordsWithoutCommit: optional(count),
  /** The members of a Kafka group that get no partitions until those with the other group protocol have left, if any. */
  waitingMembers: optional(count),
  /** The number of records that are not settled. */
  lag: optional(integer),
  /** The age of the oldest unsettled record. */
  ageMs: optional(number),
  /** The rates over the last 10 seconds. */
  now: optional(rates),
  /** The rates over the most recent hour in which the group kept up, as observed by the current leaders. */
  usual: optional(rates),
  /**
   * The median time that a handler takes for one record. `usualHandlerMs` is that median for the hour that `usual`
   * covers.
   */
  handlerMs: optional(number),
  usualHandlerMs: optional(number),
  /** The time until the backlog is gone at the current rates. */
  drainMs: optional(anyOf(number, oneOf('never'))),
  /** The number of records that have failed and wait for their next attempt. */
  waiting: optional(integer),
  deadLetters: optional(integer),
  /** The number of records that are set aside until they are replayed or dropped. */
  parked: optional(integer),
  /** The latest error of a handler or its store, with its causes. `errorAgeMs` says how old it is. */
  error: optional(text),
  errorAgeMs: optional(number),
  /** Lists the 50 slowest members. */
  members: list(object<MemberEvidence>(memberFields)),
  /** The number of records that are not due yet. */
  delayed: optional(integer),
  /** Says in words why sends are currently refused or slowed. */
  refusal: optional(text),
  /** The time from a write to its commit in the slowest partition. */
  commitMs: optional(number),
  /** The time that a write with fsync takes on the slowest node. */
  diskMs: optional(number),
}
/** The measurements on which a diagnosis is based. A value that is unknown is absent, never 0. */
export interface Evidence extends Shape<typeof evidenceFields> {}

const scaleFields = {
  /** The number of handlers that can currently run in parallel. */
  handlers: number,
  /** The number of handlers needed to keep up: the arrival rate times the time per record, at a utilization of 0.7. */
  neededHandlers: number,
  /** The current number of members. */
  members: count,
  /** The number of members needed, at the current concurrency, to keep up and also clear the backlog in 5 minutes. */
  desiredMembers: count,
  /**
   * What limits the group's throughput. `keys` means a hot key or too few keys, because only one handler at a time
   * works on each key. `unknown` means that there is no evidence that more handlers would help.
   */
  limitedBy: oneOf(
    'nothing',
    'concurrency',
    'members',
    'partitions',
    'keys',
    'rate',
    'store',
    'unknown',
  ),
}
/** Estimates how many handlers and members a group needs to keep up with its topic. */
export interface Scale extends Shape<typeof scaleFields> {}

const subjectFields = {
  topic: text,
  group: optional(text),
  /** It is `kafka` for a group of Kafka consumers, and otherwise absent. */
  protocol: optional(oneOf('kafka')),
}
const detailFields = {
  /** Lists further findings, the most important first. */
  also: list(object<Finding>(findingFields, 'Finding')),
  evidence: object<Evidence>(evidenceFields, 'Evidence'),
  /** An estimate of the capacity that the group needs. It is present once a member has reported its handler's speed. */
  scale: optional(object<Scale>(scaleFields, 'Scale')),
}
/** The most important finding for one group and topic, or for a topic that has no group. */
export interface Diagnosis extends Finding, Shape<typeof subjectFields & typeof detailFields> {}
const diagnosisFields = { ...subjectFields, ...findingFields, ...detailFields }

const diagnoseFields = { diagnoses: list(object<Diagnosis>(diagnosisFields, 'Diagnosis')), next }
export interface DiagnoseReply extends Shape<typeof diagnoseFields> {}
export const diagnoseReply = object<DiagnoseReply>(diagnoseFields, 'DiagnoseReply')
