// Opens a connection to the NATS system of `--fabric`, for a node or a command. The official client is loaded only
// here and only on demand. Its defaults are replaced, because they notice a dead server only after minutes and then
// give up.
import type { NatsConnection } from '@nats-io/transport-node'
import type { FabricTarget } from './fabric-target.ts'
import { parseFabricUrls } from './fabric-urls.ts'
import { connectError } from './nats-failure.io.ts'
import { loginOptions, tlsOptions } from './nats-security.io.ts'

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
    throw await connectError(nats, servers, target, error)
  }
}
