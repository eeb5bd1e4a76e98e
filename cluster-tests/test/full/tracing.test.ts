// Tracing with the real OpenTelemetry SDK, on a simulated cluster.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { DatabaseSync } from 'node:sqlite'
import * as openTelemetry from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import {
  CompositePropagator,
  W3CBaggagePropagator,
  W3CTraceContextPropagator,
} from '@opentelemetry/core'
import { type ReadableSpan, TracerProvider } from '@opentelemetry/sdk-trace'
import {
  type Client,
  type ConnectOptions,
  memoryStore,
  sqliteStore,
  TerminalError,
  type Topic,
  topic,
} from '@quorate/client'
import { type TestCluster, testCluster } from 'quorate/testing'
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest'

const { context, propagation, trace, SpanKind, SpanStatusCode, ROOT_CONTEXT } = openTelemetry
const quiet = { retry: { backoff: 0 }, onError: () => {} }
const never = () => new Promise<never>(() => {})

let cluster: TestCluster
let client: Client
let untraced: Client
let topicCount = 0
let ended: ReadableSpan[] = []
let openSpans = 0
const processor = {
  onStart: (): void => {
    openSpans += 1
  },
  onEnd: (span: ReadableSpan): void => {
    openSpans -= 1
    ended.push(span)
    // Exporters use real timers, which must not fail a simulated process.
    clearTimeout(setTimeout(() => {}))
  },
  forceFlush: async () => {},
  shutdown: async () => {},
}

beforeAll(async () => {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  const propagators = [new W3CTraceContextPropagator(), new W3CBaggagePropagator()]
  propagation.setGlobalPropagator(new CompositePropagator({ propagators }))
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [processor] }))
  cluster = await testCluster({ nodes: 1, seed: 1 })
  client = await cluster.connect({ openTelemetry })
  untraced = await cluster.connect()
})

afterEach(() => {
  const left = openSpans
  ended = []
  openSpans = 0
  expect(left, 'spans that have not ended').toBe(0)
})

afterAll(async () => {
  for (const part of [context, propagation, trace]) part.disable()
  await cluster.close()
})

async function newTopic(): Promise<Topic<string>> {
  topicCount += 1
  const created = topic(`topic${topicCount}`, { codec: 'text' })
  await client.admin.createTopic(created, { partitions: 1 })
  return created
}

const spans = (operation: string, { name }: { readonly name: string }) =>
  ended.filter((span) => span.name === `${operation} ${name}`)
const errorsOf = (some: ReadableSpan[]) => some.map(({ attributes }) => attributes['error.type'])
const idOf = (span: ReadableSpan | undefined) => span!.spanContext().spanId
const parentOf = (span: ReadableSpan | undefined) => span!.parentSpanContext?.spanId
const headerOf = (span: ReadableSpan | undefined) =>
  `00-${span!.spanContext().traceId}-${idOf(span)}-01`

async function headersIn<Value>(source: Topic<never, Value>) {
  const all = []
  for await (const { headers } of untraced.stream(source, { until: 'end' })) all.push(headers)
  return all
}

async function inSpan<Result>(name: string, run: () => Promise<Result>): Promise<Result> {
  return trace.getTracer('test').startActiveSpan(name, (span) => run().finally(() => span.end()))
}

