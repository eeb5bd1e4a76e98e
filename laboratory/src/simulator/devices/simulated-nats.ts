// A simulated NATS cluster, which gives each process any number of connections of type `Bus`. It has wildcards, queue
// groups and "no responders" answers. Its servers can stop, freeze and disconnect slow consumers, and its faults lose,
// repeat and reorder messages. The servers are not hosts: a message takes the simulated network's path from the host of
// its publisher to the host of its subscriber, so every fault of that network applies to it. All random choices come
// from the simulation's seed.
import { eventClass } from '@quorate/actors/testing'
import { SubjectTrie } from '@quorate/node/core-messaging/subject-trie'
import { crc32c } from '@quorate/protocol'
import type { NetworkPath } from './network-faults.ts'
import type { HostIncarnation, LinkWorld } from './simulated-link.ts'
import {
  type NatsPublication,
  type NatsServers,
  type NatsSession,
  type NatsSubscription,
  SimulatedBus,
  type SimulatedBusOptions,
} from './simulated-nats-bus.ts'
import { NatsRoute } from './simulated-nats-route.ts'
import type { SimulatedNetwork } from './simulated-network.ts'

export interface SimulatedNatsOptions {
  /** The number of servers, which are numbered from 0. Defaults to 3. */
  readonly servers: number
  /** The servers' `max_payload`. Defaults to 1 MiB. */
  readonly payloadBytesMax: number
  /** A server disconnects a paused process when more than this waits for one connection. Defaults to 64 MiB. */
  readonly pendingBytesMax: number
}

/**
 * - `lost`, `repeated` and `reordered` affect single messages.
 * - `masked` suppresses "no responders" answers, as any subscriber to `>` does.
 * - `late-interest` delays the news of a subscription to the other servers, which drop messages for it meanwhile.
 */
export type NatsFaultKind = 'lost' | 'repeated' | 'reordered' | 'masked' | 'late-interest'

export interface NatsFault {
  readonly kind: NatsFaultKind
  /** How many of 1,000 occasions the fault affects. Defaults to all. */
  readonly perMille?: number
  /**
   * Restricts the fault to some hosts and subjects. `from` and `to` are the same host for `masked`, which concerns the
   * publisher, and for `late-interest`, which concerns the subscriber.
   */
  readonly concerns?: (from: string, to: string, subject: string) => boolean
}

export interface ActiveNatsFault {
  /** How often the fault has taken effect. */
  readonly hits: number
  end(): void
}

const defaultOptions: SimulatedNatsOptions = {
  servers: 3,
  payloadBytesMax: 1024 * 1024,
  pendingBytesMax: 64 * 1024 * 1024,
}

/** A reordered message is held back, and a repeated message follows its original, by at most this time. */
const holdBackMaxMs = 40
const lateInterestMaxMs = 500
/** A client gives up a server that has not answered its pings for this long. */
const pingTimeoutMs = 2_500
const noBytes = new Uint8Array(0)

export class SimulatedNats {
  /** How many messages were published, and how many connections were closed because their process read too slowly. */
  readonly counters: { published: number; slowConsumers: number } = {
    published: 0,
    slowConsumers: 0,
  }
  readonly options: SimulatedNatsOptions
  readonly #network: SimulatedNetwork
  readonly #world: LinkWorld
  readonly #servers: NatsServers
  /** The servers that accept no connections, because they are killed or frozen. */
  readonly #stopped = new Set<number>()
  /** The frozen servers, each with the messages that wait for it. */
  readonly #paused = new Map<number, (() => void)[]>()
  readonly #sessions = new Set<NatsSession>()
  readonly #subscriptions = new SubjectTrie<NatsSubscription>()
  readonly #routes = new Map<NetworkPath, NatsRoute>()
  readonly #faults = new Set<NatsFault & { hits: number }>()
  /** The server that each host tries first. */
  readonly #firstServers = new Map<string, number>()

