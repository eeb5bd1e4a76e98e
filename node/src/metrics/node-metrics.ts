// Registers the metrics that a node serves at /metrics. Their values are read at scrape time from the components that
// keep them. Held batches and half messages are counted only for the partitions that this node leads, so a sum over the
// nodes counts each once. docs/reference/observability.md lists the names.

import { registerKafkaMetrics } from '../doors/kafka/door-metrics.ts'
import {
  registerAccessMetrics,
  registerDoorMetrics,
  registerRouterMetrics,
} from '../doors/nats/door-metrics.ts'
import type { NodeParts } from '../duties/node-parts.ts'
import { reachesMetadataQuorum } from '../handlers/common/metadata.ts'
import { backupTimeLevel } from '../limits/level.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Metrics } from '../observe/metrics.ts'
import type { NodeChecks } from '../partition/checks/node-checks.ts'
import type { NodeCompaction } from '../partition/compaction/node-compaction.ts'
import { heldBytesOf } from '../partition/held/held-bytes.ts'
import type { NodeHolds } from '../partition/held/node-holds.ts'
import type { PartitionMachine } from '../partition/machine/machine.ts'
import type { HostedReplica } from '../partition/partition-directory.ts'
import { commits } from '../partition/parts/commits.ts'
import { delays } from '../partition/parts/delays.ts'
import { holds } from '../partition/parts/holds.ts'
import { idempotencyKeys } from '../partition/parts/idempotency-keys.ts'
import { timers } from '../partition/parts/timers.ts'
import { isInFlight, type PartitionPlaces, type ReplicaPlace } from '../replication/places.ts'
import { missingNodes, shardHealth } from '../replication/shard-health.ts'
import type { Steps } from '../scheduling/steps.ts'
import { type ShardId, shardKey } from '../storage/log/log-entry.ts'
import type { DamageReport, Storage } from '../storage/storage.ts'
import { registerGroupMetrics } from './group-metrics.ts'
import { type GaugeSources, readUsage } from './limit-gauges.ts'
import {
  registerLatencyMetrics,
  registerTopicMetrics,
  type TrafficSources,
} from './traffic-metrics.ts'
import { registerUserMetrics, type UserMetricSources } from './user-metrics.ts'

type MetricSources = AvailabilitySources &
  TrafficSources &
  GaugeSources &
  UserMetricSources &
  Pick<
    NodeParts,
    | 'guard'
    | 'environment'
    | 'router'
    | 'leadership'
    | 'journal'
    | 'background'
    | 'system'
    | 'shared'
    | 'storage'
  >

export function registerNodeMetrics(metrics: Metrics, sources: MetricSources): void {
  const { open, leadership, directory, shared } = sources
  registerDoorMetrics(metrics, open.door())
  registerKafkaMetrics(metrics, open.kafkaDoor())
  registerAccessMetrics(metrics, sources.guard.audit)
  registerRouterMetrics(metrics, sources.router)
  metrics.gauge(
    'quorate_partition_leaders',
    'Partitions that this node leads.',
    () => leadership.leading,
  )
  metrics.gauge(
    'quorate_partition_replicas',
    'Partition replicas that are running on this node.',
    () => directory.count('running'),
  )
  metrics.counterRead(
    'quorate_raft_elections_won_total',
    'Raft elections won by replicas on this node.',
    () => sources.journal.electionsWon,
  )
  metrics.counterRead(
    'quorate_schedule_skipped_ticks_total',
    'Overdue ticks of schedules that were not written, because they had expired or were too many.',
    () => sources.journal.skippedTicks,
  )
  metrics.counterRead(
    'quorate_background_failures_total',
    'Failures of background tasks, by task (label `work`). A failed task is retried.',
    () => [...sources.background.counts].map(([work, value]) => ({ value, labels: { work } })),
  )
  metrics.gauge(
    'quorate_limit_usage_ratio',
    'How full a limit is, from 0 to 1 (label `limit`). For a limit of each partition or group, it shows the fullest one that this node leads. Take the maximum over the nodes.',
    function* () {
      const { ratios } = yield* readUsage(sources)
      return [...ratios].map(([limit, value]) => ({ value, labels: { limit } }))
    },
  )
  metrics.counterRead(
    'quorate_evictions_total',
    'Idle entries that leaders on this node have evicted to make room for new ones. The label `table` is `producers`, `transactional-ids` or `kafka-groups`.',
    () =>
      Object.entries(shared.evictions.counts).map(([table, value]) => ({
        value,
        labels: { table },
      })),
  )
  registerActorMetrics(metrics, sources)
  registerAvailabilityMetrics(metrics, sources)
  registerTopicMetrics(metrics, sources)
  registerLatencyMetrics(metrics, sources)
  registerUserMetrics(metrics, sources)
  registerGroupMetrics(metrics, {
    groups: shared.groups,
    degrading: shared.degrading,
    deadLetterIndexes: shared.deadLetterIndexes,
    metadata: () => sources.machine,
    wallMs: () => leadership.clocks.wallMs(),
  })
  registerHeldMetrics(metrics, shared.held)
  registerCompactionMetrics(metrics, shared.compaction)
  registerCheckMetrics(metrics, shared.checks)
  registerMeshMetrics(metrics, open.mesh())
  registerStorageMetrics(metrics, sources.storage)
  registerTlsMetrics(metrics, sources)
  registerIssuerMetrics(metrics, sources)
  registerClockMetrics(metrics, sources)
  registerBackupMetrics(metrics, sources)
}

