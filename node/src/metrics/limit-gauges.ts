// Measures how full the watched limits (limits/watched-limits.ts) are on this node. A gauge reads counts that a table
// keeps anyway, and runs only when a scrape, `cluster status` or `doctor` asks. The tables of a partition are the same
// on all its replicas, so only the leader reports them.

import { unlimited } from '@quorate/protocol/private'
import type { NodeParts } from '../duties/node-parts.ts'
import { type LimitName, limits } from '../limits/limits.ts'
import {
  type LimitUsage,
  type ReportUsage,
  ratioOf,
  type UsageReading,
  type WatchedLimit,
  warningShare,
} from '../limits/watched-limits.ts'
import { growthBytes } from '../metadata/group-table.ts'
import { kafkaTopicOf } from '../metadata/kafka-groups.ts'
import type { MetadataState } from '../metadata/state.ts'
import { retentionOf } from '../metadata/topic-config.ts'
import { type Cursor, parkedPages, partlySettledPages } from '../partition/cursors/cursor.ts'
import { heldBytesMax, heldBytesOf } from '../partition/held/held-bytes.ts'
import { partitionKeysMax } from '../partition/intake/key-capacity.ts'
import type { PartitionMachine } from '../partition/machine/machine.ts'
import { commits } from '../partition/parts/commits.ts'
import { cursors } from '../partition/parts/cursors.ts'
import { delays } from '../partition/parts/delays.ts'
import { evictedProducers } from '../partition/parts/evicted-producers.ts'
import { heldDelays } from '../partition/parts/held-delays.ts'
import { holds } from '../partition/parts/holds.ts'
import { idempotencyKeys } from '../partition/parts/idempotency-keys.ts'
import { offsetBytes, stringBytes } from '../partition/parts/kafka-change.ts'
import { kafkaGroups } from '../partition/parts/kafka-groups.ts'
import { timers } from '../partition/parts/timers.ts'
import type { LeaderContext } from '../partition/service/leader-service.ts'
import type { Steps } from '../scheduling/steps.ts'
import { defaultDiskReserveBytes } from '../storage/folder/options.ts'
import { shardKey } from '../storage/log/log-entry.ts'

export type GaugeSources = Pick<
  NodeParts,
  'open' | 'options' | 'machine' | 'shared' | 'storage' | 'directory' | 'level' | 'memory'
>

/** Calls `report` once for each instance of one limit on this node. It must change nothing. */
type Gauge = (node: GaugeSources, report: ReportUsage) => void

/**
 * A gauge that reads one led partition at a time. All such gauges share one pass over the partitions, because most of
 * the time goes into loading each partition's objects from memory.
 */
interface PartitionGauge {
  atLeader(leader: LeaderContext, report: ReportUsage, node: GaugeSources): void
}

/** Returns the gauge of a limit that each partition has. */
function ofPartitions(
  limit: LimitName,
  used: (machine: PartitionMachine) => number,
): PartitionGauge {
  return {
    atLeader: ({ machine, host }, report) => report(used(machine), limits[limit], host.shard),
  }
}

/** Returns the gauge of a limit that each group has in each partition. */
function ofCursors(limit: LimitName, used: (cursor: Cursor) => number): PartitionGauge {
  return {
    atLeader: ({ machine, host }, report) => {
      const table = machine.part(cursors)
      if (table.size === 0) return
      for (const cursor of table.unsorted()) {
        const count = used(cursor)
        if (count > 0) report(count, limits[limit], { ...host.shard, groupId: cursor.groupId })
      }
    },
  }
}

/** Returns the gauge of a limit of the metadata, which every node reports. */
function ofMetadata(limit: LimitName, used: (state: MetadataState) => number): Gauge {
  return ({ machine }, report) => report(used(machine.state), limits[limit])
}

/**
 * Returns the gauge of a limit at which idle Kafka groups are evicted. Only the coordinator knows which groups are idle,
 * so in a cluster that has Kafka groups, the other nodes report nothing.
 */
function withoutIdleGroups(
  limit: LimitName,
  used: (state: MetadataState, idle: ReadonlySet<string>) => number,
): Gauge {
  return (node, report) => {
    const { state } = node.machine
    const machine = coordinatorMachine(node)
    if (machine !== undefined) report(used(state, idleGroupsOf(node, machine)), limits[limit])
    else if (kafkaTopicOf(state) === undefined) report(used(state, new Set()), limits[limit])
  }
}

/** Returns the state of `$kafka`, if this node leads it. */
function coordinatorMachine({ machine, shared }: GaugeSources): PartitionMachine | undefined {
  const topicId = kafkaTopicOf(machine.state)?.id
  if (topicId === undefined) return undefined
  return shared.held.led.get(shardKey({ topicId, partition: 0 }))?.leadership.machine
}

