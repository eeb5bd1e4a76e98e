// A simulated cluster in which the group `g` has no member, and a backlog at the topic `jobs`.
import type { Client, StreamRecord, Topic } from '@quorate/client'
import { type Scene, sceneOf } from '../../consuming/support/scene.ts'

interface Shape {
  readonly nodes?: 1 | 3
  readonly partitions?: number
  /** Default: each record has its own. */
  readonly keys?: number
  readonly seed?: number
}

export async function backlogOf(count: number, shape: Shape = {}): Promise<Scene> {
  const { nodes = 1, partitions = 1, keys = Number.POSITIVE_INFINITY, seed = 1 } = shape
  const scene = await sceneOf(nodes, partitions, seed)
  await (await scene.member('first', {}, undefined, scene.client)).close()
  await scene.send(count, (number) => number % keys)
  return scene
}

export async function recordsOf<Value>(
  client: Client,
  topic: Topic<never, Value>,
): Promise<StreamRecord<Value>[]> {
  const found: StreamRecord<Value>[] = []
  for await (const record of client.stream(topic, { until: 'end' })) found.push(record)
  return found
}
