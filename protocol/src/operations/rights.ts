// The rights that requests need, and the building blocks of the `needs` column in the table of operations.
// A row only lists what is needed. The node that holds the client's connection decides whether the caller has it.
import type { RatesRequest } from '../bodies/activity-bodies.ts'
import type { SelectionRequest } from '../bodies/dead-letter-bodies.ts'
import type { AlterRequest } from '../bodies/topic-bodies.ts'
import type { TransactOperation } from '../codecs/transact-types.ts'

/**
 * What a request does with a topic. Besides the rights that can be granted, there are three uses:
 * - `ask` is a question to the coordinator of a transaction, and needs produce or consume.
 * - `acknowledge` commits a transaction with an ack, and needs consume.
 * - `decide` checks or decides a half message, or cancels a delayed record, and needs produce or manage.
 *
 * At a dead-letter queue, `ask` and `acknowledge` need only consume on its group.
 */
export type TopicUse =
  ('describe' | 'produce' | 'consume' | 'manage' | 'ask' | 'acknowledge' | 'decide') | ManagingUse
/** The parts of `manage` that Kafka's ACLs allow one by one. `grow` adds partitions, and `configure` changes options. */
type ManagingUse = 'create' | 'grow' | 'configure' | 'delete'
export type GroupUse = 'describe' | 'consume' | 'manage'

/** Something that a request needs. Resources are named as the request names them, which may be by an id. */
export type Need =
  | { readonly on: 'cluster'; readonly role: 'monitor' | 'operator' | 'owner' | 'node' }
  /** The role admin, which the caller does not need for a question about its own user. */
  | { readonly on: 'users'; readonly about?: string | undefined }
  /** The right to take backups, which includes reading every record and every verifier. */
  | { readonly on: 'backup' }
  /** `topic` is a name or a pattern. */
  | { readonly on: 'topic'; readonly use: TopicUse; readonly topic: string }
  /** `topicId` is the id that clients see. */
  | { readonly on: 'topic-id'; readonly use: TopicUse; readonly topicId: number }
  /** `shard` is the key of one of the topic's partitions. */
  | { readonly on: 'shard'; readonly use: TopicUse; readonly shard: string }
  /** The right to use at least one topic in this way. */
  | { readonly on: 'some-topic'; readonly use: 'produce' | 'decide' }
  | { readonly on: 'group'; readonly use: GroupUse; readonly group: string }
  /** The right to act as the Kafka producer with this `transactional.id`. */
  | { readonly on: 'transactional-id'; readonly transactionalId: string }
  /** Each of these three stands for consume on a group and on the topic at which it is registered. */
  | { readonly on: 'group-id'; readonly groupId: number }
  | { readonly on: 'lease'; readonly lease: string }
  | { readonly on: 'session-member'; readonly session: string; readonly member: number }
  /** Sessions and members of producer groups belong to the user who began them. */
  | { readonly on: 'session' | 'producer-member'; readonly name: string }

/** A decoded request. `topic` and `group` are empty unless the operation lists them in `names`. */
export interface Invocation<Body> {
  readonly topic: string
  readonly group: string
  readonly body: Body
}

export function onTopic(use: TopicUse, topic: string): Need {
  return { on: 'topic', use, topic }
}

export function onGroup(use: GroupUse, group: string): Need {
  return { on: 'group', use, group }
}

export function onTopicId(use: TopicUse, topicId: number): Need {
  return { on: 'topic-id', use, topicId }
}

export const login = (): Need[] => []
export const monitor = (): Need[] => [{ on: 'cluster', role: 'monitor' }]
export const operator = (): Need[] => [{ on: 'cluster', role: 'operator' }]
export const admin = (): Need[] => [{ on: 'users' }]
export const takesBackups = (): Need[] => [{ on: 'backup' }]
/** The handler judges each part of the request by itself, because one refused part does not stop the others. */
export const perItem = login
/** The handler judges the topics of the half message when it has found them. */
export const decidesSomewhere = (): Need[] => [{ on: 'some-topic', use: 'decide' }]
export const describesTopic = ({ topic }: Invocation<unknown>): Need[] => [
  onTopic('describe', topic),
]
export const describesGroup = ({ group }: Invocation<unknown>): Need[] => [
  onGroup('describe', group),
]
export const managesGroup = ({ group }: Invocation<unknown>): Need[] => [onGroup('manage', group)]

export function describesRates({ body: { topic, group } }: Invocation<RatesRequest>): Need[] {
  if (topic === undefined && group === undefined) return monitor()
  return [
    ...(topic === undefined ? [] : [onTopic('describe', topic)]),
    ...(group === undefined ? [] : [onGroup('describe', group)]),
  ]
}

/** A selection by headers needs consume, because its count would otherwise reveal the values of the headers. */
export function selectsRecords({ group, topic, body }: Invocation<SelectionRequest>): Need[] {
  const use = body.headers === undefined ? 'describe' : 'consume'
  return [onGroup('manage', group), onTopic(use, topic)]
}

export function managesTopic({ topic, body }: Invocation<AlterRequest>): Need[] {
  return [onTopic('manage', topic), ...(body.importance === undefined ? [] : operator())]
}

/** Returns what one operation of `transact` needs. `topicId` is the topic that the request is sent to. */
export function transactNeeds(step: TransactOperation, topicId: number): Need[] {
  const produce = onTopicId('produce', topicId)
  switch (step.kind) {
    case 'close':
    case 'kafka-release':
      return [{ on: 'cluster', role: 'node' }]
    case 'ask':
      return [onTopicId('ask', topicId)]
    case 'hold':
      return [produce, onTopicId('ask', step.home.topicId)]
    case 'half':
    case 'release':
    case 'drop':
    case 'check-delay':
      return [produce]
    case 'cancel':
      return [onTopicId('decide', topicId)]
    case 'commit': {
      const others = step.others.map((other) => onTopicId('produce', other.topicId))
      if (step.ack === undefined) return [produce, ...others]
      const { session, member } = step.ack
      return [
        onTopicId('acknowledge', topicId),
        ...(step.batch.byteLength > 0 ? [produce] : []),
        ...others,
        { on: 'session', name: session },
        { on: 'session-member', session, member },
      ]
    }
  }
}
