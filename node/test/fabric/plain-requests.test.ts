// What standard NATS clients get for their requests over a fabric, with simulated nodes on the simulated NATS.

import { Simulation } from '@quorate/actors/testing'
import { chunksOf, decodeHeaders, emptyChunks, verbTable } from '@quorate/protocol'
import { type Bus, FabricSubjects } from '@quorate/protocol/private'
import { afterEach, beforeAll, describe, expect, test } from 'vitest'
import { Audit } from '../../src/access/audit.ts'
import { Guard } from '../../src/access/guard.ts'
import { Logins } from '../../src/access/logins.ts'
import { Quotas } from '../../src/access/quotas.ts'
import { CurrentAccess, openTable } from '../../src/access/table.ts'
import { ConnectedCaller } from '../../src/api/caller.ts'
import { zeroCounts } from '../../src/doors/nats/door-context.ts'
import { defaultNatsDoorLimits, type NatsDoorLimits } from '../../src/doors/nats/limits.ts'
import { WaitingRoom } from '../../src/doors/nats/waiting-room.ts'
import type { WireRequest } from '../../src/doors/nats/wire.ts'
import { PlainRequests } from '../../src/fabric/plain-requests.ts'
import { silentLog } from '../../src/observe/log.ts'
import { TimeShares } from '../../src/scheduling/time-shares.ts'
import type { TestClient } from '../node/client.ts'
import { TestCluster } from '../node/cluster.ts'
import { PlainClient } from './plain-client.ts'

