// Computes when a leader last heard from a quorum. The Raft core steps down by the same rule, but only at its
// next tick. Code that must stop acting as the leader without that delay uses this function.
import type { RaftInspection, ReplicaId } from '@quorate/raft'
import { required } from '../observe/invariants.ts'

/**
 * Returns when the leader last heard from a quorum: the latest time such that a majority of voters has answered at or
 * after it. A joint configuration needs a majority of both the old and the new voters.
 */
export function quorumHeardMs(
  { id, configuration, progress }: RaftInspection,
  nowMs: number,
): number {
  const heardMs = (voter: ReplicaId): number =>
    voter === id
      ? nowMs
      : (progress.find((peer) => peer.id === voter)?.heardMs ?? Number.NEGATIVE_INFINITY)
  const ofHalf = (voters: readonly ReplicaId[]): number => {
    const latestFirst = voters.map(heardMs).sort((one, other) => other - one)
    return required(latestFirst[voters.length >>> 1], "a leader's configuration has voters")
  }
  const { voters, outgoing = voters } = configuration
  return Math.min(ofHalf(voters), ofHalf(outgoing))
}
