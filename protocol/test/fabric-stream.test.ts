import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { decodeStreamMessage, newStreamMessage, StreamKind } from '../src/fabric/stream-message.ts'
import { decodeWho, encodeWho, FabricSubjects } from '../src/private.ts'
import { type End, type Published, World } from './fabric-world.ts'

const counting = (size: number, from = 0) =>
  Buffer.from(Array.from({ length: size }, (_, at) => (from + at) % 251))
const decoded = ({ payload }: Published) => decodeStreamMessage(payload)!
const small = { windowBytes: 100, messageBytesMax: 48 }

function connected(world: World, role?: 'peer' | 'control') {
  const client = world.dial(role)
  return [client, world.accepted.at(-1)!] as const
}

describe('the format', () => {
  test('a message has a version, a kind, and a big-endian offset and limit', () => {
    const message = newStreamMessage(StreamKind.data, 2 ** 40 + 258, 7)
    expect(Buffer.from(message).toString('hex')).toBe('010300000100000001020000000000000007')
    expect(decodeStreamMessage(message)).toMatchObject({ offset: 2 ** 40 + 258, limit: 7 })
    expect(decodeStreamMessage(message.subarray(0, 17))).toBeUndefined()
    expect(decodeStreamMessage(message.with(0, 2))).toBeUndefined()
    expect(decodeStreamMessage(message.with(1, 6))).toBeUndefined()
  })

  test('subjects begin with one token, and an address becomes one token', () => {
    expect(new FabricSubjects().who).toBe('$Q.who')
    expect(new FabricSubjects('eu').open('c1', '[::1]:4222')).toBe('$Q-eu.open.c1.___1__4222')
  })

  test('only a well-formed answer to `who` is read', () => {
    const answer = { clusterId: 'c1', addresses: ['n1:4222'], otherClusterId: 'c2' }
    expect(decodeWho(encodeWho(answer))).toEqual(answer)
    for (const text of [
      '',
      'null',
      '{"clusterId":"c"}',
      '{"clusterId":"c","addresses":["a\\n"]}',
    ]) {
      expect(decodeWho(Buffer.from(text))).toBeUndefined()
    }
  })
})

