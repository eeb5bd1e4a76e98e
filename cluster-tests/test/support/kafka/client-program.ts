// Runs kcat and the programs of cluster-tests/kafka/clients, and collects what they report.
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { disownProcess, ownProcess } from 'quorate/laboratory'
import { kafkaFolder, shortRunOptions } from '../../../src/kafka/apache-kafka.ts'
import { pathOf } from '../small-servers.ts'

const repository = resolve(import.meta.dirname, '../../../..')
const sources = join(repository, 'cluster-tests/kafka/clients')
const installed = join(repository, '.cache/kafka-clients')

const commands = {
  kcat: ['kcat'],
  kafkajs: [process.execPath, join(sources, 'node/kafkajs.mjs')],
  'confluent-javascript': [process.execPath, join(sources, 'node/confluent.mjs')],
  platformatic: [process.execPath, join(sources, 'node/platformatic.mjs')],
  'confluent-python': ['python3', '-u', join(sources, 'python/with_confluent_kafka.py')],
  'kafka-python': ['python3', '-u', join(sources, 'python/with_kafka_python.py')],
  sarama: [join(installed, 'sarama')],
}

export type KafkaLibrary = keyof typeof commands
export const kafkaLibraries = Object.keys(commands) as KafkaLibrary[]

/** Kafka's Java client has only the roles `consume` and `round-trip`. */
export type KafkaProgram = KafkaLibrary | 'java'
const javaCommand = (role: Role) => [
  'java',
  ...shortRunOptions,
  '-Dlog4j2.level=WARN',
  '-cp',
  join(kafkaFolder, 'libs/*'),
  join(sources, role === 'round-trip' ? 'java/RoundTrip.java' : 'java/GroupMember.java'),
]

export function areKafkaClientsInstalled(): boolean {
  const files = [join(installed, 'sarama'), join(repository, '.cache/peers/clients/installed')]
  return pathOf('kcat') !== undefined && files.every((file) => existsSync(file))
}

export interface ClientTarget {
  readonly brokers: string
  /** A consumer's group has this name too. */
  readonly topic: string
  /** Client settings, with the names that the library uses. */
  readonly settings?: object
}

/** kcat has no role `transact`, because it cannot be told to abort. */
type Role = 'produce' | 'transact' | 'consume' | 'round-trip'

export class ClientProgram {
  readonly sent: string[] = []
  readonly acknowledged = new Set<string>()
  /** The partition of each value that was received. */
  readonly received = new Map<string, number>()
  /** The number of rebalances that the consumer has completed, including its first join. */
  assignments = 0
  /** All other output, for error messages. */
  log = ''
  #generation = ''
  readonly #library: KafkaProgram
  readonly #child: ChildProcessWithoutNullStreams
  readonly #exit: Promise<number | null>

  constructor(library: KafkaProgram, role: Role, target: ClientTarget) {
    const [file, ...script] = library === 'java' ? javaCommand(role) : commands[library]
    const words =
      library === 'kcat' ? kcatArguments(role, target) : [role, target.brokers, target.topic]
    const child = spawn(file!, [...script, ...words], {
      env: {
        ...process.env,
        PYTHONPATH: join(installed, 'python'),
        SETTINGS: JSON.stringify(target.settings ?? {}),
      },
    })
    ownProcess(child.pid!)
    child.on('exit', () => disownProcess(child.pid!))
    // A program that has crashed cannot read its input. `finish` reports the crash.
    child.stdin.on('error', () => {})
    for (const input of [child.stdout, child.stderr]) {
      createInterface({ input }).on('line', (line) => this.#read(line))
    }
    this.#library = library
    this.#child = child
    this.#exit = new Promise((resolve) => child.on('close', resolve))
  }

  send(value: string): void {
    this.sent.push(value)
    // kcat sends nothing until it has read 1 KiB, so the line is padded with empty lines, which kcat skips.
    const line = this.#library === 'kcat' ? `${value}:${value}`.padEnd(1023, '\n') : value
    this.#child.stdin.write(`${line}\n`)
  }

  /** Ends a producer's input, and waits for its last acknowledgements. Rejects if the program fails. */
  async finish(): Promise<void> {
    this.#child.stdin.end()
    const exitCode = await this.#exit
    if (exitCode !== 0) throw new Error(`${this.#library} exited with ${exitCode}:\n${this.log}`)
    // kcat reports with its exit code that every record was acknowledged.
    if (this.#library === 'kcat') for (const value of this.sent) this.acknowledged.add(value)
  }

  /** With SIGTERM, the consumers `java` and `confluent-python` commit and leave their group. */
  async stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.#child.kill(signal)
    await this.#exit
  }

  #read(line: string): void {
    const [event, value = '', partition] = line.split(' ')
    if (event === 'acknowledged') this.acknowledged.add(value)
    else if (event === 'received') this.received.set(value, Number(partition))
    else if (event === 'assigned') this.#assigned(value)
    else if (/^% Group .* assigned: /.test(line)) this.#assigned('')
    else if (!line.startsWith('% Reached end')) this.log += `${line}\n`
  }

  /** Counts a join as a rebalance, unless the program reports the same generation as before. */
  #assigned(generation: string): void {
    if (generation === '' || generation !== this.#generation) this.assignments += 1
    this.#generation = generation
  }
}

function kcatArguments(role: Role, { brokers, topic, settings = {} }: ClientTarget): string[] {
  const options = Object.entries(settings).flatMap(([name, value]) => ['-X', `${name}=${value}`])
  const task =
    role === 'produce'
      ? ['-P', '-K:', '-t', topic]
      : ['-u', '-f', 'received %s %p\n', '-G', topic, topic]
  return ['-b', brokers, ...options, ...task]
}
