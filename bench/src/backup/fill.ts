// Fills a topic with the records that the backup benchmark copies.
import type { Client } from '@quorate/client'
import type { LocalCluster } from '@quorate/cluster-tests'
import { batchOf, WriteLoad } from '../write-load.ts'

export const storedTopic = 'stored'
export const partitions = 6

const batch = batchOf(128 * 1024)
const window = 16

/** Appends at least `bytes` of record batches to the topic, and returns how many bytes that took. */
export async function fill(
  cluster: LocalCluster,
  client: Client,
  bytes: number,
  topic: string = storedTopic,
): Promise<number> {
  const load = await WriteLoad.open(cluster, client, topic)
  try {
    const count = Math.ceil(bytes / batch.byteLength)
    return (await load.send(batch, window, count)).bytes
  } finally {
    load.close()
  }
}
