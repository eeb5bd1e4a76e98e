// Wraps the real client for a test or a simulated process, with its consumers, messages, transactions and half
// messages. Their promises are registered with waits.ts, and every send is recorded in the history. `Client`,
// `Admin`, `Producer` and `RecordStream` are wrapped in proxies, so their new methods are tracked
// automatically. Consumers, group streams and half messages are wrapped method by method.
//
// Transactions and half messages return no offsets, so their records cannot be looked up by position. They are
// only checked to be stored at most once, and not at all if their `transaction` or `runOnce` call certainly
// failed.
import {
  Admin,
  type AlterTopicOptions,
  Client,
  type Consumer,
  type DelayedSendResult,
  type HalfMessageOptions,
  type HalfMessages,
  type ManualMessage,
  type Message,
  type MessageStream,
  Producer,
  RecordStream,
  type SendOptions,
  type SendResult,
  type StreamOptions,
  type Topic,
  type TopicSummary,
  type TransactionalSend,
} from '@quorate/client'
import { isCallback } from './invalid.ts'
import type { ObservedHistory } from './observed-history.ts'
import { unwatched } from './real-io.io.ts'
import { contentOf } from './stored-records.ts'

export interface ClientWatch {
  track<Result>(what: string, promise: Promise<Result>): Promise<Result>
  /** Reports a topic that a client has created, with its id. */
  topic(topic: TopicSummary): void
  readonly history: ObservedHistory
  /**
   * Called when a group has handled a message, before the acknowledgement is sent. A fault may kill the
   * process during this call.
   */
  finished(key: string): void
  /** False once the process that holds the client has been killed. */
  isAlive(): boolean
}

/** The arguments of `producer.send`, for a topic with any type of value. */
type SendCall = [topic: Topic<unknown>, value: unknown, options?: SendOptions]
type Read = ReturnType<RecordStream<unknown>['next']>

const parts = [Client, Admin, Producer, RecordStream] as const

/**
 * Returns a proxy of the client that reports its calls to `watch`. `name` identifies the client in messages
 * about what a test or process is waiting for.
 */
export function trackedClient(client: Client, name: string, watch: ClientWatch): Client {
  const proxies = new WeakMap<object, object>()
  const { history } = watch
  const names = new Map<object, string>()
  /** Streams that filter by `key`. Each read gets a new reader name, so skipped offsets are not reported as gaps. */
  const ofOneKey = new WeakSet<object>()
  const nameOf = (part: object): string => {
    const known = names.get(part) ?? history.newName(name)
    names.set(part, known)
    return known
  }

  /** Notes in the history that a call created a topic, cancelled a delayed record or read a record. */
  const observe = (part: object, key: PropertyKey, given: unknown[], result: unknown): void => {
    if (result instanceof RecordStream) {
      if ((given[1] as StreamOptions | undefined)?.key !== undefined) ofOneKey.add(result)
    } else if (part instanceof Admin && (key === 'createTopic' || key === 'declareTopic')) {
      ;(result as Promise<TopicSummary>).then(watch.topic, () => {})
    } else if (part instanceof Producer && key === 'cancel') {
      const note = (isInTime: boolean) => isInTime && history.delayed.cancelled(String(given[0]))
      ;(result as Promise<boolean>).then(note, () => {})
    } else if (part instanceof RecordStream && key === 'next') {
      const reader = () => (ofOneKey.has(part) ? history.newName(name) : nameOf(part))
      noteRead(history, reader, result as Read)
    }
  }

  const tracked = <Part extends object>(part: Part, path: string): Part => {
    const known = proxies.get(part) as Part | undefined
    if (known !== undefined) return known
    const proxy: Part = new Proxy(part, {
      get: (target, key) => {
        // The real object is the receiver, because private fields cannot be reached through the proxy.
        const value: unknown = Reflect.get(target, key, target)
        const call = `${path}.${String(key)}`
        if (typeof value !== 'function') return wrapped(value, call)
        return (...given: unknown[]): unknown => {
          if (target instanceof Producer && key === 'send') {
            const noted = history.send(nameOf(target), nameOfTopic(given[0]))
            return wrapped(observedSend(target, given as SendCall, history, noted), call)
          }
          const observed = target instanceof Producer && observedCall(target, key, given, history)
          if (observed) return wrapped(observed, call)
          if (target instanceof Admin) noteChange(history, key, given)
          if (target instanceof Client && key === 'consume') {
            return trackedConsume(target, given, call, watch)
          }
          if (key === 'halfMessages') return trackedHalfMessages(client, given, call, watch)
          const result: unknown = value.apply(target, given)
          if (key === 'stream' && !(result instanceof RecordStream)) {
            return trackedMessages(result as MessageStream<unknown>, given[1], call, watch)
          }
          observe(target, key, given, result)
          return wrapped(result, call)
        }
      },
    })
    proxies.set(part, proxy)
    return proxy
  }

  const wrapped = (value: unknown, path: string): unknown => {
    if (value instanceof Promise) return watch.track(path, value)
    const part = parts.find((each) => value instanceof each)
    return part === undefined ? value : tracked(value as object, path)
  }

  return tracked(client, name)
}

