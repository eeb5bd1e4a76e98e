// Runs the consumers of Java and librdkafka with the group protocol of KIP-848: through kills of the coordinator, changes
// of topics, and rolling deploys from the classic protocol and back.
import { PlannedCluster, waitUntil } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { runKafkaTool } from '../../../src/kafka/apache-kafka.ts'
import { brokersOf, KafkaInspector } from '../../support/kafka/admin.ts'
import { ClientProgram, type KafkaProgram } from '../../support/kafka/client-program.ts'
import { javaTimeoutMs } from '../../support/kafka/java-program.ts'
import { needs } from '../../support/needs.ts'

const programs: readonly KafkaProgram[] = ['java', 'confluent-python']
const partitions = 6
const sendEveryMs = 50

let cluster: PlannedCluster
let inspector: KafkaInspector

/** A topic with a running producer, and the consumers of one group. */
class Traffic {
  readonly #group: string
  readonly #producer: ClientProgram
  readonly #consumers: ClientProgram[] = []
  readonly #timer: NodeJS.Timeout

  /** The group subscribes to its own name, which is the topic's name or a pattern. */
  constructor(topic: string, group: string) {
    const producer = new ClientProgram('confluent-python', 'produce', {
      brokers: brokersOf(cluster),
      topic,
    })
    this.#group = group
    this.#producer = producer
    this.#timer = setInterval(() => producer.send(`${topic}-${producer.sent.length}`), sendEveryMs)
    onTestFinished(async () => {
      clearInterval(this.#timer)
      await Promise.all([producer, ...this.#consumers].map((program) => program.stop()))
    })
  }

  start(program: KafkaProgram, protocol: string): ClientProgram {
    const settings = { 'group.protocol': protocol, 'auto.offset.reset': 'earliest' }
    const consumer = new ClientProgram(program, 'consume', {
      brokers: brokersOf(cluster),
      topic: this.#group,
      settings,
    })
    this.#consumers.push(consumer)
    return consumer
  }

  untilStable(members: number): Promise<boolean> {
    return this.#until(`the group is stable with ${members} members`, async () => {
      const { state, memberIds } = await inspector.group(this.#group)
      return state === 'Stable' && memberIds.length === members
    })
  }

  /** Waits until each of these consumers receives new records, and they cover all partitions between them. */
  untilReadBy(...consumers: ClientProgram[]): Promise<boolean> {
    const from = this.#producer.sent.length
    return this.#until('the consumers read all partitions', () => {
      const values = this.#producer.sent.slice(from)
      const read = consumers.map(({ received }) =>
        values.flatMap((value) => received.get(value) ?? []),
      )
      return read.every(({ length }) => length > 0) && new Set(read.flat()).size === partitions
    })
  }

  /** Stops the producer, and waits until all records are received and committed. Returns how many were received twice. */
  async finish(): Promise<number> {
    clearInterval(this.#timer)
    await this.#producer.finish()
    const { sent, acknowledged } = this.#producer
    expect(acknowledged.size, this.#producer.log).toBe(sent.length)
    const received = () => this.#consumers.flatMap((consumer) => [...consumer.received.keys()])
    await this.#until('all records are received', () => new Set(received()).size === sent.length)
    await this.#until(
      'all records are committed',
      async () => (await inspector.committedSum(this.#group)) === sent.length,
    )
    return received().length - sent.length
  }

  #until(what: string, condition: () => boolean | Promise<boolean>): Promise<boolean> {
    const explain = () => this.#consumers.map(({ log }) => log.slice(-4000)).join('\n\n')
    return waitUntil(what, condition, { timeoutMs: javaTimeoutMs, everyMs: 500, explain })
  }
}

/** Runs `kafka-consumer-groups.sh`, and returns the lines of its output that are about the group. */
async function toolLines(group: string, ...args: string[]): Promise<string[]> {
  const words = ['--bootstrap-server', brokersOf(cluster), ...args]
  const { exitCode, stdout, stderr } = await runKafkaTool(
    'consumer.group.ConsumerGroupCommand',
    words,
  )
  expect(exitCode, stderr).toBe(0)
  const lines = stdout.split('\n').filter((line) => line.startsWith(group))
  return lines.map((line) => line.trim().replaceAll(/ +/g, ' ')).sort()
}

describe('the consumer protocol', { ...needs('kafka', 'kafka-clients'), timeout: 900_000 }, () => {
  beforeAll(async () => {
    cluster = await PlannedCluster.start({ kafka: true })
    inspector = new KafkaInspector(brokersOf(cluster))
    await inspector.createTopics(['killed', 'deployed', 'follow-1'], partitions, 3)
  }, 180_000)
  afterAll(() => cluster?.stop())

  test('handles every record once through two kills of the coordinator, without a rebalance', async () => {
    const group = '^kill.*'
    const traffic = new Traffic('killed', group)
    const members = programs.map((program) => traffic.start(program, 'consumer'))
    await traffic.untilStable(2)
    await traffic.untilReadBy(...members)
    // The tool shows the epoch and the partitions of each member.
    const describeMembers = () =>
      toolLines(group, '--describe', '--group', group, '--members', '--verbose')
    const before = {
      lines: await describeMembers(),
      assignments: members.map(({ assignments }) => assignments),
    }
    expect(before.lines).toEqual(
      members.map(() => expect.stringMatching(/ 3 \d+ killed:\d,\d,\d /)),
    )
    expect(await toolLines(group, '--list', '--type', 'consumer')).toEqual([`${group} Consumer`])

    for (let kills = 0; kills < 2; kills += 1) {
      const { host, port } = await inspector.coordinator(group)
      const node = cluster.nodes.find(({ kafka }) => kafka === `${host}:${port}`)!
      await node.kill()
      await traffic.untilReadBy(...members)
      await cluster.restart(node.id)
      // A member that commits has found the new coordinator.
      const committed = await inspector.committed(group)
      const hasAdvanced = async () =>
        [...(await inspector.committed(group))].every(
          ([partition, offset]) => offset > (committed.get(partition) ?? 0),
        )
      await waitUntil('both members commit', hasAdvanced, {
        timeoutMs: javaTimeoutMs,
        everyMs: 500,
      })
    }
    expect(await traffic.finish()).toBe(0)
    expect({
      lines: await describeMembers(),
      assignments: members.map(({ assignments }) => assignments),
    }).toEqual(before)
  })

  test('follows a pattern from a deleted topic to a new one', async () => {
    const first = new Traffic('follow-1', '^follow-.*')
    const members = programs.map((program) => first.start(program, 'consumer'))
    await first.untilReadBy(...members)
    await first.finish()
    await inspector.deleteTopics(['follow-1'])
    await inspector.createTopics(['follow-2'], partitions, 3)
    await new Traffic('follow-2', '^follow-.*').untilReadBy(...members)
    await first.untilStable(2)
  })

  test('keeps consuming through a rolling deploy from the classic protocol, and through the way back', async () => {
    const traffic = new Traffic('deployed', 'deployed')
    let running = programs.map((program) => traffic.start(program, 'classic'))
    await traffic.untilStable(2)
    for (const protocol of ['consumer', 'classic']) {
      const next: ClientProgram[] = []
      for (const [at, program] of programs.entries()) {
        next.push(traffic.start(program, protocol))
        await traffic.untilStable(3)
        await traffic.untilReadBy(...running.slice(at))
        expect(next.map(({ received }) => received.size)).toEqual(next.map(() => 0))
        await running[at]!.stop('SIGTERM')
      }
      await traffic.untilReadBy(...next)
      running = next
    }
    await traffic.finish()
  })
})
