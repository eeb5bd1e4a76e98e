// The table of operations: everything that a client can ask of a node. A row says what the request and the
// reply contain, which rights and which feature level the request needs, what it changes, whether it may
// be repeated and which node serves it. The node's dispatcher, its protocol adapters, the client's types and
// the protocol reference are all derived from it. The table knows nothing of subjects or of any other transport.

import { pageRequest } from '../bodies/body-fields.ts'
import * as deadLetters from '../bodies/dead-letter-bodies.ts'
import * as diagnosis from '../bodies/diagnosis-bodies.ts'
import * as groups from '../bodies/group-bodies.ts'
import * as members from '../bodies/member-bodies.ts'
import { receiveReply, receiveRequest } from '../bodies/receive-bodies.ts'
import { readReply, readRequest } from '../bodies/record-bodies.ts'
import * as sends from '../bodies/send-bodies.ts'
import * as topics from '../bodies/topic-bodies.ts'
import * as traces from '../bodies/trace-bodies.ts'
import * as transactions from '../bodies/transaction-bodies.ts'
import type { Chunks } from '../bytes/chunks.ts'
import type { FetchReply, FetchRequest, WriteItem, WriteResult } from '../codecs/api-codec.ts'
import { type ChecksReply, checksRequest } from '../codecs/check-codec.ts'
import type {
  NextRequest,
  PlainAck,
  PlainAckReply,
  PlainMessage,
  PlainRecord,
} from '../codecs/plain-types.ts'
import type { SettleReply, SettleRequestReader } from '../codecs/settle-codec.ts'
import type { TakeRequest } from '../codecs/take-codec.ts'
import type { TransactReply, TransactRequest } from '../codecs/transact-types.ts'
import { kafkaGroupOperations } from '../kafka/kafka-group-operations.ts'
import { kafkaRecordOperations } from '../kafka/kafka-record-operations.ts'
import { kafkaTopicOperations } from '../kafka/kafka-topic-operations.ts'
import { kafkaTransactionOperations } from '../kafka/kafka-transaction-operations.ts'
import { levelOfOptions } from '../options/topic-options.ts'
import { inline, type JsonSchema, oneOf, type ValueOf } from '../schema/schema.ts'
import { accessOperations } from './access-operations.ts'
import { backupOperations } from './backup-operations.ts'
import {
  nothing,
  theGroup,
  theGroupAtTopic,
  theSelection,
  theTopic,
  unlessDryRun,
} from './changes.ts'
import { clusterOperations } from './cluster-operations.ts'
import {
  accessLevel,
  backlogLevel,
  groupsLevel,
  heldLevel,
  scheduleUsersLevel,
  searchLevel,
  sendLevel,
  timerControlLevel,
  timersLevel,
} from './feature-levels.ts'
import { httpOperations } from './http-operations.ts'
import { type BodySchema, empty, encoded, type Operation, operation } from './operation.ts'
import { quotaOperations } from './quota-operations.ts'
import {
  decidesSomewhere,
  describesGroup,
  describesTopic,
  login,
  managesGroup,
  managesTopic,
  monitor,
  onGroup,
  onTopic,
  onTopicId,
  perItem,
  selectsRecords,
} from './rights.ts'

function takesDeadLetters(
  meaning: string,
): Operation<deadLetters.TakeDeadLetters, deadLetters.DeadLettersTaken> {
  return {
    meaning,
    names: ['group'],
    request: deadLetters.takeDeadLetters,
    reply: deadLetters.deadLettersTaken,
    needs: managesGroup,
    changes: unlessDryRun<deadLetters.TakeDeadLetters>(theGroup),
    level: (filter) => deadLetters.levelOfFilter(filter) ?? heldLevel,
    retry: 'safe',
    servedBy: 'all',
  }
}

type Selection = Operation<deadLetters.SelectionRequest, deadLetters.SelectionReply>

