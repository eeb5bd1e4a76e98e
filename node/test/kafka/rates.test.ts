// Holds Kafka clients to the rates and the number of connections that their user may have.
import { chunksOf } from '@quorate/protocol'
import type { Quota } from '@quorate/protocol/private'
import { describe, expect, test } from 'vitest'
import type { KafkaDoorLimits } from '../../src/doors/kafka/limits.ts'
import { readResponse } from '../../src/doors/kafka/wire/reader.ts'
import { RightsRig } from '../access/rights-rig.ts'
import { job, pod } from '../doors/guarded-door.ts'
import { batchOf } from '../node/client.ts'
import { DoorRig, fetchFrame, frameOf, produceFrame, type RigLink } from './door-rig.ts'
import { bearerMessage, KafkaTestClient } from './support.ts'

const rate = 100_000

/** A door whose user `pod` has a quota, and whose user `job` has none. */
class QuotaRig extends DoorRig {
  #answered = 0

  constructor(quota: Quota, limits?: Partial<KafkaDoorLimits>) {
    super('locked', limits)
    this.setQuota(quota)
  }

  setQuota(quota: Quota): void {
    this.access.change([job, { ...pod, quota }])
  }

  asPod(): RigLink {
    return this.connectWith({ uris: ['spiffe://test/pod'] })
  }

  asJob(lifetimeMs = 60_000): RigLink {
    const link = this.connect()
    link.presentToken(this.access.issuer.issue({ sub: 'job' }, lifetimeMs))
    return link
  }