test('one trace leads from an HTTP request through a retry to the second consumer', async () => {
  const [orders, mails] = [await newTopic(), await newTopic()]
  const producer = client.producer()
  const server = createServer((request, response) => {
    const caller = propagation.extract(ROOT_CONTEXT, request.headers)
    void context
      .with(caller, () => inSpan('POST', () => producer.send(orders, 'secret', { key: 'secret' })))
      .finally(() => response.end())
  }).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close().closeAllConnections())
  await once(server, 'listening')
  await client.consume(orders, { group: 'billing', ...quiet }, ({ attempt, value, send }) => {
    if (attempt === 1) throw new RangeError(value)
    send(mails, value)
  })
  const tenants: unknown[] = []
  await client.consume(mails, { group: 'mail' }, async () => {
    await inSpan('SMTP', () => cluster.advance(5))
    tenants.push(propagation.getActiveBaggage()?.getEntry('tenant')?.value)
  })
  const traceId = '4bf92f3577b34da6a3ce929d0e0e4736'
  await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {
    method: 'POST',
    headers: { traceparent: `00-${traceId}-00f067aa0ba902b7-01`, baggage: 'tenant=ada' },
  })
  await cluster.until(() => ended.length === 7)

  const tree = (parent: string | undefined, depth = 0): string[] =>
    ended
      .filter((span) => parentOf(span) === parent)
      .flatMap((span) => [' '.repeat(depth) + span.name, ...tree(idOf(span), depth + 1)])
  expect(tree('00f067aa0ba902b7')).toEqual([
    'POST',
    ` send ${orders.name}`,
    `  process ${orders.name}`,
    `  process ${orders.name}`,
    `   send ${mails.name}`,
    `    process ${mails.name}`,
    '     SMTP',
  ])
  expect(new Set(ended.map((span) => span.spanContext().traceId))).toEqual(new Set([traceId]))
  expect(tenants).toEqual(['ada'])
  const [sent] = spans('send', orders)
  const [failed, retried] = spans('process', orders)
  const place = {
    'messaging.system': 'quorate',
    'messaging.destination.name': orders.name,
    'messaging.destination.partition.id': '0',
    'messaging.message.id': `${orders.name}/0/0`,
  }
  expect([sent!.kind, failed!.kind]).toEqual([SpanKind.PRODUCER, SpanKind.CONSUMER])
  expect(sent!.attributes).toEqual({
    ...place,
    'messaging.operation.name': 'send',
    'messaging.operation.type': 'send',
  })
  expect(failed!.attributes).toEqual({
    ...place,
    'messaging.operation.name': 'process',
    'messaging.operation.type': 'process',
    'messaging.consumer.group.name': 'billing',
    'messaging.quorate.attempt': 1,
    'error.type': 'RangeError',
  })
  expect([failed!.status, failed!.events]).toEqual([{ code: SpanStatusCode.ERROR }, []])
  expect(retried!.status.code).toBe(SpanStatusCode.UNSET)
  expect(retried!.links.map((link) => link.context.spanId)).toEqual([idOf(sent)])
})

test('a client without the option creates no spans and no headers', async () => {
  const jobs = await newTopic()
  const producer = untraced.producer()
  await inSpan('request', async () => {
    await producer.send(jobs, 'a')
    await producer.transaction((send) => send(jobs, 'b'))
  })
  const handler = vi.fn()
  await untraced.consume(jobs, { group: 'g' }, handler)
  await cluster.until(() => handler.mock.calls.length === 2)
  expect(ended.map(({ name }) => name)).toEqual(['request'])
  expect(await headersIn(jobs)).toEqual([{}, {}])
})

test('the span of a send ends with its acknowledgement or its failure', async () => {
  const jobs = await newTopic()
  const producer = client.producer()
  const sending = producer.send(jobs, 'a', { delay: '1s' })
  await Promise.resolve()
  expect([openSpans, ended]).toEqual([1, []])
  await sending
  expect(openSpans).toBe(0)
  await expect(producer.send(jobs, 'b', { partition: 7 })).rejects.toThrow('no partition 7')
  await expect(producer.send(jobs, 'c', { ttl: 0 })).rejects.toThrow('ttl is 0')
  const abort = new AbortController()
  const aborted = producer.send(jobs, 'd', { signal: abort.signal })
  abort.abort()
  await expect(aborted).rejects.toThrow('aborted')
  const invalid = 'QUORATE_INVALID_ARGUMENT'
  expect(errorsOf(ended)).toEqual([undefined, invalid, invalid, 'AbortError'])
  await cluster.advance('2s')
  expect(await headersIn(jobs)).toEqual([{ traceparent: headerOf(ended[0]) }])
})

