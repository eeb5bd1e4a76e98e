// The row and the message: both or neither, wherever this process is killed. The message is a half
// message until PostgreSQL has committed; after a crash the cluster asks whether it has.
import { connect, postgresStore, topic } from '@quorate/client'
import { Pool } from 'pg'

interface Payment {
  readonly id: number
  readonly order: string
  readonly cents: number
}

const payments = topic<Payment>('payments', { key: (payment) => payment.order })
const client = await connect(process.env['QUORATE_SERVER'] ?? 'nats://127.0.0.1:4222')
const pool = new Pool().on('error', console.error)
await pool.query('create table if not exists payments (id serial, order_id text, cents integer)')
const producer = client.producer({ store: postgresStore(pool) })

function pay(order: string, cents: number): Promise<Payment> {
  return producer.transaction(async (send, tx) => {
    const insert = 'insert into payments (order_id, cents) values ($1, $2) returning id'
    const { rows } = await tx.query(insert, [order, cents])
    const payment = { id: rows[0].id, order, cents }
    send(payments, payment)
    return payment
  })
}

await client.consume(payments, { group: 'receipts' }, ({ value }) => console.log('paid', value))
await pay('o1', 1999)
