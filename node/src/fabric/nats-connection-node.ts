// Opens a connection to the NATS system of `--fabric`, for a node or a command. The official client is loaded only
// here and only on demand. Its defaults are replaced, because they notice a dead server only after minutes and then
// give up. No error shows a password or the content of a file.
import { readFileSync } from 'node:fs'
import { checkServerIdentity, type PeerCertificate } from 'node:tls'
import type { ConnectionOptions, NatsConnection } from '@nats-io/transport-node'
import { QuorateError } from '@quorate/protocol'
import { type FabricServers, parseFabricUrls } from './fabric-urls.ts'

type NatsClient = typeof import('@nats-io/transport-node')

export interface FabricTarget {
  /** The values of `--fabric`. Each may be a list with commas, and the servers are tried in this order. */
  readonly urls: readonly string[]
  /** A NATS credentials file, or a file with only an NKey seed. It is read again for each attempt. */
  readonly credsFile?: string | undefined
  /** The authorities that may have signed the servers' certificates. It makes TLS mandatory. */
  readonly caFile?: string | undefined
  /** The name under which the NATS server lists the connection. */
  readonly name: string
}

const pingMs = 1_000
/** The time that one server has to accept a connection, including TLS and the login. */
const connectMs = 3_000
const pauseMinMs = 50
const pauseMaxMs = 1_000

/** Returns the pause before the next attempt to connect, which grows with the length of the outage. */
export function reconnectPauseMs(downForMs: number): number {
  return Math.min(Math.max(pauseMinMs, downForMs / 4), pauseMaxMs)
}

/**
 * Connects to the first server that accepts, and keeps reconnecting until the connection is closed or a server has
 * refused the credentials twice. Rejects with QUORATE_INVALID_ARGUMENT for a wrong URL or file, with
 * QUORATE_PERMISSION for refused credentials, and otherwise with QUORATE_CONNECTION_FAILED.
 */
export async function connectFabric(target: FabricTarget): Promise<NatsConnection> {
  const servers = parseFabricUrls(target.urls)
  const nats = await import('@nats-io/transport-node')
  const security = { ...loginOptions(nats, servers, target), ...tlsOptions(servers, target) }
  let downSinceMs: number | undefined
  try {
    const connection = await nats.connect({
      ...security,
      servers: [...servers.urls],
      name: target.name,
      noRandomize: true,
      timeout: connectMs,
      pingInterval: pingMs,
      maxReconnectAttempts: -1,
      reconnectDelayHandler: () => {
        downSinceMs ??= performance.now()
        return reconnectPauseMs(performance.now() - downSinceMs)
      },
    })
    downSinceMs = undefined
    void (async () => {
      for await (const { type } of connection.status())
        if (type === 'reconnect') downSinceMs = undefined
    })()
    return connection
  } catch (error) {
    throw connectError(nats, servers, target, error)
  }
}

function loginOptions(
  nats: NatsClient,
  { login }: FabricServers,
  { credsFile }: FabricTarget,
): ConnectionOptions {
  if (credsFile === undefined) return { ...login }
  const authenticator = (nonce?: string) => {
    const text = readText('--fabric-creds', credsFile)
    // A JWT is a line that begins with the encoding of `{"`, and the seed of a user begins with `SU`.
    const [jwt, seed = ''] = [/^eyJ[\w.-]+/m, /^SU[A-Z2-7]{56}\b/m].map(
      (line) => line.exec(text)?.[0],
    )
    try {
      const seedBytes = new TextEncoder().encode(seed)
      nats.nkeys.fromSeed(seedBytes)
      if (jwt === undefined) return nats.nkeyAuthenticator(seedBytes)(nonce)
      return nats.jwtAuthenticator(jwt, seedBytes)(nonce)
    } catch {
      const detail = `--fabric-creds ${credsFile} is neither a NATS credentials file nor the NKey seed of a user`
      throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
    }
  }
  // This first call reports an unusable file even if no server answers.
  authenticator()
  return { ...login, authenticator }
}

/** The client ignores the scheme `tls://`, and requires TLS only if it gets these options. */
function tlsOptions(servers: FabricServers, { caFile }: FabricTarget): ConnectionOptions {
  if (caFile === undefined && !servers.requiresTls) return {}
  if (caFile !== undefined && !readText('--fabric-ca', caFile).includes('BEGIN CERTIFICATE')) {
    const detail = `--fabric-ca ${caFile} holds no certificate in PEM format`
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  const hosts = servers.urls.map((url) => new URL(url).hostname.replace(/^\[|\]$/g, ''))
  const tls = {
    ...(caFile !== undefined && { caFile }),
    // The client verifies a server that it dials by IP address against the name `localhost`. In that case, the
    // certificate must name one of the given hosts instead.
    checkServerIdentity: (name: string, certificate: PeerCertificate): Error | undefined => {
      const names = name === 'localhost' ? hosts : [name]
      const errors = names.map((host) => checkServerIdentity(host, certificate))
      return errors.includes(undefined) ? undefined : errors[0]
    },
  }
  return { tls: tls as NonNullable<ConnectionOptions['tls']> }
}

function readText(flag: string, path: string): string {
  // An environment variable is easily given a file's content, which must not be shown.
  if (/\n|-----BEGIN|^SU[A-Z2-7]{56}$/.test(path))
    throw new QuorateError(
      'QUORATE_INVALID_ARGUMENT',
      `${flag} takes a file's path, not its content`,
    )
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', `cannot read ${flag} ${path} (${code})`)
  }
}

function connectError(
  nats: NatsClient,
  { urls, login }: FabricServers,
  { credsFile, caFile }: FabricTarget,
  error: unknown,
): QuorateError {
  if (error instanceof QuorateError) return error
  const server = `the NATS server at ${urls.join(' or ')}`
  const { message = 'it closed the connection', code = '' } = Object(error) as NodeJS.ErrnoException
  const isLoginError =
    error instanceof nats.AuthorizationError || error instanceof nats.UserAuthenticationExpiredError
  // A server that has waited too long for the login has not judged the credentials, so another attempt may succeed.
  if (isLoginError && !/authentication timeout/i.test(message)) {
    const source = credsFile ?? (login === undefined ? undefined : 'the URL')
    const detail =
      source === undefined
        ? `${server} requires credentials; give them with --fabric-creds, or in the URL in QUORATE_FABRIC`
        : `${server} refused the credentials in ${source} (${message})`
    return new QuorateError('QUORATE_PERMISSION', detail)
  }
  const isUntrusted = /SELF_SIGNED|UNABLE_TO_(?:VERIFY|GET_ISSUER)/.test(code)
  const untrusted =
    caFile === undefined
      ? 'its certificate is signed by an unknown authority; give that authority with --fabric-ca'
      : `its certificate is not signed by ${caFile}; --fabric-ca must be the authority of NATS, not that of quorate`
  const reason = isUntrusted ? untrusted : message
  return new QuorateError('QUORATE_CONNECTION_FAILED', `cannot connect to ${server}: ${reason}`)
}
