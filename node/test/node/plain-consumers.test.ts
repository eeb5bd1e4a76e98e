import {
  apiSubject,
  chunksOf,
  emptyChunks,
  encodeBatch,
  encodeWriteRequest,
  type RecordHeader,
} from '@quorate/protocol'
import { afterEach, describe, expect, test } from 'vitest'
import { type Answer, type Pending, type TestClient, writeResults } from './client.ts'
import { TestCluster } from './cluster.ts'

let cluster: TestCluster
let topicId: number

afterEach(() => {
  expect(cluster.defects).toEqual([])
})

const bytes = (text: string) => new TextEncoder().encode(text)
const askNext = (client: TestClient): Pending => client.ask('$Q.1.next.mail.jobs', emptyChunks)
const next = (client: TestClient): Answer => client.wait(askNext(client))
const say = (client: TestClient, { reply }: Pick<Answer, 'reply'>, body: string): string => {
  const { error, text } = client.wait(client.ask(reply!, chunksOf(bytes(body))))
  return error ?? text
}
const ok = '{"ok":true}'

/** A topic with one partition for each node, and these values under one key. */
function start(nodes: number, ...values: string[]): TestClient {
  cluster = TestCluster.ready('plain', nodes)
  const client = cluster.client('n1')
  topicId = client.create('jobs', { partitions: nodes })
  for (const value of values) client.produce('jobs', value, { 'q-key': 'käse', trace: 'a b' })
  return client
}

function write(client: TestClient, key: Uint8Array, headers: RecordHeader[], value = ''): void {
  const record = { key, value: bytes(value), headers, timestampMs: 1 }
  const fields = {
    producerId: -1,
    producerEpoch: -1,
    baseSequence: -1,
    compression: 'gzip',
  } as const
  const items = [{ topicId, partition: 0, batch: chunksOf(encodeBatch([record], fields)) }]
  const answer = client.wait(client.ask(apiSubject('write'), encodeWriteRequest(items)))
  expect(writeResults(answer)[0]!.error).toBeUndefined()
}

