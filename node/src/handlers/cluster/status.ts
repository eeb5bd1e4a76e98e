// `status` returns the state of the cluster as each node reports it, and the moves in progress. A node that does not
// answer is listed as down. `degrade` starts or ends the refusal of sends to less important topics.

import type { ClusterStatus, DegradeReply, NodeStatus } from '@quorate/protocol'
import { type JsonSchema, s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import { reducedTopics } from '../../metadata/reduced-topics.ts'
import { wantedReplicas } from '../../metadata/state.ts'
import { zoneRisks } from '../../metadata/zone-risks.ts'
import { isInFlight } from '../../replication/places.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { all, type Task } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type OwnStatus, type ReplyTask } from '../common/context.ts'
import { fillingLimits } from '../common/filling-limits.ts'
import { applyChange, catchUpMethod } from '../common/metadata.ts'
import { callAll, callUnlessSilent, servedInSteps } from '../common/peer-calls.ts'
import { afterElections } from './elections.ts'
import { shardName } from './membership.ts'
import { gatherShards, type ShardsAnswer, shardsMethod } from './shards.ts'

type Context = Needs<
  | 'host'
  | 'cluster'
  | 'metadata'
  | 'metadataLog'
  | 'peers'
  | 'replicas'
  | 'health'
  | 'degrading'
  | 'guard'
  | 'usage'
  | 'reports'
  | 'held'
>

/** Returns a node's own status. The reply is only loosely validated, because older versions leave fields out. */
const statusMethod: PeerMethod<object, OwnStatus, Context> = {
  name: 'status',
  request: s.inline({}),
  // The other fields differ between versions, and are passed to the client unchecked.
  reply: s.verbatim<OwnStatus>(s.inline({ node: s.text }) as JsonSchema),
  serve: servedInSteps(ownStatus),
}

function* ownStatus(context: Context): Steps<OwnStatus> {
  const filling = fillingLimits(context, yield* context.usage.filling())
  yield
  const status = yield* context.health.status()
  return { ...status, ...(filling.length > 0 && { fillingLimits: filling }) }
}

function handleStatus(context: Context, request: ApiRequest<'status'>): ReplyTask<'status'> {
  return afterElections(context, request, function* () {
    const nodeIds = context.cluster.nodeIds().toSorted()
    const ofNodes = all(nodeIds.map((node) => nodeStatus(context, node)))
    const [nodes, shards] = yield* all([ofNodes, gatherShards(context, [])])
    const report = statusOf(context, nodes, shards)
    // A node is not ready while it knows no metadata leader, or opens a replica that it has just been given.
    const isAnyUnready = nodes.some((node) => node.up && !node.ready)
    const showsElection = isAnyUnready || report.metadataLeader === null || !!shards.hasNewLeader
    return { report, showsElection }
  })
}

function* nodeStatus(context: Context, node: string): Task<NodeStatus> {
  const own = yield* callUnlessSilent(context, node, statusMethod, {})
  const { zone, kafka } = context.metadata().nodeById(node) ?? {}
  const broker = kafka && { brokerId: kafka.brokerId }
  if (own?.node === node) return { ...own, ...broker, up: true }
  const known = context.cluster.members().nodes.find(({ nodeId }) => nodeId === node)
  return {
    node,
    up: false,
    ...(known && { incarnation: known.incarnation }),
    ...(zone !== undefined && { zone }),
    ...broker,
  }
}

function statusOf(
  context: Context,
  nodes: readonly NodeStatus[],
  shards: ShardsAnswer,
): ClusterStatus {
  const machine = context.metadata()
  const leader = context.cluster.metadataLeader()
  const moves = movesOf(machine)
  const risks = zoneRisks(machine.state)
  const locked = context.guard.current.table?.locked
  const hasTls = nodes.some((node) => node.up && node.tls !== undefined)
  return {
    clusterId: machine.clusterId,
    answeredBy: context.cluster.self,
    metadataLeader: leader.node ?? null,
    metadataTerm: leader.term,
    metadataVoters: machine.state.metadataPlaces.voters.map(({ nodeId }) => nodeId),
    topics: machine.clientTopics().length,
    nodes,
    leaving: machine
      .nodes()
      .filter(({ leaving }) => leaving)
      .map(({ nodeId }) => ({ node: nodeId, replicas: machine.assignmentsOf(nodeId).length })),
    moves: moves.slice(0, limits.listedGroupsMax),
    movesCount: moves.length,
    underReplicated: shards.missing.map(({ key, voters, nodes: missing }) => ({
      ...shardName(machine, key),
      voters,
      missing,
    })),
    underReplicatedCount: shards.missingCount,
    rebalancing: machine.state.rebalancing,
    level: machine.state.level,
    levelHeldBy: context.health.levelHeldBy(),
    ...(locked !== undefined && (locked || hasTls) && { locked }),
    ...(risks && {
      zoneRisks: risks.slice(0, limits.listedGroupsMax),
      zoneRisksCount: risks.length,
    }),
    ...reducedOf(machine),
    ...degradedNow(context),
    ...lastBackupOf(context),
  }
}

function lastBackupOf(context: Context): Pick<ClusterStatus, 'lastBackup'> {
  const timeMs = context.metadata().state.lastBackupMs
  if (timeMs === undefined) return {}
  return {
    lastBackup: { timeMs, ageMs: Math.max(0, Math.floor(context.held.clusterTimeMs()) - timeMs) },
  }
}

function reducedOf({
  state,
}: MetadataMachine): Pick<ClusterStatus, 'reducedTopics' | 'reducedTopicsCount'> {
  const all = reducedTopics(state)
  if (all.length === 0) return {}
  const listed = all.slice(0, limits.listedGroupsMax).map(({ topic, replicasBeforeRestore }) => {
    return { topic: topic.name, replicas: wantedReplicas(topic), replicasBeforeRestore }
  })
  return { reducedTopics: listed, reducedTopicsCount: all.length }
}

function movesOf(machine: MetadataMachine): ClusterStatus['moves'] {
  return machine.topics().flatMap(({ name: topic, partitions }) =>
    partitions.filter(isInFlight).map(({ partition, replicas, removing }) => ({
      topic,
      partition,
      replicas: replicas.map(({ nodeId }) => nodeId),
      removing: [...new Set(removing.map(({ nodeId }) => nodeId))],
    })),
  )
}

/**
 * Sets or clears the degraded state, and replies once the reachable nodes have seen the change. After it is
 * cleared, the cluster may still be degraded automatically because a node is under resource pressure.
 */
function* handleDegrade(context: Context, request: ApiRequest<'degrade'>): ReplyTask<'degrade'> {
  yield* applyChange(context, { kind: 'degrade', ...request.body })
  yield* callAll(context, catchUpMethod, {})
  return degradedNow(context)
}

function degradedNow({ degrading }: Context): DegradeReply {
  const degraded = degrading.now()
  return degraded === undefined ? {} : { degraded }
}

export const statusModule = handlerModule({ status: handleStatus, degrade: handleDegrade }, [
  statusMethod,
  shardsMethod,
  catchUpMethod,
])
