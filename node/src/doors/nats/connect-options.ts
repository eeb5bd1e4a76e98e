// Parses the options of a client's CONNECT in the same way as nats-server. Names are case-insensitive, an omitted
// option keeps its previous value, and a value of the wrong type is a protocol error.

import type { Credentials } from '../../access/logins.ts'

export interface ConnectOptions {
  /** If true, every successful operation is acknowledged with +OK. */
  readonly verbose: boolean
  /** If true, the subjects of published messages are validated. */
  readonly pedantic: boolean
  /** If false, the client does not receive the messages that it has published itself. */
  readonly echo: boolean
  readonly headers: boolean
  /** If true, a request without subscribers is answered with status 503. */
  readonly no_responders: boolean
  /** The client's protocol version. A client with version 1 accepts INFO updates at any time. */
  readonly protocol: number
  readonly name: string
  readonly lang: string
  readonly version: string
  /**
   * The account that the client asks for. quorate has no accounts, so it refuses a client that names one, just as a
   * nats-server without accounts does.
   */
  readonly account: string
  readonly new_account: boolean
}

/** The text of the `-ERR` for every wrong login. */
export const authorizationViolation = 'Authorization Violation'

/** The options of a client that has set none, or has not sent CONNECT yet. */
export const defaultConnectOptions: ConnectOptions = {
  verbose: true,
  pedantic: true,
  echo: true,
  headers: false,
  no_responders: false,
  protocol: 0,
  name: '',
  lang: '',
  version: '',
  account: '',
  new_account: false,
}

/** The options that a connection does not keep: its credentials, and those that quorate does not use. */
const transientOptions: Readonly<Record<string, unknown>> = {
  tls_required: false,
  user: '',
  pass: '',
  auth_token: '',
  nkey: '',
  jwt: '',
  sig: '',
}

/** Merges the options in `sent` into the previous ones. Returns undefined if a value has the wrong type. */
export function readConnectOptions(
  sent: Readonly<Record<string, unknown>>,
  before: ConnectOptions,
): ConnectOptions | undefined {
  const read: Record<string, unknown> = { ...before }
  for (const [written, value] of Object.entries(sent)) {
    const name = written.toLowerCase()
    if (value === null) continue
    if (Object.hasOwn(transientOptions, name)) {
      if (typeof value !== typeof transientOptions[name]) return undefined
    } else if (Object.hasOwn(defaultConnectOptions, name)) {
      if (typeof value !== typeof read[name]) return undefined
      read[name] = value
    }
  }
  if (!Number.isSafeInteger(read['protocol'])) return undefined
  return read as unknown as ConnectOptions
}

/** Returns the credentials in a CONNECT, or undefined if it has none. `nonce` is the one that an NKey must sign. */
export function credentialsOf(
  sent: Readonly<Record<string, unknown>>,
  nonce: string,
): Credentials | undefined {
  const texts = new Map<string, string>()
  for (const [name, value] of Object.entries(sent)) {
    if (typeof value === 'string' && value !== '') texts.set(name.toLowerCase(), value)
  }
  const [nkey, user, token] = [texts.get('nkey'), texts.get('user'), texts.get('auth_token')]
  if (nkey !== undefined) return { nkey, signature: texts.get('sig') ?? '', nonce }
  if (user !== undefined) return { user, password: texts.get('pass') ?? token ?? '' }
  return token === undefined ? undefined : { token }
}

/** Returns the `-ERR` text with which to close the connection, or undefined if the options are acceptable. */
export function connectRefusal(options: ConnectOptions): string | undefined {
  if (options.account !== '' || options.new_account) return authorizationViolation
  if (options.protocol !== 0 && options.protocol !== 1) return 'invalid client protocol'
  if (options.no_responders && !options.headers) return 'no responders requires headers support'
  return undefined
}
