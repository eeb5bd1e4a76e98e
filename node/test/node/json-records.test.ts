// `read` and `receive` on a simulated cluster. ../full/node/json-records.test.ts has the long polls and the faults.
import { chunksOf, crc32c, emptyChunks, expiryHeader } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import { decodeCursor, encodeCursor } from '../../src/handlers/records/browse-cursor.ts'
import {
  admin,
  ask,
  bytes,
  client,
  clientAt,
  clients,
  cluster,
  create,
  group,
  leaderOf,
  messagesOf,
  nowMs,
  put,
  range,
  read,
  readAll,
  receive,
  refusal,
  say,
  topic,
  topicId,
  useCluster,
  valuesOf,
  write,
} from './json-rig.ts'

useCluster()

describe('a tombstone', () => {
  const headers = { 'q-key': 'k', 'q-tombstone': 'true' }
  const store = (verb: string, value: string, given: Record<string, string>, by = client) =>
    JSON.parse(by.wait(by.ask(`$Q.1.${verb}.${topic}`, chunksOf(bytes(value)), given)).text)

  test.each(['produce', 'send'])('of %s differs from an empty value at every node', (verb) => {
    create(1)
    for (const by of clients) {
      store(verb, '', headers, by)
      store(verb, '', { ...headers, 'q-tombstone': 'false' }, by)
      for (const flag of ['true', undefined]) {
        const answer = by.wait(by.ask(`$Q.1.next.${group()}.${topic}`, emptyChunks))
        expect(answer.headers['q-tombstone']).toBe(flag)
        by.wait(by.ask(answer.reply!, emptyChunks))
      }
    }
    const records = readAll({})
    expect(valuesOf(records)).toEqual(clients.flatMap(() => [undefined, '']))
    expect(records.flatMap((record) => Object.keys(record.headers))).toEqual([])
  })

  test.each(['produce', 'send'])('of %s needs a key and no value', (verb) => {
    create(1)
    const messageOf = (value: string, given: Record<string, string>): string =>
      store(verb, value, given).error.message
    expect(messageOf('', { 'q-tombstone': 'true' })).toContain('a tombstone needs a key')
    expect(messageOf('v', headers)).toContain('has no value, but the payload has 1 byte;')
    expect(messageOf('', { ...headers, 'q-tombstone': 'yes' })).toContain('true or false')
    expect(messageOf('', { 'q-tombston': 'true' })).toContain('did you mean q-tombstone?')
    expect(readAll({})).toEqual([])
  })

  test('can be delayed and deduplicated, and is not a repetition of an empty value', () => {
    create(1)
    const terms = { ...headers, 'q-delay': '1s', 'q-idempotency-key': 'once' }
    expect([0, 1].map(() => store('send', '', terms).duplicate)).toEqual([false, true])
    expect(store('send', '', { ...terms, 'q-tombstone': 'false' }).error.code).toBe(
      'QUORATE_IDEMPOTENCY_MISMATCH',
    )
    expect(receive({ waitMs: 5000 })).toMatchObject([{ key: 'k', value: null }])
  })
})

