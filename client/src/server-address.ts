// Server addresses as users give them, to `host:port`.
import { invalid as refused, shown } from './arguments.ts'

const defaultPort = 4222

/** One server, several with commas between them, or a list of either; each address once. */
export function serverAddresses(servers: string | readonly string[]): readonly string[] {
  const given: readonly unknown[] = Array.isArray(servers) ? servers : [servers]
  const addresses = given.flatMap((each) => {
    if (typeof each !== 'string') throw refused(`server is ${shown(each)}, not a text`)
    const parts = each.split(',').map((part) => part.trim())
    const named = parts.length === 1 ? parts : parts.filter((part) => part !== '')
    // A password may contain a comma, so any part before an @ may be a piece of one.
    return named.map((part) => serverAddress(part, each.includes('@') ? each : part))
  })
  if (addresses.length === 0) throw refused('connect needs at least one server')
  return [...new Set(addresses)]
}

/** Two colons or more and no brackets: where would the port begin? */
const bareIpv6 = /^[\da-f]*:[\da-f]*:[\da-f:.]*$/i

/** Reads `nats://host:port`, `host:port` or `host`, with IPv6 hosts in brackets. Errors show `given`. */
export function serverAddress(server: string, given: string = server): string {
  if (bareIpv6.test(given))
    throw refused(`server ${shown(server)}: an IPv6 address needs brackets: nats://[${server}]`)
  const invalid = (why: string) => refused(`server ${shown(withoutCredentials(given))}: ${why}`)
  const text = server.includes('://') ? server : `nats://${server}`
  let url: URL
  try {
    url = new URL(text)
  } catch {
    throw invalid("expected something like 'nats://127.0.0.1:4222'")
  }
  if (url.protocol !== 'nats:') throw invalid('only nats:// is supported')
  if (url.username !== '' || url.password !== '') {
    throw invalid('this version has no user authentication')
  }
  if (url.hostname === '') throw invalid('it names no host')
  return `${url.hostname}:${url.port === '' ? defaultPort : url.port}`
}

/** Hides what may be a password or a token: all before the last @, a port that is no number, and a query. */
function withoutCredentials(server: string): string {
  return server
    .replace(/^(\w+:\/\/)?.*@/s, '$1***@')
    .replace(/^((?:\w+:\/\/)?[^:[\]]+:)(?!\/\/|\d*(?:$|[/?#,\s])).*/s, '$1***')
    .replace(/[?#].*/s, '?***')
}
