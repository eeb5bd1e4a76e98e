// Upgrades an accepted link to TLS. It keeps the first bytes of the handshake until it is the turn of the
// link's address, because the node limits the rate of handshakes.

import { chunksOf, joinChunks } from '@quorate/protocol'
import type { Logins } from '../../access/logins.ts'
import type { Certificate, NetworkLink, TlsSession } from '../../mesh/network.ts'

/** The size of the largest TLS record. A client sends only its hello before the node answers. */
const helloBytesMax = 16_389

/** Describes for the log why a client's TLS handshake has failed. `error` is that of its socket, if there was one. */
export function handshakeProblem(error: (Error & { readonly code?: string }) | undefined): string {
  if (error?.code?.startsWith('ERR_SSL_')) return error.code
  return 'the client closed the connection, and may not trust the certificate'
}

interface UpgradeContext {
  readonly logins: Pick<Logins, 'handshakes'>
  certificate(): Certificate | undefined
}

export interface UpgradeEvents {
  secured(session: TlsSession): void
  failed(reason: 'protocol-error' | 'login-crowded'): void
}

export class TlsUpgrade {
  readonly #context: UpgradeContext
  readonly #link: NetworkLink
  readonly #events: UpgradeEvents
  #received: Uint8Array = new Uint8Array()
  #leaveWaiting: (() => void) | undefined
  #leaveUnfinished: (() => void) | undefined

  constructor(context: UpgradeContext, link: NetworkLink, events: UpgradeEvents) {
    this.#context = context
    this.#link = link
    this.#events = events
  }

  /** Takes bytes that arrive before the handshake starts. The first ones ask for a turn. */
  push(chunk: Uint8Array): void {
    if (this.#received.byteLength + chunk.byteLength > helloBytesMax) {
      this.#events.failed('protocol-error')
      return
    }
    this.#received = joinChunks(chunksOf(this.#received, chunk))
    const { handshakes } = this.#context.logins
    this.#leaveWaiting ??= handshakes.request(this.#link.peer, (mayStart) => this.#start(mayStart))
  }

  /** Gives up the link's place among the waiting or unfinished handshakes. */
  cancel(): void {
    this.#leaveWaiting?.()
    this.#leaveUnfinished?.()
  }

  #start(mayStart: boolean): void {
    const certificate = this.#context.certificate()
    if (!mayStart || certificate === undefined) {
      this.#events.failed(mayStart ? 'protocol-error' : 'login-crowded')
      return
    }
    const abort = (): void => this.#events.failed('login-crowded')
    this.#leaveUnfinished = this.#context.logins.handshakes.track(this.#link.peer, abort)
    this.#link.startTls?.({ certificate, received: this.#received }, this.#events.secured)
  }
}
