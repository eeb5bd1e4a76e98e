// What the core of the client says to nodes, and how it copes with links that lose things.
import type { LinkMessage } from '@quorate/client/testing'
import { maxPayloadBytes } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { range } from '../../consuming/support/scene.ts'
import { TappedClient, Wire } from '../../consuming/support/wire.ts'

function tapped(nodes: 1 | 3 = 1, partitions = 1) {
  const wire = new Wire(nodes, partitions)
  return { wire, client: new TappedClient(wire, 'a') }
}

test('a connection that swallows everything is replaced, at no attempt', () => {
  const { wire, client } = tapped()
  client.consume()
  wire.send(10)
  wire.run(500)
  client.passes = ({ link }) => link !== client.links[0]
  client.answer = (request, reply) => (client.passes(request) ? reply : undefined)
  wire.send(10)
  wire.until(() => client.starts.length === 20, 15_000)
  expect(client.starts.map(({ taken }) => taken.attempt)).toEqual(range(20).map(() => 1))
})

test('a member whose takes are lost does not keep its partitions', () => {
  const { wire, client } = tapped(1, 6)
  const other = new TappedClient(wire, 'b')
  for (const each of [client, other]) each.consume({ orderBy: 'partition' })
  wire.run(1_000)
  client.passes = ({ verb }) => verb !== 'take'
  wire.run(5_000)
  wire.send(600)
  wire.run(1_000)
  expect(other.starts.length).toBeLessThan(400)
  wire.until(() => other.starts.length === 600, 5_000)
})

const lost = () => undefined
const cutOff = (reply: LinkMessage) => ({ ...reply, payload: reply.payload.subarray(0, -1) })

test.each([
  ['take', 'lost', lost],
  ['take', 'cut off', cutOff],
  ['settle', 'lost', lost],
  ['settle', 'cut off', cutOff],
  ['session', 'cut off', cutOff],
])('an answer to %s that is %s closes the connection, and order holds', (verb, _how, change) => {
  const { wire, client } = tapped()
  wire.send(40, 1)
  client.consume({}, () => [5])
  wire.until(() => client.starts.length === 10)
  let count = 0
  client.answer = (request, reply) =>
    request.verb === verb && ++count === 1 ? change(reply) : reply
  wire.run(12_000)
  expect(client.starts.map(({ offset }) => offset)).toEqual(range(40))
  expect([client.links.length, wire.lag]).toEqual([2, 0])
})

test('a member that is cut off aborts its handler before another one gets the record', () => {
  const { wire, client } = tapped()
  wire.send(1)
  client.consume({}, () => [60_000])
  wire.until(() => client.starts.length === 1)
  const other = new TappedClient(wire, 'b')
  other.consume()
  client.passes = () => false
  client.links[0]!.close()
  wire.until(() => client.starts[0]!.abortReason !== undefined, 2_010)
  expect(other.starts).toEqual([])
  wire.until(() => other.starts.length === 1, 1_500)
})

test('nodes that know no groups end a consumer with the advice to upgrade', () => {
  const { wire, client } = tapped()
  const error = {
    code: 'QUORATE_UNKNOWN_SUBJECT',
    message: '',
    retriable: false,
    outcome: 'not-applied',
  }
  const refusal = {
    headers: { 'q-error': error.code },
    payload: Buffer.from(JSON.stringify({ error })),
  }
  client.answer = (_request, reply) => ({ ...reply, ...refusal })
  client.consume()
  wire.run(2_000)
  expect(client.endings).toMatchObject([
    { code: 'QUORATE_UNSUPPORTED', message: expect.stringContaining('upgrade') },
  ])
})

test('under load a request settles more than 50 records', () => {
  const { wire, client } = tapped()
  wire.send(5_000, 1_000)
  client.consume()
  wire.until(() => client.starts.length === 5_000)
  expect(client.settlements.length).toBeLessThan(5_000 / 50)
})

test('more failures at once than fit a request are all counted', () => {
  const { wire, client } = tapped()
  wire.send(2_500)
  client.consume({ batch: 2_500 }, () => [1, { kind: 'terminal', error: 'x'.repeat(600) }])
  wire.run(1_000)
  expect(Math.max(...client.requests.map(({ payload }) => payload.length))).toBeLessThan(
    maxPayloadBytes,
  )
  expect([client.starts.length, wire.lag]).toEqual([2_500, 0])
})

test('200 idle members cost as many requests as one', () => {
  const counts = [1, 200].map((members) => {
    const { wire, client } = tapped()
    for (const _ of range(members)) client.consume()
    wire.run(4_000)
    client.requests.length = 0
    wire.run(15_000)
    return client.requests.length
  })
  expect(counts).toEqual([11, 11])
})

test.each([10, 30, 150, 1_000])(
  'one handler of %i ms among three nodes gives back little',
  (ms) => {
    const { wire, client } = tapped(3, 3)
    wire.send(90)
    client.consume({ concurrency: 1 }, () => [ms])
    wire.until(() => client.starts.length === 15)
    expect(
      client.settlements.flat().filter((kind) => kind === 'give-back').length,
    ).toBeLessThanOrEqual(2)
  },
)

test('the records of a failed batch are not fetched over and over while they go one by one', () => {
  const { wire, client } = tapped()
  wire.send(100)
  client.consume({ batch: 100, concurrency: 2 }, ({ leases }) => [
    300,
    { kind: leases.length > 1 ? 'fail' : 'ack' },
  ])
  wire.until(() => client.starts.length === 200)
  expect(client.settlements.flat().filter((kind) => kind === 'give-back').length).toBeLessThan(200)
})

test('of a backlog of large records a client has 64 MiB, and one record for each member (2 groups, 45 records)', () => {
  const { wire, client } = tapped()
  const valueBytes = 900 * 1024
  wire.send(45, 45, valueBytes)
  for (const group of ['g', 'h'])
    client.consume({ group, batch: 1_000, concurrency: 100 }, () => [4_000])
  wire.run(3_500)
  expect(client.starts.length * valueBytes).toBeGreaterThan(2 ** 25)
  expect((client.starts.length - 2) * valueBytes).toBeLessThanOrEqual(2 ** 26)
  wire.until(() => client.starts.length === 90)
})

test('a consumer with a store takes nothing from a node that ignores its wish for marks', () => {
  const { wire, client } = tapped()
  client.answer = ({ verb }, reply) => {
    const older = Buffer.from(reply.payload)
      .toString()
      .replace(/"markScope":"[^"]*",/, '')
    return verb === 'join' ? { ...reply, payload: Buffer.from(older) } : reply
  }
  wire.send(1)
  client.consume({ marks: true })
  wire.run(500)
  expect([client.starts, client.endings]).toMatchObject([[], [{ code: 'QUORATE_UNSUPPORTED' }]])
})
