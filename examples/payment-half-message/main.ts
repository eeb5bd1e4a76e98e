// Four payments, two of which kill payment-service.ts. After each step: what the database has, what the
// cluster holds back, and what shipping has heard.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from '@quorate/client'
import {
  kill,
  openDatabase,
  say,
  scene,
  servers,
  startService,
  timeMs,
  until,
} from '../stage/story.ts'
import { payments, type Request } from './payments.ts'

const database = openDatabase('payments.db')
database.exec('create table payments (order_id text)')
const rows = () =>
  database
    .prepare('select * from payments')
    .all()
    .map((row) => row['order_id'])

const client = await connect(servers)
await client.admin.declareTopic(payments, { partitions: 1 })
const delivered: string[] = []
await client.consume(payments, { group: 'shipping' }, ({ value }) => delivered.push(value.order))
const held = async () => (await client.admin.listTransactions()).length

async function show(order: string): Promise<void> {
  const lag = async () => (await client.admin.describeGroup('shipping'))[0]?.lag
  await until('shipping has all that can be read', async () => (await lag()) === 0)
  const row = rows().includes(order) ? 'committed' : 'none'
  const unseen = (await held()) > 0 ? 'half (stored, and hidden from readers)' : 'none'
  say(`row: ${row.padEnd(9)}  message: ${delivered.includes(order) ? 'delivered' : unseen}`)
}

const startPayments = () => startService(import.meta.resolve('./payment-service.ts'))
let service = await startPayments()

async function pay(request: Request): Promise<void> {
  service.child.send(request)
  if (request.trouble.startsWith('killed')) {
    await once(service.child, 'exit')
    await show(request.order)
    service = await startPayments()
    say('a new process starts; the cluster gives the dead one 3 s, then asks the new one')
    const waitMs = await timeMs(() => until('it is decided', async () => (await held()) === 0))
    say(`answered from the database after ${waitMs} ms`)
  } else {
    const [answer] = await once(service.child, 'message')
    say(`the service answers: ${answer}`)
  }
  await show(request.order)
}

scene('Order A: the service writes a row and sends a message to shipping, in one transaction.')
await pay({ order: 'A', trouble: 'none' })
scene('Order B: it throws after it has done both.')
await pay({ order: 'B', trouble: 'declined' })
scene('Order C: it is killed right after COMMIT, before it can tell the cluster.')
await pay({ order: 'C', trouble: 'killed after COMMIT' })
scene('Order D: it is killed right before COMMIT, when the cluster has the message already.')
await pay({ order: 'D', trouble: 'killed before COMMIT' })

assert.deepEqual(delivered, rows())
scene(`Paid: ${rows().join(', ')}. Shipped: ${delivered.join(', ')}. Both or neither, each time.`)
await kill(service.child)
await client.close()
