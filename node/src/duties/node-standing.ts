// Decides whether this node may connect to a peer, and whether it may serve clients. In each handshake, a peer says what
// it has seen of the nodes' data directories. This file compares that with what this node has seen (node-age.ts).
//
// If a peer has seen a state of this node's data directory that the directory lacks, this node is out of date. It is
// then fenced: it takes no part in Raft, refuses requests and is not ready. Otherwise a majority of such nodes would
// serve a cluster that lacks acknowledged writes. A fenced node keeps running and keeps its files, so that it can report
// what has happened and a backup can be salvaged from it.
//
// The peer may be the one with the wrong data directory, and it must not be able to stop a healthy cluster. A node is
// therefore not fenced while a majority of the nodes vouches for it. A peer vouches for this node if it is connected
// and is not known to be out of date itself.

import { type HistoryClaim, isForked, isOutOfDate, shortened } from '../mesh/folder-history.ts'
import type { FolderHistories } from '../mesh/handshake.ts'
import { isFounder } from '../storage/folder/identity.ts'
import {
  keepOwnAdvice,
  outOfDateText,
  overtakenText,
  replacedText,
  twoHistoriesText,
} from '../text/out-of-date.ts'
import type { NodeParts } from './node-parts.ts'

type StandingParts = Pick<NodeParts, 'nodeId' | 'opened' | 'environment' | 'members' | 'age'>

/** A handshake describes at most this many nodes besides its two ends, because it must fit into one protocol line. */
const thirdNodesMax = 5
/** A dispute is forgotten after this time. A peer that is running repeats it about once a second. */
const disputeMs = 10_000

export class NodeStanding implements FolderHistories {
  readonly #parts: StandingParts
  /** The connected peers that nobody has shown to be out of date. */
  readonly #vouchers = new Set<string>()
  /**
   * The peers with which this node has a dispute: each of the two finds the other out of date. A dispute shows that
   * there are two histories, but not which node has the wrong data directory.
   */
  readonly #disputes = new Map<string, { readonly reason: string; readonly atMs: number }>()

  constructor(parts: StandingParts) {
    this.#parts = parts
  }

  /** Says why a peer has refused this node as out of date. It is undefined if none has. */
  get conflict(): string | undefined {
    return (this.#parts.age.objections[0] ?? this.#disputes.values().next().value)?.reason
  }

  /** True if this node must not serve. `conflict` then says why. */
  get isFenced(): boolean {
    const { age, members } = this.#parts
    if (age.objections.length + this.#disputes.size === 0) return false
    // In a dispute, either side may be wrong, so this node counts towards its own majority. After an objection, which
    // comes from a peer that is not out of date, it does not.
    const own = age.objections.length === 0 ? 1 : 0
    // If a node id both vouches and disputes, two copies of that node are running. Neither counts, because this node
    // cannot tell which is the real one.
    const vouchers = [...this.#vouchers].filter((node) => !this.#disputes.has(node))
    return 2 * (own + vouchers.length) <= members.ids().length
  }

  /** Forgets the disputes with peers that have gone. It must be called periodically. */
  tick(): void {
    const nowMs = this.#parts.environment.host.monotonicMs()
    for (const [node, { atMs }] of this.#disputes) {
      if (nowMs - atMs > disputeMs) this.#disputes.delete(node)
    }
  }

  peerDown(node: string): void {
    this.#vouchers.delete(node)
  }

  /** Handles the ages that a connected peer has announced. */
  announced(claim: HistoryClaim, isDoubted: boolean): void {
    const { nodeId } = claim.own
    const isSound = this.#judgeSelf(claim) === undefined && !this.#isPeerOutOfDate(claim)
    if (isSound && !isDoubted) this.#vouchers.add(nodeId)
    else this.#vouchers.delete(nodeId)
  }

  claimFor(target: string): HistoryClaim {
    const { nodeId, members, age } = this.#parts
    const thirds = members.ids().filter((node) => node !== nodeId && node !== target)
    const seen = [target, ...thirds.slice(0, thirdNodesMax)].flatMap((node) => {
      const member = members.get(node)
      const folder = member && age.seen(member)
      return folder === undefined ? [] : [shortened(folder, 1)]
    })
    const registered = members.get(target)?.incarnation
    return { own: age.folder, seen, ...(registered !== undefined && { registered }) }
  }

  heard(claim: HistoryClaim, bootId: number, ageAtRenewal?: number): string | undefined {
    const ofSelf = this.#judgeSelf(claim)
    if (ofSelf !== undefined) return ofSelf
    const { nodeId: self, age } = this.#parts
    const { own: peer } = claim
    const seen = age.seen(peer)
    if (seen !== undefined && isOutOfDate(peer, seen)) {
      const hasForked = isForked(peer, seen)
      // If the same process has announced the higher age, that announcement has overtaken this handshake on another link.
      const isOvertaken = !hasForked && seen.runs?.at(-1)?.[1] === bootId
      if (!isOvertaken) return outOfDateText(peer.nodeId, self, hasForked)
      if (ageAtRenewal === undefined || peer.age < ageAtRenewal) return overtakenText(peer.nodeId)
    }
    // The peer's own directory is intact, but the peer may have followed a leader whose directory was not. The two nodes
    // have then seen different versions of a third node. They must not connect, or Raft would overwrite one of their logs.
    const forked = claim.seen.find((each) => {
      const isMember = this.#parts.members.get(each.nodeId)?.incarnation === each.incarnation
      const known = isMember ? age.seen(each) : undefined
      return known !== undefined && isForked(each, known)
    })
    return forked && twoHistoriesText(forked.nodeId, self, peer.nodeId)
  }

  #isPeerOutOfDate({ own: peer }: HistoryClaim): boolean {
    const seen = this.#parts.age.seen(peer)
    return seen !== undefined && isOutOfDate(peer, seen)
  }

  /** Records and returns the reason why the peer's claim shows this node to be out of date, if it does. */
  #judgeSelf(claim: HistoryClaim): string | undefined {
    const { nodeId: self, age, environment } = this.#parts
    const { nodeId: peer } = claim.own
    const objection = this.#objectionIn(claim)
    if (objection === undefined) return undefined
    const isDispute = this.#isPeerOutOfDate(claim)
    const reason = isDispute ? twoHistoriesText(self, self, peer) : objection
    const isKnown = this.#disputes.has(peer) || age.objections.some(({ nodeId }) => nodeId === peer)
    if (isDispute) this.#disputes.set(peer, { reason, atMs: environment.host.monotonicMs() })
    else age.object({ nodeId: peer, reason })
    if (!isKnown) environment.log.error('node.out-of-date', { peer, reason, advice: keepOwnAdvice })
    return reason
  }

  #objectionIn({ own: peer, seen, registered }: HistoryClaim): string | undefined {
    const { opened, members, age } = this.#parts
    const { nodeId, incarnation } = opened.identity
    const before = seen.find((each) => each.nodeId === nodeId && each.incarnation === incarnation)
    if (before !== undefined && isOutOfDate(age.folder, before))
      return outOfDateText(nodeId, peer.nodeId, isForked(age.folder, before))
    // A founding node has the first incarnation of its id, so a peer that knows another one knows its replacement. For a
    // node that joined later, a different incarnation proves nothing, because the peer may not have heard of it yet.
    const isReplaced = isFounder(opened.identity) && (registered ?? incarnation) !== incarnation
    const isMember = members.get(peer.nodeId)?.incarnation === peer.incarnation
    return isReplaced && isMember ? replacedText(nodeId, peer.nodeId) : undefined
  }
}
