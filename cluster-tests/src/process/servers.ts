// Starts and kills the server processes of other systems, which have no readiness endpoint.
import { once } from 'node:events'
import { connect } from 'node:net'
import { type LocalNode, waitUntil } from 'quorate/laboratory'

/** Starts a server, and resolves when it accepts connections. */
export async function startServer(server: LocalNode): Promise<void> {
  server.start()
  const accepts = async (): Promise<boolean> => {
    const socket = connect(Number(server.address.split(':')[1]), '127.0.0.1')
    await once(socket, 'connect')
    socket.destroy()
    return true
  }
  const explain = (): string => server.lastWords().slice(-2000)
  await waitUntil(`${server.id} accepts connections`, accepts, { timeoutMs: 120_000, explain })
}

export async function killServers(servers: readonly LocalNode[]): Promise<void> {
  await Promise.all(servers.filter(({ running }) => running).map((server) => server.kill()))
}
