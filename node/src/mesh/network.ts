// The interface for byte streams between processes. It is implemented over TCP (network.io.ts)
// and by the simulation (simulated-network.ts), which can cut links, delay bytes and
// send only part of a write. Callbacks are always called asynchronously.

import { type Chunks, QuorateError } from '@quorate/protocol'
import type { ClientCertificate } from '../api/client-certificate.ts'

export interface LinkHandlers {
  /** Delivers incoming bytes. The receiver may keep the chunk, because it is never reused. */
  data(chunk: Uint8Array): void
  /** Called exactly once, even after `destroy`. `error` is absent if the link ended normally. */
  closed(error?: Error): void
  /** Called when `backlogBytes` falls to zero. */
  drained?(): void
}

/** A node's certificate and key. */
export interface Certificate {
  /** The loaded pair, in the form that the `Network` needs. The real one uses a `SecureContext` of node:tls. */
  readonly context: unknown
  /** The wall-clock time at which the certificate expires. */
  readonly expiresMs: number
  /** The earliest expiry among the issuers' certificates, if the file holds any. */
  readonly chainExpiresMs?: number
  /** The wall-clock time from which the certificate is valid. */
  readonly validFromMs?: number
  /** The time from which the issuer's certificate that expires at `chainExpiresMs` is valid. */
  readonly chainValidFromMs?: number
  /** The name of the authority that has signed the certificate. */
  readonly issuer?: string
  /** True if `context` also holds the authorities of `--client-ca`. The node then asks clients for a certificate. */
  readonly verifiesClients?: boolean
}

/**
 * The side that a link takes in a TLS handshake. The accepting side passes the bytes of the handshake that it has
 * already received. The dialling side is always a node: it requires TLS 1.3, and does not verify the certificate.
 */
export type TlsSide = { readonly certificate: Certificate; readonly received: Uint8Array } | 'dial'

/** The first byte of every TLS handshake. No NATS operation or HTTP request begins with it. */
export const tlsHandshakeByte = 0x16

export interface TlsSession {
  /** The exporter value (RFC 9266) in hexadecimal digits. It is equal at both ends only if nobody is between them. */
  readonly exporter: string
  /** The protocol version, such as `TLSv1.3`. */
  readonly version: string
  /** The certificate that the client has presented, if the node has asked for one. */
  readonly clientCertificate?: ClientCertificate | undefined
}

export interface NetworkLink {
  /**
   * Upgrades the link to TLS, and resumes reading if it was paused. Nothing may be written until `secured` is called,
   * and `data` then delivers only decrypted bytes. If the handshake fails, the link closes with an error instead. The
   * method is absent if the link cannot use TLS.
   */
  startTls?(side: TlsSide, secured: (session: TlsSession) => void): void
  /** The address of the other end, for logs and error messages. */
  readonly peer: string
  /** Present if the link runs over a fabric, and therefore never stays on this machine. */
  overFabric?: FabricHooks
  /**
   * Queues bytes for sending. Everything written during one event-loop callback is sent together. A caller that has
   * already gathered its bytes passes `isBatched`, and the link may then send them at once.
   */
  write(bytes: Chunks | Uint8Array, isBatched?: boolean): void
  /** The number of written bytes that the operating system has not accepted yet. */
  readonly backlogBytes: number
  /** Stops reading from the other end until `resume` is called, to apply backpressure. */
  pause(): void
  resume(): void
  /** Sends the bytes that are still queued, and then closes the link. */
  end(): void
  /** Closes the link immediately, and discards the bytes that have not been sent. */
  destroy(): void
}

export interface Listener {
  /** The bound `host:port`. If port 0 was requested, this has the port that was assigned. */
  readonly address: string
  close(): void
}

/** What the accepting side must know and do for a link over a fabric. */
export interface FabricHooks {
  /** True if the link was opened as that of a node. It is exempt from the limits on clients, so no client may use it. */
  readonly isForNodes: boolean
  /** Must be called once the other end has proved that it is a node, which may then send more bytes ahead. */
  proven(): void
}

export interface DialOptions {
  readonly timeoutMs?: number
  /** True for the mesh's control channel, which has a NATS connection of its own on a fabric. */
  readonly isControl?: boolean
}

export interface Network {
  /** Starts listening. `accept` is called for each incoming link, and returns its handlers. */
  listen(
    address: string,
    accept: (link: NetworkLink) => LinkHandlers,
    done: (error: Error | undefined, listener: Listener) => void,
  ): void
  /**
   * Opens a link, and calls `open` once it is established. If connecting fails,
   * `handlers.closed(error)` is called instead. For a refused connection, the error's `code` is
   * `ECONNREFUSED`.
   */
  connect(
    address: string,
    handlers: LinkHandlers,
    open: (link: NetworkLink) => void,
    options?: DialOptions,
  ): void
}

/** Converts a failure to listen to a QuorateError. `detail` names the protocol and the address. */
export function listenError(error: Error, detail: string): QuorateError {
  const { code } = error as { code?: unknown }
  if (error instanceof QuorateError) return error
  return code === 'EADDRINUSE'
    ? new QuorateError('QUORATE_PORT_IN_USE', detail, { cause: error })
    : new QuorateError('QUORATE_INVALID_ARGUMENT', `${detail}: ${error.message}`, { cause: error })
}
