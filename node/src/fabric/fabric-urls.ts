// Parses the URLs of `--fabric`. A URL may contain a password or a token, so it is split here into the server, which
// may be shown, and the login, which never is.
import { QuorateError } from '@quorate/protocol'

export type NatsLogin =
  { readonly user: string; readonly pass: string } | { readonly token: string }

export interface FabricServers {
  /** The URLs without their logins, such as `tls://nats.example:4222`. There is at least one. */
  readonly urls: readonly string[]
  /** True if any URL begins with `tls://`. TLS is then required from every server. */
  readonly requiresTls: boolean
  readonly login: NatsLogin | undefined
}

const defaultPort = '4222'

/** Parses URLs, each of which may be a list with commas. Throws QUORATE_INVALID_ARGUMENT for a wrong one. */
export function parseFabricUrls(given: readonly string[]): FabricServers {
  const list = given.join(',')
  const servers = list.split(',').map((text) => {
    const server = parseUrl(text.trim())
    if (server !== undefined) return server
    // A comma in a password splits its URL, so no part of a list with a login may be shown.
    if (list.includes('@')) {
      throw new QuorateError(
        'QUORATE_INVALID_ARGUMENT',
        'the URL is not of the form nats://USER:PASSWORD@HOST:PORT; percent-encode characters such as / , @ and % in the login',
      )
    }
    const shown = text.trim() || 'an empty text'
    throw new QuorateError(
      'QUORATE_INVALID_ARGUMENT',
      `${shown} is not the URL of a NATS server, such as nats://HOST:PORT or tls://HOST:PORT`,
    )
  })
  const logins = servers.flatMap(({ login }) => login ?? [])
  if (new Set(logins.map((login) => JSON.stringify(login))).size > 1) {
    throw new QuorateError(
      'QUORATE_INVALID_ARGUMENT',
      'the URLs of the NATS servers have different logins, but one login is used for all of them',
    )
  }
  const urls = servers.map(({ url }) => url)
  return { urls, requiresTls: urls.some((url) => url.startsWith('tls:')), login: logins[0] }
}

function parseUrl(text: string): { url: string; login: NatsLogin | undefined } | undefined {
  const parts =
    /^(?:(nats|tls):\/\/(?:([^/]+)@)?)?([\w.-]+|\[[\da-f:.]+\])(?::(\d{1,5}))?\/?$/i.exec(text)
  if (parts === null) return undefined
  const [, scheme = 'nats', login, host, port = defaultPort] = parts
  if (Number(port) === 0 || !URL.canParse(`http://${host}:${port}`)) return undefined
  const url = `${scheme.toLowerCase()}://${host}:${port}`
  try {
    return { url, login: login === undefined ? undefined : parseLogin(login) }
  } catch {
    return undefined
  }
}

/** Parses `user:password` or `token`. Throws if a percent sign begins no valid escape. */
function parseLogin(text: string): NatsLogin {
  const colon = text.indexOf(':')
  if (colon < 0) return { token: decodeURIComponent(text) }
  return {
    user: decodeURIComponent(text.slice(0, colon)),
    pass: decodeURIComponent(text.slice(colon + 1)),
  }
}
