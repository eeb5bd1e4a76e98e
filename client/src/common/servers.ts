// Parses the `servers` argument of `connect` into addresses, and the login and TLS that its URLs ask for.
// No error shows a part of a URL that may be a secret.
import { type LoginCredentials, loginOf } from '@quorate/protocol/private'
import { invalid, shown } from './arguments.ts'

export interface ServerList {
  /** The addresses as `host:port`, without duplicates. */
  readonly addresses: readonly string[]
  /** Whether any URL begins with `tls://`. */
  readonly isTls: boolean
  /** The credentials in the URLs. They are used for every node. */
  readonly login: LoginCredentials | undefined
}

interface Server {
  readonly address: string
  readonly isTls: boolean
  readonly login: LoginCredentials | undefined
}

const defaultPort = 4222

/** Parses one URL, a comma-separated list, or an array of either. */
export function parseServers(servers: string | readonly string[]): ServerList {
  const given: readonly unknown[] = Array.isArray(servers) ? servers : [servers]
  const parsed = given.flatMap((each) => {
    if (typeof each !== 'string') throw invalid(`server is ${shown(each)}, not a string`)
    const urls = urlsIn(each)
    const named = urls.length === 1 ? urls : urls.filter((url) => url !== '')
    // If the string has an @, errors quote all of it, so that an entire password can be masked.
    return named.map((url) => parseServer(url, each.includes('@') ? each : url))
  })
  if (parsed.length === 0) throw invalid('connect needs at least one server')
  const logins = parsed.flatMap(({ login }) => login ?? [])
  if (new Set(logins.map((login) => JSON.stringify(login))).size > 1) {
    throw invalid(
      'the server URLs have different credentials, but a client uses one login for all nodes; in a password, write @ as %40 and a comma as %2C',
    )
  }
  return {
    addresses: [...new Set(parsed.map(({ address }) => address))],
    isTls: parsed.some(({ isTls }) => isTls),
    login: logins[0],
  }
}

/** Splits a list at its commas, except at those that lie in the credentials before a URL's @. */
function urlsIn(list: string): string[] {
  return list.split(/,(?=\s*\w+:\/\/)/).flatMap((part) => {
    const urls: string[] = []
    let start = 0
    for (;;) {
      const comma = part.indexOf(',', Math.max(start, part.indexOf('@', start)))
      urls.push(part.slice(start, comma === -1 ? undefined : comma).trim())
      if (comma === -1) return urls
      start = comma + 1
    }
  })
}

/** Matches an IPv6 address without brackets, which is ambiguous because its last part could be a port. */
const bareIpv6 = /^[\da-f]*:[\da-f]*:[\da-f:.]*$/i

/** Parses `[scheme://][credentials@]host[:port]`. `given` is the text to quote in an error message. */
function parseServer(server: string, given: string): Server {
  if (bareIpv6.test(given))
    throw invalid(`server ${shown(server)}: an IPv6 address needs brackets: nats://[${server}]`)
  const refused = (why: string) => invalid(`server ${shown(withoutCredentials(given))}: ${why}`)
  // The credentials are cut off first, because `URL` would end them at a slash or a question mark.
  const [, scheme = 'nats', credentials, place] =
    /^(?:([a-z][\w+.-]*):\/\/)?(?:(.*)@)?(.*)$/is.exec(server)!
  let url: URL
  try {
    url = new URL(`nats://${place}`)
  } catch {
    throw refused("expected something like 'nats://127.0.0.1:4222'")
  }
  if (!/^(?:nats|tls)$/i.test(scheme)) throw refused('only nats:// and tls:// are supported')
  if (url.hostname === '') throw refused('the address has no host')
  return {
    address: `${url.hostname}:${url.port === '' ? defaultPort : url.port}`,
    isTls: scheme.toLowerCase() === 'tls',
    login: credentials ? loginIn(credentials, refused) : undefined,
  }
}

/** Parses `user:password`, or a token on its own. */
function loginIn(
  credentials: string,
  refused: (why: string) => Error,
): LoginCredentials | undefined {
  const decoded = (text: string): string => {
    try {
      return decodeURIComponent(text)
    } catch {
      throw refused('the credentials are not percent-encoded: write % as %25')
    }
  }
  const colon = credentials.indexOf(':')
  if (colon === -1) return { token: decoded(credentials) }
  const user = decoded(credentials.slice(0, colon))
  return loginOf({ user, password: decoded(credentials.slice(colon + 1)) }, refused)
}

/** Hides anything that may be a secret: the text before the last @, a non-numeric port, and a query. */
function withoutCredentials(server: string): string {
  return server
    .replace(/^(\w+:\/\/)?.*@/s, '$1***@')
    .replace(/^((?:\w+:\/\/)?[^:[\]]+:)(?!\/\/|\d*(?:$|[/?#,\s])).*/s, '$1***')
    .replace(/[?#].*/s, '?***')
}
