// Sends core NATS messages alongside the log traffic. Each node has one plain client, which publishes,
// subscribes to all messages, and belongs to one shared queue group. A node that joins gets its client
// for the final check. Faults may lose messages, but no subscriber may receive one twice or out of its
// publisher's order, and the queue group may deliver it to only one member. Without faults, every
// message must arrive.
import type { SimulatedHost } from '@quorate/actors/testing'
import type { ByteLink, ByteNetwork } from '@quorate/client/testing'
import { chunksOf, joinChunks, NatsParser, natsWriter } from '@quorate/protocol'
import type { SecretLogin } from '@quorate/protocol/private'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { Feature, FeatureCounters, FeatureHooks, Phase } from './feature.ts'

const publishEveryMs = 250
/** Limits how many messages one client publishes in a long run. */
const publishedMax = 100
const connectAgainMs = 200
/** The time within which a message must reach all subscribers when there are no faults. */
const arrivesMs = 1_000
/** How long the final check keeps trying. */
const finishMs = 30_000
const subject = 'chat.room'
const queue = 'workers'
const plainId = '1'
const queueId = '2'
const parserLimits = { maxPayloadBytes: 1024 * 1024, maxControlLineBytes: 64 * 1024 }
const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** A message. `from` identifies its publisher and connection, and `number` counts the messages on that connection. */
interface Note {
  readonly from: string
  readonly number: number
}

class ChatClient {
  readonly node: string
  readonly #host: SimulatedHost
  readonly #network: ByteNetwork
  readonly #address: string
  readonly #login: SecretLogin | undefined
  readonly #heard: (client: ChatClient, id: string, note: Note) => void
  #link: ByteLink | undefined
  #connections = 0
  #published = 0
  /** The last number that this connection's plain subscription received from each publisher. */
  #last = new Map<string, number>()

  constructor(
    cluster: SimulatedCluster,
    node: { readonly name: string; readonly address: string },
    heard: (client: ChatClient, id: string, note: Note) => void,
  ) {
    const name = `chat-${node.name}`
    this.node = node.name
    this.#host = cluster.simulation.host(name)
    this.#network = cluster.clientNetwork(this.#host)
    this.#address = node.address
    this.#login = cluster.login
    this.#heard = heard
  }

  get connected(): boolean {
    return this.#link !== undefined
  }

  connect(): void {
    // A client that logs in needs the nonce of the node's first INFO, so it keeps its link here until then.
    let opened: ByteLink | undefined
    const parser = new NatsParser(
      'client',
      {
        info: (info) => {
          const link = opened
          opened = undefined
          if (link === undefined) return
          const greet = (exporter: string) =>
            this.#greet(link, this.#login?.(info, exporter)?.fields)
          if (info['tls_available'] === true)
            link.secure?.('unverified', (exporter) => greet(exporter()))
          else greet('')
        },
        msg: ({ sid, payload }) => {
          const [from = '', number] = decoder.decode(joinChunks(payload)).split(' ')
          this.#heard(this, sid, { from, number: Number(number) })
        },
        ok: () => {},
        error: () => {},
        ping: () => this.#link?.write(natsWriter.pong()),
        pong: () => {},
        protocolError: (_kind, text) => {
          throw new Error(`a node wrote ${text}`)
        },
      },
      parserLimits,
    )
    const closed = (): void => {
      this.#link = undefined
      this.#host.setTimer(() => this.connect(), connectAgainMs)
    }
    this.#network.connect(
      this.#address,
      { data: (bytes) => parser.push(bytes), closed },
      (link) => {
        if (this.#login === undefined) this.#greet(link)
        else opened = link
      },
    )
  }

