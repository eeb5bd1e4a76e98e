// The produce and consume rates at the NATS door, in simulated time.
// Guarantee 99.
import { chunksOf, emptyChunks } from '@quorate/protocol'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { handlers } from '../../../src/handlers/modules.ts'
import { expectRate, kib, QuotaRig, recordOf, sumOf, times } from '../../doors/quota-rig.ts'
import { PlainClient } from '../../fabric/plain-client.ts'
import type { Pending } from '../../node/client.ts'

const rate = 100 * kib
const value = 'x'.repeat(kib)
const waitingBytes = 'quorate_door_throttled_bytes'
const answered = (all: readonly Pending[]): number => all.filter(({ answer }) => answer).length

describe('a producer over its rate', () => {
  test.each([1, 12])('gets that rate with %i connections, which share it', (count) => {
    const rig = new QuotaRig()
    rig.create('orders', { partitions: 4 })
    const user = rig.user({ produceRate: rate })
    const programs = times(count, () => rig.program(user))
    for (const each of programs) each.send('orders', 2400 / count, kib, { partitions: 4 })
    expectRate(
      rig.rateOf(() => sumOf(programs, 'storedBytes'), 10_000),
      rate,
    )
    const shares = programs.map(({ storedBytes }) => storedBytes)
    expect(Math.min(...shares)).toBeGreaterThan(Math.max(...shares) / 3)
    expect(rig.metric('quorate_door_request_bytes')).toBeLessThan(rate)
  })

  test.each([
    ['a backlog that outlasts its timeout', 1000, kib],
    ['batches that each take longer than its timeouts', 3, 700 * kib],
  ])('stores %s without a resend or a reconnect, and warns once', (_name, count, bytes) => {
    const rig = new QuotaRig()
    rig.create('orders', { partitions: 3 })
    const program = rig.program(rig.user({ produceRate: rate }))
    program.send('orders', count, bytes, { partitions: 3, deliveryTimeoutMs: 2000 })
    rig.cluster.pass(16_000)
    expect([program.errors, program.storedBytes]).toEqual([[], count * bytes])
    expect(program.wire.sentBytes).toBeLessThan(1.05 * count * bytes)
    expect(program.wire.connections).toBe(1)
    expect(program.warnings).toEqual([expect.stringContaining('has reached its produce rate')])
  })

  test('does not time out on a path that is too slow to reach the rate', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    const program = rig.program(rig.user({ produceRate: rate })).send('orders', 1)
    rig.cluster.pass(100)
    program.delayMs = 900
    program.send('orders', 500, kib, { deliveryTimeoutMs: 3000 })
    rig.cluster.pass(12_000)
    expect([program.errors, program.storedBytes]).toEqual([[], 501 * kib])
  })

  test('still times out if its node is gone', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    const program = rig.program(rig.user({ produceRate: rate }))
    program.send('orders', 1000, kib, { deliveryTimeoutMs: 2000 })
    rig.cluster.pass(4000)
    rig.cluster.crash('n1')
    rig.cluster.pass(7000)
    expect(program.errors.length + program.storedBytes / kib).toBe(1000)
    expect(program.errors[0]?.code).toBe('QUORATE_DELIVERY_TIMEOUT')
  })

  test('does not time out if a resend after a restart waits longer than its timeout', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    const user = rig.user({ produceRate: 4 * kib })
    const programs = times(3, () => rig.program(user))
    for (const each of programs) each.send('orders', 2, 40 * kib, { deliveryTimeoutMs: 5000 })
    rig.cluster.pass(2000)
    rig.cluster.crash('n1')
    rig.cluster.start('n1')
    rig.cluster.pass(60_000)
    expect(programs.flatMap(({ errors }) => errors)).toEqual([])
    expect(sumOf(programs, 'storedBytes')).toBe(240 * kib)
  })

  test('still times out for a partition that refuses every attempt, while others wait for the rate', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    const brokenId = rig.create('broken')
    const write = handlers.write
    const spy = vi.spyOn(handlers, 'write').mockImplementation((context, request) => {
      const respond: typeof request.respond = (results) =>
        request.respond(
          results.map((each) =>
            each.topicId === brokenId ? { ...each, error: 'QUORATE_TIMEOUT' } : each,
          ),
        )
      return write(context, { ...request, respond })
    })
    onTestFinished(() => spy.mockRestore())
    const program = rig.program(rig.user({ produceRate: 10 * kib }))
    program.send('orders', 1000).send('broken', 1, kib, { deliveryTimeoutMs: 2000 })
    rig.cluster.pass(40_000)
    expect(program.errors.map(({ code }) => code)).toEqual(['QUORATE_DELIVERY_TIMEOUT'])
  })

  test('gets no extra time for records that wait behind attempts which an outage makes fail', () => {
    const rig = new QuotaRig()
    rig.create('orders', { partitions: 8 })
    const program = rig.program(rig.user({ produceRate: rate })).send('orders', 1)
    rig.cluster.pass(100)
    const write = handlers.write
    const spy = vi.spyOn(handlers, 'write').mockImplementation((context, request) => {
      const respond: typeof request.respond = (results) =>
        request.respond(results.map((each) => ({ ...each, error: 'QUORATE_TIMEOUT' })))
      return write(context, { ...request, respond })
    })
    onTestFinished(() => spy.mockRestore())
    program.delayMs = 900
    program.send('orders', 8, 60 * kib, { partitions: 8, deliveryTimeoutMs: 3000 })
    rig.cluster.pass(3500)
    expect(program.errors.map(({ code }) => code)).toEqual(
      times(8, () => 'QUORATE_DELIVERY_TIMEOUT'),
    )
  })

  test('stores half messages that wait longer than their timeout', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    const { core } = rig.program(rig.user({ produceRate: 10 * kib }))
    const member = core.halfMember({ producerGroup: 'shop' }, () => {})
    const errors: unknown[] = []
    for (let count = 0; count < 8; count += 1) {
      const half = member.begin()
      const records = [recordOf('orders', new Uint8Array(20 * kib))]
      half.hold(records, { timeoutMs: 2000, ordered: false }, (error) => {
        errors.push(error)
        if (error === undefined) half.commit(() => {})
      })
      rig.cluster.pass(100)
    }
    rig.cluster.pass(16_000)
    expect([errors, rig.endOf('orders')]).toEqual([times(8, () => undefined), 8])
  })

  test('goes on at full speed when the rate is lifted', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    const name = rig.user({ produceRate: 10 * kib })
    const program = rig.program(name).send('orders', 1000)
    rig.cluster.pass(3000)
    rig.owner.call('user-set', { name, quota: { produceRate: 'unlimited' } })
    rig.cluster.pass(1000)
    expect(program.storedBytes).toBe(1000 * kib)
  })

  test('does not delay the consumer on its connection', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    const jobs = rig.create('jobs')
    const program = rig.program(rig.user({ produceRate: 10 * kib })).send('orders', 1000)
    rig.cluster.pass(2000)
    rig.fill(jobs, 1, 100)
    program.consume('jobs')
    rig.cluster.pass(1000)
    expect(program.attempts).toEqual(times(100, () => 1))
    expect(rig.owner.call('group-describe.g').topics[0].lag).toBe(0)
  })

  test('is sent few bytes twice when its connections exceed the room for waiting requests', () => {
    const rig = new QuotaRig()
    rig.create('orders', { partitions: 4 })
    const user = rig.user({ produceRate: 4096 * kib })
    const programs = times(6, () => rig.program(user))
    const settings = { partitions: 4, maxBatchBytes: 128 * kib }
    for (const each of programs) each.send('orders', 60, 100 * kib, settings)
    let mostBytes = 0
    for (let step = 0; step < 20; step += 1) {
      rig.cluster.pass(500)
      mostBytes = Math.max(mostBytes, rig.metric(waitingBytes))
    }
    expect(sumOf(programs, 'storedBytes')).toBe(36_000 * kib)
    expect(mostBytes).toBeLessThan(11 * kib * kib)
    expect(programs.reduce((sum, { wire }) => sum + wire.sentBytes, 0)).toBeLessThan(48_000 * kib)
    expect(rig.metric(waitingBytes)).toBe(0)
  })

  test('with a released client keeps its connection, gets the rate, and stores each record once', () => {
    const rig = new QuotaRig()
    rig.create('orders', { partitions: 8 })
    const program = rig.program(rig.user({ produceRate: rate }), true)
    program.send('orders', 2000, kib, { partitions: 8 })
    const sinceMs = rig.cluster.simulation.nowMs
    rig.cluster.until('all is stored', () => program.storedBytes === 2000 * kib, 30_000)
    expectRate(rig.cluster.simulation.nowMs - sinceMs, 19_000)
    expect([program.errors, program.storedBytes]).toEqual([[], 2000 * kib])
    expect(program.wire.connections).toBe(1)
    expect(program.wire.sentBytes).toBeLessThan(3 * 2000 * kib)
    expect(rig.endOf('orders')).toBe(250)
  })

  test('commits transactions that wait longer than their timeout', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    const { core } = rig.program(rig.user({ produceRate: 10 * kib }))
    const settings = { lingerMs: 0, deliveryTimeoutMs: 1000, compression: 'none' } as const
    const producer = core.producer({ ...settings, maxBatchBytes: kib, maxBufferedBytes: 2 ** 20 })
    const results: unknown[] = []
    for (let count = 0; count < 8; count += 1) {
      const records = [recordOf('orders', new Uint8Array(20 * kib))]
      producer.transactions.add(records, 2000, (error) => results.push(error))
      rig.cluster.pass(100)
    }
    rig.cluster.pass(16_000)
    expect(results).toEqual(times(8, () => undefined))
  })

  test('in a handler causes no second delivery', () => {
    const rig = new QuotaRig()
    rig.fill(rig.create('jobs'), 1, 40)
    rig.create('results')
    const program = rig.program(rig.user({ produceRate: kib })).consume('jobs', 'g', 'results')
    rig.cluster.pass(60_000)
    expect([program.errors, program.attempts]).toEqual([[], times(40, () => 1)])
    expect(rig.endOf('results')).toBe(40)
  })
})

