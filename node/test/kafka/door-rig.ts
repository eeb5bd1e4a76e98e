// A Kafka door without a node or sockets. It has the users of guarded-door.ts, and adapters that answer only when the
// test tells them to. `RawKafkaLink` reaches the door of a whole simulated node instead.

import { type Chunks, chunksOf, joinChunks } from '@quorate/protocol'
import type { Caller } from '../../src/api/caller.ts'
import type { ClientCertificate } from '../../src/api/client-certificate.ts'
import type { KafkaExchange } from '../../src/doors/kafka/exchange.ts'
import type { KafkaDoorLimits } from '../../src/doors/kafka/limits.ts'
import { KafkaDoor } from '../../src/doors/kafka/listener.ts'
import type {
  ApiName,
  ReceivedKafkaResponse,
  SentKafkaRequest,
} from '../../src/doors/kafka/wire/messages.ts'
import { readResponse } from '../../src/doors/kafka/wire/reader.ts'
import { writeRequest } from '../../src/doors/kafka/wire/writer.ts'
import { adapters } from '../../src/handlers/kafka/adapters.ts'
import { kafkaSessions } from '../../src/handlers/kafka/session.ts'
import type { NetworkLink } from '../../src/mesh/network.ts'
import { resultOf } from '../../src/scheduling/task.ts'
import { GuardedDoor, type GuardedOptions, hashMs, session } from '../doors/guarded-door.ts'
import { MemoryLink } from '../doors/memory-door.ts'
import type { TestCluster } from '../node/cluster.ts'
import { bearerMessage } from './support.ts'

interface StartedRequest {
  readonly caller: Caller
  /** The records of a Produce request. */
  readonly records: Chunks | null | undefined
  readonly fetchBytesMax: number | undefined
  /** The argument is the error code of a Produce request, or the size of the records for a Fetch. */
  answer(detail?: number): void
  fail(error: Error): void
}

export class DoorRig {
  readonly access: GuardedDoor
  readonly door: KafkaDoor
  readonly started: StartedRequest[] = []
  unavailable: string | undefined
  #connections = 0

  constructor(mode: GuardedOptions['mode'] = 'open', limits: Partial<KafkaDoorLimits> = {}) {
    this.access = new GuardedDoor({ mode, hasIssuer: true })
    const { context } = this.access.memory.door
    const { guard, logins, quotas, shares, log, certificate } = context
    const held = ({ caller, fetchBytesMax }: KafkaExchange, records?: Chunks | null) =>
      resultOf<number>((resume) => {
        const answer = (value = 0) => resume({ value })
        this.started.push({
          caller,
          fetchBytesMax,
          records,
          answer,
          fail: (error) => resume({ error }),
        })
      })
    this.door = new KafkaDoor(
      {
        ...{ guard, logins, quotas, shares, log, certificate },
        host: this.access.memory.simulation.host('kafka'),
        taskHost: context,
        nextConnectionId: () => ++this.#connections,
        whyUnavailable: () => this.unavailable,
        openSession: kafkaSessions(() => {}, {
          ...adapters,
          *Produce(exchange, { topicData }) {
            const errorCode = yield* held(exchange, topicData[0]?.partitionData[0]?.records)
            const partitionResponses = [{ index: 0, errorCode, baseOffset: 0 }]
            return { responses: [{ name: 'orders', partitionResponses }] }
          },
          *Fetch(exchange) {
            const records = chunksOf(exchange.fetchBuffers.allocate(yield* held(exchange)).fill(0))
            const partitions = [{ partitionIndex: 0, errorCode: 0, highWatermark: 0, records }]
            return { responses: [{ topic: 'orders', partitions }] }
          },
        }),
      },
      { listen: '127.0.0.1:9092', limits },
    )
  }

  connect(peer?: string): RigLink {
    const link = new RigLink(this, peer)
    link.handlers = this.door.accept(link)
    return link
  }

  /** Opens a TLS connection on which the client has presented this certificate. */
  connectWith(certificate: Partial<ClientCertificate>): RigLink {
    this.access.hasCertificate = true
    const link = this.connect().send(Uint8Array.of(0x16, 3, 1))
    // The node limits the rate of handshakes.
    while (link.handshake === undefined) this.pass()
    const clientCertificate = { uris: [], dnsNames: [], subjects: [], ...certificate }
    link.handshake.secured({ ...session, clientCertificate })
    return link
  }

  /** The users of the requests that have been started, in order. */
  get servedUsers(): (string | undefined)[] {
    return this.started.map(({ caller }) => caller.login?.user)
  }

