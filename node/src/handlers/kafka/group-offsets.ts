// Serves the requests of Kafka clients that commit, fetch and delete a group's offsets. Clients name topics, and the
// coordinator stores offsets by topic id, so each topic is authorized and looked up here.

import { type PartitionName, QuorateError } from '@quorate/protocol'
import {
  groupBy,
  type KafkaCommit,
  type KafkaMembership,
  type KafkaOutcome,
  type KafkaPartitions,
  utf8ByteLength,
} from '@quorate/protocol/private'
import { groupErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import type { AnyRequest } from '../../api/request.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import { limits } from '../../limits/limits.ts'
import { isAddedAfter } from '../../metadata/state.ts'
import { type GroupDirectory, noMember } from '../../partition/kafka/group-directory.ts'
import type { TransactionDirectory } from '../../partition/kafka/transaction-directory.ts'
import type { CommittedOffset } from '../../partition/parts/kafka-change.ts'
import { sleep, type Task } from '../../scheduling/task.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import type { Authorizing } from '../common/authorize.ts'
import type { Needs } from '../common/context.ts'
import { groupAtTopic } from '../common/group-lookup.ts'
import { synchronize } from '../common/metadata.ts'
import { askCoordinator, whileCoordinating } from './coordinator.ts'
import { confirmTopics } from './current-topics.ts'
import { makeRoomForGroup } from './group-admin.ts'
import { nativeOffsets } from './native-offsets.ts'
import { auditMoves, type OffsetMove } from './offset-audit.ts'
import { attempt, type KafkaCall, oneOperation, serveEach } from './operations.ts'
import { protocolOf, registerKafkaGroup, unregisterKafkaGroup } from './registration.ts'
import type { KafkaAdapters, SessionExchange } from './session.ts'
import {
  findKafkaTopic,
  kafkaNameOf,
  topicNamer,
  topicRefusal,
  visibleKafkaTopic,
} from './topic-names.ts'

type Context = Authorizing & Needs<'host' | 'kafka' | 'metadataLog' | 'peers'>
/** A partition of a request, with its error code so far. `topicId` is 0 if the topic is unknown or not permitted. */
type Resolved = PartitionName & { errorCode: number }
/** An offset of a Kafka group, or of a native group, which has no leader epoch and no metadata. */
type FoundOffset = PartitionName & Partial<CommittedOffset>
type FetchedGroup = NonNullable<KafkaResponse<'OffsetFetch'>['groups']>[number]

const { NONE, TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION } = kafkaErrors
const topicsPerTurn = 256

/** Authorizes and looks up the partitions of a request, in this node's copy of the metadata. */
export function* resolve<Fields>(
  context: Context,
  request: AnyRequest,
  use: 'describe' | 'produce' | 'consume',
  topics: KafkaPartitions<Fields>,
): Task<KafkaPartitions<Fields & Resolved>> {
  const resolved: KafkaPartitions<Fields & Resolved>[number][] = []
  for (const { name, partitions: asked } of topics) {
    const refusal = topicRefusal(context, request, use, name)
    if (refusal?.retriable) throw refusal
    const topic = refusal === undefined ? findKafkaTopic(context, { name }) : undefined
    const missing =
      refusal?.code === 'QUORATE_PERMISSION'
        ? TOPIC_AUTHORIZATION_FAILED
        : UNKNOWN_TOPIC_OR_PARTITION
    const partitions = asked.map((each) => ({
      ...each,
      topicId: topic?.id ?? 0,
      partition: each.partitionIndex,
      errorCode: topic?.partitions[each.partitionIndex] === undefined ? missing : NONE,
    }))
    if (resolved.push({ name, partitions }) % topicsPerTurn === 0) yield* sleep(0)
  }
  return resolved
}

export function withEach<Fields>(topics: KafkaPartitions, fields: Fields): KafkaPartitions<Fields> {
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(({ partitionIndex }) => ({ ...fields, partitionIndex })),
  }))
}

function withoutError<Fields extends KafkaOutcome>(topics: KafkaPartitions<Fields>): Fields[] {
  return topics.flatMap(({ partitions }) =>
    partitions.filter(({ errorCode }) => errorCode === NONE),
  )
}

/** The steps in which OffsetCommit and TxnOffsetCommit differ. Both functions return a Kafka error code. */
interface OffsetStore {
  /** Checks the sender, and stores nothing. */
  admit(groups: GroupDirectory): number
  store(
    offsets: readonly CommittedOffset[],
    groups: GroupDirectory,
    transactions: TransactionDirectory,
  ): number
}

