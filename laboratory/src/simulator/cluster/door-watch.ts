// Reads what passes over a client's connection at the node's end, and tells the quota ledger which requests the node has
// answered. It looks only at the bytes, so it shares no mistake with the doors. Simulated TLS encrypts nothing.

import { messages } from '@quorate/node/doors/kafka/wire/messages'
import { type LinkHandlers, type NetworkLink, tlsHandshakeByte } from '@quorate/node/mesh/network'
import {
  type Chunks,
  decodeHeaders,
  headerNames,
  joinChunks,
  NatsParser,
  parseApiSubject,
} from '@quorate/protocol'
import { maxLargeFrameBytes } from '@quorate/protocol/private'
import type { QuotaLedger, WatchedLogin } from '../checkers/quota-ledger.ts'
import { expiryOf, subjectOf } from '../devices/simulated-issuer.ts'
import { valueBytesIn } from '../history/values.ts'

export interface DoorWatchContext {
  readonly ledger: QuotaLedger
  /** Reads the node's wall clock. */
  wallMs(): number
  count(what: string): void
}

/** Parses both directions of one protocol. */
interface WireReader {
  received(bytes: Uint8Array): void
  written(bytes: Uint8Array): void
}

export class DoorWatch {
  /** The link that the node must use instead of the original one. */
  readonly link: NetworkLink
  readonly #context: DoorWatchContext
  readonly #wire: WireReader
  readonly #prepays: boolean
  /** The unanswered requests, by their reply subject or correlation id. */
  readonly #open = new Map<string | number, (answer: Uint8Array) => void>()
  #login: WatchedLogin | undefined
  /** The expiry of the token before the latest one, until a request that has arrived after it is answered. */
  #replacedExpiryMs = Number.POSITIVE_INFINITY
  /** In `ignored`, the bytes are those of a TLS handshake, or of another node. */
  #state: 'silent' | 'ignored' | 'read' = 'silent'

  constructor(context: DoorWatchContext, door: 'nats' | 'kafka', link: NetworkLink) {
    this.#context = context
    this.#prepays = door === 'nats'
    this.#wire = door === 'nats' ? this.#natsReader() : this.#kafkaReader()
    this.link = this.#watched(link)
  }

  /** Returns handlers that read the input, and then pass it on to those of the node. */
  handlers(inner: LinkHandlers): LinkHandlers {
    return {
      data: (chunk) => {
        if (this.#state === 'silent' && chunk.length > 0)
          this.#state = chunk[0] === tlsHandshakeByte ? 'ignored' : 'read'
        if (this.#state === 'read') this.#wire.received(chunk)
        inner.data(chunk)
      },
      closed: (error) => inner.closed(error),
      drained: () => inner.drained?.(),
    }
  }

  #watched(link: NetworkLink): NetworkLink {
    return {
      peer: link.peer,
      get backlogBytes() {
        return link.backlogBytes
      },
      startTls: (side, secured) =>
        link.startTls?.(side, (session) => {
          const user = session.clientCertificate?.dnsNames[0]
          if (user !== undefined) this.#begin(user, Number.POSITIVE_INFINITY)
          this.#state = 'read'
          secured(session)
        }),
      write: (bytes, isBatched) => {
        if (this.#login !== undefined) this.#wire.written(joined(bytes))
        link.write(bytes, isBatched)
      },
      pause: () => link.pause(),
      resume: () => link.resume(),
      end: () => link.end(),
      destroy: () => link.destroy(),
    }
  }

  #begin(user: string, expiresMs: number): void {
    this.#login = { user, expiresMs, prepays: this.#prepays }
  }

  #presented(text: string): void {
    const token = /eyJ[\w-]+\.[\w-]+\.\w+/.exec(text)?.[0]
    if (token === undefined) return
    const expiresMs = expiryOf(token)
    if (this.#login === undefined) this.#begin(subjectOf(token), expiresMs)
    else if (expiresMs > this.#login.expiresMs) {
      this.#replacedExpiryMs = Math.min(this.#replacedExpiryMs, this.#login.expiresMs)
      this.#login.expiresMs = expiresMs
    }
  }

  /** `mayWait` is false for a request that a node serves even while its user is over a rate. */
  #requested(key: string | number, what: string, request: Uint8Array, mayWait = true): void {
    if (this.#login === undefined) return
    const answered = this.#context.ledger.arrived(this.#login, what)
    const produceRate = valueBytesIn(request)
    const arrivedMs = this.#context.wallMs()
    this.#open.set(key, (answer) => {
      answered({ produceRate, consumeRate: mayWait ? valueBytesIn(answer) : 0 })
      this.#context.count('checked requests')
      if (arrivedMs < this.#replacedExpiryMs) return
      this.#replacedExpiryMs = Number.POSITIVE_INFINITY
      this.#context.count('renewals')
    })
  }

