// Stock NATS clients find in a cluster of ours what they find in a cluster of stock servers. Raw lines
// and the clients of JavaScript, Go and Python do the same with both, and see the same.
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import type { NatsCluster } from '@quorate/laboratory/self-test/processes/nats-cluster'
import { PlannedCluster } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { exchange } from '../../../src/stock-clients/exchange.ts'
import { startNats } from '../../../src/stock-clients/nats-server.ts'
import { languages, StockClient } from '../../../src/stock-clients/stock-client.ts'
import { stoppedAfterwards } from '../../process/support.ts'
import { type Exchange, exchanges } from '../../support/nats-exchanges.ts'
import { has, needs } from '../../support/needs.ts'

let ours: PlannedCluster
let stock: NatsCluster

interface Broker {
  readonly addresses: readonly string[]
  /** In good order, as for an upgrade. */
  restart(index: number, meanwhile: () => Promise<void>): Promise<void>
}

beforeAll(async () => {
  if (!has('nats-server')) return
  ours = await PlannedCluster.start({ arguments: ['--auto-create-topics'] })
  stock = await startNats()
})
afterAll(() => Promise.all([ours?.stop(), stock?.stop()]))

function ourBroker(): Broker {
  const { nodes } = ours
  return {
    addresses: nodes.map(({ address }) => address),
    restart: async (index, meanwhile) => {
      await nodes[index]!.kill('SIGTERM')
      await meanwhile()
      await ours.restart(nodes[index]!.id)
    },
  }
}

function stockBroker(): Broker {
  return {
    addresses: stock.addresses,
    restart: async (index, meanwhile) => {
      await stock.servers[index]!.kill('SIGTERM')
      await meanwhile()
      await stock.servers[index]!.restart()
      await stock.linked()
    },
  }
}

/** A client that lost its connection pauses 2 s before it tries a server again. */
const waits = { timeout: 15_000 }

describe('a raw exchange', needs('nats-server'), () => {
  const converse = (address: string, { send }: Exchange) => {
    const parts = send.map((part) => Buffer.from(part as string))
    return exchange(address, parts)
  }

  test.each(exchanges)('$name', async (each) => {
    const [node, server] = [ourBroker().addresses[0]!, stockBroker().addresses[0]!]
    expect(await converse(server, each)).toEqual(each.out)
    expect(await converse(node, each)).toEqual(each.ours ?? each.out)
  })

  test('that ends otherwise than with the stock server is explained in the reference', () => {
    const file = resolve(import.meta.dirname, '../../../../docs/reference/protocol.md')
    const page = readFileSync(file, 'utf8').replaceAll('`', '').replaceAll(/\s+/g, ' ')
    const reasons = exchanges.filter(({ ours }) => ours !== undefined).map(({ why }) => why)
    expect(reasons.length).toBeGreaterThan(0)
    for (const why of reasons) expect(page).toContain(why)
  })
})

async function publishAndAsk(client: StockClient, subject: string, addresses: readonly string[]) {
  const [first, second] = addresses
  await client.connect('subscriber', [first!])
  await client.connect('publisher', [second!])
  await client.subscribe('subscriber', 'all', subject, { respond: true })
  await expect.poll(() => client.request('publisher', subject)).toMatchObject({ answered: 1 })
  const before = (await client.received('all')).length
  await client.publish('publisher', subject, { from: 1, count: 100, bytes: 200 })
  await expect.poll(async () => (await client.received('all')).length).toBe(before + 100)
  const asked = await client.request('publisher', subject, { from: 7, count: 20, parallel: 4 })
  expect(asked).toMatchObject({ answered: 20, failed: {} })
  const unheard = await client.request('publisher', 'nobody')
  expect(unheard).toMatchObject({ failed: { 'no-responders': 1 } })
}

