// Measures the memory that the leader of one partition needs for each delayed record and each idempotency key.
import { type SendOptions, topic } from '@quorate/client'
import { memoryArguments, memoryInUse, PlannedCluster } from '@quorate/cluster-tests'
import type { BenchmarkResult } from '../report.ts'
import { rounded, thousands } from '../statistics.ts'
import { scattered, sendAll, value } from './sends.ts'

const bench = topic('bench', { codec: 'bytes' })
const dayMs = 86_400_000

export async function delay(records: number): Promise<BenchmarkResult> {
  const firstMs = Date.now() + dayMs
  const delayed = await remembered('delayed', records, (record) => ({
    delay: new Date(firstMs + scattered(record, records)),
  }))
  const keyed = await remembered('keyed', records, (record) => ({
    idempotencyKey: `order/${record}`,
  }))
  const rows = [...delayed, ...keyed]
  const title = `${thousands(records)} records of ${value.length} bytes in one partition`
  const note =
    "Due times are distinct. Memory is what the leader's heap and buffers grew by, after collections. As many plain records went before, to fill the log's cache: with few records its growth is counted too."
  return { tables: [{ title, columns: ['', ''], rows, note }], raw: { rows } }
}

async function remembered(
  kind: string,
  records: number,
  optionsOf: (record: number) => SendOptions & { readonly delay?: Date },
): Promise<string[][]> {
  await using cluster = await PlannedCluster.start({ runtimeArguments: memoryArguments })
  const client = await cluster.connect()
  await client.admin.createTopic(bench, { partitions: 1 })
  await using producer = client.producer()
  const plainRate = await sendAll(records, () => producer.send(bench, value))
  const before = await memoryInUse(await cluster.leaderOf(client, bench.name, 0))
  const rate = await sendAll(records, (record) => producer.send(bench, value, optionsOf(record)))
  const leader = await cluster.leaderOf(client, bench.name, 0)
  const after = await memoryInUse(leader)
  const [heap, buffers] = (['heapUsed', 'external'] as const).map((part) =>
    rounded((after[part] - before[part]) / records, 0),
  )
  return [
    [`${kind} sends`, `${thousands(rate)}/s (plain: ${thousands(plainRate)}/s)`],
    ['… memory for each: heap + buffers', `${heap} + ${buffers} B`],
  ]
}
