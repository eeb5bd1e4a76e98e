// The adapters of the Kafka APIs that write and read records. Kafka's messages list partitions by topic, and the
// operations take one flat list, so each adapter flattens its request and then puts the results back in the same order.

import { emptyChunks } from '@quorate/protocol'
import type { KafkaWrite, KafkaWritten } from '@quorate/protocol/private'
import { kafkaErrorOf, kafkaErrors } from '../../../api/kafka-errors.ts'
import type { CallResult } from '../../../api/request.ts'
import type { Task } from '../../../scheduling/task.ts'
import { attempt, type KafkaAdapters, type KafkaExchange } from '../exchange.ts'
import type { KafkaRequest } from '../wire/messages.ts'

/**
 * Returns a function that gives the result of the next partition. If the whole operation has failed, every partition
 * gets that error. A missing quorum is reported as NOT_LEADER_OR_FOLLOWER, so that the client refreshes its metadata.
 */
function inOrder<Result extends { readonly errorCode: number }>(
  outcome: CallResult<readonly Result[]>,
  failure: Omit<Result, 'errorCode'>,
): () => Result {
  let index = 0
  if ('value' in outcome) return () => outcome.value[index++]!
  const errorCode = kafkaErrorOf(outcome.error, { QUORATE_NO_QUORUM: 'NOT_LEADER_OR_FOLLOWER' })
  return () => ({ ...failure, errorCode }) as Result
}

function* produce(
  exchange: KafkaExchange,
  { acks, transactionalId }: KafkaRequest<'Produce'>,
  writes: readonly KafkaWrite[],
): Task<() => KafkaWritten> {
  const failure = { baseOffset: -1 }
  if (Math.abs(acks) > 1)
    return () => ({ ...failure, errorCode: kafkaErrors.INVALID_REQUIRED_ACKS })
  if (!transactionalId)
    return inOrder(yield* attempt(exchange, 'kafka-produce', { body: writes }), failure)
  const outcome = yield* attempt(exchange, 'kafka-hold-batches', {
    body: { transactionalId, writes },
  })
  if ('error' in outcome && outcome.error.code === 'QUORATE_PERMISSION')
    return () => ({ ...failure, errorCode: kafkaErrors.TRANSACTIONAL_ID_AUTHORIZATION_FAILED })
  return inOrder(outcome, failure)
}

export const recordAdapters = {
  /**
   * Appends batches. They are stored on a quorum whatever `acks` says. For `acks=0`, requests.ts drops the response.
   */
  *Produce(exchange, request) {
    const body = request.topicData.flatMap((topic) =>
      topic.partitionData.map(({ index, records }) => ({
        topic,
        partition: index,
        batch: records ?? emptyChunks,
      })),
    )
    const next = yield* produce(exchange, request, body)
    const responses = request.topicData.map(({ name, partitionData }) => ({
      name,
      partitionResponses: partitionData.map(({ index }) => ({ index, ...next() })),
    }))
    return { responses }
  },

  /**
   * Reads batches. The node creates no fetch sessions, so every request lists all its partitions. Both isolation levels
   * return the same records, because the records of a transaction get their offsets only when it commits.
   */
  *Fetch(exchange, request) {
    if (request.sessionId !== 0 && request.sessionEpoch > 0)
      return { errorCode: kafkaErrors.FETCH_SESSION_ID_NOT_FOUND, responses: [] }
    const partitions = request.topics.flatMap((asked) => {
      const topic = exchange.version >= 13 ? { uuid: asked.topicId } : { name: asked.topic }
      return asked.partitions.map(({ partition, fetchOffset, partitionMaxBytes }) => ({
        topic,
        partition,
        offset: fetchOffset,
        maxBytes: partitionMaxBytes,
      }))
    })
    const waitMs = request.minBytes > 0 ? request.maxWaitMs : 0
    const { allocate } = exchange.fetchBuffers
    const maxBytes = Math.min(request.maxBytes, exchange.fetchBytesMax ?? request.maxBytes)
    const body = { clientId: exchange.clientId, partitions, maxBytes, waitMs, allocate }
    const outcome = yield* attempt(exchange, 'kafka-fetch', { body })
    const next = inOrder(outcome, { highWatermark: -1, logStartOffset: -1, records: emptyChunks })
    const abortedTransactions = request.isolationLevel === 0 ? null : []
    const responses = request.topics.map(({ topic, topicId, partitions: asked }) => ({
      topic,
      topicId,
      partitions: asked.map(({ partition }) => {
        const result = next()
        return {
          partitionIndex: partition,
          lastStableOffset: result.highWatermark,
          abortedTransactions,
          ...result,
        }
      }),
    }))
    return { responses }
  },

  *ListOffsets(exchange, request) {
    const body = request.topics.flatMap((topic) =>
      topic.partitions.map(({ partitionIndex, timestamp }) => ({
        topic,
        partition: partitionIndex,
        at: timestamp,
        awaitsTransactions: request.isolationLevel === 0,
      })),
    )
    const next = inOrder(yield* attempt(exchange, 'kafka-list-offsets', { body }), { offset: -1 })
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
    const next = inOrder(yield* attempt(exchange, 'kafka-list-offsets', { body }), { offset: -1 })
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
