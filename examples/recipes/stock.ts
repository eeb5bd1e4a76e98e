// Orders are taken while the stock service is down. It gets them when it is back, in order for each
// product.
import { connect, TerminalError, topic } from '@quorate/client'
import { startStockService } from './services.ts'

interface Order {
  readonly id: string
  readonly product: string
  readonly count: number
}

const stock = await startStockService()
const orders = topic<Order>('stock-orders', { key: (order) => order.product })
const client = await connect(process.env['QUORATE_SERVER'] ?? 'nats://127.0.0.1:4222')

await client.consume(
  orders,
  { group: 'stock', retry: { attempts: 'unlimited', backoff: ['1s', '10s'] } },
  async ({ value, signal }) => {
    const body = JSON.stringify(value)
    const reply = await fetch(`${stock}/reserve`, { method: 'POST', body, signal })
    if (reply.status === 404) throw new TerminalError(`no such product: ${value.product}`)
    if (!reply.ok) throw new Error(`the stock service answers ${reply.status}`)
  },
)
