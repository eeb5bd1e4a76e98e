// Decides how a link is secured and how it logs in, from the client's settings and the node's first INFO.
// That INFO arrives in the clear, so it can make the client use TLS, but can never make it do without.
import { clusterIdField, QuorateError } from '@quorate/protocol'
import type { SecretLogin } from '@quorate/protocol/private'
import type { TokenRenewal } from './token-renewal.ts'

export type Info = Readonly<Record<string, unknown>>

/** Says how the node's certificate is verified, and which certificate the client presents. */
export interface TlsSettings {
  /** The authorities to trust, in PEM format. By default they are those of the runtime. */
  readonly ca?: readonly string[] | undefined
  /** The name that the certificate must have. By default it is the host of the address. */
  readonly servername?: string | undefined
  readonly certificate?: CertificateLogin | undefined
}

/** The security settings of one connection attempt. Invariant: it has at most one of the two logins. */
export interface LinkSecurity extends TlsSettings {
  /** True if every link must use TLS, and false if none may. Otherwise a link uses it where it is needed. */
  readonly tls?: boolean | undefined
  readonly login?: CredentialLogin | RenewedLogin | undefined
  readonly secretLogin?: SecretLogin | undefined
}

interface NamedLogin {
  /** Names the credentials in messages, without showing them. */
  readonly name: string
  /** Returns the words that follow the name if a node refuses the login. */
  refusalAdvice?(): string | undefined
}

/** A login with a password, a fixed token or an NKey. */
export interface CredentialLogin extends NamedLogin {
  /** Returns the fields of CONNECT that carry the login. */
  fields(info: Info): Info
}

/** A login with a token from a function or a file. All links of a client share the same `tokens`. */
export interface RenewedLogin extends NamedLogin {
  readonly tokens: TokenRenewal
  readonly user?: string | undefined
}

/** A client certificate. A node takes it as the login if the client has no other. */
export interface CertificateLogin extends NamedLogin {
  /** Returns the chain and the private key. They stay in a closure, so that inspecting a client cannot show the key. */
  pem(): { readonly cert: string; readonly key: string }
}

/** The node closed a connection without checking its login, so another attempt may succeed. */
export class UndecidedLogin extends Error {}

/** The login has to wait, because there is no token yet or there are too many connections. The user is told why. */
export class BlockedLogin extends UndecidedLogin {}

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

/**
 * Returns the error for an -ERR line that concerns the login, or undefined for any other line. `refused` is called if
 * the node has rejected the credentials, and may return advice or the error itself.
 */
export function loginError(
  address: string,
  security: LinkSecurity,
  text: string,
  refused: () => Error | string | undefined,
): Error | undefined {
  if (/^authentication timeout/i.test(text)) return new UndecidedLogin('the login took too long')
  if (/^maximum .*connections exceeded/i.test(text)) {
    return new BlockedLogin(
      "too many connections for the user's --max-connections or for the node: close other clients, or see `quorate user quota`",
    )
  }
  const hasExpired = /authentication expired/i.test(text)
  if (!hasExpired && !/^authorization violation/i.test(text)) return undefined
  const login = security.login ?? security.certificate
  const advice = refused() ?? login?.refusalAdvice?.()
  // The next attempt may have a new token, so an expiry is not a refusal yet.
  if (hasExpired) return new UndecidedLogin('the token has expired')
  if (advice instanceof Error) return advice
  const name = security.secretLogin === undefined ? login?.name : 'the cluster secret'
  const problem =
    name === undefined
      ? 'requires a login, and no credentials were given'
      : `does not accept ${name}${advice === undefined ? '' : ` ${advice}`}`
  return new QuorateError('QUORATE_AUTHENTICATION', `${address} ${problem}`)
}

/** Returns the error for any other -ERR line that answers a CONNECT. */
export function connectError(text: string): Error {
  if (!/^maximum control line/i.test(text)) return new Error(text)
  return new Error(
    "the login is too long for the node: an issuer's token needs a node with --oidc-issuer, and may have at most 16,384 characters",
  )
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
