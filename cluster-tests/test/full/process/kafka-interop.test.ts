// Checks that real Kafka clients share topics with native clients, and that they log in to a locked cluster.
// The commands and settings come from docs/guides/kafka.md.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Client, topic } from '@quorate/client'
import { PlannedCluster, quorateScript, runCommand, waitUntil } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { javaCommand } from '../../../src/kafka/apache-kafka.ts'
import { stoppedAfterwards } from '../../process/support.ts'
import { brokersOf } from '../../support/kafka/admin.ts'
import {
  ClientProgram,
  type ClientTarget,
  type KafkaLibrary,
  kafkaLibraries,
} from '../../support/kafka/client-program.ts'
import { kcat, numbered, readTopic, writeTopic } from '../../support/kafka/kcat.ts'
import { needs } from '../../support/needs.ts'
import { block } from '../../support/page-blocks.ts'

const guide = (words: string): string => block('docs/guides/kafka.md', words)
const timeoutMs = 120_000

/** Runs shell commands in the cluster's folder, with its addresses in place of the default ones. */
async function paste(cluster: PlannedCluster, commands: string): Promise<string> {
  const prelude = `quorate() { "${process.execPath}" "${quorateScript}" "$@"; }; npx() { "$@"; }\n`
  const script = prelude + commands.replaceAll('127.0.0.1:9092', brokersOf(cluster))
  const environment = { QUORATE_SERVER: cluster.servers.join(',') }
  const options = { folder: cluster.folder, environment, timeoutMs }
  const { exitCode, stdout, stderr } = await runCommand('bash', ['-ec', script], options)
  expect(exitCode, stderr).toBe(0)
  return stdout
}

async function produce(library: KafkaLibrary, target: ClientTarget, values: readonly string[]) {
  const producer = stoppedAfterwards(new ClientProgram(library, 'produce', target))
  for (const value of values) producer.send(value)
  await producer.finish()
  expect(producer.acknowledged.size, producer.log).toBe(values.length)
}

async function produceWithJava(
  cluster: PlannedCluster,
  name: string,
  options: readonly string[],
  values: readonly string[],
) {
  const [java, ...args] = javaCommand('org.apache.kafka.tools.ConsoleProducer', [
    ...['--bootstrap-server', brokersOf(cluster), '--topic', name],
    ...options,
  ])
  const result = await runCommand(java!, args, { input: values.join('\n'), timeoutMs })
  expect(result).toMatchObject({ exitCode: 0, stdout: '' })
}