async function readNothingForLong(clients: readonly StockClient[], address: string) {
  for (const client of clients) {
    await client.connect('slow', [address])
    await client.subscribe('slow', 'flood', 'flood')
    client.pause()
  }
  const publisher = stoppedAfterwards(StockClient.start('javascript'))
  await publisher.connect('a', [address])
  for (let megabytes = 0; megabytes < 96; megabytes += 8) {
    await publisher.publish('a', 'flood', { count: 8, bytes: 1024 * 1024 })
  }
  for (const client of clients) client.resume()
  for (const client of clients) {
    await expect.poll(() => client.eventsOf('slow'), waits).toContain('reconnected')
    expect(client.eventsOf('slow')).not.toContain('closed')
    await client.close('slow')
  }
}

describe.each([
  { name: 'our nodes', broker: ourBroker },
  { name: 'stock servers', broker: stockBroker },
])(
  'clients of each language, with $name',
  needs('nats-server', 'nats-clients'),
  ({ name, broker }) => {
    let clients: { readonly language: string; readonly client: StockClient }[]
    const by = (language: string) => clients.find((each) => each.language === language)!.client

    beforeAll(() => {
      clients = languages.map((language) => ({ language, client: StockClient.start(language) }))
    })
    afterAll(() => Promise.all(clients.map(({ client }) => client.stop())))

    test.each(languages)(
      '%s gets what is published through another node, and replies',
      (language) => publishAndAsk(by(language), `numbers.${language}`, broker().addresses),
    )

    test.each(languages)(
      '%s lives on after a subject that is none, and drains to the last message',
      async (language) => {
        const client = by(language)
        await client.connect('drains', [broker().addresses[0]!])
        // Some clients refuse it themselves.
        await client.publish('drains', 'bad..subject').catch(() => {})
        await client.subscribe('drains', 'drained', 'drained')
        await client.publish('drains', 'drained', { count: 1000, bytes: 100 })
        await client.drain('drains')
        await expect.poll(() => client.eventsOf('drains')).toContain('closed')
        expect(await client.received('drained')).toHaveLength(1000)
      },
    )

    test('who did not read for too long is closed, and comes back', () =>
      readNothingForLong(
        clients.map(({ client }) => client),
        broker().addresses[0]!,
      ))

    // Guarantee 37.
    test('who knows one address comes through a restart of each, and leaves ours for another node', async () => {
      const { addresses, restart } = broker()
      // The stock servers stop without lame-duck mode, which takes them 30 s.
      const isOurs = name === 'our nodes'
      for (const { client } of clients) {
        await client.connect('moves', [addresses[0]!])
        await client.subscribe('moves', 'after', 'after')
      }
      for (const [index, address] of addresses.entries()) {
        // While it is down: a client that pauses before it connects again might find it back.
        await restart(index, async () => {
          for (const { client } of clients) {
            const moved = async () => {
              const { connected, server } = await client.state('moves')
              return connected && server !== address
            }
            await expect.poll(moved, waits).toBe(true)
          }
        })
      }
      for (const { client } of clients) {
        const events = client.eventsOf('moves')
        expect(events).not.toContain('closed')
        expect(events.includes('lame-duck')).toBe(isOurs)
        await client.publish('moves', 'after')
        await expect.poll(() => client.received('after')).not.toEqual([])
      }
    })
  },
)

test(
  'a stock client is told before it gives up that there is no quorum',
  needs('nats-server'),
  async () => {
    const [first, ...others] = ours.nodes
    const client = stoppedAfterwards(StockClient.start('javascript'))
    await client.connect('a', [first!.address])
    const produce = (timeoutMs: number) => client.request('a', '$Q.1.produce.orders', { timeoutMs })
    const stored = { answered: 1, last: expect.stringContaining('offset') }
    await expect.poll(() => produce(5000), waits).toMatchObject(stored)
    for (const node of others) await node.kill()
    const { last } = await produce(1000)
    const outcome = expect.stringMatching(/^(not-applied|unknown)$/)
    expect(JSON.parse(last)).toMatchObject({ error: { retriable: true, outcome } })
  },
)
