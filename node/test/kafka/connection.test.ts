import { chunksOf, joinChunks } from '@quorate/protocol'
import { describe, expect, test, vi } from 'vitest'
import { kafkaErrors } from '../../src/api/kafka-errors.ts'
import { readResponse } from '../../src/doors/kafka/wire/reader.ts'
import { DoorRig, fetchFrame, framed, lengthOf, produceFrame } from './door-rig.ts'

const range = (length: number) => Array.from({ length }, (_, index) => index)
const headerOnly = (key: number, version: number) =>
  framed(Uint8Array.of(0, key, 0, version, 0, 0, 0, 7))
const large = { bytes: 100_000 }
/** There is room for two large requests. */
const tight = { requestBytesMax: 250_000, frameBytesMax: 250_000 }

describe('requests of one connection', () => {
  test('are answered in order while up to 64 Produce requests run concurrently', () => {
    const rig = new DoorRig()
    const link = rig.connect().send(...range(70).map((id) => produceFrame(id)))
    for (const position of range(63)) rig.answer(63 - position)
    expect(rig.started).toHaveLength(64)
    expect(link.answered()).toEqual([])
    rig.answer(0)
    expect(link.answered()).toEqual(range(64))
    expect(rig.started.map(({ records }) => records?.pieces[0]?.[0])).toEqual(range(70))
  })

  test('wait while 8 MiB of Produce requests are in progress', () => {
    const rig = new DoorRig()
    rig.connect().send(...range(12).map((id) => produceFrame(id, { bytes: 2 ** 20 })))
    expect(rig.started.length).toBe(8)
    rig.answer(0)
    expect(rig.started.length).toBe(9)
  })

  test('use the time share of their address until the client has logged in', () => {
    const rig = new DoorRig('locked')
    const peers = ['10.0.0.1:1', '10.0.0.1:2', '10.0.0.1:3', '10.0.0.2:1']
    const links = peers.map((peer) => rig.connect(peer))
    const served: string[] = []
    const { shares } = rig.door.context
    const spent = vi.spyOn(shares, 'isSpent', 'get').mockReturnValue(true)
    for (const link of links) {
      vi.spyOn(link, 'write').mockImplementation(() => {
        served.push(link.peer)
        // The request uses up its slice, which the connection and then the rotation notice.
        spent.mockReturnValueOnce(true).mockReturnValueOnce(true).mockReturnValueOnce(true)
      })
      link.send(headerOnly(18, 5))
    }
    spent.mockReturnValue(false)
    rig.pass()
    expect(served.slice(0, 2)).toEqual([peers[0], peers[3]])
  })

  test('run alone unless they are Produce requests', () => {
    const rig = new DoorRig()
    const link = rig.connect().send(produceFrame(0), fetchFrame(1), fetchFrame(2), produceFrame(3))
    for (const position of range(4)) {
      expect(rig.started).toHaveLength(position + 1)
      rig.answer(position)
      expect(link.answered()).toEqual([position])
    }
  })

  test('wait for the next turn, in order, when the time share is used up', () => {
    const rig = new DoorRig()
    const { shares } = rig.door.context
    const spent = vi
      .spyOn(shares, 'isSpent', 'get')
      .mockImplementation(() => rig.started.length > 0)
    rig.connect().send(produceFrame(0), produceFrame(1)).send(produceFrame(2))
    expect(rig.started).toHaveLength(1)
    spent.mockRestore()
    rig.pass()
    expect(rig.started.map(({ records }) => records?.pieces[0]?.[0])).toEqual([0, 1, 2])
  })

  test('may arrive byte by byte, and pass large batches on without a copy', () => {
    const rig = new DoorRig()
    const link = rig.connect()
    for (const byte of produceFrame(5)) link.send(Uint8Array.of(byte))
    expect([...joinChunks(rig.started[0]!.records!)]).toEqual(Array(10).fill(5))
    const frame = produceFrame(6, large)
    link.send(frame.subarray(0, 50_000)).send(frame.subarray(50_000))
    expect(rig.started[1]!.records!.pieces.map(({ buffer }) => buffer === frame.buffer)).toEqual([
      true,
      true,
    ])
  })

  test('get no response with acks=0, and close the connection if such a request fails', () => {
    const rig = new DoorRig()
    const link = rig.connect().send(...range(4).map((id) => produceFrame(id, { acks: id % 2 })))
    rig.answer(0)
    rig.answer(3)
    rig.answer(2, kafkaErrors.NOT_LEADER_OR_FOLLOWER)
    rig.answer(1)
    expect([link.answered(), link.isClosed]).toEqual([[1], true])
    expect(rig.closings).toMatchObject([{ reason: 'produce-failed', clientId: 'rig' }])
    expect(rig.door.requestCounts.samples()).toEqual([
      { value: 3, labels: { api: 'Produce', error: 'NONE' } },
      { value: 1, labels: { api: 'Produce', error: 'NOT_LEADER_OR_FOLLOWER' } },
    ])
  })

  test('are all stored if a producer with acks=0 hangs up straight after sending', () => {
    const rig = new DoorRig()
    const produces = range(100).map((id) => produceFrame(id, { acks: 0 }))
    rig
      .connect()
      .send(...produces, fetchFrame(100), lengthOf(9))
      .hangUp()
    for (const position of range(100)) rig.answer(position)
    expect([rig.started.length, rig.door.connections, rig.door.context.budget.usedBytes]).toEqual([
      100, 0, 0,
    ])
  })
})