/** Serves OffsetCommit and TxnOffsetCommit. It registers the group for the topics if necessary. */
export function* commitOffsets(
  context: Context,
  request: AnyRequest & { readonly body: KafkaCommit },
  { admit, store }: OffsetStore,
): Task<KafkaResponse<'OffsetCommit'>> {
  const { group, body } = request
  const isRegistered = ({ name }: { readonly name: string }): boolean =>
    context.metadata().groupOf(group, findKafkaTopic(context, { name })?.id ?? 0)?.protocol ===
    'kafka'
  // Only a member's commit for a registered topic can do without the metadata log.
  const known = new Set(body.topics.flatMap(({ name }) => findKafkaTopic(context, { name }) ?? []))
  const isRoutine = body.generationId >= 0 && body.topics.every(isRegistered)
  const refresh = isRoutine ? confirmTopics(context, [...known]) : synchronize(context)
  yield* whileCoordinating(context, refresh)
  const isFirst = !body.topics.every(isRegistered)
  if (protocolOf(context, group) === 'native')
    throw new QuorateError('QUORATE_GROUP_CONFIG_MISMATCH')
  const topics = yield* resolve(context, request, 'consume', body.topics)
  for (const each of withoutError(topics))
    if (utf8ByteLength(each.committedMetadata ?? '') > limits.kafkaOffsetMetadataBytesMax)
      each.errorCode = kafkaErrors.OFFSET_METADATA_TOO_LARGE
  const offsets = withoutError(topics).map((each) => ({
    topicId: each.topicId,
    partition: each.partition,
    offset: each.committedOffset,
    leaderEpoch: each.committedLeaderEpoch,
    metadata: each.committedMetadata ?? '',
  }))
  // Check the sender's membership before registering the group, so that a stale member cannot cause a registration.
  let errorCode = isFirst ? yield* askCoordinator(context, admit) : NONE
  if (errorCode === NONE) {
    if (isFirst) yield* whileCoordinating(context, register(context, group, offsets))
    // Drop the commit if the client has disconnected meanwhile. It could overwrite newer offsets that the client has
    // committed on another connection.
    if (request.caller.closed) throw new QuorateError('QUORATE_TIMEOUT')
    errorCode = yield* storeAndAudit(context, request, offsets, store)
  }
  for (const each of withoutError(topics)) each.errorCode = errorCode
  return { topics }
}

/** Stores the offsets, and audits those that a client from outside the group has moved. Returns a Kafka error code. */
function* storeAndAudit(
  context: Context,
  request: AnyRequest & { readonly body: KafkaCommit },
  offsets: readonly CommittedOffset[],
  store: OffsetStore['store'],
): Task<number> {
  const isAudited = request.body.generationId < 0 && context.guard.auditsRights(request.caller)
  let moves: readonly OffsetMove[] = []
  let outcome = 'QUORATE_UNKNOWN_OUTCOME'
  try {
    const errorCode = yield* askCoordinator(context, (groups, transactions) => {
      const asked = (isAudited ? offsets : []).map((to) => ({
        from: groups.offsetAt(request.group, to)?.offset,
        to,
      }))
      const code = store(offsets, groups, transactions)
      if (code === NONE) moves = asked.filter(({ from, to }) => from !== to.offset)
      return code
    })
    outcome = 'done'
    return errorCode
  } finally {
    if (moves.length > 0) auditMoves(context, request, moves, outcome)
  }
}

function* register(context: Context, group: string, partitions: readonly PartitionName[]): Task {
  if (partitions.length > 0) yield* makeRoomForGroup(context, group)
  for (const topicId of new Set(partitions.map((each) => each.topicId)))
    yield* registerKafkaGroup(context, group, topicId)
}

/** The partitions whose offsets are fetched, by topic. Undefined stands for all partitions that have offsets. */
type Wanted = Map<string, Set<number>> | undefined

/** Merges repeated groups and partitions, so that a small request cannot cause a huge response. */
function wantedByGroup(
  groups: readonly Pick<KafkaRequest<'OffsetFetch'>, 'groupId' | 'topics'>[],
): Map<string, Wanted> {
  const byGroup = new Map<string, Wanted>()
  for (const { groupId, topics } of groups) {
    if (topics === null) byGroup.set(groupId, undefined)
    else if (!byGroup.has(groupId)) byGroup.set(groupId, new Map())
    const wanted = byGroup.get(groupId)
    for (const { name, partitionIndexes } of topics ?? [])
      for (const index of partitionIndexes)
        wanted?.set(name, (wanted.get(name) ?? new Set<number>()).add(index))
  }
  return byGroup
}

