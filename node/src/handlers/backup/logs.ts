// `backup-logs` lists the logs that this node stores, and `backup-read` and `backup-recent` return pieces of them. These
// requests are not forwarded. The command connects to each node itself, so that a backup does not load the links that
// carry replication.

import type { BackupLogsReply } from '@quorate/protocol/private'
import type { AnyRequest, ApiRequest } from '../../api/request.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { resultOf } from '../../scheduling/task.ts'
import { metadataShard } from '../../storage/log/log-entry.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { nodeAddresses } from '../common/leaders.ts'
import { synchronize } from '../common/metadata.ts'
import { firstWithinInSteps, pageStart } from '../common/page.ts'

type Context = Needs<'guard' | 'cluster' | 'metadata' | 'metadataLog' | 'backupSource' | 'shares'>
type TopicLogs = BackupLogsReply['topics'][number]

/** Audits that the caller copies from this node, before anything is read. */
function auditCopy({ guard }: Context, { caller, verb }: AnyRequest): void {
  if (guard.auditsRights(caller))
    guard.audit.continuedChange(caller, verb, 'backup, copy from this node', 'done')
}

function* handleLogs(
  context: Context,
  request: ApiRequest<'backup-logs'>,
): ReplyTask<'backup-logs'> {
  // The dispatcher audits the first page, as a change.
  if (request.body.after !== undefined) auditCopy(context, request)
  const [afterId = -1] = pageStart(request.body, 1) ?? []
  // The command concludes from a missing topic that it was deleted, so the list must be up to date.
  yield* synchronize(context)
  const { cluster } = context
  const { clusterId, topics } = context.metadata().state
  const ids = [metadataShard.topicId, ...topics.keys()].filter((id) => id > afterId)
  ids.sort((one, other) => one - other)
  // The topics are looked up now, because one may be deleted between two steps.
  const listed = ids.map((topicId) => ({ topicId, topic: topics.get(topicId) }))
  const steps = firstWithinInSteps(logsOfTopics(context, listed))
  const page = yield* context.shares.unhurried(request.caller, steps)
  return {
    clusterId,
    node: cluster.self,
    nodes: nodeAddresses(context).map((node) => ({ ...node, up: cluster.isUp(node.id) })),
    topics: page,
    ...(page.length < ids.length && { next: `${page.at(-1)!.topicId}` }),
  }
}

/** `topic` is undefined for the metadata log. */
function* logsOfTopics(
  { cluster, backupSource }: Context,
  listed: readonly { readonly topicId: number; readonly topic: TopicMetadata | undefined }[],
): Generator<TopicLogs> {
  for (const { topicId, topic } of listed) {
    const logs = (topic?.partitions ?? [metadataShard]).flatMap(({ partition }) => {
      const shard = { topicId, partition }
      const log = backupSource.logOf(shard)
      if (log === undefined) return []
      const leader = topic === undefined ? cluster.metadataLeader() : cluster.leaders.get(shard)
      const { commitIndex, sizeBytes } = log
      return [{ partition, isLeader: leader?.node === cluster.self, commitIndex, sizeBytes }]
    })
    yield { topicId, name: topic?.name ?? '', logs }
  }
}

function handleRead(
  context: Context,
  request: ApiRequest<'backup-read'>,
): ReplyTask<'backup-read'> {
  auditCopy(context, request)
  const { body, caller } = request
  return resultOf((resume) => context.backupSource.read(body, resume, caller.allocateReply))
}

/**
 * Answers with memory that is borrowed from the entry cache until the connection has sent everything. The reply must be
 * queued in the same call as the read, or the loan could end too early.
 */
function handleRecent(context: Context, request: ApiRequest<'backup-recent'>): undefined {
  auditCopy(context, request)
  const hasEnded = request.caller.hasSentAll
  request.respond(context.backupSource.readRecent(request.body, hasEnded && { hasEnded }))
}

export const backupLogsModule = handlerModule({
  'backup-logs': handleLogs,
  'backup-read': handleRead,
  'backup-recent': handleRecent,
})