  /** Lets time pass. Every 10 ms, it answers the requests that have started with `detail`, and calls `step`. */
  serve(forMs: number, detail = 0, step = () => {}): void {
    for (let passedMs = 0; passedMs < forMs; passedMs += 10) {
      const due = this.started.slice(this.#answered)
      this.#answered += due.length
      for (const request of due) request.answer(detail)
      step()
      this.pass(10)
    }
  }

  bytesOf(user: string, direction: 'produce' | 'consume'): number | undefined {
    return this.door.context.quotas.usage().find((each) => each.user === user)?.[direction].bytes
  }
}

const produced = (link: RigLink) =>
  link.frames().map((frame) => readResponse({ api: 'Produce', version: 9 }, chunksOf(frame)).body)

function fetched(link: RigLink) {
  return link.frames().map((frame) => {
    const { body } = readResponse({ api: 'Fetch', version: 11 }, chunksOf(frame))
    const bytes = body.responses[0]?.partitions[0]?.records?.byteLength ?? 0
    return { throttleTimeMs: body.throttleTimeMs, bytes }
  })
}

describe('a produce rate', () => {
  // Guarantee 99.
  test.each([
    { connections: 1, bytes: 10_000, acks: -1 },
    { connections: 1, bytes: 10_000, acks: 0 },
    { connections: 20, bytes: 10_000, acks: -1 },
    { connections: 10, bytes: 70_000, acks: 0 },
  ])('holds against %j that ignore the throttle time, and loses nothing', (flood) => {
    const rig = new QuotaRig({ produceRate: rate })
    const count = 1_400_000 / flood.bytes / flood.connections
    const frames = Array.from({ length: count }, (_, id) => produceFrame(id, flood))
    for (let index = 0; index < flood.connections; index++) rig.asPod().send(...frames)
    rig.serve(1000)
    const before = rig.started.length
    rig.serve(10_000)
    const servedBytes = (rig.started.length - before) * flood.bytes
    expect(Math.abs(servedBytes - 10 * rate)).toBeLessThanOrEqual(flood.bytes + rate / 10)
    rig.serve(3000)
    const byCaller = [...Map.groupBy(rig.started, ({ caller }) => caller).values()]
    const ids = byCaller.map((requests) => requests.map(({ records }) => records?.pieces[0]?.[0]))
    expect(ids).toEqual(Array(flood.connections).fill([...frames.keys()]))
    expect(rig.closings).toEqual([])
  })

  test('is reported as the time until the debt is paid, and does not delay other requests or users', () => {
    const rig = new QuotaRig({ produceRate: rate })
    const [other, link] = [rig.asJob(), rig.asPod()]
    link.send(produceFrame(0), produceFrame(1, { bytes: 3 * rate }))
    rig.answer(0)
    rig.answer(1)
    expect(produced(link).at(-1)?.throttleTimeMs).toBeCloseTo(2000, -1)
    rig.asPod().send(produceFrame(0))
    rig.asPod().send(fetchFrame(0))
    other.send(produceFrame(0, { bytes: 3 * rate }))
    expect(rig.servedUsers).toEqual(['pod', 'pod', 'pod', 'job'])
    rig.answer(3)
    expect(produced(other)).toMatchObject([{ throttleTimeMs: 0 }])
    expect(rig.bytesOf('job', 'produce')).toBeCloseTo(3 * rate, -3)
  })

  test('keeps waiting frames out of the budget and clear of all deadlines, even after the client has left', () => {
    const rig = new QuotaRig({ produceRate: 1024 }, { idleMs: 20_000, connectDeadlineMs: 20_000 })
    const large = produceFrame(0, { bytes: 100_000, acks: 0 })
    rig.asPod().send(large)
    rig.answer(0)
    const [staying, leaving] = [rig.asPod().send(large), rig.asPod()]
    leaving.send(produceFrame(0, { acks: 0 })).hangUp()
    rig.pass(90_000)
    expect([rig.started.length, rig.door.context.budget.usedBytes]).toEqual([1, 0])
    expect([staying.paused, staying.isClosed]).toEqual([true, false])
    rig.pass(110_000)
    expect([rig.started.length, rig.closings]).toEqual([3, []])
  })

  test('lets waiting frames go when it is lifted, and does not charge those of a closed connection', () => {
    const rig = new QuotaRig({ produceRate: 1024 })
    rig.asPod().send(produceFrame(0, { bytes: 50_000 }), produceFrame(1))
    rig.access.change([{ ...job, quota: { produceRate: 1024 } }, pod])
    rig.pass()
    expect(rig.servedUsers).toEqual(['pod', 'pod'])

    const expiring = rig.asJob(2000)
    expiring.send(produceFrame(0, { bytes: 50_000 }), produceFrame(1, { bytes: 50_000 }))
    rig.answer(2)
    rig.pass(60_000)
    expect([expiring.answered(), rig.started.length]).toEqual([[0], 3])
    expect(rig.closings).toMatchObject([{ reason: 'login-expired' }])
    expect(rig.bytesOf('job', 'produce')).toBeLessThan(51_000)
  })

  // Guarantee 99.
  test('lets a producer without acknowledgements reach its new token in time, and charges it for that', () => {
    const rig = new QuotaRig({})
    rig.access.change([{ ...job, quota: { produceRate: 1024 } }])
    const link = rig.asJob(10_000)
    const authBytes = Buffer.from(bearerMessage(rig.access.issuer.issue({ sub: 'job' }, 600_000)))
    link.send(
      ...Array.from({ length: 5 }, (_, id) => produceFrame(id, { bytes: 20_000, acks: 0 })),
      frameOf('SaslHandshake', 1, { mechanism: 'OAUTHBEARER' }),
      frameOf('SaslAuthenticate', 1, { authBytes }),
      produceFrame(5, { acks: 0 }),
    )
    rig.serve(6000)
    expect(rig.started).toHaveLength(1)
    rig.serve(6000)
    expect([rig.started.length, rig.closings]).toEqual([5, []])
    rig.pass(80_000)
    expect(rig.started).toHaveLength(5)
    rig.pass(10_000)
    expect(rig.started).toHaveLength(6)
  })

  test('bounds what an expiring token lets through, and reports the loss of the rest', () => {
    const rig = new QuotaRig({})
    rig.access.change([{ ...job, quota: { produceRate: 1024 } }])
    const link = rig.asJob(5000)
    const frame = produceFrame(0, { bytes: 2 ** 20, acks: 0 })
    link.send(...Array.from({ length: 20 }, () => frame))
    rig.serve(7000)
    expect([rig.started.length, link.isClosed]).toEqual([17, true])
    expect(rig.door.context.requestCounts.samples()).toContainEqual({
      value: 1,
      labels: { api: 'Produce', error: 'THROTTLING_QUOTA_EXCEEDED' },
    })
  })
})

describe('a consume rate', () => {
  // Guarantee 99.
  test.each([
    { connections: 1, bytes: 25_000, obeys: false },
    { connections: 20, bytes: 25_000, obeys: false },
    { connections: 4, bytes: 100_000, obeys: true },
  ])('holds against %j, and serves them in turn', ({ connections, bytes, obeys }) => {
    const rig = new QuotaRig({ consumeRate: rate })
    const consumers = Array.from({ length: connections }, () => ({
      link: rig.asPod(),
      bytes: 0,
      pauseMs: 0,
    }))
    const step = () => {
      for (const consumer of consumers) {
        const [response] = fetched(consumer.link)
        consumer.bytes += response?.bytes ?? 0
        if (response) consumer.pauseMs = obeys ? response.throttleTimeMs : 0
        if (consumer.pauseMs > 0) consumer.pauseMs = Math.max(0, consumer.pauseMs - 10)
        else if (consumer.pauseMs === 0) {
          consumer.link.send(fetchFrame(0))
          consumer.pauseMs = -1
        }
      }
    }
    rig.serve(500, bytes, step)
    expect(rig.bytesOf('pod', 'consume')).toBeLessThanOrEqual(1.5 * rate + bytes)
    for (const consumer of consumers) consumer.bytes = 0
    const readsBefore = rig.started.length
    rig.serve(20_000, bytes, step)
    const shares = consumers.map((consumer) => consumer.bytes)
    expect(shares.reduce((sum, each) => sum + each) / 20 / rate).toBeCloseTo(1, 1)
    expect(Math.max(...shares) - Math.min(...shares)).toBeLessThanOrEqual(bytes)
    expect((rig.started.length - readsBefore) * bytes).toBeLessThan(1.1 * 20 * rate)
  })

  test('answers a Fetch within half a second however large the debt is', () => {
    const rig = new QuotaRig({ consumeRate: rate })
    const link = rig.asPod().send(fetchFrame(0), fetchFrame(1))
    rig.answer(0, 61 * rate)
    rig.pass(500)
    expect(fetched(link)).toEqual([
      { throttleTimeMs: 60_000, bytes: 61 * rate },
      { throttleTimeMs: expect.closeTo(29_750, -1), bytes: 0 },
    ])
  })

  test('passes the turn on if a connection closes during its read or its wait', () => {
    const rig = new QuotaRig({ consumeRate: rate })
    rig.asPod().send(fetchFrame(0))
    rig.answer(0, 1.1 * rate)
    const links = [1, 2, 3].map(() => rig.asPod().send(fetchFrame(0)))
    rig.pass(200)
    expect(rig.started).toHaveLength(2)
    links[1]!.hangUp()
    links[0]!.hangUp()
    rig.pass()
    rig.answer(2, 10)
    expect(fetched(links[2]!)).toMatchObject([{ bytes: 10 }])
  })
})

test('a user has at most its number of connections, and loses the newest if that is lowered', () => {
  const rig = new QuotaRig({ maxConnections: 2 })
  const connect = () => rig.asPod().send(produceFrame(0))
  const links = [connect(), connect(), connect()]
  expect(links.map(({ isClosed }) => isClosed)).toEqual([false, false, true])
  expect(rig.closings).toMatchObject([
    { reason: 'user-connections-full', text: expect.stringMatching(/user pod .* of 2 /) },
  ])
  links[0]!.hangUp()
  const newest = connect()
  rig.setQuota({ maxConnections: 1 })
  rig.serve(20)
  expect([links[1]!.isClosed, newest.isClosed, newest.answered()]).toEqual([false, true, [0]])
})

test('a renewed login counts as one connection, and a SASL login above the limit gets no final error', () => {
  const rig = new QuotaRig({})
  rig.access.change([{ ...job, quota: { maxConnections: 1 } }])
  const token = rig.access.issuer.issue({ sub: 'job' }, 60_000)
  expect(rig.asJob().presentToken(token)?.errorCode).toBe(0)
  expect(rig.connect().presentToken(token)).toBeUndefined()
  expect(rig.closings).toMatchObject([{ reason: 'user-connections-full' }])
})

test('a node sizes its Fetch responses by the rate, and ends a long poll when the token expires', () => {
  const rig = new RightsRig(1, { kafka: true, issuer: true }).lock()
  rig.create('orders')
  rig.loginKind = 'oidc'
  const name = rig.addUser(['produce orders', 'consume orders'])
  rig.owner.call('user-set', { name, quota: { consumeRate: rate } })
  const client = new KafkaTestClient(rig.cluster)
  expect(client.logInWithToken(rig.cluster.issuer.issue({ sub: name }, 5000))).toBe(0)
  const batch = batchOf({ values: ['x'.repeat(10_000)] })
  for (let count = 0; count < 30; count++) client.produce('orders', batch)

  const startMs = rig.cluster.simulation.nowMs
  const sizes: number[] = []
  for (let offset = 0; offset < 30; offset += sizes.at(-1) || 30)
    sizes.push(client.fetch('orders', [offset])[0]?.values.length ?? 0)
  // The first responses are larger, because the user's token bucket is still full.
  expect(sizes).toEqual([...Array(5).fill(2), ...Array(20).fill(1)])
  expect(rig.cluster.simulation.nowMs - startMs).toBeCloseTo(1900, -2)

  rig.cluster.pass(500)
  expect(client.fetch('orders', [30], { maxWaitMs: 30_000 })[0]?.values).toEqual([])
  expect(rig.cluster.simulation.nowMs - startMs).toBeLessThan(6000)
})
