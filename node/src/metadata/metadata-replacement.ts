// Replaces this node's replica of the metadata shard after it has lost its term and vote. Such a replica must
// never run again, so the node asks the metadata leader for a new replica id and creates that replica with an
// empty configuration. Until then, the node knows only its cluster plan. Afterwards, metadata-actor.ts starts
// the new replica like any other.
import type { QuorateError } from '@quorate/protocol'
import { limits } from '../limits/limits.ts'
import { metadataShard } from '../storage/log/log-entry.ts'
import type { Storage } from '../storage/storage.ts'
import type { MetadataForwarder } from './request-router.ts'

export interface ReplacementDependencies {
  readonly node: string
  /** The id of the lost replica. */
  readonly replicaId: number
  /** The boot id of the process, which becomes part of the request id. */
  readonly bootId: number
  readonly forwarder: MetadataForwarder
  readonly storage: Pick<Storage, 'createReplica' | 'executedIndex'>
  /** Returns the other nodes of the cluster. */
  peers(): readonly string[]
  /** Called once, when the files of the new replica exist. */
  replaced(): void
  /** Called when an attempt has failed. The owner should call `ask` again after a pause. */
  failed(error: Error): void
}

export class MetadataReplacement {
  readonly #dependencies: ReplacementDependencies
  #asked = 0

  constructor(dependencies: ReplacementDependencies) {
    this.#dependencies = dependencies
  }

  /** Asks the next peer, in round-robin order, for a new replica id. Only the metadata leader grants the request. */
  ask(): void {
    const { node, replicaId, bootId, forwarder, peers, failed } = this.#dependencies
    const nodes = peers()
    const peer = nodes[this.#asked % nodes.length]
    this.#asked += 1
    if (peer === undefined) return
    const requestId = `${node}/lost-${replicaId}-${bootId}`
    const lost = { ...metadataShard, nodeId: node, replicaId }
    const request = { kind: 'replace-replica', requestId, ...lost }
    forwarder.propose(peer, request, limits.adminTimeoutMs, (outcome) => {
      if ('error' in outcome) failed(outcome.error)
      else this.#granted(outcome.value.reply)
    })
  }

  #granted(reply: { replicaId?: number; error?: Pick<QuorateError, 'detail'> }): void {
    const { storage, replaced, failed } = this.#dependencies
    const { replicaId, error } = reply
    if (replicaId === undefined) {
      failed(new Error(error?.detail ?? 'the cluster assigns this node no metadata replica'))
      return
    }
    const hardState = { term: 0, votedFor: 0 }
    const { executedIndex } = storage
    storage.createReplica(
      metadataShard,
      replicaId,
      { voters: [] },
      hardState,
      executedIndex,
      (problem) => {
        if (problem === undefined) replaced()
        else failed(problem)
      },
    )
  }
}
