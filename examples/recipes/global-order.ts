// Every trade in the order in which it was made. Start it twice: one process works, the other one
// stands by and goes on when the first one ends.
import { connect, topic } from '@quorate/client'
import { postBooking } from './services.ts'

const trades = topic<{ account: string; cents: number }>('trades')
const client = await connect(process.env['QUORATE_SERVER'] ?? 'nats://127.0.0.1:4222')
await client.admin.createTopic(trades, { partitions: 1, ifNotExists: true })

await client.consume(trades, { group: 'ledger', orderBy: 'partition' }, ({ value }) =>
  postBooking(value),
)
console.log('waiting for trades')