interface FetchOptions {
  readonly requireStable: boolean
  readonly sender: KafkaMembership
}

function* fetchOffsets(
  exchange: SessionExchange,
  group: string,
  wanted: Wanted,
  options: FetchOptions,
): Task<FetchedGroup> {
  const topics =
    wanted &&
    Array.from(wanted, ([name, indexes]) => ({
      name,
      partitions: Array.from(indexes, (partitionIndex) => ({ partitionIndex })),
    }))
  // Java consumers before 2.2 use the empty name if they have no `group.id`, and cannot read at all after an error here.
  // No group has that name, so it has no offsets.
  if (group === '') {
    const none = { committedOffset: -1, metadata: '', errorCode: NONE }
    return { groupId: group, errorCode: NONE, topics: withEach(topics ?? [], none) }
  }
  const body = { ...options, topics }
  const outcome = yield* attempt(exchange, 'kafka-fetch-offsets', { group, body }, handleFetch)
  if ('value' in outcome) return { ...outcome.value, groupId: group }
  const errorCode = groupErrorOf(outcome.error)
  // Version 1 of OffsetFetch has no top-level error code, so report the error for each requested partition.
  const failed = exchange.version === 1 ? (topics ?? []) : []
  return {
    groupId: group,
    errorCode,
    topics: withEach(failed, { committedOffset: -1, metadata: '', errorCode }),
  }
}

/** With `requireStable`, a partition for which an open transaction has an offset gets UNSTABLE_OFFSET_COMMIT. */
function* handleFetch(
  context: Context,
  request: KafkaCall<FetchOptions & { readonly topics: KafkaPartitions | undefined }>,
): Task<Omit<FetchedGroup, 'groupId'>> {
  const { group, body } = request
  // Stale metadata could hide the offsets of a new topic, or return those of a deleted topic with the same name.
  yield* whileCoordinating(context, synchronize(context))
  const asked = body.topics && (yield* resolve(context, request, 'describe', body.topics))
  let unstable = new Map<string, PartitionName>()
  let refusal: number = NONE
  let committedTopics: ReadonlySet<number> = new Set()
  const found: readonly FoundOffset[] =
    protocolOf(context, group) === 'native'
      ? yield* whileCoordinating(context, nativeOffsets(context, group))
      : yield* askCoordinator(context, (groups, transactions) => {
          refusal = groups.admitFetch(group, body.sender)
          if (body.requireStable) unstable = transactions.unstable(group)
          committedTopics = groups.committedTopics(group)
          return asked
            ? withoutError(asked).flatMap((each) => groups.offsetAt(group, each) ?? [])
            : groups.offsetsOf(group)
        })
  if (refusal !== NONE) return { errorCode: refusal, topics: [] }
  const all = [...startsInAddedPartitions(context, group, committedTopics), ...found]
  const byKey = new Map<string, FoundOffset>(all.map((each) => [shardKey(each), each]))
  for (const [key, partition] of unstable) byKey.set(key, partition)
  const topics = (asked ?? visiblePartitions(context, request, [...byKey.values()])).map(
    ({ name, partitions }) => ({
      name,
      partitions: partitions.map((each) => {
        const { offset = -1, leaderEpoch = -1, metadata = '' } = byKey.get(shardKey(each)) ?? {}
        // As in Kafka, a partition that does not exist simply has no offset.
        const errorCode = each.errorCode === UNKNOWN_TOPIC_OR_PARTITION ? NONE : each.errorCode
        return {
          partitionIndex: each.partition,
          committedOffset: offset,
          committedLeaderEpoch: isReached(context, each, leaderEpoch) ? leaderEpoch : -1,
          metadata,
          errorCode: unstable.has(shardKey(each)) ? kafkaErrors.UNSTABLE_OFFSET_COMMIT : errorCode,
        }
      }),
    }),
  )
  return { errorCode: NONE, topics }
}

/**
 * Returns true if the partition is known to have reached a leader epoch. A client can commit a higher one, from another
 * cluster or from a deleted topic with the same name. A Java consumer that receives it ignores all metadata with a
 * lower epoch, and so never finds the leader.
 */
function isReached({ cluster }: Context, partition: PartitionName, leaderEpoch: number): boolean {
  const leader = cluster.leaders.current(partition)
  // A term without a leader may come from an isolated candidate, and exceed the real leader's.
  return leader?.node !== undefined && leaderEpoch <= leader.term
}

