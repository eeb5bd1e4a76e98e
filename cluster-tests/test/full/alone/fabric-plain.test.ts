// Standard NATS clients produce and consume through a real NATS server, to which three real nodes are connected.
// The test runs alone, because `next` fails if no leader answers within 400 ms, and no election may fail a `produce`.
import { once } from 'node:events'
import { createConnection } from 'node:net'
import { connect, headers, type Msg, type NatsConnection } from '@nats-io/transport-node'
import { topic } from '@quorate/client'
import { PlannedCluster, waitUntil } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { startNats } from '../../../src/stock-clients/nats-server.ts'
import { needs } from '../../support/needs.ts'

const api = '$Q.1'
const errorOf = (reply: Msg): string => reply.headers?.get('q-error') ?? ''

/** Publishes a header block that the NATS client would refuse or change, and returns the reply. */
async function askWithBlock(nats: NatsConnection, subject: string, block: Buffer): Promise<Msg> {
  const replies = nats.subscribe('_INBOX.raw', { max: 1, timeout: 10_000 })
  await nats.flush()
  const socket = createConnection(nats.info!.port, '127.0.0.1')
  try {
    await once(socket, 'data')
    socket.write('CONNECT {"headers":true,"verbose":false}\r\n')
    socket.write(`HPUB ${subject} _INBOX.raw ${block.length} ${block.length}\r\n`)
    socket.write(Buffer.concat([block, Buffer.from('\r\n')]))
    return (await replies[Symbol.asyncIterator]().next()).value
  } finally {
    socket.destroy()
  }
}

test('a standard NATS client produces and consumes over a fabric, also while a node stops', {
  ...needs('nats-server'),
  timeout: 60_000,
}, async () => {
  await using servers = await startNats({ servers: 1, configuration: 'max_payload: 64KB' })
  await using cluster = await PlannedCluster.start({ fabric: servers })
  await using nats = await connect({ servers: [...servers.urls] })
  const client = await cluster.connect()
  for (const name of ['orders', 'large', 'load'])
    await client.admin.createTopic(name, { partitions: 1 })
  await waitUntil('all nodes serve plain requests', async () =>
    cluster.nodes.every((node) =>
      node.events().some(({ event }) => event === 'fabric.plain-started'),
    ),
  )
  const ask = (subject: string, body = '', more = {}): Promise<Msg> =>
    nats.request(subject, body, { timeout: 10_000, ...more })
  const next = async (name: string): Promise<Msg> => {
    for (;;) {
      const reply = await ask(`${api}.next.billing.${name}`)
      if (reply.headers?.code !== 404) return reply
    }
  }

  const sent = headers()
  sent.set('q-key', 'customer-7')
  sent.set('trace', 'abc')
  sent.set('Nats-Request-Info', '{"acc":"forged"}')
  const stored = await ask(`${api}.produce.orders`, 'hello', { headers: sent })
  expect(stored.json()).toMatchObject({ topic: 'orders', offset: 0 })
  const message = await next('orders')
  expect(message.string()).toBe('hello')
  expect(Object.fromEntries(message.headers ?? [])).toMatchObject({
    'q-key': ['customer-7'],
    'q-ack': [message.reply],
    trace: ['abc'],
  })
  expect(message.headers?.has('Nats-Request-Info')).toBe(false)
  expect((await ask(message.reply!, '+ACK')).json()).toEqual({ ok: true })
  expect((await ask(`${api}.next.billing.orders`)).headers?.code).toBe(404)
  expect(errorOf(await ask(`${api}.delete.orders`))).toBe('QUORATE_UNSUPPORTED')

  for (const line of ['q-key: \xff', 'no colon']) {
    const block = Buffer.from(`NATS/1.0\r\n${line}\r\n\r\n`, 'latin1')
    const reply = await askWithBlock(nats, `${api}.produce.orders`, block)
    expect([line, errorOf(reply)]).toEqual([line, 'QUORATE_INVALID_REQUEST'])
  }

  // The server would send a trace of this record instead of delivering it.
  const traced = { 'Nats-Trace-Dest': 'traces', 'Nats-Trace-Only': 'true' }
  const producer = client.producer()
  await producer.send(topic('orders'), 'traced', { headers: traced })
  const delivered = await next('orders')
  expect(delivered.json()).toBe('traced')
  expect(errorOf(await ask(delivered.reply!))).toBe('')
  await producer.send(topic('large'), 'x'.repeat(70_000))
  const refusal = await next('large')
  expect(errorOf(refusal), refusal.string()).toBe('QUORATE_PAYLOAD_TOO_LARGE')

  // A request that reached a node after it had unsubscribed would time out.
  const leader = await cluster.leaderOf(client, 'load', 0)
  const stopping = cluster.others(leader.id)[0]!
  const errors = new Set<string>()
  const producers = Array.from({ length: 8 }, async () => {
    while (stopping.running) errors.add(errorOf(await ask(`${api}.produce.load`, 'v')))
  })
  await ask(`${api}.produce.load`, 'v')
  await Promise.all([...producers, stopping.kill('SIGTERM')])
  expect([...errors]).toEqual([''])
})
