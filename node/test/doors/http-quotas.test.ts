// Quotas at the HTTP door. The tests of rates use fake timers, and the others real sockets and a scripted dispatcher.

import { once } from 'node:events'
import { Agent, request } from 'node:http'
import { text } from 'node:stream/consumers'
import type { Quota } from '@quorate/protocol/private'
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { type Direction, Quotas } from '../../src/access/quotas.ts'
import { CurrentAccess, type User } from '../../src/access/table.ts'
import { ConnectedCaller } from '../../src/api/caller.ts'
import { QuotaGate } from '../../src/doors/http/quota-gate.io.ts'
import { ada, globalHost, lockedTable, openApiDoor } from './http-api-door.ts'

const login = { user: 'ada', credential: 7 }
const asAda = { authorization: 'Bearer ada-token' }
const record = { value: 'x'.repeat(1000) }

describe('requests that wait for a rate', () => {
  afterEach(() => void vi.useRealTimers())

  /** Runs `connections` loops of requests for 20 seconds, and returns what they got and how long they waited. */
  async function flood(direction: Direction, connections: number, bytes: number, takesMs: number) {
    vi.useFakeTimers()
    const quota = { produceRate: 1_000_000, consumeRate: 1_000_000 }
    const access = new CurrentAccess(lockedTable(1, { ...ada, quota }), false)
    const gate = new QuotaGate(new Quotas(access, globalHost), access, 256)
    const caller = Object.assign(new ConnectedCaller('http', 1), { login })
    const served = Array<number>(connections).fill(0)
    const waitsMs: number[] = []
    const loop = async (connection: number): Promise<void> => {
      for (;;) {
        const beganMs = Date.now()
        const known = direction === 'produce' ? bytes : undefined
        const count = await gate.turn(caller, direction, Number.POSITIVE_INFINITY, known)
        waitsMs.push(Date.now() - beganMs)
        await new Promise((resolve) => setTimeout(resolve, takesMs))
        if (known === undefined) count(bytes)
        served[connection]! += bytes
      }
    }
    for (const connection of served.keys()) loop(connection).catch(() => {})
    await vi.advanceTimersByTimeAsync(20_000)
    caller.close()
    return { served, waitsMs }
  }

  // Guarantee 99.
  test.each(['produce', 'consume'] as const)(
    'a flood over 100 connections gets its %s rate, and each connection gets a share',
    async (direction) => {
      const { served } = await flood(direction, 100, 200_000, 20)
      const bytesPerSecond = served.reduce((sum, bytes) => sum + bytes) / 20
      expect(bytesPerSecond / 1_000_000).toBeGreaterThan(0.9)
      expect(bytesPerSecond / 1_000_000).toBeLessThan(1.1)
      expect(Math.min(...served)).toBeGreaterThan(0)
    },
  )

  test('idle long polls delay each other only when they begin', async () => {
    const { waitsMs } = await flood('consume', 100, 16, 5000)
    expect(Math.max(...waitsMs.slice(0, 100))).toBeLessThanOrEqual(500)
    expect(Math.max(...waitsMs.slice(100))).toBe(0)
  })
})

/** Opens a door at which a request is refused after `quotaWaitMs`. By default, none is refused during a test. */
async function openWithQuota(quota: Quota, quotaWaitMs = 60_000, changes: Partial<User> = {}) {
  const door = await openApiDoor({ locked: true, limits: { quotaWaitMs, quotaWaitersMax: 2 } })
  let index = 1
  const setQuota = (next: Quota): void => {
    index += 1
    door.access.adopt(lockedTable(index, { ...ada, ...changes, quota: next }))
  }
  setQuota(quota)
  const replies: Readonly<Record<string, object>> = {
    send: { results: [{ id: 'orders/0/0' }] },
    receive: { messages: [record] },
    read: { records: [record], next: 'a', ended: false },
  }
  door.script.serve = (call) => call.respond(replies[call.verb] ?? { ok: true })
  const { quotas } = door.node
  const ask = (line: string, body?: object, headers = {}) =>
    door.ask(line, body, { ...asAda, ...headers })
  /** Makes the user owe the bytes of 1,000 seconds at 1 KiB/s. */
  const overdraw = (direction: Direction) => quotas.charge({ login }, direction, 1001 * 1024)
  const turns = vi.spyOn(QuotaGate.prototype, 'turn')
  onTestFinished(() => turns.mockRestore())
  const untilTurns = (count: number) =>
    vi.waitUntil(() => turns.mock.calls.length >= count, { interval: 2, timeout: 10_000 })
  return { ...door, ask, setQuota, overdraw, untilTurns, usage: () => quotas.usage()[0]! }
}