function noteRead(history: ObservedHistory, reader: () => string, read: Read): void {
  read.then(
    ({ value }) => {
      if (value === undefined) return
      const { topic, partition, offset, key, timestamp } = value
      history.read(reader(), { topic, partition, offset }, `${key} ${timestamp.getTime()}`)
    },
    () => {},
  )
}

function noteChange(history: ObservedHistory, key: PropertyKey, [topic, options]: unknown[]): void {
  if (key === 'deleteTopic') history.topicDeleted(nameOfTopic(topic))
  if (key === 'alterTopic')
    history.topicAltered(nameOfTopic(topic), options as AlterTopicOptions | undefined)
}

/** Sends a record, and adds its encoded value and its outcome to the history. */
function observedSend(
  producer: Producer,
  [topic, value, options]: SendCall,
  history: ObservedHistory,
  noted: ReturnType<ObservedHistory['send']>,
): Promise<SendResult> {
  const shown = withCodec(topic, (bytes) => {
    noted.content = contentOf(bytes)
  })
  const result = producer.send(shown, value, options)
  result.then(
    (stored: SendResult | DelayedSendResult) => {
      history.answered(noted, 'acknowledged')
      if ('id' in stored) history.delayed.held(noted, stored)
      else if (stored.duplicate) history.repeated(noted, stored.partition, stored.offset)
      else history.acked(noted, stored.partition, stored.offset)
    },
    (error: unknown) => history.refused(noted, error),
  )
  return result
}

/** Calls a method that stores records without returning their offsets. Returns undefined for any other method. */
function observedCall(
  producer: Producer,
  key: PropertyKey,
  given: readonly unknown[],
  history: ObservedHistory,
): Promise<unknown> | undefined {
  if (key === 'schedule') return observedSchedule(producer, given, history)
  if (key !== 'transaction' && key !== 'runOnce') return undefined
  return observedTransaction(producer, key, given, history)
}

/** Sets a schedule, and tells the history that its value may be stored any number of times. */
function observedSchedule(
  producer: Producer,
  [topic, ...rest]: readonly unknown[],
  history: ObservedHistory,
): Promise<unknown> {
  const shown = withCodec(topic as Topic<unknown>, (bytes) => {
    const noted = history.send('schedule', nameOfTopic(topic))
    Object.assign(noted, { content: contentOf(bytes), outcome: 'scheduled' })
  })
  return Reflect.apply(producer.schedule, producer, [shown, ...rest])
}

type Track = <Result>(what: string, promise: Promise<Result>) => Promise<Result>

type Finish = (message: Message<unknown>) => void

/**
 * Returns a function that reports a handled message to `finished`, with the group named in `options`. The
 * function does nothing once the process has been killed.
 */
function finishOf(options: unknown, { finished, isAlive }: ClientWatch): Finish {
  const group = (options as { readonly group?: string } | undefined)?.group
  return ({ id }) => {
    if (isAlive()) finished(`${id} of group ${group}`)
  }
}

/**
 * Calls `returned` when a handler has succeeded, before the client sees the result. If `result` is a promise,
 * it is returned without chaining another one, so that its timing does not change.
 */
function afterReturn(result: unknown, returned: () => void): unknown {
  if (typeof (result as PromiseLike<unknown> | undefined)?.then !== 'function') {
    returned()
    return result
  }
  const promise = Promise.resolve(result)
  promise.then(returned, () => {})
  return promise
}

