// `node-add`, `node-replace`, `node-remove`, `move`, `rebalance`, `can-stop` and `can-stop-zone` manage the cluster's
// nodes and the placement of replicas. A request that changes the cluster is answered once the change is committed.
// Carrying it out takes longer, and `status` and `describe` show the progress. `members` lists the nodes for a plan.

import {
  type CanStopReply,
  type NodeAddReply,
  QuorateError,
  type GroupName as ShardName,
} from '@quorate/protocol'
import { kafkaTopicName } from '@quorate/protocol/private'
import { type AnyRequest, type ApiRequest, invalidRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { kafkaTopicOf } from '../../metadata/kafka-groups.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import { regrowthMoves } from '../../metadata/planner.ts'
import { type ReplicaMove, rebalance } from '../../metadata/rebalance.ts'
import type { MetadataState, NodeRecord } from '../../metadata/state.ts'
import type { Task } from '../../scheduling/task.ts'
import { isMember, type PlanMember } from '../../storage/folder/plan.ts'
import {
  metadataKey,
  metadataShard,
  parseShardKey,
  type ShardKey,
  shardKey,
} from '../../storage/log/log-entry.ts'
import { zonePattern, zoneRule } from '../../text/zone-name.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { applyChange, synchronize } from '../common/metadata.ts'
import { reportRisk } from '../common/risk.ts'
import { missingTopic, resolveTopic } from '../common/topic-lookup.ts'
import { afterElections } from './elections.ts'
import { checkReplacement } from './loss-check.ts'
import { gatherShards, type ShardsAnswer } from './shards.ts'

type Context = Needs<
  | 'guard'
  | 'host'
  | 'cluster'
  | 'metadata'
  | 'metadataLog'
  | 'peers'
  | 'replicas'
  | 'reports'
  | 'givenUp'
  | 'shares'
  | 'log'
>

function* handleNodeAdd(context: Context, request: ApiRequest<'node-add'>): ReplyTask<'node-add'> {
  const { node: nodeId, incarnation, address = '' } = request.body
  const node = { nodeId, incarnation, address }
  checkMember(node)
  yield* applyChange(context, { kind: 'add-node', ...node })
  return nodeAdded(context, node)
}

function* handleNodeReplace(
  context: Context,
  request: ApiRequest<'node-replace'>,
): ReplyTask<'node-replace'> {
  const { node: nodeId, incarnation, address = '' } = request.body
  // If no address is given, the node keeps its old one. `checkMember` needs an address, so it is given a placeholder.
  checkMember({ nodeId, incarnation, address: address === '' ? valid.address : address })
  if (context.givenUp.includes({ nodeId, incarnation })) {
    // This can happen if an earlier `node-replace` was committed, its reply was lost, and the operator then gave up
    // the new incarnation. The cluster would refuse any node that used that incarnation.
    const detail = `incarnation ${incarnation} of ${nodeId} was given up; use a new incarnation`
    throw new QuorateError('QUORATE_WRONG_NODE', detail)
  }
  const warning = yield* checkReplacement(context, request)
  yield* applyChange(context, { kind: 'replace-node', nodeId, incarnation, address })
  const risk = reportRisk(context, request, warning)
  return { ...nodeAdded(context, { nodeId, incarnation }), ...risk }
}

/**
 * Builds the reply to `node-add` and `node-replace`: all nodes of the cluster, including the new one. The new
 * node's data directory is formatted with this list. Throws QUORATE_TIMEOUT if this node has not applied the change
 * yet, for example because it is stopping. The client then repeats the request at another node.
 */
function nodeAdded(
  context: Context,
  { nodeId: node, incarnation }: Pick<NodeRecord, 'nodeId' | 'incarnation'>,
): NodeAddReply {
  const machine = context.metadata()
  if (machine.nodeById(node)?.incarnation !== incarnation) {
    throw new QuorateError(
      'QUORATE_TIMEOUT',
      `this node has not applied the change for ${node} yet; repeat the request`,
    )
  }
  return { node, members: machine.members() }
}

function* handleMembers(context: Context): ReplyTask<'members'> {
  yield* synchronize(context)
  const machine = context.metadata()
  return { clusterId: machine.clusterId, members: machine.members() }
}

function* handleNodeRemove(
  context: Context,
  request: ApiRequest<'node-remove'>,
): ReplyTask<'node-remove'> {
  const node = request.body.node
  yield* applyChange(context, { kind: 'remove-node', nodeId: node })
  return { node }
}

function* handleMove(context: Context, request: ApiRequest<'move'>): ReplyTask<'move'> {
  const { partition, replicas: nodes } = request.body
  const { topic } = request
  const hidden = topic === kafkaTopicName ? kafkaTopicOf(context.metadata().state) : undefined
  const { id: topicId } =
    hidden ?? (yield* resolveTopic(context, request, topic, { unknown: missingTopic }))
  const before = context.metadata().membersOf({ topicId, partition }) ?? []
  const from = before.map(({ nodeId }) => nodeId)
  yield* applyChange(context, { kind: 'change-replicas', topicId, partition, nodes: [...nodes] })
  return { topic, partition, from, to: nodes }
}

function* handleRebalance(
  context: Context,
  request: ApiRequest<'rebalance'>,
): ReplyTask<'rebalance'> {
  const dryRun = request.body.dryRun === true
  yield* synchronize(context)
  const moves = firstMoves(context.metadata().state, (node) => context.cluster.isUp(node))
  if (!dryRun) yield* applyChange(context, { kind: 'set-rebalancing', on: true })
  return { moves: moves.map(({ topic, partition, from, to }) => ({ topic, partition, from, to })) }
}

/** Returns the moves with which a rebalance would begin. */
function firstMoves(state: MetadataState, isUp: (node: string) => boolean): ReplicaMove[] {
  const regrowth = regrowthMoves(state, isUp)
  if (regrowth.length > 0) return regrowth.slice(0, limits.listedGroupsMax)
  const { moves, leaders } = rebalance(state, isUp, limits.listedGroupsMax)
  return [...moves, ...leaders]
}

function* handleCanStop(context: Context, request: ApiRequest<'can-stop'>): ReplyTask<'can-stop'> {
  const node = request.body.node
  yield* synchronize(context)
  const machine = context.metadata()
  if (machine.nodeById(node) === undefined) throw new QuorateError('QUORATE_UNKNOWN_NODE', node)
  return { node, ...(yield* judgeStop(context, request, [node])) }
}

function* handleCanStopZone(
  context: Context,
  request: ApiRequest<'can-stop-zone'>,
): ReplyTask<'can-stop-zone'> {
  const { zone } = request.body
  if (!zonePattern.test(zone)) throw invalidRequest(`zone must have ${zoneRule}`)
  yield* synchronize(context)
  const machine = context.metadata()
  const all = machine.nodes()
  const nodes = all.filter((node) => node.zone === zone).map(({ nodeId }) => nodeId)
  if (nodes.length === 0) {
    const zones = [...new Set(all.flatMap((node) => node.zone ?? []))].sort()
    const known = zones.length === 0 ? 'no node has one' : `the zones are ${zones.join(', ')}`
    const detail = `there is no zone ${zone}; ${known}`
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  return { zone, nodes, ...(yield* judgeStop(context, request, nodes)) }
}

type StopVerdict = Omit<CanStopReply, 'node'>

/** Finds out whether the nodes can be stopped. A refusal that an election may have caused waits for that election. */
function judgeStop(
  context: Context,
  request: AnyRequest,
  nodes: readonly string[],
): Task<StopVerdict> {
  return afterElections(context, request, function* () {
    const answer = yield* gatherShards(context, nodes)
    const report = stopVerdict(context.metadata(), nodes, answer)
    const isCertain = answer.critical.length > 0 && !answer.hasNewLeader
    return { report, showsElection: !report.canStop && !isCertain }
  })
}

function stopVerdict(
  machine: MetadataMachine,
  nodes: readonly string[],
  { led, critical }: ShardsAnswer,
): StopVerdict {
  const answered = new Set(led)
  const own = [...new Set(nodes.flatMap((node) => keysOn(machine, node)))]
  const reasons = new Map<ShardKey, 'no-leader' | 'quorum'>()
  for (const key of own) if (!answered.has(key)) reasons.set(key, 'no-leader')
  for (const key of critical) reasons.set(key, 'quorum')
  const shards = [...reasons].map(([key, reason]) => ({ ...shardName(machine, key), reason }))
  return {
    canStop: shards.length === 0,
    checked: own.length,
    count: shards.length,
    groups: shards.slice(0, limits.listedGroupsMax),
  }
}

/** Returns the keys of the shards that have a replica on the node. */
function keysOn(machine: MetadataMachine, node: string): ShardKey[] {
  const keys = machine.assignmentsOf(node).map(({ shard }) => shardKey(shard))
  const inMetadata = machine.metadataReplicas().some(({ nodeId }) => nodeId === node)
  return inMetadata ? [metadataKey, ...keys] : keys
}

/** Returns the name of a shard as users know it. A deleted topic is named by its id. */
export function shardName(machine: MetadataMachine, key: ShardKey): ShardName {
  const { topicId, partition } = parseShardKey(key)
  if (topicId === metadataShard.topicId) return { topic: null, partition }
  return { topic: machine.topicById(topicId)?.name ?? String(topicId), partition }
}

const valid: PlanMember = { nodeId: 'n1', incarnation: '0'.repeat(16), address: 'host:1' }
const memberRules: Readonly<Record<keyof PlanMember, string>> = {
  nodeId: 'node must have 1 to 32 characters from A-Z a-z 0-9 -',
  incarnation: 'incarnation must be 16 hex digits',
  address: 'address must be host:port',
}

function checkMember(given: PlanMember): void {
  for (const name of ['nodeId', 'incarnation', 'address'] as const) {
    if (!isMember({ ...valid, [name]: given[name] })) throw invalidRequest(memberRules[name])
  }
}

export const membershipModule = handlerModule({
  members: handleMembers,
  'node-add': handleNodeAdd,
  'node-replace': handleNodeReplace,
  'node-remove': handleNodeRemove,
  move: handleMove,
  rebalance: handleRebalance,
  'can-stop': handleCanStop,
  'can-stop-zone': handleCanStopZone,
})
