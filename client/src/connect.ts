// The entry point of the library: builds a client on the real clock, and on TCP connections or a fabric.

import { Client } from './client.ts'
import { checkSignal } from './common/arguments.ts'
import { checkOptions, type KnownOptions } from './common/options.ts'
import { parseServers } from './common/servers.ts'
import { warn } from './common/warning.io.ts'
import { type ClientParts, connectWith, startedCore } from './connect-with.ts'
import { Fabric, isFabricConnection, viaNetwork } from './fabric.io.ts'
import { nodeHost, nodeInboxToken, nodeProcessName, nodeRandom } from './host/host.io.ts'
import { nodeInsight } from './host/insight.io.ts'
import { securityOf } from './security.io.ts'
import type { OpenTelemetryApi } from './tracing/api.ts'
import { type ByteNetwork, byteLinkOpener } from './transport/byte-link.ts'
import type { LinkSecurity } from './transport/handshake.ts'
import type { FabricConnection } from './transport/nats-bus.io.ts'
import { nodeNetwork } from './transport/network.io.ts'

/** Options of `connect`. */
export interface ConnectOptions {
  /** Aborts the attempt to connect. It has no effect once the client is connected. */
  readonly signal?: AbortSignal
  /**
   * The path of a credentials file, as `quorate user add NAME --out FILE` writes it. The client reads the file
   * again for each connection, so you can replace it while the program runs. If the file has a `ca`, the
   * client uses TLS and trusts that authority. It may name a `tokenFile`, or a `certFile` and a `keyFile`.
   */
  readonly credentials?: string | undefined
  /** The name of the user to log in as. It goes with `password`, or chooses among the users that an issuer's token matches. */
  readonly user?: string | undefined
  /** The password of `user`. */
  readonly password?: string | undefined
  /**
   * A token from `quorate user add --token` or from the cluster's OpenID Connect issuer. It needs no `user`.
   *
   * An issuer's token expires, so pass a function that returns one. The client calls it again when half of the
   * token's time has passed, and keeps its connections open. If the function throws, the client tries again.
   *
   * @example
   * const client = await connect('tls://10.0.0.1:4222', { token: () => fetchAccessToken() })
   */
  readonly token?: string | (() => string | PromiseLike<string>) | undefined
  /**
   * The path of a file that holds a token, such as that of a Kubernetes service account. The client reads it again for
   * each connection, and before the token expires.
   */
  readonly tokenFile?: string | undefined
  /** The seed of the user's NKey, which begins with `SU`. It needs no `user`. */
  readonly nkeySeed?: string | undefined
  /**
   * With `true` or an object, the client uses TLS with every node, as it does after `tls://`. With `false` it
   * never does, and sends its credentials in the clear. By default it uses TLS where a node requires it, and
   * to log in at any address other than loopback. The node's certificate is always verified.
   */
  readonly tls?:
    | boolean
    | {
        /** The authorities to trust: the content of `ca.pem`, not its path. Default: those that Node.js trusts. */
        readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[] | undefined
        /** The name that every node's certificate must have. Default: the host of the node's address. */
        readonly servername?: string | undefined
        /** A client certificate with its chain, in PEM format. It logs the client in, unless there is another login. */
        readonly cert?: string | Uint8Array | undefined
        /** The unencrypted private key of `cert`, in PEM format. Default: the key in `cert`. */
        readonly key?: string | Uint8Array | undefined
        /** The path of a client certificate, instead of `cert`. The client reads the file again for each connection. */
        readonly certFile?: string | undefined
        /** The path of the key of `certFile`, which is read again with it. Default: `certFile`. */
        readonly keyFile?: string | undefined
      }
    | undefined
  /**
   * Turns on tracing. Pass the module from `import * as openTelemetry from '@opentelemetry/api'`. Each send and each
   * attempt of a handler then gets a span, and records carry the trace context in their headers.
   */
  readonly openTelemetry?: OpenTelemetryApi | undefined
}

const known: KnownOptions<ConnectOptions> = {
  signal: true,
  credentials: true,
  user: true,
  password: true,
  token: true,
  tokenFile: 'exact',
  nkeySeed: true,
  tls: true,
  openTelemetry: 'exact',
}

/** How often the client pings a node. It closes the connection after two unanswered pings, to detect a dead node. */
const pingIntervalMs = 10_000

