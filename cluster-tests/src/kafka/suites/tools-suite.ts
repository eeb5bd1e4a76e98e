// Uses Kafka's own command-line tools as an operator would. The tools are unmodified, and the checks of their output
// are ours. Each scenario is a top-level test with topics of its own, and each of its checks is a subtest.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { waitUntil } from 'quorate/laboratory'
import type { KafkaSuite, SuiteTarget } from './suite.ts'
import {
  eventsIn,
  ToolSession,
  type VerifiableConsumer,
  type VerifiableEvent,
} from './tool-session.ts'

type ToolScenario = (tools: ToolSession, target: SuiteTarget) => Promise<void>

const groupCommand = 'consumer.group.ConsumerGroupCommand'
const patiently = { timeoutMs: 90_000, everyMs: 100 }

const scenarios: Record<string, ToolScenario> = {
  topics,
  configs,
  'topic-options': topicOptions,
  'append-time': appendTime,
  offsets,
  groups,
  cluster,
  compatibility,
  'verifiable-eager': (tools) => rebalances(tools, 'RangeAssignor'),
  'verifiable-cooperative': (tools) => rebalances(tools, 'CooperativeStickyAssignor'),
  'verifiable-static': staticMembers,
}

export const toolsSuite: KafkaSuite = {
  name: 'tools',
  nodes: 3,
  login: 'unused',
  list: async () => Object.keys(scenarios),
  async run(test, target) {
    const tools = new ToolSession()
    // If a step between the checks fails, the comparison reports that the remaining checks did not run.
    await scenarios[test]?.(tools, target).catch((error: unknown) => {
      tools.outcomes.set('setup', 'failed')
      tools.log += String(error)
    })
    const named = [...tools.outcomes].map(
      ([name, outcome]) => [`${test}/${name}`, outcome] as const,
    )
    return { outcomes: new Map(named), log: tools.log }
  },
}

async function topics(tools: ToolSession, { brokers }: SuiteTarget): Promise<void> {
  const topic = 'TopicCommand --topic orders'
  await tools.prints(
    'create',
    `${topic} --create --partitions 2 --replication-factor ${brokers} --config retention.ms=3600000`,
    /Created topic orders/,
  )
  await tools.refuses('create-twice', `${topic} --create`, /TopicExistsException/)
  await tools.refuses(
    'too-many-replicas',
    'TopicCommand --topic wide --create --replication-factor 5',
    /InvalidReplicationFactorException/,
  )
  await tools.prints('list', 'TopicCommand --list', /^orders$/m)
  const replicas = `\\d(,\\d){${brokers - 1}}`
  const summary = `PartitionCount: 2 ReplicationFactor: ${brokers} Configs: \\S*retention.ms=3600000`
  const partition = `Partition: 1 Leader: \\d Replicas: ${replicas} Isr: ${replicas}`
  await tools.prints('describe', `${topic} --describe`, new RegExp(`${summary}.*${partition}`, 's'))
  await tools.prints('under-min-isr', `${topic} --describe --under-min-isr-partitions`, /^$/)
  await tools.prints('add-partitions', `${topic} --alter --partitions 3`, /^$/)
  await tools.prints('delete', `${topic} --delete`, /^$/)
  await tools.refuses('describe-deleted', `${topic} --describe`, /does not exist/)
}

async function configs(tools: ToolSession): Promise<void> {
  await createTopic(tools, 'tuned', 1)
  const topic = 'ConfigCommand --entity-type topics --entity-name tuned'
  await tools.prints(
    'set',
    `${topic} --alter --add-config retention.ms=7200000,cleanup.policy=[compact,delete]`,
    /Completed/,
  )
  await tools.prints(
    'describe',
    `${topic} --describe`,
    /^ cleanup.policy=compact,delete .*^ retention.ms=7200000 /ms,
  )
  await tools.prints('reset', `${topic} --alter --delete-config retention.ms`, /Completed/)
  await tools.prints('describe-all', `${topic} --describe --all`, /^ retention.ms=604800000 /m)
  await tools.refuses(
    'unknown-name',
    `${topic} --alter --add-config colour=red`,
    /InvalidConfigurationException/,
  )
  await tools.prints(
    'describe-all-topics',
    'ConfigCommand --entity-type topics --describe',
    /configs for topic tuned/,
  )
  await tools.prints(
    'describe-broker',
    'ConfigCommand --broker 1 --describe --all',
    /^ message.max.bytes=1048588 /m,
  )
}

