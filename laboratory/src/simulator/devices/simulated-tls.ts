// A stand-in for the TLS handshake on a simulated link. It encrypts nothing, but it has what the rest of the node
// relies on: it takes a round trip, it begins with the byte 0x16, and it fails if plain bytes are mixed into it. Each
// side contributes half of the exporter value, so the two ends agree on it only if nobody between them runs
// handshakes of their own.
//
//   dialling side:  0x16, 32 digits
//   accepting side: 0x16, 32 digits
//   dialling side:  its client certificate if it has one, and then 0x14

import type { ClientCertificate } from '@quorate/node/api/client-certificate'
import type { Certificate, TlsSession, TlsSide } from '@quorate/node/mesh/network'

/** A certificate for simulated nodes. It expires at the end of the year 9999. */
export const simulatedCertificate: Certificate = {
  context: 'simulated',
  expiresMs: 253_402_214_400_000,
}

/** The certificate of a simulated node that asks its clients for their certificates, as with `--client-ca`. */
export const verifyingCertificate: Certificate = { ...simulatedCertificate, verifiesClients: true }

/** Returns the text of a client certificate, in which a node with `verifyingCertificate` finds these names or this problem. */
export function simulatedClientCertificate(content: Partial<ClientCertificate>): string {
  return encodeURIComponent(JSON.stringify({ uris: [], dnsNames: [], subjects: [], ...content }))
}

/** The settings with which a client starts TLS. */
export type ClientTlsSettings =
  | {
      readonly ca?: unknown
      readonly cert?: string | undefined
      readonly certificate?: { pem(): { readonly cert: unknown } } | undefined
    }
  | 'unverified'

/** The side that a link takes in a handshake. Unlike a node, a client may dial with a certificate. */
export type SimulatedTlsSide = TlsSide | { readonly clientCertificate: string }

/** Returns the side of a client. Its certificate, if it has one, must come from `simulatedClientCertificate`. */
export function clientSide(settings: ClientTlsSettings): SimulatedTlsSide {
  const cert =
    settings === 'unverified' ? undefined : (settings.certificate?.pem().cert ?? settings.cert)
  return cert === undefined ? 'dial' : { clientCertificate: String(cert) }
}

/** Returns the bytes of the handshake that the accepting side has already received, or undefined for the dialling side. */
export function receivedBy(side: SimulatedTlsSide): Uint8Array | undefined {
  return side !== 'dial' && 'received' in side ? side.received : undefined
}

const hello = '\x16'
const finished = '\x14'
const halfDigits = 32
/** A client certificate begins with these characters, which are `{"` after `encodeURIComponent`. */
const certificateStart = '%7B%22'

export class SimulatedTls {
  readonly #side: SimulatedTlsSide
  readonly #dials: boolean
  readonly #ownHalf: string
  readonly #write: (bytes: Uint8Array) => void
  /** The bytes of the handshake that have arrived so far, one character for each. */
  #received = ''

  /** `serial` must be unique in the simulated network. */
  constructor(side: SimulatedTlsSide, serial: number, write: (bytes: Uint8Array) => void) {
    this.#side = side
    this.#dials = receivedBy(side) === undefined
    this.#ownHalf = serial.toString(16).padStart(halfDigits, '0')
    this.#write = write
    if (this.#dials) this.#send(hello + this.#ownHalf)
  }

  /**
   * Reads bytes of the handshake. Once it is complete, the result has the session and the bytes that followed the
   * handshake. It is `failed` if the bytes are not a handshake, and undefined if more are needed.
   */
  push(
    chunk: Uint8Array,
  ): { readonly session: TlsSession; readonly rest: Uint8Array } | 'failed' | undefined {
    for (const [position, byte] of chunk.entries()) {
      this.#received += String.fromCharCode(byte)
      const { length } = this.#received
      if (!this.#received.startsWith(hello)) return 'failed'
      if (length <= halfDigits) continue
      if (!this.#dials && length === halfDigits + 1) {
        this.#send(hello + this.#ownHalf)
        // The dialling side cannot have finished before it has read this answer.
        return position + 1 < chunk.length ? 'failed' : undefined
      }
      if (this.#dials) this.#send(this.#ownCertificate + finished)
      else if (!this.#received.endsWith(finished)) {
        const start = this.#received.slice(halfDigits + 1).slice(0, certificateStart.length)
        if (certificateStart.startsWith(start)) continue
        return 'failed'
      }
      const otherHalf = this.#received.slice(1, halfDigits + 1)
      const exporter = this.#dials ? this.#ownHalf + otherHalf : otherHalf + this.#ownHalf
      const session = { exporter, version: 'TLSv1.3', ...this.#presented() }
      return { session, rest: chunk.subarray(position + 1) }
    }
    return undefined
  }

  get #ownCertificate(): string {
    const side = this.#side
    return side !== 'dial' && 'clientCertificate' in side ? side.clientCertificate : ''
  }

  /** Returns the client's certificate from a complete handshake, if this side has asked for one. */
  #presented(): Pick<TlsSession, 'clientCertificate'> {
    const side = this.#side
    const text = this.#received.slice(halfDigits + 1, -1)
    const hasAsked = side !== 'dial' && 'certificate' in side && side.certificate.verifiesClients
    return hasAsked && text !== ''
      ? { clientCertificate: JSON.parse(decodeURIComponent(text)) }
      : {}
  }

  #send(text: string): void {
    this.#write(new TextEncoder().encode(text))
  }
}
