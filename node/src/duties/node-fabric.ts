// Puts a node on a fabric. It gives the door and the mesh their network, answers discovery, and logs what happens to
// the three NATS connections. A node that has its own port too accepts connections both ways, and prefers direct links.
import { FabricSubjects, fabricLimits } from '@quorate/protocol/private'
import { rationedLog } from '../doors/common/rationed-log.ts'
import type { HealthCheck } from '../doors/http/routes.ts'
import type { NatsDoor } from '../doors/nats/listener.ts'
import { Discovery } from '../fabric/discovery.ts'
import { FabricLinks } from '../fabric/fabric-links.ts'
import type { FabricOptions } from '../fabric/fabric-options.ts'
import { dialWithFallback } from '../fabric/fallback-dial.ts'
import { PlainDoor } from '../fabric/plain-door.ts'
import type { Network } from '../mesh/network.ts'
import type { NodeParts } from './node-parts.ts'

type FabricParts = Pick<
  NodeParts,
  'environment' | 'options' | 'opened' | 'addressOf' | 'otherAddresses' | 'health'
>

export class NodeFabric implements Network {
  readonly #parts: FabricParts
  readonly #fabric: FabricOptions
  readonly #subjects: FabricSubjects
  readonly #links: FabricLinks
  /** The functions that `leave` calls, each of which stops one kind of service. */
  readonly #services: (() => void)[] = []
  readonly #unwatch: readonly (() => void)[]
  /** The subject on which the node accepts streams. It is undefined until `serve` is called. */
  #openSubject: string | undefined
  /** True if the server has denied the subscription to `#openSubject`, which is tried again after a reconnection. */
  #isOpenDenied = false
  #plain: PlainDoor | undefined

  constructor(parts: FabricParts, fabric: FabricOptions) {
    const { host } = parts.environment
    this.#parts = parts
    this.#fabric = fabric
    this.#subjects = new FabricSubjects(fabric.name)
    this.#unwatch = this.#watchBuses()
    this.#links = new FabricLinks({
      fabric,
      subjects: this.#subjects,
      limits: { ...fabricLimits, ...fabric.limits },
      host,
      clusterId: parts.opened.identity.clusterId,
      nonce: () => parts.environment.nonce(),
    })
  }

  /** Opens the node's own port, if it has one. Streams are accepted only from `serve` on. */
  listen(...[address, accept, done]: Parameters<Network['listen']>): void {
    const { network, host } = this.#parts.environment
    if (this.#fabric.isDirectToo) network.listen(address, accept, done)
    else host.nextTurn(() => done(undefined, { address, close: () => {} }))
  }

  connect(...[address, ...rest]: Parameters<Network['connect']>): void {
    const { network: direct, host } = this.#parts.environment
    const fabric: Pick<Network, 'connect'> = {
      connect: (_address, ...call) => this.#links.connect(this.#nameOf(address), ...call),
    }
    if (this.#fabric.isDirectToo) dialWithFallback({ direct, fabric, host }, address, ...rest)
    else fabric.connect(address, ...rest)
  }

  /** Starts serving on the fabric under the advertised `address`. The mesh and the handlers must exist. */
  serve(address: string, { accept, context }: NatsDoor): void {
    const parts = this.#parts
    const { host, log } = parts.environment
    const { clusterId } = parts.opened.identity
    const subjects = this.#subjects
    this.#openSubject = subjects.open(clusterId, address)
    this.#services.push(this.#links.accept(address, accept, context.strangerLog))
    const discovery = new Discovery({
      bus: this.#fabric.buses.control,
      endpoint: this.#links.control,
      subjects,
      host,
      log,
      clusterId,
      addresses: () => [address, ...parts.otherAddresses()],
    })
    this.#services.push(() => discovery.close())
    const plain = new PlainDoor({
      bus: this.#fabric.buses.plain,
      subjects,
      host,
      context,
      user: this.#fabric.user,
      isReady: () => parts.health.ready().every(({ ok }) => ok),
      isContested: () => discovery.otherClusterId !== undefined,
    })
    this.#plain = plain
    this.#services.push(() => plain.leave())
  }

  /** Calls `done` when the requests of standard NATS clients are answered. `leave` must be called first. */
  drain(done: () => void): void {
    if (this.#plain === undefined) done()
    else this.#plain.drain(done)
  }

  /** A node without its own port is ready only while clients and peers can open streams to it. */
  ready(): readonly HealthCheck[] {
    if (this.#fabric.isDirectToo) return []
    const { control, bulk } = this.#links
    return [{ name: 'fabric-connected', ok: control.isUp && bulk.isUp && !this.#isOpenDenied }]
  }

  /** Stops accepting streams and answering requests. Open streams go on, and peers can still be dialled. */
  leave(): void {
    for (const stop of this.#services.splice(0)) stop()
  }

  /** Resets the remaining streams, and leaves nothing on the buses. */
  close(): void {
    this.leave()
    this.#links.close()
    for (const unwatch of this.#unwatch) unwatch()
  }

  /** Returns the name of a peer on the fabric. An address of `--peer` is only a way to the peer's port. */
  #nameOf(address: string): string {
    for (const [node, pinned] of this.#parts.options.peers) {
      if (pinned === address) return this.#parts.addressOf(node) ?? address
    }
    return address
  }

  #watchBuses(): (() => void)[] {
    const { host, log: fullLog } = this.#parts.environment
    // A denied publication repeats with every dial, and a stranger can cause one by the choice of a reply subject.
    const log = rationedLog(fullLog, () => host.monotonicMs())
    return (['control', 'bulk', 'plain'] as const).map((connection) => {
      const bus = this.#fabric.buses[connection]
      if (bus.isUp) log.info('fabric.connected', { connection })
      return bus.watch({
        up: () => log.info('fabric.connected', { connection }),
        down: () => {
          if (connection === 'control') this.#isOpenDenied = false
          log.warn('fabric.disconnected', { connection })
        },
        denied: (action, subject) => {
          if (action === 'subscribe' && subject === this.#openSubject) this.#isOpenDenied = true
          log.warn('fabric.permission-denied', { connection, action, subject })
        },
      })
    })
  }
}
