// Decides whether even a correct cluster needs a node that stays down after the faults. A node's report that it waits
// is never enough, because a broker with a liveness bug would report the same. The answers come from the disks, the
// fault plan and the committed metadata. operator.ts and harness/absent-nodes.ts bring the needed nodes back.

import type { Witness } from '@quorate/node/config/node-environment'
import type { NodeContext } from '@quorate/node/handlers/common/context'
import { latestLevel } from '@quorate/node/limits/level'
import type { MetadataState } from '@quorate/node/metadata/state'
import { desiredOf } from '@quorate/node/metadata/views'
import { parseShardKey, type ShardKey } from '@quorate/node/storage/log/log-entry'
import type { ClusterWitness, SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { Damages } from '../../simulator/cluster/damage.ts'
import { dataFolder, type SimulatedNode } from '../../simulator/cluster/simulated-node.ts'
import { intactCopies, syncedImage } from '../../simulator/devices/intact-copies.ts'
import { undecidableShards } from './torn-writes.ts'

export class NeededNodes implements ClusterWitness {
  readonly #cluster: SimulatedCluster
  readonly #damages: Damages
  /** The context of each node's latest process. */
  readonly #contexts = new Map<string, NodeContext>()

  constructor(cluster: SimulatedCluster, damages: Damages) {
    this.#cluster = cluster
    this.#damages = damages
  }

  /** Returns the observer of one node process. It passes everything on to `other`. */
  of(node: string, other: Witness | undefined): Witness {
    return {
      serving: (context, handler) => {
        this.#contexts.set(node, context)
        return other?.serving(context, handler) ?? handler
      },
      applied: (shard, entry) => other?.applied(shard, entry),
    }
  }

  /** Returns the keys of the shards with a torn write that only an absent voter can decide. It scans the disks. */
  undecidableShards(): string[] {
    return undecidableShards(this.#present(), this.#damages)
  }

  /**
   * Returns the absent nodes that block a shard's membership change. A new voter must catch up before it is promoted,
   * and the shard must have a quorum afterwards.
   */
  forMove(shard: string): string[] {
    const state = this.#metadata()
    const desired = (state && desiredOf(state, parseShardKey(shard as ShardKey))?.voters) ?? []
    const absent = desired.filter(({ nodeId }) => this.#isAbsent(nodeId))
    if (absent.length === 0) return []
    const voters = this.#votersOf(shard)
    const lacksQuorum = 2 * absent.length >= desired.length
    return absent
      .filter(({ replicaId }) => lacksQuorum || !voters.includes(replicaId))
      .map(({ nodeId }) => nodeId)
  }

  /** Whether a leaving node has a replica that no present node can take, because each has a replica of that shard. */
  lacksMoveTarget(): boolean {
    const state = this.#metadata()
    if (state === undefined) return false
    const targets = [...state.nodes.values()].filter(
      ({ nodeId, leaving }) => !leaving && !this.#isAbsent(nodeId),
    )
    const partitions = [...state.topics.values()].flatMap((topic) => topic.partitions)
    return [state.metadataPlaces.voters, ...partitions.map(({ replicas }) => replicas)].some(
      (places) =>
        places.some(({ nodeId }) => state.nodes.get(nodeId)?.leaving) &&
        targets.every((target) => places.some(({ nodeId }) => nodeId === target.nodeId)),
    )
  }

  /** Whether the cluster was formed below a feature level, and no node has committed that level since. */
  isBelowLevel(level: number): boolean {
    const { formedAtLevel = latestLevel } = this.#cluster.plan.settings
    const contexts = [...this.#contexts.values()]
    return formedAtLevel < level && contexts.every((each) => each.metadata().state.level < level)
  }

  #isAbsent(node: string): boolean {
    return this.#cluster.away.has(node) || this.#damages.atlas.out.has(node)
  }

  #present(): SimulatedNode[] {
    return this.#cluster.nodes.filter(({ name }) => !this.#isAbsent(name))
  }

  /** Returns the newest metadata that a present node has applied. */
  #metadata(): MetadataState | undefined {
    const machines = this.#present().flatMap(
      ({ name }) => this.#contexts.get(name)?.metadata() ?? [],
    )
    return machines.sort((one, other) => other.applied.index - one.applied.index)[0]?.state
  }

  /** Returns the replica ids of the voters in the shard's newest configuration on a present disk. */
  #votersOf(shard: string): readonly number[] {
    const [newest] = this.#present()
      .flatMap(({ disk }) => [...intactCopies(syncedImage(disk), dataFolder).replicas.values()])
      .filter(({ key }) => key === shard)
      .sort((one, other) => other.configurationIndex - one.configurationIndex)
    return newest?.configuration.voters ?? []
  }
}
