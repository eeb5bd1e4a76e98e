// The types for subscriptions, publishers and messages that the router shares with the doors. A
// door owns its subscriptions and writes each delivery to the client's connection.
import { type Chunks, emptyChunks, encodeHeaders } from '@quorate/protocol'

export interface CoreMessage {
  readonly subject: string
  readonly reply: string | undefined
  /** The header block as it arrived, including the `NATS/1.0` line. Routing does not parse it. */
  readonly headers: Uint8Array | undefined
  readonly payload: Chunks
}

export interface Subscription {
  /** Identifies the client on this node. Its subscriptions and its `Publisher` share this number. */
  readonly owner: number
  readonly pattern: string
  readonly queue: string | undefined
  /** How full the client's send queue is, if it has one. At 1, the client is disconnected as slow. */
  readonly fill?: number
  /** Returns false for a matching subject that the client may not receive. It must not change any subscription. */
  hears?(subject: string): boolean
  /**
   * Writes a message to the subscriber. The implementation may subscribe and unsubscribe, but must not throw. If the
   * subscription is removed while a message is being routed, that message may still be delivered. `isWide` says that
   * the message goes to so many subscriptions that the writes should be spread over several turns of the event loop.
   */
  deliver(message: CoreMessage, isWide?: boolean): void
}

/** The client that publishes a message. Messages that the node itself creates have none. */
export interface Publisher {
  /** Identifies the client on its node. It is always above 0. */
  readonly owner: number
  /** If false, the publisher's own subscriptions do not receive its messages. */
  readonly echo: boolean
  /** If true, the publisher gets a "no responders" status when its request has no subscriber. */
  readonly noResponders?: boolean
  /** Stops reading from this client for `forMs`, so that the queues of its receivers can drain. */
  readonly hold?: ((forMs: number) => void) | undefined
  /**
   * Called when a message that backpressure blocked may be retried, because there is room again or the receiver is
   * considered stuck.
   */
  readonly tryAgain?: (() => void) | undefined
}

/** Returns the status message that tells a requester that nobody subscribes to `subject`. */
export function noResponders(subject: string, reply: string): CoreMessage {
  const headers = encodeHeaders({ 'Nats-Subject': subject }, { code: 503 })
  return { subject: reply, reply: undefined, headers, payload: emptyChunks }
}
