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
  /** The sends that have failed since the previous measurement. */
  readonly failed: number
  readonly p50Ms: number
  readonly p99Ms: number
  /** The CPU time of all nodes per second. */
  readonly nodeCores: number
}

export const recordBytes = 1024
const value = new Uint8Array(recordBytes).fill(0x78)
const inFlightMax = 2000
/** If a send is further behind its schedule than this, the rest of the delay counts as latency. */
const lateMsMax = 2
const loadTopic = topic('load', { codec: 'bytes' })

interface TurnOptions {
  /** Runs after the topic is created, and before the sends begin. */
  prepare?(): Promise<unknown>
  /** The time for which the producer sends before `work` starts. */
  readonly leadInMs?: number
  /** Receives the latency of each send. */
  acknowledgedAfter?(microseconds: number): void
  /** Runs after the sends have ended, and before the topic is deleted. */
  finish?(): Promise<unknown>
}

/** Measures the sends that are acknowledged while `work` runs. Only one measurement can run at a time. */
export type Measure = (work: () => Promise<unknown>) => Promise<Turn>

/** Sends to a new topic for as long as `work` takes. Only sends that are acknowledged in that time count. */
export function turn(
  target: TurnTarget,
  perSecond: number,
  work: () => Promise<unknown>,
  options: TurnOptions = {},
): Promise<Turn> {
  return whileSending(target, perSecond, (measure) => measure(work), options)
}

/** Sends to a new topic for as long as `use` takes, which may measure several periods. */
export async function whileSending<Result>(
  { cluster, client, partitions }: TurnTarget,
  perSecond: number,
  use: (measure: Measure) => Promise<Result>,
  { prepare, leadInMs = 0, acknowledgedAfter, finish }: TurnOptions,
): Promise<Result> {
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
      // The producer shares its core with the nodes, so a busy node also makes it late. That delay must count.
      const latestMs = beganMs + (1000 * sent) / perSecond + lateMsMax
      const nowMs = performance.now()
      const calledMs = Number.isFinite(perSecond) ? Math.min(nowMs, latestMs) : nowMs
      sent += 1
      producer.send(loadTopic, value).then(
        () => {
          acknowledged += 1
          const microseconds = Math.ceil((performance.now() - calledMs) * 1000)
          latencies.recordValue(microseconds)
          acknowledgedAfter?.(microseconds)
        },
        () => {
          failed += 1
        },
      )
    }
  }
  let reportedFailures = 0
  const measure: Measure = async (work) => {
    latencies.reset()
    const [startMs, before, failedBefore] = [performance.now(), acknowledged, reportedFailures]
    const usedTime = processorTime(cluster.nodes)
    await work()
    const seconds = (performance.now() - startMs) / 1000
    const { p50Ms, p99Ms } = percentiles(latencies)
    const nodeCores = usedTime().nodesSeconds / seconds
    const rate = (acknowledged - before) / seconds
    reportedFailures = failed
    return { seconds, perSecond: rate, failed: failed - failedBefore, p50Ms, p99Ms, nodeCores }
  }
  const timer = setInterval(sendDue, 1)
  let result: Result
  try {
    await sleep(leadInMs)
    result = await use(measure)
  } finally {
    clearInterval(timer)
  }
  await producer.close()
  await finish?.()
  await client.admin.deleteTopic(loadTopic.name)
  return result
}
