// A client that speaks the Kafka protocol as bytes to one node of a `TestCluster`. It never retries or looks for a leader.

import type { ByteLink } from '@quorate/client/testing'
import { type Chunks, chunksOf, decodeBatch, splitBatches } from '@quorate/protocol'
import {
  type ApiName,
  messages,
  type ReceivedKafkaResponse,
  type SentKafkaRequest,
} from '../../src/doors/kafka/wire/messages.ts'
import { readResponse } from '../../src/doors/kafka/wire/reader.ts'
import { writeRequest } from '../../src/doors/kafka/wire/writer.ts'
import type { Network, NetworkLink } from '../../src/mesh/network.ts'
import type { TestCluster } from '../node/cluster.ts'

export interface PendingResponse<Api extends ApiName> {
  response?: ReceivedKafkaResponse<Api>
}

/** Returns the name of the simulated node that has this IP address. */
export function nodeAt(host: string): string {
  return `n${host.split('.').at(-1)}`
}

/** Returns the first message of OAUTHBEARER. */
export function bearerMessage(token: string): string {
  return `n,,\x01auth=Bearer ${token}\x01\x01`
}

export class KafkaTestClient {
  closed = false
  readonly #cluster: TestCluster
  readonly #waiting = new Map<number, (frame: Chunks) => void>()
  #link: NetworkLink | undefined
  #input = Buffer.alloc(0)
  #requests = 0

  /** Each client runs on a host of its own, unless it is given the `network` of another. */
  constructor(
    cluster: TestCluster,
    node = 'n1',
    network: Network = cluster.directProcess().network,
  ) {
    this.#cluster = cluster
    const closed = () => {
      this.closed = true
    }
    network.connect(
      cluster.node(node).kafkaAddress,
      { data: (chunk) => this.#read(chunk), closed },
      (link) => {
        this.#link = link
      },
    )
    cluster.until('the Kafka client is connected', () => this.#link !== undefined)
  }

  /** Sends a request. Its response arrives when time passes. */
  ask<Api extends ApiName>(
    api: Api,
    body: SentKafkaRequest<Api>,
    version = messages[api].versions.max,
  ): PendingResponse<Api> {
    const pending: PendingResponse<Api> = {}
    const correlationId = this.#requests++
    this.#waiting.set(correlationId, (frame) => {
      pending.response = readResponse({ api, version }, frame).body
    })
    this.#link!.write(writeRequest({ api, version }, { correlationId, clientId: 'test' }, body))
    return pending
  }

  wait<Api extends ApiName>(
    pending: PendingResponse<Api>,
    forMs?: number,
  ): ReceivedKafkaResponse<Api> {
    this.#cluster.until(
      'a Kafka response',
      () => pending.response !== undefined || this.closed,
      forMs,
    )
    if (pending.response === undefined)
      throw new Error(`the connection closed; defects: ${this.#cluster.defects}`)
    return pending.response
  }

  request<Api extends ApiName>(
    api: Api,
    body: SentKafkaRequest<Api>,
    version?: number,
  ): ReceivedKafkaResponse<Api> {
    return this.wait(this.ask(api, body, version))
  }

  /** Logs in with SASL PLAIN, and returns the error code. */
  logIn(user: string, password: string): number {
    this.request('SaslHandshake', { mechanism: 'PLAIN' })
    return this.request('SaslAuthenticate', { authBytes: Buffer.from(`\0${user}\0${password}`) })
      .errorCode
  }

  /** Logs in with OAUTHBEARER, or renews the login. Returns the error code. */
  logInWithToken(token: string): number {
    this.request('SaslHandshake', { mechanism: 'OAUTHBEARER' })
    const first = this.request('SaslAuthenticate', { authBytes: Buffer.from(bearerMessage(token)) })
    if (first.authBytes.byteLength === 0) return first.errorCode
    return this.request('SaslAuthenticate', { authBytes: Uint8Array.of(1) }).errorCode
  }

  /** Starts TLS with a certificate from `simulatedClientCertificate`. It must be the first call. */
  presentCertificate(cert: string): void {
    let isSecured = false
    const link = this.#link as ByteLink
    const settings = { ca: undefined, cert }
    link.secure!(settings, () => {
      isSecured = true
    })
    this.#cluster.until('the TLS handshake has ended', () => isSecured)
  }

  /** Returns the name of the node that coordinates a group or, with `keyType` 1, a transactional id. */
  findCoordinator(request: { key: string; keyType?: number }, version: number): string {
    const { errorCode, host } = this.request('FindCoordinator', request, version)
    if (errorCode !== 0) throw new Error(`FindCoordinator has failed with the code ${errorCode}`)
    return nodeAt(host)
  }

  askProduce(name: string, records: Chunks, index = 0, acks = -1) {
    return this.ask('Produce', {
      acks,
      timeoutMs: 30_000,
      topicData: [{ name, partitionData: [{ index, records }] }],
    })
  }

  produce(...write: Parameters<KafkaTestClient['askProduce']>) {
    return this.wait(this.askProduce(...write)).responses[0]!.partitionResponses[0]!
  }

  /** `offsets` has one offset for each partition, starting with partition 0. */
  askFetch(
    topic: string,
    offsets: readonly number[],
    { maxWaitMs = 0, minBytes = 1, maxBytes = 2 ** 30, partitionMaxBytes = 2 ** 20 } = {},
  ) {
    const partitions = offsets.map((fetchOffset, partition) => ({
      partition,
      fetchOffset,
      partitionMaxBytes,
    }))
    return this.ask('Fetch', { maxWaitMs, minBytes, maxBytes, topics: [{ topic, partitions }] }, 12)
  }

  /** Waits for a fetch, and returns each partition's result with the values of its records. */
  fetched(pending: PendingResponse<'Fetch'>, forMs?: number) {
    return this.wait(pending, forMs).responses[0]!.partitions.map((result) => {
      const records = splitBatches(result.records!).flatMap(({ bytes }) => decodeBatch(bytes))
      return { ...result, values: records.map(({ value }) => Buffer.from(value ?? []).toString()) }
    })
  }

  fetch(...query: Parameters<KafkaTestClient['askFetch']>) {
    return this.fetched(this.askFetch(...query))
  }

  offsetAt(name: string, timestamp: number, partitionIndex = 0) {
    const topics = [{ name, partitions: [{ partitionIndex, timestamp }] }]
    return this.request('ListOffsets', { topics }).topics[0]!.partitions[0]!
  }

  hangUp(): void {
    this.#link!.end()
  }

  #read(chunk: Uint8Array): void {
    this.#input = Buffer.concat([this.#input, chunk])
    while (this.#input.length >= 4 && this.#input.length >= 4 + this.#input.readInt32BE()) {
      const frame = this.#input.subarray(4, 4 + this.#input.readInt32BE())
      this.#input = this.#input.subarray(4 + frame.length)
      this.#waiting.get(frame.readInt32BE())!(chunksOf(frame))
      this.#waiting.delete(frame.readInt32BE())
    }
  }
}
