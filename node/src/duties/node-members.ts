// Tracks the list of the cluster's nodes. The list comes from whichever is most recent: the cluster plan that this node
// was formatted with, its own applied metadata, or a peer whose metadata is ahead. Each list carries a metadata index,
// and a lower index never replaces a higher one. Peers are asked because other nodes may have been replaced while this
// node was down. Without their new incarnations, it could not connect to them to update its metadata.
//
// The mesh connects to the nodes in the list. The list is also saved to a file: after a power cut the applied metadata
// may be old, and no more can be applied until the nodes find each other.

import { s } from '@quorate/protocol/private'
import type { PeerMethod, Peers } from '../api/peers.ts'
import type { Needs } from '../handlers/common/context.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { MetadataMachine } from '../metadata/machine.ts'
import { placesOf } from '../metadata/views.ts'
import {
  type ClusterPlan,
  type Members,
  membersOfPlan,
  membersSchema,
  type PlanMember,
} from '../storage/folder/plan.ts'
import type { ShardId } from '../storage/log/log-entry.ts'

export interface MemberDependencies {
  readonly self: string
  readonly plan: Omit<ClusterPlan, 'secret'>
  /** The list of nodes that was saved to disk before this process started, if any. */
  readonly saved: Members | undefined
  /** The peer addresses that an operator has set with `--peer`. */
  readonly pinned: ReadonlyMap<string, string>
  mesh(): Pick<Mesh, 'setPeer' | 'removePeer'>
  save(members: Members, done: (error: Error | undefined) => void): void
  saveFailed(error: Error): void
}

export class NodeMembers {
  readonly #dependencies: MemberDependencies
  #index: number
  #nodes: ReadonlyMap<string, PlanMember>
  /** The peers that have been asked for their list of nodes and have not answered yet. */
  readonly #asked = new Set<string>()
  /** True while the list of nodes is being written to disk. */
  #saving = false

  constructor(dependencies: MemberDependencies) {
    const planned = membersOfPlan(dependencies.plan)
    const { saved } = dependencies
    const { index, nodes } = saved !== undefined && saved.index > planned.index ? saved : planned
    this.#dependencies = dependencies
    this.#index = index
    this.#nodes = byId(nodes)
  }

  /** Returns the sorted ids of all nodes. */
  ids(): string[] {
    return [...this.#nodes.keys()].sort()
  }

  get(nodeId: string): PlanMember | undefined {
    return this.#nodes.get(nodeId)
  }

  all(): Members {
    return { index: this.#index, nodes: [...this.#nodes.values()] }
  }

  /**
   * Returns true if the replica belonged to an earlier incarnation of its node, according to a list of nodes that is
   * newer than the applied metadata. The applied metadata may not show the replacement yet. After a start, it advances
   * only once a leader is elected, and the election may be waiting for the replaced replica.
   */
  isOutlived({ applied, state }: MetadataMachine, shard: ShardId, replicaId: number): boolean {
    if (this.#index <= applied.index) return false
    const place = placesOf(state, shard).find((each) => each.replicaId === replicaId)
    const host = place && state.nodes.get(place.nodeId)
    return host !== undefined && this.get(host.nodeId)?.incarnation !== host.incarnation
  }

  /** Adopts a list of nodes, unless the known list is at least as recent. */
  learn({ index, nodes }: Members): void {
    if (index <= this.#index) return
    const before = this.#nodes
    this.#index = index
    this.#nodes = byId(nodes)
    // Most metadata entries concern topics and leave the nodes unchanged.
    if (areSame(before, this.#nodes)) return
    this.#save()
    const { self, pinned, mesh } = this.#dependencies
    for (const nodeId of before.keys()) {
      if (nodeId !== self && !this.#nodes.has(nodeId)) mesh().removePeer(nodeId)
    }
    for (const [nodeId, { incarnation, address }] of this.#nodes) {
      // Only new peers and new incarnations are passed to the mesh. Known peers announce their own addresses.
      if (nodeId === self || before.get(nodeId)?.incarnation === incarnation) continue
      const given = pinned.get(nodeId)
      const peer = { address: given ?? address, incarnation, pinned: given !== undefined }
      mesh().setPeer(nodeId, peer)
    }
  }

  /** Saves the list of nodes, one write at a time. If the list changes during a write, it is saved again afterwards. */
  #save(): void {
    if (this.#saving) return
    this.#saving = true
    const members = this.all()
    this.#dependencies.save(members, (error) => {
      this.#saving = false
      if (error !== undefined) this.#dependencies.saveFailed(error)
      else if (!areSame(byId(members.nodes), this.#nodes)) this.#save()
    })
  }

  /**
   * Asks the peers for their lists of nodes again. It is called when an unknown node has tried to connect, because
   * an earlier reply that listed that node may have been lost.
   */
  askAgain(peers: Peers, nodeIds: Iterable<string>): void {
    for (const nodeId of nodeIds) if (!this.#asked.has(nodeId)) this.ask(peers, nodeId)
  }

  /**
   * Asks a peer for its list of nodes. It is called when the peer comes up, because its metadata may be newer than this
   * node's.
   */
  ask(peers: Peers, nodeId: string): void {
    this.#asked.add(nodeId)
    peers.call(nodeId, clusterMembersMethod, {}, (outcome) => {
      this.#asked.delete(nodeId)
      if ('value' in outcome) this.learn(outcome.value)
    })
  }
}

/** Returns the cluster's nodes, with their metadata index. A caller that knows a higher index ignores the reply. */
export const clusterMembersMethod: PeerMethod<object, Members, Needs<'cluster'>> = {
  name: 'members',
  request: s.inline({}),
  reply: membersSchema,
  serve: ({ cluster }, _body, done) => done({ value: cluster.members() }),
}

function areSame(
  one: ReadonlyMap<string, PlanMember>,
  other: ReadonlyMap<string, PlanMember>,
): boolean {
  if (one.size !== other.size) return false
  return [...one.values()].every(({ nodeId, incarnation, address }) => {
    const member = other.get(nodeId)
    return member?.incarnation === incarnation && member.address === address
  })
}

function byId(nodes: readonly PlanMember[]): ReadonlyMap<string, PlanMember> {
  return new Map(
    nodes.map(({ nodeId, incarnation, address }) => [nodeId, { nodeId, incarnation, address }]),
  )
}
