// Takes each order off the stock. A subtraction must not be repeated, so the handler has a `store`: its
// work and the mark that the message is done are one transaction.
import { connect, sqliteStore } from '@quorate/client'
import { openDatabase, servers } from '../stage/story.ts'
import { orders } from './orders.ts'

const client = await connect(servers)
const store = sqliteStore(openDatabase('stock.db'))

await client.consume(orders, { group: 'stock', store }, ({ value }, tx) => {
  const update = 'update stock set count = count - ?, orders = orders + 1 where product = ?'
  tx.prepare(update).run(value.count, value.product)
})
process.send?.('ready')
