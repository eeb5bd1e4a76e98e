// Work with topics and plain records: what every release can do, and the settings that came later.
import assert from 'node:assert/strict'
import type { TopicSummary } from '@quorate/client'
import { levelOf } from '../releases.ts'
import { type ReleaseWork, readAll, sendAll, type WorkContext } from './work.ts'

const timestamp = new Date('2026-01-02T03:04:05Z')
/** The plain values alone fill more than two segments. */
const values = Array.from({ length: 48 }, (_unused, at) => `${at}`.padEnd(2000, '.'))

export const records: ReleaseWork<void> = {
  level: levelOf.records,
  topicOptions: { segmentBytes: 16 * 1024 },
  async begin({ client, topic }) {
    const producers = [client.producer(), client.producer({ compression: 'gzip' })]
    for (const [at, value] of values.entries()) {
      const options = { key: `key-${at}`, headers: { number: `${at}` }, timestamp }
      await producers[at % 2]!.send(topic, value, options)
    }
  },
  async finish({ client, topic, isRestored }) {
    const read: unknown[] = []
    for await (const record of client.stream(topic, { until: 'end' })) {
      const { offset, key, headers, value } = record
      read.push([offset, key, { ...headers }, record.timestamp, value])
    }
    const sent = values.map((value, at) => [at, `key-${at}`, { number: `${at}` }, timestamp, value])
    assert.deepEqual(read, sent)
    const { offset: next } = await client.producer().send(topic, 'next')
    if (isRestored) assert.ok(next > values.length)
    else assert.equal(next, values.length)
    const rest: string[] = []
    const from = { partition: 0, offset: values.length - 1 }
    for await (const { value } of client.stream(topic, { from, until: 'end' })) rest.push(value)
    assert.deepEqual(rest, [values.at(-1), 'next'])
  },
}

export const administration: ReleaseWork<TopicSummary> = {
  level: levelOf.records,
  topicOptions: { partitions: 2, retention: '3d', retentionBytes: 2 ** 30 },
  async begin({ client, topic }) {
    await client.producer().send(topic, 'only', { partition: 1 })
    return (await client.admin.listTopics()).find((each) => each.topic === topic.name)!
  },
  async finish({ client, topic, isRestored }, before) {
    const { admin } = client
    const described = await admin.describeTopic(topic)
    assert.partialDeepStrictEqual(described, { ...before, ...(isRestored && { replicas: 1 }) })
    assert.partialDeepStrictEqual(described, { partitions: 2, retentionMs: 3 * 86_400_000 })
    const ends = await admin.offsets(topic, { at: 'latest' })
    assert.deepEqual(
      ends.map(({ offset }) => offset),
      [0, 1],
    )
    const { nodes } = await admin.clusterStatus()
    assert.deepEqual(nodes.map(({ node }) => node).sort(), isRestored ? ['n1'] : ['n1', 'n2', 'n3'])
    await assert.rejects(admin.createTopic(topic), { code: 'QUORATE_TOPIC_EXISTS' })
    assert.equal((await admin.deleteTopic(topic)).topicId, before.topicId)
  },
}

export const alteredTopic: ReleaseWork<void> = {
  level: levelOf.backlogTools,
  async begin(context) {
    await sendAll(context, ['a'])
    const settings = { retention: '2d', idempotencyWindow: '2h', maxBacklog: 500 } as const
    await context.client.admin.alterTopic(context.topic, { ...settings, importance: 'high' })
  },
  async finish(context) {
    assert.partialDeepStrictEqual(await context.client.admin.describeTopic(context.topic), {
      retentionMs: 2 * 86_400_000,
      idempotencyWindowMs: 2 * 3_600_000,
      maxBacklog: 500,
      importance: 'high',
    })
    assert.deepEqual(await readAll(context), ['a'])
  },
}

/** Returns the keys and values that are readable now. A tombstone has the value null. */
async function readTable({ library, client, topic }: WorkContext): Promise<unknown[]> {
  const rows: unknown[] = []
  const records = client.stream(library.withTombstones(topic), { until: 'end' })
  for await (const { key, value } of records) rows.push([key, value])
  return rows
}

async function untilCompactedTo(context: WorkContext, rows: readonly unknown[]): Promise<void> {
  const isCompacted = async (): Promise<boolean> => (await readTable(context)).length <= rows.length
  await context.waitUntil(`${context.topic.name} is compacted`, isCompacted, { timeoutMs: 60_000 })
  assert.deepEqual(await readTable(context), rows)
}

export const compactedTopic: ReleaseWork<void> = {
  level: levelOf.compaction,
  topicOptions: { cleanupPolicy: 'compact', segmentTime: '1s' },
  async begin(context) {
    const { library, client, topic } = context
    await sendAll(context, ['a', 'b'])
    await client.producer().send(library.withTombstones(topic), null, { key: 'b' })
    await untilCompactedTo(context, Object.entries({ a: 'a', b: null }))
  },
  async finish(context) {
    assert.deepEqual(await readTable(context), Object.entries({ a: 'a', b: null }))
    await context.client.producer().send(context.topic, values[0]!, { key: 'a' })
    await untilCompactedTo(context, Object.entries({ b: null, a: values[0] }))
  },
}

export const grownTopic: ReleaseWork<void> = {
  level: levelOf.addedPartitions,
  async begin(context) {
    const { client, topic } = context
    await sendAll(context, ['before'])
    await client.admin.alterTopic(topic, { partitions: 2 })
    await client.producer().send(topic, 'after', { partition: 1 })
  },
  async finish(context) {
    const { partitionCounts } = await context.client.admin.describeTopic(context.topic)
    assert.deepEqual(partitionCounts, [1, 2])
    assert.deepEqual([await readAll(context), await readAll(context, 1)], [['before'], ['after']])
  },
}
