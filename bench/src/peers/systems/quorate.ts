// quorate as a system of the `peers` benchmark, with default settings: this checkout, or another one with its own
// server and client.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import * as ownLibrary from '@quorate/client'
import { differences, PlannedCluster, waitUntil } from '@quorate/cluster-tests'
import { type Checkout, nodesOf, parseCheckout } from '../../checkout.ts'
import { machine } from '../../machine.ts'
import { pidsOf } from '../../process-usage.ts'
import { killServers } from '../processes.ts'
import {
  type BenchmarkTopic,
  type BrokerServers,
  countdown,
  partitions,
  recordValue,
  type System,
} from '../system.ts'

type Library = typeof ownLibrary

const patient = { timeoutMs: 30_000 }

export const quorate: System = {
  name: 'quorate',
  label: 'quorate',
  sendAck: 'fsync on 2 of 3 replicas',
  consumerAck: 'Each record is acknowledged, and that is stored with fsync on 2 of 3 replicas.',
  charted: true,
  async start(folder) {
    return serversOf(await PlannedCluster.start({ folder }), ownLibrary, ownVersion())
  },
}

/** quorate with its Kafka door open. */
export const quorateForKafka: System = {
  ...quorate,
  consumerAck: 'The group commits one offset per partition, with fsync on 2 of 3 replicas.',
  async start(folder) {
    const cluster = await PlannedCluster.start({ folder, kafka: true })
    return withKafkaDoor(cluster, serversOf(cluster, ownLibrary, ownVersion()))
  },
}

/** Like `quorateCheckout`, with the Kafka door open. */
export function checkoutForKafka(given: string): System {
  const { name, root, script } = parseCheckout(given)
  const start = async (folder: string): Promise<BrokerServers> => {
    const library = await libraryOf({ root })
    const { version } = JSON.parse(readFileSync(join(root, 'node/package.json'), 'utf8'))
    const cluster = await PlannedCluster.start({ folder, ...nodesOf(script), kafka: true })
    return withKafkaDoor(cluster, serversOf(cluster, library, version))
  }
  return { ...quorateForKafka, name, label: name, charted: false, start }
}

function withKafkaDoor(cluster: PlannedCluster, servers: BrokerServers): BrokerServers {
  const bootstrap = cluster.nodes.map(({ kafka }) => kafka).join(',')
  return {
    ...servers,
    open: async (name) => ({ ...(await servers.open(name)), kafka: { bootstrap, name } }),
  }
}

function ownVersion(): string {
  const { quorate: version, commit } = machine()
  return `${version} (${commit})`
}

/** Takes the value of `--checkout`, which is `NAME=DIR`. */
export function quorateCheckout(given: string): System {
  const { name, root, script } = parseCheckout(given)
  const start = async (folder: string): Promise<BrokerServers> => {
    const library = await libraryOf({ root })
    const { version } = JSON.parse(readFileSync(join(root, 'node/package.json'), 'utf8'))
    return serversOf(await PlannedCluster.start({ folder, ...nodesOf(script) }), library, version)
  }
  return { ...quorate, name, label: name, charted: false, start }
}

/** Loads the client library of another checkout. */
export function libraryOf({ root }: Pick<Checkout, 'root'>): Promise<Library> {
  return import(pathToFileURL(join(root, 'client/src/index.ts')).href)
}

function serversOf(cluster: PlannedCluster, library: Library, versions: string): BrokerServers {
  return {
    versions,
    pids: () => pidsOf(cluster.nodes),
    open: async (name) => openTopic(cluster, await library.connect(cluster.servers), name, library),
    stop: () => killServers(cluster.nodes),
  }
}

/** Creates the topic with a client of `library`. Closing the topic closes the client. */
export async function openTopic(
  cluster: PlannedCluster,
  client: ownLibrary.Client,
  name: string,
  library: Library = ownLibrary,
): Promise<BenchmarkTopic> {
  const describe = () => client.admin.describeTopic(name)
  await client.admin.createTopic(name, { partitions, replicas: 3 })
  const isReady = async () => differences(await describe(), 3).length === 0
  await waitUntil('all replicas are ready', isReady, patient)
  const target = library.topic(name, { codec: 'bytes' })
  const producer = client.producer()
  const consumers: ownLibrary.Consumer[] = []
  const drain = async (records: number, handled: () => void): Promise<void> => {
    const { handle, done } = countdown(records, handled)
    const join = async () => consumers.push(await client.consume(target, { group: name }, handle))
    await Promise.all([...Array.from({ length: partitions }, join), done])
    const isAcknowledged = async () => (await client.admin.describeGroup(name))[0]?.lag === 0
    await waitUntil('the group has no lag', isAcknowledged, { ...patient, everyMs: 5 })
  }
  return {
    send: () => producer.send(target, recordValue),
    async stored() {
      const ends = await client.admin.offsets(name, { at: 'latest' })
      return ends.reduce((sum, { offset }) => sum + offset, 0)
    },
    // Version 0.1.0 has no groups.
    ...(typeof client.consume === 'function' && { drain }),
    async leader() {
      const node = await cluster.leaderOf(client, name, 0)
      return {
        send: () => producer.send(target, recordValue, { partition: 0 }),
        kill: () => node.kill(),
        restart: () => cluster.restart(node.id),
      }
    },
    async close() {
      try {
        await Promise.all([producer, ...consumers].map((each) => each.close()))
        await client.admin.deleteTopic(name)
      } finally {
        await client.close()
      }
    },
  }
}