test('trace headers make no difference to idempotency keys', async () => {
  const jobs = await newTopic()
  const options = { idempotencyKey: 'once' }
  await client.producer().send(jobs, 'a', options)
  for (const each of [client, untraced]) {
    expect(await each.producer().send(jobs, 'a', options)).toMatchObject({ duplicate: true })
  }
  await expect(client.producer().send(jobs, 'b', options)).rejects.toMatchObject({
    code: 'QUORATE_IDEMPOTENCY_MISMATCH',
  })
  expect(ended[1]!.attributes['messaging.quorate.duplicate']).toBe(true)
  expect(await headersIn(jobs)).toEqual([{ traceparent: headerOf(ended[0]) }])
})

test('the context replaces inherited headers, unless the record would become too large', async () => {
  const jobs = await newTopic()
  const producer = client.producer()
  const headers = Object.freeze({ Traceparent: 'old', tracestate: 'old=1', region: 'eu' })
  await producer.send(jobs, 'a', { headers })
  const large = 'x'.repeat(960 * 1024 - 100)
  await producer.send(jobs, large)
  await producer.transaction((send) => send(jobs, large))
  expect(await headersIn(jobs)).toEqual([{ region: 'eu', traceparent: headerOf(ended[0]) }, {}, {}])
  expect(errorsOf(ended)).toEqual([undefined, undefined, undefined])
})

test.each<[string, (to: Topic<string>, value: string) => Promise<unknown>]>([
  ['alone', (to, value) => client.producer().send(to, value)],
  ['in a transaction', (to, value) => client.producer().transaction((send) => send(to, value))],
])(
  'a large record that is sent %s gets the context if its topic leaves room',
  async (_name, send) => {
    const jobs = await newTopic()
    const maxMessageBytes = 1_200_000
    await client.admin.alterTopic(jobs, { maxMessageBytes })
    // The client learns the limit at the first send, and knows it at the others.
    for (const length of [1_100_000, 1_100_000, maxMessageBytes - 100])
      await send(jobs, 'x'.repeat(length))
    const contexts = ended.slice(0, 2).map((span) => ({ traceparent: headerOf(span) }))
    expect(await headersIn(jobs)).toEqual([...contexts, {}])
  },
)

test.each([
  ['without a store', () => client.producer()],
  ['with a store', () => client.producer({ store: sqliteStore(new DatabaseSync(':memory:')) })],
])('the sends of a transaction %s end with its outcome', async (_name, create) => {
  const jobs = await newTopic()
  await using producer = create()
  await producer.transaction(async (send) => {
    send(jobs, 'a')
    await cluster.advance(5)
    send(jobs, 'b')
    expect([openSpans, ended]).toEqual([2, []])
  })
  class OutOfStock extends Error {}
  const failing = producer.transaction((send) => {
    send(jobs, 'c')
    throw new OutOfStock()
  })
  await expect(failing).rejects.toThrow(OutOfStock)
  await expect(producer.transaction((send) => send(jobs, 'd', { ttl: 0 }))).rejects.toThrow('ttl')
  expect(errorsOf(ended)).toEqual([undefined, undefined, 'OutOfStock', 'QUORATE_INVALID_ARGUMENT'])
  const contexts = ended.slice(0, 2).map((span) => ({ traceparent: headerOf(span) }))
  expect(await headersIn(jobs)).toEqual(contexts)
})

test('a repeated runOnce sends nothing, and so has no span', async () => {
  const jobs = await newTopic()
  await using producer = client.producer({ store: sqliteStore(new DatabaseSync(':memory:')) })
  const call = { operation: 'order', caller: 'ada', key: 'k', input: 1 }
  const order = () => inSpan('request', () => producer.runOnce(call, (send) => send(jobs, 'a')))
  await order()
  await order()
  expect(ended.map(({ name }) => name)).toEqual([`send ${jobs.name}`, 'request', 'request'])
  expect(parentOf(ended[0])).toBe(idOf(ended[1]))
  expect(await headersIn(jobs)).toEqual([{ traceparent: headerOf(ended[0]) }])
})

