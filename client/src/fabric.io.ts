// The client's use of a NATS connection that belongs to the program. It finds the cluster, carries the client's links,
// and in the end leaves the connection open and as it found it.
import { fabricNamePattern, fabricNameRule, type WhoAnswer } from '@quorate/protocol/private'
import { abortable } from './common/abort.ts'
import { invalid, isGiven, shown } from './common/arguments.ts'
import { warnOnce } from './common/warning.io.ts'
import { nodeHost, nodeInboxToken } from './host/host.io.ts'
import { type ClusterClues, meantCluster } from './meant-cluster.io.ts'
import type { ByteNetwork } from './transport/byte-link.ts'
import { FabricLink } from './transport/fabric-link.io.ts'
import { FabricNetwork } from './transport/fabric-network.ts'
import { type FabricConnection, NatsBus } from './transport/nats-bus.io.ts'

/**
 * A private option of `connect`, whose value is the `network` of a `Fabric`. The addresses then name nodes on that
 * fabric. The command line uses it to open several clients after one discovery.
 */
export const viaNetwork: unique symbol = Symbol.for('quorate.viaNetwork')

export function isFabricConnection(value: unknown): value is FabricConnection {
  const methods = ['publish', 'subscribe', 'status', 'isClosed']
  return methods.every((name) => typeof Reflect.get(Object(value), name) === 'function')
}

interface NatsOptions {
  readonly inboxPrefix?: string
  readonly servers?: string | readonly string[]
  readonly tls?: unknown
}

function warnOfIgnoredScheme({ servers = [], tls }: NatsOptions = {}): void {
  if (tls !== undefined || ![servers].flat().some((url) => /^tls:/i.test(url))) return
  const text =
    'the NATS client ignores the scheme tls://, so it sends its login to any server that offers no TLS. ' +
    'Create the NATS connection with the option `tls: {}`'
  warnOnce(text, 'QUORATE_INVALID_ARGUMENT', text)
}

export class Fabric {
  readonly #bus = new NatsBus()
  readonly #network: FabricNetwork
  /** The links whose streams have not closed yet. */
  readonly #links = new Set<FabricLink>()

  /** Throws QUORATE_INVALID_ARGUMENT if `name` is not a valid `fabricName`. */
  constructor(connection: FabricConnection, name: string | undefined) {
    if (isGiven(name) && (typeof name !== 'string' || !fabricNamePattern.test(name))) {
      throw invalid(`connect: fabricName ${shown(name)} ${fabricNameRule}`)
    }
    // The NATS client keeps its options in a property that its types leave out.
    const { options } = connection as { readonly options?: NatsOptions }
    warnOfIgnoredScheme(options)
    this.#bus.attach(connection)
    this.#network = new FabricNetwork({
      bus: this.#bus,
      host: nodeHost(),
      inbox: `${options?.inboxPrefix || '_INBOX'}.${nodeInboxToken()}`,
      name: name ?? undefined,
      linkOf: (stream, address, handlers) => {
        const link = new FabricLink(stream, address, handlers)
        this.#links.add(link)
        void link.closed.then(() => this.#links.delete(link))
        return link
      },
    })
  }

  /** The network on which clients reach the nodes. It can be used once `discover` has resolved. */
  get network(): ByteNetwork {
    return this.#network
  }

  /**
   * Finds the cluster, and uses `clues` to choose if several answer. Rejects with QUORATE_CONNECTION_FAILED or
   * QUORATE_WRONG_CLUSTER.
   */
  discover(signal?: AbortSignal, clues: ClusterClues = {}): Promise<WhoAnswer> {
    const meantId = meantCluster(clues)
    return abortable(signal, (found, failed) => this.#network.discover({ found, failed }, meantId))
  }

  /** Waits until the links have sent their last bytes, and unsubscribes. All clients must have been closed. */
  async close(): Promise<void> {
    await Promise.all([...this.#links].map(({ closed }) => closed))
    this.#network.close()
    this.#bus.detach()
  }
}