describe('read', () => {
  test('merges all partitions by time in both directions, and pages through any node', () => {
    create(7)
    let timeMs = 0
    for (const at of range(30)) {
      cluster.pass(5)
      if (at === 20) timeMs = Math.floor(cluster.node('n1').host!.wallMs())
      cluster.pass(5)
      put(at, (at * at) % 7)
    }
    const all = range(30).map(String)
    expect(valuesOf(readAll({ limit: 7 }))).toEqual(all)
    expect(valuesOf(readAll({ limit: 4, order: 'newest' }))).toEqual(all.toReversed())
    expect(valuesOf(read({ timeMs }).records)).toEqual(all.slice(20))
    expect(valuesOf(read({ timeMs, order: 'newest', limit: 2 }).records)).toEqual(['19', '18'])
    expect(valuesOf(read({ partition: 0, offset: 3 }).records)).toEqual(['21', '28'])
    const backwards = read({ partition: 0, offset: 1, order: 'newest' })
    expect(valuesOf(backwards.records)).toEqual(['7', '0'])
    expect(backwards).not.toHaveProperty('next')
  })

  test('refuses a position that does not fit, and says why', () => {
    create(2)
    const after = read({}).next!
    expect(refusal({ after, order: 'newest' })).toContain('another order')
    expect(refusal({ after, partition: 1 })).toContain('another order, partition')
    expect(refusal({ partition: 0, offset: 1 })).toContain('after the end of partition 0')
    expect(refusal({ partition: 2 })).toContain('has no partition 2')
    for (const odd of ['', '!', 'AAAA', '_'.repeat(9000)])
      expect(refusal({ after: odd })).toContain('after must be the value of next')
    create(2)
    expect(refusal({ after })).toContain('another topic')
  })

  test('has a cursor below 6 KiB for 1,024 partitions of very different lengths', () => {
    const scope = {
      topicId: 2 ** 52 - 1,
      backwards: false,
      hasGrown: false,
      partitions: range(1024),
    }
    const positions = range(1024).map((at) => 2 ** 45 + (at % 2) * 130_000_000)
    const cursor = encodeCursor(scope, positions)
    expect(cursor).toMatch(/^[\w-]{1,6143}$/)
    expect(decodeCursor(scope, cursor)).toEqual(positions)
  })

  test('reads backwards through batches of very different sizes', () => {
    create(1)
    const leader = clientAt(leaderOf(0))
    const batches = [range(40), [0], [0], range(3), [0]].map((each, at) =>
      each.map(() => 'x'.repeat(at % 3 === 0 ? 10 : 140_000)),
    )
    for (const values of batches) leader.write({ topicId, partition: 0, values })
    const records = readAll({ order: 'newest', maxValueBytes: 1 })
    expect(records.map(({ offset }) => offset)).toEqual(range(46).reverse())
  })

  test('cuts values between characters, and to what fits into a NATS message', () => {
    create(1)
    write([
      { value: bytes('a€€') },
      { value: Uint8Array.of(0xff, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80) },
      { value: new Uint8Array(300_000) },
      { key: new Uint8Array(300_000), value: bytes('kept') },
    ])
    expect(read({ maxValueBytes: 6, limit: 2 }).records).toMatchObject([
      { value: 'a€', valueBytes: 7, truncated: true },
      { valueBase64: '/4CAgICA', truncated: true },
    ])
    const [text, , control, longKey] = readAll({})
    expect(text).not.toHaveProperty('truncated')
    expect(control).toMatchObject({ valueBytes: 300_000, truncated: true })
    expect(control!.value!.length).toBeGreaterThan(140_000)
    expect(longKey).toMatchObject({ value: 'kept', large: true })
  })

  test('leaves out expired records, and shows a batch that cannot be decoded', () => {
    create(1)
    write([{ value: bytes('gone'), headers: [{ key: expiryHeader, value: bytes('5') }] }])
    write([{}, {}, {}], (batch) => {
      batch[batch.length - 12]! ^= 0xff
      // The checksum is at byte 17, and covers everything after it.
      new DataView(batch.buffer, batch.byteOffset).setUint32(17, crc32c(batch.subarray(21)))
      return batch
    })
    put('last', 0)
    const last = { value: 'last' }
    expect(readAll({ limit: 1 })).toMatchObject([{ offset: 1, undecodable: 3 }, last])
    expect(readAll({ order: 'newest' })).toMatchObject([last, { offset: 3, undecodable: 3 }])
  })
})

