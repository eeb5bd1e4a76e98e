// Sends three records of 10 MB a second to the topic `scans`, and consumes them as a group. It prints the latencies of the
// sends as JSON once all records have arrived intact. It is a process of its own, so that its copying and garbage
// collection do not count towards the latency that the test measures.
//
//   large-flow-main.ts SECONDS NATS-SERVERS [KAFKA-BROKERS]
import { randomBytes } from 'node:crypto'
import { connect } from '@quorate/client'
import { atRate, kafkaSender, scans } from './large-flow.ts'

const [seconds, servers, brokers] = process.argv.slice(2)
const perSecond = 3
const value = randomBytes(10_000_000)
const [sender, reader] = await Promise.all([
  connect(servers!.split(',')),
  connect(servers!.split(',')),
])
let arrived: () => void
const allArrived = new Promise<void>((resolve) => {
  arrived = resolve
})
let missing = perSecond * Number(seconds)
await reader.consume(scans, { group: 'archive' }, (message) => {
  if (value.equals(message.value) && --missing === 0) arrived()
})
const producer = sender.producer()
const kafka = brokers === undefined ? undefined : kafkaSender(brokers, value, 6)
const send = kafka?.send ?? (() => producer.send(scans, value))
const latencies = await atRate(perSecond, Number(seconds), send)
await allArrived
await Promise.all([sender.close(), reader.close(), kafka?.close()])
console.log(JSON.stringify(latencies))
