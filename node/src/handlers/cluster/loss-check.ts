// Checks whether replacing a node or giving it up can lose acknowledged records. Released clients expect both requests
// to succeed, so the finding is a warning in the reply and in the log, unless a replacement asks to be refused.

import { QuorateError } from '@quorate/protocol'
import type { AnyRequest, ApiRequest } from '../../api/request.ts'
import { isInFlight } from '../../replication/places.ts'
import { mapInSteps, type Steps } from '../../scheduling/steps.ts'
import type { Task } from '../../scheduling/task.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import {
  lostOnlyReplicaText,
  lostQuorumText,
  type PartitionAtStake,
} from '../../text/replica-loss.ts'
import { askNodes } from '../activity/ask-nodes.ts'
import { type RowAnswers, summarizer } from '../activity/partitions.ts'
import { replicaRowsMethod } from '../activity/replica-rows.ts'
import type { Needs } from '../common/context.ts'
import { synchronize } from '../common/metadata.ts'
import { afterElections } from './elections.ts'
import { gatherShards } from './shards.ts'

export type LossContext = Needs<'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'shares'>

interface LossReports extends RowAnswers {
  /** The keys of the shards whose leaders confirm a quorum without the node. Absent if they were not asked. */
  readonly confirmed?: ReadonlySet<string>
}

/**
 * Returns the warning for a replacement, or undefined if it loses nothing. With `force: false`, it throws instead if the
 * old node runs or a partition needs it for its quorum. With `force: true`, it checks nothing.
 */
export function* checkReplacement(
  context: LossContext,
  request: ApiRequest<'node-replace'>,
): Task<string | undefined> {
  const { node, incarnation, force } = request.body
  if (force === true) return undefined
  yield* synchronize(context)
  const known = context.metadata().nodeById(node)
  // The metadata log refuses an unknown or leaving node, and a repeated request changes nothing.
  if (known === undefined || known.leaving || known.incarnation === incarnation) return undefined
  const { running, quorum, onlyReplica } = yield* afterElections(context, request, function* () {
    const { led, critical } = yield* gatherShards(context, [node])
    const confirmed = new Set(led)
    for (const key of critical) confirmed.delete(key)
    const reports = { ...(yield* askNodes(context, replicaRowsMethod, {})), confirmed }
    const isRunning = reports.answers.has(node) || reports.older.has(node)
    const running = isRunning ? `${node} answers at ${known.address}` : undefined
    const loss = yield* lossOf(context, request, node, reports)
    // A moving partition seems to lack its quorum while it elects a leader, and that must not cause a refusal.
    const showsElection = force === false && !isRunning && loss.quorum !== undefined
    return { report: { running, ...loss }, showsElection }
  })
  if (force === false && running !== undefined)
    throw new QuorateError('QUORATE_NODE_ALIVE', running)
  if (force === false && quorum !== undefined)
    throw new QuorateError('QUORATE_DATA_AT_RISK', quorum)
  return warningOf(`${node} was replaced`, [running, quorum, onlyReplica])
}

/** Returns the warning for a give-up, or undefined. It asks no node, because a give-up must work during an outage. */
export function* checkGiveUp(
  context: LossContext,
  request: ApiRequest<'node-give-up'>,
): Task<string | undefined> {
  const { node } = request.body
  const silence = { answers: new Map(), older: new Set<string>() }
  const { quorum, onlyReplica } = yield* lossOf(context, request, node, silence)
  return warningOf(`${node} was given up`, [quorum, onlyReplica])
}

function warningOf(done: string, findings: readonly (string | undefined)[]): string | undefined {
  const found = findings.filter((each) => each !== undefined)
  if (found.length === 0) return undefined
  return `${done}, but ${found.join(', and ')}. Keep its old data directory, if it still exists, until quorate cluster status --check succeeds`
}

function* lossOf(
  context: LossContext,
  { caller }: AnyRequest,
  node: string,
  reports: LossReports,
): Task<{ quorum: string | undefined; onlyReplica: string | undefined }> {
  const partitions = yield* context.shares.unhurried(caller, partitionsOn(context, node, reports))
  return {
    quorum: lostQuorumText(partitions, node, (each) => context.cluster.isUp(each)),
    onlyReplica: lostOnlyReplicaText(partitions, node),
  }
}

/** Lists the partitions that have a replica on the node, including those of internal topics. */
function* partitionsOn(
  context: LossContext,
  node: string,
  reports: LossReports,
): Steps<PartitionAtStake[]> {
  const summaryOf = yield* summarizer(context, reports)
  const lists = yield* mapInSteps(context.metadata().topics(), (topic) =>
    topic.partitions.flatMap((places) => {
      const replicas = places.replicas.map(({ nodeId }) => nodeId)
      const removing = places.removing.map(({ nodeId }) => nodeId)
      if (!replicas.includes(node) && !removing.includes(node)) return []
      const move = isInFlight(places) ? { replicas, removing } : undefined
      const key = shardKey({ topicId: topic.id, partition: places.partition })
      return [{ ...summaryOf(topic, places), move, keepsQuorum: reports.confirmed?.has(key) }]
    }),
  )
  return lists.flat()
}
