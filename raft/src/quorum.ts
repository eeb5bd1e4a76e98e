// Quorum arithmetic for elections, commit, check-quorum and ReadIndex. In a joint configuration, a
// decision needs a majority of both halves.
import type { Configuration, ReplicaId } from './types.ts'

export type VoteResult = 'won' | 'lost' | 'open'

/**
 * One set of voters, split into the local replica and its peers. A joint configuration has two such
 * sets, the incoming and the outgoing half.
 */
export interface VoterSet<Peer> {
  readonly peers: readonly Peer[]
  readonly hasSelf: boolean
}

export interface Quorums<Peer> {
  readonly incoming: VoterSet<Peer>
  /** The voters of the previous configuration. It is set only in a joint configuration. */
  readonly outgoing: VoterSet<Peer> | undefined
}

export function majority(voters: number): number {
  return Math.floor(voters / 2) + 1
}

/** The highest value that a majority has reached. Sorts `values` in place; it must not be empty. */
export function quorumValue(values: number[]): number {
  // Insertion sort, descending: a shard has at most a handful of voters, and this allocates nothing.
  for (let place = 1; place < values.length; place++) {
    const value = values[place] as number
    let before = place - 1
    while (before >= 0 && (values[before] as number) < value) {
      values[before + 1] = values[before] as number
      before--
    }
    values[before + 1] = value
  }
  return values[majority(values.length) - 1] as number
}

function reachedBy<Peer>(
  half: VoterSet<Peer>,
  own: number,
  pick: (peer: Peer) => number,
  scratch: number[],
): number {
  let count = 0
  if (half.hasSelf) scratch[count++] = own
  for (const peer of half.peers) scratch[count++] = pick(peer)
  // Emptying the array first would free its memory on every call.
  if (scratch.length > count) scratch.length = count
  return quorumValue(scratch)
}

/** Returns the highest value that a quorum has reached. `own` is the local replica's value. */
export function quorumOver<Peer>(
  { incoming, outgoing }: Quorums<Peer>,
  own: number,
  pick: (peer: Peer) => number,
  scratch: number[],
): number {
  const reached = reachedBy(incoming, own, pick, scratch)
  if (outgoing === undefined) return reached
  return Math.min(reached, reachedBy(outgoing, own, pick, scratch))
}

export function quorumsOf<Peer extends { readonly id: ReplicaId }>(
  { voters, outgoing }: Configuration,
  self: ReplicaId,
  peers: readonly Peer[],
): Quorums<Peer> {
  const half = (ids: readonly ReplicaId[]): VoterSet<Peer> => ({
    peers: peers.filter(({ id }) => ids.includes(id)),
    hasSelf: ids.includes(self),
  })
  return { incoming: half(voters), outgoing: outgoing && half(outgoing) }
}

function tallyOf(voters: readonly ReplicaId[], votes: ReadonlyMap<ReplicaId, boolean>): VoteResult {
  let granted = 0
  let possible = 0
  for (const voter of voters) {
    const vote = votes.get(voter)
    if (vote === true) granted++
    if (vote !== false) possible++
  }
  if (granted >= majority(voters.length)) return 'won'
  return possible < majority(voters.length) ? 'lost' : 'open'
}

/** Returns whether an election is won, lost or still open. Answers from non-voters are ignored. */
export function tally(
  { voters, outgoing }: Configuration,
  votes: ReadonlyMap<ReplicaId, boolean>,
): VoteResult {
  const incoming = tallyOf(voters, votes)
  if (outgoing === undefined || incoming === 'lost') return incoming
  const other = tallyOf(outgoing, votes)
  return other === 'won' ? incoming : other
}

/**
 * Returns true if `holds` is true for a majority of the voters. A joint configuration needs a
 * majority of both the incoming and the outgoing voters.
 */
export function isQuorum(
  { voters, outgoing }: Configuration,
  holds: (voter: ReplicaId) => boolean,
): boolean {
  if (voters.filter(holds).length < majority(voters.length)) return false
  return outgoing === undefined || outgoing.filter(holds).length >= majority(outgoing.length)
}

/** Returns true if `holds` is true for every voter, including the outgoing ones in a joint configuration. */
export function everyVoter(
  { voters, outgoing }: Configuration,
  holds: (voter: ReplicaId) => boolean,
): boolean {
  return voters.every(holds) && (outgoing === undefined || outgoing.every(holds))
}
