// A stand-in for the TLS handshake on a simulated link. It encrypts nothing, but it has what the rest of the node
// relies on: it takes a round trip, it begins with the byte 0x16, and it fails if plain bytes are mixed into it. Each
// side contributes half of the exporter value, so the two ends agree on it only if nobody between them runs
// handshakes of their own.
//
//   dialling side:  0x16, 32 digits
//   accepting side: 0x16, 32 digits
//   dialling side:  0x14

import type { Certificate, TlsSession } from '@quorate/node/mesh/network'

/** A certificate for simulated nodes. It expires at the end of the year 9999. */
export const simulatedCertificate: Certificate = {
  context: 'simulated',
  expiresMs: 253_402_214_400_000,
}

const hello = '\x16'
const finished = '\x14'
const halfDigits = 32

export class SimulatedTls {
  readonly #dials: boolean
  readonly #ownHalf: string
  readonly #write: (bytes: Uint8Array) => void
  /** The bytes of the handshake that have arrived so far, one character for each. */
  #received = ''

  /** `serial` must be unique in the simulated network. */
  constructor(dials: boolean, serial: number, write: (bytes: Uint8Array) => void) {
    this.#dials = dials
    this.#ownHalf = serial.toString(16).padStart(halfDigits, '0')
    this.#write = write
    if (dials) this.#send(hello + this.#ownHalf)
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
      if (this.#dials) this.#send(finished)
      else if (!this.#received.endsWith(finished)) return 'failed'
      const otherHalf = this.#received.slice(1, halfDigits + 1)
      const exporter = this.#dials ? this.#ownHalf + otherHalf : otherHalf + this.#ownHalf
      return { session: { exporter, version: 'TLSv1.3' }, rest: chunk.subarray(position + 1) }
    }
    return undefined
  }

  #send(text: string): void {
    this.#write(new TextEncoder().encode(text))
  }
}