describe('a rate at the HTTP door', () => {
  test('counts the bodies of sends and the replies of reads, also without a quota', async () => {
    const { ask, usage } = await openWithQuota({})
    await ask('POST topics/orders/records', record)
    await ask('POST topics/orders/records', record, { 'transfer-encoding': 'chunked' })
    const received = await ask('POST groups/g/topics/orders/receive')
    const read = await ask('GET topics/orders/records')
    await ask('POST leases/n1.1/ack')
    await ask('GET topics')
    expect(usage()).toMatchObject({
      produce: { bytes: 2 * JSON.stringify(record).length },
      consume: { bytes: received.bytes.byteLength + read.bytes.byteLength },
    })
  })

  // Guarantee 99.
  test('holds sends and reads back until the user may go on, but never a lease', async () => {
    const door = await openWithQuota({ produceRate: 1024, consumeRate: 1024 })
    const { ask, calls } = door
    door.overdraw('produce')
    door.overdraw('consume')
    const waiting = [
      ask('POST topics/orders/records', record),
      ask('POST topics/orders/records', record),
      ask('POST groups/g/topics/orders/receive'),
    ]
    await door.untilTurns(3)
    // Only two sends may wait at this door.
    expect((await ask('POST topics/orders/records', record)).status).toBe(429)
    for (const line of ['POST leases/n1.1/ack', 'POST leases/n1.1/extend', 'GET topics'])
      expect((await ask(line)).status).toBe(200)
    expect(calls.map(({ verb }) => verb)).toEqual(['ack', 'ack', 'list'])
    door.setQuota({})
    expect((await Promise.all(waiting)).map(({ status }) => status)).toEqual([200, 200, 200])
  })

  test('refuses with 429 what has waited too long, without applying or counting it', async () => {
    const door = await openWithQuota({ produceRate: 1024, consumeRate: 1024 }, 10)
    door.overdraw('produce')
    door.overdraw('consume')
    const before = door.usage().produce.bytes
    const answers = await Promise.all([
      door.ask('POST topics/orders/records', { value: 'x'.repeat(500_000) }),
      door.ask('POST groups/g/topics/orders/receive', { waitMs: 30 }),
      door.ask('GET topics/orders/tail'),
      door.ask('GET leases/n1.1/value'),
    ])
    for (const { status, headers, json } of answers) {
      expect([status, json.error.outcome, json.error.retriable]).toEqual([429, 'not-applied', true])
      expect(json.error.message).toMatch(/user ada is over its \w+ rate of 1024 bytes per second/)
      expect(Number(headers['retry-after'])).toBeGreaterThan(900)
    }
    expect([door.calls, door.usage().produce.bytes]).toEqual([[], before])
  })

  test('takes the time that a long poll was held from its waitMs, and keeps a batch small', async () => {
    const { ask, calls, node } = await openWithQuota({ consumeRate: 10_000 })
    for (const line of [
      'GET topics/orders/records?waitMs=9000',
      'POST groups/g/topics/t/receive',
    ]) {
      // The user owes a third of a second, whatever it has saved up.
      while (node.quotas.charge({ login }, 'consume', 100) < 333);
      await ask(line)
    }
    expect((calls[0]!.body as { waitMs: number }).waitMs).toBeLessThan(9000)
    expect(calls[1]!.pacing).toEqual({ waitedMs: expect.any(Number), replyBytesMax: 10_000 })
  })

  test('pauses an open event stream instead of ending it', async () => {
    const door = await openWithQuota({ consumeRate: 1024 }, 10)
    door.script.serve = (call) => {
      if (door.calls.length === 1) door.overdraw('consume')
      call.respond({ records: [record], next: `at-${door.calls.length}`, ended: false })
    }
    const stream = await door.begin('GET topics/orders/tail', undefined, asAda)
    await door.untilTurns(2)
    // This read is refused after the time that a stream must outlast.
    expect((await door.ask('GET topics/orders/records')).status).toBe(429)
    expect(door.calls).toHaveLength(1)
    door.setQuota({})
    let events = ''
    for await (const chunk of stream) {
      events += chunk
      if (events.includes('id: at-2')) break
    }
    expect(events).toMatch(/id: at-1\n.*id: at-2\n/s)
    expect(door.calls[1]!.body).toMatchObject({ after: 'at-1' })
  })
})

