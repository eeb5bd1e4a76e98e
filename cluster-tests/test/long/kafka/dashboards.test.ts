// Watches a locked cluster with Kafka's monitoring programs, as a user who has only the role monitor. The metrics receiver
// of the OpenTelemetry Collector shows brokers, topics and lag. It has no metric for sizes, so kafka-log-dirs.sh shows those.
import { readFileSync, statfsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TopicDescription } from '@quorate/protocol'
import { LocalNode, PlannedCluster, quorateScript, runCommand } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { runKafkaTool } from '../../../src/kafka/apache-kafka.ts'
import { killServers } from '../../../src/process/servers.ts'
import { brokersOf } from '../../support/kafka/admin.ts'
import { metricsReceiver } from '../../support/kafka/applications.ts'
import { kcat, numbered, writeTopic } from '../../support/kafka/kcat.ts'
import { WireConnection } from '../../support/kafka/wire-connection.ts'
import { needs } from '../../support/needs.ts'

const timeout = 300_000
const partitions = 3

let cluster: PlannedCluster
let brokers: string

async function quorate(command: string): Promise<string> {
  const environment = {
    QUORATE_SERVER: cluster.servers.join(','),
    ...(!command.includes('--plan') && { QUORATE_CREDENTIALS: 'ada.json' }),
  }
  const options = { folder: cluster.folder, environment, timeoutMs: 60_000 }
  const result = await runCommand(process.execPath, [quorateScript, ...command.split(' ')], options)
  expect(result.exitCode, result.stderr).toBe(0)
  return result.stdout
}

function passwordOf(user: string): string {
  return JSON.parse(readFileSync(join(cluster.folder, `${user}.json`), 'utf8')).password
}

/** Returns the sizes that quorate itself reports, under keys such as `n1 orders-0`. */
async function replicaSizes(): Promise<Map<string, number>> {
  const topic: TopicDescription = JSON.parse(await quorate('topic describe orders -o json'))
  const rows = topic.partitionStates.flatMap(({ partition, replicas }) =>
    replicas
      .filter((replica) => replica.role !== 'unreachable')
      .map(({ node, sizeBytes }) => [`${node} orders-${partition}`, sizeBytes] as const),
  )
  return new Map(rows)
}

interface OtlpPoint {
  readonly asInt?: string
  readonly attributes?: readonly { key: string; value: object }[]
}
type OtlpMetric = { name: string } & Partial<Record<'gauge' | 'sum', { dataPoints: OtlpPoint[] }>>

/** Returns the values of the receiver's latest scrape, each under its metric's name followed by its attributes. */
function latestScrape(receiver: LocalNode): Record<string, number> {
  const resources =
    receiver.events().findLast((line) => 'resourceMetrics' in line)?.['resourceMetrics'] ?? []
  const metrics = (resources as { scopeMetrics: { metrics: OtlpMetric[] }[] }[])
    .flatMap(({ scopeMetrics }) => scopeMetrics)
    .flatMap((scope) => scope.metrics)
  const rows = metrics.flatMap(({ name, gauge, sum }) =>
    (gauge ?? sum)!.dataPoints.map(({ asInt = '0', attributes = [] }) => {
      const labels = attributes.map(({ value }) => Object.values(value)[0])
      return [[name, ...labels].join(' '), Number(asInt)]
    }),
  )
  return Object.fromEntries(rows)
}

function startReceiver(): LocalNode {
  const sasl = { mechanism: 'SCRAM-SHA-512', username: 'mona', password: passwordOf('mona') }
  const settings = {
    brokers: brokers.split(','),
    scrapers: ['brokers', 'topics', 'consumers'],
    collection_interval: '1s',
    auth: { sasl },
  }
  const command = [metricsReceiver, JSON.stringify(settings)]
  const data = join(cluster.folder, 'receiver')
  const receiver = new LocalNode({ id: 'receiver', address: '', http: '', data, command })
  receiver.start()
  onTestFinished(() => killServers([receiver]))
  return receiver
}

