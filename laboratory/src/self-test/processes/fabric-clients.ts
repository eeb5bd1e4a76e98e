// Connects the clients of a local cluster over a fabric, each with a NATS connection of its own. A client never closes
// its NATS connection, so that is done here.
import type { NatsConnection } from '@nats-io/transport-node'
import { type Client, type ConnectOptions, connect } from '@quorate/client'

/** With the defaults, a connection would notice a frozen server after minutes, and give up after ten attempts. */
const reconnecting = {
  pingInterval: 1_000,
  maxReconnectAttempts: -1,
  reconnectTimeWait: 100,
  timeout: 2_000,
}

export class FabricClients {
  readonly #connections = new Set<NatsConnection>()

  /** Connects to one of the NATS servers, chosen at random, and from there to the cluster. */
  async connect(urls: readonly string[], options: ConnectOptions): Promise<Client> {
    const { connect: connectNats } = await import('@nats-io/transport-node')
    const connection = await connectNats({ servers: [...urls], ...reconnecting })
    this.#connections.add(connection)
    return connect(connection, options).catch(async (error: unknown) => {
      this.#connections.delete(connection)
      await connection.close()
      throw error
    })
  }

  async close(): Promise<void> {
    await Promise.all([...this.#connections].map((connection) => connection.close()))
    this.#connections.clear()
  }
}