  /** Without `answer`, the node has refused the request. */
  #answered(key: string | number, answer: Uint8Array | undefined): void {
    if (answer !== undefined) this.#open.get(key)?.(answer)
    this.#open.delete(key)
  }

  #natsReader(): WireReader {
    const ignore = (): void => {}
    const both = { ping: ignore, pong: ignore, protocolError: ignore }
    const limits = { maxPayloadBytes: maxLargeFrameBytes, maxControlLineBytes: 64 * 1024 }
    const input = new NatsParser(
      'server',
      {
        ...{ ...both, sub: ignore, unsub: ignore },
        connect: (fields) => {
          if ('quorate_mesh' in fields) this.#state = 'ignored'
          else this.#presented(String(fields['auth_token']))
        },
        pub: ({ subject, reply, payload }) => {
          const verb = parseApiSubject(subject)?.verb ?? subject
          if (reply !== undefined)
            this.#requested(reply, verb, joined(payload), verb !== 'ack' && verb !== 'checks')
        },
      },
      limits,
    )
    const output = new NatsParser(
      'client',
      {
        ...{ ...both, info: ignore, ok: ignore, error: ignore },
        msg: ({ subject, headers, payload }) => {
          const isError =
            headers &&
            decodeHeaders(headers).entries.some(
              ([name]) => name.toLowerCase() === headerNames.error,
            )
          this.#answered(subject, isError ? undefined : joined(payload))
        },
      },
      limits,
    )
    return { received: (bytes) => input.push(bytes), written: (bytes) => output.push(bytes) }
  }

  #kafkaReader(): WireReader {
    return {
      received: framed((frame) => {
        const api = apiNames.get(frame.readInt16BE(0)) ?? 'an unknown request'
        if (api === 'SaslAuthenticate') this.#presented(frame.toString('latin1'))
        else if (api !== 'SaslHandshake') this.#requested(frame.readInt32BE(4), api, frame)
      }),
      written: framed((frame) => this.#answered(frame.readInt32BE(0), frame)),
    }
  }
}

const apiNames = new Map(Object.entries(messages).map(([name, { key }]) => [key as number, name]))
const lengthBytes = 4

/** Returns a function that takes the bytes of a Kafka connection, and calls `read` with each complete frame. */
function framed(read: (frame: Buffer) => void): (bytes: Uint8Array) => void {
  let rest = Buffer.alloc(0)
  return (bytes) => {
    rest = Buffer.from(
      joinChunks({ pieces: [rest, bytes], byteLength: rest.length + bytes.length }),
    )
    while (rest.length >= lengthBytes && rest.length >= lengthBytes + rest.readInt32BE(0)) {
      const end = lengthBytes + rest.readInt32BE(0)
      read(rest.subarray(lengthBytes, end))
      rest = rest.subarray(end)
    }
  }
}

function joined(bytes: Chunks | Uint8Array): Uint8Array {
  return bytes instanceof Uint8Array ? bytes : joinChunks(bytes)
}
