// Defines the workloads of the `python` benchmark. Each uses records of 1 KiB, with 1,000 keys in 6 partitions.
import { join } from 'node:path'
import type * as ownLibrary from '@quorate/client'
import { type PlannedCluster, pythonCommand, runCommand } from '@quorate/cluster-tests'
import { cpuSeconds, pidsOf } from '../process-usage.ts'

type Client = ownLibrary.Client

export const workers = {
  node: 'Node.js',
  threads: 'Python, `Client`',
  asyncio: 'Python, `AsyncClient`',
}

export const senders = {
  node: 'Node.js, 1,000 calls of `send` at once',
  single: 'Python, 64 calls of `AsyncClient.send` at once, a tenth of the records',
  threads: 'Python, `Client.send_batch` of 1,000',
  asyncio: 'Python, `AsyncClient.send_batch` of 1,000',
}

/** The nodes and the clients of one checkout. */
export interface PythonSetup {
  readonly name: string
  readonly cluster: PlannedCluster
  readonly library: typeof ownLibrary
  /** The folder of the Python package. */
  readonly root: string
  readonly records: number
}

interface ClientTimes {
  readonly seconds: number
  readonly cpuSeconds: number
}

export interface PythonRun extends ClientTimes {
  readonly records: number
  readonly nodesCpuSeconds: number
}

const backlog = 'bench'
const topicOptions = { partitions: 6, replicas: 3 }

export async function fillBacklog(setup: PythonSetup): Promise<void> {
  await using client = await setup.library.connect(setup.cluster.servers)
  await client.admin.createTopic(backlog, topicOptions)
  await sendInNode(setup, client, backlog)
}

/** Drains the backlog with a new group. The client's times run from joining the group to the last handler. */
export async function drain(
  setup: PythonSetup,
  client: Client,
  kind: string,
  group: string,
): Promise<PythonRun | undefined> {
  const { records } = setup
  const nodesCpu = cpuSeconds(pidsOf(setup.cluster.nodes))
  const times = await (kind === 'node'
    ? drainInNode(setup, client, group)
    : inPython(setup, 'worker.py', kind, group, records))
  const nodesCpuSeconds = nodesCpu()
  const topics = await client.admin.describeGroup(group)
  if (topics[0]?.lag !== 0) throw new Error(`${group} has not acknowledged all messages`)
  return times && { ...times, records, nodesCpuSeconds }
}

/** Sends to a new topic. Returns undefined if the checkout's Python package cannot send in this way. */
export async function send(
  setup: PythonSetup,
  client: Client,
  kind: string,
  topic: string,
): Promise<PythonRun | undefined> {
  const records = kind === 'single' ? Math.ceil(setup.records / 10) : setup.records
  await client.admin.createTopic(topic, topicOptions)
  const nodesCpu = cpuSeconds(pidsOf(setup.cluster.nodes))
  const times = await (kind === 'node'
    ? sendInNode(setup, client, topic)
    : inPython(setup, 'sender.py', kind, topic, records))
  const nodesCpuSeconds = nodesCpu()
  const { partitionStates } = await client.admin.describeTopic(topic)
  const ends = partitionStates.map(({ replicas }) =>
    Math.max(...replicas.map((replica) => ('endOffset' in replica ? replica.endOffset : 0))),
  )
  const stored = ends.reduce((sum, end) => sum + end)
  if (times && stored !== records) throw new Error(`${topic} has ${stored} of ${records} records`)
  await client.admin.deleteTopic(topic)
  return times && { ...times, records, nodesCpuSeconds }
}

function stopwatch(): () => ClientTimes {
  const [startedMs, before] = [performance.now(), process.cpuUsage()]
  return () => {
    const { user, system } = process.cpuUsage(before)
    return { seconds: (performance.now() - startedMs) / 1000, cpuSeconds: (user + system) / 1e6 }
  }
}

async function drainInNode(
  { library, records }: PythonSetup,
  client: Client,
  group: string,
): Promise<ClientTimes> {
  const [times, seen, done] = [stopwatch(), new Set<string>(), Promise.withResolvers<void>()]
  await using consumer = await client.consume(library.topic(backlog), { group }, ({ id }) => {
    if (seen.add(id).size === records) done.resolve()
  })
  await Promise.race([done.promise, consumer.closed])
  return times()
}

async function sendInNode(
  { library, records }: PythonSetup,
  client: Client,
  name: string,
): Promise<ClientTimes> {
  const [times, topic, value] = [stopwatch(), library.topic(name), { text: 'x'.repeat(1013) }]
  await using producer = client.producer()
  for (let sent = 0; sent < records; sent += 1000) {
    const keys = Array.from({ length: Math.min(1000, records - sent) }, (_, at) => String(at))
    await Promise.all(keys.map((key) => producer.send(topic, value, { key })))
  }
  return times()
}

async function inPython(
  { cluster, root }: PythonSetup,
  program: string,
  kind: string,
  name: string,
  records: number,
): Promise<ClientTimes | undefined> {
  const servers = cluster.nodes.map(({ http }) => http).join(',')
  const { exitCode, stdout, stderr } = await runCommand(
    pythonCommand,
    [join(import.meta.dirname, program), kind, servers, name, String(records)],
    {
      environment: { PYTHONPATH: join(root, 'src') },
      timeoutMs: 60_000 + 10 * records,
    },
  )
  if (exitCode !== 0) throw new Error(`${program} has failed: ${stderr}`)
  return (JSON.parse(stdout) as ClientTimes | null) ?? undefined
}