describe('a cluster named shop', () => {
  const api = '$Q-shop.1'
  let cluster: TestCluster
  let plain: PlainClient
  /** A client inside a stream, which has all verbs and no `max_payload`. */
  let own: TestClient

  beforeAll(() => {
    const options = { fabric: { name: 'shop' }, nats: { payloadBytesMax: 4096 } }
    cluster = TestCluster.ready('plain', 3, options)
    own = cluster.client('n1')
    plain = new PlainClient(cluster)
    cluster.pass(100)
  })
  afterEach(() => expect(cluster.defects).toEqual([]))

  const endOf = (topic: string): number =>
    JSON.parse(plain.ask(`${api}.offsets.${topic}`, '{"partition":0,"at":"latest"}').text).offset
  const call = (path: string, body: object = {}) =>
    JSON.parse(own.wait(own.ask(`$Q.1.${path}`, chunksOf(Buffer.from(JSON.stringify(body))))).text)
  const receive = (topic: string, group = 'g'): { ack: string; attempt: number }[] =>
    JSON.parse(plain.ask(`${api}.receive.${group}.${topic}`, '{"max":100}').text).messages
  const failures = (): unknown[] =>
    cluster.names.flatMap((name) =>
      cluster.events(name, 'fabric.request-failed').map(({ fields }) => fields),
    )

  test('every node serves a share of the requests, and settles the leases of the others', () => {
    own.create('orders')
    const servers = new Set<string>()
    const concerns = (_from: string, to: string, subject: string): boolean => {
      if (subject.startsWith(`${api}.ack.`)) servers.add(to)
      return false
    }
    const watch = cluster.nats.begin({ kind: 'lost', concerns })
    for (let offset = 0; offset < 16; offset++) {
      const stored = plain.ask(`${api}.produce.orders`, `order ${offset}`)
      expect(JSON.parse(stored.text)).toMatchObject({ topic: 'orders', offset })
      const { text, headers, reply = '' } = plain.ask(`${api}.next.billing.orders`)
      expect([text, headers['q-ack']]).toEqual([`order ${offset}`, reply])
      expect(reply).toMatch(/^\$Q-shop\.1\.ack\.n\d\./)
      expect(plain.ask(reply, '+GET')).toMatchObject({ text, reply })
      expect(plain.ask(reply, '+ACK').text).toBe('{"ok":true}')
    }
    watch.end()
    expect([...servers].sort()).toEqual(['n1', 'n2', 'n3'])
    expect(plain.ask(`${api}.next.billing.orders`).code).toBe('404')
    expect(endOf('orders')).toBe(16)
    expect(JSON.parse(plain.ask(`${api}.describe.orders`).text).partitions).toBe(1)
    expect(plain.ask(`${api}.list`).text).toContain('"orders"')
    expect(plain.ask('$Q.1.list').code).toBe('no-responders')
  })

  test('send honours idempotency keys and delays, and cancel removes a delayed record', () => {
    own.create('sent')
    const send = (value: string, headers: Record<string, string>) =>
      JSON.parse(plain.ask(`${api}.send.sent`, value, headers).text)
    expect(send('once', { 'Nats-Msg-Id': '7' })).toMatchObject({ offset: 0 })
    expect(send('once', { 'Nats-Msg-Id': '7' })).toMatchObject({ offset: 0, duplicate: true })
    send('later', { 'q-delay': '1s' })
    const { id } = send('never', { 'q-delay': '1s' })
    expect(plain.ask(`${api}.cancel.sent`, JSON.stringify({ id })).code).toBe('ok')
    expect(receive('sent')).toMatchObject([{ value: 'once' }])
    cluster.pass(2000)
    expect(receive('sent')).toMatchObject([{ value: 'later' }])
  })

  test('timers and schedules are set, listed and cancelled by name', () => {
    own.create('timers')
    const ask = (verb: string, body: object) =>
      JSON.parse(plain.ask(`${api}.${verb}.timers`, JSON.stringify(body)).text)
    const timer = 'cart 17/ä'
    for (const value of ['old', 'new'])
      plain.ask(`${api}.send.timers`, value, { 'q-timer': timer, 'q-delay': '1h' })
    plain.ask(`${api}.send.timers`, 'v', { 'q-timer': 'report', 'q-cron': '0 0 1 1 *' })
    expect(ask('delayed', { timer }).records).toMatchObject([{ timer, value: 'new' }])
    expect(ask('cancel', { timer })).toEqual({ cancelled: true })
    expect(ask('delayed', {}).records).toMatchObject([{ schedule: { cron: '0 0 1 1 *' } }])
  })

  test('delayed splits its list into pages that fit max_payload', () => {
    own.create('pages')
    const values = [...'abcdefghijkl'].map((letter) => letter.repeat(600))
    for (const value of values) plain.ask(`${api}.send.pages`, value, { 'q-delay': '1h' })
    const listed: string[] = []
    let after: string | undefined
    do {
      const { code, text } = plain.ask(`${api}.delayed.pages`, JSON.stringify({ after }))
      expect(code).toBe('ok')
      const page = JSON.parse(text)
      listed.push(...page.records.map(({ value }: { value: string }) => value))
      after = page.next
    } while (after !== undefined)
    expect(listed).toEqual(values)
  })

  test('receive splits a backlog into replies that fit max_payload, without using up an attempt', () => {
    own.create('batches')
    for (let count = 0; count < 12; count++) own.produce('batches', 'x'.repeat(600))
    const sizes: number[] = []
    for (let batch = receive('batches'); batch.length > 0; batch = receive('batches')) {
      sizes.push(batch.length)
      for (const { ack, attempt } of batch)
        expect([attempt, plain.ask(ack, '+ACK').text]).toEqual([1, '{"ok":true}'])
    }
    expect(sizes).toEqual([4, 4, 4])
  })

  test('a message that is too large for receive becomes a dead letter, and fails no other', () => {
    own.create('huge')
    call('join.h', { topic: 'huge', retry: { attempts: 1 } })
    own.produce('huge', 'x'.repeat(5000))
    own.produce('huge', 'small')
    expect(plain.ask(`${api}.receive.h.huge`, '{"max":9}').code).toBe('QUORATE_PAYLOAD_TOO_LARGE')
    cluster.pass(500)
    expect(receive('huge', 'h')).toMatchObject([{ value: 'small', attempt: 1 }])
    expect(JSON.stringify(call('dlq-list.h').deadLetters)).toMatch(/huge\/0\/0 has \d+ bytes/)
  })

  test('all other verbs are refused by name', () => {
    const served = 'send cancel delayed receive produce next ack offsets describe list'.split(' ')
    for (const { verb, group, topic } of verbTable.filter(({ verb }) => !served.includes(verb))) {
      const { code, text } = plain.ask(`${api}.${verb}${group ? '.g' : ''}${topic ? '.t' : ''}`)
      expect([code, text]).toEqual(['QUORATE_UNSUPPORTED', expect.stringContaining(`: ${verb} is`)])
    }
    const { code, text } = plain.ask(`${api}.produce`)
    expect([code, text]).toEqual(['QUORATE_UNKNOWN_SUBJECT', expect.stringContaining(api)])
  })

  test('headers travel in both directions, except Nats-Request-Info', () => {
    own.create('headers')
    plain.ask(`${api}.produce.headers`, 'v', { 'q-key': 'k', to: 'é', 'nats-Request-INFO': '{}' })
    const { headers } = plain.ask(`${api}.next.g.headers`)
    expect(headers).toMatchObject({ 'q-key': 'k', to: 'é', 'q-offset': '0', 'q-attempt': '1' })
    expect(Object.keys(headers).filter((name) => /info|q-header/i.test(name))).toEqual([])
  })

  test('headers of a record that a NATS server would act on are sent as base64', () => {
    own.create('traced')
    own.produce('traced', 'v', { a: '1', 'Nats-Trace-Only': 'true', 'Nats-Msg-Id': '7' })
    const { headers, text, reply } = plain.ask(`${api}.next.g.traced`)
    const encoded = `${btoa('Nats-Trace-Only')}:${btoa('true')}`
    expect(headers).toMatchObject({ a: '1', 'q-header-1': encoded, 'Nats-Msg-Id': '7' })
    expect([text, headers['Nats-Trace-Only']]).toEqual(['v', undefined])
    expect(plain.ask(reply!).code).toBe('ok')
  })

  test('a request with malformed headers is refused, and stores nothing', () => {
    own.create('malformed')
    const blocks = [
      'HTTP/1.1\r\n\r\n',
      'NATS/1.0\r\nno colon\r\n\r\n',
      'NATS/1.0\r\na: b',
      'NATS/1.0\r\nq-key: \xff\r\n\r\n',
      'NATS/1.0\r\nq-kye: a\r\n\r\n',
    ]
    for (const block of blocks) {
      const { code } = plain.ask(`${api}.produce.malformed`, 'v', Buffer.from(block, 'latin1'))
      expect([block, code]).toEqual([block, 'QUORATE_INVALID_REQUEST'])
    }
    expect(endOf('malformed')).toBe(0)
  })

  test('without a reply subject, produce and ack work, next leases nothing, and a failure is logged', () => {
    own.create('oneway')
    plain.publish(`${api}.produce.oneway`, undefined, 'v')
    cluster.pass(100)
    plain.publish(`${api}.next.g.oneway`, undefined)
    cluster.pass(200)
    const { text, headers, reply = '' } = plain.ask(`${api}.next.g.oneway`)
    expect([text, headers['q-attempt']]).toEqual(['v', '1'])
    plain.publish(reply, undefined, '+ACK')
    plain.publish(`${api}.produce.missing`, undefined, 'v')
    cluster.pass(200)
    expect(plain.ask(reply, '+WPI').code).toBe('QUORATE_LEASE_LOST')
    expect(failures()).toContainEqual({
      subject: `${api}.produce.missing`,
      reason: expect.stringContaining('no such topic'),
    })
  })

  test.each([
    ['$JS.API.STREAM.DELETE.orders', 'begins with $'],
    ['$Q-shop.end.a.1', 'begins with $'],
    ['é'.repeat(513), 'has more than 1024 bytes'],
  ])('a request with a dangerous reply subject is dropped and logged (%#)', (reply, reason) => {
    const topic = `dropped${reply.length}`
    own.create(topic)
    let replies = 0
    const stop = plain.bus.subscribe(reply, () => replies++)
    plain.publish(`${api}.produce.${topic}`, reply, 'v')
    cluster.pass(100)
    stop()
    expect([replies, endOf(topic)]).toEqual([0, 0])
    expect(failures()).toContainEqual({
      subject: `${api}.produce.${topic}`,
      reason: `the reply subject ${reason}`,
    })
  })

  test('a record is not acknowledged by the report that nobody has received it', () => {
    own.create('unheard')
    own.produce('unheard', 'v')
    let ack = ''
    const concerns = (_from: string, _to: string, subject: string): boolean => {
      if (subject.startsWith(`${api}.ack.`)) ack = subject
      return false
    }
    const watch = cluster.nats.begin({ kind: 'lost', concerns })
    plain.publish(`${api}.next.g.unheard`, '_INBOX.gone')
    cluster.pass(500)
    watch.end()
    expect(plain.ask(ack, '+GET').text).toBe('v')
  })

  test('a record above max_payload fails its attempts, becomes a dead letter, and holds up no other', () => {
    own.create('large')
    call('join.g', { topic: 'large', retry: { attempts: 2, backoffMs: [100] } })
    // The value alone would fit.
    own.produce('large', 'x'.repeat(4090), { 'q-key': 'k' })
    own.produce('large', 'small', { 'q-key': 'k' })
    const replies = [1, 2, 3].map(() => plain.ask(`${api}.next.g.large`))
    const tooLarge = { code: 'QUORATE_PAYLOAD_TOO_LARGE', reply: undefined }
    expect(replies).toMatchObject([tooLarge, tooLarge, { text: 'small' }])
    const reason = /offset 0 in partition 0 of large has \d+ bytes, but the max_payload .* is 4096/
    expect(replies[0]?.text).toMatch(reason)
    cluster.pass(500)
    expect(JSON.stringify(call('dlq-list.g').deadLetters)).toMatch(reason)
  })

  test('+GET of a record above max_payload leaves its lease alone', () => {
    own.create('leased')
    own.produce('leased', 'x'.repeat(5000))
    const ack = own.wait(own.ask('$Q.1.next.g.leased', emptyChunks)).reply!.replace('$Q.1', api)
    expect(plain.ask(ack, '+GET').code).toBe('QUORATE_PAYLOAD_TOO_LARGE')
    cluster.pass(50)
    expect(plain.ask(ack, '+ACK').code).toBe('ok')
  })
})

