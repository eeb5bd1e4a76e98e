// A child process of `send-cpu`, which uses the client library of one checkout. For each message from its parent, it
// sends a fixed number of records, and answers with its CPU time per send in microseconds.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type * as Library from '@quorate/client'

const waves = 10
const sendsPerWave = 2000

const [root, servers, name] = process.argv.slice(2) as [string, string, string]
const library: typeof Library = await import(pathToFileURL(join(root, 'client/src/index.ts')).href)
const client = await library.connect(servers)
const producer = client.producer()
const target = library.topic(name, { codec: 'bytes' })
// The value is small, so that the cost of the call is not hidden by that of copying bytes.
const value = new Uint8Array(16)

process.on('message', async () => {
  const before = process.cpuUsage()
  // Waves give batches of the same size in every turn, however fast the node answers.
  for (let wave = 0; wave < waves; wave += 1) {
    await Promise.all(Array.from({ length: sendsPerWave }, () => producer.send(target, value)))
  }
  const { user, system } = process.cpuUsage(before)
  process.send!((user + system) / (waves * sendsPerWave))
})
process.on('disconnect', () => process.exit())
process.send!(0)
