// A reminder some time after a cart was left, unless it is bought before. It waits in the cluster, so it
// outlives this process. A shop would write '24h', and set the timer again whenever the cart changes.
import { connect, topic } from '@quorate/client'
import { sendMail } from './services.ts'

const reminders = topic<{ email: string }>('cart-reminders')
const client = await connect(process.env['QUORATE_SERVER'] ?? 'nats://127.0.0.1:4222')
const producer = client.producer()

await client.consume(reminders, { group: 'mail' }, ({ value }) =>
  sendMail(value.email, 'Your cart is waiting.'),
)

await producer.send(reminders, { email: 'ada@example.org' }, { delay: '3s', timer: 'cart-1' })
await producer.send(reminders, { email: 'bob@example.org' }, { delay: '3s', timer: 'cart-2' })

// Bob buys his cart.
const isCancelled = await producer.cancel(reminders, { timer: 'cart-2' })
console.log(isCancelled ? 'no reminder for Bob' : 'too late, the reminder is out')
