// The adapters of Kafka's group APIs. Each group of a request is one operation, so that it is authorized and audited by
// itself. A group or a fetched partition that a request names twice is answered once, which bounds the response.

import type { QuorateError } from '@quorate/protocol'
import type { KafkaPartitions } from '@quorate/protocol/private'
import { type KafkaTranslations, kafkaErrors } from '../../../api/kafka-errors.ts'
import { all, sleep, type Task } from '../../../api/task.ts'
import { refusedJoin, refusedSync } from '../../../partition/kafka/classic-group.ts'
import type { ApiName, KafkaRequest } from '../wire/messages.ts'
import { attempt, type KafkaAdapter, type KafkaExchange } from './context.ts'

const { NONE, COORDINATOR_NOT_AVAILABLE } = kafkaErrors
const groupsAtOnce = 64
const keyTypes = { group: 0, transaction: 1 }
const noBroker = { nodeId: -1, host: '', port: -1 }
const unknownGroup = { groupState: 'Dead', protocolType: '', protocolData: '', members: [] }

const translations: KafkaTranslations = {
  QUORATE_PERMISSION: 'GROUP_AUTHORIZATION_FAILED',
  QUORATE_INVALID_ARGUMENT: 'INVALID_GROUP_ID',
  QUORATE_GROUP_CONFIG_MISMATCH: 'INVALID_GROUP_ID',
  QUORATE_UNKNOWN_GROUP: 'GROUP_ID_NOT_FOUND',
  QUORATE_GROUP_IN_USE: 'NON_EMPTY_GROUP',
  QUORATE_GROUPS_FULL: 'POLICY_VIOLATION',
  QUORATE_OVERLOADED: 'COORDINATOR_LOAD_IN_PROGRESS',
}

/** Any other failure becomes NOT_COORDINATOR, after which every client finds the coordinator and asks again. */
function groupErrorOf({ code }: QuorateError): number {
  return kafkaErrors[translations[code] ?? 'NOT_COORDINATOR']
}

/** Kafka never answers SyncGroup or Heartbeat with COORDINATOR_LOAD_IN_PROGRESS, so clients do not expect it there. */
function memberErrorOf(error: QuorateError): number {
  return error.code === 'QUORATE_OVERLOADED' ? COORDINATOR_NOT_AVAILABLE : groupErrorOf(error)
}

function* forEachGroup<Result>(
  names: Iterable<string>,
  serve: (group: string) => Task<Result>,
): Task<Result[]> {
  const left = [...new Set(names)]
  const results: Result[] = []
  while (left.length > 0) {
    results.push(...(yield* all(left.splice(0, groupsAtOnce).map(serve))))
    if (left.length > 0) yield* sleep(0)
  }
  return results
}

function withEach<Fields>(topics: KafkaPartitions, fields: Fields): KafkaPartitions<Fields> {
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(({ partitionIndex }) => ({ ...fields, partitionIndex })),
  }))
}

function* findCoordinator(exchange: KafkaExchange, keyType: number) {
  // This is the one error for which both Java and librdkafka stop retrying and show the message.
  if (keyType === keyTypes.transaction) {
    const errorMessage =
      'Kafka transactions are not served by quorate; use a producer without transactional.id'
    return { ...noBroker, errorCode: kafkaErrors.CLUSTER_AUTHORIZATION_FAILED, errorMessage }
  }
  if (keyType !== keyTypes.group) {
    const errorMessage = `coordinators of key type ${keyType} are not served by quorate`
    return { ...noBroker, errorCode: kafkaErrors.INVALID_REQUEST, errorMessage }
  }
  const outcome = yield* attempt(exchange, 'kafka-find-coordinator', { body: undefined })
  if ('value' in outcome) return { ...outcome.value, errorCode: NONE }
  return { ...noBroker, errorCode: COORDINATOR_NOT_AVAILABLE, errorMessage: outcome.error.message }
}

function* describeGroup(exchange: KafkaExchange, group: string) {
  const outcome = yield* attempt(exchange, 'kafka-describe-group', { group, body: undefined })
  if ('value' in outcome)
    return { ...(outcome.value ?? unknownGroup), groupId: group, errorCode: NONE }
  return { ...unknownGroup, groupState: '', groupId: group, errorCode: groupErrorOf(outcome.error) }
}

function* deleteGroup(exchange: KafkaExchange, group: string) {
  const outcome = yield* attempt(exchange, 'kafka-delete-group', { group, body: undefined })
  return { groupId: group, errorCode: 'value' in outcome ? NONE : groupErrorOf(outcome.error) }
}

/** The partitions whose offsets are fetched, by topic. Undefined stands for all partitions that have offsets. */
type Wanted = Map<string, Set<number>> | undefined

