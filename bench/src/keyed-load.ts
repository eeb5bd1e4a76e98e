// Records with keys for the benchmarks of groups, sent as a program sends them, and members that do
// nothing with them.
import { type Client, type Consumer, topic } from '@quorate/client'

export interface KeyedLoad {
  readonly records: number
  readonly bytes: number
  readonly keyOf: (record: number) => string
}

const chunkRecords = 5000

/** Sends the load and returns the records per second. */
export async function sendKeyed(client: Client, name: string, load: KeyedLoad): Promise<number> {
  const target = topic(name, { codec: 'bytes' })
  const value = new Uint8Array(load.bytes).fill(0x78)
  await using producer = client.producer()
  const startMs = performance.now()
  let next = 0
  const sendChunks = async (): Promise<void> => {
    while (next < load.records) {
      const length = Math.min(chunkRecords, load.records - next)
      await Promise.all(
        Array.from({ length }, () => producer.send(target, value, { key: load.keyOf(next++) })),
      )
    }
  }
  await Promise.all(Array.from({ length: 4 }, sendChunks))
  return perSecond(load.records, startMs)
}

/** Records a second, from the first `consume` until the last ack is committed. */
export async function drain(
  client: Client,
  name: string,
  group: string,
  records: number,
  members: number,
): Promise<number> {
  const handled = Promise.withResolvers<void>()
  let count = 0
  const handler = (): void => {
    count += 1
    if (count >= records) handled.resolve()
  }
  const startMs = performance.now()
  const consume = (): Promise<Consumer> =>
    client.consume(topic(name, { codec: 'bytes' }), { group }, handler)
  const consumers = await Promise.all(Array.from({ length: members }, consume))
  await handled.promise
  await Promise.all(consumers.map((consumer) => consumer.close()))
  const rate = perSecond(records, startMs)
  const [{ lag } = {}] = await client.admin.describeGroup(group)
  if (lag !== 0) throw new Error(`${group} has a lag of ${lag} after ${count} records: no result`)
  return rate
}

export function perSecond(count: number, sinceMs: number): number {
  return (1000 * count) / (performance.now() - sinceMs)
}
