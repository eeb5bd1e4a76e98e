// A simulated cluster with the topic `notes`, in which days pass by a jump of every calendar.
import {
  type CreateTopicOptions,
  type Duration,
  type ProducerOptions,
  type QuorateError,
  topic,
} from '@quorate/client'
import { durationMs } from '@quorate/client/testing'
import { testCluster } from '@quorate/laboratory/testing/index'
import { onTestFinished } from 'vitest'

export { range } from '../../consuming/support/scene.ts'

export const notes = topic('notes', { codec: 'text' })

export async function sceneOf(
  nodes: 1 | 3 = 1,
  options: CreateTopicOptions = {},
  ofProducer: ProducerOptions = {},
) {
  const cluster = await testCluster({ nodes, seed: 1 })
  onTestFinished(() => cluster.close())
  const client = await cluster.connect('own')
  await client.admin.createTopic(notes, { partitions: 1, ...options })
  let jumpedMs = 0
  const now = (): number => cluster.now() + jumpedMs

  /** Then nodes have the time to hear of each other's clocks, and to look at what is due. */
  async function jump(by: Duration): Promise<void> {
    const byMs = durationMs('by', by)
    jumpedMs += byMs
    for (const name of [...cluster.nodes, 'own']) await cluster.skewClock(name, byMs)
    await cluster.advance('6s')
  }

  async function readable(): Promise<string[]> {
    const values: string[] = []
    for await (const { value } of client.stream(notes, { until: 'end' })) values.push(value)
    return values
  }

  /** When each value came to a group for the first time, in that order. */
  async function arrivals(group = 'g'): Promise<Map<string, number>> {
    const times = new Map<string, number>()
    await client.consume(notes, { group }, ({ value }) =>
      times.set(value, times.get(value) ?? now()),
    )
    return times
  }

  async function killLeader(): Promise<void> {
    const leader = await cluster.leader(notes)
    await cluster.crash(leader, { power: true })
    await cluster.until(async () => (await cluster.leader(notes)) !== leader)
    await cluster.restart(leader)
  }

  const settled = (): Promise<void> =>
    cluster.until(async () => (await client.admin.describeGroup('g'))[0]!.lag === 0)

  const producer = client.producer(ofProducer)
  return { cluster, client, producer, now, jump, readable, arrivals, killLeader, settled }
}

export function refusalOf(call: Promise<unknown>): Promise<QuorateError> {
  return call.then(
    (result) => Promise.reject(new Error(`not refused: ${JSON.stringify(result)}`)),
    (error: QuorateError) => error,
  )
}