function registerIssuerMetrics(
  metrics: Metrics,
  { environment: { issuerKeys } }: MetricSources,
): void {
  metrics.gauge(
    'quorate_oidc_issuer_up',
    "1 if the node's last attempt to fetch the keys of its OpenID Connect issuer succeeded, and otherwise 0. It is absent without --oidc-issuer.",
    () => (issuerKeys === undefined ? [] : Number(!issuerKeys.isFailing)),
  )
}

function registerBackupMetrics(metrics: Metrics, sources: MetricSources): void {
  metrics.gauge(
    'quorate_last_backup_seconds',
    'Unix time of the cut of the last complete backup, or 0 if there is none. A continuous backup reports its newest restore point once a minute. Take the maximum over the nodes.',
    () => {
      const { level, lastBackupMs = 0 } = sources.machine.state
      // A node that is still starting may not have applied the entry about the last backup.
      const isKnown = level >= backupTimeLevel && sources.health.isCaughtUp
      return isKnown ? [{ value: lastBackupMs / 1000 }] : []
    },
  )
}

function registerClockMetrics(metrics: Metrics, { environment, leadership }: MetricSources): void {
  metrics.gauge(
    'quorate_clock_time_seconds',
    "Unix time by this node's own clock.",
    () => (environment.calendar ?? environment.host).wallMs() / 1000,
  )
  metrics.gauge(
    'quorate_clock_skew_seconds',
    "How far this node's clock is ahead of the median of all nodes, or of the other side if no majority agrees. It is negative if the clock is behind.",
    () => leadership.clocks.skewMs() / 1000,
  )
}

function registerTlsMetrics(metrics: Metrics, { environment }: MetricSources): void {
  const samples = (node: number | undefined, chain: number | undefined) =>
    Object.entries({ node, chain }).flatMap(([certificate, timeMs]) =>
      timeMs === undefined ? [] : [{ value: timeMs / 1000, labels: { certificate } }],
    )
  metrics.gauge(
    'quorate_tls_expiry_seconds',
    'Unix time at which a certificate expires. The label `certificate` is `node`, or `chain` for the first of its issuers to expire.',
    () => {
      const pair = environment.certificate?.()
      return samples(pair?.expiresMs, pair?.chainExpiresMs)
    },
  )
  metrics.gauge(
    'quorate_tls_valid_from_seconds',
    'Unix time from which a certificate is valid. The labels are those of `quorate_tls_expiry_seconds`.',
    () => {
      const pair = environment.certificate?.()
      return samples(pair?.validFromMs, pair?.chainValidFromMs)
    },
  )
}