describe('a refusal', () => {
  test('of a newer ApiVersions has the form of version 0, and the client can ask again', () => {
    const link = new DoorRig().connect()
    const frame = chunksOf(link.exchange(headerOnly(18, 5))!)
    expect(readResponse({ api: 'ApiVersions', version: 0 }, frame)).toMatchObject({
      correlationId: 7,
      body: {
        errorCode: kafkaErrors.UNSUPPORTED_VERSION,
        apiKeys: [{ apiKey: 18, minVersion: 0, maxVersion: 4 }],
      },
    })
    const { apiKeys } = link.ask('ApiVersions', 4, {})!
    expect(apiKeys.slice(0, 2)).toEqual([
      { apiKey: 0, minVersion: 0, maxVersion: 9 },
      { apiKey: 1, minVersion: 4, maxVersion: 13 },
    ])
    expect(apiKeys.map(({ apiKey }) => apiKey)).not.toContain(78)
  })

  test.for([
    ['ShareGroupHeartbeat', 'no share groups'],
    ['StreamsGroupHeartbeat', 'group.protocol=classic'],
  ] as const)('of %s tells both the client and the log why', ([api, reason]) => {
    const rig = new DoorRig()
    const text = expect.stringContaining(reason)
    expect(rig.connect().ask(api, 0, {})).toMatchObject({
      errorCode: kafkaErrors.UNSUPPORTED_VERSION,
      errorMessage: text,
    })
    expect(rig.closings).toMatchObject([{ reason: 'unsupported', text }])
  })

  test.each([
    ['unsupported', 'ShareFetch is not', headerOnly(78, 0)],
    ['unsupported', 'the key 200', headerOnly(200, 0)],
    ['unsupported', 'Produce version 2 is not supported, only versions 3 to 9', headerOnly(0, 2)],
    ['protocol-error', 'Produce version 9', headerOnly(0, 9)],
    ['protocol-error', 'inside its header', lengthOf(0)],
    ['frame-too-large', 'has 104857601 bytes', lengthOf(100 * 2 ** 20 + 1)],
    ['frame-too-large', 'has 4294967295 bytes', lengthOf(-1)],
    ['protocol-error', 'uses HTTP', Buffer.from('GET / HTTP/1.1')],
    ['protocol-error', 'uses NATS', Buffer.from('CONNECT {}')],
    ['protocol-error', 'uses TLS', Uint8Array.of(0x16, 3, 1, 2)],
  ])('follows the earlier responses, closes, and logs %s: %s', (reason, text, bytes) => {
    const rig = new DoorRig()
    const link = rig.connect().send(produceFrame(0), bytes, produceFrame(2))
    rig.answer(0)
    expect([link.answered(), link.isClosed, rig.started.length]).toEqual([[0], true, 1])
    expect(rig.closings).toMatchObject([{ reason, text: expect.stringContaining(text) }])
    rig.pass(3000)
    expect([rig.door.connections, rig.door.context.budget.usedBytes]).toEqual([0, 0])
  })

  test('is logged 20 times a minute for each reason', () => {
    const rig = new DoorRig()
    for (const _ of range(50)) rig.connect().send(lengthOf(0))
    rig.connect().send(headerOnly(78, 0))
    expect(rig.closings).toHaveLength(21)
  })
})

