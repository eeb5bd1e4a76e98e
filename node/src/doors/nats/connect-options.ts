// Parses the options of a client's CONNECT in the same way as nats-server. Names are case-insensitive, an omitted
// option keeps its previous value, and a value of the wrong type is a protocol error.

import { Mismatch, matches, readValue, s, type ValueOf } from '@quorate/protocol/private'
import type { Credentials } from '../../access/logins.ts'

const connectOptions = s.inline({
  /** If true, every successful operation is acknowledged with +OK. */
  verbose: s.flag,
  /** If true, the subjects of published messages are validated. */
  pedantic: s.flag,
  /** If false, the client does not receive the messages that it has published itself. */
  echo: s.flag,
  headers: s.flag,
  /** If true, a request without subscribers is answered with status 503. */
  no_responders: s.flag,
  /** The client's protocol version. A client with version 1 accepts INFO updates at any time. */
  protocol: s.integer,
  name: s.text,
  lang: s.text,
  version: s.text,
  /**
   * The account that the client asks for. quorate has no accounts, so it refuses a client that names one, just as a
   * nats-server without accounts does.
   */
  account: s.text,
  new_account: s.flag,
  /** The highest feature level whose replies the client can read. Client libraries send it from level 7 on. */
  quorate_level: s.optional(s.integer),
})
export type NatsConnectOptions = ValueOf<typeof connectOptions>

/** The text of the `-ERR` for every wrong login. */
export const authorizationViolation = 'Authorization Violation'

/** The options of a client that has set none, or has not sent CONNECT yet. */
export const defaultConnectOptions: NatsConnectOptions = {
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
const transientOptions = s.inline({
  tls_required: s.optional(s.flag),
  user: s.optional(s.text),
  pass: s.optional(s.text),
  auth_token: s.optional(s.text),
  nkey: s.optional(s.text),
  jwt: s.optional(s.text),
  sig: s.optional(s.text),
})

/** Merges the options in `sent` into the previous ones. Returns undefined if a value has the wrong type. */
export function readConnectOptions(
  sent: Readonly<Record<string, unknown>>,
  before: NatsConnectOptions,
): NatsConnectOptions | undefined {
  const entries = Object.entries(sent).filter(([, value]) => value !== null)
  const given = Object.fromEntries(entries.map(([name, value]) => [name.toLowerCase(), value]))
  const options = readValue(connectOptions, { ...before, ...given })
  return options instanceof Mismatch || !matches(transientOptions, given) ? undefined : options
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
export function connectRefusal(options: NatsConnectOptions): string | undefined {
  if (options.account !== '' || options.new_account) return authorizationViolation
  if (options.protocol !== 0 && options.protocol !== 1) return 'invalid client protocol'
  if (options.no_responders && !options.headers) return 'no responders requires headers support'
  return undefined
}