function selects(
  meaning: string,
  needs: Selection['needs'] = selectsRecords,
  changes: Selection['changes'] = unlessDryRun(theSelection),
): Selection {
  return {
    meaning,
    names: ['group', 'topic'],
    request: deadLetters.selectionRequest,
    reply: deadLetters.selectionReply,
    needs,
    changes,
    level: backlogLevel,
    retry: 'safe',
    servedBy: 'forward',
  }
}

function reschedules(
  meaning: string,
  retry: 'safe' | 'unsafe',
): Operation<sends.RescheduleRequest, ValueOf<typeof sends.rescheduleReply>> {
  return {
    meaning,
    names: ['topic'],
    request: sends.rescheduleRequest,
    reply: sends.rescheduleReply,
    needs: ({ topic }) => [onTopic('decide', topic)],
    changes: ({ topic, body }) => `topic ${topic}, timer ${JSON.stringify(body.timer ?? body.id)}`,
    level: timerControlLevel,
    retry,
    servedBy: 'forward',
  }
}

function changesGroup(meaning: string): Operation<undefined, groups.GroupReply> {
  return {
    meaning,
    names: ['group'],
    request: empty,
    reply: groups.groupReply,
    needs: managesGroup,
    changes: theGroup,
    retry: 'unsafe',
    servedBy: 'all',
  }
}