function registerActorMetrics(metrics: Metrics, { system }: MetricSources): void {
  metrics.gauge(
    'quorate_actors',
    'Actors (internal tasks) that are running.',
    () => system.statistics.actors,
  )
  metrics.counterRead(
    'quorate_actor_messages_total',
    'Internal messages between actors, by result.',
    () => [
      { value: system.statistics.delivered, labels: { result: 'delivered' } },
      { value: system.statistics.refused, labels: { result: 'refused' } },
    ],
  )
}

function registerMeshMetrics(metrics: Metrics, mesh: Mesh): void {
  const perLink = (value: (link: ReturnType<Mesh['metrics']>['links'][number]) => number) => () =>
    mesh.metrics().links.map((link) => ({
      value: value(link),
      labels: { peer: link.node, channel: link.channel },
    }))
  metrics.gauge(
    'quorate_mesh_link_up',
    '1 if the link to a peer is up, otherwise 0.',
    perLink(({ up }) => (up ? 1 : 0)),
  )
  metrics.gauge(
    'quorate_mesh_queued_bytes',
    'Bytes queued for sending to a peer.',
    perLink(({ queuedBytes }) => queuedBytes),
  )
  metrics.counterRead(
    'quorate_mesh_frames_total',
    'Frames sent to a peer. One frame can carry many messages.',
    perLink(({ frames }) => frames),
  )
  metrics.counterRead(
    'quorate_mesh_bytes_total',
    'Bytes sent to a peer.',
    perLink(({ bytes }) => bytes),
  )
  metrics.counterRead(
    'quorate_mesh_dropped_total',
    'Messages to a peer that were dropped because the link was down, its queue was full, or they were too large.',
    perLink(
      ({ droppedDown, droppedFull, droppedLarge }) => droppedDown + droppedFull + droppedLarge,
    ),
  )
}

function registerStorageMetrics(metrics: Metrics, storage: Storage): void {
  const counter = (name: string, help: string, read: () => number) =>
    metrics.counterRead(`quorate_${name}_total`, help, read)
  const gauge = (name: string, help: string, read: () => number) =>
    metrics.gauge(`quorate_${name}`, help, read)
  counter(
    'wal_batches',
    'Fsynced writes to the write-ahead log (WAL).',
    () => storage.metrics().walBatches,
  )
  counter('wal_bytes', 'Bytes written to the WAL.', () => storage.metrics().walBytes)
  counter('wal_entries', 'Log entries written to the WAL.', () => storage.metrics().walEntries)
  gauge('wal_files', 'WAL files in use.', () => storage.metrics().walFiles)
  gauge(
    'wal_pending_bytes',
    'Bytes of log entries that are waiting to be written and fsynced to the WAL.',
    () => storage.metrics().pendingBytes,
  )
  counter('segment_bytes', 'Bytes written to segment files.', () => storage.metrics().segmentBytes)
  gauge('log_cache_bytes', 'Bytes of log entries in the cache and in its ring buffer.', () => {
    const { cachedBytes, ringBytes } = storage.metrics()
    return cachedBytes + ringBytes
  })
  counter(
    'scrub_bytes',
    'Bytes read by the scrubber, which checks files for damage in the background.',
    () => storage.metrics().scrub.bytes,
  )
  counter(
    'scrub_cycles',
    'Completed scrub cycles. Each checks all segments and checkpoints.',
    () => {
      return storage.metrics().scrub.cycles
    },
  )
  counter('scrub_damage', 'Damaged ranges that the scrubber has found.', () => {
    return storage.metrics().scrub.damage
  })
  gauge(
    'scrub_position_ratio',
    'Progress of the current scrub cycle, from 0 to 1. It is 1 between cycles.',
    () => {
      return storage.metrics().scrub.position
    },
  )
  gauge(
    'scrub_cycle_start_seconds',
    'Unix time at which the last completed scrub cycle began, or 0 if none has completed.',
    () => storage.metrics().scrub.cycleStartedMs / 1000,
  )
  registerDamageMetrics(metrics, storage)
  gauge('disk_full', '1 if writes are refused because the disk is full, otherwise 0.', () =>
    storage.metrics().diskFull ? 1 : 0,
  )
  metrics.gauge(
    'quorate_disk_free_bytes',
    'Free bytes on the volume of the data directory.',
    () => {
      const value = storage.metrics().diskFreeBytes
      return value === undefined ? [] : [{ value }]
    },
  )
}