/** Returns the names of the Kafka groups that would be evicted to make room. */
function idleGroupsOf({ shared }: GaugeSources, machine: PartitionMachine): Set<string> {
  const stored = machine.part(kafkaGroups)
  const nowMs = shared.held.clusterTimeMs()
  const names = new Set<string>()
  const memberCounts = stored.memberCounts()
  for (const { group } of stored.groups()) {
    const isIdle = stored.unchangedForMs(group, nowMs) > limits.groupIdleMs
    if (isIdle && !memberCounts.has(group)) names.add(group)
  }
  return names
}

/** Returns the size of a group's registration in the metadata, as `groupStateBytesMax` counts it. */
function registeredBytes({ groups }: MetadataState, name: string): number {
  const rows = [groups.all.get(name), ...groups.ofName(name)]
  return rows.reduce((bytes, row) => bytes + growthBytes(undefined, row), 0)
}

/** Returns the size of the logs of this node's replicas, by topic id. */
export function topicBytesOf(directory: GaugeSources['directory']): Map<number, number> {
  const sizes = new Map<number, number>()
  for (const { shard, host } of directory.all())
    sizes.set(shard.topicId, (sizes.get(shard.topicId) ?? 0) + (host?.log.sizeBytes ?? 0))
  return sizes
}

/**
 * Measures the logs of this node against the space that they may take, which is their size plus the free space above
 * the reserve. Other files on the volume count as neither, so a volume that is mostly used for them raises no alert.
 */
function measureDisk({ storage, options, directory }: GaugeSources, report: ReportUsage): void {
  const { diskFreeBytes, diskFull } = storage.metrics()
  if (diskFreeBytes === undefined && !diskFull) return
  const { diskReserveBytes = defaultDiskReserveBytes } = options.storage ?? {}
  const usedBytes = directory.all().reduce((sum, { host }) => sum + (host?.log.sizeBytes ?? 0), 0)
  const roomBytes = diskFull ? 0 : Math.max(0, (diskFreeBytes ?? 0) - diskReserveBytes)
  report(usedBytes, usedBytes + roomBytes)
}

function ofMemory(kind: 'process' | 'heap'): Gauge {
  return ({ memory }, report) => {
    const { used, limit } = memory.usage()[kind]
    if (used > 0) report(used, limit)
  }
}