test('a timer carries its context, and a schedule none, not even an inherited one', async () => {
  const jobs = await newTopic()
  const producer = client.producer()
  await producer.transaction((send) => send(jobs, 'a', { delay: 0, timer: 'once' }))
  const traceparent = headerOf(ended[0])
  const options = { timer: 'poll', every: '1s', headers: { traceparent, region: 'eu' } } as const
  await cluster.until(async () => (await headersIn(jobs)).length === 1)
  await inSpan('start', () => producer.schedule(jobs, 'b', options))
  await cluster.advance(1100)
  await producer.cancel(jobs, { timer: 'poll' })
  expect(ended.map(({ name }) => name)).toEqual([`send ${jobs.name}`, 'start'])
  expect((await headersIn(jobs)).slice(0, 2)).toEqual([{ traceparent }, { region: 'eu' }])
})

test('the span of a half message ends with its decision', async () => {
  const jobs = await newTopic()
  await using half = await client.halfMessages(jobs, { producerGroup: 'p', check: () => 'unknown' })
  await half.send('a', () => expect(openSpans).toBe(1))
  await expect(half.send('b', () => Promise.reject(new TerminalError('no')))).rejects.toThrow('no')
  expect(errorsOf(ended)).toEqual([undefined, 'TerminalError'])
  expect(await headersIn(jobs)).toEqual([{ traceparent: headerOf(ended[0]) }])
})

test.each([
  ['without a store', () => ({})],
  ['with a store', () => ({ store: memoryStore() })],
])("a handler's sends %s end with its attempt's outcome", async (_name, options) => {
  const [jobs, results] = [await newTopic(), await newTopic()]
  await untraced.producer().send(jobs, 'a')
  const settings = { group: 'g', timeout: '1s', ...quiet, ...options() } as const
  await client.consume(jobs, settings, async ({ attempt, send, signal }) => {
    send(results, 'b', { partition: attempt === 1 ? 7 : 0 })
    if (attempt === 2) throw undefined
    if (attempt !== 3) return
    await once(signal, 'abort')
    // The span of an attempt that has timed out does not wait for the handler.
    await cluster.until(() => spans('process', jobs).length === 3)
    send(results, 'too late')
  })
  await cluster.until(() => spans('send', results).length === 5)
  const timeout = 'QUORATE_HANDLER_TIMEOUT'
  const sends = spans('send', results)
  expect(errorsOf(sends)).toEqual([
    'QUORATE_INVALID_ARGUMENT',
    '_OTHER',
    timeout,
    timeout,
    undefined,
  ])
  expect(errorsOf(spans('process', jobs)).slice(1)).toEqual(['_OTHER', timeout, undefined])
  expect(await headersIn(results)).toEqual([{ traceparent: headerOf(sends[4]) }])
})

test('a batch has one span, which links to each producer span and has no parent', async () => {
  const jobs = await newTopic()
  await client.producer().transaction((send) => {
    for (const key of ['a', 'b', 'c']) send(jobs, key, { key })
  })
  await inSpan('start', () =>
    client.consume(jobs, { group: 'g', batch: 3, ...quiet }, (messages) => {
      void messages[1]?.fail(new TerminalError('bad'))
    }),
  )
  await cluster.until(() => spans('process', jobs).length === 1)
  const [batch] = spans('process', jobs)
  expect(parentOf(batch)).toBeUndefined()
  expect(batch!.links.map((link) => link.context.spanId)).toEqual(spans('send', jobs).map(idOf))
  expect(batch!.attributes).toMatchObject({
    'messaging.batch.message_count': 3,
    'error.type': 'TerminalError',
  })
})