export const operations = {
  // Records
  produce: operation({
    meaning: 'Appends one record. This is for clients without the quorate library.',
    names: ['topic'],
    request: encoded<PlainRecord>('raw value'),
    reply: topics.produceReply,
    needs: ({ topic }) => [onTopic('produce', topic)],
    changes: nothing,
    retry: 'unsafe',
    servedBy: 'forward',
    oneWay: true,
  }),
  send: operation({
    meaning: 'Stores records at once, after a delay or on a schedule.',
    names: ['topic'],
    request: encoded<sends.SendRequest>('raw value'),
    reply: sends.sendReply,
    needs: ({ topic }) => [onTopic('produce', topic)],
    changes: nothing,
    level: sends.levelOfSend,
    retry: 'unsafe',
    servedBy: 'forward',
    oneWay: true,
  }),
  ...httpOperations,
  cancel: operation({
    meaning: 'Cancels a delayed record, a timer or a schedule.',
    names: ['topic'],
    request: sends.cancelRequest,
    reply: sends.cancelReply,
    needs: ({ topic }) => [onTopic('decide', topic)],
    changes: nothing,
    level: ({ timer }) => (timer === undefined ? heldLevel : timersLevel),
    retry: 'safe',
    servedBy: 'forward',
  }),
  delayed: operation({
    meaning: 'Lists the delayed records of a topic by due time.',
    names: ['topic'],
    request: sends.delayedRequest,
    reply: sends.delayedReply,
    needs: ({ topic }) => [onTopic('consume', topic)],
    changes: nothing,
    level: sendLevel,
    retry: 'safe',
    servedBy: 'all',
  }),
  'schedule-list': operation({
    meaning: 'Lists the schedules of all topics, without their values and headers.',
    request: sends.scheduleListRequest,
    reply: sends.scheduleListReply,
    needs: ({ body: { topic, setBy } }) => [
      ...(topic === undefined ? [] : [onTopic('describe', topic)]),
      ...(setBy === undefined ? [] : monitor()),
    ],
    changes: nothing,
    level: scheduleUsersLevel,
    retry: 'safe',
    servedBy: 'all',
  }),
  'schedule-pause': reschedules('Stops the ticks of a schedule.', 'safe'),
  'schedule-resume': reschedules('Lets a paused schedule tick again from now on.', 'safe'),
  fire: reschedules(
    'Delivers a delayed record or a timer now, or makes a schedule write an additional tick.',
    'unsafe',
  ),
  read: operation({
    meaning: 'Returns records as JSON, by offset, time, key or text.',
    names: ['topic'],
    request: readRequest,
    reply: readReply,
    level: ({ contains }) => (contains === undefined ? accessLevel : searchLevel),
    waitMs: ({ waitMs = 0 }) => waitMs,
    needs: ({ topic }) => [onTopic('consume', topic)],
    changes: nothing,
    retry: 'safe',
    servedBy: 'all',
  }),
  write: operation({
    meaning: 'Appends record batches, and returns a result for each.',
    request: encoded<readonly WriteItem[]>('binary WriteRequest'),
    reply: encoded<readonly WriteResult[]>('binary WriteReply'),
    needs: perItem,
    changes: nothing,
    retry: 'safe',
    servedBy: 'leader',
  }),
  fetch: operation({
    meaning: 'Reads record batches from an offset, with a long poll.',
    request: encoded<FetchRequest>('binary FetchRequest'),
    reply: encoded<FetchReply>('binary FetchReply'),
    needs: ({ body }) => [onTopicId('consume', body.topicId)],
    changes: nothing,
    retry: 'safe',
    servedBy: 'leader',
  }),
  producer: operation({
    meaning: 'Returns a new producer id.',
    request: empty,
    reply: topics.producerReply,
    needs: () => [{ on: 'some-topic', use: 'produce' }],
    changes: nothing,
    retry: 'safe',
    servedBy: 'any',
  }),
  offsets: operation({
    meaning: 'Returns the earliest or latest offset of a partition, or the first offset at a time.',
    names: ['topic'],
    request: topics.offsetsRequest,
    reply: topics.offsetsReply,
    needs: describesTopic,
    changes: nothing,
    retry: 'safe',
    servedBy: 'forward',
  }),

  // Topics
  route: operation({
    meaning:
      "Returns a topic's id, its partitions with their leaders, and the addresses of the nodes.",
    names: ['topic'],
    request: topics.routeRequest,
    reply: topics.route,
    needs: describesTopic,
    changes: nothing,
    retry: 'safe',
    servedBy: 'any',
  }),
  leader: operation({
    meaning: 'Returns the leader and term of one partition, as this node knows them.',
    request: topics.leaderRequest,
    reply: topics.leaderReply,
    needs: login,
    changes: nothing,
    retry: 'safe',
    servedBy: 'any',
    withoutQuorum: true,
  }),
  create: operation({
    meaning: 'Creates a topic.',
    names: ['topic'],
    request: topics.createRequest,
    reply: topics.topicSummary,
    needs: managesTopic,
    changes: theTopic,
    level: levelOfOptions,
    retry: 'unsafe',
    servedBy: 'any',
  }),
  alter: operation({
    meaning: 'Changes the options of a topic, or adds partitions to it.',
    names: ['topic'],
    request: topics.alterRequest,
    reply: topics.topicSummary,
    needs: managesTopic,
    changes: theTopic,
    level: (body) => Math.max(groupsLevel, levelOfOptions(body)),
    retry: 'unsafe',
    servedBy: 'any',
  }),
  delete: operation({
    meaning: 'Deletes a topic and its records.',
    names: ['topic'],
    request: topics.deleteRequest,
    reply: topics.deleteReply,
    needs: ({ topic }) => [onTopic('manage', topic)],
    changes: theTopic,
    retry: 'unsafe',
    servedBy: 'any',
  }),
  list: operation({
    meaning: 'Lists the topics.',
    request: topics.listRequest,
    reply: topics.listReply,
    needs: login,
    changes: nothing,
    retry: 'safe',
    servedBy: 'any',
  }),
  describe: operation({
    meaning: 'Returns one topic with the state of every replica.',
    names: ['topic'],
    request: empty,
    reply: topics.topicDescription,
    needs: describesTopic,
    changes: nothing,
    retry: 'safe',
    servedBy: 'all',
    withoutQuorum: true,
  }),

  // Consuming
  join: operation({
    meaning: 'Registers a group, with its settings, at a topic or pattern.',
    names: ['group'],
    request: groups.joinRequest,
    reply: groups.joinReply,
    needs: ({ group, body }) => [onGroup('consume', group), onTopic('consume', body.topic)],
    // The handler audits a change of the group's settings.
    changes: nothing,
    level: ({ marks }) => (marks ? heldLevel : groupsLevel),
    retry: 'safe',
    servedBy: 'all',
  }),
  session: operation({
    meaning: "Says which of a client's members are alive. A member that is left out has left.",
    request: members.sessionRequest,
    reply: members.sessionReply,
    // The handler judges each member.
    needs: ({ body }) => [{ on: 'session', name: body.session }],
    changes: nothing,
    retry: 'safe',
    servedBy: 'leader',
  }),
  take: operation({
    meaning: 'Returns messages for the members of a session, with a long poll.',
    request: encoded<TakeRequest>('binary TakeRequest'),
    reply: encoded<Chunks>('binary TakeReply'),
    needs: ({ body }) => [{ on: 'session', name: body.session }],
    changes: nothing,
    retry: 'safe',
    servedBy: 'leader',
  }),
  settle: operation({
    meaning: 'Acknowledges, fails or gives back messages, and returns a result for each.',
    request: encoded<SettleRequestReader>('binary SettleRequest'),
    reply: encoded<SettleReply>('binary SettleReply'),
    needs: ({ body }) => [{ on: 'session', name: body.head.session }],
    changes: nothing,
    retry: 'safe',
    servedBy: 'leader',
  }),
  next: operation({
    meaning:
      'Returns one message of a group, or status 404. This is for clients without the quorate library.',
    names: ['group', 'topic'],
    request: encoded<NextRequest>('empty'),
    reply: encoded<PlainMessage | undefined>('raw value'),
    needs: ({ group, topic }) => [onGroup('consume', group), onTopic('consume', topic)],
    changes: nothing,
    retry: 'unsafe',
    servedBy: 'forward',
  }),
  receive: operation({
    meaning: 'Leases a batch of messages of a group, with a long poll.',
    names: ['group', 'topic'],
    request: receiveRequest,
    reply: receiveReply,
    level: accessLevel,
    waitMs: ({ waitMs = 0 }) => waitMs,
    needs: ({ group, topic }) => [onGroup('consume', group), onTopic('consume', topic)],
    changes: nothing,
    retry: 'unsafe',
    servedBy: 'forward',
  }),
  ack: operation({
    meaning: 'Settles, renews or reads a message that `next` or `receive` returned.',
    names: ['lease'],
    request: encoded<PlainAck>('+ACK, -NAK, +WPI, +TERM, +GET'),
    reply: inline({ ok: oneOf(true) }, 'AckReply') as BodySchema<PlainAckReply>,
    needs: ({ body }) => [{ on: 'lease', lease: body.lease.id }],
    // A node of an earlier version does not know `+GET`.
    level: ({ kind }) => (kind === 'value' ? accessLevel : undefined),
    changes: nothing,
    retry: 'unsafe',
    servedBy: 'forward',
    oneWay: true,
  }),

  // Managing groups
  'group-list': operation({
    meaning: 'Lists the groups.',
    request: pageRequest,
    reply: groups.groupListReply,
    needs: login,
    changes: nothing,
    retry: 'safe',
    servedBy: 'all',
  }),
  'group-describe': operation({
    meaning: 'Returns the lag, record states and members of a group.',
    names: ['group'],
    request: pageRequest,
    reply: groups.groupDescribeReply,
    needs: describesGroup,
    changes: nothing,
    retry: 'safe',
    servedBy: 'all',
  }),
  'group-members': operation({
    meaning: 'Returns what the members of a group report about themselves.',
    names: ['group'],
    request: pageRequest,
    reply: members.membersReply,
    needs: describesGroup,
    changes: nothing,
    retry: 'safe',
    servedBy: 'all',
  }),
  'group-inflight': operation({
    meaning: 'Lists the records that are leased or wait for a retry.',
    names: ['group'],
    request: members.inFlightRequest,
    reply: members.inFlightReply,
    needs: describesGroup,
    changes: nothing,
    retry: 'safe',
    servedBy: 'all',
  }),
  'group-reset': operation({
    meaning: 'Moves a group to another position, or changes its order.',
    names: ['group', 'topic'],
    request: groups.groupResetRequest,
    reply: groups.groupReset,
    needs: ({ group, topic }) => [onGroup('manage', group), onTopic('describe', topic)],
    changes: unlessDryRun<groups.GroupResetRequest>(theGroupAtTopic),
    retry: 'unsafe',
    servedBy: 'all',
  }),
  'group-pause': changesGroup('Stops delivering messages to a group.'),
  'group-resume': changesGroup('Ends the pause of a group.'),
  'group-delete': changesGroup('Deletes a group with its positions and dead letters.'),

  // Dead letters and parked records
  'dlq-list': operation({
    meaning: 'Lists the dead letters of a group, newest first.',
    names: ['group'],
    request: deadLetters.deadLettersRequest,
    reply: deadLetters.deadLettersReply,
    needs: ({ group }) => [onTopic('consume', `$dlq.${group}`)],
    changes: nothing,
    level: deadLetters.levelOfFilter,
    retry: 'safe',
    servedBy: 'all',
  }),
  'dlq-replay': takesDeadLetters(
    'Delivers dead letters to their group again. Repeat it until the reply has no `next`.',
  ),
  'dlq-delete': takesDeadLetters('Deletes dead letters. Repeat it until the reply has no `next`.'),
  'group-forward': selects(
    'Copies records of one partition to another topic, and settles them.',
    ({ group, topic, body }) => [
      onGroup('manage', group),
      onTopic('consume', topic),
      // The handler refuses a request without `to`.
      ...(body.to === undefined ? [] : [onTopic('produce', body.to)]),
    ],
  ),
  'group-park': selects('Parks records of one partition.'),
  'park-list': selects(
    'Lists the parked records of one partition by offset.',
    ({ group, topic }) => [onGroup('describe', group), onTopic('consume', topic)],
    nothing,
  ),
  'park-replay': selects('Delivers parked records to their group again.'),
  'park-drop': selects('Drops parked records.'),

  // Transactions
  transact: operation({
    meaning: 'Prepares, commits or drops batches in one partition, and returns a result for each.',
    request: encoded<TransactRequest>('binary TransactRequest'),
    reply: encoded<TransactReply>('binary TransactReply'),
    needs: perItem,
    changes: nothing,
    retry: 'safe',
    servedBy: 'leader',
  }),
  clock: operation({
    meaning: 'Returns the cluster time, which is the time that the nodes agree on.',
    request: transactions.clockRequest,
    reply: transactions.clockReply,
    needs: login,
    changes: nothing,
    level: ({ level = 0 }) => Math.max(level, heldLevel),
    retry: 'safe',
    servedBy: 'any',
    withoutQuorum: true,
  }),
  checks: operation({
    meaning: 'Returns the half messages that a producer should decide, with a long poll.',
    request: checksRequest,
    reply: encoded<ChecksReply>('binary ChecksReply'),
    // The handler judges each half message.
    needs: ({ body: { topic, member } }) => [
      topic === undefined ? { on: 'some-topic', use: 'produce' } : onTopic('produce', topic),
      { on: 'producer-member', name: member },
    ],
    changes: nothing,
    retry: 'safe',
    servedBy: 'leader',
  }),
  'txn-list': operation({
    meaning: 'Lists the undecided transactions, oldest first.',
    request: transactions.listRequest,
    reply: transactions.listReply,
    needs: login,
    changes: nothing,
    retry: 'safe',
    servedBy: 'all',
  }),
  'txn-check': operation({
    meaning: 'Asks a producer about a half message now.',
    request: transactions.checkRequest,
    reply: transactions.decisionReply,
    needs: decidesSomewhere,
    changes: ({ body }) => (body.dryRun ? undefined : `half message ${body.id}`),
    retry: 'safe',
    servedBy: 'all',
  }),
  'txn-decide': operation({
    meaning: 'Commits or rolls back a half message.',
    request: transactions.decideRequest,
    reply: transactions.decisionReply,
    needs: decidesSomewhere,
    changes: ({ body }) => `half message ${body.id}, ${body.decision}`,
    retry: 'safe',
    servedBy: 'all',
  }),

  // Diagnosis
  diagnose: operation({
    meaning: 'Says why a backlog grows.',
    request: diagnosis.diagnoseRequest,
    reply: diagnosis.diagnoseReply,
    needs: login,
    changes: nothing,
    retry: 'safe',
    servedBy: 'all',
    withoutQuorum: true,
  }),
  trace: operation({
    meaning: 'Says what became of a record in each group.',
    names: ['topic'],
    request: traces.traceRequest,
    reply: traces.recordTrace,
    needs: describesTopic,
    changes: nothing,
    retry: 'safe',
    servedBy: 'all',
  }),
  'find-key': operation({
    meaning: 'Finds a record by its idempotency key.',
    names: ['topic'],
    request: traces.findKeyRequest,
    reply: traces.findKeyReply,
    needs: describesTopic,
    changes: nothing,
    retry: 'safe',
    servedBy: 'all',
  }),

  ...clusterOperations,
  ...kafkaTopicOperations,
  ...kafkaRecordOperations,
  ...backupOperations,
  ...accessOperations,
  ...quotaOperations,
  ...kafkaGroupOperations,
  ...kafkaTransactionOperations,
}

