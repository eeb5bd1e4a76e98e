// A flash sale: all customers press "buy" at once, some of them twice. The topic absorbs the burst,
// and a rate limit protects the shop's database.
import assert from 'node:assert/strict'
import { setTimeout } from 'node:timers/promises'
import { connect, sqliteStore, topic } from '@quorate/client'
import { openDatabase, say, scene, servers, timeMs, until } from '../stage/story.ts'

const [customers, presses, tickets, perSecond] = [400, 1000, 150, 100]
const database = openDatabase('shop.db')
database.exec(`
  create table stock (tickets integer);
  insert into stock values (${tickets});
  create table answers (customer text, sold integer, at_ms real)`)
const count = (where: string) =>
  Number(database.prepare(`select count(*) as count from answers where ${where}`).get()?.['count'])

const purchases = topic<string>('purchases')
const client = await connect(servers)
// One partition is one queue: first come, first served.
await client.admin.declareTopic(purchases, { partitions: 1 })

// The rate is that of the whole group, however many processes run this.
const store = sqliteStore(openDatabase('shop.db'))
await client.consume(
  purchases,
  { group: 'shop', rate: `${perSecond}/s`, orderBy: 'partition', store },
  ({ value }, tx) => {
    const { changes } = tx.prepare('update stock set tickets = tickets - 1 where tickets > 0').run()
    tx.prepare('insert into answers values (?, ?, ?)').run(value, changes, performance.now())
  },
)

const producer = client.producer()
let repeated = 0

async function press(customer: string): Promise<void> {
  // The idempotency key queues each customer only once.
  const { duplicate } = await producer.send(purchases, customer, { idempotencyKey: customer })
  if (duplicate) repeated += 1
}

scene(`${tickets} tickets. ${customers} customers press "buy" ${presses} times, all at once.`)
const crowd = Array.from({ length: presses }, (_, index) => `customer-${index % customers}`)
const burstMs = await timeMs(() => Promise.all(crowd.map(press)))
say(`all are answered within ${burstMs} ms: ${Math.round((presses / burstMs) * 1000)} a second`)
say(`${presses - repeated} are in the queue, ${repeated} presses were repetitions`)

scene(`The shop has asked for ${perSecond} a second. Its database gets:`)
await until('the shop begins', () => count('true') > 0)
const startMs = Number(database.prepare('select min(at_ms) as first from answers').get()?.['first'])
for (let second = 1, served = 0; served < customers; second += 1) {
  const endMs = startMs + second * 1000
  await setTimeout(Math.max(0, endMs - performance.now()))
  const more = count(`at_ms < ${endMs}`) - served
  served += more
  const bar = `${String(more).padStart(3)} ${'█'.repeat(Math.ceil(more / 5)).padEnd(22)}`
  const left = tickets - count(`sold and at_ms < ${endMs}`)
  say(`second ${second}  ${bar} ${customers - served} waiting, ${left} tickets left`)
}

const buyers = database.prepare('select customer from answers where sold order by rowid').all()
assert.deepEqual(
  buyers.map(({ customer }) => customer),
  crowd.slice(0, tickets),
)
scene(`The first ${buyers.length} have one ticket each, ${count('not sold')} are told "sold out".`)
await client.close()
