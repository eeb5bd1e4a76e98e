// Simulates the operator who looks after a cluster once the faults are over. It does only the
// following, and the cluster must do everything else on its own:
// - It replaces a node that lost its disk if a leaderless shard waits for it. If that shard is the metadata
//   log, nothing can be committed, so it first sends `node-give-up` to declare the disk lost. For a node that
//   is being removed, it sends that request and replaces nothing.
// - It replaces a node that lost its disk if that blocks a shard's membership change.
// - It stops a removed node once the others have forgotten it, as `remove-node` instructs. The node
//   would otherwise answer with stale data.
// - It replaces nodes that lost their disks if too few are left for a leaving node's replicas.
// A replacement can hide a liveness bug, so needed-nodes.ts must confirm each of these three causes.

import { metadataKey } from '@quorate/node/storage/log/log-entry'
import type { ClusterStatus } from '@quorate/protocol'
import type { FaultAtlas } from '../../simulator/cluster/atlas.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { SimulatedClient } from '../clients/simulated-client.ts'
import type { MembershipFaults } from './membership.ts'
import type { NeededNodes } from './needed-nodes.ts'

const tickMs = 1_000
const statusOptions = { deadlineMs: 5_000, repeatable: true }

export class Operator {
  readonly #cluster: SimulatedCluster
  readonly #atlas: FaultAtlas
  readonly #membership: MembershipFaults
  readonly #needed: NeededNodes
  #isTickDue = false
  #client: SimulatedClient | undefined
  /** The node to which `#client` is connected. */
  #asked: string | undefined

  constructor(
    cluster: SimulatedCluster,
    atlas: FaultAtlas,
    membership: MembershipFaults,
    needed: NeededNodes,
  ) {
    this.#cluster = cluster
    this.#atlas = atlas
    this.#membership = membership
    this.#needed = needed
  }

  /** Starts watching for shards that wait for lost nodes, and for removed nodes that must be stopped. */
  begin(): void {
    this.#cluster.openWaits.changed = () => this.#tickSoon()
    this.#tickSoon()
    if (this.#membership.leaving.size > 0) this.#stopWhoLeaves()
  }

  /**
   * Stops each removed node once it has left. It asks the metadata leader, because a removed node
   * receives no more updates and other nodes may lag.
   */
  #stopWhoLeaves(): void {
    const { leaving } = this.#membership
    const left = new Set<string>()
    const tick = (): void => {
      const client = this.#clientOfLeader()
      client?.call<ClusterStatus>('status', undefined, undefined, statusOptions, (status) => {
        if (status === undefined || status.answeredBy !== status.metadataLeader) return
        this.#makeRoom(status)
        const known = new Set(status.nodes.map(({ node }) => node))
        for (const name of leaving) {
          if (known.has(name) || left.has(name)) continue
          left.add(name)
          this.#cluster.trace('operator.stops', { nodes: [name] })
          this.#cluster.node(name).leave()
        }
      })
      if (left.size < leaving.size) this.#membership.later(tickMs, tick)
    }
    tick()
  }

  /** Replaces nodes that lost their disks if too few others can take a leaving node's replicas. */
  #makeRoom({ nodes, leaving }: ClusterStatus): void {
    if (leaving.length === 0) return
    const leave = new Set(leaving.map(({ node }) => node))
    const staying = nodes.map(({ node }) => node).filter((name) => !leave.has(name))
    const there = staying.filter((name) => !this.#cluster.away.has(name))
    if (there.length >= this.#membership.nodesNeeded || !this.#needed.lacksMoveTarget()) return
    for (const name of staying) if (this.#atlas.out.has(name)) this.#replace(name, 'a leaving node')
  }

  #clientOfLeader(): SimulatedClient | undefined {
    const leader = this.#cluster.leaderOf('metadata')
    if (leader === undefined || leader === this.#asked) return this.#client
    const { address } = this.#cluster.node(leader)
    this.#client?.crash()
    this.#client = new SimulatedClient('operator', this.#cluster, [address])
    this.#client.connect()
    this.#asked = leader
    return this.#client
  }

  #tickSoon(): void {
    const { byGroup: byShard, ofChanges } = this.#cluster.openWaits
    if (this.#isTickDue || byShard.size + ofChanges.size === 0) return
    this.#isTickDue = true
    this.#membership.later(tickMs, () => {
      this.#isTickDue = false
      this.#tick()
    })
  }

  #tick(): void {
    const { out } = this.#atlas
    const { leaving } = this.#membership
    const { byGroup: byShard, ofChanges } = this.#cluster.openWaits
    for (const [shard, nodes] of ofChanges) {
      for (const name of nodes) {
        // A leaving node needs no replacement, because its replicas move elsewhere.
        if (!out.has(name) || leaving.has(name)) continue
        if (!this.#needed.forMove(shard).includes(name)) continue
        this.#replace(name, 'a move')
        this.#tickSoon()
      }
    }
    const waiting = [...byShard].filter(([, nodes]) => nodes.some((name) => out.has(name)))
    const undecidable = waiting.length === 0 ? [] : this.#needed.undecidableShards()
    for (const [shard, nodes] of waiting) {
      if (!undecidable.includes(shard)) continue
      for (const name of nodes.filter((each) => out.has(each))) {
        if (shard === metadataKey || leaving.has(name)) this.#membership.giveUp(name)
        if (!leaving.has(name)) this.#replace(name, shard)
        this.#tickSoon()
      }
    }
  }

  /** Replaces a node that lost its disk. `waiting` tells the trace what needs the node. */
  #replace(name: string, waiting: string): void {
    if (this.#cluster.away.has(name))
      this.#cluster.trace('called-back', { nodes: [name], waiting: [waiting] })
    this.#membership.bringBack(this.#cluster.node(name))
  }
}
