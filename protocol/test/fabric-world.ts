// A small NATS system and a clock for the tests of streams. Each message takes 1 ms, unless `fate` says otherwise.
import { type Chunks, chunksOf, joinChunks } from '../src/bytes/chunks.ts'
import {
  type Bus,
  type BusListener,
  type BusMessage,
  FabricAcceptor,
  FabricEndpoint,
  type FabricLimits,
  type FabricStream,
  FabricSubjects,
  fabricLimits,
  type StreamRole,
} from '../src/private.ts'

export interface Published {
  readonly from: string
  readonly subject: string
  readonly reply: string | undefined
  readonly payload: Uint8Array
}

/** One end of a stream, with everything that its handlers have been told. */
export class End {
  stream: FabricStream | undefined
  proven = () => {}
  readonly chunks: Uint8Array[] = []
  readonly closes: (string | undefined)[] = []
  message = ''
  drains = 0
  readonly handlers = {
    data: (chunk: Uint8Array) => {
      if (this.closes.length > 0) throw new Error('data after the close')
      this.chunks.push(chunk)
    },
    closed: (error?: Error) => {
      this.closes.push((error as { code?: string } | undefined)?.code)
      this.message = error?.message ?? ''
    },
    drained: () => {
      this.drains += 1
    },
  }

  get bytes() {
    return Buffer.concat(this.chunks)
  }
}

export class World {
  nowMs = 0
  payloadBytesMax = 1024 * 1024
  /** If set, each payload arrives in two pieces, of which the first has at most this size. */
  splitAt: number | undefined
  /** Returns one delay for each delivery of a message: none if it is lost, and several if it is repeated. */
  fate: (message: Published) => number[] = () => [1]
  readonly published: Published[] = []
  readonly accepted: End[] = []
  readonly subjects = new FabricSubjects()
  readonly open = this.subjects.open('c1', 'n1:4222')
  readonly limits: FabricLimits
  readonly buses = {
    client: this.bus('client'),
    control: this.bus('control'),
    bulk: this.bus('bulk'),
  }
  readonly client: FabricEndpoint
  readonly control: FabricEndpoint
  readonly bulk: FabricEndpoint
  readonly acceptor: FabricAcceptor
  #events: { atMs: number; run: () => void }[] = []
  readonly #subscriptions = new Set<{ pattern: string; receive: (message: BusMessage) => void }>()
  readonly host = {
    monotonicMs: () => this.nowMs,
    setTimer: (run: () => void, delayMs: number) => {
      const event = { atMs: this.nowMs + delayMs, run }
      this.#events.splice(
        this.#events.findLastIndex(({ atMs }) => atMs <= event.atMs) + 1,
        0,
        event,
      )
      return event
    },
    clearTimer: (handle: unknown) => {
      this.#events = this.#events.filter((event) => event !== handle)
    },
    nextTurn: (run: () => void) => void this.host.setTimer(run, 0),
  }

  constructor(limits: Partial<FabricLimits> = {}) {
    this.limits = { ...fabricLimits, ...limits }
    const { host, subjects, buses } = this
    const endpoint = (bus: Bus, ends: string) =>
      new FabricEndpoint({ bus, host, subjects, limits: this.limits, ends })
    this.client = endpoint(buses.client, '_INBOX.a')
    this.control = endpoint(buses.control, subjects.ends('control'))
    this.bulk = endpoint(buses.bulk, subjects.ends('bulk'))
    this.acceptor = new FabricAcceptor({
      bus: buses.control,
      subjects,
      limits: this.limits,
      subject: this.open,
      endpoints: this,
      accept: (stream, proven) => {
        this.accepted.push(Object.assign(new End(), { stream, proven }))
        return this.accepted.at(-1)!.handlers
      },
    })
  }

  get timers() {
    return this.#events.length
  }

  run(ms: number) {
    const untilMs = this.nowMs + ms
    while (this.#events[0] !== undefined && this.#events[0].atMs <= untilMs) {
      const event = this.#events.shift()!
      this.nowMs = event.atMs
      event.run()
    }
    this.nowMs = untilMs
  }

  /** Dials the node, and runs until an undisturbed dial has ended. */
  dial(role: StreamRole = 'client', target = this.open) {
    const end = new End()
    const giveUp = this.client.dial(target, role, end.handlers, (stream) => {
      end.stream = stream
    })
    this.run(2)
    return Object.assign(end, { giveUp })
  }

  bus(from: string) {
    const listeners = new Set<BusListener>()
    const own = new Set<() => void>()
    const world = this
    const bus = {
      isUp: true,
      get payloadBytesMax() {
        return world.payloadBytesMax
      },
      publish: (subject: string, reply: string | undefined, bytes: Chunks | Uint8Array) => {
        const payload = bytes instanceof Uint8Array ? bytes : joinChunks(bytes)
        if (bus.isUp) this.#route({ from, subject, reply, payload })
      },
      subscribe: (pattern: string, receive: (message: BusMessage) => void) => {
        const subscription = { pattern, receive }
        const unsubscribe = () => void this.#subscriptions.delete(subscription)
        this.#subscriptions.add(subscription)
        own.add(unsubscribe)
        return unsubscribe
      },
      watch: (listener: BusListener) => {
        listeners.add(listener)
        return () => void listeners.delete(listener)
      },
      tell: (tell: (listener: BusListener) => void) => listeners.forEach(tell),
      /** Ends the connection as if its process had been killed. */
      kill: () => {
        bus.isUp = false
        for (const unsubscribe of own) unsubscribe()
      },
    }
    return bus
  }

  #route(message: Published) {
    const { subject, reply, payload } = message
    if (payload.byteLength > this.payloadBytesMax) throw new Error('larger than max_payload')
    this.published.push(message)
    const headers = () => undefined
    for (const delayMs of this.fate(message)) {
      this.host.setTimer(() => {
        if (this.#deliver({ subject, reply, payload, headers, isNoResponders: false })) return
        const status = {
          reply: undefined,
          payload: new Uint8Array(),
          headers,
          isNoResponders: true,
        }
        if (reply !== undefined) this.#deliver({ subject: reply, ...status })
      }, delayMs)
    }
  }

  #deliver(message: BusMessage) {
    const wildcard = message.subject.replace(/[^.]*$/, '*')
    const matching = [...this.#subscriptions].filter(({ pattern }) =>
      [message.subject, wildcard, '>'].includes(pattern),
    )
    const [{ payload }, at] = [message, this.splitAt]
    const split = at !== undefined && { chunks: chunksOf(payload.slice(0, at), payload.slice(at)) }
    for (const { receive } of matching) receive({ ...message, ...split })
    return matching.length > 0
  }
}
