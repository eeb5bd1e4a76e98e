// The interface between the client's core and a NATS connection (byte-link.ts). A link is one
// connection to one node. The core does the reconnecting and routing.
import { type Chunks, chunksOf, joinChunks } from '@quorate/protocol'

export interface LinkMessage {
  readonly subject: string
  /** The first value of each header, under its lower-case name. */
  readonly headers: Readonly<Record<string, string>>
  readonly payload: Uint8Array
}

/** A message whose payload arrived in several pieces. */
class SplitMessage implements LinkMessage {
  readonly subject: string
  readonly headers: LinkMessage['headers']
  declare readonly payload: Uint8Array
  readonly #chunks: Chunks
  #joined: Uint8Array | undefined

  /** `payload` is an own property, so that a wrapper of a link can copy a message with `{ ...message }`. */
  static readonly #payload: PropertyDescriptor = {
    enumerable: true,
    get(this: SplitMessage): Uint8Array {
      this.#joined ??= joinChunks(this.#chunks)
      return this.#joined
    },
  }

  constructor(subject: string, headers: LinkMessage['headers'], chunks: Chunks) {
    this.subject = subject
    this.headers = headers
    this.#chunks = chunks
    Object.defineProperty(this, 'payload', SplitMessage.#payload)
  }

  get chunks(): Chunks {
    return this.#chunks
  }
}

/** Creates a message. If its payload has several pieces, they are joined only when `payload` is read. */
export function linkMessage(
  subject: string,
  headers: LinkMessage['headers'],
  chunks: Chunks,
): LinkMessage {
  if (chunks.pieces.length <= 1) return { subject, headers, payload: joinChunks(chunks) }
  return new SplitMessage(subject, headers, chunks)
}

/** Returns a message's payload without copying it. */
export function payloadChunks(message: LinkMessage): Chunks {
  return message instanceof SplitMessage ? message.chunks : chunksOf(message.payload)
}

export type RequestFailure = 'no-responders' | 'timeout' | 'closed'

export type Replied = (failure: RequestFailure | undefined, reply: LinkMessage | undefined) => void

export interface Link {
  /** The `host:port` that this link was opened to. */
  readonly address: string
  /** The id of the node's cluster, or undefined if the node is too old to report it. */
  readonly clusterId?: string | undefined
  /** The cluster id in the node's greeting, which precedes TLS. Anybody on the path could have sent it. */
  readonly claimedClusterId?: string | undefined
  publish(subject: string, payload: Uint8Array, headers?: Readonly<Record<string, string>>): void
  /**
   * Sends a request, and calls `done` exactly once. If no reply arrives within `timeoutMs`, the failure is
   * `'timeout'`.
   */
  request(
    subject: string,
    payload: Uint8Array,
    timeoutMs: number,
    done: Replied,
    headers?: Readonly<Record<string, string>>,
  ): void
  /** Gives each unanswered request on one of these subjects its whole timeout again. */
  restartTimeouts?(subjects: readonly string[]): void
  /** Subscribes to a subject, and returns a function that unsubscribes. */
  subscribe(subject: string, receive: (message: LinkMessage) => void): () => void
  /** Closes the connection, after which the opener's `closed` callback is called. */
  close(): void
}

/** A link that accepts request payloads in chunks, which saves copying them into one buffer. */
export interface ChunkLink extends Link {
  readonly takesChunks: true
  request(
    subject: string,
    payload: Chunks | Uint8Array,
    timeoutMs: number,
    done: Replied,
    headers?: Readonly<Record<string, string>>,
  ): void
}

export function takesChunks(link: Link): link is ChunkLink {
  return 'takesChunks' in link && link.takesChunks === true
}

export interface LinkOpener {
  /**
   * Connects to `address`, and calls either `opened` or `failed` exactly once. If the link has opened,
   * `closed` is called once when it ends.
   */
  open(
    address: string,
    events: {
      /**
       * Called synchronously with a function that cancels the connection attempt and frees its resources. It
       * is not called if the attempt cannot be cancelled.
       */
      opening?(giveUp: () => void): void
      /** Called when the node has greeted, if a TLS handshake or a login follows. These can take several seconds. */
      loggingIn?(): void
      /** Called with each INFO that follows the node's greeting, possibly before `opened`. */
      informed?(info: Readonly<Record<string, unknown>>): void
      opened(link: Link): void
      /** `claimedClusterId` is the cluster id in the node's greeting, if there was one. Nothing has proven it. */
      failed(error: Error, claimedClusterId?: string): void
      closed(error?: Error): void
    },
  ): void
}
