// Start it as often as you like: the workers share the lines, also when there are more workers than
// partitions.
import { connect, topic } from '@quorate/client'
import { indexLines } from './services.ts'

const lines = topic('logs', { codec: 'text' })
const client = await connect(process.env['QUORATE_SERVER'] ?? 'nats://127.0.0.1:4222')

await client.consume(lines, { group: 'index', orderBy: 'none', batch: 500 }, (messages) =>
  indexLines(messages.map(({ value }) => value)),
)
