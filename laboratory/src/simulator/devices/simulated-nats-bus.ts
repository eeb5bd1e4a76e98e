// One process's connection to the simulated NATS. It behaves like the official client with unlimited reconnects: it
// learns that its server is gone only when its process runs, tries the servers in turn, and then subscribes again.
// simulated-nats.ts creates the connections and routes the messages between them.
import { eventClass } from '@quorate/actors/testing'
import { type Chunks, chunksOf, joinChunks, validPattern, validSubject } from '@quorate/protocol'
import type { Bus, BusListener, BusMessage, Unsubscribe } from '@quorate/protocol/private'
import type { HostIncarnation, NetworkScheduler } from './simulated-link.ts'

export interface SimulatedBusOptions {
  /** The numbers of the servers to try, in this order. By default, hosts begin with different ones and try all. */
  readonly servers?: readonly number[]
  /** Returns true if the NATS user lacks the permission. By default it has all permissions. */
  readonly denies?: (action: 'publish' | 'subscribe', subject: string) => boolean
}

/** One connection from a bus to a server. A bus gets a new one whenever it reconnects. */
export interface NatsSession {
  readonly bus: SimulatedBus
  readonly server: number
  /** True once the server has stopped or closed the connection. The messages in flight in both directions are lost. */
  isLost: boolean
}

export interface NatsSubscription {
  readonly bus: SimulatedBus
  readonly pattern: string
  readonly queue: string | undefined
  readonly receive: (message: BusMessage) => void
  /** The time from which the other servers know the subscription. */
  knownFromMs: number
}

/** A message, with the payload and headers that the publisher gave. */
export interface NatsPublication {
  readonly subject: string
  readonly reply: string | undefined
  readonly payload: Uint8Array
  readonly headers: Uint8Array | undefined
  readonly isNoResponders: boolean
}

/** What a bus needs from the servers. */
export interface NatsServers {
  readonly scheduler: NetworkScheduler
  readonly payloadBytesMax: number
  readonly pendingBytesMax: number
  /** Returns a new session, or undefined if the server is down. */
  connect(bus: SimulatedBus, server: number): NatsSession | undefined
  disconnect(session: NatsSession, why: 'closed' | 'slow-consumer'): void
  subscribe(subscription: NatsSubscription): void
  unsubscribe(subscription: NatsSubscription): void
  publish(from: NatsSession, publication: NatsPublication): void
}

const reconnectMs = 50
/** The time for which a draining subscription still delivers. It stands for one round trip to the server. */
const drainMs = 20
/** A larger payload arrives in two pieces, as if it spanned two reads from a socket. */
const firstReadBytes = 1000

export class SimulatedBus implements Bus {
  readonly incarnation: HostIncarnation
  readonly #servers: NatsServers
  readonly #options: SimulatedBusOptions & { readonly servers: readonly number[] }
  readonly #listeners = new Set<BusListener>()
  readonly #subscriptions = new Set<NatsSubscription>()
  readonly #draining = new Set<NatsSubscription>()
  /** The current session. It may be lost already, without the process having noticed. */
  #session: NatsSession | undefined
  #attempts = 0
  /** The messages that wait in the server while the process is paused. */
  #pending: { readonly subscription: NatsSubscription; readonly message: NatsPublication }[] = []
  #pendingBytes = 0

  /** The bus is up immediately if its first server is. */
  constructor(
    servers: NatsServers,
    incarnation: HostIncarnation,
    options: SimulatedBusOptions & { readonly servers: readonly number[] },
  ) {
    this.#servers = servers
    this.incarnation = incarnation
    this.#options = options
    this.#connect()
  }

  get isUp(): boolean {
    return this.#session !== undefined
  }

  get payloadBytesMax(): number {
    return this.#servers.payloadBytesMax
  }

  get session(): NatsSession | undefined {
    return this.#session
  }