describe('the limits on requests in progress', () => {
  /** Returns requests whose handler answers only when the test says so. */
  function limitedTo(limits: Partial<NatsDoorLimits>) {
    const host = new Simulation('limits').host('n1')
    const guard = new Guard(new CurrentAccess(openTable, false), new Audit(silentLog, host))
    const waiting: WireRequest[] = []
    const errors: unknown[] = []
    const bus: Bus = {
      isUp: true,
      payloadBytesMax: 4096,
      publish: (_to, _reply, _payload, headers) =>
        void (headers && errors.push(decodeHeaders(headers).get('q-error'))),
      subscribe: () => () => {},
      watch: () => () => {},
    }
    const context = {
      api: (request: WireRequest) => void waiting.push(request),
      counts: zeroCounts(),
      guard,
      limits: { ...defaultNatsDoorLimits, ...limits },
      log: silentLog,
      logins: new Logins({ guard, host, nonce: () => '' }),
      shares: new TimeShares(host),
      quotas: new Quotas(guard.current, host),
      waitingRoom: new WaitingRoom(0),
      monotonicMs: () => host.monotonicMs(),
      after: (delayMs: number, run: () => void) => void host.setTimer(run, delayMs),
      requestsInWork: { count: 0, bytes: 0 },
      strangerLog: silentLog,
    }
    const caller = new ConnectedCaller('nats', 0)
    const requests = new PlainRequests(bus, new FabricSubjects(), context, caller)
    // A request has 10 bytes of payload and 18 bytes of headers.
    const send = (): void =>
      requests.receive({
        subject: '$Q.1.produce.orders',
        reply: '_INBOX.a',
        payload: new Uint8Array(10),
        isNoResponders: false,
        headers: () => Buffer.from('NATS/1.0\r\na: b\r\n\r\n'),
      })
    return { send, waiting, errors, counts: context.counts }
  }

  test.each([
    { requestsPerClientMax: 2 },
    { requestBytesPerClientMax: 56 },
    { requestBytesMax: 20 },
  ])('beyond %j a request is refused until an earlier one is answered', (limits) => {
    const { send, waiting, errors, counts } = limitedTo(limits)
    for (let count = 0; count < 3; count++) send()
    expect([waiting.length, counts.requestsOverloaded]).toEqual([2, 1])
    waiting[0]?.respond({ payload: emptyChunks })
    send()
    expect([waiting.length, errors]).toEqual([3, ['QUORATE_OVERLOADED']])
  })

  test('a request that the port of a node would not accept is refused', () => {
    const { send, waiting, errors } = limitedTo({ maxPayloadBytes: 27 })
    send()
    expect([waiting, errors]).toEqual([[], ['QUORATE_PAYLOAD_TOO_LARGE']])
  })
})
