// A standard NATS client on the simulated NATS, which sends exactly the bytes that a test gives it.
import { decodeHeaders, encodeHeaders } from '@quorate/protocol'
import type { Bus } from '@quorate/protocol/private'
import type { TestCluster } from '../node/cluster.ts'

export interface PlainReply {
  /** `ok`, the code of the error, `404` or `no-responders`. */
  readonly code: string
  readonly text: string
  readonly headers: Readonly<Record<string, string>>
  readonly reply: string | undefined
}

type Headers = Readonly<Record<string, string>> | Uint8Array

export class PlainClient {
  readonly bus: Bus
  readonly #cluster: TestCluster
  readonly #inbox: string
  readonly #replies = new Map<string, PlainReply>()
  #count = 0

  constructor(cluster: TestCluster) {
    const { host, bus } = cluster.natsClient()
    this.bus = bus
    this.#cluster = cluster
    this.#inbox = `_INBOX.${host.name}`
    bus.subscribe(`${this.#inbox}.*`, (message) => {
      const block = message.headers()
      const decoded = block && decodeHeaders(block)
      const code = String(decoded?.status ?? decoded?.get('q-error') ?? 'ok')
      this.#replies.set(message.subject, {
        code: message.isNoResponders ? 'no-responders' : code,
        text: Buffer.from(message.payload).toString(),
        headers: Object.fromEntries(decoded?.entries ?? []),
        reply: message.reply,
      })
    })
  }

  publish(subject: string, reply: string | undefined, body = '', headers?: Headers): void {
    const block = headers instanceof Uint8Array ? headers : headers && encodeHeaders(headers)
    this.bus.publish(subject, reply, Buffer.from(body), block)
  }

  /** Sends a request, and returns a function that waits for its reply. */
  start(subject: string, body?: string, headers?: Headers): () => PlainReply {
    const inbox = `${this.#inbox}.${++this.#count}`
    this.publish(subject, inbox, body, headers)
    return () => {
      this.#cluster.until(`a reply to ${subject}`, () => this.#replies.has(inbox), 6000)
      return this.#replies.get(inbox)!
    }
  }

  ask(subject: string, body?: string, headers?: Headers): PlainReply {
    return this.start(subject, body, headers)()
  }
}
