// The adapters of Kafka's group APIs. They run one operation for each group of a request, so that each group is
// authorized and audited separately. If a request repeats a group, or OffsetFetch repeats a partition, the response
// lists it only once. A small request therefore cannot cause a huge response.

import type { QuorateError } from '@quorate/protocol'
import type { KafkaPartitions } from '@quorate/protocol/private'
import { type KafkaTranslations, kafkaErrors } from '../../../api/kafka-errors.ts'
import { refusedJoin, refusedSync } from '../../../partition/kafka/classic-group.ts'
import { attempt, type KafkaAdapters, type KafkaExchange, serveEach } from '../exchange.ts'
import type { KafkaRequest } from '../wire/messages.ts'

const { NONE, COORDINATOR_NOT_AVAILABLE } = kafkaErrors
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

/** Translates an error. Unlisted ones become NOT_COORDINATOR, which makes clients look up the coordinator and retry. */
export function groupErrorOf({ code }: QuorateError): number {
  return kafkaErrors[translations[code] ?? 'NOT_COORDINATOR']
}

/** Translates an error of SyncGroup or Heartbeat, for which clients do not expect COORDINATOR_LOAD_IN_PROGRESS. */
function memberErrorOf(error: QuorateError): number {
  return error.code === 'QUORATE_OVERLOADED' ? COORDINATOR_NOT_AVAILABLE : groupErrorOf(error)
}

export function withEach<Fields>(topics: KafkaPartitions, fields: Fields): KafkaPartitions<Fields> {
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(({ partitionIndex }) => ({ ...fields, partitionIndex })),
  }))
}

function* findCoordinator(exchange: KafkaExchange, keyType: number) {
  if (keyType !== keyTypes.group && keyType !== keyTypes.transaction) {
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

function* fetchOffsets(
  exchange: KafkaExchange,
  group: string,
  wanted: Wanted,
  requireStable: boolean,
) {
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
  const outcome = yield* attempt(exchange, 'kafka-fetch-offsets', {
    group,
    body: { topics, requireStable },
  })
  if ('value' in outcome) return { groupId: group, errorCode: NONE, topics: outcome.value }
  const errorCode = groupErrorOf(outcome.error)
  // Version 1 of OffsetFetch has no top-level error code, so report the error for each requested partition.
  const failed = exchange.version === 1 ? (topics ?? []) : []
  return {
    groupId: group,
    errorCode,
    topics: withEach(failed, { committedOffset: -1, metadata: '', errorCode }),
  }
}

/** Turns a filter of ListGroups into a predicate. An empty filter allows everything. */
function filterOf(values: readonly string[]): (value: string) => boolean {
  const allowed = new Set(values.map((value) => value.toLowerCase()))
  return (value) => allowed.size === 0 || allowed.has(value.toLowerCase())
}

type GroupApi = Extract<
  keyof KafkaAdapters,
  | `${string}Group${'' | 's'}`
  | `Offset${'Commit' | 'Fetch' | 'Delete'}`
  | 'FindCoordinator'
  | 'Heartbeat'
>

export const groupAdapters: Pick<KafkaAdapters, GroupApi> = {
  *FindCoordinator(exchange, { keyType, coordinatorKeys }) {
    const found = yield* findCoordinator(exchange, keyType)
    return { ...found, coordinators: coordinatorKeys.map((key) => ({ ...found, key })) }
  },

  *JoinGroup(exchange, request) {
    const { caller, clientId, version } = exchange
    // Format `clientHost` as Kafka does, with a leading slash and without the port: `/10.0.0.7`.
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
    const groups = yield* serveEach(exchange, wanted.keys(), (group) =>
      fetchOffsets(exchange, group, wanted.get(group), request.requireStable),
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
    return {
      groups: yield* serveEach(exchange, new Set(groups), (group) =>
        describeGroup(exchange, group),
      ),
    }
  },

  *DeleteGroups(exchange, { groupNames }) {
    return {
      results: yield* serveEach(exchange, new Set(groupNames), (group) =>
        deleteGroup(exchange, group),
      ),
    }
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
