// Asks every node which logs it stores. The backup learns from this where each log can be read, without the rights to
// describe topics, and also while replicas are moving.

import type { CallResult } from '@quorate/node/api/request'
import { all, type Task } from '@quorate/node/scheduling/task'
import { type ShardId, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import type { QuorateError } from '@quorate/protocol'
import type { BackupLogsReply } from '@quorate/protocol/private'
import type { BackupRun } from './run.ts'

export interface ListedReplica {
  readonly node: string
  readonly address: string
  readonly isLeader: boolean
  readonly commitIndex: number
  readonly sizeBytes: number
}

export interface ListedLog {
  readonly shard: ShardId
  /** Invariant: the list is not empty. */
  readonly replicas: ListedReplica[]
}

export interface Listing {
  readonly clusterId: string
  /** The names of all topics, by id. A topic that was known before the listing began and is missing has been deleted. */
  readonly topics: ReadonlyMap<number, string>
  /** The logs that at least one reachable node stores. */
  readonly logs: ReadonlyMap<ShardKey, ListedLog>
  /** The errors of the nodes that are up, but could not be asked. */
  readonly failures: readonly QuorateError[]
}

/** Lists the logs of all nodes that can be reached. An attempt fails only if the first node that it asks does. */
export function listLogs(run: BackupRun): Task<Listing> {
  return run.retry<Listing>('the logs could not be listed', function* () {
    const first = yield* run.call({ address: undefined, verb: 'backup-logs', body: {} })
    if ('error' in first) return first
    const { node, nodes, clusterId } = first.value
    const asked = nodes.filter(({ up }) => up)
    const outcomes = yield* all(
      asked.map(({ id, address }) => listNode(run, address, id === node ? [first.value] : [])),
    )
    const pages = outcomes.flatMap((outcome) => ('value' in outcome ? outcome.value : []))
    const failures = outcomes.flatMap((outcome) => ('error' in outcome ? outcome.error : []))
    if (pages.length === 0) return { error: failures[0]! }
    return { value: { ...merged(pages), clusterId, failures } }
  })
}

/** Requests the pages that follow `pages` from one node. */
function* listNode(
  run: BackupRun,
  address: string,
  pages: BackupLogsReply[],
): Task<CallResult<BackupLogsReply[]>> {
  for (;;) {
    const after = pages.at(-1)?.next
    if (pages.length > 0 && after === undefined) return { value: pages }
    const outcome = yield* run.call({ address, verb: 'backup-logs', body: { after } })
    if ('error' in outcome) return outcome
    pages.push(outcome.value)
  }
}

function merged(pages: readonly BackupLogsReply[]): Pick<Listing, 'topics' | 'logs'> {
  const topics = new Map<number, string>()
  const logs = new Map<ShardKey, ListedLog>()
  for (const { node, nodes, topics: ofPage } of pages) {
    const address = nodes.find(({ id }) => id === node)?.address ?? ''
    for (const { topicId, name, logs: ofTopic } of ofPage) {
      topics.set(topicId, name)
      for (const { partition, ...replica } of ofTopic) {
        const shard = { topicId, partition }
        const log = logs.get(shardKey(shard)) ?? { shard, replicas: [] }
        log.replicas.push({ node, address, ...replica })
        logs.set(shardKey(shard), log)
      }
    }
  }
  return { topics, logs }
}

/** Returns the highest index that some replica knew to be committed. */
export function committedIn({ replicas }: ListedLog): number {
  return Math.max(...replicas.map(({ commitIndex }) => commitIndex))
}

/** Returns the highest index that some follower knew to be committed, or the leader's if no follower is listed. */
export function committedInFollowers(log: ListedLog): number {
  const followers = log.replicas.filter(({ isLeader }) => !isLeader)
  return committedIn(followers.length === 0 ? log : { ...log, replicas: followers })
}

/** Returns the size of a log's largest replica. */
function sizeOfLog({ replicas }: ListedLog): number {
  return Math.max(...replicas.map(({ sizeBytes }) => sizeBytes))
}

/** Returns the size of all logs. */
export function listedBytes({ logs }: Listing): number {
  let bytes = 0
  for (const log of logs.values()) bytes += sizeOfLog(log)
  return bytes
}
