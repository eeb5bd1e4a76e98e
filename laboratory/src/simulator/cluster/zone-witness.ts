// Reads the nodes' metadata in a fault plan with zones. A cluster's status cannot show when placement begins to follow
// the zones, because it also lists zones that the metadata does not have yet.
import type { Witness } from '@quorate/node/config/node-environment'
import type { NodeContext } from '@quorate/node/handlers/common/context'
import type { ClusterWitness } from './cluster.ts'

export class ZoneWitness implements ClusterWitness {
  /** The context of each node's latest process. */
  readonly #nodes = new Map<string, NodeContext>()

  /** Whether the newest metadata that any node has applied has the zone of every node that is not leaving. */
  get areRecorded(): boolean {
    const all = [...this.#nodes.values()].map((context) => context.metadata())
    const newest = all.reduce((best, each) =>
      each.applied.index > best.applied.index ? each : best,
    )
    return newest.nodes().every(({ zone, leaving }) => leaving || zone !== undefined)
  }

  /** Returns the observer of one node process. It passes everything on to `other`. */
  of(node: string, other: Witness | undefined): Witness {
    return {
      serving: (context, handler) => {
        this.#nodes.set(node, context)
        return other?.serving(context, handler) ?? handler
      },
      applied: (shard, entry) => other?.applied(shard, entry),
    }
  }
}