describe('receive', () => {
  test('fills a batch from all leaders, with one message for each key and in order', () => {
    create(3)
    for (const at of range(18)) put(at, at % 3, `key${at % 6}`)
    for (const round of range(3)) {
      const batch = receive({ max: 100 }, clients[round])
      expect(batch.map(({ value }) => Number(value)).sort((one, other) => one - other)).toEqual(
        range(6).map((at) => 6 * round + at),
      )
      expect(receive({ max: 100, waitMs: 0 })).toEqual([])
      for (const message of batch) expect(say(message, '+ACK').error).toBeUndefined()
    }
    for (const at of range(6)) put(at, at % 3)
    expect([receive({ max: 3 }).length, receive({}).length]).toEqual([3, 1])
  })

  test('returns the same JSON through every node', () => {
    create(1)
    const headers = [
      { key: '__proto__', value: bytes('a\r\nb') },
      { key: 'q-ack', value: Uint8Array.of(0xff) },
    ]
    for (const [offset, by] of clients.entries()) {
      write([{ value: Uint8Array.of(0xfe), headers }])
      expect(receive({}, by)).toEqual([
        {
          id: `${topic}/0/${offset}`,
          topic,
          partition: 0,
          offset,
          timestampMs: 1,
          timestamp: '1970-01-01T00:00:00.001Z',
          attempt: 1,
          key: null,
          headers: JSON.parse('{"__proto__":"a\\r\\nb","q-ack":"\\ufffd"}'),
          headersBase64: { 'q-ack': '/w==' },
          valueBase64: '/g==',
          ack: expect.stringMatching(/^\$Q\.1\.ack\.n\d\.[\d-]+$/),
        },
      ])
    }
  })

  test('costs no attempt for records that it leases but does not send', () => {
    create(3)
    const pending = ask({ waitMs: 5000 })
    cluster.pass(500)
    for (const at of range(3))
      clientAt(leaderOf(at)).askProduce(topic, '', { 'q-partition': `${at}` })
    expect(messagesOf(client.wait(pending))).toHaveLength(1)
    cluster.pass(20)
    expect(receive({ max: 9 })).toMatchObject([{ attempt: 1 }, { attempt: 1 }])
    for (const stage of ['waiting', 'gathering']) {
      const leaving = cluster.client('n2')
      if (stage === 'gathering') for (const at of range(3)) put('', at)
      ask({ max: 9, waitMs: 20_000 }, leaving)
      if (stage === 'waiting') cluster.pass(500)
      leaving.hangUp()
      cluster.pass(100)
      if (stage === 'waiting') for (const at of range(3)) put('', at)
      expect(receive({ max: 9 }).map(({ attempt }) => attempt)).toEqual([1, 1, 1])
    }
  })

  test('marks a record that is too large for JSON, whose lease then returns it raw', () => {
    create(1)
    const value = new Uint8Array(900_000).fill(0xff)
    write([{ key: bytes('k'), value }, ...range(3).map(() => ({ value: new Uint8Array(70_000) }))])
    const [large, ...none] = receive({ max: 9 })
    expect([large, none]).toMatchObject([{ key: 'k', large: true }, []])
    expect(large).not.toHaveProperty('value')
    for (const by of clients) expect(Buffer.compare(say(large!, '+GET', by).payload, value)).toBe(0)
    expect(receive({ max: 9 })).toMatchObject([{ attempt: 1 }, { attempt: 1 }])
    const [last] = receive({ max: 9 })
    expect(last).toMatchObject({ offset: 3, attempt: 1 })
    say(large!, '+ACK')
    expect(say(large!, '+GET').error).toBe('QUORATE_LEASE_LOST')
  })

  test('shows the member and the reason of a failure, and delivers a replayed dead letter', () => {
    create(1)
    put('mail', 0)
    const trace = () => client.call('trace', topic, { partition: 0, offset: 0 })
    const [first] = receive({ member: 'py-1' })
    expect(admin('group-describe').topics[0].connected).toMatchObject([
      { member: 'py-1', working: 1 },
    ])
    expect(admin('group-inflight').records).toMatchObject([{ member: 'py-1' }])
    const elsewhere = clientAt(cluster.names.find((name) => name !== leaderOf(0))!)
    expect(say(first!, '-NAK {"reason":7}').text).toContain('must be a string')
    say(first!, '-NAK {"reason":"SMTP \\"451\\"","delay":3000000000}', elsewhere)
    expect(trace().groups[0].error).toBe('SMTP "451"')
    expect(JSON.stringify(trace())).toContain('"member":"py-1"')
    const askedMs = nowMs()
    const [second] = receive({ waitMs: 20_000 })
    expect(Math.abs(nowMs() - askedMs - 3000)).toBeLessThan(100)
    say(second!, '+TERM bad')
    cluster.until('it is in the dead-letter queue', () => 'deadLetter' in trace().groups[0])
    const pending = ask({ waitMs: 20_000 })
    for (let page = admin('dlq-replay'); page.next;)
      page = admin('dlq-replay', { after: page.next })
    const [replayed] = messagesOf(client.wait(pending))
    expect(replayed).toMatchObject({ id: `${topic}/0/0`, value: 'mail', headers: {} })
    expect(say(replayed!, '+GET').text).toBe('mail')
  })

  test('obeys the filter of its group', () => {
    create(1)
    admin('join', { topic, filter: { kind: 'mail' } })
    for (const kind of ['sms', 'mail']) client.produce(topic, kind, { kind })
    expect(valuesOf(receive({ max: 9 }))).toEqual(['mail'])
  })

  test('filters a record whose value is too large, but not one whose headers are', () => {
    create(1)
    admin('join', { topic, filter: { kind: 'mail' } })
    const large = new Uint8Array(1_100_000)
    write([{ value: large }])
    write([{ headers: [{ key: 'large', value: large }] }])
    client.produce(topic, 'mail', { kind: 'mail' })
    expect(valuesOf(receive({ waitMs: 5000 }))).toEqual(['mail'])
    const stateOf = (offset: number) =>
      client.call('trace', topic, { partition: 0, offset }).groups[0].state
    cluster.pass(1000)
    expect([0, 1].map(stateOf)).toEqual(['filtered', 'dead-letter'])
  })
})
