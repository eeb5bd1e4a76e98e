// Describes the cluster of the soak test at size: its topics, the readers of each topic, and the kinds of calls. The load
// and the checks both follow these tables.
import type { CreateTopicOptions } from '@quorate/client'

export const mebibyte = 1024 * 1024
export const minuteMs = 60_000
export const nodeIds: readonly string[] = ['n1', 'n2', 'n3']
export const nodeLimitBytes = 1024 * mebibyte

/** The settings that stay the same when a test continues after an interruption. */
export interface SoakShape {
  /** How long the load and the faults last in all parts together. */
  readonly minutes: number
  /** The size of the data and the number of partitions, as a share of 5 GiB and 2,000. */
  readonly percent: number
  readonly seed: number
}

export const storedBytesOf = ({ percent }: SoakShape): number =>
  (5 * nodeLimitBytes * percent) / 100
export const partitionsOf = ({ percent }: SoakShape): number => 20 * percent

/** A test of six hours restores a point every hour, and replaces a disk every 90 minutes. */
export const restoresPerTest = 6
export const replacementMinutesOf = ({ minutes }: SoakShape): number => Math.max(3, minutes / 4)

export const bulkRecordBytes = 32 * 1024
/** The quota of the user that floods the topic `bulk`. It replaces 5 GiB in about three hours. */
export const bulkBytesPerSecondAndNode = 160 * 1024
export const tableKeys = 2_000
/** The retention of the topics that are limited by age. */
export const retentionMs = 20 * minuteMs

export interface SoakTopic {
  readonly name: string
  /** The readers that must receive every record of the topic. The topics without any are read only by audits. */
  readonly readers: readonly string[]
  readonly options: CreateTopicOptions & {
    readonly partitions: number
    readonly retention?: number | 'unlimited'
    readonly segmentTime?: number
    readonly retentionBytes?: number
    readonly segmentBytes?: number
  }
}

export function topicsOf(shape: SoakShape): SoakTopic[] {
  // A Kafka group does not hold retention back. Its topics are limited by size, so that a long interruption deletes nothing.
  const bySize = (partitions: number, retentionBytes: number) =>
    ({
      partitions,
      retention: 'unlimited',
      retentionBytes,
      segmentBytes: retentionBytes / 8,
    }) as const
  const byAge = { retention: retentionMs, segmentTime: 5 * minuteMs }
  const bulkPartitions = 2 * shape.percent
  const tenants = Array.from({ length: 18 }, (_unused, number) => ({
    name: `tenant.${number}`,
    readers: ['tenants'],
    options: { partitions: shape.percent, ...byAge },
  }))
  return [
    {
      name: 'orders',
      readers: ['handler', 'results', 'python', 'kafka-classic', 'kafka-consumer'],
      options: { ...bySize(12, 4 * mebibyte), idempotencyWindow: '15m' },
    },
    // The group `handler` copies each order to this topic, and the group `results` reads it here.
    { name: 'results', readers: [], options: { partitions: 12, ...byAge } },
    {
      name: 'table',
      readers: [],
      options: { partitions: 6, cleanupPolicy: 'compact', deleteRetention: '5m' },
    },
    {
      name: 'large',
      readers: ['large', 'kafka-classic'],
      options: { ...bySize(3, 64 * mebibyte), maxMessageBytes: 10 * mebibyte },
    },
    {
      name: 'bulk',
      readers: [],
      options: bySize(bulkPartitions, 8 * Math.ceil(storedBytesOf(shape) / bulkPartitions / 8)),
    },
    ...tenants,
  ]
}

/** The kinds of calls. Each of a kind's `lanes` makes one call at a time, and pauses between its calls. */
export const callKinds = {
  'tenant sends': { lanes: 3, pauseMs: 100 },
  sends: { lanes: 1, pauseMs: 200 },
  'sends that are repeated with an idempotency key': { lanes: 1, pauseMs: 300 },
  timers: { lanes: 1, pauseMs: 500 },
  'cancelled timers': { lanes: 1, pauseMs: 1_000 },
  transactions: { lanes: 1, pauseMs: 1_000 },
  'committed half messages': { lanes: 1, pauseMs: 2_000 },
  'half messages that are rolled back': { lanes: 1, pauseMs: 2_000 },
  'writes to the compacted topic': { lanes: 1, pauseMs: 100 },
  'large records': { lanes: 1, pauseMs: 30_000 },
  'sends beyond a quota': { lanes: 12, pauseMs: 0 },
  'sends with an expired token': { lanes: 1, pauseMs: 60_000 },
  'Python sends': { lanes: 1, pauseMs: 500 },
  'Python batches': { lanes: 1, pauseMs: 3_000 },
  'Kafka sends': { lanes: 1, pauseMs: 2_000 },
  'large Kafka records': { lanes: 1, pauseMs: 60_000 },
  'committed Kafka transactions': { lanes: 1, pauseMs: 2_000 },
  'aborted Kafka transactions': { lanes: 1, pauseMs: 4_000 },
} as const
export type SoakCallKind = keyof typeof callKinds
