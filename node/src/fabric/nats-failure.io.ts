// Explains why a connection to the NATS servers of a fabric has failed, and names the option that helps. No error shows
// a password.
import { connect } from 'node:net'
import { QuorateError } from '@quorate/protocol'
import type { FabricTarget } from './fabric-target.ts'
import type { FabricServers } from './fabric-urls.ts'
import { hostOf, type NatsClient } from './nats-security.io.ts'

const greetingMs = 500

/** Returns QUORATE_PERMISSION for a refused login, and otherwise QUORATE_CONNECTION_FAILED. */
export async function connectError(
  nats: NatsClient,
  { urls, login }: FabricServers,
  target: FabricTarget,
  error: unknown,
): Promise<QuorateError> {
  if (error instanceof QuorateError) return error
  const server = `the NATS server at ${urls.join(' or ')}`
  const { message = '', code = '' } = Object(error) as NodeJS.ErrnoException
  const isLoginError =
    error instanceof nats.AuthorizationError || error instanceof nats.UserAuthenticationExpiredError
  // A server that has waited too long for the login has not checked the credentials, so another attempt may succeed.
  if (isLoginError && !/authentication timeout/i.test(message)) {
    const source = target.fabricCreds ?? (login === undefined ? target.fabricCert : 'the URL')
    const detail =
      source === undefined
        ? `${server} requires credentials`
        : `${server} refused the credentials in ${source} (${message})`
    return new QuorateError('QUORATE_PERMISSION', detail)
  }
  const isTimeout = error instanceof nats.TimeoutError
  // The second text is the client's description of a connection that the server has closed without a word.
  const isClosed = message === '' || message.includes('provided an undefined error')
  const silence = isTimeout ? 'it did not answer in time' : 'it closed the connection'
  const reason =
    isTimeout || isClosed
      ? (reasonInGreetings(await Promise.all(urls.map(greetingOf)), target) ?? silence)
      : (tlsReason(code, target) ?? message.trim())
  return new QuorateError('QUORATE_CONNECTION_FAILED', `cannot connect to ${server}: ${reason}`)
}

function tlsReason(code: string, target: FabricTarget): string | undefined {
  if (/SELF_SIGNED|UNABLE_TO_(?:VERIFY|GET_ISSUER)/.test(code)) {
    return target.fabricCa === undefined
      ? 'its certificate is signed by an unknown authority; give that authority with --fabric-ca'
      : `its certificate is not signed by ${target.fabricCa}; --fabric-ca must be the authority of NATS, not that of quorate`
  }
  if (/ALERT_(?:\w*CERTIFICATE|UNKNOWN_CA)/.test(code)) return clientCertificateReason(target)
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER' && target.fabricTlsFirst)
    return 'it does not begin with TLS; leave out --fabric-tls-first, or set handshake_first on the server'
  return undefined
}

/** The client loses the TLS alert of a server with `verify`, and waits in vain for the greeting of `handshake_first`. */
function reasonInGreetings(
  greetings: readonly (string | undefined)[],
  target: FabricTarget,
): string | undefined {
  if (greetings.some((greeting) => greeting?.includes('"tls_verify":true')))
    return clientCertificateReason(target)
  if (!greetings.includes('') || target.fabricTlsFirst) return undefined
  return 'it accepts connections, but sends no greeting; if its configuration has handshake_first, add --fabric-tls-first'
}

function clientCertificateReason({ fabricCert }: FabricTarget): string {
  return fabricCert === undefined
    ? 'it requires a client certificate; give one with --fabric-cert and --fabric-key'
    : `it did not accept the client certificate ${fabricCert}; check that it is valid for clients, has not expired, and is signed by the server's ca_file`
}

/** Resolves with the first bytes that a server sends, which may be none, or with undefined if it accepts no connection. */
function greetingOf(url: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    let greeting: string | undefined
    const socket = connect(Number(new URL(url).port), hostOf(url), () => {
      greeting = ''
    })
    const timer = setTimeout(() => socket.destroy(), greetingMs)
    socket.on('data', (chunk) => {
      greeting = chunk.toString()
      socket.destroy()
    })
    socket.on('error', () => {
      greeting = undefined
    })
    socket.on('close', () => {
      clearTimeout(timer)
      resolve(greeting)
    })
  })
}
