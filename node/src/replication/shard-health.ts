// Describes a shard's health as its leader sees it: which replicas vote, and which of them are up and caught
// up. This tells whether a node can be stopped safely. The functions are pure. handlers/cluster/shards.ts
// uses them for `cluster status` and `cluster can-stop`.

import type { RaftInspection, ReplicaId } from '@quorate/raft'

export interface Voter {
  readonly replicaId: ReplicaId
  /** Absent if the replica's node is unknown. */
  readonly nodeId?: string
  /** True if the voter has answered recently, is not recovering from damage, and has caught up. */
  readonly current: boolean
  /** True if the voter is not `current` only because a new leader is still finding out how much of the log it has. */
  readonly isProbed?: true
}

export interface ShardHealth {
  readonly voters: readonly Voter[]
  /** The old voters during a configuration change. A commit then needs a quorum in each of the two lists. */
  readonly outgoing: readonly Voter[]
}

/** Asks a replica's actor for the shard's health. A replica that does not lead responds with undefined. */
export interface HealthMessage {
  readonly type: 'health'
  respond(health: ShardHealth | undefined): void
}

/** A replica counts as caught up if it lags by at most this many entries, which is normal under load. */
const lagMax = 256

export function shardHealth(
  raft: RaftInspection,
  nodeOf: (replica: ReplicaId) => string | undefined,
  nowMs: number,
  silenceMsMax: number,
): ShardHealth | undefined {
  if (raft.role !== 'leader') return undefined
  const voter = (replicaId: ReplicaId): Voter => {
    const nodeId = nodeOf(replicaId)
    const peer = raft.progress.find(({ id }) => id === replicaId)
    const isAlive = peer !== undefined && !peer.recovering && nowMs - peer.heardMs <= silenceMsMax
    // A new leader treats every peer as just heard, so only a match shows that the peer has answered.
    const isCaughtUp = isAlive && peer.match > 0 && peer.match >= raft.commit - lagMax
    const current = replicaId === raft.id || isCaughtUp
    const isProbed = !current && isAlive && peer.state === 'probe' && peer.match === 0
    return {
      replicaId,
      current,
      ...(isProbed && { isProbed }),
      ...(nodeId === undefined ? {} : { nodeId }),
    }
  }
  const { voters, outgoing = [] } = raft.configuration
  return { voters: voters.map(voter), outgoing: outgoing.map(voter) }
}

/** Sets `current` to false for the voters that are known not to run, even if they answered a moment ago. */
export function withoutStopped(
  { voters, outgoing }: ShardHealth,
  isStopped: (replicaId: ReplicaId, nodeId: string) => boolean,
): ShardHealth {
  const here = (voter: Voter): Voter => {
    const { replicaId, nodeId } = voter
    if (nodeId === undefined || !isStopped(replicaId, nodeId)) return voter
    return { replicaId, nodeId, current: false }
  }
  return { voters: voters.map(here), outgoing: outgoing.map(here) }
}

/** Returns true if, without these nodes, too few voters would be up and caught up to form a quorum. */
export function losesQuorum({ voters, outgoing }: ShardHealth, ...nodeIds: string[]): boolean {
  return [voters, outgoing].some((half) => {
    const left = half.filter((voter) => voter.current && !nodeIds.includes(voter.nodeId ?? ''))
    return half.length > 0 && left.length <= half.length / 2
  })
}

/** Returns the nodes of the voters that are down or lagging. */
export function missingNodes({ voters, outgoing }: ShardHealth): string[] {
  const missing = [...voters, ...outgoing].filter(({ current }) => !current)
  if (missing.length === 0) return []
  const names = missing.map(({ nodeId, replicaId }) => nodeId ?? `replica ${replicaId}`)
  return [...new Set(names)].sort()
}

/** Returns true if the leader is so new that it does not know the progress of every voter yet. */
export function isProbing({ voters, outgoing }: ShardHealth): boolean {
  return [...voters, ...outgoing].some(({ isProbed }) => isProbed)
}

export function hasVoter({ voters, outgoing }: ShardHealth, nodeId: string): boolean {
  return [...voters, ...outgoing].some((voter) => voter.nodeId === nodeId)
}