/** Kafka's tools list the options whose source is the topic. Terraform and Strimzi compare the same ones. */
async function topicOptions(tools: ToolSession): Promise<void> {
  const given = [
    'cleanup.policy=delete',
    'compression.type=zstd',
    'max.message.bytes=2147483647',
    'min.insync.replicas=1',
    'retention.ms=9223372036854775807',
    'segment.ms=100',
  ]
  const flags = given.map((option) => `--config ${option}`).join(' ')
  await tools.prints('create', `TopicCommand --topic defined --create ${flags}`, /Created/)
  const topic = 'ConfigCommand --entity-type topics --entity-name defined'
  const reads = (name: string, expected: readonly string[]): Promise<void> =>
    tools.check(name, async () => {
      const output = await tools.succeed(`${topic} --describe`)
      const listed = [...output.matchAll(/^ (\S+) sensitive/gm)].map(([, option]) => option)
      assert.deepEqual(listed.sort(), expected)
    })
  await reads('created', given)
  await tools.prints(
    'alter',
    `${topic} --alter --add-config flush.ms=5 --delete-config compression.type,retention.ms,segment.ms`,
    /Completed/,
  )
  await reads('altered', [
    'cleanup.policy=delete',
    'flush.ms=5',
    'max.message.bytes=2147483647',
    'min.insync.replicas=1',
  ])
  for (const option of ['min.insync.replicas=all', 'retention.ms=-2', 'segment.ms=1h'])
    await tools.refuses(
      `refused-${option}`,
      `${topic} --alter --add-config ${option}`,
      /InvalidConfigurationException/,
    )
}

async function appendTime(tools: ToolSession): Promise<void> {
  await tools.prints(
    'create',
    'TopicCommand --topic stamped --create --partitions 1 --config message.timestamp.type=LogAppendTime',
    /Created/,
  )
  const beforeMs = Date.now()
  await tools.succeed('ConsoleProducer --topic stamped --compression-codec lz4', 'a\nb\n')
  const consume = 'consumer.ConsoleConsumer --topic stamped --partition 0 --offset 0'
  await tools.check('consume', async () => {
    const output = await tools.succeed(
      `${consume} --max-messages 2 --formatter-property print.timestamp=true`,
    )
    const timestampMs = Number(/^LogAppendTime:(\d+) a$/m.exec(output)?.[1])
    assert(timestampMs >= beforeMs && timestampMs <= Date.now(), output)
  })
  await tools.prints(
    'by-time',
    `GetOffsetShell --topic stamped --time ${beforeMs}`,
    /^stamped:0:0$/m,
  )
}

async function offsets(tools: ToolSession, { folder }: SuiteTarget): Promise<void> {
  await createTopic(tools, 'lines', 1)
  const produce = 'ConsoleProducer --topic lines --compression-codec'
  await tools.check('produce-snappy', () => tools.succeed(`${produce} snappy`, 'a\nb\nc\n'))
  const betweenMs = Date.now()
  await tools.check('produce-lz4', () => tools.succeed(`${produce} lz4`, 'd\ne\n'))
  const at = 'GetOffsetShell --topic lines --time'
  await tools.prints('latest', `${at} latest`, /^lines:0:5$/m)
  await tools.prints('by-time', `${at} ${betweenMs}`, /^lines:0:3$/m)
  await tools.prints('max-timestamp', `${at} max-timestamp`, /^lines:0:[34]$/m)
  const file = join(folder, 'delete-records.json')
  writeFileSync(
    file,
    JSON.stringify({ version: 1, partitions: [{ topic: 'lines', partition: 0, offset: 2 }] }),
  )
  await tools.prints(
    'delete-records',
    `DeleteRecordsCommand --offset-json-file ${file}`,
    /low_watermark: 2/,
  )
  await tools.prints('earliest', `${at} earliest`, /^lines:0:2$/m)
  await tools.prints(
    'consume',
    'consumer.ConsoleConsumer --topic lines --from-beginning --max-messages 3',
    /^c\nd\ne$/m,
  )
}

async function groups(tools: ToolSession): Promise<void> {
  await createTopic(tools, 'invoices', 1)
  await produce(tools, 'invoices', 10)
  const group = `${groupCommand} --group billing`
  {
    await using member = tools.startConsumer('--topic invoices --group-id billing')
    await committed([member], 10)
    await tools.prints('list', `${groupCommand} --list --state stable`, /^billing Stable/m)
    await tools.prints('list-all-types', 'GroupsCommand --list', /^billing Classic consumer/m)
    await tools.prints(
      'describe',
      `${group} --describe`,
      /^billing invoices 0 10 10 0 \S+ \/127.0.0.1 consumer-billing/m,
    )
    await tools.prints('members', `${group} --describe --members --verbose`, /invoices:0/)
    await tools.prints('state', `${group} --describe --state`, /range Stable 1/)
    await tools.refuses('delete-active', `${group} --delete`, /GroupNotEmptyException/)
  }
  await tools.prints(
    'reset',
    `${group} --reset-offsets --all-topics --shift-by -4 --execute`,
    /billing invoices 0 6/,
  )
  await tools.prints('lag', `${group} --describe`, /^billing invoices 0 6 10 4 -/m)
  await tools.prints(
    'reset-new-topic',
    `${group} --reset-offsets --topic test-writer-0 --to-earliest --execute`,
    /billing test-writer-0 0 0/,
  )
  await tools.prints(
    'delete-offsets',
    `${group} --delete-offsets --topic invoices`,
    /invoices 0 Successful/,
  )
  await tools.prints('delete', `${group} --delete`, /was successful/)
  await tools.refuses('describe-deleted', `${group} --describe`, /not found|does not exist/)
}

