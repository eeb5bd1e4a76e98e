// Apache Kafka as a system of the `peers` benchmark: three KRaft nodes, each a broker and a controller. The client is
// Confluent's, which is maintained and gathers single sends into batches, as Kafka's Java client does.
import { spawnSync } from 'node:child_process'
import {
  isKafkaInstalled,
  kafkaVersion,
  type LocalNode,
  startKafka,
  waitUntil,
} from '@quorate/cluster-tests'
import { pidsOf } from '../../process-usage.ts'
import { checkInstalled, checkLibrary, library, libraryVersion } from '../installed.ts'
import { killServers, startServer } from '../processes.ts'
import {
  type BenchmarkTopic,
  countdown,
  type KillableLeader,
  partitions,
  recordValue,
  type System,
} from '../system.ts'

interface Connection {
  connect(): Promise<void>
  disconnect(): Promise<void>
}

interface Admin extends Connection {
  createTopics(request: object): Promise<unknown>
  deleteTopics(request: object): Promise<unknown>
  fetchTopicMetadata(
    request: object,
  ): Promise<{ partitions: { partitionId: number; leader: number; isr: number[] }[] }[]>
  fetchTopicOffsets(topic: string): Promise<{ partition: number; high: string }[]>
}

interface Consumer extends Connection {
  subscribe(request: object): Promise<void>
  run(options: object): Promise<void>
  commitOffsets(offsets: object[]): Promise<void>
}

interface Kafka {
  admin(): Admin
  producer(settings: object): Connection & { send(request: object): Promise<unknown> }
  consumer(settings: object): Consumer
}

interface Library {
  readonly KafkaJS: { readonly Kafka: new (settings: object) => Kafka }
}

const libraryName = '@confluentinc/kafka-javascript'
const patient = { timeoutMs: 60_000, everyMs: 100 }
/**
 * The heap size is that of Kafka's own start script. With the script's other options, three JVMs on two cores compile for
 * minutes, and are many times slower meanwhile. These options compile sooner and inline less, and the parallel
 * collector has no threads that run beside the program. Its default young generation would add to the resident size.
 */
export const javaOptions: readonly string[] = [
  ...['-Xmx1G', '-Xms1G', '-Xmn160m', '-XX:+UseParallelGC', '-XX:MetaspaceSize=256m'],
  ...['-XX:MaxInlineLevel=4', '-XX:InlineSmallCode=500', '-XX:FreqInlineSize=100'],
  ...['-XX:Tier4InvocationThreshold=1000', '-XX:Tier4MinInvocationThreshold=200'],
  '-XX:Tier4CompileThreshold=3000',
]
/**
 * The producer's settings at fixed rates. It sends at once, but gathers records while a request is in flight, and it
 * stays with one partition for a second. With more requests than that, the brokers saturate two cores at 1,000/s.
 */
const promptSettings = { 'linger.ms': 0, 'max.in.flight': 1, 'sticky.partitioning.linger.ms': 1000 }

/** Flushing is an option of the topic, so both systems use the same brokers, which then warm up only once. */
let sharedBrokers: readonly LocalNode[] = []

export function kafka(flush: boolean): System {
  return {
    name: flush ? 'kafka-flush' : 'kafka',
    label: flush ? 'Kafka with flush' : 'Kafka',
    sendAck: flush
      ? 'fsync on all in-sync replicas, at least 2 of 3 (flush.messages=1)'
      : 'in the memory of all in-sync replicas, at least 2 of 3; no fsync',
    consumerAck:
      'Records are not acknowledged singly. The group commits one offset per partition, every 5 s and at the end.',
    charted: true,
    checkInstalled() {
      checkInstalled(
        'Java',
        spawnSync('java', ['-version']).status === 0,
        'apt-get install default-jre-headless',
      )
      checkInstalled('Kafka', isKafkaInstalled(), '.ci/install peers')
      checkLibrary(libraryName)
    },
    async start(folder) {
      if (!sharedBrokers.some(({ running }) => running)) sharedBrokers = await startBrokers(folder)
      const servers = sharedBrokers
      return {
        versions: `Kafka ${kafkaVersion()}, ${libraryVersion(libraryName)}`,
        pids: () => pidsOf(servers),
        open: (name) => open(servers, name, flush),
        stop: () => killServers(servers),
      }
    },
  }
}

