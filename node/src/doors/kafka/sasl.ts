// Parses the messages of the SASL mechanisms that log in with a single message: PLAIN and OAUTHBEARER.

import type { Credentials } from '../../access/logins.ts'

/** Parses a SASL PLAIN message (RFC 4616). Returns undefined if it is malformed, or asks to act as another user. */
export function plainCredentials(text: string): Credentials | undefined {
  const [actingAs, user, password, extra] = text.split('\0', 4)
  if (!user || !password || extra !== undefined) return undefined
  return actingAs === '' || actingAs === user ? { user, password } : undefined
}

/** The challenge with which OAUTHBEARER refuses a token. */
export const bearerFailure = '{"status":"invalid_token"}'

/**
 * Parses the first message of OAUTHBEARER (RFC 7628), and returns undefined if it is malformed. `actingAs` is its
 * authorization id. Extensions are ignored, as by a Kafka broker that has no handler for them.
 */
export function bearerCredentials(
  text: string,
): { readonly token: string; readonly actingAs: string | undefined } | undefined {
  if (!text.endsWith('\x01\x01')) return undefined
  const [header = '', ...pairs] = text.slice(0, -2).split('\x01')
  // kafkajs 2.2 writes a stray quotation mark before the authorization id.
  const gs2 = /^[ny],(?:"?a=([^,]*))?,$/.exec(header)
  const [auth = '', repeated] = pairs.filter((pair) => pair.startsWith('auth='))
  const token = /^auth=bearer +(\S+)$/i.exec(auth)?.[1]
  if (gs2 === null || token === undefined || repeated !== undefined) return undefined
  return { token, actingAs: gs2[1]?.replaceAll('=2C', ',').replaceAll('=3D', '=') || undefined }
}
