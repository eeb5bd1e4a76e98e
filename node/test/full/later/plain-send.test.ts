// `send`, `cancel` and `delayed` for clients without the library, and how they work together with the library.
import { type Client, topic } from '@quorate/client'
import { byteLinkOpener, connectWith } from '@quorate/client/testing'
import {
  chunksOf,
  decodeBatch,
  decodeTransactReply,
  encodeBundle,
  encodeTransactRequest,
  encodeWriteRequest,
  partitionForKey,
  splitBatches,
  transactionId,
} from '@quorate/protocol'
import {
  type DelayedRecord,
  noProducer,
  type SendRecord,
  type SendRequest,
} from '@quorate/protocol/private'
import { afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { handlers } from '../../../src/handlers/modules.ts'
import { WriteQueue } from '../../../src/partition/leader/write-service.ts'
import { producers } from '../../../src/partition/parts/producers.ts'
import { RightsRig } from '../../access/rights-rig.ts'
import { range } from '../../consuming/support/scene.ts'
import { batchOf, type Pending, type TestClient, writeResults } from '../../node/client.ts'
import { TestCluster } from '../../node/cluster.ts'
import { changeLimits } from '../../node/per-test.ts'

type Headers = Record<string, string>
// biome-ignore lint/suspicious/noExplicitAny: replies are looked at field by field
type Json = any

let cluster: TestCluster
let plain: TestClient
let library: Client
let topics = 0

beforeAll(async () => {
  cluster = TestCluster.ready('send', 3)
  plain = cluster.client('n1')
  const host = cluster.simulation.host('library')
  const { random } = cluster.simulation
  const linkOpener = byteLinkOpener(cluster.network.host('library', host), host, random)
  library = await run(
    connectWith({ servers: cluster.node('n1').address, host, random, linkOpener }),
  )
})
afterEach(() => expect(cluster.defects).toEqual([]))

/** Lets simulated time pass until a call of the library has ended. */
async function run<Result>(call: Promise<Result>): Promise<Result> {
  let isOver = false
  const end = (): void => {
    isOver = true
  }
  call.then(end, end)
  while (!isOver) {
    cluster.pass(5)
    await new Promise(setImmediate)
  }
  return call
}

const bytes = (text: string) => chunksOf(Buffer.from(text))
const replyOf = (pending: Pending, by = plain): Json => JSON.parse(by.wait(pending).text)
const ask = (name: string, value: string, headers?: Headers, by = plain): Pending =>
  by.ask(`$Q.1.send.${name}`, bytes(value), headers)
const send = (name: string, value: string, headers?: Headers, by = plain): Json =>
  replyOf(ask(name, value, headers, by), by)
const leaderOf = (name: string, partition = 0): string =>
  plain.call('route', name).partitions[partition].leader

function create(options: object = {}): string {
  topics += 1
  plain.create(`t${topics}`, options)
  return `t${topics}`
}

/** Creates a topic with one partition whose leader is not the node of the client `plain`. */
function remote(): { name: string; leader: string } {
  const name = create()
  const leader = leaderOf(name)
  return leader === 'n1' ? remote() : { name, leader }
}

function stored(name: string, partition = 0) {
  const client = cluster.client(leaderOf(name, partition))
  const { batches } = client.fetch(plain.call('route', name).topicId, partition, 0, {
    maxBytes: 900_000,
  })
  return splitBatches(batches).flatMap((batch) => decodeBatch(batch.bytes))
}
const values = (name: string, partition = 0): string[] =>
  stored(name, partition).map(({ value }) => Buffer.from(value!).toString())

/** Returns a new producer for the topic, as `POST /topics/{topic}/producers` does. */
function newProducer(name: string): string {
  let producer = ''
  const spy = vi.spyOn(handlers, 'send').mockImplementationOnce(function* (context, request) {
    const asked = { ...request, verb: 'http-producer', body: undefined }
    ;({ producer } = yield* handlers['http-producer'](context, asked as never)!)
    return { results: [{ id: '', topic: name, partition: 0, duplicate: false }] }
  })
  send(name, '')
  spy.mockRestore()
  return producer
}

/** Sends several records in one request, which the NATS protocol cannot express. Returns the results or the error. */
function sendAll(
  name: string,
  given: readonly (Omit<Partial<SendRecord>, 'value'> & { value: string })[],
  numbering: SendRequest['numbering'] = {},
): Json {
  const none = { key: undefined, partition: undefined, delay: undefined, ttl: undefined }
  const records = given.map((each) => ({
    ...none,
    headers: [],
    idempotencyKey: undefined,
    ...each,
    value: bytes(each.value),
  }))
  const handle = handlers.send
  let results: unknown
  const spy = vi.spyOn(handlers, 'send').mockImplementationOnce(function* (context, request) {
    const reply = yield* handle(context, { ...request, body: { records, numbering } })!
    results = reply.results
    return reply
  })
  const reply = send(name, '')
  spy.mockRestore()
  return results ?? reply
}

function restart(node: string): void {
  cluster.start(node)
  cluster.untilReady()
}

describe('send', () => {
  test('stores key, headers and expiry through any node', () => {
    const name = create({ partitions: 3 })
    const partition = partitionForKey('käse', 3)
    for (const [offset, node] of cluster.names.entries()) {
      const headers = { 'Q-Key': 'käse', 'q-ttl': '1h', trace: 'a b' }
      expect(send(name, node, headers, cluster.client(node))).toEqual({
        id: `${name}/${partition}/${offset}`,
        topic: name,
        partition,
        offset,
        duplicate: false,
      })
    }
    for (const { key, headers, timestampMs } of stored(name, partition)) {
      expect(`${Buffer.from(key!)}`).toBe('käse')
      expect(headers.map(({ key, value }) => `${key}=${Buffer.from(value!)}`)).toEqual([
        'trace=a b',
        `q-expires-at=${timestampMs + 3_600_000}`,
      ])
    }
  })

  test('delays a record by a duration, by milliseconds or until a time', () => {
    const name = create()
    const first = send(name, 'duration', { 'q-delay': '0.6s' })
    const at = new Date(first.deliverAtMs - 100).toJSON()
    expect(send(name, 'time', { 'q-delay': at }).deliverAtMs).toBe(first.deliverAtMs - 100)
    send(name, 'ms', { 'q-delay': '300' })
    expect(values(name)).toEqual([])
    cluster.pass(700)
    expect(values(name)).toEqual(['ms', 'time', 'duration'])
  })

  test('names the cause of each refusal, and stores nothing', () => {
    const name = create({ retentionMs: 3_600_000 })
    const rows: [Headers, string][] = [
      [{ 'q-dealy': '1s' }, 'did you mean q-delay?'],
      [{ 'q-timezone': 'UTC' }, 'did you mean q-time-zone?'],
      [{ 'q-priority': '1' }, 'unknown header "q-priority"'],
      [{ 'q-timer': 'a' }, 'timer needs delay, or cron or every'],
      [{ 'q-timer': '', 'q-delay': '1s' }, 'timer is ""'],
      [{ 'q-timer': 'ä'.repeat(129), 'q-delay': '1s' }, '256'],
      [{ 'q-timer': 'a', 'q-delay': '1s', 'q-key': 'b' }, 'key'],
      [{ 'q-timer': 'a', 'q-delay': '1s', 'q-partition': '0' }, 'partition'],
      [{ 'q-timer': 'a', 'q-every': '1s', 'Nats-Msg-Id': 'b' }, 'idempotencyKey'],
      [{ 'q-timer': 'a', 'q-delay': '3654d' }, 'at most 10 years'],
      [{ 'q-timer': 'a', 'q-delay': '1s', 'q-every': '1s' }, 'delay and every cannot be combined'],
      [{ 'q-timer': 'a', 'q-cron': '* * * * *', 'q-every': '1s' }, 'not both'],
      [{ 'q-timer': 'a', 'q-cron': '* * * *' }, 'has 4 fields'],
      [{ 'q-timer': 'a', 'q-cron': '0 0 30 2 *' }, 'never matches'],
      [{ 'q-timer': 'a', 'q-cron': '0 0 * * *', 'q-time-zone': 'Europe/Bonn' }, 'Europe/Bonn'],
      [{ 'q-timer': 'a', 'q-every': '10' }, 'every is 10ms'],
      [{ 'q-timer': 'a', 'q-every': '1s', 'q-ttl': '0' }, 'ttl is 0'],
      [{ 'q-cron': '* * * * *' }, 'cron needs timer'],
      [{ 'q-time-zone': 'UTC' }, 'timeZone needs cron'],
      [{ 'q-ttl': '1s', 'Q-TTL': '2s' }, 'Q-TTL is given more than once'],
      [{ 'q-delay': '5 minutes' }, 'delay is "5 minutes"'],
      [{ 'q-delay': '5y' }, 'delay is "5y"'],
      [{ 'q-delay': '2030-02-30T00:00:00Z' }, 'delay is "2030-02-30'],
      [{ 'q-delay': '2030-01-01T00:00:00' }, 'delay is "2030-01-01'],
      [{ 'q-delay': '3654d' }, 'at most 10 years'],
      [{ 'q-ttl': '0' }, 'ttl is 0'],
      [{ 'q-idempotency-key': '' }, 'idempotencyKey is ""'],
      [{ 'q-partition': '1' }, 'has no partition 1'],
    ]
    for (const [headers, words] of rows) {
      expect(send(name, 'v', headers).error).toMatchObject({
        message: expect.stringContaining(words),
        outcome: 'not-applied',
      })
    }
    expect(send(name, 'v'.repeat(1_000_000)).error).toMatchObject({
      code: 'QUORATE_RECORD_TOO_LARGE',
      message: expect.stringContaining('can send records above 960 KiB'),
    })
    expect(send('$dlq.mail', 'v').error.code).toBe('QUORATE_INVALID_TOPIC')
    expect(values(name)).toEqual([])
    expect(plain.call('delayed', name)).toEqual({ records: [] })
  })

  test('and the library recognize the idempotency keys of each other, with and without a key', async () => {
    const name = create({ partitions: 5 })
    const [texts, producer] = [topic(name, { codec: 'text' }), library.producer()]
    for (const at of range(8)) {
      const key = at % 2 === 0 ? {} : { key: `k${at}` }
      const headers = key.key === undefined ? {} : { 'q-key': key.key }
      const first = await run(producer.send(texts, 'v', { ...key, idempotencyKey: `a${at}` }))
      expect(send(name, 'v', { ...headers, 'Nats-Msg-Id': `a${at}` })).toMatchObject({
        ...first,
        duplicate: true,
      })
      const { partition, offset } = send(name, 'v', {
        ...headers,
        'q-idempotency-key': `b${at}`,
        'Nats-Msg-Id': 'x',
      })
      const again = await run(producer.send(texts, 'v', { ...key, idempotencyKey: `b${at}` }))
      expect(again).toEqual({ partition, offset, duplicate: true })
    }
    expect(send(name, 'other', { 'Nats-Msg-Id': 'a0' }).error.code).toBe(
      'QUORATE_IDEMPOTENCY_MISMATCH',
    )
    const { id } = await run(producer.send(texts, 'v', { delay: '1h', idempotencyKey: 'c' }))
    expect(send(name, 'v', { 'q-delay': '1h', 'Nats-Msg-Id': 'c' })).toMatchObject({
      id,
      duplicate: true,
    })
    expect(plain.call('cancel', name, { id })).toEqual({ cancelled: true })
    expect(await run(producer.cancel(send(name, 'v', { 'q-delay': '1h' }).id))).toBe(true)
  })

  test('keeps the order and the bytes of a thousand records, and adds no producer', () => {
    const { name } = remote()
    const binary = Uint8Array.of(0xff, 0, 0x0a)
    const records = range(1000).map((at) => ({
      value: `${at}`,
      key: binary,
      headers: [{ key: 'a b', value: binary }],
      idempotencyKey: at % 3 === 0 ? `i${at}` : undefined,
    }))
    const recorded = vi.spyOn(Object.getPrototypeOf(producers.create()), 'record')
    expect(sendAll(name, records).map(({ offset }: Json) => offset)).toEqual(range(1000))
    expect(recorded.mock.calls.filter(([header]: Json) => header.producerId >= 0)).toEqual([])
    recorded.mockRestore()
    expect(values(name)).toEqual(range(1000).map(String))
    const { key, headers } = stored(name)[999]!
    expect([[...key!], headers[0]!.key, [...headers[0]!.value!]]).toEqual([
      [...binary],
      'a b',
      [...binary],
    ])
  })

  test('stores nothing after a failed record in its partition, and goes on in the others', () => {
    const name = create({ partitions: 2 })
    const results = sendAll(name, [
      { value: 'a', partition: 0, idempotencyKey: 'k' },
      { value: 'b', partition: 0, idempotencyKey: 'k' },
      ...range(300).map(() => ({ value: 'c', partition: 0 })),
      { value: 'd', partition: 1 },
    ])
    expect(results.map(({ error }: Json) => error?.code)).toEqual([
      undefined,
      'QUORATE_IDEMPOTENCY_MISMATCH',
      ...range(300).map(() => 'QUORATE_OUT_OF_ORDER_SEQUENCE'),
      undefined,
    ])
    const { error } = sendAll(name, [{ value: 'e' }, { value: 'f', ttl: 'soon' }])
    expect(error.message).toContain('records[1]: ttl is "soon"')
    expect([values(name, 0), values(name, 1)]).toEqual([['a'], ['d']])
  })

  test('stores a record with an idempotency key once when its leader dies, and never repeats another', () => {
    const { name, leader } = remote()
    const keyed = (value: string) => ask(name, value, { 'q-idempotency-key': value })
    // The leader commits two records and refuses one, and dies before it answers.
    const answers = vi.spyOn(WriteQueue.prototype, 'succeed').mockImplementation(() => {})
    const refused = { 'q-idempotency-key': 'refused', 'q-delay': '4000d' }
    const pending = [keyed('keyed'), ask(name, 'bare'), ask(name, 'refused', refused)]
    cluster.until('all are decided', () => answers.mock.calls.length === 3)
    cluster.crash(leader, 'power')
    answers.mockRestore()
    pending.push(keyed('late'))
    expect(pending.map((each) => replyOf(each))).toMatchObject([
      { offset: 0, duplicate: true },
      { error: { outcome: 'unknown' } },
      // The refusal of a later attempt says nothing about the first one.
      { error: { code: 'QUORATE_DELAY_TOO_LONG', outcome: 'unknown' } },
      { offset: 2, duplicate: false },
    ])
    restart(leader)
    expect(values(name)).toEqual(['keyed', 'bare', 'late'])
  })

  test('stores a record with a producer and a sequence once, also after a failover and an eviction', () => {
    const { name, leader } = remote()
    const producer = newProducer(name)
    const numbered = (sequence: number, more: object = {}): Json => {
      const reply = sendAll(name, [{ value: `v${sequence}`, producer, sequence, ...more }])
      return reply[0] ?? reply
    }
    const delayed = numbered(0, { delay: '1h' })
    expect(numbered(0, { delay: '1h', retry: true })).toEqual({ ...delayed, duplicate: true })
    expect(numbered(5)).toMatchObject({ offset: 0, duplicate: false })
    expect(numbered(5, { value: 'of a clone' }).error).toMatchObject({
      code: 'QUORATE_PRODUCER_FENCED',
      outcome: 'not-applied',
    })
    cluster.crash(leader, 'power')
    expect(numbered(5, { retry: true })).toMatchObject({ offset: 0, duplicate: true })
    restart(leader)
    expect(numbered(4).error).toMatchObject({ code: 'QUORATE_PRODUCER_FENCED' })
    changeLimits({ producersMax: 1 })
    sendAll(name, [{ value: 'other', producer: newProducer(name), sequence: 0 }])
    expect(numbered(5, { retry: true })).toEqual({
      id: `${name}/0/-1`,
      topic: name,
      partition: 0,
      duplicate: true,
    })
    expect(numbered(6)).toMatchObject({ offset: 2, duplicate: false })
    expect(values(name)).toEqual(['v5', 'other', 'v6'])
  })

  test('stores a batch with a producer once, even if a partition needs several writes for it', () => {
    const name = create({ partitions: 2 })
    const numbering = { producer: newProducer(name), sequence: 3 }
    const records = [0, 0, 1, 0].map((partition) => ({ partition, value: 'x'.repeat(400_000) }))
    const outcomes = (more: object): unknown[] =>
      sendAll(name, records, { ...numbering, ...more }).map(
        ({ offset, duplicate, error }: Json) => error?.code ?? [offset, duplicate],
      )
    expect(outcomes({})).toEqual([0, 1, 0, 2].map((offset) => [offset, false]))
    expect(outcomes({ retry: true })).toEqual([0, 1, 0, 2].map((offset) => [offset, true]))
    expect(outcomes({}).slice(0, 3)).toEqual(Array(3).fill('QUORATE_PRODUCER_FENCED'))
    expect(outcomes({ sequence: 4 })).toEqual([3, 4, 1, 5].map((offset) => [offset, false]))
    const delayed = [{ value: 'a' }, { value: 'b', delay: '1h' }]
    expect(sendAll(name, delayed, numbering).error.code).toBe('QUORATE_INVALID_ARGUMENT')
  })

  test('refuses a producer that is incomplete, malformed, of another topic or in a batch', () => {
    const name = create()
    const valid = { value: 'a', producer: newProducer(name), sequence: 0 }
    const codes = [
      [{ value: 'a', sequence: 0 }],
      [{ value: 'a', producer: valid.producer }],
      [{ value: 'a', retry: true }],
      [{ ...valid, producer: 'mine' }],
      [valid, { value: 'b' }],
      [{ ...valid, producer: newProducer(create()), retry: true }],
    ].map((records) => sendAll(name, records).error.code)
    expect(codes).toEqual([...Array(5).fill('QUORATE_INVALID_ARGUMENT'), 'QUORATE_PRODUCER_FENCED'])
    expect(values(name)).toEqual([])
  })

  test('is refused by a full backlog', () => {
    const name = create({ maxBacklog: 1 })
    send(name, 'a')
    plain.wait(plain.ask(`$Q.1.next.slow.${name}`, bytes('')))
    expect(send(name, 'b', { 'q-idempotency-key': 'b' }).error).toMatchObject({
      code: 'QUORATE_BACKLOG_FULL',
      outcome: 'not-applied',
    })
  })

  test('is named in a warning when produce gets one of its headers', () => {
    const { name } = remote()
    const headers = ['Nats-Msg-Id', 'q-timer', 'q-cron', 'q-every', 'q-time-zone']
    for (const header of headers)
      expect(plain.produce(name, 'v', { [header]: 'a' }).warning).toContain(`$Q.1.send.${name}`)
    expect(stored(name).map((record) => record.headers[0]!.key)).toEqual(headers)
    expect(plain.produce(name, 'v', { other: 'a' })).not.toHaveProperty('warning')
  })
})

describe('timers and schedules', () => {
  const timer = 'Warenkorb 17/größe?'

  test('of send and of the library replace and cancel each other', async () => {
    const name = create({ partitions: 5 })
    const [texts, producer] = [topic(name, { codec: 'text' }), library.producer()]
    const partition = partitionForKey(timer, 5)
    const set = (value: string, delay = '1h') =>
      send(name, value, { 'q-timer': timer, 'q-delay': delay })
    const pending = () => plain.call('delayed', name, { timer }).records
    await run(producer.send(texts, 'first', { delay: '1h', timer }))
    const { id } = set('second')
    expect(plain.call('delayed', name).records).toMatchObject([
      { id, partition, timer, key: timer, value: 'second' },
    ])
    expect(await run(producer.cancel(texts, { timer }))).toBe(true)
    await run(producer.send(texts, 'third', { delay: '1h', timer }))
    expect(pending()).toMatchObject([{ value: 'third' }])
    expect(plain.call('cancel', name, { timer })).toEqual({ cancelled: true })
    expect(pending()).toEqual([])
    set('fourth', '100')
    cluster.pass(200)
    expect(values(name, partition)).toEqual(['fourth'])
    expect(plain.call('cancel', name, { timer })).toEqual({ cancelled: false })
  })

  test('of one request are set in its order, and need only one record for each name', () => {
    const { name } = remote()
    const timers = range(600).map((at) => ({ value: `${at}`, timer: `t${at % 3}`, delay: '1h' }))
    expect(sendAll(name, [...timers, { value: 'now' }]).at(-1)).toMatchObject({ offset: 0 })
    const { records } = plain.call('delayed', name)
    expect(records.map(({ value }: Json) => value)).toEqual(['597', '598', '599'])
  })

  test('of the largest size are set through another node, and tick', () => {
    const { name } = remote()
    const headers = { 'q-timer': 'n'.repeat(256), 'q-every': '1s', 'q-ttl': '1h' }
    const { message } = send(name, 'v'.repeat(1_000_000), headers).error
    const [needed, limit] = /needs (\d+) bytes, and the limit is (\d+)/.exec(message)!.slice(1)
    const largest = 'v'.repeat(1_000_000 - Number(needed) + Number(limit))
    expect(send(name, largest, headers)).toHaveProperty('deliverAtMs')
    cluster.pass(1000)
    expect(plain.call('cancel', name, { timer: headers['q-timer'] })).toEqual({ cancelled: true })
    expect(values(name)[0]).toHaveLength(largest.length)
  })

  test('tick with their headers and time to live until they are cancelled', () => {
    const { name } = remote()
    const headers = { 'q-timer': timer, 'q-every': '1000', 'q-ttl': '1h', trace: 'a' }
    const { deliverAtMs, offset } = send(name, 'tick', headers)
    expect([deliverAtMs % 1000, offset]).toEqual([0, undefined])
    cluster.until('there are two ticks', () => values(name).length === 2)
    expect(plain.call('delayed', name, { timer }).records).toMatchObject([
      { schedule: { everyMs: 1000, ttlMs: 3_600_000, lastTickMs: deliverAtMs + 1000 } },
    ])
    expect(plain.call('cancel', name, { timer })).toEqual({ cancelled: true })
    cluster.pass(1500)
    const ticks = stored(name).map(({ timestampMs, headers: own }) => [
      timestampMs,
      own.map(({ key, value }) => `${key}=${Buffer.from(value!)}`),
    ])
    expect(ticks).toEqual(
      [deliverAtMs, deliverAtMs + 1000].map((ms) => [
        ms,
        ['trace=a', `q-expires-at=${ms + 3_600_000}`],
      ]),
    )
  })

  test('count as identical whether send or the library has defined them', async () => {
    const name = create({ partitions: 5 })
    const rule = { timer, cron: '30 2 * * *', timeZone: 'Europe/Berlin', ttl: '12h' } as const
    const options = { ...rule, headers: { trace: 'a' } }
    const first = await run(
      library.producer().schedule(topic(name, { codec: 'text' }), 'v', options),
    )
    const headers = {
      ...{ 'q-timer': timer, 'q-cron': rule.cron, 'q-time-zone': rule.timeZone },
      ...{ 'q-ttl': rule.ttl, trace: 'a' },
    }
    cluster.pass(10)
    expect(send(name, 'v', headers)).toMatchObject({
      id: first.id,
      deliverAtMs: first.deliverAt.getTime(),
      duplicate: true,
    })
    expect(send(name, 'other', headers).duplicate).toBe(false)
    expect(plain.call('delayed', name).records).toMatchObject([{ value: 'other' }])
  })
})

describe('delayed records', () => {
  test('are listed by due time over all partitions, page by page, without the cancelled ones', async () => {
    const name = create({ partitions: 4 })
    const records = range(200).map((at) => ({
      value: `${at}`,
      partition: at % 4,
      delay: `${1 + ((at * 37) % 50)}h`,
    }))
    const sent: DelayedRecord[] = sendAll(name, records)
    const { id } = sent.shift()!
    for (const _again of range(2))
      expect(plain.call('cancel', name, { id })).toEqual({ cancelled: true })
    const listed: DelayedRecord[] = []
    let after: string | undefined
    do {
      const page = plain.call('delayed', name, { limit: 17, after })
      listed.push(...page.records)
      after = page.next
    } while (after !== undefined)
    const times = (all: readonly DelayedRecord[]) => all.map(({ deliverAtMs }) => deliverAtMs)
    expect(times(listed)).toEqual(times(sent).sort())
    expect(listed.map((each) => each.id).sort()).toEqual(sent.map((each) => each.id).sort())
    expect(await run(library.admin.listDelayed(name))).toEqual(listed.slice(0, 100))
    const one = sent[6]!
    expect(await run(library.admin.listDelayed(name, { id: one.id }))).toMatchObject([
      { value: '7' },
    ])
    expect(await run(library.admin.trace(name, { id: one.id }))).toMatchObject([
      { id: one.id, deliverAtMs: one.deliverAtMs },
    ])
    expect(await run(library.admin.trace(name, { id }))).toEqual([])
  })

  test('are listed with values of up to 64 KiB, on pages that fit into a message', async () => {
    const name = create()
    for (const length of [65_536, 65_536, 65_536, 65_537])
      send(name, '\0'.repeat(length), { 'q-delay': '1h', 'q-key': 'k', a: 'b' })
    const listed = await run(library.admin.listDelayed(name))
    expect(listed.map(({ value }) => value?.length)).toEqual([65_536, 65_536, 65_536, undefined])
    expect(listed[3]).toMatchObject({ large: true, key: 'k', headers: { a: 'b' } })
  })

  test('are cancelled and listed by the next leader, for which each request waits', () => {
    const duringFailover = (call: (name: string, id: string) => Json): Json => {
      const { name, leader } = remote()
      const { id } = send(name, 'v', { 'q-delay': '1h' })
      cluster.crash(leader)
      cluster.pass(5)
      const reply = call(name, id)
      restart(leader)
      return reply
    }
    const cancelled = duringFailover((name, id) => plain.call('cancel', name, { id }))
    expect(cancelled).toEqual({ cancelled: true })
    const listed = duringFailover((name) => plain.call('delayed', name))
    expect(listed).toMatchObject({ records: [{ value: 'v' }] })
    const schedules = duringFailover((topic) => plain.call('schedule-list', undefined, { topic }))
    expect(schedules).toEqual({ schedules: [] })
  })

  test('are not listed while a partition stays without a leader', () => {
    const { name } = remote()
    send(name, 'v', { 'q-delay': '1h' })
    for (const node of ['n2', 'n3']) cluster.crash(node)
    cluster.pass(5)
    expect(plain.call('delayed', name).error.code).toBe('QUORATE_NO_LEADER')
    cluster.start('n2')
    restart('n3')
  })
})

test('on a locked cluster, an id from another topic reaches nothing', () => {
  const rig = new RightsRig(1).lock()
  for (const name of ['mine', 'other']) rig.create(name)
  const { id } = send('other', 'secret', { 'q-delay': '1h' }, rig.owner.client)
  const user = rig.as(['produce mine', 'consume mine'])
  const forged = { id: id.replace('other', 'mine') }
  expect(user.code('cancel.mine', { id })).toBe('QUORATE_INVALID_ARGUMENT')
  expect(user.call('cancel.mine', forged)).toEqual({ cancelled: false })
  expect(user.call('delayed.mine', forged)).toEqual({ records: [] })
  expect(rig.owner.call('delayed.other').records).toMatchObject([{ id }])
})

test('cancel takes a name at any node, and a dry run only returns the id', async () => {
  const { name } = remote()
  const set = () => run(library.producer().send(topic(name), 1, { delay: '1h', timer: 'a' }))
  const cancel = (body: object) => plain.call('cancel', name, body)
  const { id } = await set()
  expect(cancel({ timer: 'a', dryRun: true })).toEqual({ cancelled: true, id })
  expect(plain.call('delayed', name, { timer: 'a' }).records).toMatchObject([{ id, timer: 'a' }])
  const bad = [{}, { id, timer: 'a' }, { id, dryRun: true }, { timer: 'ü'.repeat(129) }]
  for (const body of bad) expect(cancel(body).error.code).toBe('QUORATE_INVALID_ARGUMENT')
  for (const body of [{ timer: 'a' }, { timer: 'a' }, { timer: 'a', dryRun: true }, { id }])
    expect(cancel(body)).toEqual({ cancelled: true })
  expect(cancel({ timer: 'b' })).toEqual({ cancelled: false })
  expect(plain.call('delayed', name, { timer: 'a' }).records).toEqual([])
})

test('below feature level 7, send and produce refuse a tombstone', () => {
  const by = TestCluster.ready('old', 1, { level: 6, levelMax: 6, autoCreateTopics: true }).client(
    'n1',
  )
  const headers = { 'q-key': 'k', 'q-tombstone': 'true' }
  expect(send('new', '', headers, by).error.code).toBe('QUORATE_UNSUPPORTED')
  expect(by.produce('new', '', headers).error.code).toBe('QUORATE_UNSUPPORTED')
})

test('below feature level 6, send refuses a delay, a schedule and an idempotency key, and serves the rest', () => {
  const old = TestCluster.ready('old', 1, { level: 5, levelMax: 5, autoCreateTopics: true })
  const by = old.client('n1')
  for (const headers of [
    { 'q-delay': '1s' },
    { 'Nats-Msg-Id': 'a' },
    { 'q-timer': 'a', 'q-every': '1s' },
  ])
    expect(send('new', 'v', headers, by).error.code).toBe('QUORATE_UNSUPPORTED')
  expect(send('new', 'v', { 'q-ttl': '1h' }, by).offset).toBe(0)
  expect(by.call('delayed', 'new').error.code).toBe('QUORATE_UNSUPPORTED')
  expect(by.call('cancel', 'new', { timer: 'a' }).error.code).toBe('QUORATE_UNSUPPORTED')
  // A client can encode the bundle of such a send itself, and must not get it into the log either.
  const { topicId } = by.call('route', 'new')
  const record = {
    batch: batchOf({ values: ['v'] }),
    delay: { afterMs: 1 },
    idempotency: undefined,
  }
  const batch = encodeBundle({ ...noProducer, records: [record] })
  const request = encodeWriteRequest([{ topicId, partition: 0, batch, bundle: true }])
  expect(writeResults(by.wait(by.ask('$Q.1.write', request)))).toMatchObject([
    { error: 'QUORATE_OVERLOADED', detail: expect.stringContaining('without a producer') },
  ])
  // The same is true of a delayed record in a transaction.
  const id = transactionId(by.call('clock', undefined).nowMs + 1000, () => 1)
  const part = { id, part: 0, parts: 1, batch: record.batch, delay: { dueMs: 1 } }
  const home = { topicId, partition: 0 }
  const held = encodeTransactRequest({ ...home, operations: [{ kind: 'hold', home, ...part }] })
  expect(decodeTransactReply(by.wait(by.ask('$Q.1.transact', held)).payload).results).toEqual([
    { error: 'QUORATE_OVERLOADED', detail: 'delays in transactions need feature level 6' },
  ])
  const sequence = { producerId: 1, producerEpoch: 0, baseSequence: 0 }
  const named = encodeBundle({ ...sequence, records: [{ ...record, timer: 'a' }] })
  const write = encodeWriteRequest([{ topicId, partition: 0, batch: named, bundle: true }])
  expect(writeResults(by.wait(by.ask('$Q.1.write', write)))).toMatchObject([
    { error: 'QUORATE_OVERLOADED', detail: expect.stringContaining('timers') },
  ])
  expect(by.call('cancel', 'new', { timer: 'a' }).error.code).toBe('QUORATE_UNSUPPORTED')
  expect(by.call('clock', undefined, { level: 6 }).error.code).toBe('QUORATE_UNSUPPORTED')
  expect(by.call('clock', undefined, { level: 5 }).level).toBe(5)
})
