// Remembers which nodes of an earlier cluster have just tried to connect to this node of a restored cluster. They are
// refused, but they show that the old cluster may still be serving clients, so `doctor` reports them. Nothing proves
// what such a node claims, so the claims are only displayed, and their number is bounded.
import type { Clock } from '@quorate/actors'
import type { OwnStatus } from '../handlers/common/context.ts'
import type { MeshHello } from '../mesh/handshake.ts'
import { isNodeId, type PublicPlan } from '../storage/folder/plan.ts'

type Claim = Pick<MeshHello, 'clusterId' | 'nodeId' | 'address'>

/** A node is forgotten after this time. One that is running tries again about once a second. */
const rememberedMs = 30_000
const rememberedMax = 64

export class OldNodes {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #clusterIds: ReadonlySet<string>
  /** The latest attempt of each node, oldest first. */
  readonly #attempts = new Map<string, Claim & { readonly atMs: number }>()

  constructor({ restore }: PublicPlan, clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
    this.#clusterIds = new Set(restore?.origins.map(({ clusterId }) => clusterId))
  }

  /** Notes a refused node of another cluster, if this cluster descends from that one. */
  refused({ clusterId, nodeId, address }: Claim): void {
    if (!this.#clusterIds.has(clusterId) || !isNodeId(nodeId)) return
    const key = `${clusterId}/${nodeId}`
    this.#attempts.delete(key)
    this.#attempts.set(key, { clusterId, nodeId, address, atMs: this.#clock.monotonicMs() })
    const [oldest = key] = this.#attempts.keys()
    if (this.#attempts.size > rememberedMax) this.#attempts.delete(oldest)
  }

  status(): Pick<OwnStatus, 'oldNodes'> {
    const oldNodes = [...this.#attempts.values()]
      .filter(({ atMs }) => this.#clock.monotonicMs() - atMs < rememberedMs)
      .map(({ clusterId, nodeId: node, address }) => ({ clusterId, node, address }))
    return oldNodes.length === 0 ? {} : { oldNodes }
  }
}
