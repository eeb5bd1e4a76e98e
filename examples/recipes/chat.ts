// node chat.ts lobby ada: shows what was said in the room before, then what is said now.
import { createInterface } from 'node:readline'
import { connect, topic } from '@quorate/client'

interface Line {
  readonly room: string
  readonly name: string
  readonly text: string
}

const [room = 'lobby', name = 'ada'] = process.argv.slice(2)
const chat = topic<Line>('chat', { key: (line) => line.room })
const client = await connect(process.env['QUORATE_SERVER'] ?? 'nats://127.0.0.1:4222')
await client.admin.declareTopic(chat)
const producer = client.producer()
const lines = client.stream(chat, { key: room })

const keyboard = createInterface({ input: process.stdin })
keyboard.on('line', (text) => producer.send(chat, { room, name, text }))
keyboard.on('close', () => lines.close())

for await (const { value } of lines) console.log(`${value.name}: ${value.text}`)
await client.close()
