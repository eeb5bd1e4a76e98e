// The fabric of a simulated cluster whose fault plan has one. It connects each process of a node or client to the
// simulated NATS, and lets stream-ledger.ts observe all their streams.
import type { SimulatedHost } from '@quorate/actors/testing'
import { FabricNetwork } from '@quorate/client/private'
import type { ByteNetwork } from '@quorate/client/testing'
import type { NodeEnvironment } from '@quorate/node/config/node-environment'
import { type FabricLimits, type FabricStream, fabricLimits } from '@quorate/protocol/private'
import { StreamLedger } from '../checkers/stream-ledger.ts'
import { SimulatedStreamLink, simulatedFabric } from '../devices/simulated-fabric.ts'
import { SimulatedNats } from '../devices/simulated-nats.ts'
import type { SimulatedNetwork } from '../devices/simulated-network.ts'
import { simulatedCertificate } from '../devices/simulated-tls.ts'
import type { PlanFabric } from '../plan/plan-fabric.ts'

export class ClusterFabric {
  readonly nats: SimulatedNats
  readonly ledger: StreamLedger
  readonly #network: SimulatedNetwork
  readonly #settings: PlanFabric
  readonly #clusterId: string
  readonly #limits: Partial<FabricLimits>
  #inboxes = 0

  constructor(network: SimulatedNetwork, settings: PlanFabric, clusterId: string) {
    const { servers, payloadBytesMax, pendingBytesMax, windowBytes, controlProbeMs } = settings
    const unprovenWindowBytes = Math.min(windowBytes, fabricLimits.unprovenWindowBytes)
    this.nats = new SimulatedNats(network, { servers, payloadBytesMax, pendingBytesMax })
    this.ledger = new StreamLedger(windowBytes)
    this.#network = network
    this.#settings = settings
    this.#clusterId = clusterId
    this.#limits = { windowBytes, unprovenWindowBytes, controlProbeMs }
  }

  /** How many messages, slow consumers, ends of streams and checked bytes the run has had. */
  get tally(): Readonly<Record<string, number>> {
    const { published, slowConsumers } = this.nats.counters
    const { ends, bytes } = this.ledger.counts
    return { messages: published, 'slow consumers': slowConsumers, ends, bytes }
  }

  /** Connects a node's new process, and returns what its environment needs for that. */
  node(name: string): Pick<NodeEnvironment, 'fabric' | 'certificate'> {
    const { listen, tls } = this.#settings
    const fabric = simulatedFabric(this.nats, name, {
      limits: this.#limits,
      isDirectToo: listen === 1,
    })
    return {
      fabric: { ...fabric, linkOf: this.#linksOf(name) },
      certificate: () => (tls === 1 ? simulatedCertificate : undefined),
    }
  }

  /** Connects a client's new process, which must have joined the simulated network. */
  client(host: SimulatedHost): ByteNetwork {
    const linkOf = this.#linksOf(host.name)
    this.#inboxes += 1
    return new FabricNetwork({
      bus: this.nats.connect(host.name),
      host,
      inbox: `_INBOX.${this.#inboxes}`,
      clusterId: this.#clusterId,
      limits: this.#limits,
      linkOf: (stream, address, handlers) => {
        const link = linkOf(stream, address)
        stream.handlers = link.attach(handlers)
        return link
      },
    })
  }

  #linksOf(host: string): (stream: FabricStream, peer: string) => SimulatedStreamLink {
    const incarnation = this.#network.process(host)
    return (stream, peer) => {
      const { subject, peerSubject } = stream
      const observer = this.ledger.opened({
        host,
        subject,
        peerSubject,
        isAlive: () => incarnation.alive,
      })
      return new SimulatedStreamLink(this.nats, stream, peer, observer)
    }
  }
}