function trackedConsume(
  client: Client,
  [topic, options, handler]: readonly unknown[],
  call: string,
  watch: ClientWatch,
): Promise<Consumer> {
  const { track, history } = watch
  const finish = finishOf(options, watch)
  const shown = (given: unknown): unknown => {
    for (const message of [given].flat()) observeSends(message as Message<unknown>, history)
    return Array.isArray(given)
      ? given.map((message) => trackedMessage(message, track, finish))
      : given
  }
  const bound = isCallback(handler)
    ? (given: unknown, ...rest: unknown[]) => {
        // Never run the handler of a killed process, although its client may still hold prefetched messages.
        if (!watch.isAlive()) return new Promise(() => {})
        const messages = [given].flat() as Message<unknown>[]
        return afterReturn(handler(shown(given), ...rest), () => messages.forEach(finish))
      }
    : handler
  const joining: Promise<Consumer> = Reflect.apply(client.consume, client, [
    unwatchedTopic(topic),
    unwatchedOptions(options),
    bound,
  ])
  return track(
    call,
    joining.then((consumer) => trackedConsumer(consumer, call, track)),
  )
}

function trackedConsumer(consumer: Consumer, call: string, track: Track): Consumer {
  let closed: Promise<void> | undefined
  return {
    ...consumer,
    // Track `closed` only once user code reads it, because virtual time keeps advancing while a tracked
    // promise is pending.
    get closed() {
      closed ??= track(`${call}.closed`, consumer.closed)
      return closed
    },
    close: (options) => track(`${call}.close`, consumer.close(options)),
    [Symbol.asyncDispose]: () => track(`${call}.close`, consumer.close()),
  }
}

function trackedMessages<Value>(
  stream: MessageStream<Value>,
  options: unknown,
  call: string,
  watch: ClientWatch,
): MessageStream<Value> {
  const { track, history } = watch
  const finish = finishOf(options, watch)
  const tracked: MessageStream<Value> = {
    next: async () => {
      const result = await track(`${call}.next`, stream.next())
      if (!result.done) observeSends(result.value, history)
      return result.done
        ? result
        : { done: false, value: trackedMessage(result.value, track, finish) }
    },
    return: () => track(`${call}.return`, stream.return!()),
    ready: () => track(`${call}.ready`, stream.ready()),
    close: (options) => track(`${call}.close`, stream.close(options)),
    [Symbol.asyncDispose]: async () => {
      await tracked.return!()
    },
    [Symbol.asyncIterator]: () => tracked,
  }
  return tracked
}

function trackedMessage<Value>(
  message: ManualMessage<Value>,
  track: Track,
  finish: Finish,
): ManualMessage<Value> {
  const { id, ack, fail } = message
  const known = new Map<Promise<void>, Promise<void>>()
  const tracked = (what: string, promise: Promise<void>): Promise<void> => {
    const waited = known.get(promise) ?? track(`${what} of ${id}`, promise)
    known.set(promise, waited)
    // Like the original promise of `ack` or `fail`, this one must not cause an unhandled rejection if it is ignored.
    waited.catch(() => {})
    return waited
  }
  return Object.defineProperties(message, {
    ack: {
      value: () => {
        finish(message)
        return tracked('ack', ack())
      },
    },
    fail: { value: (error: unknown) => tracked('fail', fail(error)) },
  })
}

type Noted = ReturnType<ObservedHistory['send']>

function observedTransaction(
  producer: Producer,
  method: 'transaction' | 'runOnce',
  given: readonly unknown[],
  history: ObservedHistory,
): Promise<unknown> {
  const position = method === 'runOnce' ? 1 : 0
  const collect = given[position]
  const sends: Noted[] = []
  const shown = isCallback(collect)
    ? (send: TransactionalSend, ...more: unknown[]) =>
        collect(noting(send, history, sends), ...more)
    : collect
  const result: Promise<unknown> = Reflect.apply(
    producer[method],
    producer,
    Object.assign([...given], { [position]: shown }),
  )
  result.catch((error: unknown) => {
    for (const send of sends) history.refused(send, error)
  })
  return result
}

function observeSends(message: Message<unknown>, history: ObservedHistory): void {
  Object.defineProperty(message, 'send', { value: noting(message.send, history, []) })
}

