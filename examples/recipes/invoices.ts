// One invoice for each order, exactly once: the invoice is stored together with the order's ack.
import { connect, topic } from '@quorate/client'

const orders = topic<{ id: string; cents: number }>('orders', { key: (order) => order.id })
const invoices = topic<{ order: string; total: number }>('invoices', { key: ({ order }) => order })
const client = await connect(process.env['QUORATE_SERVER'] ?? 'nats://127.0.0.1:4222')

await client.consume(orders, { group: 'invoicing' }, ({ value, send }) => {
  send(invoices, { order: value.id, total: Math.round(value.cents * 1.19) })
})
await client.consume(invoices, { group: 'printing' }, ({ value }) => console.log('invoice', value))
