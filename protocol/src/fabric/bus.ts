// The interface to one connection to an external NATS system, which quorate calls the fabric. The client package implements
// it over the official NATS client, and the simulator has its own. A bus may lose, repeat and reorder messages.
import type { Chunks } from '../bytes/chunks.ts'

export interface BusMessage {
  readonly subject: string
  readonly reply: string | undefined
  /** The receiver may keep the payload, because it is never reused. */
  readonly payload: Uint8Array
  /** The payload in the pieces in which it has arrived, if the bus has them. Reading `payload` may then copy them. */
  readonly chunks?: Chunks
  /** True for the status message by which a server reports that nobody subscribes to a request's subject. */
  readonly isNoResponders: boolean
  /** Returns the NATS header block as it was sent, if there is one. It may be malformed. */
  headers(): Uint8Array | undefined
}

export interface BusListener {
  /** Called when the bus has connected. Its subscriptions have been sent to the server again. */
  up?(): void
  /** Called when the bus has lost its connection. Messages in both directions may have been lost. */
  down?(): void
  /** Called when the server has refused a publication or a subscription, because a permission is missing. */
  denied?(action: 'publish' | 'subscribe', subject: string): void
}

/**
 * Ends a subscription. Without `drained`, no further message is delivered. With it, the messages that the server has
 * already sent are still delivered, and then `drained` is called.
 */
export type Unsubscribe = (drained?: () => void) => void

/** Callbacks are never called from within a method of the bus. */
export interface Bus {
  readonly isUp: boolean
  /** The server's `max_payload`, which covers a message's headers and payload. */
  readonly payloadBytesMax: number
  /**
   * Sends a message, whose bytes must not change afterwards. It never throws, and discards the message if the bus is
   * down or a subject is invalid.
   */
  publish(
    subject: string,
    reply: string | undefined,
    payload: Chunks | Uint8Array,
    headers?: Uint8Array,
  ): void
  /** Subscribes, also across reconnections, until the returned function is called. */
  subscribe(subject: string, receive: (message: BusMessage) => void, queue?: string): Unsubscribe
  /** Reports changes of the connection until the returned function is called. */
  watch(listener: BusListener): () => void
}

/** The clock, timers and event loop that streams need. An actor system's `Host` has this shape. */
export interface FabricHost {
  monotonicMs(): number
  setTimer(fire: () => void, delayMs: number): unknown
  clearTimer(handle: unknown): void
  nextTurn(run: () => void): void
}

/**
 * The reason why a stream has closed, with the code that a TCP socket would have. Only `ECONNREFUSED` suggests that
 * the other process is gone.
 */
export class FabricError extends Error {
  readonly code: 'ECONNREFUSED' | 'ECONNRESET' | 'ETIMEDOUT' | 'ENETDOWN' | 'EACCES'

  constructor(code: FabricError['code'], message: string) {
    super(message)
    this.code = code
  }
}

export function deniedError(action: 'publish' | 'subscribe', subject: string): FabricError {
  return new FabricError('EACCES', `the NATS user lacks the permission to ${action} to ${subject}`)
}
