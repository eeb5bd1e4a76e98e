// The NATS door. It listens, creates a `NatsConnection` for each accepted link, checks their deadlines once a second,
// and pushes events to subscribers. Connections are synchronous objects that their links drive, and they share the
// `DoorContext` that is built here.

import type { Host } from '@quorate/actors'
import { chunksOf, clusterIdField, type QuorateError } from '@quorate/protocol'
import { Audit } from '../../access/audit.ts'
import { Guard } from '../../access/guard.ts'
import { Logins } from '../../access/logins.ts'
import { Quotas } from '../../access/quotas.ts'
import { CurrentAccess, openTable } from '../../access/table.ts'
import { LocalSubscriptions } from '../../core-messaging/local-subscriptions.ts'
import type { CoreRouter } from '../../core-messaging/router.ts'
import { channelsField, meshChannels } from '../../mesh/handshake.ts'
import type { MeshAcceptor } from '../../mesh/inbox.ts'
import {
  type Certificate,
  type LinkHandlers,
  type Listener,
  listenError,
  type Network,
  type NetworkLink,
} from '../../mesh/network.ts'
import { required } from '../../observe/invariants.ts'
import type { EventLog } from '../../observe/log.ts'
import { FairQueue } from '../../scheduling/fair-queue.ts'
import { TimeShares } from '../../scheduling/time-shares.ts'
import { parseAddress } from '../../text/address.ts'
import { FetchBuffers } from '../common/fetch-buffers.ts'
import { rationedLog } from '../common/rationed-log.ts'
import { NatsConnection } from './connection.ts'
import { type DoorContext, type DoorCounts, zeroCounts } from './door-context.ts'
import { defaultNatsDoorLimits, type NatsDoorLimits } from './limits.ts'
import type { MonitoredDoor } from './monitoring.ts'
import { WaitingRoom } from './waiting-room.ts'
import type { WireHandler } from './wire.ts'

export interface NatsDoorOptions {
  readonly network: Network
  readonly host: Host
  /** The `host:port` to listen on. Port 0 picks a free port. */
  readonly address: string
  /** INFO shows this as `server_name`. Together with `serverId`, it identifies this process. */
  readonly nodeId: string
  readonly serverId: string
  /** The version of quorate. */
  readonly version: string
  /** The cluster id. A client uses it to stay with the cluster that it first connected to. */
  readonly cluster?: string
  /** Returns the `host:port` of the other nodes, to which clients can fail over. By default there are none. */
  readonly otherNodes?: () => readonly string[]
  /** Returns a random nonce for each connection. A peer includes it in its proof that it knows the cluster secret. */
  readonly nonce: () => string
  /** Returns the number of a new connection. By default, the door counts its own connections from 1. */
  readonly nextConnectionId?: () => number
  readonly router: CoreRouter
  readonly api: WireHandler
  /** Authenticates peers. Without it, all peers are refused. */
  readonly acceptor?: MeshAcceptor
  /** Decides what clients may do. Without it, the door is open. */
  readonly guard?: Guard
  /** Authenticates clients by the table of `guard`. The default admits users, but not the owner. */
  readonly logins?: Logins
  readonly quotas?: Quotas
  /** The node's scheduler. Without it, the door has one of its own. */
  readonly shares?: TimeShares
  /** Returns the certificate for new TLS connections. Without one, the door offers no TLS. */
  readonly certificate?: () => Certificate | undefined
  readonly log: EventLog
  /** Returns true while the node is short of memory. Only then does `responseBytesMax` apply. */
  readonly isMemoryShort?: () => boolean
  readonly limits?: Partial<NatsDoorLimits>
}

/**
 * The version of nats-server whose behaviour this door matches, as cluster-tests verifies. Some clients read the
 * version to decide which features they may use.
 */
const natsVersion = '2.15.2'

const sweepMs = 1000
const dismissStepMs = 10
const encoder = new TextEncoder()

/** Opens the door and calls `done` once: with the door, or with QUORATE_PORT_IN_USE or QUORATE_INVALID_ARGUMENT. */
export function openNatsDoor(
  options: NatsDoorOptions,
  done: (error: QuorateError | undefined, door?: NatsDoor) => void,
): void {
  const door = new NatsDoor(options)
  options.network.listen(options.address, door.accept, (error, listener) => {
    if (error !== undefined) {
      done(listenError(error, `cannot listen for NATS on ${options.address}`))
      return
    }
    door.open(listener)
    done(undefined, door)
  })
}

