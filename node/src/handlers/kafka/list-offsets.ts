// `kafka-list-offsets` finds the start or the end of partitions, or the first record with a given timestamp or a later
// one. Every answer is linearizable and exact. partition/reading/timestamp-search.ts does the search.

import type { ErrorCode } from '@quorate/protocol'
import type { KafkaFoundOffset, KafkaOffsetQuery } from '@quorate/protocol/private'
import { kafkaErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import type { ApiRequest } from '../../api/request.ts'
import { all, type Task } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import {
  confirmedEnd,
  confirmedPosition,
  type LocalPartition,
  locate,
  type PartitionsContext,
} from './partitions.ts'
import { passBarrier } from './transaction-barrier.ts'

type Context = PartitionsContext & Needs<'held'>
type Request = ApiRequest<'kafka-list-offsets'>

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

function* handleListOffsets(context: Context, request: Request): ReplyTask<'kafka-list-offsets'> {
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

export const kafkaListOffsetsModule = handlerModule({ 'kafka-list-offsets': handleListOffsets })