describe('a limit of connections at the HTTP door', () => {
  /** Opens a door at which the user's only connection is taken by a long poll. */
  async function openFull(quotaWaitMs?: number, changes?: Partial<User>) {
    const door = await openWithQuota({ maxConnections: 1 }, quotaWaitMs, changes)
    const arrived = Promise.withResolvers<void>()
    door.script.serve = (call) =>
      call.verb === 'receive' ? arrived.resolve() : call.respond({ ok: true })
    const poll = door.start('POST groups/g/topics/orders/receive', {}, asAda)
    await arrived.promise
    return { ...door, poll }
  }

  test('refuses further requests, except those for leases', async () => {
    const { ask, usage } = await openFull(10)
    const { status, headers, json } = await ask('GET topics')
    expect([status, headers['retry-after'], usage().connections]).toEqual([429, '1', 1])
    expect(json.error.message).toContain('user ada has reached its limit of 1 connection to')
    expect((await ask('POST leases/n1.1/ack')).status).toBe(200)
  })

  test('lets a request wait until another has ended', async () => {
    const { ask, poll, node } = await openFull()
    const connect = vi.spyOn(node.quotas, 'connect')
    const waiting = ask('GET topics')
    await vi.waitUntil(() => connect.mock.calls.length > 0, { interval: 2, timeout: 10_000 })
    poll.destroy()
    expect((await waiting).status).toBe(200)
  })

  test('leaves an admin and the console one more connection, but not for a stream', async () => {
    const admin = await openFull(10, { role: 'admin' })
    const raise = { quota: { maxConnections: 5 } }
    expect((await admin.ask('PATCH users/ada', raise)).status).toBe(200)
    expect((await admin.ask('GET cluster/changes/stream')).status).toBe(429)
    const { start, ask } = await openFull(10)
    const { headers } = await ask('POST /api/login', { token: 'ada-token' })
    const cookie = headers['set-cookie']![0]!.split(';', 1)[0]!
    const [response] = await once(start('GET topics', undefined, { cookie }), 'response')
    expect(response.statusCode).toBe(200)
  })

  test('does not count idle connections', async () => {
    const { port, node, usage } = await openWithQuota({ maxConnections: 1 })
    const agent = new Agent({ keepAlive: true })
    onTestFinished(() => agent.destroy())
    const get = async (): Promise<number> => {
      const sent = request({
        host: '127.0.0.1',
        port,
        path: '/api/v1/topics',
        headers: asAda,
        agent,
      })
      const [response] = await once(sent.end(), 'response')
      await text(response)
      return response.statusCode
    }
    expect(await Promise.all([get(), get(), get()])).toEqual([200, 200, 200])
    expect([Object.values(agent.freeSockets).flat().length, usage().connections]).toEqual([3, 0])
    expect(node.quotas.connect({ login }, () => {})).toBeDefined()
  })

  test('closes the newest long polls when it is lowered', async () => {
    const { setQuota, start, calls, poll } = await openFull()
    setQuota({ maxConnections: 2 })
    const newer = start('POST groups/g/topics/orders/receive', {}, asAda)
    await vi.waitUntil(() => calls.length === 2, { interval: 2, timeout: 10_000 })
    setQuota({ maxConnections: 1 })
    await once(newer, 'error')
    expect([poll.destroyed, calls[0]!.caller.closed]).toEqual([false, false])
  })
})
