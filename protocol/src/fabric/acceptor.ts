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
   * cluster. The callee must limit the number of streams that have not logged in.
   */
  readonly accept: (stream: FabricStream, proven: () => void) => StreamHandlers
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
    const { bus, subjects, limits, endpoints, accept } = this.#options
    const opening = decodeStreamMessage(payload)
    if (opening?.kind !== StreamKind.open || !subjects.mayAnswer(reply)) return
    const role = streamRoles[opening.bytes[0] ?? streamRoles.length]
    const endpoint = role === 'control' ? endpoints.control : endpoints.bulk
    const isFull = role === 'client' && this.#clients.size >= limits.clientStreamsMax
    if (role === undefined || isFull || !endpoint.isUp) {
      refuse(bus, reply)
      return
    }
    if (role === 'client') {
      this.#acceptClient(reply, opening)
      return
    }
    const window = { bytes: limits.unprovenWindowBytes }
    const stream = endpoint.accept(reply, opening, role, window, () => {})
    stream.handlers = accept(stream, () => {
      window.bytes = limits.windowBytes
      stream.windowChanged()
    })
  }

  #acceptClient(reply: string, opening: StreamMessage): void {
    const { endpoints, accept } = this.#options
    this.#resize(this.#clients.size + 1)
    const stream = endpoints.bulk.accept(reply, opening, 'client', this.#clientWindow, () => {
      this.#clients.delete(stream)
      this.#resize(this.#clients.size)
    })
    this.#clients.add(stream)
    stream.handlers = accept(stream, () => {})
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