  /** A network can have only one simulated NATS. */
  constructor(network: SimulatedNetwork, options: Partial<SimulatedNatsOptions> = {}) {
    this.options = { ...defaultOptions, ...options }
    this.#network = network
    this.#world = network.share({
      unblock: () => {
        for (const route of this.#routes.values()) route.unblock()
      },
      hasten: (path, latestMs) => this.#routes.get(path)?.hasten(latestMs),
      reset: (a, b) => this.#reset(a, b),
      crashed: (incarnation) => this.#crashed(incarnation),
      healAll: () => this.healAll(),
    })
    this.#servers = {
      ...this.options,
      scheduler: this.#world.scheduler,
      connect: (bus, server) => this.#connect(bus, server),
      disconnect: (session, why) => {
        if (why === 'slow-consumer') this.counters.slowConsumers += 1
        this.#disconnect(session)
      },
      subscribe: (subscription) => this.#subscribe(subscription),
      unsubscribe: (each) => void this.#subscriptions.remove(each.pattern, each),
      publish: (from, publication) => {
        if (!this.#waits(from, () => this.#publish(from, publication)))
          this.#publish(from, publication)
      },
    }
  }

  /** The number of subscriptions that the servers hold. */
  get subscriptions(): number {
    return this.#subscriptions.size
  }

  /** Returns a new connection for the process that runs on `host`, which must have joined the network. */
  connect(host: string, options: SimulatedBusOptions = {}): SimulatedBus {
    const count = this.options.servers
    const first = this.#firstServers.get(host) ?? this.#firstServers.size % count
    this.#firstServers.set(host, first)
    const servers =
      options.servers ?? Array.from({ length: count }, (_, at) => (first + at) % count)
    return new SimulatedBus(this.#servers, this.#network.process(host), { ...options, servers })
  }

  /** Returns the servers to which the process on `host` is connected. */
  serversOf(host: string): number[] {
    const own = [...this.#sessions].filter(
      ({ bus: { incarnation } }) => incarnation.host === host && incarnation.alive,
    )
    return [...new Set(own.map(({ server }) => server))]
  }

  /** Kills a server, which closes its connections. */
  stopServer(server: number): void {
    this.#stopped.add(server)
    this.#paused.delete(server)
    for (const session of [...this.#sessions]) {
      if (session.server === server) this.#disconnect(session)
    }
  }

  /** Freezes a server. Its messages wait, and its clients move to other servers when their pings time out. */
  pauseServer(server: number): void {
    if (this.#stopped.has(server)) return
    const { scheduler } = this.#world
    const waiting: (() => void)[] = []
    this.#stopped.add(server)
    this.#paused.set(server, waiting)
    scheduler.at(scheduler.nowMs + pingTimeoutMs, eventClass.network, () => {
      if (this.#paused.get(server) === waiting) this.stopServer(server)
    })
  }

  /** Restarts a server that was killed, or resumes one that was frozen. */
  startServer(server: number): void {
    const waiting = this.#paused.get(server) ?? []
    this.#stopped.delete(server)
    this.#paused.delete(server)
    for (const run of waiting) run()
  }

  /** Applies the fault until it is ended, or `healAll` is called. */
  begin(fault: NatsFault): ActiveNatsFault {
    const active = { ...fault, hits: 0, end: (): void => void this.#faults.delete(active) }
    this.#faults.add(active)
    return active
  }

  /** Starts all servers and ends all faults. The network's `healAll` calls this too. */
  healAll(): void {
    this.#faults.clear()
    for (const server of [...this.#stopped]) this.startServer(server)
  }

  /** Returns a number for one end of a simulated TLS session, which no other end in the network has. */
  nextTlsSerial(): number {
    this.#world.tlsStarts += 1
    return this.#world.tlsStarts
  }

  #connect(bus: SimulatedBus, server: number): NatsSession | undefined {
    if (this.#stopped.has(server)) return undefined
    const session = { bus, server, isLost: false }
    this.#sessions.add(session)
    return session
  }

  /** If the session's server is frozen, this postpones `run` until it resumes, and returns true. */
  #waits({ server }: NatsSession, run: () => void): boolean {
    return this.#paused.get(server)?.push(run) !== undefined
  }

  #disconnect(session: NatsSession): void {
    if (!this.#sessions.delete(session)) return
    session.isLost = true
    session.bus.lost()
  }

  /**
   * Closes the connections of a crashed process. After a power failure the servers notice only later, and until then
   * they answer nothing and still choose the process in queue groups.
   */
  #crashed(incarnation: HostIncarnation): void {
    const { scheduler, options } = this.#world
    const afterMs = incarnation.silent ? options.breakAfterMs : options.latencyMaxMs
    scheduler.at(scheduler.nowMs + afterMs, eventClass.network, () => {
      for (const session of [...this.#sessions]) {
        if (session.bus.incarnation === incarnation) this.#disconnect(session)
      }
    })
  }

  #reset(a: string, b: string): number {
    const { faults } = this.#world
    const routes = [faults.path(a, b), faults.path(b, a)].flatMap(
      (path) => this.#routes.get(path) ?? [],
    )
    for (const route of routes) route.reset()
    return Math.min(routes.length, 1)
  }

  #subscribe(subscription: NatsSubscription): void {
    const { host } = subscription.bus.incarnation
    const isLate = this.#strikes('late-interest', host, host, subscription.pattern)
    const lateMs = isLate ? this.#drawMs(`late/${host}`, lateInterestMaxMs) : 0
    subscription.knownFromMs = this.#world.scheduler.nowMs + lateMs
    this.#subscriptions.add(subscription.pattern, subscription)
  }

  #publish(from: NatsSession, publication: NatsPublication): void {
    const { subject, reply } = publication
    const { host } = from.bus.incarnation
    this.counters.published += 1
    const receivers = this.#receivers(from, subject)
    for (const receiver of receivers) this.#send(from, receiver, publication)
    if (receivers.length > 0 || reply === undefined) return
    if (this.#strikes('masked', host, host, subject)) return
    const status = { subject: reply, reply: undefined, payload: noBytes, headers: undefined }
    const own: NatsSubscription[] = []
    this.#subscriptions.match(reply, (each) => void (each.bus === from.bus && own.push(each)))
    if (own[0] !== undefined) this.#send(from, own[0], { ...status, isNoResponders: true })
  }

  /** Returns the matching subscriptions that the publisher's server knows, with one member of each queue group. */
  #receivers(from: NatsSession, subject: string): NatsSubscription[] {
    const { scheduler, random } = this.#world
    const receivers: NatsSubscription[] = []
    let queues: Map<string, NatsSubscription[]> | undefined
    this.#subscriptions.match(subject, (subscription) => {
      const { bus, queue, knownFromMs } = subscription
      if (knownFromMs > scheduler.nowMs && bus.session?.server !== from.server) return
      if (this.#route(from.bus, bus).isBroken) return
      if (queue === undefined) receivers.push(subscription)
      else {
        queues ??= new Map()
        queues.set(queue, [...(queues.get(queue) ?? []), subscription])
      }
    })
    for (const [queue, members] of queues ?? []) {
      receivers.push(members[random.integer(`nats/queue/${queue}`, members.length)]!)
    }
    return receivers
  }

  #send(from: NatsSession, receiver: NatsSubscription, message: NatsPublication): void {
    const { scheduler } = this.#world
    const { session: to } = receiver.bus
    if (to === undefined) throw new Error('a bus without a session has a subscription')
    const route = this.#route(from.bus, receiver.bus)
    const { path } = route
    const { subject, payload } = message
    scheduler.noteEffect(path.hash, subject.length, payload.byteLength, crc32c(payload))
    const deliver = (): void => {
      // What a crashed process had published has reached its server, and is still delivered.
      const isLost = to.isLost || (from.isLost && from.bus.incarnation.alive)
      if (!isLost && !this.#waits(to, deliver)) to.bus.arrived(to, receiver, message)
    }
    const send = (): void => {
      if (!route.isBroken) route.send(payload.byteLength, deliver)
    }
    const sendLate = (): void => {
      const lateMs = this.#drawMs(`hold/${path.purpose}`, holdBackMaxMs)
      scheduler.at(scheduler.nowMs + lateMs, eventClass.network, send)
    }
    if (this.#strikes('lost', path.from, path.to, subject)) return
    if (this.#strikes('reordered', path.from, path.to, subject)) sendLate()
    else send()
    if (this.#strikes('repeated', path.from, path.to, subject)) sendLate()
  }

  #route(from: SimulatedBus, to: SimulatedBus): NatsRoute {
    const path = this.#world.faults.path(from.incarnation.host, to.incarnation.host)
    let route = this.#routes.get(path)
    if (route === undefined) {
      route = new NatsRoute(this.#world, path)
      this.#routes.set(path, route)
    }
    return route
  }

  /** Decides whether a fault of this kind affects this occasion, and counts the hit if so. */
  #strikes(kind: NatsFaultKind, from: string, to: string, subject: string): boolean {
    for (const fault of this.#faults) {
      if (fault.kind !== kind || fault.concerns?.(from, to, subject) === false) continue
      const drawn = this.#world.random.integer(`nats/${kind}/${from}>${to}`, 1000)
      if (drawn >= (fault.perMille ?? 1000)) continue
      fault.hits += 1
      return true
    }
    return false
  }

  /** Draws a time in whole microseconds, like the network's latencies. */
  #drawMs(purpose: string, maxMs: number): number {
    return this.#world.random.integer(`nats/${purpose}`, maxMs * 1000) / 1000
  }
}
