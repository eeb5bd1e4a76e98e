// Decides whether a request to the console or the API may come from a web page of another site. The check of `Host`
// stops DNS rebinding, in which such a page makes its own name resolve to the node's address. The check of `Origin`
// stops requests that the page sends to the node's real name.

import { isIP } from 'node:net'

type HeaderValue = string | readonly string[] | undefined

/** The names under which a node is known, besides its IP addresses and `localhost`. */
export interface KnownSites {
  /** The host that the node advertises. */
  readonly host?: string | undefined
  /** The values of `--http-url`. */
  readonly urls?: readonly string[] | undefined
}

/** Returns the reason to refuse a request with this `Host` header, or undefined if the host is known. */
export function hostProblem(host: string | undefined, known: KnownSites = {}): string | undefined {
  const name = urlOfHost('http', host)?.hostname
  if (name === undefined) return 'the request needs a valid Host header'
  const isKnown =
    isIP(name.replace(/^\[(.*)\]$/, '$1')) !== 0 ||
    name === 'localhost' ||
    name === known.host?.toLowerCase() ||
    known.urls?.some((url) => new URL(url).hostname === name)
  if (isKnown) return undefined
  return `this node is not known as ${name.slice(0, 255)}; use its IP address, or start it with --http-url and the URL that you use`
}

/**
 * Returns the reason to refuse a request to the API, or undefined if its host is known and no page of another origin
 * has sent it. `headers` has lowercase names. `isHttps` is true if the client has used HTTPS.
 */
export function originProblem(
  headers: Readonly<Record<string, HeaderValue>>,
  isHttps: boolean,
  known: KnownSites = {},
): string | undefined {
  const [host, origin, destination] = ['host', 'origin', 'sec-fetch-dest'].map((name) =>
    headers[name]?.toString(),
  )
  const problem = hostProblem(host, known)
  if (problem !== undefined) return problem
  if (origin === undefined) {
    // A browser sends no Origin when a page loads an image or a script. Following a link shows the page nothing.
    const isEmbedded = isFromOtherSite(headers) && destination !== 'document'
    return isEmbedded ? 'a web page of another origin may not use this API' : undefined
  }
  const isOwn =
    origin === urlOfHost(isHttps ? 'https' : 'http', host)?.origin ||
    known.urls?.some((url) => new URL(url).origin === origin)
  if (isOwn) return undefined
  return `a web page of ${origin.slice(0, 255)} may not use this API; if that is the console's address, start the node with --http-url and that address`
}

/**
 * Returns true if a browser says that a page of another origin has caused the request. It says so on every HTTPS request,
 * to which it also attaches a client certificate without asking.
 */
export function isFromOtherSite(headers: Readonly<Record<string, HeaderValue>>): boolean {
  const site = headers['sec-fetch-site']
  return site === 'cross-site' || site === 'same-site'
}

/** Returns undefined unless `host` is a well-formed `Host` header. */
export function urlOfHost(scheme: string, host: string | undefined): URL | undefined {
  const isHost = host !== undefined && /^(?:[\w.-]+|\[[\da-f:.]+\])(?::\d*)?$/i.test(host)
  return isHost ? (URL.parse(`${scheme}://${host}`) ?? undefined) : undefined
}