  #greet(link: ByteLink, login: object = {}): void {
    this.#link = link
    this.#connections += 1
    this.#published = 0
    this.#last = new Map()
    link.write(natsWriter.connect({ verbose: false, headers: true, no_responders: true, ...login }))
    link.write(natsWriter.sub(subject, undefined, plainId))
    link.write(natsWriter.sub(subject, queue, queueId))
  }

  /** Records a message, and returns whether its number is higher than its publisher's last one. */
  follows({ from, number }: Note): boolean {
    const last = this.#last.get(from) ?? 0
    this.#last.set(from, number)
    return number > last
  }

  /** Publishes a message and returns its text, or undefined if the client is not connected. */
  publish(): string | undefined {
    if (this.#link === undefined) return undefined
    this.#published += 1
    const text = `${this.node}/${this.#connections} ${this.#published}`
    const payload = chunksOf(encoder.encode(text))
    this.#link.write(natsWriter.pub(subject, undefined, undefined, payload))
    return text
  }

  /** Publishes a message every `everyMs` for as long as `goes` returns true. */
  chat(everyMs: number, goes: () => boolean): void {
    if (!goes()) return
    this.publish()
    this.#host.setTimer(() => this.chat(everyMs, goes), everyMs)
  }
}

export const coreMessagingFeature: Feature = ({ cluster }) => new CoreTraffic(cluster)

class CoreTraffic implements FeatureHooks {
  readonly finish: Phase = ['core messages are lost after healing', () => this.#everythingArrives()]
  /** How many messages were delivered to plain subscriptions. */
  #delivered = 0
  readonly #cluster: SimulatedCluster
  readonly #clients: ChatClient[] = []
  /** The messages that a member of the queue group has received. */
  readonly #worked = new Set<string>()
  /** The messages of the current check, each with the number of deliveries still expected. */
  #expected = new Map<string, number>()
  #running = false

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
    this.#addClients()
  }

  /** Creates a client for each node that has none, and returns the new clients. */
  #addClients(): ChatClient[] {
    const cluster = this.#cluster
    const heard = this.#heard.bind(this)
    const nodes = cluster.nodes.slice(this.#clients.length)
    const added = nodes.map((node) => new ChatClient(cluster, node, heard))
    this.#clients.push(...added)
    return added
  }

  start(): void {
    this.#running = true
    const { durationMs } = this.#cluster.plan.workload
    const everyMs = Math.max(publishEveryMs, durationMs / publishedMax)
    for (const client of this.#clients) {
      client.connect()
      client.chat(everyMs, () => this.#running)
    }
  }

  stop(): void {
    this.#running = false
  }

  counters(): FeatureCounters {
    return { coreDelivered: this.#delivered }
  }

  /** Checks that a message from each client reaches every subscriber and one member of the queue group. */
  #everythingArrives(): boolean {
    const { simulation } = this.#cluster
    const joined = this.#addClients().filter(({ node }) => !this.#cluster.away.has(node))
    for (const client of joined) client.connect()
    if (joined.length > 0)
      this.#cluster.waitUntil(() => joined.every(({ connected }) => connected), arrivesMs)
    const untilMs = simulation.nowMs + finishMs
    while (simulation.nowMs < untilMs && !this.#cluster.violated) {
      const present = this.#clients.filter(
        ({ node, connected }) => connected && !this.#cluster.away.has(node),
      )
      const published = present.map((client) => client.publish()!)
      this.#expected = new Map(published.map((text) => [text, present.length + 1]))
      // If no client is connected, wait anyway, so that simulated time advances.
      const arrived = (): boolean => present.length > 0 && this.#expected.size === 0
      if (this.#cluster.waitUntil(arrived, arrivesMs)) return true
    }
    return false
  }

  #heard(client: ChatClient, id: string, note: Note): void {
    const text = `${note.from} ${note.number}`
    if (id === plainId) {
      this.#delivered += 1
      if (!client.follows(note)) this.#violated(`${client.node} got ${text} twice or too late`)
    } else {
      if (this.#worked.has(text)) this.#violated(`two members of a queue group got ${text}`)
      this.#worked.add(text)
    }
    // Ignore deliveries through a node in `away`. Such a node may still reach one peer, but nothing is expected of it.
    if (id === plainId && this.#cluster.away.has(client.node)) return
    const left = (this.#expected.get(text) ?? 0) - 1
    if (left > 0) this.#expected.set(text, left)
    else this.#expected.delete(text)
  }

  #violated(what: string): void {
    this.#cluster.alarms.push(`core messaging: ${what}`)
  }
}