// Invariant 12.
describe('memory', () => {
  test('is reserved for large frames in order, and freed if a frame does not arrive within 30 s', () => {
    const rig = new DoorRig('open', tight)
    const stalled = rig.connect().send(lengthOf(140_000))
    const next = rig.connect().send(lengthOf(200_000))
    const last = rig.connect().send(produceFrame(0, large))
    rig.connect().send(produceFrame(1), produceFrame(2))
    rig.pass(29_000)
    expect([stalled.isClosed, last.paused, rig.started.length]).toEqual([false, true, 1])
    rig.pass(30_000)
    expect([stalled.isClosed, next.isClosed, last.paused]).toEqual([true, false, true])
    rig.pass(2000)
    expect([next.isClosed, last.isClosed, last.paused]).toEqual([true, false, false])
    expect(rig.started).toHaveLength(3)
    expect(rig.closings).toMatchObject(Array(2).fill({ reason: 'frame-timeout' }))
  })

  test('is granted to one frame at a time that is larger than all of it', () => {
    const rig = new DoorRig('open', { requestBytesMax: 80_000, requestBytesPerUserMax: 40_000 })
    rig.connect().send(fetchFrame(0))
    for (const id of range(2)) rig.connect().send(produceFrame(id, large))
    expect(rig.started).toHaveLength(2)
    rig.answer(1)
    rig.pass()
    expect(rig.started).toHaveLength(3)
  })

  test('is saved by small Fetch responses once a quarter of that for responses is in use', () => {
    const rig = new DoorRig('open', { responseBytesMax: 400_000 })
    for (const position of range(3)) {
      rig.connect().send(fetchFrame(0)).stuck = true
      rig.answer(position, 70_000)
    }
    expect(rig.started.map((each) => each.fetchBytesMax)).toEqual([undefined, undefined, 32_768])
  })

  test('stays reserved until a Produce request ends, even if its client has left', () => {
    const rig = new DoorRig('open', tight)
    rig.connect().send(produceFrame(0, large), produceFrame(1, large)).hangUp()
    rig.connect().send(lengthOf(200_000)).hangUp()
    rig.connect().send(produceFrame(2, large))
    rig.pass(40_000)
    expect(rig.started).toHaveLength(2)
    for (const position of range(3)) rig.answer(position)
    expect(rig.door.context.budget.usedBytes).toBe(0)
  })

  test('is not reserved for the frame after a waiting Fetch, and the Fetch notices a disconnect', () => {
    const rig = new DoorRig('open', tight)
    const link = rig.connect().send(fetchFrame(0), lengthOf(200_000))
    expect(rig.door.context.budget.usedBytes).toBeLessThan(100)
    link.hangUp()
    expect(rig.started[0]!.caller.closed).toBe(true)
  })

  test('is limited to one large response for a client that stops reading, which can resume minutes later', () => {
    const rig = new DoorRig()
    const link = rig.connect().send(...range(2000).map(fetchFrame))
    link.stuck = true
    rig.answer(0, 100_000)
    rig.pass(300_000)
    expect([rig.started.length, link.paused, link.isClosed]).toEqual([1, true, false])
    link.backlogBytes = 0
    link.handlers.drained?.()
    rig.pass()
    expect([rig.started.length, rig.door.context.unsentBytes]).toEqual([2, 0])
  })

  test('of a large fetch is reused only after its response has been sent', () => {
    const rig = new DoorRig()
    const fetchWithoutReading = () => {
      const link = rig.connect().send(fetchFrame(0))
      link.stuck = true
      rig.answer(rig.started.length - 1, 600_000)
      rig.pass(2000)
      return { link, buffer: link.pieces.find(({ length }) => length === 600_000)!.buffer }
    }
    const [first, second] = [fetchWithoutReading(), fetchWithoutReading()]
    first.link.backlogBytes = 0
    first.link.handlers.drained?.()
    const all = [first, second, fetchWithoutReading(), fetchWithoutReading()]
    const buffers = all.map(({ buffer }) => buffer)
    expect(buffers.map((buffer) => buffers.indexOf(buffer))).toEqual([0, 1, 0, 3])
  })

  test('for responses has a limit, at which clients that do not read are closed', () => {
    const rig = new DoorRig('open', { responseBytesMax: 150_000 })
    for (const position of range(3)) {
      rig.connect().send(fetchFrame(0)).stuck = true
      rig.answer(position, 100_000)
    }
    expect(rig.connect().ask('ApiVersions', 3, {})?.errorCode).toBe(0)
    rig.pass(11_000)
    expect(rig.closings).toMatchObject([{ reason: 'responses-full' }, { reason: 'slow-consumer' }])
    expect(rig.door.context.unsentBytes).toBeLessThan(150_000)
  })
})