describe('a standard client over its produce rate', () => {
  test('gets the rate and its records in order, while its other requests are answered', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    const { client } = rig.connect(rig.user({ produceRate: rate }), 'n1')
    const all = times(900, () => client.askProduce('orders', value))
    expectRate(
      rig.rateOf(() => answered(all) * kib),
      rate,
    )
    expect(client.wait(client.askJson('route', 'orders'), 100).error).toBeUndefined()
    rig.cluster.pass(2000)
    expect(all.map(({ answer }) => JSON.parse(answer!.text).offset)).toEqual(times(900, (at) => at))
  })

  test('is not read once it has filled its room, and loses no core message even if it hangs up', () => {
    const rig = new QuotaRig()
    const listener = rig.connect(rig.user({ consumeRate: kib }), 'n1').client
    listener.subscribe('news')
    const { client } = rig.connect(rig.user({ produceRate: 1024 * kib }), 'n1')
    const texts = times(1000, (at) => `${at}`.padEnd(10 * kib))
    for (const text of texts) client.publish('news', text)
    client.hangUp()
    expectRate(
      rig.rateOf(() => listener.heard.length * 10 * kib, 2000),
      1024 * kib,
    )
    expect(rig.metric(waitingBytes)).toBeLessThan(4.1 * kib * kib)
    rig.cluster.pass(7000)
    expect(listener.heard.map(({ text }) => Number(text))).toEqual(times(1000, (at) => at))
    expect([
      rig.metric(waitingBytes),
      rig.metric('quorate_door_connections{kind="client"}'),
    ]).toEqual([0, 2])
  })

  test('is charged only at its own node, and not again at the leader', () => {
    const rig = new QuotaRig(3)
    rig.create('orders')
    const leader = rig.leaderOf('orders')
    const user = rig.user({ produceRate: 10 * kib })
    const other = rig.cluster.names.find((name) => name !== leader)!
    const sent = [leader, other].map((node) => {
      const { client } = rig.connect(user, node)
      return times(40, () => client.askProduce('orders', value))
    })
    rig.cluster.pass(2000)
    for (const all of sent) expectRate(answered(all), 30)
  })

  test('loses no record without a reply subject when its node stops', () => {
    const rig = new QuotaRig(3)
    rig.create('orders')
    const { client } = rig.connect(rig.user({ produceRate: kib }), 'n2')
    for (let at = 0; at < 60; at += 1) client.publish('$Q.1.produce.orders', value)
    rig.cluster.pass(500)
    rig.cluster.stop('n2')
    rig.cluster.pass(1000)
    expect(rig.endOf('orders')).toBe(60)
  })

  test('on a fabric is slowed too, and so are its reads', () => {
    const rig = new QuotaRig(1, { fabric: { user: 'user1' } })
    const user = rig.user({ produceRate: 20 * kib, consumeRate: 10 * kib })
    expect(user).toBe('user1')
    rig.create('orders')
    const plain = new PlainClient(rig.cluster)
    rig.cluster.pass(200)
    for (let at = 0; at < 200; at += 1) plain.publish('$Q.1.produce.orders', undefined, value)
    expectRate(
      rig.rateOf(() => rig.endOf('orders') * kib),
      20 * kib,
    )
    const sinceMs = rig.cluster.simulation.nowMs
    for (let count = 0; count < 50;) if (plain.ask('$Q.1.next.g.orders').code === 'ok') count += 1
    expectRate(rig.cluster.simulation.nowMs - sinceMs, 4000)
    expect(rig.endOf('orders')).toBe(200)
  })
})

