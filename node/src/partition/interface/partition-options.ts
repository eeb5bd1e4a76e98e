// Defines what the node gives to a partition actor: its identity, its dependencies, its event
// callbacks and the settings of its topic. partition-supervisor.ts builds these options.

import type { ReplicaId } from '@quorate/raft'
import type { ClusterLevel } from '../../limits/level.ts'
import type { TopicMetadata } from '../../metadata/state.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import type { KnownLeader } from '../../replication/leader-table.ts'
import {
  type DesiredConfiguration,
  isInFlight,
  type ReplicasNow,
} from '../../replication/places.ts'
import type { RaftHost } from '../../replication/raft-host.ts'
import type { ShellOptions } from '../../replication/shell-owner.ts'
import type { LogEntry, ShardId, ShardKey } from '../../storage/log/log-entry.ts'
import type { PartitionMachine } from '../machine/machine.ts'
import type { SharedServices } from './shared-services.ts'

interface PartitionEvents {
  /** Called when the replica has recovered from disk or has halted. */
  settled(shard: ShardId): void
  leaderChanged(hint: KnownLeader): void
  /** Reports why retention is blocked at this leader, or undefined once it no longer is. */
  retentionHeld(shard: ShardKey, reason: string | undefined): void
  /** Called when the replica has halted. */
  halted(shard: ShardKey): void
}

export interface PartitionActorOptions extends ShellOptions {
  readonly shard: ShardId
  readonly node: string
  /** The settings with which the topic was created. */
  readonly config: TopicConfig
  /** If the partition was added to a restored topic, the topic's age at that time. It determines the first offset. */
  readonly firstGapAgeMs?: number | undefined
  /** Returns the topic's current settings, or undefined if this node does not know the topic. */
  topic(): KnownTopic | undefined
  readonly events: PartitionEvents
  /** The cluster's feature level, which says whether a newer kind of entry may be written. */
  readonly level: ClusterLevel
  readonly shared: SharedServices
  /** Lets simulations verify the committed entries. */
  readonly entryApplied?: ((shard: ShardId, entry: LogEntry) => void) | undefined
  /** Publishes the replica's Raft host, or undefined when the replica stops or restarts. */
  hosted(host: RaftHost | undefined): void
  /** Returns the preferred leader, according to this node's metadata. */
  preferred(): ReplicaId | undefined
  /** Returns the membership that the shard should have, according to this node's metadata. */
  desired(): DesiredConfiguration | undefined
  /** Reports the membership to the metadata log. Calls `done` once it is accepted or refused. */
  replicasChanged(shard: ShardId, now: ReplicasNow, done: () => void): void
  addressOf(node: string): string | undefined
  /** Calls `run` in a later turn, once this node has all metadata committed before the call. */
  whenCaughtUp(run: () => void): void
  /** Returns the wall-clock time, or undefined while the clock cannot be trusted for retention by age. */
  trustedWallMs(): number | undefined
}

/** The options that are the same for every partition of the node. */
export type PartitionDependencies = Omit<
  PartitionActorOptions,
  | 'shard'
  | 'config'
  | 'topic'
  | 'nodes'
  | 'history'
  | 'hosted'
  | 'preferred'
  | 'desired'
  | 'giveUp'
  | 'events'
> & { readonly events: Omit<PartitionEvents, 'settled'> }

/**
 * A topic's settings according to this node's metadata. They can be outdated after a restart, because the
 * partition may have a leader before the metadata has caught up. Check them with `unlessOutdated` first, or
 * the partition could delete records or replicas that the current settings keep.
 */
export type KnownTopic = Pick<TopicMetadata, 'config' | 'altered'>

/** Returns `topic`, or undefined if the partition's log already has newer settings for it. */
export function unlessOutdated(
  topic: KnownTopic | undefined,
  machine: PartitionMachine | undefined,
): KnownTopic | undefined {
  return (topic?.altered?.index ?? 0) < (machine?.altered?.index ?? 0) ? undefined : topic
}

/**
 * Returns true if the topic's replica count was changed, but `desired` lists a different number of voters and
 * has no membership change in progress. The shard must not follow such an outdated placement, because it may
 * already have the new number of replicas.
 */
export function awaitsResize({ altered }: KnownTopic, desired: DesiredConfiguration): boolean {
  return altered !== undefined && altered.replicas !== desired.voters.length && !isInFlight(desired)
}