test('a loop gets no consumer span, but its sends are traced', async () => {
  const [jobs, results] = [await newTopic(), await newTopic()]
  await untraced.producer().send(jobs, 'a')
  for await (const message of client.stream(jobs, { group: 'g', retry: { backoff: 0 } })) {
    message.send(results, 'b')
    await (message.attempt === 1 ? message.fail(new TypeError()) : message.ack())
    if (message.attempt === 2) break
  }
  expect(ended).toEqual(spans('send', results))
  expect(errorsOf(ended)).toEqual(['TypeError', undefined])
})

test('a message without a valid context starts a trace, in the context of consume', async () => {
  const jobs = await newTopic()
  const producer = untraced.producer()
  const foreign = '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01'
  await producer.send(jobs, '1', { headers: { traceparent: new Uint8Array([255, 0]) } })
  await producer.send(jobs, '2', { headers: { Traceparent: foreign } })
  await producer.send(jobs, 'not JSON')
  const key = openTelemetry.createContextKey('service')
  const seen: unknown[] = []
  const options = { group: 'g', concurrency: 1, ...quiet, retry: { attempts: 1 } }
  // Like a query builder, this result does its work each time that `then` is called.
  const lazy = {
    // biome-ignore lint/suspicious/noThenProperty: the result is meant to be a thenable.
    then: (done: (count: number) => void) => done(seen.push(context.active().getValue(key))),
  }
  await context.with(ROOT_CONTEXT.setValue(key, 'billing'), () =>
    inSpan('start', () => client.consume(topic(jobs.name), options, () => lazy)),
  )
  await cluster.until(() => spans('process', jobs).length === 3)
  expect(seen).toEqual(['billing', 'billing'])
  expect(spans('process', jobs).map(parentOf)).toEqual([undefined, '00f067aa0ba902b7', undefined])
  expect(errorsOf(spans('process', jobs))).toEqual([undefined, undefined, 'QUORATE_DECODE_FAILED'])
})

const tenantNow = () => propagation.getActiveBaggage()?.getEntry('tenant')?.value
const asTenant = <Result>(value: string, run: () => Promise<Result>) =>
  context.with(
    propagation.setBaggage(ROOT_CONTEXT, propagation.createBaggage({ tenant: { value } })),
    () => inSpan('start', run),
  )

test.each([
  ['without a store', () => ({})],
  ['with a store', () => ({ store: sqliteStore(new DatabaseSync(':memory:')) })],
])('a handler %s has the baggage and the span of its own message only', async (_name, options) => {
  const [jobs, results] = [await newTopic(), await newTopic()]
  const producer = untraced.producer()
  await producer.send(jobs, 'a', { headers: { baggage: 'tenant=second' } })
  await producer.send(jobs, 'b')
  const tenants: unknown[] = []
  const settings = { group: 'g', orderBy: 'partition', ...options() } as const
  await asTenant('first', () =>
    client.consume(jobs, settings, ({ value, send }) => {
      tenants.push(tenantNow())
      send(results, value)
    }),
  )
  await cluster.until(() => spans('send', results).length === 2)
  expect(tenants).toEqual(['second', undefined])
  expect((await headersIn(results)).map(({ baggage }) => baggage)).toEqual([
    'tenant=second',
    undefined,
  ])
  expect(spans('send', results).map(parentOf)).toEqual(spans('process', jobs).map(idOf))
})

