// The fabric of a chaos run: NATS servers, with proxies on their routes and on each node's connections to them.
// A fault plan names only nodes, so this file finds the server or the proxies that a fault on a node applies to.
import type { Hit } from '../../simulator/cluster/targets.ts'
import type { LinkFault } from './link-faults.ts'
import { NatsCluster } from './nats-cluster.ts'
import type { NatsServer } from './nats-server.ts'
import { inOrderOf } from './planned-cluster.ts'
import { TcpProxy } from './tcp-proxy.ts'

/** The proxy through which one node reaches one server. */
export interface Uplink {
  readonly server: string
  readonly proxy: TcpProxy
}

/** The servers of a fabric, and the proxies between them. */
type Servers = Pick<NatsCluster, 'servers' | 'urls' | 'routesBetween' | 'stop'>

export class ChaosFabric {
  /** Returns the command that runs a node in a network of its own. It is undefined if the nodes share this one. */
  readonly enter: ((node: string) => readonly string[]) | undefined
  readonly #nats: Servers
  /** The uplinks of each node, in the order in which it tries them. */
  readonly #uplinks: ReadonlyMap<string, readonly Uplink[]>

  constructor(
    nats: Servers,
    uplinks: ReadonlyMap<string, readonly Uplink[]>,
    enter?: (node: string) => readonly string[],
  ) {
    this.#nats = nats
    this.#uplinks = uplinks
    this.enter = enter
  }

  /** Starts a cluster of three servers, each of which every node can use. */
  static async start(
    program: string,
    folder: string,
    nodes: readonly string[],
  ): Promise<ChaosFabric> {
    const nats = await NatsCluster.start({ program, folder, proxies: true })
    const uplinks = new Map<string, Uplink[]>()
    for (const node of nodes) {
      const own: Uplink[] = []
      for (const { id, address } of inOrderOf(node, nats.servers)) {
        own.push({ server: id, proxy: await TcpProxy.start(address) })
      }
      uplinks.set(node, own)
    }
    return new ChaosFabric(nats, uplinks)
  }

  get servers(): readonly NatsServer[] {
    return this.#nats.servers
  }

  /** The servers of the clients, which connect without proxies. */
  get urls(): string[] {
    return this.#nats.urls
  }

  urlsOf(node: string): string[] {
    return this.#uplinks.get(node)!.map(({ proxy }) => `nats://${proxy.address}`)
  }

  /** Returns the servers that the nodes use now. A node without a connection counts as using its first server. */
  serversOf(nodes: readonly string[]): string[] {
    const busiest = (best: Uplink, next: Uplink): Uplink =>
      next.proxy.connections > best.proxy.connections ? next : best
    return [...new Set(nodes.map((node) => this.#uplinks.get(node)!.reduce(busiest).server))]
  }

  /** Returns the proxies that a network fault covers. A route carries both directions, so no fault is one-way. */
  proxiesOf(fault: LinkFault, { nodes, pair }: Hit): TcpProxy[] {
    const inside = this.serversOf(nodes)
    if (pair !== undefined) return this.#nats.routesBetween(inside[0]!, inside.at(-1)!)
    if (fault === 'isolate' || fault === 'delay' || fault === 'reset')
      return nodes.flatMap((node) => this.#uplinks.get(node)!.map(({ proxy }) => proxy))
    const outside = this.servers.filter(({ id }) => !inside.includes(id))
    return inside.flatMap((one) => outside.flatMap(({ id }) => this.#nats.routesBetween(one, id)))
  }

  async stop(): Promise<void> {
    await this.#nats.stop()
    await Promise.all([...this.#uplinks.values()].flat().map(({ proxy }) => proxy.close()))
  }
}
