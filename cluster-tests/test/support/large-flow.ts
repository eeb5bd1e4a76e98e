// The senders that the endurance test of large records shares with large-flow-main.ts.
import { setTimeout as sleep } from 'node:timers/promises'
import { Producer } from '@platformatic/kafka'
import { topic } from '@quorate/client'

export const scans = topic('scans', { codec: 'bytes' })

/** Returns a Kafka producer that sends the value to each partition of `scans` in turn. */
export function kafkaSender(brokers: string, value: Buffer, partitions: number) {
  const patience = { timeout: 120_000, requestTimeout: 120_000, retries: 100 }
  const bootstrapBrokers = brokers.split(',')
  const producer = new Producer({
    clientId: 'scanner',
    bootstrapBrokers,
    idempotent: true,
    ...patience,
  })
  let sent = 0
  return {
    send: (): Promise<unknown> =>
      producer.send({ messages: [{ topic: scans.name, value, partition: sent++ % partitions }] }),
    close: (): Promise<void> => producer.close(),
  }
}

/**
 * Starts a task at a fixed rate, without waiting for earlier runs. Returns the latencies in ascending order. Each is
 * measured from the time at which its run was scheduled to start.
 */
export async function atRate(
  perSecond: number,
  seconds: number,
  task: () => Promise<unknown>,
): Promise<number[]> {
  const startMs = performance.now()
  const latencies: Promise<number>[] = []
  for (let count = 0; count < perSecond * seconds; count += 1) {
    const dueMs = startMs + (1000 * count) / perSecond
    const waitMs = dueMs - performance.now()
    if (waitMs > 0) await sleep(waitMs)
    latencies.push(task().then(() => performance.now() - dueMs))
  }
  return (await Promise.all(latencies)).sort((one, other) => one - other)
}
