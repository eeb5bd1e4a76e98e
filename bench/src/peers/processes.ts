// Starts and kills the server processes of any system.
import { once } from 'node:events'
import { connect } from 'node:net'
import { LocalNode, waitUntil } from '@quorate/cluster-tests'

/** Describes another system's server. It is started like a quorate node, so the scheduler treats both alike. */
export function newServer(id: string, port: number, data: string, command: string[]): LocalNode {
  const environment = { PATH: process.env['PATH'] ?? '' }
  return new LocalNode({ id, address: `127.0.0.1:${port}`, http: '', data, command, environment })
}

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