const gauges: { readonly [Name in WatchedLimit]: Gauge | PartitionGauge } = {
  idempotencyKeysMax: {
    atLeader: ({ machine, host }, report, { level }) =>
      report(machine.part(idempotencyKeys).size, partitionKeysMax(level), host.shard),
  },
  heldBytesMax: {
    atLeader: (leader, report) => {
      const usedBytes = heldBytesOf(leader.machine)
      const config = usedBytes > 0 ? leader.config() : undefined
      if (config !== undefined) report(usedBytes, heldBytesMax(config), leader.host.shard)
    },
  },
  delayedRecordsMax: ofPartitions(
    'delayedRecordsMax',
    (machine) => machine.part(delays).size + machine.part(heldDelays).size,
  ),
  timersMax: ofPartitions(
    'timersMax',
    (machine) => machine.part(timers).size + machine.part(heldDelays).nameCount,
  ),
  openTransactionsMax: ofPartitions('openTransactionsMax', (machine) => machine.part(holds).size),
  recentTransactionsMax: ofPartitions('recentTransactionsMax', (machine) =>
    Math.max(machine.part(commits).remembered, machine.part(holds).remembered),
  ),
  evictedProducersMax: ofPartitions(
    'evictedProducersMax',
    (machine) => machine.part(evictedProducers).size,
  ),
  kafkaHeldBatchesMax: ofPartitions(
    'kafkaHeldBatchesMax',
    (machine) => machine.part(holds).kafkaBatches,
  ),
  rollPointsMax: {
    atLeader: (leader, report) => {
      const { length } = leader.machine.rolls
      if (length === 0) return
      // Forgetting the oldest segment boundaries is harmless if retention deletes nothing anyway.
      const { retentionMs, retentionBytes } = retentionOf(leader.config())
      if (retentionMs !== unlimited || retentionBytes !== unlimited)
        report(length, limits.rollPointsMax, leader.host.shard)
    },
  },

  failingRecordsMax: ofCursors('failingRecordsMax', ({ failures }) => failures.all.length),
  partlySettledPagesMax: ofCursors('partlySettledPagesMax', partlySettledPages),
  scatteredPagesMax: ofCursors('scatteredPagesMax', parkedPages),
  deadLetterBytesMax: ({ shared }, report) => {
    for (const { deadLetters, leadership } of shared.deadLetterIndexes.byTopicId.values())
      report(deadLetters.byteLength, limits.deadLetterBytesMax, leadership.host.shard)
  },

  disk: measureDisk,
  idempotencyKeyMemory: ({ shared }, report) =>
    report(shared.keyCapacity.used, shared.keyCapacity.limit),
  memory: ofMemory('process'),
  heap: ofMemory('heap'),
  clientsMax: ({ open }, report) =>
    report(open.door().clients, open.door().context.limits.clientsMax),
  kafkaConnectionsMax: ({ open }, report) => {
    const door = open.kafkaDoor()
    if (door !== undefined) report(door.connections, door.context.limits.connectionsMax)
  },
  membersMax: ({ shared }, report) => report(shared.groups.sessions.members, limits.membersMax),
  membersPerSessionMax: ({ shared }, report) =>
    report(shared.groups.sessions.mostMembers, limits.membersPerSessionMax),
  producerMembersMax: ({ shared }, report) =>
    report(shared.checks.members.size, limits.producerMembersMax),
  longPollWaitsMax: ({ open }, report) =>
    report(open.context().longPolls.admitted, limits.longPollWaitsMax),

  nodesMax: ofMetadata('nodesMax', ({ nodes }) => nodes.size),
  topicsMax: ofMetadata('topicsMax', ({ topics }) => topics.size),
  partitionsMax: ofMetadata('partitionsMax', ({ partitionCount }) => partitionCount),
  tombstonesMax: ofMetadata('tombstonesMax', ({ tombstones, replicaTombstones }) =>
    Math.max(tombstones.size, replicaTombstones.size),
  ),
  groupsMax: withoutIdleGroups('groupsMax', ({ groups }, idle) => {
    const evictable = [...idle].filter((name) => groups.all.has(name))
    return groups.all.size - evictable.length
  }),
  groupStateBytesMax: withoutIdleGroups('groupStateBytesMax', (state, idle) => {
    let bytes = state.groups.sizeBytes
    for (const name of idle) bytes -= registeredBytes(state, name)
    return bytes
  }),
  settingsHistoryBytesMax: ofMetadata(
    'settingsHistoryBytesMax',
    ({ groups }) => groups.historyBytes,
  ),
  usersMax: ofMetadata('usersMax', ({ access }) => access.users.size),
  accessBytesMax: ofMetadata('accessBytesMax', ({ access }) => access.sizeBytes),
  kafkaGroupsMax: ({ shared }, report) =>
    report(shared.kafka.coordinator?.groups?.size ?? 0, limits.kafkaGroupsMax),
  kafkaOffsetBytesMax: (node, report) => {
    const machine = coordinatorMachine(node)
    if (machine === undefined) return
    const stored = machine.part(kafkaGroups)
    const idle = idleGroupsOf(node, machine)
    let bytes = stored.offsetBytes
    for (const { group, committed } of idle.size === 0 ? [] : stored.offsets())
      if (idle.has(group)) bytes -= 1 + stringBytes(group) + offsetBytes(committed)
    report(bytes, limits.kafkaOffsetBytesMax)
  },
  kafkaMembersMax: (node, report) => {
    for (const [group, count] of coordinatorMachine(node)?.part(kafkaGroups).memberCounts() ?? [])
      report(count, limits.kafkaMembersMax, { group })
  },
  kafkaMemberBytesMax: ({ shared }, report) =>
    report(shared.kafka.coordinator?.groups?.memoryBytes ?? 0, limits.kafkaMemberBytesMax),
}

/**
 * Reads all gauges. It takes time in proportion to the replicas and the cursors on this node. If `topicIds` is given, it
 * reads the partition gauges only for these topics.
 */
export function* readUsage(
  node: GaugeSources,
  topicIds?: ReadonlySet<number>,
): Steps<UsageReading> {
  const ratios = new Map<WatchedLimit, number>()
  const filling: LimitUsage[] = []
  const ofLeaders: { readonly gauge: PartitionGauge; readonly report: ReportUsage }[] = []
  for (const limit of Object.keys(gauges) as WatchedLimit[]) {
    let fullest = 0
    ratios.set(limit, fullest)
    const report: ReportUsage = (used, max, place) => {
      const ratio = ratioOf({ used, max })
      if (ratio >= warningShare) filling.push({ ...place, limit, used, max })
      if (ratio <= fullest) return
      fullest = ratio
      ratios.set(limit, fullest)
    }
    const gauge = gauges[limit]
    if (typeof gauge === 'function') gauge(node, report)
    else ofLeaders.push({ gauge, report })
    yield
  }
  for (const { leadership } of node.shared.held.led.values()) {
    if (topicIds?.has(leadership.host.shard.topicId) !== false)
      for (const { gauge, report } of ofLeaders) gauge.atLeader(leadership, report, node)
    yield
  }
  return { ratios, filling: filling.sort((one, other) => ratioOf(other) - ratioOf(one)) }
}