async function startBrokers(folder: string): Promise<readonly LocalNode[]> {
  const settings = { 'min.insync.replicas': 2, 'auto.create.topics.enable': false }
  return (await startKafka(folder, { brokers: 3, javaOptions, settings })).brokers
}

async function open(
  servers: readonly LocalNode[],
  topic: string,
  flush: boolean,
): Promise<BenchmarkTopic> {
  const brokers = servers.map(({ address }) => address)
  const client = new (library<Library>(libraryName).KafkaJS.Kafka)({
    kafkaJS: { brokers, logLevel: 0 },
  })
  const connections: Connection[] = []
  const connected = async <Kind extends Connection>(connection: Kind): Promise<Kind> => {
    await connection.connect()
    connections.push(connection)
    return connection
  }
  const admin = await connected(client.admin())
  const leaders = await createTopic(admin, topic, flush)
  // The load uses the default linger of 5 ms.
  const settings = { acks: -1, 'enable.idempotence': true }
  const batching = await connected(client.producer(settings))
  const prompt = await connected(client.producer({ ...settings, ...promptSettings }))
  const request = { topic, messages: [{ value: recordValue }] }
  await Promise.all([batching.send(request), prompt.send(request)])
  // The two sends above make the producers find the leaders. `stored` and `drain` leave them out.
  const ends = () => admin.fetchTopicOffsets(topic)
  const first = await ends()
  const total = (offsets: { high: string }[]) =>
    offsets.reduce((sum, { high }) => sum + Number(high), 0)
  const leader = async (): Promise<KillableLeader> => {
    const server = servers[leaders[0]! - 1]!
    const send = () => prompt.send({ topic, messages: [{ value: recordValue, partition: 0 }] })
    return { send, kill: () => server.kill(), restart: () => startServer(server) }
  }
  return {
    kafka: { bootstrap: brokers.join(','), name: topic },
    send: () => batching.send(request),
    sendPromptly: () => prompt.send(request),
    stored: async () => total(await ends()) - total(first),
    async drain(records, handled) {
      // By default, the client stops fetching for a second whenever its prefetch queue is full.
      const group = {
        'group.id': topic,
        'auto.offset.reset': 'earliest',
        'fetch.queue.backoff.ms': 10,
      }
      const consumer = await connected(client.consumer(group))
      const positions = (offsets: typeof first) =>
        offsets.map(({ partition, high }) => ({ topic, partition, offset: high }))
      const last = await ends()
      const skipped = new Map(first.map(({ partition, high }) => [partition, Number(high)]))
      const { handle, done } = countdown(records, handled)
      const eachMessage = async (delivery: { partition: number; message: { offset: string } }) => {
        if (Number(delivery.message.offset) >= skipped.get(delivery.partition)!) handle()
      }
      await consumer.subscribe({ topics: [topic] })
      await consumer.run({ eachMessage })
      await done
      await consumer.commitOffsets(positions(last))
    },
    // The write gap is the time until the broker's session expires, so one of the two systems measures it.
    ...(!flush && { leader }),
    async close() {
      await Promise.all(connections.slice(1).map((connection) => connection.disconnect()))
      await admin
        .deleteTopics({ topics: [topic], timeout: 30_000 })
        .finally(() => admin.disconnect())
    },
  }
}

/**
 * Creates the topic with all replicas in sync and leaders on all brokers, and returns each partition's leader. A broker
 * can be fenced for a moment after a pause or a restart. It then leads nothing, so the topic is created again.
 */
function createTopic(admin: Admin, topic: string, flush: boolean): Promise<number[]> {
  const configEntries = flush ? [{ name: 'flush.messages', value: '1' }] : []
  const topics = [{ topic, numPartitions: partitions, replicationFactor: 3, configEntries }]
  const attempt = async (): Promise<number[] | undefined> => {
    await admin.createTopics({ topics })
    const describe = async () =>
      (await admin.fetchTopicMetadata({ topics: [topic] }))[0]?.partitions
    const states = await waitUntil('the topic exists', describe, { everyMs: 100 })
    const leaders = states
      .toSorted((a, b) => a.partitionId - b.partitionId)
      .map(({ leader }) => leader)
    if (new Set(leaders).size === 3 && states.every(({ isr }) => isr.length === 3)) return leaders
    await admin.deleteTopics({ topics: [topic] })
    return undefined
  }
  return waitUntil('all brokers lead a partition', attempt, { ...patient, everyMs: 500 })
}