describe('the door', () => {
  test('closes a connection after ten idle minutes, but not while its request waits', () => {
    const rig = new DoorRig()
    const [idle, waiting] = [rig.connect(), rig.connect().send(fetchFrame(0))]
    rig.pass(599_000)
    expect(idle.isClosed).toBe(false)
    rig.pass(2000)
    expect([idle.isClosed, waiting.isClosed]).toEqual([true, false])
  })

  test('logs a client that has waited for a NATS greeting, but no TCP health check', () => {
    const rig = new DoorRig()
    const nats = rig.connect()
    rig.connect().hangUp()
    rig.pass(2000)
    nats.hangUp()
    expect(rig.access.logged('kafka.connection-idle')).toMatchObject([
      { text: expect.stringContaining('NATS') },
    ])
  })

  test('closes the connections beyond its limit, and all connections while the node cannot serve', () => {
    const rig = new DoorRig('open', { connectionsMax: 2 })
    expect(range(3).map(() => rig.connect().isClosed)).toEqual([false, false, true])
    rig.unavailable = 'out of date'
    rig.pass(1001)
    rig.connect().send(produceFrame(0))
    expect([rig.door.connections, rig.started.length]).toEqual([0, 0])
  })

  test('closes only the connection whose adapter has a bug', () => {
    const rig = new DoorRig()
    const [failing, other] = [rig.connect().send(produceFrame(0)), rig.connect()]
    rig.started[0]!.fail(new TypeError('a bug'))
    expect([failing.isClosed, other.isClosed, rig.door.context.budget.usedBytes]).toEqual([
      true,
      false,
      0,
    ])
    expect(rig.access.logged('door.connection-failed')).toHaveLength(1)
  })

  test('answers the requests in progress when the node stops, for at most two seconds', () => {
    const rig = new DoorRig()
    const producer = rig.connect().send(produceFrame(0))
    rig.connect().send(fetchFrame(1))
    const done = vi.fn()
    rig.door.dismissClients(done)
    producer.send(produceFrame(2))
    rig.answer(0)
    expect([producer.answered(), producer.ended, rig.started.length]).toEqual([[0], true, 2])
    expect(done).not.toHaveBeenCalled()
    rig.pass(2000)
    expect(done).toHaveBeenCalledOnce()
  })
})