describe('a stream', () => {
  test('the writes of one turn share a message, and no message exceeds max_payload', () => {
    const world = new World()
    world.payloadBytesMax = 1_000
    const [client, node] = connected(world)
    for (const from of [0, 10, 20]) client.stream!.write(counting(10, from))
    world.run(1)
    expect(node.chunks).toHaveLength(1)
    client.stream!.write({ pieces: [counting(2_500, 30), counting(5, 2_530)], byteLength: 2_505 })
    client.stream!.end()
    world.run(5)
    expect(node.bytes).toEqual(counting(2_535))
    expect([client.closes, node.closes, world.timers]).toEqual([[undefined], [undefined], 0])
  })

  test('`writeNow` sends within the call as much as the window allows, and the rest later', () => {
    const world = new World(small)
    const [client, node] = connected(world)
    client.stream!.write(counting(10))
    client.stream!.writeNow([counting(70, 10), counting(0), counting(70, 80)])
    expect(client.stream!.backlogBytes).toBe(50)
    world.run(10)
    expect([node.bytes, client.drains]).toEqual([counting(150), 1])
  })

  test.each([1, 17, 18, 19, 47])('a message that is split after %i bytes counts in full', (at) => {
    const world = new World(small)
    world.splitAt = at
    const [client, node] = connected(world)
    client.stream!.write(counting(300))
    world.run(20)
    expect([node.bytes, node.closes]).toEqual([counting(300), []])
    const tooLarge = newStreamMessage(StreamKind.data, 300, 100, 101)
    world.buses.client.publish(client.stream!.peerSubject, node.stream!.peerSubject, tooLarge)
    world.run(1)
    expect(node.message).toContain('more than it was allowed')
  })

  test('a paused receiver stops the sender at its window, and gets everything after resume', () => {
    const world = new World(small)
    const [client, node] = connected(world)
    node.stream!.pause()
    client.stream!.write(counting(1_000))
    world.run(5_000)
    expect([node.bytes.length, client.stream!.backlogBytes, client.drains]).toEqual([0, 900, 0])
    node.stream!.resume()
    world.run(100)
    expect([node.bytes, client.drains]).toEqual([counting(1_000), 1])
  })

  test('a paused receiver gets the last bytes before it hears of the end', () => {
    const world = new World()
    const [client, node] = connected(world)
    node.stream!.pause()
    client.stream!.write(counting(10))
    client.stream!.end()
    world.run(5_000)
    expect(node.closes).toEqual([])
    node.stream!.resume()
    world.run(0)
    expect([node.bytes, node.closes]).toEqual([counting(10), [undefined]])
  })

  test('a chunk is not delivered again after its handler has thrown', () => {
    const world = new World()
    const [client, node] = connected(world)
    const { data } = node.handlers
    node.handlers.data = () => {
      node.handlers.data = data
      throw new Error('a bug in the handler')
    }
    client.stream!.write(counting(10))
    expect(() => world.run(1)).toThrow('a bug in the handler')
    client.stream!.write(counting(5, 10))
    world.run(1)
    expect(node.bytes).toEqual(counting(5, 10))
  })

  test('an ended stream gives up if the other end takes no more bytes', () => {
    const world = new World(small)
    const [client, node] = connected(world)
    node.stream!.pause()
    client.stream!.write(counting(1_000))
    client.stream!.end()
    world.run(31_000)
    expect([client.closes, node.closes]).toEqual([['ETIMEDOUT'], ['ECONNRESET']])
  })

  test('bytes beyond the highest limit reset the stream', () => {
    const world = new World(small)
    const [client, node] = connected(world)
    const message = newStreamMessage(StreamKind.data, 0, 100, 101)
    world.buses.client.publish(client.stream!.peerSubject, node.stream!.peerSubject, message)
    world.run(2)
    expect([node.chunks, node.closes, client.closes]).toEqual([[], ['ECONNRESET'], ['ECONNRESET']])
  })

  test('a huge limit lets a stream send only one window for each message that tells it', () => {
    const world = new World(small)
    const tell = (subject: string, kind: StreamKind, sizeBytes: number) => {
      world.buses.client.publish(subject, 'liar', newStreamMessage(kind, 0, 2 ** 50, sizeBytes))
      world.run(10)
    }
    world.buses.client.subscribe('liar', () => {})
    tell(world.open, StreamKind.open, 1)
    const stream = world.accepted[0]!.stream!
    stream.write(counting(1_000))
    world.run(10)
    expect(stream.backlogBytes).toBe(900)
    tell(stream.subject, StreamKind.data, 0)
    expect(stream.backlogBytes).toBe(800)
  })

  test('a paused receiver keeps many tiny messages in few chunks', () => {
    const world = new World()
    const [client, node] = connected(world)
    node.stream!.pause()
    for (let from = 0; from < 5_000; from += 5) {
      client.stream!.write(counting(5, from))
      world.run(1)
    }
    node.stream!.resume()
    world.run(0)
    expect([node.bytes, node.chunks.length]).toEqual([counting(5_000), 2])
  })

  test.each([
    [undefined, 500],
    ['peer', 1_000],
    ['control', 25],
  ] as const)('a probe reveals a lost last message (%s, %i ms)', (role, probeMs) => {
    const world = new World()
    const [client, node] = connected(world, role)
    world.fate = (message) => (decoded(message).bytes.length > 0 ? [] : [1])
    client.stream!.write(counting(10))
    world.run(probeMs)
    expect(node.closes).toEqual([])
    world.run(2)
    expect([node.closes, client.closes]).toEqual([['ECONNRESET'], ['ECONNRESET']])
  })

  test('the accepting end of a control channel probes rarely, but reveals a loss within 25 ms', () => {
    const world = new World()
    const [client, node] = connected(world, 'control')
    world.run(2_000)
    world.published.length = 0
    world.run(2_000)
    const sentBy = (bus: string) => world.published.filter(({ from }) => from === bus).length
    expect([sentBy('client'), sentBy('control')]).toEqual([80, 2])
    world.fate = (message) => (decoded(message).bytes.length > 0 ? [] : [1])
    node.stream!.write(counting(10))
    world.run(27)
    expect([node.closes, client.closes, world.timers]).toEqual([['ECONNRESET'], ['ECONNRESET'], 0])
  })

  test('a dead process breaks the stream at the next probe, and refuses the next dial', () => {
    const world = new World()
    const [client] = connected(world, 'control')
    world.buses.control.kill()
    world.run(26)
    expect(client.closes).toEqual(['ECONNRESET'])
    expect(world.dial().closes).toEqual(['ECONNREFUSED'])
  })

  test('silence ends no stream, and a dial that gets no answer times out', () => {
    const world = new World()
    const [client] = connected(world)
    world.bus('spy').subscribe('>', () => {})
    world.buses.control.kill()
    world.buses.bulk.kill()
    const second = world.dial()
    world.run(60_000)
    expect([client.closes, second.closes]).toEqual([[], ['ETIMEDOUT']])
  })

  test('a connection that goes down closes its streams, and its dials are not refused', () => {
    const world = new World()
    const [client, node] = connected(world)
    world.buses.client.isUp = false
    world.buses.client.tell((listener) => listener.down?.())
    expect([world.dial().closes, client.closes]).toEqual([['ENETDOWN'], ['ENETDOWN']])
    world.buses.client.isUp = true
    world.run(1_002)
    expect(node.closes).toEqual(['ECONNRESET'])
    expect(world.dial().stream).toBeDefined()
  })

  test('a missing permission is named with its subject', () => {
    const world = new World()
    world.fate = () => []
    const dial = world.dial()
    world.buses.client.tell((listener) => listener.denied?.('publish', world.open))
    world.run(0)
    expect(dial.message).toBe(`the NATS user lacks the permission to publish to ${world.open}`)
    world.buses.client.tell((listener) => listener.denied?.('subscribe', '_INBOX.a.*'))
    expect(world.dial().message).toContain('subscribe to _INBOX.a.*')
  })

  test('a repeated open leaves one working stream', () => {
    const world = new World()
    world.fate = (message) => (decoded(message).kind === StreamKind.open ? [1, 1] : [1])
    const client = world.dial()
    client.stream!.write(counting(10))
    world.run(5_000)
    expect(world.accepted.map(({ closes }) => closes)).toEqual([[], ['ECONNRESET']])
    expect([client.closes, world.accepted[0]!.bytes]).toEqual([[], counting(10)])
  })

  test('a dial that is given up leaves no stream at the node', () => {
    const world = new World()
    world.fate = () => [5]
    const dial = world.dial()
    dial.giveUp()
    world.run(20)
    expect([dial.stream, dial.closes]).toEqual([undefined, ['ETIMEDOUT']])
    expect([world.accepted[0]!.closes, world.timers]).toEqual([['ECONNRESET'], 0])
  })
})