function noting(
  send: TransactionalSend,
  history: ObservedHistory,
  sends: Noted[],
): TransactionalSend {
  return (topic, value, options) => {
    const shown = withCodec(topic as Topic<unknown>, (bytes) => {
      const noted = history.send('transaction', nameOfTopic(topic))
      noted.content = contentOf(bytes)
      sends.push(noted)
    })
    send(shown, value, options)
  }
}

function trackedHalfMessages(
  client: Client,
  given: readonly unknown[],
  call: string,
  { track, history }: ClientWatch,
): Promise<HalfMessages<unknown>> {
  const [topic, options] = given as [Topic<unknown>, HalfMessageOptions<unknown>]
  const shown = withCodec(topic, (bytes) => {
    history.send('half message', nameOfTopic(topic)).content = contentOf(bytes)
  })
  const tracked = (halves: HalfMessages<unknown>): HalfMessages<unknown> => ({
    send: (value, work, settings) => track(`${call}.send`, halves.send(value, work, settings)),
    close: (settings) => track(`${call}.close`, halves.close(settings)),
    [Symbol.asyncDispose]: () => track(`${call}.close`, halves.close()),
  })
  return track(call, client.halfMessages(shown, options).then(tracked))
}

/** Returns the name of a topic argument, or an empty string. Invalid arguments are left for the client to refuse. */
function nameOfTopic(given: unknown): string {
  return typeof given === 'string' ? given : ((given as { name?: string } | null)?.name ?? '')
}

/** Returns the topic with a codec that also passes each encoded value to `show`. */
function withCodec(topic: Topic<unknown>, show: (bytes: Uint8Array) => void): Topic<unknown> {
  const codec = (topic as Topic<unknown> | undefined)?.codec
  if (codec === undefined) return topic
  const showing: typeof codec = {
    encode: (value) => {
      const bytes = codec.encode(value)
      show(bytes)
      return bytes
    },
    decode: (bytes) => codec.decode(bytes),
  }
  // Inherit from the original codec, so that the client's `isJsonCodec` still recognises a wrapped JSON codec.
  Object.setPrototypeOf(showing, Object(codec))
  return Object.create(topic, { codec: { value: showing } }) as Topic<unknown>
}

/**
 * Returns the topic with its codec and schema exempt from the checks of real-io.io.ts. Only the handler and
 * the store must avoid real clocks and IO: a schema may, for example, fill in the current time. An argument
 * that is not a topic is returned unchanged.
 */
function unwatchedTopic(given: unknown): unknown {
  const { codec, schema } = Object(given) as Partial<Topic<unknown>>
  if (typeof codec?.decode !== 'function') return given
  const standard = schema?.['~standard']
  return overriding(given, {
    codec: {
      encode: codec.encode,
      decode: (bytes: Uint8Array) => unwatched(() => codec.decode(bytes)),
    },
    schema: standard && {
      '~standard': { validate: (value: unknown) => unwatched(() => standard.validate(value)) },
    },
  })
}

/**
 * Returns the options of `consume` with `onError` and `idempotencyKey` exempt from the checks of
 * real-io.io.ts, so that `onError` can write to a log file, for example.
 */
function unwatchedOptions(options: unknown): unknown {
  const exempt = ['onError', 'idempotencyKey'].flatMap((name) => {
    const callback: unknown = Object(options)[name]
    if (!isCallback(callback)) return []
    return [[name, (...given: unknown[]) => unwatched(() => callback(...given))]]
  })
  return exempt.length === 0 ? options : overriding(options, Object.fromEntries(exempt))
}

/**
 * Returns a view of an object in which some properties are replaced. All other reads go to the
 * object itself, because its getters may use private fields, which a copy does not have.
 */
function overriding(object: unknown, values: Readonly<Record<string, unknown>>): unknown {
  const properties: PropertyDescriptorMap = Object.getOwnPropertyDescriptors(object)
  for (const [name, value] of Object.entries(values)) properties[name] = { value, enumerable: true }
  return new Proxy(Object.create(Object.getPrototypeOf(object), properties), {
    get: (_copy, name) => Reflect.get(Object.hasOwn(values, name) ? values : Object(object), name),
  })
}
