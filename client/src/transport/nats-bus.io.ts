// Implements `Bus` over a connection of the official NATS client for JavaScript. The connection is taken by its shape,
// so this package does not depend on that client. The bus never closes the connection.
import { Buffer } from 'node:buffer'
import { type Chunks, joinChunks } from '@quorate/protocol'
import type { Bus, BusListener, BusMessage, Unsubscribe } from '@quorate/protocol/private'

interface NatsMessage {
  readonly subject: string
  readonly reply?: string | undefined
  readonly data: Uint8Array
  readonly headers?: { readonly code: number } | undefined
}

interface NatsSubscription {
  unsubscribe(): void
  drain?(): Promise<unknown>
}

interface NatsStatus {
  readonly type: string
  readonly error?: unknown
}

/** The part of a `NatsConnection` of `@nats-io/transport-node` 3 that quorate uses. */
export interface FabricConnection {
  readonly info?: { readonly max_payload: number } | undefined
  publish(subject: string, payload: Uint8Array, options: { reply?: string }): void
  subscribe(
    subject: string,
    options: { queue?: string; callback: (error: Error | null, message: NatsMessage) => void },
  ): NatsSubscription
  status(): AsyncIterable<NatsStatus>
  isClosed(): boolean
}

interface Subscription {
  readonly start: () => void
  /** Undefined while the connection has no such subscription, for example because the server has denied it. */
  active: NatsSubscription | undefined
}

const noRespondersCode = 503
/** The default `max_payload` of a NATS server. */
const usualPayloadBytes = 1024 * 1024

/** A message without headers that was read from the connection's socket, bypassing the NATS client. */
export class SocketMessage implements BusMessage {
  readonly subject: string
  readonly reply: string | undefined
  readonly chunks: Chunks
  readonly isNoResponders = false
  #payload: Uint8Array | undefined

  constructor(subject: string, reply: string | undefined, chunks: Chunks) {
    this.subject = subject
    this.reply = reply
    this.chunks = chunks
  }

  get payload(): Uint8Array {
    this.#payload ??= joinChunks(this.chunks)
    return this.#payload
  }

  headers(): undefined {
    return undefined
  }
}

export class NatsBus implements Bus {
  readonly #listeners = new Set<BusListener>()
  readonly #subscriptions = new Set<Subscription>()
  #connection: FabricConnection | undefined
  #statuses: AsyncIterable<NatsStatus> | undefined
  #isConnected = false

  get isUp(): boolean {
    return this.#isConnected && this.#connection?.isClosed() === false
  }

  get payloadBytesMax(): number {
    return this.#connection?.info?.max_payload ?? usualPayloadBytes
  }

  /** Starts using a connection that is established, in place of any earlier one. Until then the bus is down. */
  attach(connection: FabricConnection): void {
    this.detach()
    this.#connection = connection
    this.#statuses = connection.status()
    void this.#follow(this.#statuses)
    this.#up()
  }