describe('standard clients on a fabric over their produce rate', () => {
  test('are refused when their room is full, and what is refused is not stored', () => {
    const rig = new QuotaRig(1, { fabric: { user: 'user1' } })
    rig.user({ produceRate: 1024 * kib })
    rig.create('orders')
    const plain = new PlainClient(rig.cluster)
    rig.cluster.pass(200)
    const replies = times(40, () => plain.start('$Q.1.produce.orders', 'x'.repeat(200 * kib)))
    const codes = replies.map((reply) => reply().code)
    expect(new Set(codes)).toEqual(new Set(['ok', 'QUORATE_OVERLOADED']))
    expect(rig.endOf('orders')).toBe(codes.filter((code) => code === 'ok').length)
    expect(rig.metric(waitingBytes)).toBe(0)
  })

  test('lose no waiting record when a node stops', () => {
    const rig = new QuotaRig(3, { fabric: { user: 'user1' } })
    rig.user({ produceRate: kib })
    rig.create('orders')
    const plain = new PlainClient(rig.cluster)
    rig.cluster.pass(200)
    for (let at = 0; at < 60; at += 1) plain.publish('$Q.1.produce.orders', undefined, value)
    rig.cluster.pass(500)
    expect(rig.metric(waitingBytes, 'n2')).toBeGreaterThan(0)
    rig.cluster.stop('n2')
    rig.cluster.pass(40_000)
    expect(rig.endOf('orders')).toBe(60)
  })
})

