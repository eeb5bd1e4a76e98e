// What the compiler and the library say to calls of `consume` and `stream`, and how errors are read.
import { EventEmitter } from 'node:events'
import { expect, expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import { errorText, verdictOf } from '../src/common/handler-errors.ts'
import {
  type Client,
  type GroupOptions,
  type MessageStream,
  type RecordStream,
  RetryAfterError,
  type StreamOptions,
  TerminalError,
  topic,
  topics,
} from '../src/index.ts'
import { World } from './support/world.ts'

const orders = topic<{ id: string }>('orders')
const handler = async () => {}
const refusal = (text: string) => ({
  code: 'QUORATE_INVALID_ARGUMENT',
  message: expect.stringContaining(text),
})

test.each<[object, string]>([
  [{ group: 'a.b' }, 'group is "a.b"; a group name must have 1 to 64 characters'],
  [{ concurrency: 0 }, 'concurrency is 0'],
  [{ batch: 10_001 }, 'from 1 to 10,000'],
  [{ orderBy: 'time' }, "not 'key', 'partition' or 'none'"],
  [{ from: { offsets: {} } }, 'resetGroup'],
  [{ from: { time: new Date(Number.NaN) } }, 'an invalid Date'],
  [{ timeout: 0 }, "'unlimited'"],
  [{ rate: '0/s' }, 'rate is "0/s"'],
  [{ retry: 3 }, '{ attempts, backoff }'],
  [{ retry: false }, '{ attempts: 1 }'],
  [{ retry: { atempts: 3 } }, "did you mean 'attempts'"],
  [{ retry: { attempts: 0 } }, 'retry.attempts is 0'],
  [{ retry: { attempts: Number.POSITIVE_INFINITY } }, "'unlimited'"],
  [{ retry: { backoff: [] } }, 'an empty array'],
  [{ retry: { backoff: ['1s', -1] } }, 'retry.backoff is -1'],
  [{ filter: () => true }, 'filter is a function'],
  [{ filter: new Map([['region', 'eu']]) }, 'filter is a Map'],
  [{ filter: { region: undefined } }, 'filter of "region" is undefined'],
  [{ filter: { region: [] } }, 'an empty array'],
  [{ batch: 2, retry: { attempts: 1 } }, '2 or more'],
  [{ fromBeginning: false }, "no option 'fromBeginning'"],
  [{ key: 'a' }, 'without a group'],
  [{ idempotencyKey: String }, 'idempotencyKey needs a store'],
  [{ store: { once: String }, idempotencyKey: 'id' }, 'not a function'],
  [{ store: { once: String }, batch: 10 }, 'batch cannot be combined with store'],
  [{ store: new EventEmitter() }, 'pass postgresStore(pool)'],
  [{ onError: 'log' }, 'not a function'],
  [{ signal: new AbortController() }, 'pass its `signal`'],
])('consume refuses %o', async (options, text) => {
  const client = await new World().client()
  await expect(client.consume(orders, { group: 'g', ...options }, handler)).rejects.toMatchObject(
    refusal(text),
  )
})

test('what the compiler refuses is refused with its cause in JavaScript too', async () => {
  const client = await new World().client()
  const refused = (call: Promise<unknown>, text: string) =>
    expect(call).rejects.toMatchObject(refusal(text))
  // @ts-expect-error the group is missing
  await refused(client.consume(orders, {}, handler), 'consume needs a group')
  // @ts-expect-error the handler is missing
  await refused(client.consume(orders, { group: 'g' }), 'the handler is undefined')
  // @ts-expect-error a name is no topic
  await refused(client.consume('orders', { group: 'g' }, handler), 'pass topic("orders")')
  // @ts-expect-error misspelt
  await refused(client.consume(orders, { group: 'g', concurency: 3 }, handler), "'concurrency'")
  // @ts-expect-error no duration
  await refused(client.consume(orders, { group: 'g', timeout: '3 min' }, handler), '"3 min"')
  // @ts-expect-error no rate
  await refused(client.consume(orders, { group: 'g', rate: 200 }, handler), "'200/s'")
  // @ts-expect-error a group takes all keys
  expect(() => client.stream(orders, { group: 'g', key: 'a' })).toThrow('without a group')
})

/** For the compiler only. */
async function _types(client: Client, plain: StreamOptions, grouped: GroupOptions): Promise<void> {
  // @ts-expect-error no such field
  await client.consume(orders, { group: 'g' }, ({ value }) => value.idd)
  // @ts-expect-error returning is the ack
  await client.consume(orders, { group: 'g' }, (message) => message.ack())
  // @ts-expect-error a batch is a list
  await client.consume(orders, { group: 'g', batch: 5 }, ({ value }) => value)
  // @ts-expect-error the group is missing
  for await (const record of client.stream(orders)) await record.ack()
  // @ts-expect-error an await is missing
  client.consume(orders, { group: 'g' }, handler).close()

  const visits = topic('visits', { schema: z.string().transform((text) => new Date(text)) })
  await client.consume(visits, { group: 'a' }, ({ value }) =>
    expectTypeOf(value).toEqualTypeOf<Date>(),
  )
  await client.consume(
    visits,
    { group: 'a', onError: (_error, { value }) => value.getTime() },
    ({ value }) => value.getTime(),
  )
  await client.consume(visits, { group: 'a', batch: 100, orderBy: 'none' }, async (messages) => {
    for (const { value, fail } of messages) await fail(new RetryAfterError('not yet', value))
  })
  expectTypeOf(client.stream(visits, plain)).toEqualTypeOf<RecordStream<Date>>()
  expectTypeOf(client.stream(visits, grouped)).toEqualTypeOf<MessageStream<Date>>()
  const logs = topics('logs.*', { codec: 'text' })
  expectTypeOf(client.stream(logs, { group: 'c' })).toEqualTypeOf<MessageStream<string>>()
}

class NoCountry extends TerminalError {
  override name = 'NoCountry'
}
const named = (name: string, more = {}) => Object.assign(new Error('x'), { name }, more)

test.each<[string, unknown, string, number?]>([
  ['a subclass with its own name', new NoCountry('x'), 'terminal'],
  ['that of another copy of the package', named('TerminalError'), 'terminal'],
  ['a pause of another copy', named('RetryAfterError', { after: '2s' }), 'fail', 2_000],
  ['a namesake of another library', named('RetryAfterError'), 'fail'],
  ['a time in the past', new RetryAfterError('x', new Date(5)), 'fail', 0],
  ['nothing', undefined, 'fail'],
  ['an object without a text', Object.create(null), 'fail'],
])('what is thrown is known by name: %s', (_what, thrown, kind, afterMs) => {
  expect(verdictOf(thrown, 1_000)).toEqual({ kind, afterMs, error: expect.any(String) })
})

test('the text of an error has its causes before its stack, and none of its other fields', () => {
  const cause = named('Error', { message: 'connection refused', password: 'secret' })
  const { error } = verdictOf(new TypeError('fetch failed', { cause }), 0)
  expect(error).toMatch(/^TypeError: fetch failed\ncaused by Error: connection refused\n +at /)
  expect(error).not.toContain('secret')
  const several = new AggregateError([{ status: 401, headers: { authorization: 'secret' } }])
  expect(verdictOf(several, 0).error).toContain(
    'caused by an object with { status, headers } [401]\n',
  )
})

test.each(['x', 'ü', '😀'])(
  'long messages of %s are shortened so that every cause is kept',
  (letter) => {
    const sql = `Failed query: insert ${letter.repeat(3000)} - rolled back`
    const reason = named('error', { code: '40P01', message: 'deadlock detected' })
    const thrown = new Error(sql, { cause: new Error(sql, { cause: reason }) })
    const { error = '' } = verdictOf(thrown, 0)
    expect(error.split('\n').slice(0, 3)).toEqual([
      expect.stringMatching(/^Error: Failed query: insert .+ \.{3} .+ - rolled back$/),
      expect.stringMatching(/^caused by Error: Failed query: insert .+ \.{3} .+ - rolled back$/),
      'caused by error [40P01]: deadlock detected',
    ])
    expect(error).not.toContain('\uFFFD')
    expect(errorText(thrown)).toContain(sql)
  },
)

test('a pause that is none is refused where the error is made', () => {
  expect(() => new RetryAfterError('x', 'soon' as never)).toThrow(
    'the pause given to RetryAfterError is "soon"',
  )
})

test("an error's first line has its message, even if that begins with an empty line", () => {
  const error = new Error('\nInvalid `prisma.invoice.create()` invocation:\n\n`cents` is missing')
  expect(errorText(error).split('\n')[0]).toBe(
    'Error: Invalid `prisma.invoice.create()` invocation:',
  )
})
