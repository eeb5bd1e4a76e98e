// The client's connections over a fabric, which is an external NATS system. Each connection is a stream of NATS
// messages to one node. This file does no IO, so the simulator runs it on a simulated bus.
import type { Host } from '@quorate/actors'
import {
  type Bus,
  FabricEndpoint,
  type FabricLimits,
  type FabricStream,
  FabricSubjects,
  fabricLimits,
} from '@quorate/protocol/private'
import type { ByteLink, ByteLinkHandlers, ByteNetwork } from './byte-link.ts'
import { type DiscoveryHandlers, discoverCluster } from './fabric-discovery.ts'

export interface FabricNetworkOptions {
  readonly bus: Bus
  readonly host: Host
  /** A subject that no other client uses, such as `_INBOX.TOKEN`. The client subscribes to `INBOX.*`. */
  readonly inbox: string
  /** The nodes' `--fabric-name`. The caller must have checked it against `fabricNamePattern`. */
  readonly name?: string | undefined
  /** The id of the cluster. With it, `connect` may be called without `discover`. */
  readonly clusterId?: string | undefined
  /**
   * Makes a link that can use TLS out of a stream. The stream reports to `handlers` until the link sets others. By
   * default the stream itself is the link, which has no TLS.
   */
  readonly linkOf?: (stream: FabricStream, address: string, handlers: ByteLinkHandlers) => ByteLink
  readonly limits?: Partial<FabricLimits> | undefined
}

export class FabricNetwork implements ByteNetwork {
  readonly #options: FabricNetworkOptions
  readonly #subjects: FabricSubjects
  readonly #endpoint: FabricEndpoint
  #clusterId: string | undefined

  constructor(options: FabricNetworkOptions) {
    const { bus, host, inbox: ends, name, clusterId } = options
    const subjects = new FabricSubjects(name)
    const limits = { ...fabricLimits, ...options.limits }
    this.#options = options
    this.#subjects = subjects
    this.#endpoint = new FabricEndpoint({ bus, host, subjects, limits, ends })
    this.#clusterId = clusterId
  }

  /**
   * Finds the cluster, whose addresses `connect` then accepts. It calls one of the handlers once, unless the returned
   * function is called first. `meantId` chooses among several clusters.
   */
  discover({ found, failed }: DiscoveryHandlers, meantId?: string): () => void {
    const handlers: DiscoveryHandlers = {
      found: (cluster) => {
        this.#clusterId = cluster.clusterId
        found(cluster)
      },
      failed,
    }
    return discoverCluster(
      this.#endpoint,
      this.#options.host,
      this.#subjects.who,
      handlers,
      meantId,
    )
  }

  connect(address: string, handlers: ByteLinkHandlers, open: (link: ByteLink) => void): void {
    if (this.#clusterId === undefined) throw new Error('the cluster has not been discovered yet')
    const target = this.#subjects.open(this.#clusterId, address)
    const giveUp = this.#endpoint.dial(target, 'client', handlers, (stream) => {
      open(this.#options.linkOf?.(stream, address, handlers) ?? stream)
    })
    handlers.dialing?.(giveUp)
  }

  /** Resets the streams that are still open, and leaves no subscription or timer behind. The bus stays open. */
  close(): void {
    this.#endpoint.close()
  }
}
