// Decides how a link is secured and how it logs in, from the client's settings and the node's first INFO.
// That INFO arrives in the clear, so it can make the client use TLS, but can never make it do without.
import { clusterIdField, QuorateError } from '@quorate/protocol'
import type { SecretLogin } from '@quorate/protocol/private'

export type Info = Readonly<Record<string, unknown>>

/** Says how the node's certificate is verified. */
export interface TlsSettings {
  /** The authorities to trust, in PEM format. By default they are those of the runtime. */
  readonly ca?: readonly string[] | undefined
  /** The name that the certificate must have. By default it is the host of the address. */
  readonly servername?: string | undefined
}

/** The security settings of one connection attempt. Invariant: it has at most one of the two logins. */
export interface LinkSecurity extends TlsSettings {
  /** True if every link must use TLS, and false if none may. Otherwise a link uses it where it is needed. */
  readonly tls?: boolean | undefined
  readonly login?: CredentialLogin | undefined
  readonly secretLogin?: SecretLogin | undefined
}

/** A login with a password, a token or an NKey. */
export interface CredentialLogin {
  /** Names the credentials in messages, without showing them. */
  readonly name: string
  /** Returns the fields of CONNECT that carry the login. */
  fields(info: Info): Info
}

/** The node closed a connection without checking its login, so another attempt may succeed. */
export class UndecidedLogin extends Error {}

/** The two ends could not agree on TLS, or the node's certificate is not valid. Somebody has to fix the cause. */
export class TlsFailure extends Error {}

/** Returns whether the link must be upgraded to TLS. Throws if the two ends cannot agree. */
export function needsTls(security: LinkSecurity, info: Info, isLoopback: boolean): boolean {
  const isRequired = info['tls_required'] === true
  const isOffered = isRequired || info['tls_available'] === true
  if (security.tls === false) {
    if (isRequired) throw new TlsFailure('the node requires TLS: remove the option tls: false')
    return false
  }
  if (security.tls === true) {
    if (isOffered) return true
    if (isNatsServer(info)) throw new TlsFailure(natsServerAdvice)
    throw new TlsFailure(
      'the node has no TLS: give it a certificate with `quorate cert issue`, or connect without tls:// and ca',
    )
  }
  if (security.secretLogin !== undefined) return isOffered
  if (security.login === undefined || isLoopback) return isRequired
  if (isOffered) return true
  throw new TlsFailure(
    'the node has no TLS, so the credentials were not sent: give it a certificate with `quorate cert issue`, or allow a plain connection with tls: false',
  )
}

/** Returns the error for an -ERR line that a node sent during the handshake. */
export function handshakeError(address: string, security: LinkSecurity, text: string): Error {
  if (/^authentication timeout/i.test(text)) return new UndecidedLogin('the login took too long')
  if (!/^authorization violation/i.test(text)) return new Error(text)
  const name = security.secretLogin === undefined ? security.login?.name : 'the cluster secret'
  const problem =
    name === undefined
      ? 'requires a login, and no credentials were given'
      : `does not accept ${name}`
  return new QuorateError('QUORATE_AUTHENTICATION', `${address} ${problem}`)
}

const natsServerAdvice =
  'this is a NATS server, not a node: to reach a cluster that runs on it, use --fabric, or pass a NATS connection to connect()'

/** A NATS server names its version of Go, which a node never does. */
function isNatsServer(info: Info): boolean {
  return typeof info['go'] === 'string'
}

/** Returns the cluster id from a node's INFO message, if it has one. */
export function clusterIdIn(info: Info): string | undefined {
  const clusterId = info[clusterIdField]
  return typeof clusterId === 'string' ? clusterId : undefined
}
