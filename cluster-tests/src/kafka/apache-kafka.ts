// Starts Apache Kafka's brokers and Java tools, which `.ci/install kafka` puts into .cache. Tests and benchmarks
// compare quorate with the brokers, and run the tools against both.
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { type CommandResult, LocalNode, runCommand } from 'quorate/laboratory'
import { killServers, startServer } from '../process/servers.ts'

export const kafkaFolder = resolve(import.meta.dirname, '../../../.cache/kafka')
const libraries = join(kafkaFolder, 'libs')
const environment = { PATH: process.env['PATH'] ?? '' }
const timeoutMs = 180_000

/** JVM options that save CPU in a short run, where the optimizing compiler costs more than it gains. */
export const shortRunOptions: readonly string[] = [
  ...['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:-UsePerfData'],
  ...['-Xmx1G', '-XX:MetaspaceSize=128m'],
]

export interface ApacheKafkaOptions {
  /** The number of nodes, each of which is a broker and a controller. Defaults to 1. */
  readonly brokers?: number
  /** The brokers' ports on 127.0.0.1. Defaults to free ones. */
  readonly ports?: readonly number[]
  /** Broker settings, which take precedence over those of `startKafka`. */
  readonly settings?: Readonly<Record<string, string | number | boolean>>
  readonly javaOptions?: readonly string[]
}

/** A running Kafka cluster. Disposing of it kills the brokers, and leaves their files. */
export interface ApacheKafka extends AsyncDisposable {
  /** The brokers. The one at index `i` has the broker id `i + 1`. */
  readonly brokers: readonly LocalNode[]
  /** The value for `bootstrap.servers`. */
  readonly bootstrap: string
}

export function isKafkaInstalled(): boolean {
  return existsSync(join(kafkaFolder, 'installed'))
}

export function kafkaVersion(): string {
  const jar = readdirSync(libraries).find((file) => file.startsWith('kafka_'))
  return /-(.+)\.jar$/.exec(jar ?? '')?.[1] ?? 'unknown'
}

/** Returns the command that runs a class with all of Kafka's libraries. It needs `java` on the PATH. */
export function javaCommand(
  mainClass: string,
  args: readonly string[],
  javaOptions = shortRunOptions,
): string[] {
  return ['java', ...javaOptions, '-cp', join(libraries, '*'), mainClass, ...args]
}

/** Runs a class of the package `org.apache.kafka.tools`, such as `TopicCommand`, until it exits. */
export function runKafkaTool(
  name: string,
  args: readonly string[],
  javaOptions = shortRunOptions,
): Promise<CommandResult> {
  return run(javaCommand(`org.apache.kafka.tools.${name}`, args, javaOptions))
}

/** Formats and starts a cluster in the existing `folder`, and resolves when all brokers accept connections. */
export async function startKafka(
  folder: string,
  options: ApacheKafkaOptions = {},
): Promise<ApacheKafka> {
  const count = options.brokers ?? 1
  const free = await freePorts(2 * count)
  const controllers = free.slice(count).map((port) => `127.0.0.1:${port}`)
  const clusterId = randomBytes(16).toString('base64url')
  const format = async (controller: string, index: number): Promise<LocalNode> => {
    const id = `kafka-${index + 1}`
    const address = `127.0.0.1:${(options.ports ?? free)[index]}`
    const data = join(folder, id)
    const file = `${data}.properties`
    const settings = {
      'process.roles': 'broker,controller',
      'node.id': index + 1,
      'controller.quorum.voters': controllers.map((voter, at) => `${at + 1}@${voter}`).join(','),
      listeners: `PLAINTEXT://${address},CONTROLLER://${controller}`,
      'controller.listener.names': 'CONTROLLER',
      'log.dirs': data,
      ...smallClusterSettings(count),
      ...options.settings,
    }
    writeFileSync(
      file,
      Object.entries(settings)
        .map(([name, value]) => `${name}=${value}\n`)
        .join(''),
    )
    const args = ['format', `--cluster-id=${clusterId}`, '-c', file]
    const { exitCode, stdout, stderr } = await run(javaCommand('kafka.tools.StorageTool', args))
    if (exitCode !== 0) throw new Error(`Formatting ${id} failed: ${stdout}${stderr}`)
    const command = javaCommand('kafka.Kafka', [file], options.javaOptions)
    return new LocalNode({ id, address, http: '', data, command, environment })
  }
  const brokers = await Promise.all(controllers.map(format))
  try {
    await Promise.all(brokers.map(startServer))
  } catch (error) {
    await killServers(brokers)
    throw error
  }
  return {
    brokers,
    bootstrap: brokers.map(({ address }) => address).join(','),
    [Symbol.asyncDispose]: () => killServers(brokers),
  }
}

function smallClusterSettings(brokers: number): Record<string, number> {
  const replicas = Math.min(brokers, 3)
  const inSync = Math.min(brokers, 2)
  return {
    'offsets.topic.replication.factor': replicas,
    'transaction.state.log.replication.factor': replicas,
    'transaction.state.log.min.isr': inSync,
    'share.coordinator.state.topic.replication.factor': replicas,
    'share.coordinator.state.topic.min.isr': inSync,
    // The defaults of 3 and 8 are meant for a broker that has several cores to itself.
    'num.network.threads': 1,
    'num.io.threads': 4,
    // The remaining settings save time and disk space.
    'group.initial.rebalance.delay.ms': 0,
    'offsets.topic.num.partitions': 3,
    'transaction.state.log.num.partitions': 3,
    'share.coordinator.state.topic.num.partitions': 3,
    'log.segment.delete.delay.ms': 500,
  }
}

function run([file = '', ...args]: readonly string[]): Promise<CommandResult> {
  return runCommand(file, args, { environment, timeoutMs })
}
