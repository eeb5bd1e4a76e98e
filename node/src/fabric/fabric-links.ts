// Gives a node links over a fabric. It accepts the streams that clients and peers open to the node, and dials streams
// to peers. The door and the mesh use them like TCP connections, so TLS, logins and the handshake between nodes run
// inside them. Addresses are only names here, and are never resolved.
import {
  type Bus,
  FabricAcceptor,
  FabricEndpoint,
  type FabricHost,
  type FabricLimits,
  type FabricStream,
  type FabricSubjects,
  type StreamHandlers,
} from '@quorate/protocol/private'
import type { DialOptions, FabricHooks, LinkHandlers, NetworkLink } from '../mesh/network.ts'
import type { EventLog } from '../observe/log.ts'
import type { FabricOptions, StreamLink } from './fabric-options.ts'

export interface FabricLinksOptions {
  readonly fabric: FabricOptions
  readonly subjects: FabricSubjects
  readonly limits: FabricLimits
  readonly host: FabricHost
  readonly clusterId: string
  /** Returns random hexadecimal digits. */
  readonly nonce: () => string
}

/** NATS does not say where a message comes from, so all callers have this host, and share the limits of one address. */
const callerHost = 'fabric'
const portMax = 65_535

export class FabricLinks {
  /** The ends of the control channels, and of the node's own requests. */
  readonly control: FabricEndpoint
  /** The ends of all other streams. */
  readonly bulk: FabricEndpoint
  readonly #options: FabricLinksOptions
  /** The number that stands in for a port, so that log lines about one stream can be told from those about another. */
  #lastPort = 0

  constructor(options: FabricLinksOptions) {
    const { fabric, host, subjects, limits, nonce } = options
    const suffix = (): string => nonce().slice(0, 16)
    const endpointOn = (bus: Bus): FabricEndpoint =>
      new FabricEndpoint({ bus, host, subjects, limits, ends: subjects.ends(suffix()), suffix })
    this.#options = options
    this.control = endpointOn(fabric.buses.control)
    this.bulk = endpointOn(fabric.buses.bulk)
  }

  /**
   * Accepts the streams that are opened to `address`, until the returned function is called. Anybody on the fabric can
   * cause lines in `log`, so it must be rationed.
   */
  accept(
    address: string,
    accept: (link: NetworkLink) => LinkHandlers,
    log: Pick<EventLog, 'warn'>,
  ): () => void {
    const { fabric, subjects, limits, clusterId } = this.#options
    const subject = subjects.open(clusterId, address)
    const { close } = new FabricAcceptor({
      bus: fabric.buses.control,
      subjects,
      limits,
      subject,
      endpoints: { control: this.control, bulk: this.bulk },
      accept: (stream, proven, role) => {
        const { link, attach } = this.#linkOf(stream, { isForNodes: role !== 'client', proven })
        return attach(accept(link))
      },
      full: (clients) => log.warn('door.connections-full', { from: callerHost, clients }),
      invalid: (reason) => log.warn('fabric.request-failed', { subject, reason }),
    })
    return close
  }

  /** Opens a link to the node that advertises `address`, like `Network.connect`. */
  connect(
    address: string,
    handlers: LinkHandlers,
    open: (link: NetworkLink) => void,
    { timeoutMs, isControl = false }: DialOptions = {},
  ): void {
    const { subjects, clusterId } = this.#options
    const endpoint = isControl ? this.control : this.bulk
    const whileDialling: StreamHandlers = {
      data: () => {},
      closed: (error) => handlers.closed(error),
    }
    const opened = (stream: FabricStream): void => {
      const { link, attach } = this.#linkOf(stream, { isForNodes: true, proven: () => {} })
      stream.handlers = attach(handlers)
      open(link)
    }
    const target = subjects.open(clusterId, address)
    endpoint.dial(target, isControl ? 'control' : 'peer', whileDialling, opened, timeoutMs)
  }

  /** Resets the streams that are still open. The buses stay connected. */
  close(): void {
    this.control.close()
    this.bulk.close()
  }

  #linkOf(stream: FabricStream, overFabric: FabricHooks): StreamLink {
    this.#lastPort = (this.#lastPort % portMax) + 1
    const made = this.#options.fabric.linkOf(stream, `${callerHost}:${this.#lastPort}`)
    made.link.overFabric = overFabric
    return { link: made.link, attach: (handlers) => made.attach(handlers) }
  }
}
