// The workloads of the `growth` benchmark. Each one creates `size` units of one kind, and gives every unit the same
// work whatever the size. The caller deletes the topics afterwards.
import { type Client, topic } from '@quorate/client'
import type { PlannedCluster } from '@quorate/cluster-tests'
import { drain, sendKeyed } from '../keyed-load.ts'
import type { Meter } from './meter.ts'

export interface GrowthRun {
  readonly cluster: PlannedCluster
  readonly client: Client
  readonly meter: Meter
  readonly size: number
  /** A name that no other run uses, for topics and groups. */
  readonly name: string
}

export interface GrowthWorkload {
  /** Creates the units. */
  create(run: GrowthRun): Promise<Use>
  /** The name of a unit, for workloads whose units are stored and so can slow down a restart. */
  readonly storedUnit?: string
}

/** Measures the units when they are idle and when they work, and releases what the client holds. */
type Use = () => Promise<void>

const partitionsPerTopic = 10
/** The number of calls in flight. It is the same at both sizes, so that the nodes can batch equally well. */
const concurrency = 10
const value = new Uint8Array(1024).fill(0x78)
const bytesTopic = (name: string) => topic(name, { codec: 'bytes' })
const keyed = (records: number) => ({ records, bytes: value.length, keyOf: String })

async function partitions({ client, meter, size, name }: GrowthRun): Promise<Use> {
  const places = Array.from({ length: size }, (_, index) => ({
    target: bytesTopic(`${name}-${Math.floor(index / partitionsPerTopic)}`),
    partition: index % partitionsPerTopic,
  }))
  const producer = client.producer()
  const sendToEach = () =>
    concurrently(size, (index) => {
      const { target, partition } = places[index]!
      return producer.send(target, value, { partition })
    })
  const create = async (): Promise<void> => {
    await concurrently(Math.ceil(size / partitionsPerTopic), (index) => {
      const first = index * partitionsPerTopic
      const partitions = Math.min(partitionsPerTopic, size - first)
      return client.admin.createTopic(places[first]!.target, { partitions })
    })
    await sendToEach()
  }
  const unit = 'partition created and first written'
  await meter.time(unit, size, () => meter.cpu(unit, size, create))
  return async () => {
    await meter.idle('partition', size)
    await meter.cpu('record sent', 2 * size, () => sendToEach().then(sendToEach))
    await meter.memory('partition', size)
    await producer.close()
  }
}

async function connections({ cluster, client, meter, size, name }: GrowthRun): Promise<Use> {
  await client.admin.createTopic(name, { partitions: 3 })
  const clients: Client[] = []
  const producers: ReturnType<Client['producer']>[] = []
  const send = (index: number) => producers[index]!.send(bytesTopic(name), value)
  const connect = async (index: number): Promise<void> => {
    clients[index] = await cluster.connect()
    producers[index] = clients[index].producer()
    await send(index)
  }
  await meter.cpu('client connected', size, () => concurrently(size, connect))
  return async () => {
    await meter.idle('client', size)
    await meter.cpu('record sent', size, () => concurrently(size, send))
    await meter.memory('client', size)
    await Promise.all(clients.map((each) => each.close()))
  }
}

async function groups({ cluster, client, meter, size, name }: GrowthRun): Promise<Use> {
  const records = 500
  await client.admin.createTopic(name, { partitions: partitionsPerTopic })
  const members = await cluster.connect()
  let handled = 0
  const handle = (): void => {
    handled += 1
  }
  const join = (index: number) =>
    members.consume(bytesTopic(name), { group: `${name}-${index}` }, handle)
  await meter.cpu('group created and joined', size, () => concurrently(size, join))
  return async () => {
    await meter.cpu('record consumed', size * records, async () => {
      await sendKeyed(client, name, keyed(records))
      const isHandled = (): boolean => handled >= size * records
      await cluster.waitUntil('every group has every record', isHandled, { timeoutMs: 60_000 })
    })
    await meter.idle('group', size)
    await meter.cpu('group listed', size, () => client.admin.listGroups())
    await meter.cpu('group diagnosed', size, () => client.admin.diagnose())
    await meter.memory('group', size)
    await members.close()
  }
}

async function backlog({ client, meter, size, name }: GrowthRun): Promise<Use> {
  await client.admin.createTopic(name, { partitions: 6 })
  await meter.cpu('record sent', size, () => sendKeyed(client, name, keyed(size)))
  return async () => {
    await meter.idle('stored record', size)
    await meter.memory('stored record', size)
    await meter.cpu('record consumed', size, () => drain(client, name, name, size, 6))
  }
}

export const workloads = {
  partitions: { create: partitions, storedUnit: 'partition' },
  connections: { create: connections },
  groups: { create: groups },
  backlog: { create: backlog, storedUnit: 'stored record' },
} as const satisfies Record<string, GrowthWorkload>

/** Calls `work` for each index below `count`, with at most `concurrency` calls in flight. */
async function concurrently(
  count: number,
  work: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0
  const workInTurn = async (): Promise<void> => {
    while (next < count) await work(next++)
  }
  await Promise.all(Array.from({ length: concurrency }, workInTurn))
}
