// Keeps the claims of one replica in line with its Raft state: a leader claims each of its peers, and a follower claims
// its leader. The node's heartbeats carry these claims (node-liveness.ts), and their status goes back to the Raft core.
import type { Raft, RaftInput, RaftInspection, ReplicaId } from '@quorate/raft'
import type { LogEntry, ShardId } from '../storage/log/log-entry.ts'
import type { NodeLiveness } from './node-liveness.ts'
import type { OwnClaim, PeerWatch } from './peer-watch.ts'
import type { ShardNodes } from './shard-nodes.ts'

export interface ReplicaClaimsOptions {
  readonly raft: Raft<LogEntry>
  readonly shard: ShardId
  readonly nodes: ShardNodes
  readonly liveness: Pick<NodeLiveness, 'add'> | undefined
  isActive(): boolean
  /** Passes an input to the Raft core. It must not throw. */
  tell(input: Extract<RaftInput<LogEntry>, { type: 'liveness' }>): void
}

export class ReplicaClaims {
  readonly #options: ReplicaClaimsOptions
  /** The claims by the peer that they are about. All of them are for `#term` and `#leader`. */
  readonly #claims = new Map<ReplicaId, { readonly claim: OwnClaim; readonly watch: PeerWatch }>()
  #term = 0
  #leader: ReplicaId = 0
  /** The membership that the claims follow, or undefined if some claim is still missing. */
  #membership: unknown
  #ended = false

  constructor(options: ReplicaClaimsOptions) {
    this.#options = options
  }

  /** Updates the claims. Call it after each step of the core, and before the node can send its next heartbeat. */
  update(): void {
    const { term, leader: known, membership, recovery, leadership } = this.#options.raft
    // A replica that may have lost entries needs its leader's own heartbeats, because it recovers through its replies.
    const leader = recovery.tailKnown && !this.#ended ? known : 0
    if (term !== this.#term || leader !== this.#leader) this.withdraw()
    else if (membership === this.#membership) return
    this.#term = term
    this.#leader = leader
    this.#membership = membership
    if (leader === 0) return
    const peers = leadership === undefined ? [leader] : membership.peers
    for (const peer of this.#claims.keys()) if (!peers.includes(peer)) this.#remove(peer)
    for (const peer of peers) if (!this.#claims.has(peer)) this.#add(peer)
  }

  /** Withdraws all claims until the next call of `update`. */
  withdraw(): void {
    for (const peer of this.#claims.keys()) this.#remove(peer)
    this.#membership = undefined
  }

  /** Withdraws all claims for good, because the replica has stopped or halted. */
  end(): void {
    this.#ended = true
    this.withdraw()
  }

  /** Returns the inspection with the times at which node heartbeats were last answered for the leader's peers. */
  withContact(inspection: RaftInspection): RaftInspection {
    const peers = this.#options.raft.leadership?.progress
    if (peers === undefined) return inspection
    const progress = inspection.progress.map((peer, at) => {
      const watch = peers[at]?.isVouched ? this.#claims.get(peer.id)?.watch : undefined
      return watch && watch.heardMs > peer.heardMs ? { ...peer, heardMs: watch.heardMs } : peer
    })
    return { ...inspection, progress }
  }

  /**
   * Returns true if this replica leads in `term`, and a quorum still followed it when their nodes answered a heartbeat
   * with a number above `sequence`. Like a ReadIndex round, that proves that it had no successor when the heartbeat was sent.
   */
  isConfirmedAfter(term: number, sequence: number): boolean {
    const { raft } = this.#options
    if (raft.leadership === undefined || raft.term !== term || this.#ended) return false
    const { incoming, outgoing = incoming } = raft.leadership.quorums
    return [incoming, outgoing].every(({ peers, hasSelf }) => {
      const following = peers.filter(({ id, isVouched }) => {
        const held = this.#claims.get(id)
        return isVouched && held?.watch.isVouchedAfter(held.claim, sequence)
      })
      const self = hasSelf ? 1 : 0
      return 2 * (following.length + self) > peers.length + self
    })
  }

  #add(peer: ReplicaId): void {
    const { raft, shard, nodes, liveness, isActive, tell } = this.#options
    if (liveness === undefined) return
    const node = nodes.nodeOf(peer)
    if (node === undefined) {
      this.#membership = undefined
      return
    }
    const { term } = raft
    const leads = raft.leadership !== undefined
    const claim: OwnClaim = {
      shard,
      follower: leads ? peer : raft.options.id,
      term,
      session: raft.options.session,
      isActive,
      changed: (status, session, heardMs) =>
        tell({ type: 'liveness', peer, term, status, session, heardMs }),
    }
    this.#claims.set(peer, {
      claim,
      watch: liveness.add(leads ? 'leading' : 'following', node, claim),
    })
  }

  #remove(peer: ReplicaId): void {
    const held = this.#claims.get(peer)
    this.#claims.delete(peer)
    held?.watch.remove(held.claim)
  }
}
