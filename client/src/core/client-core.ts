// The callback-based core of the client. It wires up connections, routing, the detection of unresponsive
// leaders and API calls, and forwards their events to producers, readers and consumers. The same code runs on
// real links (connect.ts) and on simulated ones (testing/).

import type { QuorateError } from '@quorate/protocol'
import type { RequestNode } from '@quorate/protocol/private'
import type { CoreEnvironment } from './base/environment.ts'
import { type CallDone, type CallOptions, Calls } from './cluster/calls.ts'
import { ClusterClock } from './cluster/cluster-clock.ts'
import { Connections } from './cluster/connections.ts'
import { NodeRequests } from './cluster/node-requests.ts'
import { RecordSizes } from './cluster/record-sizes.ts'
import { RouteTable } from './cluster/routing.ts'
import { SilenceWatch } from './cluster/silence-watch.ts'
import type { ConsumerCore } from './group/consumer-core.ts'
import type { ConsumerListener, ConsumerSettings } from './group/consumer-settings.ts'
import { Consumers } from './group/consumers.ts'
import { type Checker, HalfMember, type HalfMemberSettings } from './half/half-member.ts'
import { ProducerCore, type ProducerSettings } from './producer/producer-core.ts'
import { ReaderCore, type ReaderListener, type ReaderSettings } from './reader/reader.ts'
import { Placement } from './transact/placement.ts'
import { TransactSender } from './transact/sender.ts'
import {
  Transaction,
  type TransactionDone,
  type TransactionParts,
  type TransactionRequest,
} from './transact/transaction.ts'

export class ClientCore {
  readonly environment: CoreEnvironment
  readonly clock: ClusterClock
  readonly placement: Placement
  readonly line: TransactSender
  /** Sends one request to a chosen node, without retries. */
  readonly requestNode: RequestNode = (request, done) => this.#nodeRequests.send(request, done)
  readonly #nodeRequests: NodeRequests
  readonly #parts: TransactionParts
  readonly #consumers: Consumers
  readonly #producers = new Set<ProducerCore>()
  readonly #readers = new Set<ReaderCore>()
  readonly #halfMembers = new Set<HalfMember>()

  /** Each of the `servers` is an address of the form `host:port`. */
  constructor(environment: CoreEnvironment, servers: readonly string[]) {
    this.environment = environment
    const connections = new Connections(environment, servers, {
      opened: (address) => {
        this.#nodeRequests.linkChanged(address)
        this.#linksChanged()
      },
      lost: (address, error) => {
        this.#nodeRequests.linkChanged(address, error ?? new Error('the connection was closed'))
        this.#consumers.connectionLost(address, error)
        this.#linksChanged()
      },
      leaderEvent: ({ topicId, partition, ...hint }) => {
        routing.hint(topicId, partition, hint)
      },
      clusterLost: (error) => {
        calls.fail(error)
        for (const each of this.#users()) each.failed(error)
      },
    })
    const routing = new RouteTable(environment, connections, {
      leaderChanged: (topicId, partition) => {
        for (const each of this.#users()) each.leaderChanged(topicId, partition)
      },
      routeRead: (route) => {
        for (const each of this.#users()) each.routeRead(route)
      },
      routeMissed: (topic) => {
        for (const each of this.#users()) each.wakeTopic(topic)
      },
      routeFailed: (topic, error) => {
        for (const each of this.#users()) each.topicFailed(topic, error)
      },
    })
    const silence = new SilenceWatch(environment, connections, routing)
    const calls = new Calls(environment, connections)
    this.#nodeRequests = new NodeRequests(connections)
    this.clock = new ClusterClock(environment, connections, calls)
    const sizes = new RecordSizes(calls)
    const { clock } = this
    const parts = { environment, connections, routing, silence, calls, clock, sizes }
    this.placement = new Placement(parts)
    this.line = new TransactSender(parts)
    this.#parts = { ...parts, placement: this.placement, line: this.line }
    this.#consumers = new Consumers(this.#parts)
  }

  /** The addresses that have an open link, for tests and diagnostics. */
  get openLinks(): readonly string[] {
    return this.#parts.connections.openAddresses
  }

  /**
   * Connects, and calls `done` when the first link is open. If no server answers, `done` gets
   * QUORATE_CONNECTION_FAILED and `start` may be called again.
   */
  start(done: (error?: QuorateError) => void): void {
    this.#parts.connections.start(done)
  }

  producer(settings: ProducerSettings): ProducerCore {
    const producer: ProducerCore = new ProducerCore(this.#parts, settings, () => {
      this.#producers.delete(producer)
    })
    this.#producers.add(producer)
    return producer
  }

  /**
   * Starts a transaction that belongs to no producer. `done` is called once, possibly before this returns.
   */
  transaction(request: TransactionRequest, done: TransactionDone): Transaction {
    const transaction = new Transaction(this.#parts, request, done)
    transaction.begin()
    return transaction
  }

  reader(settings: ReaderSettings, listener: ReaderListener): ReaderCore {
    const reader: ReaderCore = new ReaderCore(this.#parts, settings, listener, () => {
      this.#readers.delete(reader)
    })
    this.#readers.add(reader)
    return reader
  }

  consumer(settings: ConsumerSettings, listener: ConsumerListener): ConsumerCore {
    return this.#consumers.add(settings, listener)
  }

  halfMember(settings: HalfMemberSettings, check: Checker): HalfMember {
    const member: HalfMember = new HalfMember(this.#parts, settings, check, () => {
      this.#halfMembers.delete(member)
    })
    this.#halfMembers.add(member)
    return member
  }

  call(subject: string, body: unknown, options: CallOptions, done: CallDone): () => void {
    return this.#parts.calls.call(subject, body, options, done)
  }

  /**
   * Called when this client has created the topic. For a short time, "unknown topic" replies are then
   * retried, because they come from nodes whose metadata is lagging.
   */
  topicCreated(topic: string): void {
    this.#parts.routing.created(topic)
  }

  topicDeleted(topic: string): void {
    this.#parts.routing.forget(topic)
  }

  /** Closes the client immediately. Close producers first if their buffered records should still be sent. */
  close(): void {
    this.#consumers.close()
    for (const producer of [...this.#producers]) producer.destroy()
    for (const reader of [...this.#readers]) reader.close()
    for (const member of [...this.#halfMembers]) member.destroy()
    this.placement.close()
    this.line.close()
    this.#parts.calls.close()
    this.#nodeRequests.close()
    this.#parts.silence.close()
    this.#parts.routing.close()
    this.#parts.connections.close()
  }

  #users(): readonly (ProducerCore | ReaderCore | Consumers | Placement | TransactSender)[] {
    return [...this.#producers, ...this.#readers, this.#consumers, this.placement, this.line]
  }

  #linksChanged(): void {
    this.#parts.calls.resume()
    for (const each of this.#users()) each.wakeAll()
    for (const member of this.#halfMembers) member.linksChanged()
  }
}