  publish(
    subject: string,
    reply: string | undefined,
    payload: Chunks | Uint8Array,
    headers?: Uint8Array,
  ): void {
    const session = this.#session
    if (session === undefined || session.isLost || !this.incarnation.alive) return
    if (!validSubject(subject) || (reply !== undefined && !validSubject(reply))) return
    if (payload.byteLength + (headers?.byteLength ?? 0) > this.payloadBytesMax) return
    if (this.#isDenied('publish', subject)) return
    // The bytes are copied, so that later changes by the publisher cannot affect the receivers.
    this.#servers.publish(session, {
      subject,
      reply,
      payload: new Uint8Array(payload instanceof Uint8Array ? payload : joinChunks(payload)),
      headers: headers && new Uint8Array(headers),
      isNoResponders: false,
    })
  }

  subscribe(pattern: string, receive: (message: BusMessage) => void, queue?: string): Unsubscribe {
    if (!validPattern(pattern))
      throw new Error(`cannot subscribe to the invalid subject ${pattern}`)
    const subscription: NatsSubscription = { bus: this, pattern, queue, receive, knownFromMs: 0 }
    this.#subscriptions.add(subscription)
    this.#register(subscription)
    return (drained) => {
      this.#subscriptions.delete(subscription)
      this.#servers.unsubscribe(subscription)
      if (drained === undefined) return
      this.#draining.add(subscription)
      this.#later(drainMs, () => {
        this.#draining.delete(subscription)
        drained()
      })
    }
  }

  watch(listener: BusListener): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Makes the server close this connection. The bus then reconnects. */
  disconnect(): void {
    if (this.#session?.isLost === false) this.#servers.disconnect(this.#session, 'closed')
  }

  /** Called by the servers when they have given up the current session. */
  lost(): void {
    for (const subscription of this.#subscriptions) this.#servers.unsubscribe(subscription)
    this.#pending = []
    this.#pendingBytes = 0
    this.#later(0, () => {
      this.#session = undefined
      for (const listener of [...this.#listeners]) listener.down?.()
      this.#later(reconnectMs, () => this.#connect())
    })
  }

  /** Called by the servers when a message has reached the current session. */
  arrived(session: NatsSession, subscription: NatsSubscription, message: NatsPublication): void {
    if (!this.incarnation.alive) return
    if (this.incarnation.owner?.paused !== true && this.#pending.length === 0) {
      this.#deliver(subscription, message)
      return
    }
    if (this.#pending.length === 0) this.#later(0, () => this.#deliverPending())
    this.#pending.push({ subscription, message })
    this.#pendingBytes += message.payload.byteLength
    if (this.#pendingBytes > this.#servers.pendingBytesMax) {
      this.#servers.disconnect(session, 'slow-consumer')
    }
  }

  #deliverPending(): void {
    this.#pendingBytes = 0
    for (const { subscription, message } of this.#pending.splice(0)) {
      if (this.incarnation.alive) this.#deliver(subscription, message)
    }
  }

  #deliver(subscription: NatsSubscription, message: NatsPublication): void {
    if (!this.#subscriptions.has(subscription) && !this.#draining.has(subscription)) return
    const { subject, reply, payload, headers, isNoResponders } = message
    const chunks =
      payload.byteLength > firstReadBytes
        ? chunksOf(payload.subarray(0, firstReadBytes), payload.subarray(firstReadBytes))
        : chunksOf(payload)
    subscription.receive({
      subject,
      reply,
      payload,
      chunks,
      isNoResponders,
      headers: () => headers,
    })
  }

  #connect(): void {
    const { servers } = this.#options
    this.#session = this.#servers.connect(this, servers[this.#attempts % servers.length]!)
    this.#attempts += 1
    if (this.#session === undefined) {
      this.#later(reconnectMs, () => this.#connect())
      return
    }
    for (const subscription of this.#subscriptions) this.#register(subscription)
    for (const listener of [...this.#listeners]) listener.up?.()
  }

  #register(subscription: NatsSubscription): void {
    if (this.#session?.isLost !== false || this.#isDenied('subscribe', subscription.pattern)) return
    this.#servers.subscribe(subscription)
  }

  /** Returns true if the permission is missing, and tells the listeners soon afterwards. */
  #isDenied(action: 'publish' | 'subscribe', subject: string): boolean {
    if (this.#options.denies?.(action, subject) !== true) return false
    this.#later(1, () => {
      for (const listener of [...this.#listeners]) listener.denied?.(action, subject)
    })
    return true
  }

  #later(delayMs: number, run: () => void): void {
    const { scheduler } = this.#servers
    const { incarnation } = this
    const runIfAlive = (): void => {
      if (incarnation.alive) run()
    }
    scheduler.at(scheduler.nowMs + delayMs, eventClass.network, runIfAlive, incarnation.owner)
  }
}
