// Feature levels say what a cluster has agreed to write to its logs, disks and links. A node can
// read every level up to the latest that it knows, but writes only what the cluster's level allows,
// so older and newer versions can run side by side. Any new format that an older version cannot
// read must be listed here, and may be written only once the cluster has its level (see
// node-level.ts). Entries that are already in a log are applied without checking the level.

import type { QuorateError } from '@quorate/protocol'
import { firstLevel } from '@quorate/protocol/private'

/**
 * The highest feature level that this version supports. Each level adds the following:
 * - 2: the metadata command `set-level` and metadata state version 3, which stores the level; topic ids
 *   that identify their cluster (in clusters formed at this level); evicting an idle producer from a
 *   full producer table; moving a partition back to nodes that still have it, however many of its
 *   moves are unfinished; wall-clock jumps in log-start entries; and partition state version 2, with
 *   a tagged section for each part.
 * - 3: consumer groups and altering topics: their metadata commands and state, and their entries and
 *   sections in partitions.
 * - 4: held batches, idempotency keys and transactions: compound entries and their sections,
 *   dead-letter topics, and topics that are closed before they are deleted.
 * - 5: forwarded and parked records in cursors; the importance and backlog limit of topics, and the
 *   degraded cluster, in metadata commands and state.
 * - 6: the history of a group's settings, its protected filters and the settings of its patterns, in
 *   metadata commands and state; loans of a rate's slots between nodes; the reasons for which records
 *   left a group unhandled, in cursors and dead-letter topics; and users and the lock, in metadata commands
 *   and state and in the file `access`; bundles without a producer, and the
 *   listing of delayed records, between nodes; named timers and schedules, and delayed records in
 *   transactions, in bundles, compound entries, their sections and requests between nodes.
 *   It also has the zones of nodes, in the cluster plan, the metadata command `set-zone` and the metadata state.
 *   Online backups add requests between nodes, and the grant `backup` in the access table.
 * - 7: compound entries and the section of schedules have the user who set a schedule, and cursor entries have
 *   resets that keep marks. The metadata has the time of the last backup, with the command `set-backup-time`, and
 *   the number of replicas that a topic had before a restore. Requests between nodes list schedules, filter dead
 *   letters by `errorLine` and time, list them without content, search records by text, and ask for a longer pause
 *   at the cut of a backup.
 *   Pausing and firing add the change `reschedule` to compound entries, rows to the section of schedules, and a request
 *   between nodes. A timer that a transaction holds with the due time `cancellingDueMs` is a cancellation.
 *   For Kafka clients, the metadata stores broker ids, Kafka addresses (`set-kafka-address`) and the `protocol` of
 *   groups (`register-kafka-group`, `unregister-kafka-group`). The topic `$kafka` stores generations and committed
 *   offsets, in compound entries and in a section of its state. Log-start entries and a section of the partition state
 *   store the offset below which a client has deleted the records. Record batches may be compressed with snappy or
 *   lz4, and be as large as `maxStoredBatchBytes`. Requests between nodes mirror and administer the offsets of Kafka
 *   groups, and wait for the leaders of a new topic.
 *   A forwarded `produce` and the reply to `next` may mark a tombstone with the header `q-tombstone`.
 *   Topics can grow: the metadata has the command `grow-topic` and the `growths` of a topic, a partition that is added
 *   to a restored topic begins with a restore entry, and a request between nodes asks how a topic is used.
 *   Kafka transactions add changes to compound entries, rows to the section of holds, a section for the transactional
 *   ids in `$kafka`, the operation `kafka-release` and a lookup between nodes, and the grant `transactional-id`.
 *   Compaction adds the change `keep` to compound entries, a section to the partition state, and a request between
 *   nodes that checks where a new group may start.
 * - 8: the index blocks of segments have record timestamps, and so have the change `timestamped-keep` and its row in the
 *   section of kept ranges. A group's start in the metadata, and requests between nodes, may have `byTimestamp`.
 *   Compound entries have the changes `evict-producer` and `restore-producer`, and the partition state has a section for
 *   evicted producers. A transactional id has the change `evict`, with two more kinds of row in its section of `$kafka`.
 *   The result of a resent `write` between nodes has the flag `duplicate`.
 *   Cursor entries have the change `sparse`, after which a cursor's rows list the offsets that lie far apart.
 *   A log-start entry may have `thinTo`.
 *   The packed records of a `keep` change may include whole batches.
 *   An index block marks a run that has holes.
 *   The cursor of a native group may lie below the log start, among the survivors of compaction.
 *   A data directory has the file `last-start`.
 *   Nodes exchange the items `nodeHeartbeat` and `nodeHeartbeatReply`, which let idle shards rest. A follower's
 *   replies may have the flag `replaying`.
 *   Gossip may list the leaderships that have `ended`.
 *   A Kafka group may be registered for a topic before it commits there. Its cursor then has no `endings`, and the
 *   mirror's requests have `readers`. A request between nodes asks which topics are deleted.
 *   A join and `review-settings` may have `protectsReplaced`. Cursor entries have resets that keep parked records and
 *   dead letters, a cursor has the set `unprotected`, and the requests between nodes for a reset say what it keeps.
 *   A reset among the survivors of compaction has `skippedMax`.
 *   Record batches may be as large as `maxStoredLargeBytes`, and an item in a frame between nodes may have a 32-bit length.
 *   The cuts of a sparse cursor include large records, from its `olderCutsEnd` on.
 *   A topic's `config` may have `kafkaOptions`, and so may the requests to create and alter a topic. A record batch may have
 *   the attribute for `LogAppendTime`, and so may a packed record of a `keep` change.
 *   The change `prolong` and a row in the section of commits keep a Kafka transaction open beyond the deadline in its id,
 *   and a `kafka-hold` may follow that deadline. The lookup between nodes has `isProlonged`.
 *   Requests between nodes ask for the progress of Kafka transactions, and list the connections of a node.
 *   Kafka groups may use the consumer protocol, which adds three changes and two kinds of row to `$kafka`.
 *   `backup-recent` reads many logs with one request.
 *   The access table has quotas, with the command `set-default-quota`, and the credentials `certificate` and `oidc`.
 *   It also has the command `alter-users`, the grant `acl`, the `principal` of a grant, the credential `scram`, and users
 *   without a credential.
 *   Requests between nodes settle several leases of plain clients, and return leased messages as encoded JSON.
 *   Requests between nodes ask what the users send and read, and how large the topics are.
 *
 * Topic options name their own levels, in protocol/src/options/topic-options.ts. From level 6 on, `create-topic`
 * and `alter-topic` may carry any option in `config` that the cluster's level allows.
 */
export const latestLevel = 8

export {
  accessLevel,
  backlogLevel,
  backupTimeLevel,
  firstLevel,
  groupSettingsLevel,
  groupsLevel,
  heldLevel,
  kafkaLevel,
  reducedTopicsLevel,
  sizeLevel,
  zonesLevel,
} from '@quorate/protocol/private'

/** Validates a feature level from a file or a handshake. Returns undefined if it is not valid. */
export function levelIn(value: unknown): number | undefined {
  return Number.isSafeInteger(value) && (value as number) >= firstLevel
    ? (value as number)
    : undefined
}

/**
 * Reports whether the cluster's feature level allows a new format to be written. Applying a log
 * entry never checks the level.
 */
export interface ClusterLevel {
  /** Returns true if every node can read the formats of this level. Once true, it stays true. */
  has(level: number): boolean
  /**
   * Waits for the cluster to reach the level, and calls `done` exactly once, asynchronously and not
   * necessarily in the caller's actor. After `waitMs` (default `limits.levelWaitMs`), `done`
   * receives QUORATE_UNSUPPORTED, naming the nodes that lack the level. If only this node's
   * metadata is out of date, the error is retriable.
   */
  await(level: number, done: (error: QuorateError | undefined) => void, waitMs?: number): void
}