test('a batch handler, onError and check have neither the baggage nor the span of the call that registered them', async () => {
  const jobs = await newTopic()
  await untraced.producer().send(jobs, 'a')
  const seen: Record<string, unknown> = {}
  const note = (name: string) => {
    seen[name] = [tenantNow(), (trace.getActiveSpan() as ReadableSpan | undefined)?.name]
  }
  const onError = () => note('onError')
  const check = () => {
    note('check')
    return 'rollback' as const
  }
  await using halves = await asTenant('first', async () => {
    await client.consume(jobs, { group: 'g', batch: 2, onError }, () => {
      note('batch')
      throw new TerminalError('bad')
    })
    return client.halfMessages(jobs, { producerGroup: 'tenants', check })
  })
  await halves.send('b', () => Promise.reject(new Error('unsure'))).catch(() => {})
  await cluster.until(() => 'check' in seen && 'onError' in seen)
  const nothing = [undefined, undefined]
  expect(seen).toEqual({
    batch: [undefined, `process ${jobs.name}`],
    onError: nothing,
    check: nothing,
  })
})

test("a value of another propagator does not reach a handler's records from the call of consume", async () => {
  const [jobs, results] = [await newTopic(), await newTopic()]
  const key = openTelemetry.createContextKey('region')
  const inject = vi.spyOn(propagation, 'inject').mockImplementation((from, carrier) => {
    if (from.getValue(key)) Object.assign(carrier as object, { region: from.getValue(key) })
  })
  onTestFinished(() => inject.mockRestore())
  await context.with(ROOT_CONTEXT.setValue(key, 'eu'), () =>
    client.consume(jobs, { group: 'g' }, ({ value, send }) => send(results, value)),
  )
  await untraced.producer().send(jobs, 'a')
  await cluster.until(() => spans('send', results).length === 1)
  expect(await headersIn(results)).toEqual([{}])
})

test('a simulated process can trace, although its exporter uses real timers', async () => {
  const jobs = await newTopic()
  cluster.process('worker', async ({ connect }) => {
    const own = await connect({ openTelemetry })
    await own.producer().send(jobs, 'a')
    await own.consume(jobs, { group: 'g' }, () => {})
    await never()
  })
  await cluster.until(() => ended.length === 2)
  expect(parentOf(ended[1])).toBe(idOf(ended[0]))
})

const warningsOf = (name: string) =>
  cluster.timeline.map(({ text }) => text).filter((text) => text.startsWith(`${name} warns`))

test.each([
  ['getTracer', trace],
  ['setSpan', trace],
  ['active', context],
  ['with', context],
  ['inject', propagation],
  ['extract', propagation],
  ['onStart', processor],
  ['onEnd', processor],
])('an error in %s fails no message, and is reported once', async (name, owner) => {
  const [jobs, results] = [await newTopic(), await newTopic()]
  await using own = await cluster.connect({ name, openTelemetry })
  const broken = vi.spyOn(owner as unknown as Record<string, () => void>, name)
  broken.mockImplementation(() => {
    throw new Error('the tracer is broken')
  })
  const attempts: number[] = []
  try {
    await own.producer().send(jobs, 'a')
    await own.consume(jobs, { group: 'g' }, ({ attempt, send }) => {
      attempts.push(attempt)
      send(results, 'b')
    })
    await cluster.until(async () => (await headersIn(results)).length === 1)
    await own.close()
  } finally {
    broken.mockRestore()
    // A span is lost if the error interrupts its start or its end.
    openSpans = 0
  }
  expect(attempts).toEqual([1])
  expect(warningsOf(name)).toEqual([expect.stringContaining('the tracer is broken')])
})

test('an option whose name only resembles openTelemetry is not refused', async () => {
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  await cluster.connect({ opentelemetry: true } as never)
  expect(warning.mock.calls[0]![0]).toContain("no option 'opentelemetry' and ignores it")
})

test('another value for the option turns tracing off, with a warning that says what to pass', async () => {
  const wrong = trace.getTracer('test') as unknown as ConnectOptions['openTelemetry']
  const own = await cluster.connect({ name: 'wrong', openTelemetry: wrong })
  await own.producer().send(await newTopic(), 'a')
  expect(ended).toEqual([])
  expect(warningsOf('wrong')).toEqual([expect.stringContaining('import * as openTelemetry')])
})
