// Upgrades a connection to TLS, and explains why a handshake failed. network.io.ts loads this file only
// when a link needs TLS, so that other clients start without node:tls.
import { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'
import { FabricError, pemText, tlsExporter } from '@quorate/protocol/private'
import { TlsFailure, type TlsSettings } from './handshake.ts'

export function startTls(
  socket: Duplex,
  host: string,
  settings: TlsSettings | 'unverified',
): TLSSocket {
  if (settings === 'unverified') {
    return connect({ socket, minVersion: 'TLSv1.3', rejectUnauthorized: false })
  }
  const { ca, certificate, servername: name = host } = settings
  return connect({
    socket,
    host: name,
    // The server name of TLS must not be an IP address. Without one, the certificate is checked against `host`.
    ...(isIP(name) === 0 && { servername: name }),
    ...(ca !== undefined && trustOptions(ca)),
    ...certificate?.pem(),
    minVersion: 'TLSv1.2',
    // Setting this keeps NODE_TLS_REJECT_UNAUTHORIZED from turning the verification off.
    rejectUnauthorized: true,
  })
}

/** OpenSSL's trust settings, in DER, which say that a certificate may vouch for TLS servers. */
const trustedForServers = Buffer.from('300c300a06082b06010505070301', 'hex')

/**
 * Returns options that trust each of these certificates, even an intermediate one whose root is not among them. Go and
 * curl do that by default, but Node.js does not.
 */
function trustOptions(ca: readonly string[]): ConnectionOptions {
  const [major = 0, minor = 0] = process.versions.node.split('.').map(Number)
  const isOld = major === 21 || (major === 20 && minor < 18) || (major === 22 && minor < 9)
  if (!isOld || 'bun' in process.versions || 'deno' in process.versions) {
    return { ca: [...ca], allowPartialTrustChain: true }
  }
  // These versions of Node.js lack the option, but obey the trust settings that follow a certificate.
  const trusted = (pem: string): string =>
    pem.includes('TRUSTED CERTIFICATE')
      ? pem
      : pemText(
          'TRUSTED CERTIFICATE',
          Uint8Array.of(...new X509Certificate(pem).raw, ...trustedForServers),
        )
  return { ca: ca.map(trusted) }
}

/** Returns the session's exporter value (RFC 9266) in hexadecimal digits. */
export function exporterOf(socket: TLSSocket): string {
  const { bytes, label } = tlsExporter
  return socket.exportKeyingMaterial(bytes, label, Buffer.alloc(0)).toString('hex')
}

const unknownAuthority = /SELF_SIGNED|UNABLE_TO_(?:GET_ISSUER|VERIFY_LEAF)|CERT_SIGNATURE_FAILURE/

/**
 * Returns an error that names the cause of a failed handshake, and the remedy. `hasCa` is true if the client was given
 * authorities of its own. Node then ignores those of the system and of NODE_EXTRA_CA_CERTS.
 */
export function tlsFailure(cause: NodeJS.ErrnoException, name: string, hasCa: boolean): Error {
  const { code = '', message } = cause
  const failed = (text: string) => new TlsFailure(`the node's certificate ${text}`, { cause })
  // The node has closed the connection, as it does when it is too busy.
  if (code === 'ECONNRESET' || code === 'EPIPE' || cause instanceof FabricError) return cause
  if (unknownAuthority.test(code)) {
    const places = hasCa ? 'in tls.ca' : 'in tls.ca or NODE_EXTRA_CA_CERTS'
    return failed(
      `is from an unknown authority: give that authority's certificate ${places}, or put it into the credentials file with \`quorate cert trust\``,
    )
  }
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    return failed(
      `is not valid for ${name}: connect by a name that it has, set tls.servername, or run \`quorate cert issue\` with --tls-name ${name}`,
    )
  }
  if (code === 'CERT_HAS_EXPIRED') return failed('has expired: renew it with `quorate cert issue`')
  if (code === 'CERT_NOT_YET_VALID') return failed('is not valid yet: check the clocks')
  return new TlsFailure(`the TLS handshake failed: ${message.trim() || code}`, { cause })
}
