// Restarts nodes that were meant to stay down after the faults. A restart can hide a liveness bug, so each method starts
// only the nodes that faults/needed-nodes.ts confirms as needed, and returns false if there are none. The causes are a
// torn write, a move and the feature level. faults/operator.ts replaces nodes that have lost their disks.

import { metadataKey } from '@quorate/node/storage/log/log-entry'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { Damages } from '../../simulator/cluster/damage.ts'
import type { Faults } from '../faults/faults.ts'
import type { MembershipFaults } from '../faults/membership.ts'
import type { NeededNodes } from '../faults/needed-nodes.ts'

/** Within this time, a shard with a torn write elects a leader or reports the node that it waits for. */
export const reportWaitMs = 15_000

export interface AbsentNodesDependencies {
  readonly cluster: SimulatedCluster
  readonly damages: Damages
  readonly faults: Faults
  readonly membership: MembershipFaults
  readonly needed: NeededNodes
}

export class AbsentNodes {
  readonly #dependencies: AbsentNodesDependencies

  constructor(dependencies: AbsentNodesDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Starts the nodes that must decide a torn write. The disks must show that, and the shard must name the node.
   * `stalled` lists the shards that have failed a check. Nothing is started unless the torn writes explain all of those
   * failures. A torn write in the metadata log explains any, because a restarted node may not know its newest partitions.
   */
  startForTornWrites(stalled: readonly string[]): boolean {
    const waiting = this.#waitingShards()
    const isExplained =
      waiting.includes(metadataKey) || stalled.every((key) => waiting.includes(key))
    if (waiting.length === 0 || !isExplained) return false
    this.#start(
      waiting.flatMap((shard) => this.#namedBy(shard)),
      waiting,
    )
    return true
  }

  /** Starts the nodes that block a replica move. The shard's leader must name them in the event `membership.waiting`. */
  startForMoves(): boolean {
    const { cluster, membership, needed } = this.#dependencies
    const nodes = [...cluster.openWaits.ofChanges].flatMap(([shard, named]) => {
      const startable = named.filter(
        (node) => this.#canStart(node) && !membership.leaving.has(node),
      )
      return startable.length === 0
        ? []
        : needed.forMove(shard).filter((node) => startable.includes(node))
    })
    if (nodes.length === 0) return false
    this.#start(nodes, ['a move'])
    return true
  }

  /** Starts or replaces all absent nodes if the cluster is below `level`, which it reaches only with all of them. */
  startForLevel(level: number): boolean {
    const { cluster, membership, needed } = this.#dependencies
    const absent = [...cluster.away].filter((node) => !membership.leaving.has(node))
    if (absent.length === 0 || !needed.isBelowLevel(level)) return false
    const lost = absent.filter((node) => !this.#canStart(node))
    this.#start(absent, ['the feature level'])
    for (const node of lost) membership.bringBack(cluster.node(node))
    return true
  }

  /** Returns the shards that have an undecidable torn write and name an absent node. It gives them time to name one. */
  #waitingShards(): string[] {
    const { cluster, needed } = this.#dependencies
    if (![...cluster.away].some((node) => this.#canStart(node))) return []
    const torn = needed.undecidableShards()
    if (torn.length === 0) return []
    const sinceMs = cluster.simulation.nowMs
    const hasNamed = (shard: string) => this.#namedBy(shard).length > 0
    const hasElected = (shard: string) => (cluster.roles.electionOf(shard)?.atMs ?? 0) > sinceMs
    cluster.waitUntil(() => torn.every((key) => hasNamed(key) || hasElected(key)), reportWaitMs)
    return needed.undecidableShards().filter((key) => hasNamed(key) && !hasElected(key))
  }

  /** Returns the startable nodes that a shard has ever named in `replica.waits-for`. A replica does not repeat that event. */
  #namedBy(shard: string): string[] {
    const reports = this.#dependencies.cluster.waits.filter(({ group }) => group === shard)
    return reports.flatMap(({ nodes }) => nodes).filter((node) => this.#canStart(node))
  }

  /** Whether the node is absent, and not too damaged to start. */
  #canStart(node: string): boolean {
    const { cluster, damages } = this.#dependencies
    return cluster.away.has(node) && !damages.atlas.out.has(node)
  }

  /** Starts those of the nodes that can start. `waiting` tells the trace what needs them. */
  #start(nodes: readonly string[], waiting: readonly string[]): void {
    const { cluster, faults } = this.#dependencies
    cluster.trace('called-back', { nodes: [...new Set(nodes)], waiting })
    const starting = new Set(nodes.filter((node) => this.#canStart(node)))
    cluster.away = new Set([...cluster.away].filter((node) => !starting.has(node)))
    faults.healAll(cluster.away)
  }
}