describe('doctor', () => {
  test.each([
    ['slow', 10 * kib, times(40, () => value)],
    ['stalled', kib, [value.repeat(50)]],
  ])('names the consume rate that has left a group %s', (_name, consumeRate, values) => {
    const rig = new QuotaRig()
    const topicId = rig.create('orders')
    const user = rig.user({ consumeRate })
    rig.program(user).consume('orders')
    for (let second = 0; second < 40; second += 1) {
      rig.owner.client.write({ topicId, partition: 0, values })
      rig.cluster.pass(1000)
    }
    expect(rig.owner.call('diagnose', { name: 'g' }).diagnoses).toMatchObject([
      {
        cause: expect.stringContaining(`a consume rate is slowing user ${user}`),
        scale: { limitedBy: 'rate' },
      },
    ])
  })

  test('remarks on a slowed producer, and calls its topic healthy', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    const user = rig.user({ produceRate: kib })
    rig.program(user).send('orders', 100)
    rig.cluster.pass(2000)
    const [diagnosis] = rig.owner.call('diagnose', { name: 'orders' }).diagnoses
    expect(diagnosis).toMatchObject({
      verdict: 'healthy',
      also: [{ cause: expect.stringContaining(`a produce rate is slowing user ${user}`) }],
    })
    expect(diagnosis.evidence.refusal).toBeUndefined()
  })
})

