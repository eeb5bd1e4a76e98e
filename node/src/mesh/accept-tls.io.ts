// Takes the server's side of a TLS handshake for all doors, and judges the certificate that the client presents. A
// missing or invalid certificate does not fail the handshake, because the client may log in with a password or a token.

import type { Socket } from 'node:net'
import { type SecureContext, TLSSocket } from 'node:tls'
import type { ClientCertificate } from '../api/client-certificate.ts'
import { sourceOf } from '../scheduling/fair-queue.ts'
import { namesInCertificate } from '../text/certificate-names.ts'
import { HandshakeGate } from './handshake-gate.io.ts'
import type { Certificate } from './network.ts'

const foreign = 'is not signed by an authority of --client-ca'

/** Completes the sentence `the certificate …` for the codes with which OpenSSL refuses a chain. */
const problems: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'has expired, or that of its authority has',
  CERT_NOT_YET_VALID: 'is not valid yet, or that of its authority is not',
  INVALID_PURPOSE: 'is not meant for clients; it needs the extended key usage clientAuth',
  DEPTH_ZERO_SELF_SIGNED_CERT: foreign,
  SELF_SIGNED_CERT_IN_CHAIN: foreign,
  CERT_SIGNATURE_FAILURE: foreign,
  UNABLE_TO_GET_ISSUER_CERT: foreign,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: foreign,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: `${foreign}, or the client has not sent an intermediate certificate`,
}

/**
 * Begins the handshake on a paused socket. The returned socket emits `secure` when it is complete. `peer` is the
 * client's address.
 */
export function acceptTls(
  socket: Socket,
  { context, verifiesClients }: Certificate,
  peer: string = socket.remoteAddress ?? '',
): TLSSocket {
  const options = { isServer: true, secureContext: context as SecureContext }
  if (!verifiesClients) return new TLSSocket(socket, options)
  const { allowHalfOpen, remoteAddress, remotePort } = socket
  const gate = new HandshakeGate(socket, sourceOf(peer), (error) => secure.destroy(error))
  const secure: TLSSocket = new TLSSocket(gate, {
    ...options,
    requestCert: true,
    rejectUnauthorized: false,
  })
  secure.once('secure', () => gate.open())
  // A TLS socket takes these from the socket below it, which is now the gate.
  return Object.defineProperties(Object.assign(secure, { allowHalfOpen }), {
    remoteAddress: { value: remoteAddress },
    remotePort: { value: remotePort },
  })
}

/** Returns the client's certificate, or undefined if it has presented none. Call it when `acceptTls` emits `secure`. */
export function clientCertificateOf(socket: TLSSocket): ClientCertificate | undefined {
  const presented = socket.getPeerX509Certificate()
  if (presented === undefined) return undefined
  const problem = problemOf(socket)
  if (problem !== undefined) return refused(problem)
  try {
    return namesInCertificate(presented.raw)
  } catch {
    return refused('has names that cannot be read')
  }
}

/**
 * Node.js sets `authorized` only on the sockets of a `tls.Server`, so this asks the socket's handle as that server does.
 * The handle is not a documented interface. If it ever changes, every certificate is refused.
 */
function problemOf(socket: TLSSocket): string | undefined {
  const handle: { verifyError?(): NodeJS.ErrnoException | null } | null = Reflect.get(socket, 'ssl')
  const error = handle?.verifyError?.()
  if (error === null) return undefined
  if (error === undefined) return `cannot be verified by Node.js ${process.versions.node}`
  return problems[error.code ?? ''] ?? `is not valid: ${error.message}`
}

function refused(problem: string): ClientCertificate {
  return { problem: `the certificate ${problem}`, uris: [], dnsNames: [], subjects: [] }
}
