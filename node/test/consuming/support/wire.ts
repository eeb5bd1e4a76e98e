// The core of the client against real nodes in simulation, without promises, over links that show each
// request and can lose or change what passes.
import {
  byteLinkOpener,
  type ClientCore,
  type ConsumerCore,
  type ConsumerSettings,
  clientCore,
  type Lease,
  type Link,
  type LinkMessage,
  type LinkOpener,
  type Verdict,
  type Work,
} from '@quorate/client/testing'
import { World } from '@quorate/laboratory/testing/world'
import {
  apiSubject,
  chunksOf,
  type InFlightReply,
  parseApiSubject,
  type QuorateError,
  SettleRequestReader,
} from '@quorate/protocol'

export interface Request {
  readonly verb: string
  readonly payload: Uint8Array
  readonly link: Link
}

export class Wire {
  readonly world: World
  readonly #own: TappedClient

  constructor(nodes: 1 | 3 = 1, partitions = 1, seed = 1) {
    this.world = new World(nodes, seed, {
      touch: () => {},
      lagMs: () => 0,
      wallMs: () => 0,
      guard: () => {},
      failed: () => {},
    })
    this.world.form()
    this.#own = new TappedClient(this, 'producer')
    this.#call(apiSubject('create', 'jobs'), { partitions })
  }

  get lag(): number | undefined {
    const reply = this.#call(apiSubject('group-describe', undefined, 'g'), {})
    return (reply as { topics: { lag?: number }[] }).topics[0]!.lag
  }

  get inFlight(): InFlightReply['records'] {
    return (this.#call(apiSubject('group-inflight', undefined, 'g'), {}) as InFlightReply).records
  }

  send(count: number, keys = count, valueBytes = 1): void {
    const producer = this.#own.core.producer({
      lingerMs: 0,
      deliveryTimeoutMs: 30_000,
      compression: 'none',
      maxBatchBytes: 2 ** 17,
      maxBufferedBytes: 2 ** 25,
    })
    let open = count
    const settled = (error: unknown) => {
      if (error === undefined) open -= 1
    }
    for (let number = 0; number < count; number += 1) {
      const [key, value] = [Buffer.from(`k${number % keys}`), new Uint8Array(valueBytes)]
      producer.send({
        topic: 'jobs',
        key,
        value,
        headers: [],
        timestampMs: 0,
        partition: undefined,
        settled,
      })
    }
    this.until(() => open === 0)
  }

  until(condition: () => boolean, withinMs = 30_000): void {
    if (this.world.cluster.waitUntil(condition, withinMs)) return
    throw new Error(`not so after ${withinMs} ms: ${condition} ${this.world.cluster.violations}`)
  }

  run(forMs: number): void {
    this.world.cluster.simulation.runUntil(this.world.nowMs + forMs)
  }

  #call(subject: string, body: unknown): unknown {
    let answer: unknown
    this.#own.core.call(subject, body, { deadlineMs: 10_000, repeatable: true }, (error, reply) => {
      answer = error ?? reply
    })
    this.until(() => answer !== undefined)
    if (answer instanceof Error) throw answer
    return answer
  }
}

/** How long a call takes, and how it ends. */
export type Handling = (work: Work) => readonly [ms: number, verdict?: Verdict]

export class TappedClient {
  readonly core: ClientCore
  readonly links: Link[] = []
  readonly requests: Request[] = []
  readonly starts: Lease[] = []
  readonly endings: (QuorateError | undefined)[] = []
  passes = (_request: Request): boolean => true
  /** Undefined: the answer is lost. */
  answer = (_request: Request, reply: LinkMessage): LinkMessage | undefined => reply

  constructor(wire: Wire, name: string) {
    const { simulation, network, addresses: servers } = wire.world.cluster
    const { random } = simulation
    const host = wire.world.addClient(name)
    const real = byteLinkOpener(network.host(name, host), host, random)
    const linkOpener: LinkOpener = {
      open: (address, events) =>
        real.open(address, { ...events, opened: (link) => events.opened(this.#tapped(link)) }),
    }
    this.core = clientCore({ servers, host, random, linkOpener })
    this.core.start(() => {})
    wire.until(() => this.links.length > 0)
  }

  /** The kinds of the settlements of each request that has some. */
  get settlements(): string[][] {
    const kindsOf = ({ payload }: Request) => {
      const kinds: string[] = []
      for (const reader = new SettleRequestReader(chunksOf(payload)); reader.next();)
        kinds.push(reader.kind)
      return kinds
    }
    return this.requests
      .filter(({ verb }) => verb === 'settle')
      .map(kindsOf)
      .filter(({ length }) => length > 0)
  }

  consume(settings: Partial<ConsumerSettings> = {}, handling: Handling = () => [0]): ConsumerCore {
    const run = (work: Work) => {
      this.starts.push(...work.leases)
      const [ms, verdict = { kind: 'ack' } as const] = handling(work)
      const end = () => {
        for (const lease of work.leases) consumer.settle(lease, verdict)
        consumer.finish(work)
        if (ms > 0) ready()
      }
      if (ms === 0) end()
      else this.core.environment.host.setTimer(end, ms)
    }
    const ready = () => {
      for (let work = consumer.start(); work; work = consumer.start()) run(work)
    }
    const consumer = this.core.consumer(
      { ...usualSettings, ...settings },
      {
        started: ready,
        ready,
        aborted: () => {},
        timedOut: () => {},
        ended: (error) => this.endings.push(error),
      },
    )
    return consumer
  }

  #tapped(link: Link): Link {
    this.links.push(link)
    return {
      address: link.address,
      publish: () => {},
      subscribe: (subject, receive) => link.subscribe(subject, receive),
      close: () => link.close(),
      request: (subject, payload, timeoutMs, done) => {
        const request = { verb: parseApiSubject(subject)!.verb, payload, link }
        this.requests.push(request)
        if (!this.passes(request)) return
        link.request(subject, payload, timeoutMs, (failure, reply) => {
          const given = reply && this.answer(request, reply)
          if (failure !== undefined || given !== undefined) done(failure, given)
        })
      },
    }
  }
}

export const usualSettings: ConsumerSettings = {
  group: 'g',
  topic: 'jobs',
  from: 'earliest',
  orderBy: 'key',
  retry: { attempts: 'unlimited', backoffMs: [20] },
  concurrency: 8,
  batch: 1,
  timeoutMs: 900_000,
  isLoop: false,
  untilEnd: false,
}
