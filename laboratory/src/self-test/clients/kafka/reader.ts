// A simulated Kafka consumer that reads partitions by position. At OFFSET_OUT_OF_RANGE it resets to the earliest offset,
// as standard clients do. That silently repeats or skips records, so it is a violation unless retention was the cause.

import { all, sleep, type Task } from '@quorate/node/scheduling/task'
import { type Chunks, decodeBatch, splitBatches } from '@quorate/protocol'
import type { PolledRecord } from '../../../simulator/history/event.ts'
import { topicName } from '../../../simulator/plan/plan.ts'
import { backoffMs, type SimulatedKafkaClient } from './client.ts'
import type { BrokerConnection } from './connection.ts'

export interface FetchPosition {
  /** The next offset to read, or -1 if there is none yet. */
  offset: number
  /** True if a leader has refused `offset`, and the reader has yet to look up the earliest one. */
  isOutOfRange?: boolean
  /** The high watermark in the latest response. */
  highWatermark?: number
}

const timestamps = { earliest: -2, latest: -1 }
const decoder = new TextDecoder()

/** Fetches forever. The caller may add, replace and delete positions at any time. */
export function* readPartitions(
  client: SimulatedKafkaClient,
  positions: ReadonlyMap<number, FetchPosition>,
): Task {
  for (;;) {
    const leaders = positions.size === 0 ? [] : [...(yield* client.leaders())]
    const fetches = leaders.map(([address, led]) => {
      const wanted = [...positions].filter(([partition]) => led.includes(partition))
      return fetchFrom(client, address, new Map(wanted))
    })
    yield* all([...fetches, sleep(Math.min(backoffMs, client.stage.plan.fetchWaitMs))])
  }
}

function* fetchFrom(
  client: SimulatedKafkaClient,
  address: string,
  positions: ReadonlyMap<number, FetchPosition>,
): Task {
  if (positions.size === 0) return
  const connection = yield* client.connect(address)
  for (const [partition, position] of positions) {
    const { offset, isOutOfRange } = position
    if (offset >= 0 && !isOutOfRange) continue
    const earliest = yield* listOffset(client, connection, partition, 'earliest')
    if (earliest === undefined) return
    if (earliest <= offset)
      client.report(
        `must reset its position ${partition}@${offset}, although retention has not deleted it`,
      )
    position.offset = earliest
    position.isOutOfRange = false
  }
  const { plan, recorder } = client.stage
  const partitionMaxBytes = client.draw('bytes', 4) === 0 ? 1 : 1024 * 1024
  const partitions = [...positions].map(([partition, { offset }]) => {
    return { partition, fetchOffset: offset, partitionMaxBytes }
  })
  const topics = [{ topic: topicName, topicId: client.topicId, partitions }]
  const isolationLevel = client.draw('isolation', 2)
  const minBytes = plan.fetchMinBytes ?? 1
  const body = { maxWaitMs: plan.fetchWaitMs, minBytes, isolationLevel, topics }
  const response = yield* client.request(connection, 'Fetch', body, plan.fetchWaitMs)
  const results = response?.responses[0]?.partitions
  const bytes = results?.reduce((sum, { records }) => sum + (records?.byteLength ?? 0), 0) ?? 0
  if (minBytes > 1 && bytes > 0)
    client.stage.count(`fetches ${bytes < minBytes ? 'below' : 'that reach'} their minimum`)
  for (const [partition, position] of positions) {
    const result = results?.find(({ partitionIndex }) => partitionIndex === partition)
    const code = result?.errorCode
    const status = client.leaderStatus('Fetch', code, 'OFFSET_OUT_OF_RANGE', 'UNKNOWN_TOPIC_ID')
    position.isOutOfRange = status === 'OFFSET_OUT_OF_RANGE'
    if (status !== 'NONE' || result === undefined) continue
    position.highWatermark = result.highWatermark
    const records = recordsIn(result.records, partition).filter(
      ({ offset }) => offset >= position.offset,
    )
    if (records.length === 0) continue
    recorder.fetched(client.name, position.offset, records)
    position.offset = records.at(-1)!.offset + 1
  }
}

function recordsIn(batches: Chunks | null, partition: number): PolledRecord[] {
  const records = batches ? splitBatches(batches).flatMap(({ bytes }) => decodeBatch(bytes)) : []
  return records.map(({ offset, key, value }) => ({
    ...{ topic: topicName, partition, offset, value: decoder.decode(value ?? undefined) },
    ...(key !== null && { key: decoder.decode(key) }),
  }))
}

/** Returns a partition's earliest or latest offset, or undefined if the request should be repeated. */
export function* listOffset(
  client: SimulatedKafkaClient,
  connection: BrokerConnection,
  partitionIndex: number,
  which: keyof typeof timestamps,
): Task<number | undefined> {
  const { recorder } = client.stage
  const record = which === 'latest' ? recorder.askingEnd?.(client.name, partitionIndex) : undefined
  const partitions = [{ partitionIndex, timestamp: timestamps[which] }]
  const body = { replicaId: -1, topics: [{ name: topicName, partitions }] }
  const response = yield* client.request(connection, 'ListOffsets', body)
  const result = response?.topics[0]?.partitions[0]
  const status = client.leaderStatus('ListOffsets', result?.errorCode, 'REQUEST_TIMED_OUT')
  if (status !== 'NONE' || result === undefined) return undefined
  record?.(result.offset)
  return result.offset
}
