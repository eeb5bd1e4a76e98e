// The connected client that a program holds. It creates producers, consumers and streams, and tracks
// them so that it can close them. core/client-core.ts does the routing and delivery.
import { setMaxListeners } from 'node:events'
import { QuorateError } from '@quorate/protocol'
import { Admin } from './admin/admin.ts'
import { isGiven } from './common/arguments.ts'
import { endingSignal } from './common/options.ts'
import { type Consumer, type Handler, HandlerRunner } from './consumer/consumer.ts'
import {
  type ConsumeBatchOptions,
  type ConsumeOptions,
  consumeSettings,
  type GroupStreamOptions,
  groupStreamSettings,
  namesGroup,
} from './consumer/group-options.ts'
import type { ConsumerLifecycle } from './consumer/lifecycle.ts'
import type { ManualMessage, Message } from './consumer/message.ts'
import { GroupStream, type MessageStream } from './consumer/message-stream.ts'
import type { ClientCore } from './core/client-core.ts'
import {
  type HalfMessageOptions,
  HalfMessageSender,
  type HalfMessages,
} from './producer/half-messages.ts'
import { Producer, type ProducerOptions, producerSettings } from './producer/producer.ts'
import { checkTopic, type Topic } from './records/topic.ts'
import {
  type DatabaseProducer,
  DatabaseTransactions,
} from './stores/producer/database-transactions.ts'
import type { DatabaseStore } from './stores/store.ts'
import { RecordStream, readerSettings, type StreamOptions } from './stream/stream.ts'

/**
 * A connection to a cluster, as returned by `connect`. One client can serve any number of producers,
 * consumers and streams, so most programs need only one.
 */
export class Client implements AsyncDisposable {
  /** Manages topics, groups, dead letters, transactions and nodes. */
  readonly admin: Admin
  readonly #core: ClientCore
  readonly #producers = new Set<Producer>()
  readonly #streams = new Set<{ fail(error: unknown): void }>()
  readonly #consumers = new Set<ConsumerLifecycle>()
  readonly #halfMessages = new Set<Pick<HalfMessages<never>, 'close'>>()
  /** While the client is draining, running handlers may still create producers and streams. */
  #state: 'open' | 'draining' | 'closed' = 'open'
  /** Aborted when the signal of any `close` call is aborted. */
  readonly #hurry = new AbortController()
  #closing: Promise<void> | undefined
  /** Frees what the connections have used, after they were closed. */
  readonly #release: (() => Promise<void>) | undefined

  constructor(core: ClientCore, release?: () => Promise<void>) {
    this.#core = core
    this.#release = release
    this.admin = new Admin(core)
  }