/** The name of an operation. */
export type Verb = keyof typeof operations
/** An operation that has a NATS subject. Those whose names begin with `kafka-` or `http-` belong to that door alone. */
export type SubjectVerb = Exclude<Verb, `${'kafka' | 'http'}-${string}`>
export type RequestOf<Each extends Verb> = ValueOf<(typeof operations)[Each]['request']>
export type ReplyOf<Each extends Verb> = ValueOf<(typeof operations)[Each]['reply']>

/** Returns an operation's row with its request and reply types, even if the verb is a type parameter. */
export function operationOf<Each extends Verb>(
  verb: Each,
): Operation<RequestOf<Each>, ReplyOf<Each>> {
  return operations[verb] as unknown as Operation<RequestOf<Each>, ReplyOf<Each>>
}

/** A summary of one operation of the API. */
export interface VerbRow {
  readonly verb: Verb
  /** Set if a group name follows the verb in the subject. */
  readonly group?: true
  /** Set if the subject ends in the name of a lease that a node has issued. */
  readonly lease?: true
  /** True if the subject ends in a topic name. */
  readonly topic: boolean
  readonly request: string
  readonly reply: string
  /** `leader` means that only the partition's leader serves the request, and `any` that every node does. */
  readonly servedBy: 'any' | 'leader'
  readonly meaning: string
}

const subjectVerbs = Object.keys(operations).filter((verb) => !/^(kafka|http)-/.test(verb))

export const verbTable: readonly VerbRow[] = (subjectVerbs as SubjectVerb[]).map((verb) => {
  const { names = [], request, reply, servedBy, meaning } = operationOf(verb)
  const nameOf = (body: JsonSchema & { readonly encoding?: string }): string =>
    body.encoding ?? `JSON ${body.title}`
  return {
    verb,
    topic: names.includes('topic'),
    ...(names.includes('group') && { group: true }),
    ...(names.includes('lease') && { lease: true }),
    servedBy: servedBy === 'leader' ? 'leader' : 'any',
    request: nameOf(request),
    reply: nameOf(reply),
    meaning,
  }
})
