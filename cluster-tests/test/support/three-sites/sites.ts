// A fabric of three sites with one NATS server each: the hub `s1`, the leaf node `s2`, and `s3` in another NATS cluster
// beyond a gateway. Each quorate node has a network namespace of its own, whose only link leads to its site's server.
// The caller must be root in a private network, because this adds interfaces to it.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { ChaosFabric, type Uplink } from '@quorate/laboratory/self-test/processes/chaos-fabric'
import { NatsServer } from '@quorate/laboratory/self-test/processes/nats-server'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { TcpProxy } from 'quorate/laboratory'
import { natsServerCommand } from '../../../src/stock-clients/nats-server.ts'

/** A process that keeps the network namespace of a node alive, by the id of the node. */
export const namespaces = new Map<string, number>()

export async function startSites(folder: string, nodes: readonly string[]): Promise<ChaosFabric> {
  const nats = await startServers(folder)
  const uplinks = new Map<string, Uplink[]>()
  for (const [index, node] of nodes.entries()) {
    const { id: server, address } = nats.servers[index]!
    const host = await addNamespace(node, `10.0.${index + 1}`)
    uplinks.set(node, [{ server, proxy: await TcpProxy.start(address, host) }])
  }
  return new ChaosFabric(nats, uplinks, enter)
}

export function enter(node: string): string[] {
  return ['nsenter', '--target', String(namespaces.get(node)), '--net']
}

/** Creates the node's namespace, and returns the only address outside it that the node can reach. */
async function addNamespace(node: string, subnet: string): Promise<string> {
  const holder = spawn('unshare', ['--net', 'sh', '-c', 'echo; exec cat'])
  // The shell prints only once it is in the new namespace.
  await once(holder.stdout, 'data')
  namespaces.set(node, holder.pid!)
  const script = `
    ip link add ${node} type veth peer name eth0 netns ${holder.pid}
    ip address add ${subnet}.1/24 dev ${node}
    ip link set ${node} up
    ${enter(node).join(' ')} sh -ec 'ip address add ${subnet}.2/24 dev eth0; ip link set eth0 up'`
  execFileSync('sh', ['-ec', script])
  return `${subnet}.1`
}

async function startServers(folder: string) {
  const ports = await freePorts(9)
  const [leaves, hub, far] = ports.slice(6).map((port) => `127.0.0.1:${port}`) as [
    string,
    string,
    string,
  ]
  const toLeaves = await TcpProxy.start(leaves)
  const toHub = await TcpProxy.start(hub)
  const toFar = await TcpProxy.start(far)
  // A server with both a gateway and leaf nodes needs a system account.
  const system = 'accounts { SYS {} }\nsystem_account: SYS'
  const gateway = (name: string, listen: string, own: TcpProxy, other: string, to: TcpProxy) => `
    gateway {
      name: ${name}, listen: "${listen}", advertise: "${own.address}"
      gateways: [{ name: ${other}, url: "nats://${to.address}" }]
    }`
  const configurations = [
    `${system}\nleafnodes { listen: "${leaves}", no_advertise: true }${gateway('hub', hub, toHub, 'far', toFar)}`,
    `leafnodes { remotes: [{ url: "nats-leaf://${toLeaves.address}" }] }`,
    `${system}${gateway('far', far, toFar, 'hub', toHub)}`,
  ]
  const servers = configurations.map((configuration, index) => {
    const id = `s${index + 1}`
    const own = { port: ports[index]!, httpPort: ports[3 + index]! }
    const options = { program: natsServerCommand, configuration }
    return NatsServer.prepare(id, join(folder, id), own, options)
  })
  for (const server of servers) await server.restart()
  const routes: Record<string, TcpProxy[]> = { 's1 s2': [toLeaves], 's1 s3': [toHub, toFar] }
  return {
    servers,
    urls: servers.map(({ url }) => url),
    routesBetween: (...pair: [string, string]) => routes[pair.sort().join(' ')] ?? [],
    async stop(): Promise<void> {
      await Promise.all(servers.map((server) => server.stop()))
      await Promise.all([toLeaves, toHub, toFar].map((proxy) => proxy.close()))
    },
  }
}