  /**
   * Creates a producer whose transactions include your database, like a transactional outbox. Keep it
   * open while the program runs: after a crash of another process, the cluster asks this producer whether
   * that process's transactions were committed.
   */
  producer<Tx>(
    options: ProducerOptions & { readonly store: DatabaseStore<Tx> },
  ): DatabaseProducer<Tx>
  /**
   * Creates a producer, which can send to any topic. Reuse it instead of creating one for each record,
   * because a producer batches its records and keeps them in order. Throws QUORATE_INVALID_ARGUMENT for
   * an invalid option, and QUORATE_CLOSED if the client is closed. In a locked cluster, a send rejects
   * with QUORATE_PERMISSION if the user may not produce to its topic, and sends to other topics go on.
   */
  producer(options?: ProducerOptions): Producer
  producer(options: ProducerOptions & { readonly store?: DatabaseStore<unknown> } = {}): Producer {
    this.#checkOpen()
    const { host } = this.#core.environment
    const settings = producerSettings(options)
    const transactions = isGiven(options.store)
      ? new DatabaseTransactions(this.#core, options.store, settings.compression)
      : undefined
    const core = this.#core.producer(settings)
    const now = () => host.wallMs()
    const gone = (ended: Producer) => this.#producers.delete(ended)
    const producer = new Producer(core, now, gone, transactions)
    this.#producers.add(producer)
    return producer
  }

  /**
   * Creates a sender of half messages: records that are delivered only if some other work succeeds,
   * such as an API call. Keep it open while the program runs, so that the cluster can call its `check`.
   * For work in a SQL transaction, use `producer({ store })` instead.
   */
  async halfMessages<Input, Output>(
    topic: Topic<Input, Output>,
    options: HalfMessageOptions<NoInfer<Output>>,
  ): Promise<HalfMessages<Input>> {
    this.#checkOpen()
    return new HalfMessageSender(this.#core, topic, options, this.#halfMessages).opened()
  }

  /**
   * Joins a consumer group, and calls the handler with arrays of up to `batch` messages. When the
   * handler returns, every message that it has not settled with `ack()` or `fail()` is acknowledged.
   * When it throws, those messages are retried one at a time.
   *
   * Resolves with the running consumer once the group has a start position in every partition.
   */
  consume<Value>(
    topic: Topic<never, Value>,
    options: ConsumeBatchOptions<NoInfer<Value>>,
    handler: (messages: readonly ManualMessage<NoInfer<Value>>[]) => unknown,
  ): Promise<Consumer>
  /**
   * Joins a consumer group, and calls the handler for each message. When the handler returns, the
   * message is acknowledged. When it throws, the message is retried after a pause, and becomes a dead
   * letter after its last attempt. A message can be delivered more than once, for example after a
   * crash, so make the handler idempotent or use the option `store`.
   *
   * Resolves with the running consumer once the group has a start position in every partition, and
   * calls no handler before that. Every record that is sent afterwards is delivered, even with
   * `from: 'latest'`. While the cluster is unreachable, the call waits. In a locked cluster, it rejects
   * with QUORATE_PERMISSION unless the user has grants for both the topic and the group.
   *
   * @example
   * ```ts
   * const consumer = await client.consume(orders, { group: 'billing' }, async ({ value }) => {
   *   await charge(value)
   * })
   * ```
   */
  consume<Value, Tx = undefined>(
    topic: Topic<never, Value>,
    options: ConsumeOptions<NoInfer<Value>, Tx>,
    handler: (message: Message<NoInfer<Value>>, tx: NoInfer<Tx>) => unknown,
  ): Promise<Consumer>
  async consume<Value>(
    topic: Topic<never, Value>,
    options: ConsumeOptions<Value, unknown> | ConsumeBatchOptions<Value>,
    handler: (given: never, tx: never) => unknown,
  ): Promise<Consumer> {
    this.#checkOpen(true)
    checkTopic('consume', topic)
    const settings = consumeSettings(topic.name, options, handler)
    if (options.signal?.aborted) throw options.signal.reason
    const home = { client: this.#core, lifecycles: this.#consumers }
    return new HandlerRunner(home, topic, settings, options, handler as Handler<Value>).consumer()
  }

  /**
   * Reads a topic without a group, for use in a `for await` loop. The stream yields the records of each
   * partition in order. It starts to fetch immediately, and stops when you leave the loop. The cluster
   * stores no position for it, so streams do not affect each other.
   *
   * The loop throws the first error, such as QUORATE_UNKNOWN_TOPIC, a `DecodeFailedError` or an
   * `OffsetOutOfRangeError`, and the stream then ends.
   *
   * @example
   * ```ts
   * for await (const { offset, value } of client.stream(orders, { until: 'end' })) {
   *   console.log(offset, value)
   * }
   * ```
   */
  stream<Value>(
    topic: Topic<never, Value>,
    options?: StreamOptions & { readonly group?: undefined },
  ): RecordStream<Value>
  /**
   * Joins a consumer group, and returns its messages for use in a `for await` loop. Unlike with
   * `consume`, you must call `ack()` or `fail(error)` on each message yourself.
   *
   * @example
   * ```ts
   * for await (const message of client.stream(orders, { group: 'billing' })) {
   *   await charge(message.value)
   *   await message.ack()
   * }
   * ```
   */
  stream<Value>(topic: Topic<never, Value>, options: GroupStreamOptions): MessageStream<Value>
  stream<Value>(
    topic: Topic<never, Value>,
    options: StreamOptions | GroupStreamOptions = {},
  ): RecordStream<Value> | MessageStream<Value> {
    this.#checkOpen(namesGroup(options))
    checkTopic('stream', topic)
    if (namesGroup(options)) {
      const home = { client: this.#core, lifecycles: this.#consumers }
      return new GroupStream(home, topic, groupStreamSettings(topic.name, options), options.signal)
    }
    const settings = readerSettings(topic.name, options)
    const signal = options.signal ?? undefined
    const stream = new RecordStream(this.#core, topic, settings, signal, (ended) => {
      this.#streams.delete(ended)
    })
    this.#streams.add(stream)
    return stream
  }

  /**
   * Closes the client gracefully. It closes the consumers and group streams, waits until the producers
   * have finished their sends, and then closes the connections. Streams without a group throw
   * QUORATE_CLOSED. A NATS connection that you passed to `connect` stays open. It is safe to call
   * `close` more than once.
   *
   * Aborting `signal` closes the client immediately: unsettled messages go to other members of their group,
   * and unfinished sends reject with QUORATE_CLOSED.
   */
  close(options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    try {
      const { signal } = endingSignal('client.close', options)
      const hurry = (): void => this.#hurry.abort(signal!.reason)
      if (signal?.aborted) hurry()
      else signal?.addEventListener('abort', hurry, { once: true })
      this.#closing ??= this.#close({ signal: this.#hurry.signal })
      void this.#closing.then(() => signal?.removeEventListener('abort', hurry))
      return this.#closing
    } catch (error) {
      return Promise.reject(error)
    }
  }

  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(options: { readonly signal?: AbortSignal }): Promise<void> {
    this.#state = 'draining'
    // Every consumer and producer adds a listener to this signal, so turn off Node's warning about too many listeners.
    setMaxListeners(0, this.#hurry.signal)
    const consumers = [...this.#consumers]
    if (consumers.length > 0)
      await Promise.all(consumers.map((lifecycle) => lifecycle.close(options)))
    // Close the senders of half messages before the producers, because their `work` callbacks may still use a producer.
    const halves = [...this.#halfMessages]
    if (halves.length > 0) await Promise.allSettled(halves.map((each) => each.close(options)))
    this.#state = 'closed'
    await Promise.allSettled([...this.#producers].map((producer) => producer.close(options)))
    for (const stream of [...this.#streams]) {
      stream.fail(new QuorateError('QUORATE_CLOSED', 'client'))
    }
    this.#core.close()
    if (this.#release !== undefined) await this.#release()
  }

  #checkOpen(joinsGroup = false): void {
    if (this.#state === 'open' || (this.#state === 'draining' && !joinsGroup)) return
    throw new QuorateError('QUORATE_CLOSED', 'client')
  }
}
