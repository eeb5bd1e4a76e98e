// Chooses the next step from a shard's current Raft configuration to the desired one, or the reason to wait.
// The function is pure, and the leader calls it again whenever something may have changed.
//
// A future voter first catches up as a learner. All voters then change together, through a joint configuration. A
// leader that is being removed first tries to transfer its leadership. The raft package decides which steps are legal,
// and this file decides when a step keeps the shard available.
import {
  type Configuration,
  type ConfigurationTarget,
  nextConfiguration,
  type ReplicaId,
} from '@quorate/raft'

export interface PeerProgress {
  readonly id: ReplicaId
  /** The peer has all entries up to this index on disk. */
  readonly match: number
  /** True if the peer may have lost the end of its log, is replaying it, or is receiving a snapshot. */
  readonly incomplete: boolean
  /** True if the peer has answered recently. */
  readonly alive: boolean
}

export interface ShardState {
  readonly self: ReplicaId
  /** The configuration that is in force. */
  readonly configuration: Configuration
  /** The index of the entry that contains `configuration`. */
  readonly configurationIndex: number
  /** True if the configuration and an entry of this leader's own term are committed. */
  readonly settled: boolean
  /** True during a leadership transfer. */
  readonly transferring: boolean
  readonly lastIndex: number
  readonly peers: readonly PeerProgress[]
  /** How many times this leader has tried to transfer leadership so that it can be removed from the voters. */
  readonly handOvers: number
}

export type WaitReason =
  /** A configuration change or a leadership transfer is in progress. */
  | 'change-under-way'
  /** Some future voters have not caught up yet. */
  | 'catching-up'
  /** Fewer than a quorum of the future voters are answering. */
  | 'too-few-alive'
  /** The leader does not know the nodes of some members, because its own metadata has not caught up. */
  | 'nodes-unknown'

export type MembershipStep =
  | { readonly kind: 'propose'; readonly configuration: Configuration }
  | { readonly kind: 'hand-over'; readonly to: ReplicaId }
  | {
      readonly kind: 'wait'
      readonly reason: WaitReason
      readonly replicas: readonly ReplicaId[]
    }
  /** The shard has the desired configuration. */
  | { readonly kind: 'done' }

/** A replica counts as caught up if it lags by at most this many entries, which is normal under load. */
export const lagMax = 256
export const handOversMax = 3

export function nextStep(shard: ShardState, target: ConfigurationTarget): MembershipStep {
  if (!shard.settled || shard.transferring) return wait('change-under-way', [])
  const { outgoing, ...incoming } = shard.configuration
  // A leader normally leaves a joint configuration at its commit. This is the retry for when a member's node was unknown.
  if (outgoing !== undefined) return { kind: 'propose', configuration: incoming }
  const next = nextConfiguration(shard.configuration, target)
  if (next === undefined) return { kind: 'done' }
  // A change that affects only learners need not wait, because learners do not count towards a quorum.
  if (next.outgoing === undefined) return { kind: 'propose', configuration: next }
  const behind = next.voters.filter((id) => isNew(shard, id) && !keepsUp(shard, id))
  if (behind.length > 0) return wait('catching-up', behind)
  const silent = next.voters.filter((id) => !isAlive(shard, id))
  if (2 * silent.length >= next.voters.length) return wait('too-few-alive', silent)
  const heir = next.voters.includes(shard.self) ? undefined : heirOf(shard, next.voters)
  if (heir !== undefined && shard.handOvers < handOversMax) return { kind: 'hand-over', to: heir }
  return { kind: 'propose', configuration: next }
}

function wait(reason: WaitReason, replicas: readonly ReplicaId[]): MembershipStep {
  return { kind: 'wait', reason, replicas }
}

function isNew({ configuration }: ShardState, id: ReplicaId): boolean {
  return !configuration.voters.includes(id)
}

function isAlive({ self, peers }: ShardState, id: ReplicaId): boolean {
  return id === self || peers.some((peer) => peer.id === id && peer.alive)
}

/** Returns true if a replica is up, has the current configuration entry, and lags by at most `lagMax`. */
function keepsUp(shard: ShardState, id: ReplicaId): boolean {
  if (id === shard.self) return true
  const peer = shard.peers.find((each) => each.id === id)
  if (peer === undefined || !peer.alive || peer.incomplete) return false
  return peer.match >= shard.configurationIndex && shard.lastIndex - peer.match <= lagMax
}

/** Picks the next leader: the most preferred voter that is in both configurations and has caught up. */
function heirOf(shard: ShardState, voters: readonly ReplicaId[]): ReplicaId | undefined {
  return voters.find((id) => id !== shard.self && !isNew(shard, id) && keepsUp(shard, id))
}
