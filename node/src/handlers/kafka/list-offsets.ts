// Serves ListOffsets and OffsetForLeaderEpoch. They find the start or the end of partitions, or the first record with a
// given timestamp or a later one. Every answer is linearizable and exact. partition/reading/timestamp-search.ts searches.

import type { ErrorCode } from '@quorate/protocol'
import { kafkaErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import { all, type Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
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
import { passBarrier } from './transaction-barrier.ts'

type Context = PartitionsContext & Needs<'held'>
type Request = KafkaCall<readonly KafkaOffsetQuery[]>

interface KafkaOffsetQuery extends KafkaPartition {
  /**
   * The position to find: a timestamp, -1 for the latest offset, -2 for the earliest or -3 for the record with the highest
   * timestamp, as in ListOffsets. `next` asks for the offset that the next record will get. That differs from the latest
   * offset only while the log ends with the gap in the offsets that a restore leaves.
   */
  readonly at: number | 'next'
  /** If true, the latest offset of a compacted topic is found only after the Kafka transactions held there have ended. */
  readonly awaitsTransactions?: boolean
}

interface KafkaFoundOffset {
  readonly errorCode: number
  readonly offset: number
  readonly timestamp?: number
}

/** The special values of a query. Later versions of ListOffsets have further ones. */
const [latest, earliest, highestTimestamp] = [-1, -2, -3]
/** The number of partitions that a request searches concurrently. Each search holds the entries of one read. */
const searchesAtOnce = 16

const found = (offset: number, timestamp = -1): KafkaFoundOffset => ({
  errorCode: kafkaErrors.NONE,
  offset,
  timestamp,
})
const failed = (errorCode: number): KafkaFoundOffset => ({ errorCode, offset: -1 })

function* handleListOffsets(context: Context, request: Request): Task<KafkaFoundOffset[]> {
  const partitions = yield* context.shares.paced(
    request.caller,
    locate(context, request, 'describe', request.body),
  )
  const results: KafkaFoundOffset[] = []
  const searches: Task[] = []
  const others: Task[] = []
  function* answer(query: KafkaOffsetQuery, index: number): Task {
    results[index] = yield* positionOf(context, request, partitions[index]!, query)
  }
  for (const [index, query] of request.body.entries())
    (isSearch(query.at) ? searches : others).push(answer(query, index))
  yield* all(others)
  for (let at = 0; at < searches.length; at += searchesAtOnce)
    yield* all(searches.slice(at, at + searchesAtOnce))
  return results
}

function isSearch(at: KafkaOffsetQuery['at']): boolean {
  return at !== 'next' && at !== latest && at !== earliest
}

function* positionOf(
  context: Context,
  { caller }: Request,
  local: LocalPartition | number,
  { at, awaitsTransactions }: KafkaOffsetQuery,
): Task<KafkaFoundOffset> {
  if (typeof local === 'number') return failed(local)
  if (at === 'next') {
    const end = yield* confirmedEnd(local)
    return end === undefined ? failed(kafkaErrors.NOT_LEADER_OR_FOLLOWER) : found(end)
  }
  if (at < highestTimestamp) return failed(kafkaErrors.UNSUPPORTED_VERSION)
  if (at === latest && awaitsTransactions) {
    const errorCode = yield* passBarrier(context, caller, local)
    if (errorCode !== kafkaErrors.NONE) return failed(errorCode)
  }
  if (isSearch(at)) return yield* search(local, at)
  const answer = yield* confirmedPosition(local, at === latest ? 'latest' : 'earliest')
  return 'error' in answer ? failed(kafkaErrorOf({ code: answer.error })) : found(answer.offset)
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
    const body = request.topics.flatMap((topic) =>
      topic.partitions.map(({ partitionIndex, timestamp }) => ({
        topic,
        partition: partitionIndex,
        at: timestamp,
        awaitsTransactions: request.isolationLevel === 0,
      })),
    )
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
    const body = request.topics.flatMap(({ topic: name, partitions }) => {
      const topic = { name }
      return partitions.map(({ partition }) => ({ topic, partition, at: 'next' as const }))
    })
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
