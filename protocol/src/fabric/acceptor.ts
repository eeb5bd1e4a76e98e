// Accepts the streams that clients and other nodes open to one node, and decides how much each of them may send
// ahead. The windows of all clients have a fixed sum, so that NATS never disconnects the node as a slow consumer.
import type { Bus, BusMessage } from './bus.ts'
import { type FabricEndpoint, refuse } from './endpoint.ts'
import type { FabricLimits } from './limits.ts'
import type { FabricStream, StreamHandlers } from './stream.ts'
import {
  decodeStreamMessage,
  StreamKind,
  type StreamMessage,
  type StreamRole,
  streamRoles,
} from './stream-message.ts'
import type { FabricSubjects } from './subjects.ts'

export interface AcceptorOptions {
  /** The bus on which `open` messages are received. It should be that of `endpoints.control`. */
  readonly bus: Bus
  readonly subjects: FabricSubjects
  readonly limits: FabricLimits
  /** The node's `open` subject. */
  readonly subject: string
  /** Control channels have a NATS connection of their own, so that bulk data never delays heartbeats. */
  readonly endpoints: { readonly control: FabricEndpoint; readonly bulk: FabricEndpoint }
  /**
   * Called for each new stream. `proven` must be called once the other end has proved that it is a node of the
   * cluster. The callee must limit the number of streams that have not logged in, and must serve a client only on a
   * stream whose `role` is `client`.
   */
  readonly accept: (stream: FabricStream, proven: () => void, role: StreamRole) => StreamHandlers
  /** Called when a client is turned away because the node has this many client streams. */
  readonly full?: (clients: number) => void
  /** Called when a message on the `open` subject is not a valid request for a stream. */
  readonly invalid?: (reason: string) => void
}

export class FabricAcceptor {
  readonly #options: AcceptorOptions
  readonly #clients = new Set<FabricStream>()
  readonly #clientWindow: { bytes: number }
  /** Stops accepting streams. Those that are open stay open. */
  readonly close: () => void

  constructor(options: AcceptorOptions) {
    this.#options = options
    this.#clientWindow = { bytes: this.#shareOf(1) }
    this.close = options.bus.subscribe(options.subject, (message) => this.#opened(message))
  }

  #opened({ reply, payload }: BusMessage): void {
    const { bus, subjects, limits, endpoints, accept, full, invalid } = this.#options
    const opening = decodeStreamMessage(payload)
    if (opening?.kind !== StreamKind.open) {
      invalid?.('the message does not open a stream, or has an unknown version')
      return
    }
    if (!subjects.mayAnswer(reply)) {
      invalid?.('the reply subject is missing, is too long or begins with $')
      return
    }
    const role = streamRoles[opening.bytes[0] ?? streamRoles.length]
    const endpoint = role === 'control' ? endpoints.control : endpoints.bulk
    const isFull = role === 'client' && this.#clients.size >= limits.clientStreamsMax
    if (role === undefined || isFull || !endpoint.isUp) {
      if (role === undefined) invalid?.('the stream has an unknown role')
      if (isFull) full?.(this.#clients.size)
      refuse(bus, reply)
      return
    }
    if (role === 'client') {
      this.#acceptClient(reply, opening)
      return
    }
    const window = { bytes: limits.unprovenWindowBytes }
    const stream = endpoint.accept(reply, opening, role, window, () => {})
    const proven = (): void => {
      window.bytes = limits.windowBytes
      stream.windowChanged()
    }
    stream.handlers = accept(stream, proven, role)
  }

  #acceptClient(reply: string, opening: StreamMessage): void {
    const { endpoints, accept } = this.#options
    this.#resize(this.#clients.size + 1)
    const stream = endpoints.bulk.accept(reply, opening, 'client', this.#clientWindow, () => {
      this.#clients.delete(stream)
      this.#resize(this.#clients.size)
    })
    this.#clients.add(stream)
    stream.handlers = accept(stream, () => {}, 'client')
  }

  /** Sets the window for this many clients. They hear of a smaller one at once, and of a larger one later. */
  #resize(clients: number): void {
    const beforeBytes = this.#clientWindow.bytes
    this.#clientWindow.bytes = this.#shareOf(clients)
    if (this.#clientWindow.bytes >= beforeBytes) return
    for (const stream of this.#clients) stream.windowChanged()
  }

  /** Returns one client's window. It changes only when the number of clients passes a power of two. */
  #shareOf(clients: number): number {
    const { windowBytes, clientWindowsBytes } = this.#options.limits
    const shares = 2 ** Math.ceil(Math.log2(Math.max(clients, 1)))
    return Math.min(windowBytes, Math.floor(clientWindowsBytes / shares))
  }
}