async function cluster(tools: ToolSession): Promise<void> {
  await tools.prints('id', 'ClusterTool cluster-id', /Cluster ID: \S{8}/)
  await tools.prints('endpoints', 'ClusterTool list-endpoints', /localhost 9092/)
  await tools.prints('api-versions', 'BrokerApiVersionsCommand', /Fetch\(1\): 4 to/)
  await tools.prints('acls', 'AclCommand --list', /^$/)
}

async function compatibility(tools: ToolSession, { brokers }: SuiteTarget): Promise<void> {
  await createTopic(tools, 'compatibility', 1)
  const features = [
    'offsets-for-times',
    'cluster-id',
    'create-topics',
    'describe-acls',
    'describe-configs',
    'idempotent-producer',
  ]
  const command = [
    `ClientCompatibilityTest --topic compatibility --num-cluster-nodes ${brokers}`,
    ...features.map((feature) => `--${feature}-supported true`),
    '--expect-record-too-large-exception false',
  ]
  await tools.prints('ClientCompatibilityTest', command.join(' '), /SUCCESS/)
}

/** A second member joins and leaves. The group must get every acknowledged record exactly once. */
async function rebalances(tools: ToolSession, assignor: string): Promise<void> {
  const topic = assignor.toLowerCase()
  await createTopic(tools, topic, 4)
  const args = `--topic ${topic} --group-id ${topic} --assignment-strategy org.apache.kafka.clients.consumer.${assignor}`
  await using first = tools.startConsumer(args)
  const sent = await produce(tools, topic, 1000)
  await tools.check('one-member', () => committed([first], 1000))
  await using second = tools.startConsumer(args)
  await tools.check('join', () => assigned([first, second], 2))
  sent.push(...(await produce(tools, topic, 1000)))
  await tools.check('two-members', () => committed([first, second], 2000))
  await second[Symbol.asyncDispose]()
  await tools.check('leave', () => assigned([first], 4))
  const received = recordsIn([...first.events, ...second.events], 'record_data')
  await tools.check('each-record-once', async () =>
    assert.deepEqual(received.toSorted(), sent.toSorted()),
  )
}

async function staticMembers(tools: ToolSession): Promise<void> {
  await createTopic(tools, 'static', 2)
  const start = (id: string) =>
    tools.startConsumer(`--topic static --group-id static --group-instance-id ${id}`)
  await using staying = start('a')
  {
    await using restarting = start('b')
    await tools.check('join', () => assigned([staying, restarting], 1))
  }
  const eventsBefore = staying.events.length
  await using restarted = start('b')
  await tools.check('restart-without-rebalance', async () => {
    await assigned([restarted], 1)
    assert.deepEqual(staying.events.slice(eventsBefore), [])
  })
}

async function createTopic(tools: ToolSession, topic: string, partitions: number): Promise<void> {
  await tools.succeed(`TopicCommand --create --topic ${topic} --partitions ${partitions}`)
}

/** Returns the acknowledged records, and rejects unless there are `count` of them. */
async function produce(tools: ToolSession, topic: string, count: number): Promise<string[]> {
  const output = await tools.succeed(
    `VerifiableProducer --topic ${topic} --max-messages ${count} --repeating-keys 50`,
  )
  const records = recordsIn(eventsIn(output), 'producer_send_success')
  assert.equal(records.length, count)
  return records
}

function recordsIn(events: readonly VerifiableEvent[], eventName: string): string[] {
  return events
    .filter(({ name }) => name === eventName)
    .map(({ partition, offset, value }) => `${partition}/${offset}: ${value}`)
}

/** Waits until the highest committed offsets of all partitions add up to `total`. */
async function committed(members: readonly VerifiableConsumer[], total: number): Promise<void> {
  const reached = (): boolean => {
    const commits = members.flatMap(({ events }) => events).filter(({ success }) => success)
    const highest: number[] = []
    for (const { partition, offset } of commits.flatMap(({ offsets = [] }) => offsets)) {
      highest[partition] = Math.max(highest[partition] ?? 0, offset)
    }
    return highest.reduce((sum, offset) => sum + offset, 0) === total
  }
  await waitUntil(`the group has committed ${total} records`, reached, patiently)
}

/** Waits until each member owns `count` partitions. */
async function assigned(members: readonly VerifiableConsumer[], count: number): Promise<void> {
  const hasShare = ({ events }: VerifiableConsumer): boolean => {
    const total = (eventName: string) =>
      events.filter(({ name }) => name === eventName).flatMap(({ partitions }) => partitions).length
    return total('partitions_assigned') - total('partitions_revoked') === count
  }
  await waitUntil(
    `each member owns ${count} of the partitions`,
    () => members.every(hasShare),
    patiently,
  )
}
