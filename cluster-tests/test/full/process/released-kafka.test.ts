// The clients of the releases, the command line and the HTTP API read what a real Kafka producer has written.
// The same cluster shows that those clients fail on a topic that has gained partitions.

import { randomUUID } from 'node:crypto'
import { Producer, stringSerializers } from '@platformatic/kafka'
import { PlannedCluster, quorate } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { ReleasedClient } from '../../../src/released/released-client.ts'
import { levelOf, releases } from '../../../src/released/releases.ts'
import { brokersOf, KafkaInspector } from '../../support/kafka/admin.ts'
import { kcat, readTopic } from '../../support/kafka/kcat.ts'
import { needs } from '../../support/needs.ts'

/** librdkafka compresses a batch only if that makes it smaller. */
const compressible = 'a'.repeat(200)
const large = 'x'.repeat(1_048_400)

describe('the records of a Kafka producer', needs('git-history', 'kafka-clients'), () => {
  let cluster: PlannedCluster

  beforeAll(async () => {
    cluster = await PlannedCluster.start({ kafka: true })
  })
  afterAll(() => cluster?.stop())

  async function produce(name: string, input: string, ...flags: string[]): Promise<void> {
    const args = ['-P', '-t', name, '-X', 'message.max.bytes=2000000', ...flags]
    await kcat(cluster.node('n1').kafka!, args, [input])
  }

  test.each(releases)('are read by the $commit client, or cause an error', async (release) => {
    const released = await ReleasedClient.connect(release, cluster.servers)
    onTestFinished(() => released.stop())
    const cases = [
      ['snappy', compressible, 'is compressed with snappy'],
      ['lz4', compressible, 'is compressed with lz4'],
      ['none', large, 'has 1048472 bytes'],
    ] as const
    for (const [codec, value, reason] of cases) {
      const name = `${codec}-${release.commit}`
      await released.call('createTopic', name)
      for (const readable of ['gzip', 'zstd']) await produce(name, compressible, '-z', readable)
      expect(await released.call('read', name)).toEqual([compressible, compressible])
      await produce(name, value, '-z', codec)
      await released.call('send', name, compressible)
      const reading = released.call('read', name)
      if (release.level >= levelOf.kafkaBatches)
        expect(await reading).toEqual([compressible, compressible, value, compressible])
      else await expect(reading).rejects.toThrow(`the batch at offset 2 ${reason}`)
      if (release.level < levelOf.groups) continue
      expect(await released.call('drain', name)).toEqual(
        Array(value === large ? 3 : 4).fill(`${compressible}#1`),
      )
    }
  })

  // Guarantee 89.
  test.each(releases.filter(({ level }) => level < levelOf.addedPartitions))(
    'in an added partition make the $commit client fail, not skip them',
    async (release) => {
      await using client = await cluster.connect()
      const released = await ReleasedClient.connect(release, cluster.servers)
      onTestFinished(() => released.stop())
      const [name, unchanged] = [`grown-${release.commit}`, `unchanged-${release.commit}`]
      for (const each of [name, unchanged]) await released.call('createTopic', each)
      // The client now has a route with one partition, which stays empty.
      expect(await released.call('read', name)).toEqual([])
      await expect(client.admin.alterTopic(name, { partitions: 2 })).rejects.toMatchObject({
        code: 'QUORATE_TOPIC_IN_USE',
      })
      await client.admin.alterTopic(name, { partitions: 2, force: true })
      await produce(name, 'added', '-p', '1')
      const reason = `partitions were added to ${name}`
      await expect(released.call('read', name)).rejects.toThrow(reason)
      await expect(released.call('send', name, 'refused')).rejects.toThrow(reason)
      if (release.level >= levelOf.groups)
        await expect(released.call('drain', name)).rejects.toThrow(reason)
      const offsets = await client.admin.offsets(name, { at: 'latest' })
      expect(offsets.map(({ offset }) => offset)).toEqual([0, 1])
      await released.call('send', unchanged, 'kept')
      expect(await released.call('read', unchanged)).toEqual(['kept'])
    },
  )

  describe('in transactions and in a compacted topic', () => {
    /** `null` is the tombstone of the key `d`. */
    const survivors = ['a2', 'c1', null, 'b3']

    /** `whileOpen` runs before each transaction ends. */
    async function transact(
      topic: string,
      outcomes: readonly ('commit' | 'abort')[],
      whileOpen = async () => {},
    ) {
      const producer = new Producer({
        clientId: topic,
        bootstrapBrokers: brokersOf(cluster).split(','),
        serializers: stringSerializers,
        idempotent: true,
        transactionalId: topic,
        retries: 30,
      })
      try {
        for (const [index, outcome] of outcomes.entries()) {
          const transaction = await producer.beginTransaction()
          await transaction.send({ messages: [{ topic, value: `${outcome}-${index}` }] })
          await whileOpen()
          await transaction[outcome]()
        }
      } finally {
        await producer.close()
      }
    }

    /** Leaves gaps at the start of the log and between the survivors. Further records make a pass due. */
    async function overwrite(topic: string) {
      const lines = ['a:a1', 'b:b1', 'd:d1', 'a:a2', 'b:b2', 'c:c1', 'd:', 'b:b3']
      await produce(topic, lines.join('\n'), '-K:', '-Z')
      const isCompacted = async () => {
        await produce(topic, `${randomUUID()}:filler`, '-K:')
        const values = await readTopic(brokersOf(cluster), topic)
        return values.filter((value) => value !== 'filler').length === survivors.length
      }
      await cluster.waitUntil('the topic is compacted', isCompacted, { timeoutMs: 90_000 })
    }

    beforeAll(async () => {
      const inspector = new KafkaInspector(brokersOf(cluster))
      await inspector.createTopics(['transacted', 'open'], 1, 3)
      await inspector.createTopics(['compacted'], 1, 3, [
        { name: 'cleanup.policy', value: 'compact' },
        { name: 'segment.ms', value: '250' },
      ])
      await Promise.all([
        transact('transacted', ['commit', 'abort', 'commit']),
        overwrite('compacted'),
      ])
    }, 180_000)

    test.each(releases)('are read by the $commit client', async (release) => {
      const released = await ReleasedClient.connect(release, cluster.servers)
      onTestFinished(() => released.stop())
      expect(await released.call('read', 'transacted')).toEqual(['commit-0', 'commit-2'])
      const values = await released.call('read', 'compacted')
      expect(values.slice(0, survivors.length)).toEqual(survivors)
      expect(values.map((value) => value ?? '')).toEqual(
        await readTopic(brokersOf(cluster), 'compacted'),
      )
      if (release.level < levelOf.groups) return
      expect(await released.call('drain', 'compacted')).toEqual(
        expect.arrayContaining(survivors.map((value) => `${value}#1`)),
      )
      await using client = await cluster.connect()
      await client.admin.deleteGroup('compacted')
      // A group that starts before a pass gets every tombstone.
      const name = `tombstones-${release.commit}`
      await client.admin.createTopic(name, { partitions: 1, cleanupPolicy: 'compact' })
      await produce(name, 'a:a1\na:\nb:b1', '-K:', '-Z')
      expect(await released.call('drain', name)).toEqual(['a1#1', 'b1#1', 'null#1'])
    })

    test('cannot be rolled back by hand, which the command line says before it asks to confirm', async () => {
      await using client = await cluster.connect()
      await transact('open', ['commit'], async () => {
        const { id } = (await client.admin.listTransactions()).find(
          ({ topic }) => topic === 'open',
        )!
        const command = ['txn', 'rollback', id.slice(-8), '--server', cluster.servers[0]!]
        const { stderr, exitCode } = await quorate(command)
        expect(stderr).toContain('is a transaction, not a half message')
        expect(exitCode).toBe((await quorate([...command, '--yes'])).exitCode)
      })
      expect(await readTopic(brokersOf(cluster), 'open')).toEqual(['commit-0'])
    })
  })

  test('are read whole by the command line, and over HTTP at every node', async () => {
    await using client = await cluster.connect()
    await client.admin.createTopic('whole', { partitions: 1 })
    await produce('whole', large)
    await produce('whole', `${compressible}:\n`, '-z', 'lz4', '-K:', '-Z', '-H', 'empty')
    for (const { http } of cluster.nodes) {
      const response = await fetch(`http://${http}/api/v1/topics/whole/records?limit=1`)
      const { records } = (await response.json()) as { records: { value: string }[] }
      expect(records[0]!.value.length).toBe(large.length)
    }
    const { stdout, stderr } = await quorate([
      'consume',
      'whole',
      '--output',
      'jsonl',
      '--server',
      cluster.servers[0]!,
    ])
    const [first, second] = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line || stderr))
    expect(first.value.length).toBe(large.length)
    expect(second).toMatchObject({ key: compressible, value: null, headers: { empty: '' } })
  })
})