  /** Stops using the connection, and leaves no subscription or listener on it. */
  detach(): void {
    for (const subscription of this.#subscriptions)
      stop(subscription)
      // The iterator's own `return` would wait for the next status, and the client offers `stop` instead.
    ;(this.#statuses as { stop?(): void } | undefined)?.stop?.()
    this.#statuses = undefined
    this.#connection = undefined
    this.#down()
  }

  publish(
    subject: string,
    reply: string | undefined,
    payload: Chunks | Uint8Array,
    headers?: Uint8Array,
  ): void {
    if (!this.#isConnected) return
    const options: { reply?: string; headers?: unknown } = reply === undefined ? {} : { reply }
    if (headers !== undefined) options.headers = { encode: () => headers }
    const bytes = payload instanceof Uint8Array ? payload : pooledCopy(payload)
    try {
      this.#connection?.publish(subject, bytes, options)
    } catch {
      // The connection is closing, or a stranger's reply subject is invalid. The message counts as lost.
    }
  }

  subscribe(subject: string, receive: (message: BusMessage) => void, queue?: string): Unsubscribe {
    const callback = (error: Error | null, message: NatsMessage | SocketMessage): void => {
      try {
        if (error === null)
          receive(message instanceof SocketMessage ? message : busMessage(message))
        else subscription.active = undefined
      } catch (thrown) {
        // The client would catch this and stop reading for all subscriptions. It is uncaught instead, as with a socket.
        queueMicrotask(() => {
          throw thrown
        })
      }
    }
    const subscription: Subscription = {
      active: undefined,
      start: () => {
        try {
          const options = { callback, ...(queue !== undefined && { queue }) }
          subscription.active ??= this.#connection?.subscribe(subject, options)
        } catch {
          // The connection is closing, and the bus is about to go down.
        }
      },
    }
    this.#subscriptions.add(subscription)
    subscription.start()
    return (drained) => {
      this.#subscriptions.delete(subscription)
      if (drained === undefined || !this.isUp) stop(subscription)
      if (drained === undefined) return
      // Draining fails only if the connection or the subscription is closed, and then nothing more arrives.
      void Promise.resolve(subscription.active?.drain?.()).then(drained, drained)
    }
  }

  watch(listener: BusListener): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  async #follow(statuses: AsyncIterable<NatsStatus>): Promise<void> {
    for await (const { type, error } of statuses) {
      if (this.#statuses !== statuses) return
      if (type === 'disconnect' || type === 'close') this.#down()
      else if (type === 'reconnect') this.#up()
      else if (type === 'error') this.#report(error)
    }
    if (this.#statuses === statuses) this.#down()
  }

  #up(): void {
    this.#isConnected = true
    for (const subscription of this.#subscriptions) subscription.start()
    for (const listener of [...this.#listeners]) listener.up?.()
  }

  #down(): void {
    if (!this.#isConnected) return
    this.#isConnected = false
    for (const listener of [...this.#listeners]) listener.down?.()
  }

  /** Reports a permission violation. The server's other errors end the connection, which has its own status. */
  #report(error: unknown): void {
    const { operation, subject } = Object(error) as { operation?: unknown; subject?: unknown }
    if (typeof subject !== 'string') return
    const action = operation === 'publish' ? 'publish' : 'subscribe'
    for (const listener of [...this.#listeners]) listener.denied?.(action, subject)
  }
}

/** Joins pieces for the NATS client, which needs them only until it has made its own copy. */
function pooledCopy({ pieces, byteLength }: Chunks): Uint8Array {
  const copy = Buffer.allocUnsafe(byteLength)
  let position = 0
  for (const piece of pieces) {
    copy.set(piece, position)
    position += piece.byteLength
  }
  return copy
}

function stop(subscription: Subscription): void {
  subscription.active?.unsubscribe()
  subscription.active = undefined
}

function busMessage(message: NatsMessage): BusMessage {
  const { subject, reply, data } = message
  return {
    subject,
    reply: reply || undefined,
    payload: data,
    isNoResponders: data.byteLength === 0 && statusOf(message) === noRespondersCode,
    headers: () => headerBlockOf(message),
  }
}

/**
 * Returns the bytes before the payload, which the client has only in a private field. Its public `headers` would change
 * a record: they replace invalid UTF-8, trim Unicode white space, reorder lines and skip malformed ones. Only nodes call
 * this, and they use a pinned version of the client.
 */
function headerBlockOf(message: NatsMessage): Uint8Array | undefined {
  const { _rdata: whole } = message as NatsMessage & { readonly _rdata: Uint8Array }
  const sizeBytes = whole.byteLength - message.data.byteLength
  return sizeBytes === 0 ? undefined : whole.subarray(0, sizeBytes)
}

/** The size of the largest status message. It leaves room for a header that repeats the longest possible subject. */
const statusBytesMax = 4608

/** Returns the status code of a message. The client decodes headers on first use, and throws if they are malformed. */
function statusOf(message: NatsMessage): number | undefined {
  // Decoding takes time quadratic in the number of headers. A server's status has only a few.
  const { _rdata: whole } = message as NatsMessage & { readonly _rdata?: Uint8Array }
  if (whole !== undefined && whole.byteLength > statusBytesMax) return undefined
  try {
    return message.headers?.code
  } catch {
    return undefined
  }
}
