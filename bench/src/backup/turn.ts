// One turn of a backup benchmark: a producer sends records of 1 KiB to a new topic, while a backup runs or does not.
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, topic } from '@quorate/client'
import type { LocalCluster } from '@quorate/cluster-tests'
import { processorTime } from '../processor-time.ts'
import { newHistogram, percentiles } from '../statistics.ts'

export interface TurnTarget {
  readonly cluster: LocalCluster
  readonly client: Client
  readonly partitions: number
}

export interface Turn {
  readonly seconds: number
  readonly perSecond: number
  readonly failed: number
  readonly p50Ms: number
  readonly p99Ms: number
  /** The CPU time of all nodes per second. */
  readonly nodeCores: number
}

const value = new Uint8Array(1024).fill(0x78)
const inFlightMax = 2000
const loadTopic = topic('load', { codec: 'bytes' })

interface TurnOptions {
  /** Runs after the topic is created, and before the sends begin. */
  prepare?(): Promise<unknown>
  /** The time for which the producer sends before `work` starts. */
  readonly leadInMs?: number
  /** Runs after the sends have ended, and before the topic is deleted. */
  finish?(): Promise<unknown>
}

/** Sends to a new topic for as long as `work` takes. Only sends that are acknowledged in that time count. */
export async function turn(
  { cluster, client, partitions }: TurnTarget,
  perSecond: number,
  work: () => Promise<unknown>,
  { prepare, leadInMs = 0, finish }: TurnOptions = {},
): Promise<Turn> {
  await client.admin.createTopic(loadTopic.name, { partitions, replicas: 3 })
  const producer = client.producer()
  await Promise.all(
    Array.from({ length: partitions }, (_, partition) =>
      producer.send(loadTopic, value, { partition }),
    ),
  )
  await prepare?.()
  const latencies = newHistogram()
  const beganMs = performance.now()
  let [sent, acknowledged, failed] = [0, 0, 0]
  const sendDue = (): void => {
    const due = ((performance.now() - beganMs + 1) / 1000) * perSecond
    while (sent < due && sent - acknowledged - failed < inFlightMax) {
      const calledMs = performance.now()
      sent += 1
      producer.send(loadTopic, value).then(
        () => {
          acknowledged += 1
          latencies.recordValue(Math.ceil((performance.now() - calledMs) * 1000))
        },
        () => {
          failed += 1
        },
      )
    }
  }
  const timer = setInterval(sendDue, 1)
  await sleep(leadInMs)
  latencies.reset()
  const [startMs, before] = [performance.now(), acknowledged]
  const usedTime = processorTime(cluster.nodes)
  try {
    await work()
  } finally {
    clearInterval(timer)
  }
  const seconds = (performance.now() - startMs) / 1000
  const rate = (acknowledged - before) / seconds
  const { p50Ms, p99Ms } = percentiles(latencies)
  const nodeCores = usedTime().nodesSeconds / seconds
  await producer.close()
  await finish?.()
  await client.admin.deleteTopic(loadTopic.name)
  return { seconds, perSecond: rate, failed, p50Ms, p99Ms, nodeCores }
}