function wantedByGroup(groups: KafkaRequest<'OffsetFetch'>['groups']): Map<string, Wanted> {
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

function* fetchOffsets(exchange: KafkaExchange, group: string, wanted: Wanted) {
  const body =
    wanted &&
    Array.from(wanted, ([name, indexes]) => ({
      name,
      partitions: Array.from(indexes, (partitionIndex) => ({ partitionIndex })),
    }))
  const outcome = yield* attempt(exchange, 'kafka-fetch-offsets', { group, body })
  if ('value' in outcome) return { groupId: group, errorCode: NONE, topics: outcome.value }
  const errorCode = groupErrorOf(outcome.error)
  // Version 1 has error codes only for partitions.
  const failed = exchange.version === 1 ? (body ?? []) : []
  return {
    groupId: group,
    errorCode,
    topics: withEach(failed, { committedOffset: -1, metadata: '', errorCode }),
  }
}

/** Returns a test for the values of a filter of ListGroups. An empty filter allows everything. */
function filterOf(values: readonly string[]): (value: string) => boolean {
  const allowed = new Set(values.map((value) => value.toLowerCase()))
  return (value) => allowed.size === 0 || allowed.has(value.toLowerCase())
}

type GroupApi = Extract<
  ApiName,
  | `${string}Group${'' | 's'}`
  | `Offset${'Commit' | 'Fetch' | 'Delete'}`
  | 'FindCoordinator'
  | 'Heartbeat'
>

export const groupAdapters: { readonly [Api in GroupApi]: KafkaAdapter<Api> } = {
  *FindCoordinator(exchange, { keyType, coordinatorKeys }) {
    const found = yield* findCoordinator(exchange, keyType)
    return { ...found, coordinators: coordinatorKeys.map((key) => ({ ...found, key })) }
  },

  *JoinGroup(exchange, request) {
    const { caller, clientId, version } = exchange
    // Kafka shows a member's address after a slash, and without its port.
    const body = {
      ...request,
      version,
      clientId,
      clientHost: `/${caller.peer.replace(/:\d+$/, '')}`,
    }
    const outcome = yield* attempt(exchange, 'kafka-join-group', { group: request.groupId, body })
    return 'value' in outcome
      ? outcome.value
      : refusedJoin(groupErrorOf(outcome.error), request.memberId)
  },

  *SyncGroup(exchange, body) {
    const outcome = yield* attempt(exchange, 'kafka-sync-group', { group: body.groupId, body })
    return 'value' in outcome ? outcome.value : refusedSync(memberErrorOf(outcome.error))
  },

  *Heartbeat(exchange, body) {
    const outcome = yield* attempt(exchange, 'kafka-heartbeat', { group: body.groupId, body })
    return 'value' in outcome ? outcome.value : { errorCode: memberErrorOf(outcome.error) }
  },

  *LeaveGroup(exchange, { groupId, memberId, members }) {
    const hasList = exchange.version >= 3
    const body = hasList ? members : [{ memberId, groupInstanceId: null }]
    const outcome = yield* attempt(exchange, 'kafka-leave-group', { group: groupId, body })
    if ('error' in outcome) return { errorCode: groupErrorOf(outcome.error) }
    return hasList ? outcome.value : (outcome.value.members[0] ?? outcome.value)
  },

  *OffsetCommit(exchange, body) {
    const outcome = yield* attempt(exchange, 'kafka-commit-offsets', { group: body.groupId, body })
    if ('value' in outcome) return { topics: outcome.value }
    return { topics: withEach(body.topics, { errorCode: groupErrorOf(outcome.error) }) }
  },

  *OffsetFetch(exchange, request) {
    const wanted = wantedByGroup(exchange.version >= 8 ? request.groups : [request])
    const groups = yield* forEachGroup(wanted.keys(), (group) =>
      fetchOffsets(exchange, group, wanted.get(group)),
    )
    return { ...groups[0], groups }
  },

  *OffsetDelete(exchange, { groupId, topics }) {
    const outcome = yield* attempt(exchange, 'kafka-delete-offsets', {
      group: groupId,
      body: topics,
    })
    if ('value' in outcome) return { errorCode: NONE, topics: outcome.value }
    return { errorCode: groupErrorOf(outcome.error), topics: [] }
  },

  *DescribeGroups(exchange, { groups }) {
    return { groups: yield* forEachGroup(groups, (group) => describeGroup(exchange, group)) }
  },

  *DeleteGroups(exchange, { groupNames }) {
    return { results: yield* forEachGroup(groupNames, (group) => deleteGroup(exchange, group)) }
  },

  *ListGroups(exchange, { statesFilter, typesFilter }) {
    const outcome = yield* attempt(exchange, 'kafka-list-groups', { body: undefined })
    if ('error' in outcome) return { errorCode: COORDINATOR_NOT_AVAILABLE, groups: [] }
    const [hasState, hasType] = [filterOf(statesFilter), filterOf(typesFilter)]
    const groups = outcome.value
      .map((group) => ({ ...group, groupType: 'classic' }))
      .filter(({ groupState, groupType }) => hasState(groupState) && hasType(groupType))
    return { errorCode: NONE, groups }
  },
}
