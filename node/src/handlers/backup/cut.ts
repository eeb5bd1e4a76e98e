// `backup-cut` finds one instant for a backup, and the index at which every partition stood then. This node asks the
// other nodes to pause their leaders. When they have answered, it pauses its own. All leaders are paused at that instant,
// so their applied entries contain no effect without its cause. It then immediately resumes every node.
//
// A leader's index counts only if its pause covered that instant, and a quorum has confirmed its term afterwards. A
// node that is down or slow is therefore no obstacle, as long as it leads no partition. The metadata is read last, so
// it knows every group, producer and setting that the partitions refer to.
//
// `backup-done` stores the time of a cut in the metadata once its backup is complete, so that every node can report it.

import { QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { type ApiRequest, invalidRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import {
  confirmTimeoutMs,
  type LeaderRow,
  notConfirmed,
  notReady,
} from '../../partition/cut/node-pause.ts'
import { all, race, sleep, type Task } from '../../scheduling/task.ts'
import { type ShardId, type ShardKey, shardKey } from '../../storage/log/log-entry.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { applyChange, synchronize } from '../common/metadata.ts'
import { callPeer } from '../common/peer-calls.ts'

type Context = Needs<
  'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'held' | 'pause' | 'plan'
>

/** What a node contributes to a cut: the rows of its leaders, or the reason why it has none. */
type NodeReport = readonly LeaderRow[] | string

/** The nodes get this share of the pause to answer. The rest is for the request to resume to reach them. */
const answerShare = 0.8
const longerPause = '(see --max-pause)'

/**
 * Pauses the leaders of a node. The reply is the id of the pause, or null if the node is already paused for another
 * backup. The node chooses the id, so that a repeated request cannot pass a later pause off as an expired one.
 */
const pauseMethod: PeerMethod<{ pauseMs?: number | undefined }, string | null, Context> = {
  name: 'backup-pause',
  request: s.inline({ pauseMs: s.optionalOrUndefined(s.between(0, limits.backupPauseMsMax)) }),
  reply: s.orNull(s.text),
  serve: ({ pause, metadataLog }, { pauseMs }, done) => {
    const id = metadataLog.requestId()
    done({ value: pause.pause(id, pauseMs) ? id : null })
  },
}

/** Resumes and confirms the leaders of a node. The reply is null if the pause has expired. */
const resumeMethod: PeerMethod<{ id: string }, readonly LeaderRow[] | null, Context> = {
  name: 'backup-resume',
  request: s.inline({ id: s.text }),
  reply: s.orNull(s.list(s.tuple(s.integer, s.integer, s.integer, s.integer))),
  serve: ({ pause }, { id }, done) => pause.resume(id, (rows) => done({ value: rows ?? null })),
}

function* handleCut(context: Context, request: ApiRequest<'backup-cut'>): ReplyTask<'backup-cut'> {
  const { pauseMs = limits.backupPauseMs } = request.body
  if (pauseMs < limits.backupPauseMs || pauseMs > limits.backupPauseMsMax)
    throw invalidRequest(
      `pauseMs must be ${limits.backupPauseMs} to ${limits.backupPauseMsMax}, not ${pauseMs}`,
    )
  yield* synchronize(context)
  const before = topicsOf(context.metadata())
  const { reports, timeMs } = yield* pauseAndResume(context, pauseMs)
  yield* synchronize(context)
  const metadata = context.metadata()
  const change = topicChange(before, topicsOf(metadata))
  if (change !== undefined) throw noCut(change)
  const { applied, logStart, state } = metadata
  const topics = topicRows(context, reports, request.body.partial === true)
  const plan = JSON.stringify(context.plan)
  const ofMetadata = [0, applied.index, logStart.index]
  return { plan, level: state.level, timeMs, topics: [ofMetadata, ...topics] }
}

/** Pauses and resumes all nodes that are up. Returns their reports, and the cluster time of the cut. */
function* pauseAndResume(
  context: Context,
  pauseMs: number,
): Task<{ reports: ReadonlyMap<string, NodeReport>; timeMs: number }> {
  const { cluster } = context
  const others = cluster.nodeIds().filter((node) => node !== cluster.self && cluster.isUp(node))
  const nodes = [...others, cluster.self]
  /** For each node that has answered, the id of its pause or the reason why it has not paused. */
  const answers = new Map<string, { readonly id: string } | string>()
  const answerMs = Math.round(answerShare * pauseMs)
  const timeoutMs = confirmTimeoutMs(context.metadata().state.partitionCount)
  let isResumed = false
  function* pause(node: string): Task {
    const outcome = yield* callPeer(context, node, pauseMethod, { pauseMs })
    if ('error' in outcome) answers.set(node, `could not be paused (${outcome.error.message})`)
    else if (outcome.value === null) answers.set(node, 'is paused for another backup')
    else answers.set(node, { id: outcome.value })
    // A node that answers late may have paused after the others had resumed, so its report does not count.
    if (isResumed) yield* resume(node)
  }
  function* resume(node: string): Task<NodeReport> {
    const paused = answers.get(node) ?? `did not pause within ${answerMs} ms ${longerPause}`
    if (typeof paused === 'string') return paused
    const outcome = yield* callPeer(context, node, { ...resumeMethod, timeoutMs }, paused)
    if ('error' in outcome) return `did not confirm its leaders (${outcome.error.message})`
    return outcome.value ?? `was not told to resume within ${pauseMs} ms ${longerPause}`
  }
  yield* race<unknown>(sleep(answerMs), all(others.map(pause)))
  // This node pauses last, so that its own acknowledgements do not wait for the round trip.
  yield* pause(cluster.self)
  isResumed = true
  const timeMs = Math.floor(context.held.clusterTimeMs())
  const reports = yield* all(nodes.map(resume))
  return { reports: new Map(nodes.map((node, at) => [node, reports[at]!])), timeMs }
}

interface Topics {
  readonly names: ReadonlyMap<number, string>
  readonly groups: ReadonlyMap<number, GroupRecord>
  readonly nextReplicaId: number
}

function topicsOf({ state }: MetadataMachine): Topics {
  const names = new Map([...state.topics.values()].map(({ id, name }) => [id, name]))
  return { names, groups: new Map(state.groups.records), nextReplicaId: state.nextReplicaId }
}

/** Describes a change between two reads of the metadata that may not fit the partitions at the cut, if there is one. */
function topicChange(before: Topics, after: Topics): string | undefined {
  for (const [id, name] of after.names) {
    if (!before.names.has(id)) return `topic ${name} was created during the attempt`
  }
  for (const [id, name] of before.names) {
    if (!after.names.has(id)) return `topic ${name} was deleted during the attempt`
  }
  // A reset changes a group's order after its positions, and the new order must not be in a backup without them.
  for (const [id, { name, orderBy }] of before.groups) {
    if (after.groups.get(id)?.orderBy === orderBy) continue
    return `group ${name} was deleted or changed its order during the attempt`
  }
  // A topic that was created and deleted again has left no trace except the replica ids that it used.
  if (after.nextReplicaId !== before.nextReplicaId) return 'replicas were added during the attempt'
  return undefined
}

/** Returns the rows of the reply. Throws if a partition has no confirmed leader, unless `isPartial` excuses that. */
function topicRows(
  context: Context,
  reports: ReadonlyMap<string, NodeReport>,
  isPartial: boolean,
): number[][] {
  const leaders = new Map<ShardKey, { readonly node: string; readonly row: LeaderRow }>()
  for (const [node, report] of reports) {
    for (const row of typeof report === 'string' ? [] : report) {
      const key = shardKey({ topicId: row[0], partition: row[1] })
      // A deposed leader may report the same partition, but at most one leader is confirmed.
      if (row[2] >= 0 || !leaders.has(key)) leaders.set(key, { node, row })
    }
  }
  const obstacles: string[] = []
  const rows: number[][] = []
  for (const { id, name, partitions } of context.metadata().state.topics.values()) {
    const row = [id]
    rows.push(row)
    for (const { partition } of partitions) {
      const shard = { topicId: id, partition }
      const leader = leaders.get(shardKey(shard))
      if (leader !== undefined && leader.row[2] >= 0) {
        row.push(leader.row[2], leader.row[3])
        continue
      }
      row.push(-1, -1)
      const ofLeader = leaderObstacle(context, shard, leader, reports)
      const place = `partition ${partition} of topic ${name}`
      if (ofLeader !== undefined) obstacles.push(`the leader of ${place}, ${ofLeader}`)
      else if (!isPartial) obstacles.push(`${place} has no leader`)
    }
  }
  if (obstacles.length === 0) return rows
  const others = obstacles.length - 1
  const more = others === 1 ? '1 more partition is' : `${others} more partitions are`
  throw noCut(others === 0 ? obstacles[0]! : `${obstacles[0]}, and ${more} not ready`)
}

/** Says why the leader of a partition has no confirmed index. Returns undefined if the partition has no leader. */
function leaderObstacle(
  { cluster }: Context,
  shard: ShardId,
  reported: { readonly node: string; readonly row: LeaderRow } | undefined,
  reports: ReadonlyMap<string, NodeReport>,
): string | undefined {
  if (reported?.row[2] === notReady) return `${reported.node}, has only just been elected`
  if (reported?.row[2] === notConfirmed) return `${reported.node}, was not confirmed by a quorum`
  const node = cluster.leaders.get(shard)?.node
  const report = node === undefined ? undefined : reports.get(node)
  return typeof report === 'string' ? `${node}, ${report}` : undefined
}

function noCut(obstacle: string): QuorateError {
  return new QuorateError('QUORATE_BACKUP_INCOMPLETE', obstacle)
}

function* handleDone(
  context: Context,
  request: ApiRequest<'backup-done'>,
): ReplyTask<'backup-done'> {
  // A time in the future would keep the alert silent although no further backup is taken.
  const timeMs = Math.min(request.body.timeMs, Math.floor(context.held.clusterTimeMs()))
  yield* applyChange(context, { kind: 'set-backup-time', timeMs })
  return {}
}

export const backupCutModule = handlerModule(
  { 'backup-cut': handleCut, 'backup-done': handleDone },
  [pauseMethod, resumeMethod],
)
