// Starts and kills the server processes of any system.
import { LocalNode } from '@quorate/cluster-tests'

export { killServers, startServer } from '@quorate/cluster-tests'

/** Describes another system's server. It is started like a quorate node, so the scheduler treats both alike. */
export function newServer(id: string, port: number, data: string, command: string[]): LocalNode {
  const environment = { PATH: process.env['PATH'] ?? '' }
  return new LocalNode({ id, address: `127.0.0.1:${port}`, http: '', data, command, environment })
}
