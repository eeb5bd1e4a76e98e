// Rolling upgrades from each release to this checkout, while clients of both versions keep working. The upgraded nodes
// also open their Kafka ports.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { type Client, topic } from '@quorate/client'
import { kafkaLevel, latestLevel } from '@quorate/node/limits/level'
import { searchLevel } from '@quorate/protocol/private'
import {
  PlannedCluster,
  type PlannedOptions,
  quorate,
  quorateScript,
  RecordedLoad,
  runCommand,
} from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { casesOfTier } from '../../../../scripts/testing/tier.ts'
import { ReleasedClient } from '../../../src/released/released-client.ts'
import { releasedScript } from '../../../src/released/released-program.ts'
import { isNewest, levelOf, releases } from '../../../src/released/releases.ts'
import { stoppedAfterwards } from '../../process/support.ts'
import { drainGroup, kcat, readTopic, writeTopic } from '../../support/kafka/kcat.ts'
import { needs } from '../../support/needs.ts'

const partitions = 3
/** The pause between the sends of each producer to each partition. Each client sends 30 records per second. */
const everyMs = 200

/** Reads all that is stored, through whatever happens, and holds that offsets have no gap. */
class Follower {
  readonly counts: number[] = Array.from({ length: partitions }, () => 0)
  readonly #end = new AbortController()
  readonly #done: Promise<void>

  constructor(client: Client, name: string) {
    this.#done = this.#follow(client, name)
  }

  async #follow(client: Client, name: string): Promise<void> {
    const { signal } = this.#end
    const described = topic(name, { codec: 'text' })
    for await (const { partition, offset } of client.stream(described, { signal })) {
      expect(offset).toBe(this.counts[partition])
      this.counts[partition] = offset + 1
    }
  }

  get records(): number {
    return this.counts.reduce((sum, count) => sum + count, 0)
  }

  async stop(): Promise<void> {
    this.#end.abort()
    await this.#done.catch((error: unknown) => {
      if ((error as Error).name !== 'AbortError') throw error
    })
  }
}

async function restartAll(
  cluster: PlannedCluster,
  client: Client,
  optionsOf: (id: string) => Pick<PlannedOptions, 'script' | 'arguments'>,
  ids = ['n1', 'n2', 'n3'],
): Promise<void> {
  for (const id of ids) {
    const canStop = async () => (await client.admin.canStop(id)).canStop
    await cluster.waitUntil(`${id} can be stopped`, canStop)
    await cluster.node(id).kill('SIGTERM')
    await cluster.restartWith(id, optionsOf(id))
  }
}

function upgraded(...flags: string[]): Pick<PlannedOptions, 'script' | 'arguments'> {
  return { script: quorateScript, arguments: ['--kafka-listen', '127.0.0.1:0', ...flags] }
}

/** Returns the Kafka address that n1 has chosen at its latest start. */
function brokerOf(cluster: PlannedCluster): string {
  const events = cluster.node('n1').events()
  return String(events.findLast(({ event }) => event === 'node.started')!['kafka'])
}

async function valuesByPartition(client: Client, name: string): Promise<string[][]> {
  const values: string[][] = Array.from({ length: partitions }, () => [])
  const records = client.stream(topic(name, { codec: 'text' }), { until: 'end' })
  for await (const { partition, value } of records) values[partition]!.push(value)
  return values
}

/** Stops the load of the released client, checks it, and returns how many records it has sent. */
async function expectNoLoss(older: ReleasedClient, name: string): Promise<number> {
  const { sent, acked, problems } = await older.call('judgeLoad', name)
  expect(problems).toEqual([])
  expect(acked).toBe(sent)
  return sent
}

/**
 * Starts a group of the released client that copies a topic under load to another topic. The function
 * that is returned stops the load, and checks that the copy has every record once and in order.
 */
async function startRelay(
  cluster: PlannedCluster,
  client: Client,
  older: ReleasedClient,
): Promise<() => Promise<void>> {
  for (const name of ['orders', 'copies']) await older.call('createTopic', name, { partitions })
  await older.call('startRelay', 'orders', 'copies')
  await older.call('startLoad', { topic: 'orders', partitions, producers: 1, everyMs: 200 })
  const copied = async () => (await valuesByPartition(client, 'copies')).flat().length
  await cluster.waitUntil('the group is working', async () => (await copied()) > 0)
  return async () => {
    const sent = await expectNoLoss(older, 'orders')
    const isDone = async () =>
      (await client.admin.describeGroup('orders'))[0]?.lag === 0 && (await copied()) >= sent
    await cluster.waitUntil('the group has copied every record', isDone, { timeoutMs: 60_000 })
    await older.call('stopRelay')
    expect(await valuesByPartition(client, 'copies')).toEqual(
      await valuesByPartition(client, 'orders'),
    )
    expect(await client.admin.listDeadLetters('orders')).toEqual([])
  }
}

/** Checks that a released node refuses a filter that it does not know. Ignoring it would delete all dead letters. */
async function expectTimeFilterRefused({ admin }: Client): Promise<void> {
  const deletion = admin.deleteDeadLetters('orders', { until: new Date(0) })
  await expect(deletion).rejects.toThrow('has no field "untilMs"')
}

