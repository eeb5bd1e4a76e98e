// Serves ListOffsets and OffsetForLeaderEpoch. They find the start or the end of partitions, or the first record with a
// given timestamp or a later one. Every answer is linearizable and exact. partition/reading/timestamp-search.ts searches.

import type { ErrorCode } from '@quorate/protocol'
import { kafkaErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import { all, type Task } from '../../scheduling/task.ts'
import { attempt, type KafkaCall } from './operations.ts'
import {
  confirmedEnd,
  confirmedPosition,
  inOrder,
  type KafkaPartition,
  type LocalPartition,
  locate,
  type PartitionsContext,
} from './partitions.ts'
import type { KafkaAdapters } from './session.ts'
import {
  type BarrierContext,
  barrierWaitMsMax,
  hasBarrier,
  passBarrier,
} from './transaction-barrier.ts'

type Context = PartitionsContext & BarrierContext
type Request = KafkaCall<{
  readonly queries: readonly KafkaOffsetQuery[]
  /** If this is set, the latest offset of a compacted topic waits at most this long for committing transactions. */
  readonly barrierWaitMs?: number | undefined
}>

interface KafkaOffsetQuery extends KafkaPartition {
  /**
   * The position to find: a timestamp, or one of the negative values of ListOffsets. `next` asks for the offset that the
   * next record will get. That differs from the latest offset only while the log ends with the gap in the offsets that a
   * restore leaves.
   */
  readonly at: number | 'next'
}

interface KafkaFoundOffset {
  readonly errorCode: number
  readonly offset: number
  readonly timestamp?: number
}

/** The special values of a query. */
const [latest, earliest, highestTimestamp] = [-1, -2, -3]
/** The values that concern tiered storage. They are answered as by a Kafka broker without it, whose whole log is local. */
const [earliestLocal, latestTiered, earliestPendingUpload] = [-4, -5, -6]
/** The number of partitions that a request searches concurrently. Each search holds the entries of one read. */
const searchesAtOnce = 16

const found = (offset: number, timestamp = -1): KafkaFoundOffset => ({
  errorCode: kafkaErrors.NONE,
  offset,
  timestamp,
})
const failed = (errorCode: number): KafkaFoundOffset => ({ errorCode, offset: -1 })

function* handleListOffsets(context: Context, request: Request): Task<KafkaFoundOffset[]> {
  const { queries, barrierWaitMs } = request.body
  const partitions = yield* context.shares.paced(
    request.caller,
    locate(context, request, 'describe', queries),
  )
  const results: KafkaFoundOffset[] = []
  const [searches, others]: [Task[], Task[]] = [[], []]
  const barred: { readonly index: number; readonly local: LocalPartition }[] = []
  function* answer(index: number, errorCode: number = kafkaErrors.NONE): Task {
    const local = errorCode === kafkaErrors.NONE ? partitions[index]! : errorCode
    results[index] = yield* positionOf(local, queries[index]!)
  }
  function* answerSearches(): Task {
    for (let at = 0; at < searches.length; at += searchesAtOnce)
      yield* all(searches.slice(at, at + searchesAtOnce))
  }
  function* answerBarred(timeoutMs: number): Task {
    const locals = barred.map(({ local }) => local)
    const waitMs = Math.min(timeoutMs, barrierWaitMsMax(context))
    const errorCodes = yield* passBarrier(context, request.caller, locals, waitMs)
    yield* all(barred.map(({ index }, at) => answer(index, errorCodes[at])))
  }
  for (const [index, { at }] of queries.entries()) {
    const local = partitions[index]!
    const mayWait = barrierWaitMs !== undefined && at === latest && typeof local !== 'number'
    if (mayWait && hasBarrier(local)) barred.push({ index, local })
    else (isSearch(at) ? searches : others).push(answer(index))
  }
  if (barrierWaitMs !== undefined && barred.length > 0) others.push(answerBarred(barrierWaitMs))
  yield* all([...others, answerSearches()])
  return results
}

function isSearch(at: KafkaOffsetQuery['at']): boolean {
  return at !== 'next' && (at >= 0 || at === highestTimestamp)
}

function* positionOf(
  local: LocalPartition | number,
  { at }: KafkaOffsetQuery,
): Task<KafkaFoundOffset> {
  if (typeof local === 'number') return failed(local)
  if (at === 'next') {
    const end = yield* confirmedEnd(local)
    return end === undefined ? failed(kafkaErrors.NOT_LEADER_OR_FOLLOWER) : found(end)
  }
  if (at < earliestPendingUpload) return failed(kafkaErrors.UNSUPPORTED_VERSION)
  if (isSearch(at)) return yield* search(local, at)
  const isStart = at === earliest || at === earliestLocal
  const answer = yield* confirmedPosition(local, isStart ? 'earliest' : 'latest')
  if ('error' in answer) return failed(kafkaErrorOf({ code: answer.error }))
  return found(at === latestTiered || at === earliestPendingUpload ? -1 : answer.offset)
}

/** Searches by timestamp. The offset is -1 if no record matches. */
function* search(local: LocalPartition, at: number): Task<KafkaFoundOffset> {
  const wanted = at === highestTimestamp ? 'highest' : { timeMs: at, byTimestamp: true }
  const answer = yield* confirmedPosition(local, wanted)
  if ('error' in answer) return failed(searchErrorOf(answer.error))
  return answer.timestampMs === undefined ? found(-1) : found(answer.offset, answer.timestampMs)
}

function searchErrorOf(code: ErrorCode): number {
  // The search has not finished indexing old records. Every Kafka client retries ListOffsets after this error.
  if (code === 'QUORATE_OVERLOADED') return kafkaErrors.LEADER_NOT_AVAILABLE
  return kafkaErrorOf({ code })
}

export const listOffsetsAdapters = {
  *ListOffsets(exchange, request) {
    const queries = request.topics.flatMap((topic) =>
      topic.partitions.map(({ partitionIndex, timestamp }) => ({
        topic,
        partition: partitionIndex,
        at: timestamp,
      })),
    )
    const timeoutMs = request.timeoutMs > 0 ? request.timeoutMs : Number.POSITIVE_INFINITY
    const body = { queries, barrierWaitMs: request.isolationLevel === 0 ? timeoutMs : undefined }
    const outcome = yield* attempt(exchange, 'kafka-list-offsets', { body }, handleListOffsets)
    const next = inOrder(outcome, { offset: -1 })
    const topics = request.topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...next() })),
    }))
    return { topics }
  },

  /**
   * Consumers send this request when a partition's leader changes, to learn whether records that they have read were
   * truncated. That never happens in quorate, so they are told that their epoch has no end. A consumer that is beyond
   * the end of the log has its position from elsewhere, such as a deleted topic with the same name. If it were told the
   * end, it would continue there and skip all records. Instead its next fetch is out of range, and `auto.offset.reset`
   * applies. Tools send no `currentLeaderEpoch`, and get the end of the log, whichever epoch they request.
   */
  *OffsetForLeaderEpoch(exchange, request) {
    const queries = request.topics.flatMap(({ topic: name, partitions }) => {
      const topic = { name }
      return partitions.map(({ partition }) => ({ topic, partition, at: 'next' as const }))
    })
    const body = { queries }
    const outcome = yield* attempt(exchange, 'kafka-list-offsets', { body }, handleListOffsets)
    const next = inOrder(outcome, { offset: -1 })
    const topics = request.topics.map(({ topic, partitions }) => ({
      topic,
      partitions: partitions.map(({ partition, currentLeaderEpoch, leaderEpoch }) => {
        const { errorCode, offset } = next()
        const isUnbounded = offset >= 0 && currentLeaderEpoch >= 0
        return {
          errorCode,
          partition,
          leaderEpoch: offset < 0 ? -1 : leaderEpoch,
          endOffset: isUnbounded ? Number.MAX_SAFE_INTEGER : offset,
        }
      }),
    }))
    return { topics }
  },
} satisfies Partial<KafkaAdapters>