/**
 * Returns offset 0 for each partition that was added to a topic in which the group commits. Without an offset,
 * a consumer with `auto.offset.reset=latest` would skip what was sent before it noticed the partition.
 */
function startsInAddedPartitions(
  context: Context,
  group: string,
  committedTopics: ReadonlySet<number>,
): FoundOffset[] {
  return context
    .metadata()
    .state.groups.ofName(group)
    .filter(({ topicId }) => committedTopics.has(topicId))
    .flatMap((record) => {
      const { topic } = groupAtTopic(context, record)
      return (topic.growths === undefined ? [] : topic.partitions)
        .filter(({ partition }) => isAddedAfter(topic, partition, record))
        .map(({ partition }) => ({ topicId: topic.id, partition, offset: 0 }))
    })
}

/** Groups partitions by topic, and leaves out the topics that are deleted or that the caller may not describe. */
function visiblePartitions(
  context: Context,
  request: AnyRequest,
  all: readonly PartitionName[],
): KafkaPartitions<Resolved> {
  const sorted = all
    .map((each) => ({ ...each, partitionIndex: each.partition, errorCode: NONE }))
    .sort((one, other) => one.partition - other.partition)
  return [...groupBy(sorted, ({ topicId }) => topicId)].flatMap(([topicId, partitions]) => {
    const topic = visibleKafkaTopic(context, request, topicId)
    return topic ? { name: kafkaNameOf(topic), partitions } : []
  })
}

function* handleDelete(
  context: Context,
  request: KafkaCall<KafkaRequest<'OffsetDelete'>>,
): Task<KafkaResponse<'OffsetDelete'>> {
  const { group } = request
  yield* whileCoordinating(context, synchronize(context))
  if (protocolOf(context, group) === 'native')
    throw new QuorateError('QUORATE_GROUP_CONFIG_MISMATCH')
  const topics = yield* resolve(context, request, 'describe', request.body.topics)
  const emptied = yield* askCoordinator(context, (groups, transactions) => {
    const found = groups.describe(group)
    if (found === undefined) return new QuorateError('QUORATE_UNKNOWN_GROUP')
    if (found.members.length > 0 && found.protocolType !== 'consumer')
      return new QuorateError('QUORATE_GROUP_IN_USE')
    const subscribed = groups.subscribedTopics(group, topicNamer(context))
    for (const each of withoutError(topics.filter(({ name }) => subscribed?.has(name) ?? true)))
      each.errorCode = kafkaErrors.GROUP_SUBSCRIBED_TO_TOPIC
    transactions.withdraw(group, withoutError(topics))
    return groups.deleteOffsets(group, withoutError(topics))
  })
  if (emptied instanceof QuorateError) throw emptied
  for (const topicId of emptied)
    yield* whileCoordinating(context, unregisterKafkaGroup(context, group, topicId))
  return { errorCode: NONE, topics }
}

export const groupOffsetAdapters = {
  OffsetCommit: oneOperation({
    verb: 'kafka-commit-offsets',
    serve: (context, request) =>
      commitOffsets(context, request, {
        admit: (groups) => groups.admitCommit(request.group, request.body),
        store: (offsets, groups, transactions) => {
          const errorCode = groups.commit(request.group, request.body, offsets)
          if (errorCode === NONE) transactions.supersede(request.group, offsets)
          return errorCode
        },
      }),
    failed: (error, { topics }) => ({
      topics: withEach(topics, { errorCode: groupErrorOf(error) }),
    }),
  }),

  *OffsetFetch(exchange, request) {
    const wanted = wantedByGroup(exchange.version >= 8 ? request.groups : [request])
    const senders = new Map(
      request.groups.map(({ groupId, memberId, memberEpoch }) => [
        groupId,
        { ...noMember, memberId: memberId ?? '', generationId: memberEpoch },
      ]),
    )
    const { requireStable } = request
    const groups = yield* serveEach(exchange, wanted.keys(), (group) =>
      fetchOffsets(exchange, group, wanted.get(group), {
        requireStable,
        sender: senders.get(group) ?? noMember,
      }),
    )
    return { ...groups[0], groups }
  },

  OffsetDelete: oneOperation({
    verb: 'kafka-delete-offsets',
    serve: handleDelete,
    failed: (error) => ({ errorCode: groupErrorOf(error), topics: [] }),
  }),
} satisfies Partial<KafkaAdapters>