/** Checks that n1 refuses a Kafka client, and that both its log and `cluster status` give the reason. */
async function expectKafkaRefused(cluster: PlannedCluster): Promise<void> {
  const reason = `feature level ${kafkaLevel}`
  await expect(kcat(brokerOf(cluster), ['-P', '-t', 'old'], ['too early'])).rejects.toThrow(
    'are down',
  )
  const givesReason = ({ event, text }: Record<string, unknown>) =>
    event === 'kafka.connection-closed' && String(text).includes(reason)
  await cluster.waitUntil('n1 logs the reason', () => cluster.node('n1').events().some(givesReason))
  const { stdout, stderr } = await quorate(['cluster', 'status', '--server', cluster.servers[0]!])
  expect(stdout + stderr).toContain(reason)
}

/** Checks that a Kafka client reads what the released client has sent, and that its group keeps its offsets. */
async function expectKafkaServed(cluster: PlannedCluster, client: Client): Promise<void> {
  const broker = brokerOf(cluster)
  const stored = (await valuesByPartition(client, 'old')).flat().sort()
  expect((await readTopic(broker, 'old')).sort()).toEqual(stored)
  expect((await drainGroup(broker, 'readers', 'old')).sort()).toEqual(stored)
  await writeTopic(broker, 'old', ['from-kafka'])
  expect(await drainGroup(broker, 'readers', 'old')).toEqual(['from-kafka'])
  const hasNoLag = async () => (await client.admin.describeGroup('readers'))[0]?.lag === 0
  await cluster.waitUntil('the Kafka group has no lag', hasNoLag)
}

async function awaitLatestLevel(cluster: PlannedCluster, client: Client): Promise<void> {
  const isLatest = async () => (await client.admin.clusterStatus()).level === latestLevel
  await cluster.waitUntil('the cluster has the latest level', isLatest)
  // The nodes started below the feature level that allows this file, and must not need another restart to write it.
  await cluster.waitUntil('every node has stored its options', () =>
    cluster.nodes.every(({ data }) => existsSync(join(data, 'last-start'))),
  )
}

// Guarantee 26.
test.for(casesOfTier(releases, isNewest))(
  'a cluster of $commit is upgraded node by node under load, rolled back, and upgraded again: no send is refused, nothing is lost, repeated or reordered, and Kafka clients are served at the end',
  { ...needs('git-history', 'kafka-clients'), timeout: 400_000 },
  async (release, { onTestFinished }) => {
    const released = releasedScript(release)
    const raisesLevel = latestLevel > release.level
    const cluster = stoppedAfterwards(
      await PlannedCluster.start({ script: released }),
      onTestFinished,
    )
    const releasedCommand = cluster.node('n3').command
    const client = await cluster.connect()
    const level = async () => {
      // Nodes of level 1 report no level.
      const { level: reached = 1, levelHeldBy = [] } = await client.admin.clusterStatus()
      return { reached, levelHeldBy }
    }
    const { nodes } = await client.admin.clusterStatus()
    expect(nodes).toMatchObject(cluster.nodes.map(() => ({ version: release.version })))
    expect(await level()).toEqual({ reached: release.level, levelHeldBy: [] })

    for (const name of ['new', 'old']) {
      await client.admin.createTopic(name, { partitions, replicas: 3 })
    }
    const older = stoppedAfterwards(
      await ReleasedClient.connect(release, cluster.servers),
      onTestFinished,
    )
    const checkRelay =
      release.level >= levelOf.heldRecords ? await startRelay(cluster, client, older) : undefined
    if (checkRelay && release.level < searchLevel) await expectTimeFilterRefused(client)
    await older.call('startLoad', { topic: 'old', partitions, everyMs })
    const load = new RecordedLoad(client, { topic: 'new', partitions, everyMs })
    stoppedAfterwards(load, onTestFinished).start()
    const follower = stoppedAfterwards(new Follower(client, 'new'), onTestFinished)

    await cluster.waitUntil('the release has stored records', async () =>
      (await valuesByPartition(client, 'old')).every((values) => values.length > 0),
    )
    await restartAll(cluster, client, (id) =>
      id === 'n1' ? upgraded('--level-max', `${release.level}`) : upgraded(),
    )
    expect(await level()).toEqual({
      reached: release.level,
      levelHeldBy: raisesLevel ? ['n1'] : [],
    })
    await restartAll(cluster, client, () => ({ script: released }))
    expect(await level()).toEqual({ reached: release.level, levelHeldBy: [] })
    await restartAll(cluster, client, () => upgraded(), ['n1', 'n2'])
    if (release.level < kafkaLevel) await expectKafkaRefused(cluster)
    await restartAll(cluster, client, () => upgraded(), ['n3'])
    await awaitLatestLevel(cluster, client)
    const upgradedMs = performance.now()
    await cluster.waitUntil('records flow', () => load.ackedSince(upgradedMs) >= 50)

    await load.stop()
    expect(load.acked).toBe(load.sent)
    expect(await load.problems()).toEqual([])
    expect(await expectNoLoss(older, 'old')).toBeGreaterThan(load.acked / 10)
    await checkRelay?.()
    await cluster.waitUntil('everything was read', () => follower.records === load.acked)
    await follower.stop()
    await expectKafkaServed(cluster, client)

    if (raisesLevel) {
      // The release must refuse a data directory whose level it does not know.
      await cluster.node('n3').kill('SIGTERM')
      const refused = await runCommand(process.execPath, releasedCommand.slice(1))
      expect(refused.exitCode).toBe(1)
      expect(refused.stderr).toContain('QUORATE_FORMAT_VERSION')
    }
  },
)