export class NatsDoor {
  readonly #options: NatsDoorOptions
  readonly #context: DoorContext
  readonly #connections = new Set<NatsConnection>()
  readonly #info: Record<string, unknown>
  /** The address that is advertised to clients. It is undefined once the node is shutting down. */
  #ownAddress: string | undefined
  #listener: Listener | undefined
  readonly #startedMs: number
  #closed = false

  constructor(options: NatsDoorOptions) {
    this.#options = options
    this.#startedMs = options.host.monotonicMs()
    const limits = { ...defaultNatsDoorLimits, ...options.limits }
    this.#info = {
      server_id: options.serverId,
      server_name: options.nodeId,
      version: natsVersion,
      quorate_version: options.version,
      ...(options.cluster === undefined ? {} : { [clusterIdField]: options.cluster }),
      proto: 1,
      headers: true,
      max_payload: limits.maxPayloadBytes,
      ...(options.acceptor === undefined ? {} : { [channelsField]: meshChannels }),
      ...(options.logins?.acceptsIssuedTokens ? { quorate_relogin: true } : {}),
    }
    const { host, log, nonce } = options
    const monotonicMs = (): number => host.monotonicMs()
    const guard =
      options.guard ?? new Guard(new CurrentAccess(openTable, false), new Audit(log, host))
    guard.current.whenChanged(() => this.reviewLogins())
    this.#context = {
      limits,
      info: this.#info,
      router: options.router,
      events: new LocalSubscriptions(),
      api: options.api,
      acceptor: options.acceptor,
      guard,
      logins: options.logins ?? new Logins({ guard, host, nonce }),
      quotas: options.quotas ?? new Quotas(guard.current, host),
      waitingRoom: new WaitingRoom(limits.requestBytesMax / 8),
      shares: options.shares ?? new TimeShares(host),
      strangers: new FairQueue(limits.loginsWaitingMax),
      certificate: () => options.certificate?.(),
      log,
      strangerLog: rationedLog(log, monotonicMs),
      counts: zeroCounts(),
      requestsInWork: { count: 0, bytes: 0 },
      fetchBuffers: new FetchBuffers(),
      monotonicMs,
      after: (delayMs, run) => void options.host.setTimer(run, delayMs),
      clients: 0,
      peers: 0,
    }
  }

  /** Closes the connections whose login is no longer valid. */
  reviewLogins(): void {
    for (const connection of this.#connections) connection.review()
  }

  /** The `host:port` that the door is actually bound to. */
  get address(): string {
    return this.#listener?.address ?? ''
  }

  /** The handlers, limits and counters that the door's connections share. */
  get context(): DoorContext {
    return this.#context
  }

  get counts(): DoorCounts {
    return this.#context.counts
  }

  get clients(): number {
    return this.#context.clients
  }

  /** The number of connected clients that have not logged in. */
  get anonymousClients(): number {
    return [...this.#connections].filter(({ isAnonymous }) => isAnonymous).length
  }

  get peers(): number {
    return this.#context.peers
  }

  /** The number of open connections, including those that have not sent anything yet. */
  get connections(): number {
    return this.#connections.size
  }

  get requestsInWork(): { readonly count: number; readonly bytes: number } {
    return this.#context.requestsInWork
  }

  open(listener: Listener): void {
    this.#listener = listener
    const { host, port } = parseAddress(listener.address)
    this.#info['host'] = host
    this.#info['port'] = port
    this.advertise(listener.address)
    this.#scheduleSweep()
  }

  /** Sets the address to advertise in place of the bound one. */
  advertise(address: string): void {
    this.#ownAddress = address
    this.#findNodes()
  }

  readonly accept = (link: NetworkLink): LinkHandlers => {
    const { counts, limits, strangers, strangerLog } = this.#context
    counts.accepted += 1
    const clientId = this.#options.nextConnectionId?.() ?? counts.accepted
    const nonce = this.#options.nonce()
    const connection = new NatsConnection(this.#context, link, clientId, nonce, this.#forget)
    this.#connections.add(connection)
    // Connections that wait to log in have a limit of their own, so they cannot use up the reserve for other nodes.
    const others = this.#connections.size - strangers.size
    if (!connection.mustLogIn && others > limits.clientsMax + limits.connectionsReserve) {
      strangerLog.warn('door.connections-full', { connections: this.#connections.size })
      connection.end('connections-full', 'maximum connections exceeded')
    }
    return connection
  }

  /** Returns the data for the pages in monitoring.ts. `wallMs` is the current wall-clock time. */
  monitored(wallMs: number): MonitoredDoor {
    const clients = [...this.#connections].flatMap(({ facts, conversation }) => {
      return conversation === undefined ? [] : [{ facts, conversation }]
    })
    const nowMs = this.#context.monotonicMs()
    return { context: this.#context, clients, startedMs: this.#startedMs, nowMs, wallMs }
  }

  /** Sends a JSON body to the subscribers of a `$Q.` subject on this node. */
  pushEvent(subject: string, body: unknown): void {
    const match = this.#context.events.match(subject)
    if (match.plain.length === 0 && match.queues.size === 0) return
    const payload = chunksOf(encoder.encode(JSON.stringify(body)))
    const message = { subject, reply: undefined, headers: undefined, payload }
    for (const subscription of match.plain) subscription.deliver(message)
    for (const members of match.queues.values())
      required(members[0], 'a queue group has a member').deliver(message)
  }

  /** Stops accepting connections and tells clients about the other nodes. Existing connections stay open. */
  leave(): void {
    this.#listener?.close()
    this.#ownAddress = undefined
    this.#findNodes()
    for (const connection of this.#connections) connection.tell({ ldm: true })
  }

  /**
   * Closes each client's connection once its requests are answered. The closes are spread over a short time, so that
   * the clients do not all reconnect to the other nodes at the same moment. Calls `done` when all are closed, or after
   * a timeout.
   */
  dismissClients(done: () => void): void {
    const { host } = this.#options
    const overMs = this.#context.limits.dismissMs
    const untilMs = host.monotonicMs() + 2 * overMs
    const clients = () =>
      [...this.#connections].filter(({ conversation }) => conversation !== undefined)
    const atOnce = Math.ceil((clients().length * dismissStepMs) / overMs)
    const step = (): void => {
      const left = clients()
      if (left.length === 0 || host.monotonicMs() >= untilMs) {
        done()
        return
      }
      host.setTimer(step, dismissStepMs)
      for (const { conversation } of left) conversation?.sends.flush()
      const free = left.filter(
        ({ conversation }) => conversation?.requestsInWork === 0 && conversation.sends.size === 0,
      )
      for (const connection of free.slice(0, atOnce)) connection.end('shutdown')
    }
    step()
  }

  /** Stops listening and closes all connections. */
  close(): void {
    this.#listener?.close()
    this.#closed = true
    for (const connection of this.#connections) connection.end('shutdown')
  }

  /** Updates `connect_urls` in INFO. Returns true if it has changed, in which case clients must be notified. */
  #findNodes(): boolean {
    const own = this.#ownAddress === undefined ? [] : [this.#ownAddress]
    const others = this.#options.otherNodes?.() ?? []
    const addresses = others.length === 0 ? [] : [...own, ...others]
    if (String(addresses) === String(this.#info['connect_urls'] ?? '')) return false
    this.#info['connect_urls'] = addresses
    return true
  }

  readonly #forget = (connection: NatsConnection): void => {
    this.#connections.delete(connection)
  }

  #scheduleSweep(): void {
    this.#options.host.setTimer(() => this.#sweep(), sweepMs)
  }

  /**
   * Disconnects the clients with the largest send queues, until the others fit into the limit. The sum overstates their
   * memory, because subscribers share a message, so it is not used while the node has enough.
   */
  #endSlowest(): void {
    const clients = [...this.#connections].flatMap(({ conversation }) => conversation ?? [])
    let totalBytes = clients.reduce((sum, { backlogBytes }) => sum + backlogBytes, 0)
    for (const client of clients.sort((one, other) => other.backlogBytes - one.backlogBytes)) {
      if (totalBytes <= this.#context.limits.responseBytesMax) return
      totalBytes -= client.backlogBytes
      client.endSlow()
    }
  }

  #sweep(): void {
    if (!this.#closed || this.#connections.size > 0) this.#scheduleSweep()
    const nowMs = this.#context.monotonicMs()
    if (this.#options.isMemoryShort?.() === true) this.#endSlowest()
    const hasMoved = !this.#closed && this.#findNodes()
    for (const connection of this.#connections) {
      connection.sweep(nowMs)
      if (hasMoved) connection.tell()
    }
  }
}
