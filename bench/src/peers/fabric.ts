// Compares quorate over a fabric with quorate over direct links, and with JetStream on the same three NATS servers. It
// uses the workload and the turns of `peers`, and also counts what a full load must not cause.
import { join } from 'node:path'
import { connect as connectNats } from '@nats-io/transport-node'
import { connect } from '@quorate/client'
import { PlannedCluster, startNats } from '@quorate/cluster-tests'
import type { NatsCluster } from '@quorate/laboratory/self-test/processes/nats-cluster'
import { chosen } from '../chosen.ts'
import { pidsOf } from '../process-usage.ts'
import type { BenchmarkResult, ReportTable } from '../report.ts'
import { compare, type PeersOptions } from './peers.ts'
import { killServers } from './processes.ts'
import { type BenchmarkTopic, partitions, type System } from './system.ts'
import { checkNatsServer, jetStream, jetStreamVersions, openStream } from './systems/jetstream.ts'
import { openTopic, ownVersion, quorate } from './systems/quorate.ts'

/** The counts of all turns over the fabric in which no leader was killed, including those of the warm-up. */
export interface Disturbances {
  turns: number
  elections: number
  slowConsumers: number
}

export async function fabric(options: PeersOptions): Promise<BenchmarkResult> {
  const names = chosen('system', ['fabric', 'direct', 'jetstream'], options.systems)
  checkNatsServer()
  if (names.includes('jetstream')) jetStream.checkInstalled?.()
  await using nats = await startNats({
    folder: join(options.dataFolder, 'nats'),
    jetStream: true,
    configuration: 'jetstream { sync_interval: always }',
  })
  const disturbances: Disturbances = { turns: 0, elections: 0, slowConsumers: 0 }
  const direct = { ...quorate, name: 'direct', label: 'direct links', charted: false }
  const all = [overFabric(nats, disturbances), direct, jetStreamOn(nats)]
  const systems = all.filter(({ name }) => (names as string[]).includes(name))
  const { tables, raw, ...rest } = await compare(systems, options)
  const counted = disturbances.turns > 0 ? [disturbancesTable(disturbances)] : []
  return { ...rest, tables: [...tables, ...counted], raw: { ...raw, disturbances } }
}

function overFabric(nats: NatsCluster, disturbances: Disturbances): System {
  const start: System['start'] = async (folder) => {
    const cluster = await PlannedCluster.start({ folder, fabric: nats })
    return {
      versions: ownVersion(),
      pids: () => pidsOf([...cluster.nodes, ...nats.servers]),
      open: (name) => openCounted(cluster, nats, name, disturbances),
      stop: () => killServers(cluster.nodes),
    }
  }
  return { ...quorate, name: 'fabric', label: 'over the fabric', start }
}

/** Opens a topic through the first NATS server. Closing it adds to `total` what has happened in between. */
async function openCounted(
  cluster: PlannedCluster,
  nats: NatsCluster,
  name: string,
  total: Disturbances,
): Promise<BenchmarkTopic> {
  const connection = await connectNats({ servers: nats.urls[0]!, noAsyncTraces: true })
  const topic = await connect(connection)
    .then(async (client) => {
      const opened = await openTopic(cluster, client, name)
      // The first election of each partition must not be counted.
      for (let partition = 0; partition < partitions; partition += 1) {
        await cluster.leaderOf(client, name, partition)
      }
      return opened
    })
    .catch(async (error: unknown) => {
      await connection.close()
      throw error
    })
  const before = await countsOf(cluster, nats)
  let isLeaderKilled = false
  return {
    ...topic,
    natsMessages: () => publishedTo(nats),
    leader() {
      isLeaderKilled = true
      return topic.leader!()
    },
    async close() {
      try {
        if (isLeaderKilled) return
        const after = await countsOf(cluster, nats)
        total.turns += 1
        total.elections += after.elections - before.elections
        total.slowConsumers += after.slowConsumers - before.slowConsumers
      } finally {
        await topic.close().finally(() => connection.close())
      }
    },
  }
}

/** Sums over the servers' clients, because the totals in `varz` count a message again at each server that it passes. */
async function publishedTo(nats: NatsCluster): Promise<number> {
  const pages = await Promise.all(
    nats.servers.map((server) => server.monitor<{ connections: { in_msgs: number }[] }>('connz')),
  )
  return pages.flatMap((page) => page.connections).reduce((sum, each) => sum + each.in_msgs, 0)
}

async function countsOf(
  cluster: PlannedCluster,
  nats: NatsCluster,
): Promise<Omit<Disturbances, 'turns'>> {
  const counts = { elections: 0, slowConsumers: 0 }
  for (const node of cluster.nodes) {
    counts.elections += (await node.metric('quorate_raft_elections_won_total')) ?? Number.NaN
  }
  for (const server of nats.servers) {
    counts.slowConsumers += (
      await server.monitor<{ slow_consumers: number }>('varz')
    ).slow_consumers
  }
  return counts
}

/** JetStream gets no leader killed here, because that would also move the nodes to other NATS servers. */
function jetStreamOn(nats: NatsCluster): System {
  const start: System['start'] = async () => ({
    versions: jetStreamVersions(),
    pids: () => pidsOf(nats.servers),
    async open(name) {
      const { leader: _leader, ...topic } = await openStream(nats.servers, name)
      return topic
    },
    stop: async () => {},
  })
  return { ...jetStream, start }
}

function disturbancesTable({ turns, elections, slowConsumers }: Disturbances): ReportTable {
  return {
    title: 'Disturbances under load over the fabric',
    columns: ['turns', 'elections', 'slow consumers'],
    rows: [[turns, elections, slowConsumers].map(String)],
    note: 'These are totals over the warm-up and all turns without a kill. The NATS servers count the slow consumers.',
  }
}
