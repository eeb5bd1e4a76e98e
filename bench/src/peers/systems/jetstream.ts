// NATS JetStream as a system of the `peers` benchmark. A stream needs no partitions to be shared by a group, so the
// topic is one stream with three replicas. The client connects to the stream's leader, which saves JetStream a hop.
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import {
  isNatsServerInstalled,
  type LocalNode,
  natsServerCommand,
  waitUntil,
} from '@quorate/cluster-tests'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { pidsOf } from '../../process-usage.ts'
import { checkInstalled, checkLibrary, library, libraryVersion } from '../installed.ts'
import { killServers, newServer, startServer } from '../processes.ts'
import { type BenchmarkTopic, countdown, partitions, recordValue, type System } from '../system.ts'

interface Replicated {
  readonly cluster: { readonly leader?: string; readonly replicas: { readonly current: boolean }[] }
}

interface Consumer {
  consume(options: {
    max_messages: number
    callback(message: { ack(): void }): void
  }): Promise<{ stop(): void }>
  info(): Promise<{ num_pending: number; num_ack_pending: number }>
}

interface Library {
  jetstream(
    connection: NatsConnection,
    options: object,
  ): {
    publish(subject: string, value: Uint8Array): Promise<unknown>
    consumers: { get(stream: string, name: string): Promise<Consumer> }
  }
  jetstreamManager(
    connection: NatsConnection,
    options: object,
  ): Promise<{
    streams: {
      add(config: object): Promise<unknown>
      info(name: string): Promise<Replicated & { state: { messages: number } }>
      delete(name: string): Promise<unknown>
    }
    consumers: { add(stream: string, config: object): Promise<Replicated> }
  }>
}

const libraryName = '@nats-io/jetstream'
const patient = { timeoutMs: 30_000, everyMs: 100 }

export const jetStream: System = {
  name: 'jetstream',
  label: 'JetStream',
  sendAck: 'fsync on 2 of 3 replicas (sync_interval: always)',
  consumerAck: 'Each record is acknowledged, and that is replicated to 2 of 3 replicas.',
  charted: true,
  checkInstalled() {
    checkInstalled('nats-server', isNatsServerInstalled(), '.ci/install nats')
    checkLibrary(libraryName)
  },
  async start(folder) {
    const servers = await startJetStreamServers(folder)
    return {
      versions: jetStreamVersions(),
      pids: () => pidsOf(servers),
      open: (name) => openStream(servers, name),
      stop: () => killServers(servers),
    }
  },
}

function jetStreamVersions(): string {
  const version = execFileSync(natsServerCommand, ['--version'], { encoding: 'utf8' }).trim()
  return `${version.replace(': v', ' ')}, ${libraryVersion(libraryName)}`
}

/** Starts a cluster of the servers `s0`, `s1` and `s2`. */
async function startJetStreamServers(folder: string): Promise<LocalNode[]> {
  const ports = await freePorts(6)
  const routes = ports.slice(3).map((port) => `nats://127.0.0.1:${port}`)
  const servers = ports.slice(0, 3).map((port, index) => {
    const data = join(folder, `jetstream-${index}`)
    const lines = [
      `server_name: s${index}`,
      `listen: "127.0.0.1:${port}"`,
      `jetstream { store_dir: ${JSON.stringify(data)}, sync_interval: always }`,
      `cluster { name: bench, listen: "127.0.0.1:${ports[3 + index]}", routes: ${JSON.stringify(routes)} }`,
    ]
    writeFileSync(`${data}.conf`, `${lines.join('\n')}\n`)
    return newServer(`s${index}`, port, data, [natsServerCommand, '-c', `${data}.conf`])
  })
  await Promise.all(servers.map(startServer))
  return servers
}

async function openStream(servers: readonly LocalNode[], name: string): Promise<BenchmarkTopic> {
  const { jetstream, jetstreamManager } = library<Library>(libraryName)
  const connections: NatsConnection[] = []
  const connectTo = async (id: string | undefined): Promise<NatsConnection> => {
    const { address } = servers.find((server) => server.id === id)!
    // The client's documentation offers `noAsyncTraces` for speed. It learns the other servers from this one.
    const connection = await connect({ servers: address, noAsyncTraces: true })
    connections.push(connection)
    return connection
  }
  const admin = await connectTo(servers[0]!.id)
  // The servers drop requests while they elect a leader, so these time out soon and are repeated.
  const { streams } = await jetstreamManager(admin, { checkAPI: false, timeout: 1000 })
  const manager = await jetstreamManager(admin, { checkAPI: false, timeout: patient.timeoutMs })
  const config = { name, subjects: [name], storage: 'file', num_replicas: 3 }
  await waitUntil('the stream exists', () => streams.add(config), patient)
  const readyLeader = async (): Promise<string | false | undefined> => {
    const { leader, replicas } = (await streams.info(name)).cluster
    return replicas.filter(({ current }) => current).length === 2 && leader
  }
  const leaderId = await waitUntil('all replicas are ready', readyLeader, patient)
  const options = { timeout: patient.timeoutMs }
  const client = jetstream(await connectTo(leaderId), options)
  const send = () => client.publish(name, recordValue)
  return {
    send,
    stored: async () =>
      (await waitUntil('the stream answers', () => streams.info(name), patient)).state.messages,
    async drain(records, handled) {
      // The default of 1,000 unacknowledged messages would limit the rate.
      const settings = { durable_name: name, ack_policy: 'explicit', max_ack_pending: 20_000 }
      const { cluster } = await manager.consumers.add(name, settings)
      const { consumers } = jetstream(await connectTo(cluster.leader), options)
      await consumeAll(await consumers.get(name, name), records, handled)
    },
    async leader() {
      const id = await waitUntil('the stream has a leader', readyLeader, patient)
      const server = servers.find((each) => each.id === id)!
      return { send, kill: () => server.kill(), restart: () => startServer(server) }
    },
    async close() {
      const isGone = () =>
        streams.delete(name).catch((error: Error) => error.name === 'StreamNotFoundError')
      await waitUntil('the stream is deleted', isGone, patient).finally(() =>
        Promise.all(connections.map((connection) => connection.close())),
      )
    },
  }
}

async function consumeAll(consumer: Consumer, records: number, handled: () => void): Promise<void> {
  const { handle, done } = countdown(records, handled)
  const callback = (message: { ack(): void }): void => {
    handle()
    message.ack()
  }
  const join = () => consumer.consume({ max_messages: 1000, callback })
  const members = await Promise.all(Array.from({ length: partitions }, join))
  await done
  const isAcknowledged = async (): Promise<boolean> => {
    const info = await consumer.info()
    return info.num_pending + info.num_ack_pending === 0
  }
  await waitUntil('all records are acknowledged', isAcknowledged, { ...patient, everyMs: 5 })
  for (const member of members) member.stop()
}
