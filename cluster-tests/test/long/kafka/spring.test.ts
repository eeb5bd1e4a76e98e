// Runs a Spring Boot application with a @KafkaListener and the consumer protocol of KIP-848 while the group coordinator
// is killed, and checks that it handles every record.
import { delimiter, resolve } from 'node:path'
import { type LocalNode, PlannedCluster, runCommand } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { shortRunOptions } from '../../../src/kafka/apache-kafka.ts'
import { brokersOf, KafkaInspector } from '../../support/kafka/admin.ts'
import { springLibraries } from '../../support/kafka/applications.ts'
import { javaTimeoutMs, startJava, untilJava } from '../../support/kafka/java-program.ts'
import { numbered, writeTopic } from '../../support/kafka/kcat.ts'
import { WireConnection } from '../../support/kafka/wire-connection.ts'
import { needs } from '../../support/needs.ts'

const group = 'billing'
const listeners = 3

let cluster: PlannedCluster
let brokers: string
let inspector: KafkaInspector

async function startApplication(): Promise<LocalNode> {
  const { folder } = cluster
  const source = resolve(
    import.meta.dirname,
    '../../../kafka/applications/spring/OrderListener.java',
  )
  const options = [...shortRunOptions.map((option) => `-J${option}`), '-proc:none', '-d', folder]
  const compiled = await runCommand('javac', [...options, '-cp', springLibraries, source], {
    timeoutMs: javaTimeoutMs,
  })
  expect(compiled.exitCode, compiled.stderr).toBe(0)
  return startJava(folder, 'spring', folder + delimiter + springLibraries, [
    'OrderListener',
    '--logging.level.root=WARN',
    `--spring.kafka.bootstrap-servers=${brokers}`,
    `--spring.kafka.listener.concurrency=${listeners}`,
    `--spring.kafka.consumer.group-id=${group}`,
    '--spring.kafka.consumer.auto-offset-reset=earliest',
    '--spring.kafka.consumer.properties.group.protocol=consumer',
  ])
}

/** Returns the members of the group if it is stable. ConsumerGroupDescribe knows no group of the classic protocol. */
async function stableMembers() {
  const connection = await WireConnection.open(await inspector.coordinator(group))
  const request = { groupIds: [group], includeAuthorizedOperations: false }
  const { groupState, members } = (await connection.request('ConsumerGroupDescribe', request))
    .groups[0]!
  if (groupState !== 'Stable') return []
  return members
    .map(({ memberId, memberEpoch, assignment }) => ({ memberId, memberEpoch, assignment }))
    .sort((one, other) => one.memberId.localeCompare(other.memberId))
}

describe('a Spring Boot application', needs('spring', 'kafka-clients', 'javac'), () => {
  beforeAll(async () => {
    cluster = await PlannedCluster.start({ kafka: true })
    brokers = brokersOf(cluster)
    inspector = new KafkaInspector(brokers)
    await inspector.createTopics(['orders'], 6, 3)
  }, 180_000)
  afterAll(() => cluster?.stop(), 60_000)

  test('handles every record, without a rebalance, while the coordinator is killed', {
    timeout: 600_000,
  }, async () => {
    const application = await startApplication()
    const until = <Value>(what: string, condition: () => Promise<Value> | Value) =>
      untilJava([application], what, condition, 250)
    const handled = () => new Set(application.events().map(({ value }) => value))
    const members = await until('all listeners have joined', async () => {
      const found = await stableMembers()
      return found.length === listeners && found
    })
    const { host, port } = await inspector.coordinator(group)
    const coordinator = cluster.nodes.find(({ kafka }) => kafka === `${host}:${port}`)!

    const sent: string[] = []
    let rounds = 0
    let roundsMax = Number.POSITIVE_INFINITY
    const sending = (async () => {
      for (; rounds < roundsMax; rounds += 1) {
        const values = numbered(`order-${rounds}`, 200)
        await writeTopic(brokers, 'orders', values)
        sent.push(...values)
      }
    })()
    try {
      await until('the first records are handled', () => handled().size >= 1000)
      await coordinator.kill()
    } finally {
      roundsMax = rounds + 10
      await sending
    }

    await until('all offsets are committed', async () => {
      return (await inspector.committedSum(group)) === sent.length
    })
    expect(handled()).toEqual(new Set(sent))
    expect(await stableMembers()).toEqual(members)
  })
})
