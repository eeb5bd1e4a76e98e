// Decides which URLs of an OpenID Connect issuer a node may use. Whoever can change the keys on their way to the node
// can log in as any user, so they travel over HTTPS unless they never leave the machine.

import { isLoopback } from '../../text/address.ts'

const discoveryPath = '/.well-known/openid-configuration'

/** Returns the value of `--oidc-issuer` without surrounding spaces, or throws an error that says what is wrong. */
export function checkIssuerUrl(given: string): string {
  const text = given.trim()
  const url = /^https?:\/\/\S+$/i.test(text) ? URL.parse(text) : null
  // The text is not repeated if it may contain a password.
  if (/^[^/]*(?:\/\/)?[^/]*@/.test(text)) throw new Error('must not contain a login')
  if (url === null) throw new Error(`${text} is not an https URL`)
  if (/[?#]/.test(text)) throw new Error('must not have a query or a fragment')
  if (url.pathname.endsWith(discoveryPath)) throw new Error(`leave out ${discoveryPath}`)
  if (url.protocol === 'https:' || isOnLoopback(url)) return text
  throw new Error(`${text} needs https, because it is not on loopback`)
}

export function discoveryUrl(issuer: string): URL {
  return new URL(issuer.replace(/\/$/, '') + discoveryPath)
}

/** Returns the ways to write the issuer, with and without a final slash. Both have the same discovery document. */
export function issuerSpellings(issuer: string): string[] {
  const bare = issuer.replace(/\/$/, '')
  return [bare, `${bare}/`]
}

/**
 * Returns a URL that the issuer has named in its discovery document or in a redirect. Throws if the node must not use
 * it. `what` is the name of the URL in that error.
 */
export function checkNamedUrl(issuer: string, what: string, named: unknown, base?: URL): URL {
  const url = typeof named === 'string' ? URL.parse(named, base?.href) : null
  if (url === null) throw new Error(`the issuer's ${what} is missing or is not a URL`)
  const isLocal = url.protocol === 'http:' && isOnLoopback(url) && /^http:/i.test(issuer)
  if (url.protocol === 'https:' || isLocal) return url
  throw new Error(`the issuer's ${what} ${shownUrl(url)} does not use https`)
}

/** Returns a URL for the log, without the parts that may hold a secret. */
export function shownUrl({ protocol, host, pathname }: URL): string {
  return `${protocol}//${host}${pathname}`.slice(0, 300)
}

function isOnLoopback({ hostname }: URL): boolean {
  return isLoopback(hostname.replace(/^\[|\]$/g, ''))
}
