// `describe` returns a topic with the state of every replica, as each node reports it. A node that does not answer in
// time is listed as unreachable. `route` and `leader` return the leader of each partition. Each leader is a hint with a
// Raft term, and the client uses the hint with the highest term.

import type { ReplicaState, TopicDescription } from '@quorate/protocol'
import {
  allowsLargeRecords,
  groupBy,
  type JsonSchema,
  nativeBatchLimit,
  s,
  topicOption,
} from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest } from '../../api/request.ts'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { nativeOptionOf, requestedValue } from '../../metadata/kafka-topic-configs.ts'
import type { TopicMetadata, TopicPartition } from '../../metadata/machine.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import type { ReplicaPlace } from '../../replication/places.ts'
import { all, type Task, waitFor } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { leaderHint, nodeAddresses } from '../common/leaders.ts'
import { catchUp } from '../common/metadata.ts'
import { callUnlessSilent, servedBy } from '../common/peer-calls.ts'
import { countsField, resolveTopic } from '../common/topic-lookup.ts'
import { summaryOf } from './options.ts'

type Context = Needs<
  | 'guard'
  | 'host'
  | 'cluster'
  | 'metadata'
  | 'metadataLog'
  | 'peers'
  | 'replicas'
  | 'olderClients'
  | 'history'
  | 'reports'
>

function* handleDescribe(context: Context, request: ApiRequest<'describe'>): ReplyTask<'describe'> {
  yield* catchUp(context)
  const topic = yield* resolveTopic(context, request, request.topic)
  const nodes = new Set(topic.partitions.flatMap(membersOf).map(({ nodeId }) => nodeId))
  const body = { topicId: topic.id, partitions: topic.partitions.length }
  function* reportsOf(node: string): Task<ReplicaReport[]> {
    const reports = yield* callUnlessSilent(context, node, describeMethod, body)
    return reports?.filter((each) => each.node === node) ?? []
  }
  return descriptionOf(context, topic, (yield* all([...nodes].map(reportsOf))).flat())
}

type ReplicaReport = ReplicaState & { readonly partition: number }

/**
 * The peer request for the states of a node's replicas of one topic. Only the partition number of each state is
 * validated, and the rest is passed to the client unchanged.
 */
const describeMethod: PeerMethod<
  { topicId: number; partitions: number },
  readonly ReplicaReport[],
  Context
> = {
  name: 'describe',
  request: s.inline({ topicId: s.count, partitions: s.count }),
  reply: s.list(
    s.lenient(s.verbatim<ReplicaReport>(s.inline({ partition: s.count }) as JsonSchema)),
  ),
  serve: servedBy(function* (context, { topicId, partitions }) {
    const length = Math.min(partitions, limits.partitionsPerTopicMax)
    const unread = new Set(Array.from({ length }, (_, partition) => partition))
    const meters = context.history.metersOf(topicId)
    const running = meters.filter(({ shard }) => unread.has(shard.partition))
    const steps = context.history.readOpen(
      running,
      ({ replica }): ReplicaReport => replica.describe(),
    )
    const read = yield* context.reports.paced(steps)
    for (const { partition } of read) unread.delete(partition)
    // An actor that is about to start or restart has no meter yet, and answers once it runs.
    const asked = Array.from(unread, (partition) =>
      waitFor<ReplicaReport | undefined>((respond) => {
        const replica = context.replicas.get({ topicId, partition })
        if (!replica?.send({ type: 'describe', respond })) respond(undefined)
      }),
    )
    return [...read, ...(yield* all(asked)).filter((each) => each !== undefined)]
  }),
}

function descriptionOf(
  context: Context,
  topic: TopicMetadata,
  known: readonly ReplicaReport[],
): TopicDescription {
  const byPartition = groupBy(known, ({ partition }) => partition)
  return {
    ...summaryOf(context, topic),
    ...kafkaOptionsField(topic.config),
    partitionStates: topic.partitions.map((places) => {
      const { partition, removing } = places
      const hint = context.cluster.leaders.current({ topicId: topic.id, partition })
      return {
        partition,
        leader: hint?.node ?? null,
        term: hint?.term ?? 0,
        removing: [...new Set(removing.map(({ nodeId }) => nodeId))],
        replicas: membersOf(places).map(({ nodeId, replicaId }) => {
          const state = byPartition.get(partition)?.find((replica) => replica.node === nodeId)
          return state ?? { node: nodeId, replicaId, partition, role: 'unreachable' as const }
        }),
      }
    }),
  }
}

function kafkaOptionsField(config: TopicConfig): Pick<TopicDescription, 'kafkaOptions'> {
  if (config.kafkaOptions === undefined) return {}
  const kafkaOptions = Object.entries(config.kafkaOptions).map(([name, value]) => {
    const option = nativeOptionOf(name)
    if (option === undefined) return { name, value, effect: 'none' as const }
    const used = topicOption(config, option.name)
    if (used === requestedValue(option, value)) return { name, value, effect: 'full' as const }
    return { name, value, effect: 'adjusted' as const, usedValue: String(used) }
  })
  return { kafkaOptions }
}

/**
 * Returns the partition's assigned replicas, followed by those that are being removed but still serve. There is at
 * most one for each node.
 */
export function membersOf({ replicas, removing }: TopicPartition): readonly ReplicaPlace[] {
  if (removing.length === 0) return replicas
  const byNode = new Map([...removing, ...replicas].map((place) => [place.nodeId, place]))
  const wanted = new Set(replicas.map(({ nodeId }) => nodeId))
  return [...replicas, ...[...byNode.values()].filter(({ nodeId }) => !wanted.has(nodeId))]
}

function* handleRoute(context: Context, request: ApiRequest<'route'>): ReplyTask<'route'> {
  const { create, partition, batchBytes } = request.body
  const options = { forProduce: create === true, partition, batchBytes }
  const topic = yield* resolveTopic(context, request, request.topic, options)
  const refusal = context.olderClients.admit(request.caller, topic)
  if (refusal !== undefined) throw refusal
  const sendsLarge =
    allowsLargeRecords(topic.config) && (request.caller.clientLevel ?? 0) >= sizeLevel
  return {
    topic: topic.name,
    topicId: context.cluster.topicIds.toClient(topic.id),
    partitions: topic.partitions.map(({ partition, replicas }) => {
      const hint = context.cluster.leaders.get({ topicId: topic.id, partition })
      return {
        partition,
        term: hint?.term ?? 0,
        replicas: replicas.map(({ nodeId }) => nodeId),
        ...(hint?.node === undefined ? {} : { leader: hint.node }),
      }
    }),
    ...countsField(topic),
    ...(sendsLarge && { maxMessageBytes: nativeBatchLimit(topic.config) }),
    nodes: nodeAddresses(context),
  }
}

function handleLeader(context: Context, request: ApiRequest<'leader'>): undefined {
  const { partition } = request.body
  const topicId = context.cluster.topicIds.fromClient(request.body.topicId)
  if (topicId === undefined) {
    request.respond({ term: 0 })
    return
  }
  const shard = { topicId, partition }
  const hint = leaderHint(context, shard)
  const term = context.cluster.leaders.get(shard)?.term ?? 0
  request.respond(
    hint === undefined ? { term } : { leader: { node: hint.node, address: hint.address }, term },
  )
}

export const describeModule = handlerModule(
  { describe: handleDescribe, route: handleRoute, leader: handleLeader },
  [describeMethod],
)
