// Wraps a stream over a fabric as a Node.js duplex stream, so that it is written, closed and upgraded to TLS by the
// same code as a TCP socket.
import { Duplex } from 'node:stream'
import { rootCertificates } from 'node:tls'
import type { FabricStream } from '@quorate/protocol/private'
import { warnOnce } from '../common/warning.io.ts'
import type { ByteLinkHandlers } from './byte-link.ts'
import { TlsFailure, type TlsSettings } from './handshake.ts'
import { SocketLink } from './network.io.ts'

export class FabricLink extends SocketLink {
  /** Resolves when the stream has closed. After `end` that takes at most a second. */
  readonly closed: Promise<void>

  constructor(stream: FabricStream, address: string, handlers: ByteLinkHandlers) {
    const socket = new BufferingSocket(stream)
    super(socket, address, handlers)
    this.closed = socket.streamClosed
  }

  /**
   * The node's name comes from an answer that anybody on the fabric can send. With the public authorities, a stranger
   * could name a host for which they have a valid certificate, and would then receive the login.
   */
  override secure(
    settings: TlsSettings | 'unverified',
    secured: (exporter: () => string) => void,
  ): void {
    if (settings !== 'unverified' && (settings.ca ?? settings.servername) === undefined) {
      throw new TlsFailure(
        "the node's certificate is from an unknown authority: over a fabric, give the cluster's authority in tls.ca or in the credentials file, or set tls.servername",
      )
    }
    if (settings !== 'unverified' && settings.servername === undefined) warnIfPublic(settings.ca!)
    super.secure(settings, secured)
  }
}

const withoutWhitespace = (pem: string): string => pem.replace(/\s/g, '')

/** The public root certificates that Node.js knows, without whitespace. They are prepared at the first TLS connection. */
let publicRoots: readonly string[] | undefined

/** Warns if one of the authorities is among the public ones that Node.js knows. */
function warnIfPublic(ca: readonly string[]): void {
  publicRoots ??= rootCertificates.map(withoutWhitespace)
  const trusted = withoutWhitespace(ca.join(''))
  if (!publicRoots.some((root) => trusted.includes(root))) return
  const text =
    'over a fabric, a public authority lets a stranger answer under a name of their own, and receive the login. ' +
    'Set tls.servername to a name that all nodes have'
  warnOnce(text, 'QUORATE_INVALID_ARGUMENT', text)
}

/**
 * A socket without backpressure: it accepts every write at once and never pauses the stream, because a client's link
 * has no way to wait. It has no `remoteAddress`, so the other end never counts as being on loopback.
 */
class BufferingSocket extends Duplex {
  readonly streamClosed: Promise<void>
  readonly #stream: FabricStream

  constructor(stream: FabricStream) {
    super({ allowHalfOpen: false })
    this.#stream = stream
    this.streamClosed = new Promise((resolve) => {
      stream.handlers = {
        data: (chunk) => void this.push(chunk),
        closed: (error) => {
          if (error === undefined) this.push(null)
          else this.destroy(error)
          resolve()
        },
      }
    })
  }

  destroySoon(): void {
    this.end(() => this.destroy())
  }

  unref(): void {}

  override _read(): void {}

  override _writev(writes: { readonly chunk: Uint8Array }[], done: () => void): void {
    this.#stream.writeNow(writes.map(({ chunk }) => chunk))
    done()
  }

  override _final(done: () => void): void {
    this.#stream.end()
    void this.streamClosed.then(done)
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#stream.destroy()
    done(error)
  }
}