/**
 * Connects to a cluster whose nodes run with `--fabric`, through your connection to that NATS system. The
 * client finds the nodes by itself, and needs no network route to them. It never closes the NATS connection,
 * so close the client first and the connection afterwards. Open the connection with
 * `maxReconnectAttempts: -1`, because the client cannot work once NATS has given up reconnecting.
 *
 * The options for logins and TLS concern the quorate cluster, not the NATS server. TLS runs from this client
 * to each node, inside the NATS messages, and needs the cluster's authority in `credentials` or `tls.ca`.
 *
 * Rejects with QUORATE_CONNECTION_FAILED if no node answers or a NATS permission is missing, with
 * QUORATE_WRONG_CLUSTER if several clusters answer and the credentials name none of them, and with
 * QUORATE_AUTHENTICATION if the login is refused.
 *
 * @example
 * import { connect as connectNats } from '@nats-io/transport-node'
 * // The NATS client ignores the scheme tls://. It insists on TLS only if it has the option `tls`.
 * const nats = await connectNats({ servers: 'nats.example:4222', tls: {}, maxReconnectAttempts: -1 })
 * const client = await connect(nats, { credentials: 'shop.json' })
 */
export function connect<Connection extends FabricConnection>(
  natsConnection: Connection,
  options?: ConnectOptions & {
    /** The `--fabric-name` with which the nodes were started, if they have one. */
    readonly fabricName?: string | undefined
  },
): Promise<Client>
/**
 * Connects to a cluster, and resolves with a client as soon as one node answers. The client discovers
 * the other nodes, and reconnects by itself. It keeps the process alive until you call `close()`.
 *
 * `servers` is one address, an array of addresses, or a string with commas between them. An address is
 * `nats://host:port`, `tls://host:port`, `host:port` or `host`, and the default port is 4222. The host may
 * follow `user:password@` or `token@`, percent-encoded. One login and one TLS setting apply to all nodes.
 *
 * Rejects with QUORATE_AUTHENTICATION if the login is refused, and with QUORATE_CONNECTION_FAILED if none of
 * the servers can be reached or verified, or the token function gives no token. If a login is refused later, the client emits a process warning
 * and keeps trying.
 *
 * @example
 * const client = await connect('nats://127.0.0.1:4222')
 * @example
 * const client = await connect('tls://10.0.0.1:4222', { credentials: 'shop.json' })
 */
export function connect<Connection extends FabricConnection>(
  servers: string | readonly string[] | Connection,
  options?: ConnectOptions,
): Promise<Client>
// TypeScript picks the last overload for `Parameters`. All three declare the same type parameter, so that the
// argument types of a mock of `connect` can be inferred, and a mock that takes only addresses still compiles.
/** Connects to a cluster at these addresses, and resolves with a client as soon as one node answers. */
export function connect<_Connection extends FabricConnection>(
  servers: string | readonly string[],
  options?: ConnectOptions,
): Promise<Client>
export async function connect(
  servers: string | readonly string[] | FabricConnection,
  options: ConnectOptions = {},
): Promise<Client> {
  if (isFabricConnection(servers)) return connectOverFabric(servers, options)
  checkOptions('connect', options, known)
  checkSignal('connect', options.signal)
  const parsed = parseServers(servers)
  const security = securityOf(parsed, options)
  const network = (Reflect.get(options, viaNetwork) as ByteNetwork | undefined) ?? nodeNetwork()
  return connectWith(realParts(network, parsed.addresses, security, options))
}

async function connectOverFabric(
  connection: FabricConnection,
  options: ConnectOptions & { readonly fabricName?: string | undefined },
): Promise<Client> {
  checkOptions('connect', options, { ...known, fabricName: true })
  checkSignal('connect', options.signal)
  const security = securityOf({ isTls: false, login: undefined }, options)
  const fabric = new Fabric(connection, options.fabricName)
  try {
    const { addresses } = await fabric.discover(options.signal ?? undefined, security())
    const core = await startedCore(realParts(fabric.network, addresses, security, options))
    return new Client(core, () => fabric.close())
  } catch (error) {
    await fabric.close()
    throw error
  }
}

function realParts(
  network: ByteNetwork,
  servers: readonly string[],
  security: () => LinkSecurity,
  { signal, openTelemetry }: ConnectOptions,
): ClientParts {
  const host = nodeHost()
  const random = nodeRandom()
  const settings = { pingIntervalMs, inboxToken: nodeInboxToken, security }
  return {
    servers,
    host,
    random,
    linkOpener: byteLinkOpener(network, host, random, settings),
    warn,
    processName: nodeProcessName(),
    insight: nodeInsight,
    openTelemetry,
    ...(signal ? { signal } : {}),
  }
}