describe('an open cluster', needs('kafka', 'kafka-clients'), () => {
  let cluster: PlannedCluster
  let client: Client
  let brokers: string

  beforeAll(async () => {
    cluster = await PlannedCluster.start({ kafka: true })
    client = await cluster.connect()
    brokers = brokersOf(cluster)
  })
  afterAll(() => cluster?.stop())

  async function textTopic(name: string) {
    await client.admin.createTopic(name, { partitions: 1 })
    return topic(name, { codec: 'text' })
  }

  /** Returns the codecs of a topic's stored batches. A producer may silently fall back to no compression. */
  async function storedCodecs(name: string): Promise<Set<string>> {
    const oneBatchPerFetch = ['-X', 'max.partition.fetch.bytes=1']
    const debugOutputOnly = ['-f', '', '-d', 'fetch']
    const args = ['-b', brokers, '-C', '-e', '-t', name, ...debugOutputOnly, ...oneBatchPerFetch]
    const { stderr } = await runCommand('kcat', args, { timeoutMs })
    return new Set(stderr.match(/(?<=Enqueue [1-9].* )\w+(?=\)$)/gm))
  }

  test('the first commands of the guide work', async () => {
    expect(await paste(cluster, guide('topic create greetings'))).toMatch(/^hello$.*readers/ms)
    const again = await paste(cluster, guide('group reset readers'))
    expect(again.split('\n')).toEqual(expect.arrayContaining(['hello', 'world']))
  })

  test.each(['gzip', 'snappy', 'lz4', 'zstd'])(
    'native readers decode the %s batches of three Kafka producers',
    async (codec) => {
      const records = await textTopic(codec)
      // The values are large, so that snappy and lz4 split each batch into several blocks.
      const values = numbered('x'.repeat(9000), 30)
      await writeTopic(brokers, codec, values.slice(0, 10), ['-z', codec])
      const options = ['--compression-codec', codec, '--command-property', 'batch.size=200000']
      await produceWithJava(cluster, codec, options, values.slice(10, 20))
      await produce(
        'platformatic',
        { brokers, topic: codec, settings: { compression: codec, idempotent: true } },
        values.slice(20),
      )
      expect(await storedCodecs(codec)).toEqual(new Set([codec]))

      const streamed: string[] = []
      for await (const { value } of client.stream(records, { from: 'earliest', until: 'end' }))
        streamed.push(value)
      expect(streamed).toEqual(values)
      const handled = new Set<string>()
      await using _member = await client.consume(
        records,
        { group: codec },
        ({ value }) => void handled.add(value),
      )
      await expect.poll(() => handled, { timeout: timeoutMs }).toEqual(new Set(values))
    },
  )

  test('concurrent consumers each get every record of a backlog that exceeds the cache', async () => {
    const records = await textTopic('backlog')
    const keys = numbered('key', 600)
    await using producer = client.producer({ compression: 'none' })
    for (const key of keys) await producer.send(records, key.padEnd(100_000, key), { key })
    const consumers = Array.from({ length: 4 }, () => readTopic(brokers, 'backlog', '%k'))
    expect(await Promise.all(consumers)).toEqual(consumers.map(() => keys))
  })

  // Guarantee 17.
  test('kcat reads native records with their keys, headers and timestamps', async () => {
    const records = await textTopic('native')
    const value = 'x'.repeat(2000)
    const timestamp = Date.now() - 5000
    const codecs = ['none', 'gzip', 'zstd'] as const
    for (const compression of codecs) {
      const options = { key: compression, headers: { city: 'Köln' }, timestamp }
      await client.producer({ compression }).send(records, value, options)
    }
    expect(await storedCodecs('native')).toEqual(new Set(['uncompressed', 'gzip', 'zstd']))
    expect(await readTopic(brokers, 'native', '%k %h %T %s')).toEqual(
      codecs.map((key) => `${key} city=Köln ${timestamp} ${value}`),
    )
  })

  test.each<[KafkaLibrary, object]>([
    ['kafkajs', { idempotent: true }],
    ['platformatic', { idempotent: true }],
    ['confluent-python', { 'enable.idempotence': true }],
    ['kafka-python', { enable_idempotence: true }],
  ])(
    'an idempotent producer of %s goes on after its topic is created again',
    async (library: KafkaLibrary, settings: object) => {
      const name = `again-${library}`
      await textTopic(name)
      const target = { brokers, topic: name, settings }
      const producer = stoppedAfterwards(new ClientProgram(library, 'produce', target))
      const options = { timeoutMs, everyMs: 500, explain: () => producer.log }
      producer.send('old')
      const isStored = async () => (await readTopic(brokers, name)).length > 0
      await waitUntil('the first record is stored', isStored, options)
      await client.admin.deleteTopic(name)
      await textTopic(name)
      const values = numbered('new', 5)
      for (const value of values) producer.send(value)
      await producer.finish()
      expect(await readTopic(brokers, name), producer.log).toEqual(values)
    },
  )

  test.each(kafkaLibraries)(
    'a group of %s reads plain, delayed and transactional native records',
    async (library) => {
      const records = await textTopic(library)
      const producer = client.producer({ compression: 'gzip' })
      const consumer = stoppedAfterwards(
        new ClientProgram(library, 'consume', { brokers, topic: library }),
      )
      const options = { timeoutMs, everyMs: 100, explain: () => consumer.log }
      // By default, a group starts at the end of the partition.
      const isReading = () => producer.send(records, 'plain').then(() => consumer.received.size > 0)
      await waitUntil('the group reads', isReading, options)
      const compressed = 'x'.repeat(2000)
      await producer.send(records, compressed)
      await producer.transaction((send) => send(records, 'committed'))
      await producer.send(records, 'delayed', { delay: 100 })
      await waitUntil('all records arrive', () => consumer.received.size >= 4, options)
      expect(new Set(consumer.received.keys())).toEqual(
        new Set(['plain', compressed, 'committed', 'delayed']),
      )
    },
  )
})

