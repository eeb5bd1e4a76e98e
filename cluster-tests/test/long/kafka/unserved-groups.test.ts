// Checks that Java's share consumer and a Streams application with group.protocol=streams fail with an error, and
// that the node logs why.
import { resolve } from 'node:path'
import { PlannedCluster, runCommand } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { javaCommand } from '../../../src/kafka/apache-kafka.ts'
import { brokersOf, KafkaInspector } from '../../support/kafka/admin.ts'
import { javaTimeoutMs } from '../../support/kafka/java-program.ts'
import { needs } from '../../support/needs.ts'

const source = resolve(import.meta.dirname, '../../../kafka/clients/java/UnservedGroups.java')

describe("Kafka's Java client", needs('kafka', 'javac'), () => {
  let cluster: PlannedCluster

  beforeAll(async () => {
    cluster = await PlannedCluster.start({ kafka: true })
    await new KafkaInspector(brokersOf(cluster)).createTopics(['orders'], 1, 3)
  }, 180_000)
  afterAll(() => cluster?.stop(), 60_000)

  test.for(['share', 'streams'])(
    'fails to join a %s group, and the node logs why',
    { timeout: 2 * javaTimeoutMs },
    async (kind) => {
      const [java, ...args] = javaCommand(source, [brokersOf(cluster), kind, cluster.folder])
      const { stdout, stderr } = await runCommand(java!, args, { timeoutMs: javaTimeoutMs })
      const error = `^\\S*UnsupportedVersionException: The cluster does not support the ${kind} group`
      expect(stdout, stderr).toMatch(new RegExp(error, 'im'))
      expect(cluster.nodes.flatMap((node) => node.events())).toContainEqual(
        expect.objectContaining({
          event: 'kafka.connection-closed',
          text: expect.stringContaining(`quorate has no ${kind} groups`),
        }),
      )
    },
  )
})
