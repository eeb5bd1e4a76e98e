// Sign-up answers when the record is safe. Mail and SMS follow; either may be slow or down without
// the other one noticing, because each group has its own place in the topic.
import { connect, topic } from '@quorate/client'
import { sendMail, sendSms } from './services.ts'

interface Account {
  readonly id: string
  readonly email: string
  readonly phone: string
}

const signups = topic<Account>('signups', { key: (account) => account.id })
const client = await connect(process.env['QUORATE_SERVER'] ?? 'nats://127.0.0.1:4222')

await client.consume(signups, { group: 'mail' }, ({ value }) => sendMail(value.email, 'Welcome!'))
await client.consume(signups, { group: 'sms' }, ({ value }) => sendSms(value.phone, 'Welcome!'))

const producer = client.producer()
await producer.send(signups, { id: 'a1', email: 'ada@example.org', phone: '+44 1632 960001' })