describe('a locked cluster with TLS', needs('kafka', 'kafka-clients'), () => {
  let cluster: PlannedCluster
  let brokers: string
  let password: string

  beforeAll(async () => {
    cluster = await PlannedCluster.format({ kafka: true })
    brokers = brokersOf(cluster)
    await paste(
      cluster,
      `quorate cert authority --plan plan.json
      for node in n1 n2 n3; do quorate cert issue --plan plan.json --data $node; done`,
    )
    await Promise.all(cluster.nodes.map(({ id }) => cluster.restart(id)))
    await paste(
      cluster,
      `quorate user add ada --role admin --plan plan.json --out ada.json
      export QUORATE_CREDENTIALS=ada.json
      quorate cluster lock --force --yes
      quorate topic create salaries --partitions 1
      ${guide('user add billing')}`,
    )
    password = JSON.parse(readFileSync(join(cluster.folder, 'billing.json'), 'utf8')).password
  }, 240_000)
  afterAll(() => cluster?.stop())

  const properties = (words: string): string =>
    guide(words).replace('PASSWORD', password).replace('ca.pem', join(cluster.folder, 'ca.pem'))
  const librdkafkaLines = (): string[] => properties('ssl.ca.location').trimEnd().split('\n')
  const kcatLogin = (...changes: string[]): string[] =>
    [...librdkafkaLines(), ...changes].flatMap((line) => ['-X', line])

  function settingsFor(mechanism: string) {
    const caFile = join(cluster.folder, 'ca.pem')
    const tls = { ca: readFileSync(caFile, 'utf8') }
    const sasl = { mechanism, username: 'billing', password }
    const documented = Object.fromEntries(librdkafkaLines().map((line) => line.split('=')))
    const librdkafka = { ...documented, 'sasl.mechanism': mechanism }
    return new Map<KafkaLibrary, object>([
      ['kcat', librdkafka],
      ['confluent-python', librdkafka],
      ['kafkajs', { ssl: tls, sasl }],
      ['platformatic', { tls, sasl }],
      [
        'kafka-python',
        {
          security_protocol: 'SASL_SSL',
          ssl_cafile: caFile,
          sasl_mechanism: mechanism,
          sasl_plain_username: 'billing',
          sasl_plain_password: password,
        },
      ],
    ])
  }

  function consume(...changes: string[]): Promise<string[]> {
    const login = kcatLogin('auto.offset.reset=earliest', ...changes)
    return kcat(brokers, [...login, '-G', 'billing', '-e', 'orders'])
  }

  const mechanisms = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512']

  test.each(mechanisms)('clients log in with %s', async (mechanism) => {
    const sent = new Set<string>()
    for (const [library, settings] of settingsFor(mechanism)) {
      const value = `${library}-${mechanism}`
      await produce(library, { brokers, topic: 'orders', settings }, [value])
      sent.add(value)
    }
    expect(new Set(await consume(`sasl.mechanism=${mechanism}`))).toEqual(sent)
  })

  test('the Java client logs in with the settings of the guide', async () => {
    const file = join(cluster.folder, 'java.properties')
    writeFileSync(file, properties('sasl.jaas.config'))
    await produceWithJava(cluster, 'orders', ['--command-config', file], ['java'])
    expect(await consume()).toEqual(['java'])
  })

  test('the Java client describes the cluster, and logs in although it polls only once a second', async () => {
    const file = join(cluster.folder, 'slow.properties')
    writeFileSync(file, properties('sasl.jaas.config'))
    const source = join(import.meta.dirname, '../../../kafka/clients/java/SlowPoller.java')
    const [java, ...args] = javaCommand(source, [brokers, 'orders', file])
    const { stdout, stderr } = await runCommand(java!, args, { timeoutMs })
    expect(stdout.trimEnd().split('\n'), stderr).toEqual([
      'brokers 3 [DESCRIBE_CONFIGS, IDEMPOTENT_WRITE]',
      'topic [READ, WRITE, DESCRIBE, DESCRIBE_CONFIGS]',
      'logged in true',
    ])
  })

  // Guarantee 62.
  test('a user cannot use a topic or a group without the right', async () => {
    await expect(kcat(brokers, [...kcatLogin(), '-P', '-t', 'salaries'], ['1'])).rejects.toThrow(
      'Topic authorization failed',
    )
    await expect(kcat(brokers, [...kcatLogin(), '-G', 'payroll', '-e', 'orders'])).rejects.toThrow(
      'Group authorization failed',
    )
  })

  test('a client without a login is refused', async () => {
    await expect(kcat(cluster.nodes[0]!.kafka!, ['-P', '-t', 'orders'], ['1'])).rejects.toThrow(
      'Disconnected',
    )
  })

  // Failed logins slow down later ones, so these tests come last, and each has a node of its own.
  test.each([...mechanisms.entries()])(
    'node %i refuses a wrong password with %s',
    async (index, mechanism) => {
      const login = kcatLogin(`sasl.mechanism=${mechanism}`, 'sasl.password=wrong')
      await expect(
        kcat(cluster.nodes[index]!.kafka!, [...login, '-P', '-t', 'orders'], ['1']),
      ).rejects.toThrow('SASL authentication error')
    },
  )
})
