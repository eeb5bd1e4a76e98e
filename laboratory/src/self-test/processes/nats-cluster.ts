// Starts one stock NATS server, or a cluster of three, to serve as a fabric or as a reference for what clients should
// see. Optionally, the routes between the servers go through proxies, so that they can be cut.
import { randomUUID } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { temporaryFolder } from './local-cluster.ts'
import { NatsServer, type NatsServerOptions } from './nats-server.ts'
import { TcpProxy } from './tcp-proxy.ts'
import { waitUntil } from './wait-until.ts'

export interface NatsClusterOptions extends NatsServerOptions {
  /** The number of servers, which are named `s1`, `s2` and `s3`. Defaults to 3. */
  readonly servers?: 1 | 3
  /** Whether to put proxies between the servers. Clients then do not learn of other servers. Defaults to false. */
  readonly proxies?: boolean
  /** The parent directory of the servers' files, which the caller removes. Defaults to a temporary directory. */
  readonly folder?: string
}

export class NatsCluster implements AsyncDisposable {
  readonly servers: NatsServer[] = []
  /** The proxy through which one server dials another, under a key such as `s1 s2`. */
  readonly #routes = new Map<string, TcpProxy>()
  readonly #options: NatsClusterOptions
  readonly #folder: string

  private constructor(options: NatsClusterOptions) {
    this.#options = options
    this.#folder = options.folder ?? temporaryFolder('nats')
  }

  /** Resolves when every server accepts connections and has a route to each of the others. */
  static async start(options: NatsClusterOptions): Promise<NatsCluster> {
    const cluster = new NatsCluster(options)
    try {
      await cluster.#prepare()
      await Promise.all(cluster.servers.map((server) => server.restart()))
      await cluster.linked()
    } catch (error) {
      await cluster.stop()
      throw error
    }
    return cluster
  }

  /** The `host:port` of each server. */
  get addresses(): string[] {
    return this.servers.map(({ address }) => address)
  }

  get urls(): string[] {
    return this.servers.map(({ url }) => url)
  }

  /** Returns the proxies between two servers. Either of them may carry traffic in both directions. */
  routesBetween(first: string, second: string): TcpProxy[] {
    const keys = [`${first} ${second}`, `${second} ${first}`]
    return keys.flatMap((key) => this.#routes.get(key) ?? [])
  }

  /** Resolves when every server has a route to each of the others. */
  async linked(timeoutMs?: number): Promise<void> {
    const isLinked = async (server: NatsServer): Promise<boolean> => {
      const { routes } = await server.monitor<{ routes?: { remote_id: string }[] }>('routez')
      return new Set(routes?.map(({ remote_id }) => remote_id)).size === this.servers.length - 1
    }
    await waitUntil(
      'the NATS servers are linked',
      async () => (await Promise.all(this.servers.map(isLinked))).every(Boolean),
      timeoutMs === undefined ? {} : { timeoutMs },
    )
  }

  /** Kills the servers. It is safe to call this twice. */
  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.stop()))
    await Promise.all([...this.#routes.values()].map((proxy) => proxy.close()))
    if (this.#options.folder === undefined) rmSync(this.#folder, { recursive: true, force: true })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  async #prepare(): Promise<void> {
    const { servers: count = 3, proxies = false } = this.#options
    const ports = await freePorts(3 * count)
    const places = Array.from({ length: count }, (_unused, index) => ({
      id: `s${index + 1}`,
      port: ports[index]!,
      httpPort: ports[count + index]!,
      route: `127.0.0.1:${ports[2 * count + index]}`,
    }))
    const shared = ['--cluster_name', randomUUID()]
    if (proxies) {
      // Servers also dial the addresses that they hear of from each other. Those must not lead around the proxies.
      const deadEnd = await this.#addRoute('nowhere', places[0]!.route)
      await deadEnd.set('drop')
      shared.push('--no_advertise', '--cluster_advertise', deadEnd.address)
    }
    for (const place of places) {
      const { id } = place
      const routes: string[] = []
      for (const other of places.filter((each) => each !== place)) {
        const proxy = proxies ? await this.#addRoute(`${id} ${other.id}`, other.route) : undefined
        routes.push(`nats://${proxy?.address ?? other.route}`)
      }
      const clustered = ['--cluster', `nats://${place.route}`, '--routes', routes.join(',')]
      const flags = count === 1 ? [] : [...clustered, ...shared]
      this.servers.push(NatsServer.prepare(id, join(this.#folder, id), place, this.#options, flags))
    }
  }

  async #addRoute(key: string, target: string): Promise<TcpProxy> {
    const proxy = await TcpProxy.start(target)
    this.#routes.set(key, proxy)
    return proxy
  }
}
