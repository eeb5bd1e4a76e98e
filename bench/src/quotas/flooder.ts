// A program that sends or reads as fast as it can, until it is killed. It runs in a process of its own, so that it does
// not delay the event loop of the client whose latency is measured. It answers each message of its parent with the bytes
// of the values that have been acknowledged or received so far.
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { Consumer, Producer } from '@platformatic/kafka'
import { type Client, connect, topic } from '@quorate/client'
import { RawConnection } from '@quorate/cluster-tests'
import { batchOf, recordsIn } from '../write-load.ts'

export interface FloodTarget {
  readonly kind: FloodKind
  /** The addresses of the node that leads the topic's only partition. */
  readonly address: string
  readonly http: string
  readonly kafka: string
  readonly user: string
  readonly token: string
  readonly topic: string
}

export type FloodKind = keyof typeof floods
type Flood = (target: FloodTarget) => Promise<unknown>

const value = Buffer.alloc(1024, 'x')
let bytes = 0

/** Runs `count` loops at once. Each repeats `send`, which returns the number of records that it has stored. */
function loops(count: number, send: (loop: number) => Promise<number>): Promise<unknown> {
  const loop = async (index: number): Promise<void> => {
    for (;;) {
      const records = await send(index)
      bytes += records * value.byteLength
    }
  }
  return Promise.all(Array.from({ length: count }, (_unused, index) => loop(index)))
}

function clientOf({ address, token }: FloodTarget): Promise<Client> {
  return connect(address, { token, tls: false })
}

function kafkaOptionsOf({ kafka, user, token }: FloodTarget) {
  const sasl = { mechanism: 'PLAIN', username: user, password: token } as const
  return { clientId: 'flood', bootstrapBrokers: [kafka], sasl }
}

const floods = {
  async send(target) {
    const producer = (await clientOf(target)).producer()
    const to = topic(target.topic, { codec: 'bytes' })
    return loops(20_000, () => producer.send(to, value).then(() => 1))
  },

  /** Ignores every hint to slow down, and keeps 8 batches of 64 KiB in flight on each of 16 connections. */
  async batches(target) {
    const { topicId } = await (await clientOf(target)).admin.describeTopic(target.topic)
    const connections = await Promise.all(
      Array.from({ length: 16 }, () =>
        RawConnection.connect(target.address, { token: target.token }),
      ),
    )
    const batchBytes = 64 * 1024
    const items = [{ topicId, partition: 0, batch: batchOf(batchBytes) }]
    return loops(8 * connections.length, (loop) => {
      const { promise, resolve, reject } = Promise.withResolvers<number>()
      connections[loop % connections.length]!.writeBatches(items, (results) => {
        if (results === undefined) reject(new Error('The node has closed a connection.'))
        else resolve(results.some(({ error }) => error === undefined) ? recordsIn(batchBytes) : 0)
      })
      return promise
    })
  },

  /** Uses node:http, because `fetch` would take a tenth of a core from the nodes, which share the machine with it. */
  http({ http, token, topic: name }) {
    const records = Array.from({ length: 16 }, () => ({ value: value.toString() }))
    const body = Buffer.from(JSON.stringify({ records }))
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
    const url = `http://${http}/api/v1/topics/${name}/records/batch`
    return loops(32, async () => {
      const sent = request(url, { method: 'POST', headers }).end(body)
      const [response] = (await once(sent, 'response')) as [IncomingMessage]
      await once(response.resume(), 'end')
      if (response.statusCode !== 200)
        throw new Error(`The node has answered ${response.statusCode}.`)
      return records.length
    })
  },

  'kafka-send'(target) {
    const producers = Array.from({ length: 4 }, () => new Producer(kafkaOptionsOf(target)))
    const messages = Array.from({ length: 64 }, () => ({ topic: target.topic, value }))
    return loops(2 * producers.length, async (loop) => {
      await producers[loop % producers.length]!.send({ messages })
      return messages.length
    })
  },

  async consume(target) {
    const from = topic(target.topic, { codec: 'bytes' })
    const client = await clientOf(target)
    await client.consume(from, { group: target.user }, (message) => {
      bytes += message.value.byteLength
    })
  },

  async 'kafka-consume'(target) {
    const consumer = new Consumer({ ...kafkaOptionsOf(target), groupId: target.user })
    for await (const message of await consumer.consume({
      topics: [target.topic],
      mode: 'earliest',
    }))
      bytes += message.value.byteLength
  },
} satisfies Record<string, Flood>

const given: FloodTarget = JSON.parse(process.argv[2]!)
process.on('message', () => process.send!(bytes))
process.once('disconnect', () => process.exit())
await floods[given.kind](given)
