// Runs Kafka Connect and MirrorMaker 2 with the configurations of docs/guides/kafka.md. Java processes start slowly,
// so both run side by side on one cluster, and go through the same restarts.
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { LocalNode, waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { kafkaFolder, shortRunOptions, startKafka } from '../../../src/kafka/apache-kafka.ts'
import { killServers } from '../../../src/process/servers.ts'
import { plannedCluster } from '../../process/support.ts'
import { brokersOf, KafkaInspector } from '../../support/kafka/admin.ts'
import { drainGroup, numbered, readTopic, writeTopic } from '../../support/kafka/kcat.ts'
import { needs } from '../../support/needs.ts'
import { block } from '../../support/page-blocks.ts'

interface Destination {
  readonly folder: string
  readonly brokers: string
  readonly inspector: KafkaInspector
}

interface Pipeline {
  readonly worker: LocalNode
  /** Feeds in new values, and checks that all values so far have arrived and that their offsets are committed. */
  carry(values: readonly string[]): Promise<void>
}

const classPath = join(kafkaFolder, '../kafka-connect/libs/*')
const retentionMs = 3 * 24 * 3_600_000
const timeoutMs = 180_000
const configuration = (words: string): string => block('docs/guides/kafka.md', words)

function startWorker(to: Destination, mainClass: string, properties: string): LocalNode {
  const data = join(to.folder, mainClass)
  const file = `${data}.properties`
  writeFileSync(file, properties.replace('127.0.0.1:9092', to.brokers))
  const javaOptions = [...shortRunOptions, '-Dlog4j2.level=WARN', '-cp', classPath]
  const command = ['java', ...javaOptions, `org.apache.kafka.connect.${mainClass}`, file]
  const environment = { PATH: process.env['PATH'] ?? '' }
  const worker = new LocalNode({ id: mainClass, address: '', http: '', data, command, environment })
  worker.start()
  onTestFinished(() => killServers([worker]))
  return worker
}

function until(worker: LocalNode, what: string, condition: () => Promise<boolean>) {
  const explain = () => worker.lastWords().slice(-8000)
  return waitUntil(what, condition, { timeoutMs, everyMs: 500, explain })
}

/** Returns the latest offsets that a source connector has stored. It resumes from them after a restart. */
async function sourceOffsets<Offset>(to: Destination, topic: string, connector: string) {
  const latest = new Map<string, Offset>()
  for (const line of await readTopic(to.brokers, topic, '[%k,%s]')) {
    const [[name, partition], offset] = JSON.parse(line)
    if (name === connector) latest.set(JSON.stringify(partition), offset)
  }
  return [...latest.values()]
}

/** Copies the lines of one file to another through a topic, with a source and a sink connector. */
async function startConnect(to: Destination): Promise<Pipeline> {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const properties = configuration('group.id=connect').replace('127.0.0.1:8083', address)
  // These settings only save time. By default, a worker scans all jars, and commits once a minute.
  const faster = 'plugin.discovery=service_load\noffset.flush.interval.ms=1000\n'
  const worker = startWorker(to, 'cli.ConnectDistributed', properties + faster)
  const [input, output] = [join(to.folder, 'input.txt'), join(to.folder, 'output.txt')]
  writeFileSync(input, '')
  await to.inspector.createTopics(['lines'], 1, 3)
  const connectors = {
    source: { 'connector.class': 'FileStreamSource', file: input, topic: 'lines' },
    sink: { 'connector.class': 'FileStreamSink', file: output, topics: 'lines' },
  }
  for (const [name, config] of Object.entries(connectors)) {
    await until(worker, `the worker accepts the ${name} connector`, async () => {
      const response = await fetch(`http://${address}/connectors/${name}/config`, {
        method: 'PUT',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(config),
      })
      if (!response.ok) throw new Error(await response.text())
      return true
    })
  }
  const all: string[] = []
  const carry = async (values: readonly string[]) => {
    all.push(...values)
    appendFileSync(input, `${values.join('\n')}\n`)
    await until(worker, `the sink has committed ${all.length} lines`, async () => {
      return (await to.inspector.committedSum('connect-sink')) >= all.length
    })
    await until(worker, 'the source has stored its offset', async () => {
      const [stored] = await sourceOffsets<{ position: number }>(to, 'connect-offsets', 'source')
      return stored?.position === readFileSync(input).byteLength
    })
    // A source that had lost its offset would have sent the earlier lines again.
    expect(await readTopic(to.brokers, 'lines')).toEqual(all)
    expect([...new Set(readFileSync(output, 'utf8').trimEnd().split('\n'))]).toEqual(all)
  }
  return { worker, carry }
}

/** Copies the topic `orders` and the offsets of the group `billing` from Apache Kafka. */
async function startMirror(to: Destination): Promise<Pipeline> {
  const kafka = await startKafka(to.folder)
  onTestFinished(() => killServers(kafka.brokers))
  const source = new KafkaInspector(kafka.bootstrap)
  await source.createTopics(['orders'], 3, 1, [
    { name: 'retention.ms', value: String(retentionMs) },
  ])
  let count = 0
  const produceAndConsume = async (values: readonly string[]) => {
    await writeTopic(kafka.bootstrap, 'orders', values, ['-z', 'lz4', '-H', 'origin=kafka'])
    expect(await drainGroup(kafka.bootstrap, 'billing', 'orders')).toHaveLength(values.length)
    count += values.length
  }
  await produceAndConsume(numbered('existing', 100))
  const properties = configuration('clusters=').replace('kafka.example.com:9092', kafka.bootstrap)
  const faster = 'quorate.plugin.discovery=service_load\n'
  const worker = startWorker(to, 'mirror.MirrorMaker', properties + faster)
  const records = async (brokers: string) =>
    (await readTopic(brokers, 'orders', '%p %o %T %k %h %s')).sort()
  const carry = async (values: readonly string[]) => {
    await produceAndConsume(values)
    await until(worker, `the mirrored group has committed ${count} records`, async () => {
      return (await to.inspector.committedSum('billing')) >= count
    })
    await until(worker, 'MirrorMaker has stored its offsets', async () => {
      const topic = 'mm2-offsets.kafka.internal'
      const stored = await sourceOffsets<{ offset: number }>(to, topic, 'MirrorSourceConnector')
      return stored.reduce((sum, { offset }) => sum + offset + 1, 0) === count
    })
    expect(await records(to.brokers)).toEqual(await records(kafka.bootstrap))
    expect(await to.inspector.committed('billing')).toEqual(await source.committed('billing'))
  }
  return { worker, carry }
}

async function stopGracefully(worker: LocalNode): Promise<void> {
  worker.signal('SIGTERM')
  await worker.ended(timeoutMs)
}

test('Kafka Connect and MirrorMaker 2 continue after a restart of their workers and of all nodes', {
  ...needs('kafka', 'kafka-clients'),
  timeout: 600_000,
}, async () => {
  const cluster = await plannedCluster({ kafka: true })
  const brokers = brokersOf(cluster)
  const inspector = new KafkaInspector(brokers)
  const to = { folder: cluster.folder, brokers, inspector }
  const pipelines = await Promise.all([startConnect(to), startMirror(to)])
  const workers = pipelines.map(({ worker }) => worker)
  const carry = (name: string) =>
    Promise.all(pipelines.map((pipeline) => pipeline.carry(numbered(name, 100))))
  await carry('first')

  await killServers(cluster.nodes)
  await Promise.all(cluster.nodes.map(({ id }) => cluster.restart(id)))
  await carry('after-restart-of-nodes')

  await Promise.all(workers.map(stopGracefully))
  for (const worker of workers) worker.start()
  await carry('after-restart-of-workers')

  await killServers(workers)
  const { admin } = await cluster.connect()
  expect(await admin.describeTopic('orders')).toMatchObject({ partitions: 3, retentionMs })
  await writeTopic(brokers, 'orders', ['after-the-move'])
  expect(await drainGroup(brokers, 'billing', 'orders')).toEqual(['after-the-move'])
})