  pass(forMs = 1): void {
    this.access.memory.pass(forMs)
  }

  /** Answers the request that was started at this position, and lets the door go on. */
  answer(position: number, detail?: number): void {
    this.started[position]!.answer(detail)
    this.pass()
  }

  /** The fields of the log events about closed connections. */
  get closings(): unknown[] {
    return this.access.logged('kafka.connection-closed')
  }
}

export class RigLink extends MemoryLink {
  readonly #rig: DoorRig

  constructor(rig: DoorRig, peer?: string) {
    super(peer)
    this.#rig = rig
  }

  get isClosed(): boolean {
    return this.ended || this.destroyed
  }

  /** Delivers the bytes as one chunk. */
  send(...parts: Uint8Array[]): this {
    this.handlers.data(joinChunks(chunksOf(...parts)))
    return this
  }

  /** Returns the frames that have arrived since the last call, without their lengths. */
  frames(): Buffer[] {
    const frames: Buffer[] = []
    for (let rest = Buffer.concat(this.pieces.splice(0)); rest.length > 0;) {
      const end = 4 + rest.readInt32BE()
      frames.push(rest.subarray(4, end))
      rest = rest.subarray(end)
    }
    return frames
  }

  /** Returns the correlation ids of the responses since the last call. */
  answered(): number[] {
    return this.frames().map((frame) => frame.readInt32BE())
  }

  /** Sends bytes, waits for one password hash, and returns the frame that has come back. */
  exchange(bytes: Uint8Array): Buffer | undefined {
    this.send(bytes)
    this.#rig.pass(hashMs)
    return this.frames()[0]
  }

  ask<Api extends ApiName>(
    api: Api,
    version: number,
    body: SentKafkaRequest<Api>,
  ): ReceivedKafkaResponse<Api> | undefined {
    const frame = this.exchange(frameOf(api, version, body))
    return frame && readResponse({ api, version }, chunksOf(frame)).body
  }

  /** Sends one SASL message, and returns the response. */
  authenticate(message: string): ReceivedKafkaResponse<'SaslAuthenticate'> | undefined {
    return this.ask('SaslAuthenticate', 2, { authBytes: Buffer.from(message) })
  }

  /** Sends the handshake and the first message of OAUTHBEARER, and returns the response to that. */
  presentToken(token: string): ReceivedKafkaResponse<'SaslAuthenticate'> | undefined {
    this.ask('SaslHandshake', 1, { mechanism: 'OAUTHBEARER' })
    return this.authenticate(bearerMessage(token))
  }
}

export function frameOf<Api extends ApiName>(
  api: Api,
  version: number,
  body: SentKafkaRequest<Api>,
  correlationId = 0,
): Uint8Array {
  return joinChunks(writeRequest({ api, version }, { correlationId, clientId: 'rig' }, body))
}

export function produceFrame(id: number, { bytes = 10, acks = -1 } = {}): Uint8Array {
  const partitionData = [{ index: 0, records: chunksOf(new Uint8Array(bytes).fill(id)) }]
  return frameOf(
    'Produce',
    9,
    { acks, timeoutMs: 0, topicData: [{ name: 'orders', partitionData }] },
    id,
  )
}

export function fetchFrame(id: number): Uint8Array {
  return frameOf('Fetch', 11, { maxWaitMs: 0, minBytes: 0, topics: [] }, id)
}

export function lengthOf(length: number): Uint8Array {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32BE(length)
  return bytes
}

export function framed(bytes: Uint8Array): Uint8Array {
  return Buffer.concat([lengthOf(bytes.length), bytes])
}

/** A connection to the Kafka door of a simulated node, on which a test can send any bytes. */
export class RawKafkaLink {
  link!: NetworkLink
  isClosed = false
  readonly #cluster: TestCluster
  #hasReceived = false

  constructor(cluster: TestCluster, node = 'n1') {
    this.#cluster = cluster
    const handlers = {
      data: () => {
        this.#hasReceived = true
      },
      closed: () => {
        this.isClosed = true
      },
    }
    cluster.clientProcess().network.connect(cluster.node(node).kafkaAddress, handlers, (link) => {
      this.link = link
    })
    cluster.until('the link is open', () => this.link !== undefined)
  }

  /** Sends a frame. Returns false if the connection closes without a response. */
  isAnswered(frame: Uint8Array): boolean {
    this.#hasReceived = false
    this.link.write(frame)
    this.#cluster.until('the node answers or closes', () => this.#hasReceived || this.isClosed)
    return this.#hasReceived
  }
}