describe('a plain NATS consumer', () => {
  test('gets the records of a key in order, and takes and acks through any node', () => {
    start(3, '0', '1', '2', '3')
    const clients = cluster.names.map((name) => cluster.client(name))
    for (const [at, client] of clients.entries()) {
      const taken = next(client)
      expect(taken.text).toBe(`${at}`)
      expect(taken.headers).toEqual({
        'q-topic': 'jobs',
        'q-partition': expect.stringMatching(/^[012]$/),
        'q-offset': `${at}`,
        'q-timestamp': expect.stringMatching(/^\d+$/),
        'q-attempt': '1',
        'q-ack': taken.reply,
        'q-key': 'käse',
        trace: 'a b',
      })
      const other = clients[(at + 1) % 3]!
      expect(next(other).error).toBe('404')
      if (at === 2) other.publish(taken.reply!, '+ACK')
      else expect(say(other, taken, at === 0 ? '' : '+ACK\n')).toBe(ok)
    }
    expect(next(clients[0]!).text).toBe('3')
  })

  test('hears 404 after 400 ms in all, and gets what arrives meanwhile at any leader', () => {
    const client = start(3)
    for (let partition = 0; partition < 3; partition++) {
      const askedMs = cluster.simulation.nowMs
      expect(next(client)).toMatchObject({ error: '404', text: '', reply: undefined })
      expect(cluster.simulation.nowMs - askedMs).toBeGreaterThanOrEqual(400)
      expect(cluster.simulation.nowMs - askedMs).toBeLessThan(420)
      const pending = askNext(client)
      cluster.pass(100)
      client.produce('jobs', 'late', { 'q-partition': `${partition}` })
      expect(client.wait(pending).text).toBe('late')
    }
  })

  test('is served from all partitions, and no request leases a second record', () => {
    const client = start(3)
    next(client)
    for (let at = 0; at < 36; at++) client.produce('jobs', `${at}`, { 'q-partition': `${at % 3}` })
    const first = Array.from({ length: 12 }, () => next(client))
    expect(new Set(first.map(({ headers }) => headers['q-partition'])).size).toBe(3)
    const rest = Array.from({ length: 24 }, () => askNext(client)).map((each) => client.wait(each))
    const values = [...first, ...rest].map(({ text }) => text)
    expect(values.sort()).toEqual(Array.from({ length: 36 }, (_, at) => `${at}`).sort())
  })

  test('is answered in time while a leader stands still, whose late record costs no attempt', () => {
    const client = start(3)
    client.call('delete', 'jobs')
    client.create('jobs', { partitions: 3, replicas: 1 })
    next(client)
    const { leader } = client.call('route', 'jobs').partitions[2]
    client.produce('jobs', 'late', { 'q-partition': '2' })
    cluster.node(leader).pause()
    expect(client.wait(askNext(client), 490).error).toBe('404')
    cluster.node(leader).resume()
    cluster.pass(100)
    expect(next(client)).toMatchObject({ text: 'late', headers: { 'q-attempt': '1' } })
  })

  test('hears that the outcome is unknown when its leader is deposed over an ack', () => {
    const taken = next(start(3, 'doubtful'))
    const leader = taken.reply!.split('.')[3]!
    for (const other of cluster.names) if (other !== leader) cluster.network.cut(other, leader)
    const client = cluster.client(leader)
    const { text } = client.wait(client.ask(taken.reply!, emptyChunks))
    expect(JSON.parse(text).error.outcome).toBe('unknown')
  })

  test('is served from all partitions of one node', () => {
    cluster = TestCluster.ready('one-node', 1)
    const client = cluster.client('n1')
    client.create('jobs', { partitions: 3 })
    next(client)
    for (let at = 0; at < 36; at++) client.produce('jobs', '', { 'q-partition': `${at % 3}` })
    const partitions = Array.from({ length: 12 }, () => next(client).headers['q-partition'])
    expect(new Set(partitions).size).toBe(3)
  })

  test('gets a record again after the pause of its -NAK, and never after +TERM', () => {
    const client = start(1, 'bad', 'good')
    expect(say(client, next(client), '-NAK')).toBe(ok)
    expect(next(client).error).toBe('404')
    cluster.pass(600)
    expect(say(client, next(client), '-NAK {"delay":2000000000}')).toBe(ok)
    cluster.pass(1400)
    expect(next(client).error).toBe('404')
    const third = next(client)
    expect(third).toMatchObject({ text: 'bad', headers: { 'q-attempt': '3' } })
    expect(say(client, third, '+TERM no such country')).toBe(ok)
    expect(next(client).text).toBe('good')
  })

  test('keeps its lease with +WPI, and over acks that are none', () => {
    const client = start(1, 'slow')
    const taken = next(client)
    for (const body of [
      'ACK',
      '+NXT',
      '+TERMINAL',
      '-NAK 5',
      '-NAK {',
      '-NAK {"delay":-1}',
      '-NAK {"delay":1e30}',
      '-NAK {"delay":2592000000000001}',
    ]) {
      expect(say(client, taken, body), body).toBe('QUORATE_INVALID_REQUEST')
    }
    cluster.pass(20_000)
    expect(say(client, taken, '+WPI')).toBe(ok)
    cluster.pass(20_000)
    expect(say(client, taken, '+ACK')).toBe(ok)
    expect(say(client, taken, '-NAK')).toBe('QUORATE_LEASE_LOST')
  })

  test('an ack after its lease has ended does not count for the next delivery', () => {
    const client = start(1, 'once')
    const first = next(client)
    cluster.pass(35_000)
    const second = next(cluster.client('n1'))
    expect(second).toMatchObject({ text: 'once', headers: { 'q-attempt': '2' } })
    expect(say(client, first, '+WPI')).toBe('QUORATE_LEASE_LOST')
    expect(say(client, first, '+ACK')).toBe('QUORATE_LEASE_LOST')
    expect(say(client, second, '+ACK')).toBe(ok)
  })

  test('gets from a new leader what was in hand, and nothing whose ack was answered', () => {
    const before = start(3, 'done', 'open')
    expect(say(before, next(before), '+ACK')).toBe(ok)
    const taken = next(before)
    const leader = taken.reply!.split('.')[3]!
    cluster.crash(leader, 'power')
    cluster.pass(2000)
    const client = cluster.client(cluster.names.find((name) => name !== leader)!)
    expect(next(client).text).toBe('open')
    cluster.start(leader)
    cluster.untilReady()
    cluster.pass(1000)
    expect(say(client, taken, '+ACK')).toBe('QUORATE_LEASE_LOST')
  })

  test('gets as base64 what is no line of text, or would pass for a header of the node', () => {
    const client = start(1)
    const odd = [
      ['Q-Ack', 'elsewhere'],
      ['q-error', 'QUORATE_INTERNAL'],
      ['Status', '503'],
      ['a\r\nq-offset', '7'],
      ['note', 'a\r\nq-offset: 7'],
      ['note', 'twice'],
      ['blank', ' a'],
      ['mark', '\ufeffa'],
      ['', ''],
    ] as const
    write(
      client,
      Uint8Array.of(0xff),
      odd.map(([key, value]) => ({ key, value: bytes(value) })),
    )
    const taken = next(client)
    expect(taken.headers).toMatchObject({ 'q-key-base64': '/w==', 'q-offset': '0' })
    expect(Object.keys(taken.headers)).toHaveLength(7 + odd.length)
    const decoded = odd.map((_, at) =>
      taken.headers[`q-header-${at}`]!.split(':').map((part) =>
        Buffer.from(part, 'base64').toString(),
      ),
    )
    expect(decoded).toEqual(odd)
    expect(say(client, taken, '')).toBe(ok)
  })

  test('is told of headers that find no room, and not held up by a value that no message holds', () => {
    const client = start(1)
    const many = Array.from({ length: 2000 }, (_, at) => ({ key: `h${at}`, value: null }))
    write(client, new Uint8Array(100_000), many)
    const { headers } = next(client)
    expect(Object.keys(headers).length - 7 + Number(headers['q-omitted'])).toBe(2001)
    write(client, bytes('large'), [], 'x'.repeat(2 ** 20))
    write(client, bytes('large'), [], 'behind it')
    expect(next(client).text).toBe('behind it')
  })

  test('is told the number of omitted headers if a record has more than a node decodes', () => {
    const client = start(1)
    write(client, bytes('key'), Array(40_000).fill({ key: 'h', value: null }))
    const { headers } = next(client)
    expect(Object.keys(headers).length - 7 + Number(headers['q-omitted'])).toBe(40_001)
  })

  const large = 'x'.repeat(100_000)
  test.each([
    ['empty', '', [['a', '']]],
    [
      'repeated beside a number',
      'k',
      [
        ['a', 'first'],
        ['a', 'second'],
        ['1', 'number'],
      ],
    ],
    [
      'repeated after an omitted one',
      large,
      [
        ['a', large],
        ['a', 'second'],
        ['b', ' '],
      ],
    ],
  ])('gets the same headers through every node when they are %s', (_what, key, given) => {
    const writer = start(3)
    const { leader } = writer.call('route', 'jobs').partitions[0]
    const headers = given.map(([name, value]) => ({ key: name!, value: bytes(value!) }))
    const [local, ...forwarded] = [leader, ...cluster.names.filter((name) => name !== leader)].map(
      (name) => {
        write(cluster.client(leader), bytes(key), headers)
        const client = cluster.client(name)
        const taken = next(client)
        expect(say(client, taken, '+ACK')).toBe(ok)
        return { ...taken.headers, 'q-offset': '', 'q-ack': '' }
      },
    )
    expect(forwarded).toEqual([local, local])
  })

  test('is told what is wrong with a subject', () => {
    const client = start(1)
    for (const [reply, code] of [
      ['$Q.1.next.mail.none', 'QUORATE_UNKNOWN_TOPIC'],
      ['$Q.1.next.m@il.jobs', 'QUORATE_INVALID_ARGUMENT'],
      ['$Q.1.next.jobs', 'QUORATE_UNKNOWN_SUBJECT'],
      ['$Q.1.ack.jobs', 'QUORATE_INVALID_REQUEST'],
      ['$Q.1.ack.n9.1-2', 'QUORATE_LEASE_LOST'],
    ]) {
      expect(say(client, { reply }, ''), reply).toBe(code)
    }
  })
})