describe('a consumer over its rate', () => {
  test.each([
    ['consume', 1, false],
    ['consume', 8, false],
    ['consume', 2, true],
    ['stream', 1, false],
    ['stream', 8, false],
    ['stream', 2, true],
  ] as const)(
    'gets that rate by %s with %i connections (released: %s)',
    (way, count, isReleased) => {
      const rig = new QuotaRig()
      rig.fill(rig.create('orders', { partitions: 8 }), 8, 200)
      const user = rig.user({ consumeRate: rate })
      const programs = times(count, () => rig.program(user, isReleased))
      for (const [at, each] of programs.entries()) each[way]('orders', `g${at}`)
      expectRate(
        rig.rateOf(() => sumOf(programs, 'readBytes'), 10_000),
        rate,
      )
      for (const { errors, attempts, wire, warnings, readBytes } of programs) {
        expect([errors, wire.connections]).toEqual([[], 1])
        expect(attempts.filter((attempt) => attempt > 1)).toEqual([])
        expect(warnings).toEqual(isReleased ? [] : [expect.stringContaining('its consume rate')])
        expect(readBytes).toBeGreaterThan((3 * rate) / count)
        expect(wire.receivedBytes).toBeLessThan(1.2 * readBytes)
      }
    },
  )

  test('gets no burst when records reach many open fetches at once', () => {
    const rig = new QuotaRig()
    const topicId = rig.create('orders', { partitions: 16 })
    const program = rig.program(rig.user({ consumeRate: 10 * kib })).stream('orders')
    rig.cluster.pass(1000)
    rig.fill(topicId, 16, 8)
    rig.cluster.pass(100)
    expect(program.readBytes).toBeLessThan(25 * kib)
    rig.cluster.pass(14_000)
    expect(program.readBytes).toBeGreaterThan(128 * kib)
  })

  test('keeps its session while each record takes longer than any lease', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    for (let at = 0; at < 3; at += 1) rig.owner.client.produce('orders', 'x'.repeat(40 * kib))
    const program = rig.program(rig.user({ consumeRate: kib })).consume('orders')
    rig.cluster.pass(70_000)
    expect(program.attempts).toEqual([1, 1])
    rig.cluster.pass(15_000)
    expect([program.attempts, program.errors, program.wire.connections]).toEqual([[1, 1, 1], [], 1])
  })

  test.each([
    ['next', emptyChunks],
    ['receive', chunksOf(Buffer.from('{"max":100}'))],
  ])('gets that rate by %s, with each reply in the time of a long poll', (verb, body) => {
    const rig = new QuotaRig()
    rig.fill(rig.create('orders'), 1, 200)
    rig.join('g', 'orders')
    const { client } = rig.connect(rig.user({ consumeRate: 20 * kib }), 'n1')
    const sinceMs = rig.cluster.simulation.nowMs
    let bytes = 0
    while (rig.cluster.simulation.nowMs < sinceMs + 5000) {
      const { error, payload } = client.wait(client.ask(`$Q.1.${verb}.g.orders`, body), 450)
      expect([undefined, '404']).toContain(error)
      expect(payload.byteLength).toBeLessThan(5 * kib)
      bytes += payload.byteLength
    }
    expectRate(bytes, 6 * 20 * kib)
  })

  test('cannot read a leased value again and again', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    rig.owner.client.produce('orders', 'x'.repeat(12 * kib))
    const by = rig.connect(rig.user({ consumeRate: kib }), 'n1')
    const { reply } = by.send('$Q.1.next.g.orders', emptyChunks)
    const codes = times(3, () => by.send(reply!, chunksOf(Buffer.from('+GET'))).error)
    expect(codes).toEqual([undefined, undefined, 'QUORATE_OVERLOADED'])
  })

  test('is answered with an empty poll or a retriable error while its debt lasts, and can still acknowledge', () => {
    const rig = new QuotaRig()
    rig.create('orders')
    for (let at = 0; at < 2; at += 1) rig.owner.client.produce('orders', 'x'.repeat(20 * kib))
    const by = rig.connect(rig.user({ consumeRate: kib }), 'n1')
    const { reply } = by.send('$Q.1.next.g.orders', emptyChunks)
    expect(by.send('$Q.1.next.g.orders', emptyChunks).error).toBe('404')
    expect(by.call('receive.g.orders')).toEqual({ messages: [] })
    expect(by.ask('read.orders').text).toContain('has reached its consume rate')
    expect(by.send(reply!, emptyChunks).text).toBe('{"ok":true}')
    expect(rig.owner.call('group-inflight.g').records).toEqual([])
  })
})
