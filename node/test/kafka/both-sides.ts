// A simulated cluster whose topic `jobs` is used by both a Kafka client and the client library.
import { type StreamRecord, topic } from '@quorate/client'
import { chunksOf } from '@quorate/protocol'
import { expect } from 'vitest'
import { RestoredScene } from '../../../backup/test/restored-scene.ts'
import type { TestClusterOptions } from '../node/cluster.ts'
import { KafkaTestClient } from './support.ts'

export const jobs = topic('jobs', { codec: 'text' })

export function onBothSides(
  nodes: number,
  body: (scene: RestoredScene) => Promise<void>,
  options: TestClusterOptions = {},
): Promise<void> {
  const withTopic = async (scene: RestoredScene): Promise<void> => {
    await scene.client.admin.createTopic(jobs, { partitions: 1 })
    await body(scene)
  }
  return RestoredScene.run(nodes, withTopic, { kafka: true, ...options })
}

export function routeOf({ cluster }: RestoredScene): { topicId: number; leader: string } {
  const { topicId, partitions } = cluster.client('n1').call('route', jobs.name)
  return { topicId, leader: partitions[0].leader }
}

export function produce(scene: RestoredScene, ...batches: Uint8Array[]): void {
  const kafka = new KafkaTestClient(scene.cluster, routeOf(scene).leader)
  for (const batch of batches) expect(kafka.produce(jobs.name, chunksOf(batch)).errorCode).toBe(0)
}

export async function streamed(
  { client }: RestoredScene,
  name = jobs.name,
): Promise<StreamRecord<string>[]> {
  const records: StreamRecord<string>[] = []
  for await (const record of client.stream(topic(name, { codec: 'text' }), { until: 'end' }))
    records.push(record)
  return records
}

/** Consumes as the group `g` until it has no lag and its dead letters have moved. Returns what the handler got. */
export async function consumed(
  scene: RestoredScene,
  fails = false,
): Promise<StreamRecord<string>[]> {
  const messages: StreamRecord<string>[] = []
  const options = {
    group: 'g',
    orderBy: 'partition',
    retry: { attempts: 1 },
    onError: () => {},
  } as const
  const consumer = await scene.client.consume(jobs, options, (message) => {
    messages.push(message)
    if (fails) throw new Error('failed')
  })
  await scene.until(async () => (await scene.group()).lag === 0)
  await scene.sleep(2000)
  await consumer.close()
  return messages
}