function registerDamageMetrics(metrics: Metrics, storage: Storage): void {
  const inState = (state: DamageReport['state']) =>
    storage.damage().filter((report) => report.state === state)
  const entriesOf = ({ firstIndex, lastIndex }: DamageReport) =>
    firstIndex === undefined || lastIndex === undefined ? 0 : lastIndex - firstIndex + 1
  const sum = (state: DamageReport['state']) =>
    inState(state).reduce((total, report) => total + entriesOf(report), 0)
  metrics.gauge('quorate_storage_holes', 'Damaged ranges that have not been repaired yet.', () => {
    return inState('faulty').length
  })
  metrics.gauge(
    'quorate_storage_missing_entries',
    'Log entries that are unreadable until they are repaired.',
    () => {
      return sum('faulty')
    },
  )
  metrics.gauge(
    'quorate_storage_unknown_tails',
    'Replicas that may have lost acknowledged entries at the end of their log.',
    () => {
      return inState('unknown-tail').length
    },
  )
  metrics.counterRead(
    'quorate_storage_repaired_entries_total',
    'Damaged log entries that were recovered, either from another node or by reading them again.',
    () => sum('repaired'),
  )
}

function registerCompactionMetrics(metrics: Metrics, { counts }: NodeCompaction): void {
  metrics.counterRead(
    'quorate_compaction_read_bytes_total',
    'Bytes that the leaders on this node have read from their logs in order to compact them.',
    () => counts.readBytes,
  )
  metrics.counterRead(
    'quorate_compaction_copied_bytes_total',
    'Bytes of surviving records that the leaders on this node have appended to their logs again.',
    () => counts.copiedBytes,
  )
}

function registerHeldMetrics(metrics: Metrics, { led }: NodeHolds): void {
  const gauge = (name: string, help: string, read: (machine: PartitionMachine) => number): void =>
    metrics.gauge(`quorate_${name}`, help, () =>
      [...led.values()].reduce((sum, { leadership }) => sum + read(leadership.machine), 0),
    )
  gauge(
    'held_bytes',
    'Bytes of delayed records, open transactions and half messages in the partitions that this node leads.',
    heldBytesOf,
  )
  gauge(
    'delayed_records',
    'Delayed records that are not due yet, in the partitions that this node leads.',
    (machine) => machine.part(delays).size,
  )
  gauge(
    'timers',
    'Pending named timers and schedules, in the partitions that this node leads.',
    (machine) => machine.part(timers).size,
  )
  gauge(
    'idempotency_keys',
    'Idempotency keys remembered by the partitions that this node leads.',
    (machine) => machine.part(idempotencyKeys).size,
  )
  gauge(
    'held_transactions',
    'Open transactions and half messages, counted once for each partition that holds their records.',
    (machine) => machine.part(holds).size,
  )
  gauge(
    'unreleased_transactions',
    'Committed transactions that are waiting for another partition to make their records ' +
      'readable.',
    (machine) => machine.part(commits).unreleasedCount,
  )
  gauge(
    'recent_transactions',
    'Decided transactions that are remembered so that late or repeated requests get the same outcome.',
    (machine) => machine.part(commits).remembered + machine.part(holds).remembered,
  )
}

function registerCheckMetrics(metrics: Metrics, { led, members }: NodeChecks): void {
  const { counts } = members
  metrics.gauge(
    'quorate_half_messages_unanswered',
    'Half messages that no producer has committed or rolled back when asked. An operator ' +
      'must decide them.',
    () => [...led.values()].reduce((sum, { unanswered }) => sum + unanswered, 0),
  )
  metrics.counterRead(
    'quorate_half_message_checks_total',
    'Checks sent to producers to ask whether a half message should be committed.',
    () => counts.sent,
  )
  metrics.counterRead(
    'quorate_half_messages_answered_total',
    'Half messages decided by the answer to a check, by decision (commit or rollback).',
    () =>
      (['commit', 'rollback'] as const).map((decision) => ({
        value: counts[decision],
        labels: { decision },
      })),
  )
  metrics.gauge(
    'quorate_producer_group_members',
    'Members of producer groups that poll this node for checks of half messages.',
    () => members.size,
  )
}

