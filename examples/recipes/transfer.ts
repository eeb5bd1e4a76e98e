// A transfer is two bookings, in the partitions of two accounts. Readers get both or neither.
import { connect, topic } from '@quorate/client'
import { postBooking } from './services.ts'

const bookings = topic<{ account: string; cents: number }>('bookings', {
  key: ({ account }) => account,
})
const client = await connect(process.env['QUORATE_SERVER'] ?? 'nats://127.0.0.1:4222')
const producer = client.producer()

await producer.transaction((send) => {
  send(bookings, { account: 'ada', cents: -500 })
  send(bookings, { account: 'bob', cents: 500 })
})
await client.consume(bookings, { group: 'accounts' }, ({ value }) => postBooking(value))
