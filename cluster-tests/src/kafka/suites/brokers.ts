// Starts Kafka or quorate with the ports, users and topic that the suites expect. The ports are fixed, so the caller
// must be in a network namespace of its own.
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { type CommandResult, PlannedCluster, quorate } from 'quorate/laboratory'
import { runKafkaTool, startKafka } from '../apache-kafka.ts'
import type { KafkaSuite } from './suite.ts'

const plainPort = 9092
const saslPort = 9093
export const plainAddress = `localhost:${plainPort}`
export const saslAddress = `localhost:${saslPort}`
/** The users with which kafka-go's tests log in. */
export const passwords = {
  adminplain: 'admin-secret',
  adminscram256: 'admin-secret-256',
  adminscram512: 'admin-secret-512',
}
/** Several tests of kafka-go assume that this topic exists. */
const existingTopic = 'test-writer-0'

export async function setUpKafka(folder: string, cleanup: AsyncDisposableStack): Promise<void> {
  const controller = '127.0.0.1:9090'
  const listeners = `PLAINTEXT://${plainAddress},SASL_PLAINTEXT://${saslAddress}`
  const login = (mechanism: string) => `listener.name.sasl_plaintext.${mechanism}.sasl.jaas.config`
  const modules = 'org.apache.kafka.common.security'
  const settings = {
    listeners: `${listeners},CONTROLLER://${controller}`,
    'listener.security.protocol.map':
      'PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
    'controller.quorum.voters': `1@${controller}`,
    'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256,SCRAM-SHA-512',
    [login('plain')]:
      `${modules}.plain.PlainLoginModule required user_adminplain="${passwords.adminplain}";`,
    [login('scram-sha-256')]: `${modules}.scram.ScramLoginModule required;`,
    [login('scram-sha-512')]: `${modules}.scram.ScramLoginModule required;`,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
    'allow.everyone.if.no.acl.found': true,
    // This is Kafka's default, on which some tests of kafka-go rely.
    'group.initial.rebalance.delay.ms': 3000,
  }
  cleanup.use(await startKafka(folder, { ports: [plainPort], settings }))
  const tool = async (name: string, args: string) =>
    succeed(await runKafkaTool(name, `--bootstrap-server ${plainAddress} ${args}`.split(' ')))
  await tool('TopicCommand', `--create --topic ${existingTopic}`)
  for (const bits of [256, 512] as const) {
    const user = `adminscram${bits}` as const
    await tool(
      'ConfigCommand',
      `--alter --user ${user} --add-config SCRAM-SHA-${bits}=[password=${passwords[user]}]`,
    )
  }
}

export async function setUpQuorate(
  folder: string,
  cleanup: AsyncDisposableStack,
  { nodes, login }: KafkaSuite,
): Promise<void> {
  const environment = (data: string) => {
    // The name of a data directory ends in the number of its node.
    const port = plainPort + 100 * (Number(data.at(-1)) - 1)
    return {
      QUORATE_KAFKA_LISTEN: `127.0.0.1:${port}`,
      QUORATE_KAFKA_ADVERTISE: `localhost:${port}`,
    }
  }
  const cluster = await PlannedCluster.start({
    nodes,
    folder,
    environment,
    arguments: ['--auto-create-topics'],
  })
  cleanup.defer(() => cluster.stopNodes())
  await administer(cluster, `topic create ${existingTopic} --partitions 1`)
  if (login === 'unused') return
  for (const [user, password] of Object.entries(passwords)) {
    await administer(cluster, `user add ${user} --role admin --password-stdin`, password)
  }
  if (login === 'required') await administer(cluster, 'cluster lock --yes')
  // Kafka has a second listener for SASL, whereas a node serves both kinds of clients on one port.
  const forwarder = createServer((socket) =>
    pipeline(socket, connect(plainPort, '127.0.0.1'), socket, () => {}),
  )
  await once(cleanup.use(forwarder).listen(saslPort, '127.0.0.1'), 'listening')
}

async function administer(
  { servers, planFile }: PlannedCluster,
  command: string,
  input = '',
): Promise<void> {
  succeed(
    await quorate([...command.split(' '), '--server', servers.join(','), '--plan', planFile], {
      input,
    }),
  )
}

function succeed({ exitCode, stdout, stderr }: CommandResult): void {
  if (exitCode !== 0) throw new Error(`Setting up the broker failed: ${stdout}${stderr}`)
}
