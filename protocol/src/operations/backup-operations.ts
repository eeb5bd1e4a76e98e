// The operations with which `quorate backup create` copies a running cluster, and their bodies. They are part of the
// table in operations.ts. Topic ids here are the ids of the metadata log, not those that clients see, because a backup
// stores the logs as they are. The metadata log itself is partition 0 of topic 0.
import { next, option, pageRequest } from '../bodies/body-fields.ts'
import type { Chunks } from '../bytes/chunks.ts'
import {
  between,
  closed,
  count,
  flag,
  inline,
  integer,
  list,
  object,
  oneOf,
  optional,
  orNull,
  type Shape,
  text,
  tuple,
} from '../schema/schema.ts'
import { nothing } from './changes.ts'
import { backupLevel, backupTimeLevel, sizeLevel } from './feature-levels.ts'
import { encoded, operation } from './operation.ts'
import { takesBackups } from './rights.ts'

const logsFields = {
  clusterId: text,
  /** The node that answers. */
  node: text,
  /** All nodes of the cluster. `up` is false for a node that the answering node cannot reach. */
  nodes: list(inline({ id: text, address: text, up: flag })),
  /** All topics by ascending id, each with the logs that the answering node stores. */
  topics: list(
    inline({
      topicId: count,
      name: text,
      logs: list(
        inline({ partition: count, isLeader: flag, commitIndex: count, sizeBytes: count }),
      ),
    }),
  ),
  next,
}
export interface BackupLogsReply extends Shape<typeof logsFields> {}

const readFields = {
  topicId: count,
  partition: count,
  /**
   * What to read. `position` is where the log starts and ends, with the term and chain hash at `index`. `state` is a
   * piece of the state at the log start `index`. `entries` are committed entries, starting at `index`.
   */
  part: oneOf('position', 'state', 'entries'),
  index: count,
  /** For `state`, the number of bytes that were read already. */
  offset: optional(count),
  /** For `entries`, the last index that the reply may include. */
  lastIndex: optional(count),
}
export interface BackupReadRequest extends Shape<typeof readFields> {}

/** The limits of one `backup-recent` request. A reply of this size fits into `maxLargeFrameBytes` with its head. */
export const recentReadLimits = { logs: 1000, bytes: 16 * 1024 * 1024 } as const

const recentFields = {
  /**
   * One row for each log: the topic id, the partition, the first index, and the last index that the reply may include. If
   * the last index is null, the reply may include every committed entry.
   */
  logs: list(tuple(count, count, count, orNull(count)), recentReadLimits.logs),
  /** The limit for the entries of all logs together. The logs use it up in the order of their rows. */
  sizeBytes: between(0, recentReadLimits.bytes),
}
export interface BackupRecentRequest extends Shape<typeof recentFields> {}

const cutFields = {
  /** The cluster plan as JSON, without its secrets. The metadata log starts from it. */
  plan: text,
  level: count,
  /** The cluster time at which every partition stood at its index. */
  timeMs: count,
  /**
   * One row for each topic. A row is the topic's id, followed by two numbers for each partition: the applied index, and
   * the index of the log start that was in force there. Both are -1 for a partition without a leader. Rows of numbers
   * let the largest possible cluster fit into one reply.
   */
  topics: list(list(integer)),
}
export interface BackupCutReply extends Shape<typeof cutFields> {}

export const backupOperations = {
  'backup-logs': operation({
    meaning: 'Lists the nodes, the topics and the logs that this node stores, for a backup.',
    request: pageRequest,
    reply: object<BackupLogsReply>(logsFields, 'BackupLogsReply'),
    needs: takesBackups,
    changes: ({ body }) => (body.after === undefined ? 'backup, copy from this node' : undefined),
    level: backupLevel,
    retry: 'safe',
    servedBy: 'any',
  }),
  'backup-read': operation({
    meaning: 'Reads a piece of a log that this node stores, for a backup.',
    request: closed(object<BackupReadRequest>(readFields, 'BackupReadRequest')),
    reply: encoded<Chunks>('binary BackupPiece'),
    needs: takesBackups,
    changes: nothing,
    level: backupLevel,
    retry: 'safe',
    servedBy: 'any',
    withoutQuorum: true,
  }),
  'backup-recent': operation({
    meaning: 'Reads the entries that this node has in memory from many logs, for a backup.',
    request: closed(object<BackupRecentRequest>(recentFields, 'BackupRecentRequest')),
    reply: encoded<Chunks>('binary RecentPieces'),
    needs: takesBackups,
    changes: nothing,
    level: sizeLevel,
    retry: 'safe',
    servedBy: 'any',
    withoutQuorum: true,
  }),
  'backup-cut': operation({
    meaning: 'Pauses all partitions for a moment, and returns the index at which each stood.',
    request: closed(inline({ partial: option, pauseMs: optional(count) }, 'BackupCutRequest')),
    reply: object<BackupCutReply>(cutFields, 'BackupCutReply'),
    needs: takesBackups,
    changes: ({ body }) => `backup, cut${body.partial ? ', partial' : ''}`,
    level: ({ pauseMs }) => (pauseMs === undefined ? backupLevel : backupTimeLevel),
    retry: 'safe',
    servedBy: 'all',
  }),
  'backup-done': operation({
    meaning: 'Records that the backup with the cut at this time is complete.',
    request: closed(inline({ timeMs: count }, 'BackupDoneRequest')),
    reply: inline({}, 'BackupDoneReply'),
    needs: takesBackups,
    changes: () => 'backup, complete',
    level: backupTimeLevel,
    retry: 'safe',
    servedBy: 'any',
  }),
}
