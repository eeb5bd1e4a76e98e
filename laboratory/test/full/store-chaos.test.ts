import { DatabaseSync } from 'node:sqlite'
import { type Message, sqliteStore, topic } from '@quorate/client'
import { expect, test } from 'vitest'
import { runChaos, type Scenario } from '../../src/testing/index.ts'

const orders = topic<number>('orders')
const invoices = topic<number>('invoices')
const numbers = Array.from({ length: 40 }, (_, number) => number)
const runs = { seed: 1, runs: 4, shrinkFor: 0 }

function billing(hasStore: boolean): Scenario {
  return async (cluster, faults) => {
    const database = new DatabaseSync(':memory:')
    database.exec('create table charges (number int)')
    const client = await cluster.connect()
    for (const each of [orders, invoices]) await client.admin.createTopic(each, { partitions: 1 })
    const group = { group: 'billing', retry: { attempts: 'unlimited', backoff: 10 } } as const
    await (await client.consume(orders, group, () => {})).close()
    cluster.process(
      'billing',
      async ({ connect, sleep, signal }) => {
        const charge = async ({ value, send }: Message<number>, tx = database) => {
          tx.prepare('insert into charges values (?)').run(value)
          send(invoices, value)
          await sleep(40)
        }
        const options = { ...group, signal, ...(hasStore ? { store: sqliteStore(database) } : {}) }
        await (await (await connect()).consume(orders, options, charge)).closed
      },
      { restartAfter: '1s' },
    )
    const producer = client.producer()
    await cluster.underFaults(faults, async () => {
      for (const number of numbers) {
        await producer.send(orders, number)
        await cluster.sleep(50)
      }
    })
    const isSettled = async () => (await client.admin.describeGroup('billing'))[0]!.lag === 0
    await cluster.until(async () => (await isSettled()) || cluster.advance(500), { within: '2m' })
    await cluster.advance('2s')
    const sent: number[] = []
    for await (const { value } of client.stream(invoices, { from: 'earliest', until: 'end' }))
      sent.push(value)
    expect(sent.sort((one, other) => one - other)).toEqual(numbers)
    const charged = database
      .prepare('select * from charges order by 1')
      .all()
      .flatMap(Object.values)
    if (new Set(charged).size < charged.length) throw new Error('an order was charged twice')
    expect(charged).toEqual(numbers)
  }
}

// Guarantee 53.
test('under chaos each order is charged once with a store, and some twice without', async () => {
  await runChaos('with a store', billing(true), runs)
  await expect(runChaos('without', billing(false), runs)).rejects.toThrow('charged twice')
}, 120_000)