describe('a node that accepts streams', () => {
  const limitsTo = (world: World, ends: readonly End[]) =>
    ends.map(({ stream }) => {
      const last = world.published.findLast(({ subject }) => subject === stream!.peerSubject)
      return decoded(last!).limit
    })

  test('its clients share one budget, and one too many is reset instead of refused', () => {
    const world = new World({ windowBytes: 400, clientWindowsBytes: 800, clientStreamsMax: 4 })
    const clients = [world.dial(), world.dial()]
    expect(limitsTo(world, world.accepted)).toEqual([400, 400])
    clients.push(world.dial(), world.dial())
    expect(limitsTo(world, world.accepted)).toEqual([200, 200, 200, 200])
    expect(world.dial().closes).toEqual(['ECONNRESET'])
    expect(world.dial('peer').stream).toBeDefined()
    for (const { stream } of clients.slice(1)) stream!.destroy()
    world.run(1_001)
    expect(limitsTo(world, world.accepted.slice(0, 1))).toEqual([400])
  })

  test('a node gets its full window only after it has proved itself', () => {
    const world = new World()
    const [, node] = connected(world, 'peer')
    expect(limitsTo(world, [node])).toEqual([16 * 1024])
    node.proven()
    world.run(0)
    expect(limitsTo(world, [node])).toEqual([2 * 1024 * 1024])
  })

  test('control channels use their own NATS connection', () => {
    const world = new World()
    const ends = (['control', 'peer', 'client'] as const).map((role) => world.dial(role).stream!)
    expect(ends.map(({ peerSubject }) => peerSubject.split('.')[2])).toEqual([
      'control',
      'bulk',
      'bulk',
    ])
  })

  test('it sends nothing to a reply subject that is a request to NATS or to quorate', () => {
    const world = new World()
    for (const reply of ['$JS.API.STREAM.DELETE.x', '$Q.1.produce.orders']) {
      world.buses.client.publish(world.open, reply, newStreamMessage(StreamKind.open, 0, 9, 1))
      world.buses.client.publish('$Q.end.bulk.7', reply, newStreamMessage(StreamKind.data, 0, 9))
    }
    world.run(5)
    expect(world.published.filter(({ from }) => from !== 'client')).toEqual([])
  })
})

test('under any loss, repetition and reordering, a stream delivers a prefix and closes once', () => {
  const fate = fc.oneof(
    { weight: 30, arbitrary: fc.constant([1]) },
    { weight: 1, arbitrary: fc.array(fc.integer({ min: 1, max: 30 }), { maxLength: 2 }) },
  )
  const step = fc.record({
    side: fc.nat(1),
    action: fc.constantFrom('write', 'write', 'write', 'pause', 'resume'),
    size: fc.nat(150),
    ms: fc.nat(10),
  })
  const outcomes = new Set<string | undefined>()
  fc.assert(
    fc.property(fc.array(fate, { maxLength: 60 }), fc.array(step), (fates, steps) => {
      const world = new World(small)
      const ends = connected(world)
      const written = [0, 0]
      let count = 0
      world.fate = () => [...(fates[count++] ?? [1])]
      for (const { side, action, size, ms } of steps) {
        const stream = ends[side]!.stream!
        if (action === 'write') {
          stream.write(counting(size, written[side]))
          written[side]! += size
        } else stream[action as 'pause' | 'resume']()
        world.run(ms)
        const sent = world.published
          .filter(({ from }) => from === 'client')
          .map(decoded)
          .at(-1)!
        if (sent.kind === StreamKind.data)
          expect(sent.offset + sent.bytes.length).toBeLessThanOrEqual(ends[1].bytes.length + 100)
      }
      for (const { stream } of ends) stream!.resume()
      ends[0].stream!.end()
      world.run(120_000)
      for (const [side, { bytes, closes }] of ends.entries()) {
        expect(bytes).toEqual(counting(Math.min(bytes.length, written[1 - side]!)))
        expect(closes).toHaveLength(1)
      }
      if (ends[1].closes[0] === undefined) expect(ends[1].bytes).toHaveLength(written[0]!)
      expect(world.timers).toBe(0)
      outcomes.add(ends[1].closes[0])
    }),
    { numRuns: 300, seed: 30 },
  )
  expect(outcomes).toEqual(new Set([undefined, 'ECONNRESET']))
})