type AvailabilitySources = Pick<
  NodeParts,
  'nodeId' | 'open' | 'options' | 'environment' | 'directory' | 'health' | 'machine'
>

/**
 * Registers the gauges that show an outage. They are computed from this node's own state, so a scrape also works
 * while the peers are down. The alert rules in deploy/prometheus/alerts.yml depend on these definitions.
 */
function registerAvailabilityMetrics(metrics: Metrics, sources: AvailabilitySources): void {
  metrics.gauge(
    'quorate_has_quorum',
    '1 if this node can reach a majority of the metadata voters and knows their leader, ' +
      'otherwise 0. Read it for each node.',
    () => (hasQuorum(sources) ? 1 : 0),
  )
  metrics.gauge(
    'quorate_leaderless_partitions',
    'Partitions that have no leader, as seen from this node. Take the maximum over the nodes.',
    () => countPartitions(sources, isLeaderless),
  )
  metrics.gauge(
    'quorate_under_replicated_partitions',
    'Partitions that this node leads and in which a replica is down or lagging. Sum the ' +
      'values of all nodes for the cluster total.',
    () => countPartitions(sources, isUnderReplicated),
  )
}

function hasQuorum({ health, open }: AvailabilitySources): boolean {
  const { isUp } = open.context().cluster
  const leader = health.metadataLeader.node
  if (leader === undefined || !isUp(leader)) return false
  return reachesMetadataQuorum(open.context())
}

function* countPartitions(
  sources: AvailabilitySources,
  matches: (sources: AvailabilitySources, shard: ShardId, places: PartitionPlaces) => boolean,
): Steps<number> {
  let count = 0
  for (const { id: topicId, partitions } of sources.machine.topics()) {
    for (const places of partitions) {
      if (matches(sources, { topicId, partition: places.partition }, places)) count += 1
    }
    yield
  }
  return count
}

/**
 * Returns true if a partition has no leader. If this node has a working replica, it uses that replica's view.
 * Otherwise it returns true only if too few of the partition's nodes are reachable to elect a leader, and leaves
 * other causes for those nodes to report. The leader table is of no use here, because it still lists a leader that
 * has died or stepped down.
 */
function isLeaderless(
  sources: AvailabilitySources,
  shard: ShardId,
  places: PartitionPlaces,
): boolean {
  const { self: node, isUp } = sources.open.context().cluster
  const host = workingHost(sources, shard)
  if (host !== undefined) return host.leaderNode === undefined || !isUp(host.leaderNode)
  const isReachable = ({ nodeId }: ReplicaPlace): boolean => nodeId !== node && isUp(nodeId)
  // During a move, only the replicas themselves know which of them vote. So the partition counts as leaderless only
  // if none of them is reachable.
  if (isInFlight(places)) return ![...places.replicas, ...places.removing].some(isReachable)
  return !isMajority(places.replicas, isReachable)
}

/**
 * Returns true if this node leads the partition and one of its replicas is down or behind, by the same rule as
 * `cluster status`. Only the leader knows the progress of each replica.
 */
function isUnderReplicated(sources: AvailabilitySources, shard: ShardId): boolean {
  const host = workingHost(sources, shard)
  if (host?.leaderNode !== sources.nodeId) return false
  const nowMs = sources.environment.host.monotonicMs()
  const silenceMsMax = sources.options.timing.electionTimeoutMaxMs
  const health = shardHealth(host.inspect(), () => undefined, nowMs, silenceMsMax)
  return health !== undefined && missingNodes(health).length > 0
}

/** Returns this node's replica of a partition, unless it is still opening or has halted. */
function workingHost(
  { directory, health }: AvailabilitySources,
  shard: ShardId,
): HostedReplica['host'] {
  const replica = directory.get(shard)
  const isWorking = replica?.state === 'running' && !health.isHalted(shardKey(shard))
  return isWorking ? replica.host : undefined
}

function isMajority(
  places: readonly ReplicaPlace[],
  counts: (place: ReplicaPlace) => boolean,
): boolean {
  return places.filter(counts).length > places.length / 2
}