describe('a user with the role monitor', needs('kafka', 'kafka-clients', 'opentelemetry'), () => {
  beforeAll(async () => {
    cluster = await PlannedCluster.start({ kafka: true })
    brokers = brokersOf(cluster)
    await quorate('user add ada --role admin --plan plan.json --out ada.json')
    await quorate('user add mona --role monitor --out mona.json')
    await quorate(`topic create orders --partitions ${partitions}`)
    await writeTopic(brokers, 'orders', numbered('early', 300))
    await kcat(brokers, ['-G', 'billing', '-X', 'auto.offset.reset=earliest', '-e', 'orders'])
    await writeTopic(brokers, 'orders', numbered('late', 120))
    await quorate('cluster lock --force --yes')
  }, timeout)
  afterAll(() => cluster?.stop(), 60_000)

  test('sees the size of every replica with kafka-log-dirs.sh', { timeout }, async () => {
    const file = join(cluster.folder, 'mona.properties')
    const module = 'org.apache.kafka.common.security.scram.ScramLoginModule'
    const login = `${module} required username="mona" password="${passwordOf('mona')}";`
    writeFileSync(
      file,
      `security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=${login}\n`,
    )
    const args = ['--bootstrap-server', brokers, '--command-config', file, '--describe']
    const before = await replicaSizes()
    const { stdout, stderr } = await runKafkaTool('LogDirsCommand', args)
    expect(stdout, stderr).toContain('"brokers"')
    const shown = JSON.parse(stdout.slice(stdout.indexOf('{'))).brokers
    // An election adds a log entry at any time, so the sizes are compared with those before and after.
    const after = await replicaSizes()
    expect(shown).toHaveLength(3)
    for (const { broker, logDirs } of shown) {
      const { id, data } = cluster.nodes[broker - 1]!
      expect(logDirs).toMatchObject([{ logDir: data, error: null }])
      expect(logDirs[0].partitions).toHaveLength(partitions)
      for (const { partition, size } of logDirs[0].partitions) {
        expect(size).toBeGreaterThanOrEqual(before.get(`${id} ${partition}`)!)
        expect(size).toBeLessThanOrEqual(after.get(`${id} ${partition}`)!)
        expect(size).toBeGreaterThan(1000)
      }
    }
  })

  test('sees the size and the free space of the volume', { timeout }, async () => {
    const { kafka, data } = cluster.nodes[0]!
    const [host, port] = kafka!.split(':')
    const connection = await WireConnection.open({ host: host!, port: Number(port) })
    await connection.request('SaslHandshake', { mechanism: 'PLAIN' })
    const authBytes = Buffer.from(`\0mona\0${passwordOf('mona')}`)
    await connection.request('SaslAuthenticate', { authBytes })
    const [directory] = (await connection.request('DescribeLogDirs', { topics: [] })).results
    const { blocks, bsize } = statfsSync(data)
    expect(directory!.totalBytes).toBe(blocks * bsize)
    expect(directory!.usableBytes).toBeGreaterThan(0)
    expect(directory!.usableBytes).toBeLessThan(directory!.totalBytes)
  })

  test('sees brokers, topics and lag with OpenTelemetry, before and after a node is killed', {
    timeout,
  }, async () => {
    const receiver = startReceiver()
    const expectScrape = (expected: Record<string, number>) =>
      expect
        .poll(() => latestScrape(receiver), { timeout: 90_000, interval: 250 })
        .toMatchObject({
          'kafka.topic.partitions orders': partitions,
          'kafka.partition.replicas orders 0': 3,
          'kafka.consumer_group.offset_sum billing orders': 300,
          'kafka.consumer_group.lag_sum billing orders': 120,
          ...expected,
        })
    await expectScrape({ 'kafka.brokers': 3, 'kafka.partition.replicas_in_sync orders 0': 3 })
    expect(receiver.events().filter(({ level }) => level === 'error')).toEqual([])

    const headers = { authorization: `Basic ${btoa(`mona:${passwordOf('mona')}`)}` }
    const page = async (path: string) => {
      const response = await fetch(`http://${cluster.nodes[0]!.http}${path}`, { headers })
      return ((await response.json()) as { connections: unknown[] }).connections
    }
    expect(await page('/connz')).toContainEqual(
      expect.objectContaining({ type: 'kafka', authorized_user: 'mona', name: 'otel-collector' }),
    )
    expect(await page('/api/v1/cluster/connections?protocol=kafka')).toContainEqual(
      expect.objectContaining({
        node: 'n2',
        user: 'mona',
        name: 'otel-collector',
        software: 'kgo',
      }),
    )

    await cluster.nodes[2]!.kill()
    await expectScrape({ 'kafka.brokers': 2, 'kafka.partition.replicas_in_sync orders 0': 2 })
  })

  test('is warned by doctor if a native client has created __consumer_offsets', {
    timeout,
  }, async () => {
    await quorate('topic create __consumer_offsets --partitions 1 --replicas 1')
    expect(await quorate('doctor')).toContain('! __consumer_offsets is an ordinary topic')
  })
})
