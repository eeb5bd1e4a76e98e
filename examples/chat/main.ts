// Three people on three nodes talk in rooms and in private. A fourth comes late, and reads what was said.
import assert from 'node:assert/strict'
import { connect, topic } from '@quorate/client'
import { say, scene, servers, timeMs, until } from '../stage/story.ts'
import { Person } from './person.ts'

const chat = topic('chat', { codec: 'text' })
const client = await connect(servers)
await client.admin.declareTopic(chat, { partitions: 1 })
// Wait until the new topic has a leader. A plain NATS request would give up too soon.
await client.admin.offsets(chat, { at: 'latest' })

scene('Ada and Bob are in the lobby, Cem is in the kitchen. Each is connected to another node.')
const ada = await Person.arrive('Ada', servers[0]!, 'lobby')
const bob = await Person.arrive('Bob', servers[1]!, 'lobby')
const cem = await Person.arrive('Cem', servers[2]!, 'kitchen')
await ada.speak('lobby', 'Lunch at noon?')
await until('Bob has read it', () => bob.heard.length === 1)
await bob.speak('lobby', 'Yes, on the roof.')
await until('both have read it', () => ada.heard.length === 2 && bob.heard.length === 2)
await cem.speak('kitchen', 'Anybody here?')
await until('Cem sees his line', () => cem.heard.length === 1)

scene('Ada whispers to Cem, and to Dee, who is not there.')
const whisperMs = await timeMs(async () => assert.ok(await ada.whisper('Cem', 'Bring the cake.')))
say(`Ada has Cem's receipt after ${whisperMs} ms`)
const absentMs = await timeMs(async () => assert.ok(!(await ada.whisper('Dee', 'Where are you?'))))
say(`Ada knows after ${absentMs} ms that Dee is offline; a whisper is not stored`)

scene('Dee enters the lobby, and reads its history from the topic.')
const dee = await Person.arrive('Dee', servers[2]!, 'lobby')
const history: string[] = []
for await (const { value } of client.stream(chat, { key: 'lobby', until: 'end' })) {
  say(`Dee's screen  [history]      ${value}`)
  history.push(value)
}
await dee.speak('lobby', 'Count me in.')
await until('all have read it', () =>
  [ada, bob, dee].every(({ heard }) => heard.includes('Dee: Count me in.')),
)

await Promise.all([ada, bob, cem, dee].map((person) => person.leave()))
assert.deepEqual([...history, ...dee.heard], bob.heard)
assert.deepEqual(cem.heard, ['Cem: Anybody here?', 'Ada: Bring the cake.'])
scene(`Dee has the same ${bob.heard.length} lines as Bob, and only Cem knows of the cake.`)
await client.close()
