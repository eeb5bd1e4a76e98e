// The adapters of InitProducerId and of Kafka's transaction APIs. They serve the first version of Kafka's transaction
// protocol, in which a client adds each partition explicitly and keeps its epoch from one transaction to the next.

import type { QuorateError } from '@quorate/protocol'
import type { KafkaOutcome } from '@quorate/protocol/private'
import { kafkaErrors } from '../../../api/kafka-errors.ts'
import type { CallResult } from '../../../api/request.ts'
import type { Task } from '../../../scheduling/task.ts'
import { attempt, type KafkaAdapters, type KafkaExchange } from '../exchange.ts'
import { groupErrorOf, withEach } from './groups.ts'

const { NONE, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED } = kafkaErrors

/** Translates the error of an operation that names a transactional id and no group. */
function errorOf(error: QuorateError): number {
  if (error.code === 'QUORATE_PERMISSION') return kafkaErrors.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
  if (error.code === 'QUORATE_INVALID_ARGUMENT') return kafkaErrors.INVALID_REQUEST
  return groupErrorOf(error)
}

/** Replaces INVALID_PRODUCER_EPOCH with PRODUCER_FENCED if the request's version is `since` or later. */
function inVersion({ version }: KafkaExchange, since: number, errorCode: number): number {
  return errorCode === INVALID_PRODUCER_EPOCH && version >= since ? PRODUCER_FENCED : errorCode
}

/**
 * Returns an error code unless the client may use the transactional id. This check runs first, because Kafka has
 * different errors for a missing right on the id and on a group or topic.
 */
function* checkId(exchange: KafkaExchange, transactionalId: string): Task<number> {
  const body = { transactionalId }
  const outcome = yield* attempt(exchange, 'kafka-check-transactional-id', { body })
  return 'value' in outcome ? NONE : errorOf(outcome.error)
}

function codeOf(outcome: CallResult<KafkaOutcome>, translate: typeof errorOf): number {
  return 'value' in outcome ? outcome.value.errorCode : translate(outcome.error)
}

export const transactionAdapters = {
  /** A producer without a transactional id always gets a new producer id, even if it only asks to bump its epoch. */
  *InitProducerId(exchange, request) {
    const { transactionalId } = request
    const refusal = transactionalId ? yield* checkId(exchange, transactionalId) : NONE
    if (refusal !== NONE) return { errorCode: refusal, producerEpoch: -1 }
    const fresh = yield* attempt(exchange, 'producer', { body: undefined })
    if ('error' in fresh) {
      const isDenied = fresh.error.code === 'QUORATE_PERMISSION'
      const error = isDenied ? 'CLUSTER_AUTHORIZATION_FAILED' : 'COORDINATOR_LOAD_IN_PROGRESS'
      return { errorCode: kafkaErrors[error], producerEpoch: -1 }
    }
    const { producerId, epoch } = fresh.value
    if (!transactionalId) return { errorCode: NONE, producerId, producerEpoch: epoch }
    const body = { ...request, transactionalId, spareProducerId: producerId }
    const outcome = yield* attempt(exchange, 'kafka-init-transactions', { body })
    if ('error' in outcome) return { errorCode: errorOf(outcome.error), producerEpoch: -1 }
    return { ...outcome.value, errorCode: inVersion(exchange, 4, outcome.value.errorCode) }
  },

  *AddPartitionsToTxn(exchange, request) {
    const topics = request.topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map((partitionIndex) => ({ partitionIndex })),
    }))
    const body = { ...request, topics }
    const outcome = yield* attempt(exchange, 'kafka-add-partitions', { body })
    if ('error' in outcome)
      return { results: withEach(topics, { errorCode: errorOf(outcome.error) }) }
    const results = outcome.value.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex, errorCode }) => ({
        partitionIndex,
        errorCode: inVersion(exchange, 2, errorCode),
      })),
    }))
    return { results }
  },

  *AddOffsetsToTxn(exchange, body) {
    const refusal = yield* checkId(exchange, body.transactionalId)
    if (refusal !== NONE) return { errorCode: refusal }
    const outcome = yield* attempt(exchange, 'kafka-add-offsets', { group: body.groupId, body })
    return { errorCode: inVersion(exchange, 2, codeOf(outcome, groupErrorOf)) }
  },

  *TxnOffsetCommit(exchange, body) {
    const errorCode = yield* checkId(exchange, body.transactionalId)
    if (errorCode !== NONE) return { topics: withEach(body.topics, { errorCode }) }
    const outcome = yield* attempt(exchange, 'kafka-hold-offsets', { group: body.groupId, body })
    if ('value' in outcome) return { topics: outcome.value }
    return { topics: withEach(body.topics, { errorCode: groupErrorOf(outcome.error) }) }
  },

  *EndTxn(exchange, body) {
    const outcome = yield* attempt(exchange, 'kafka-end-transaction', { body })
    return { errorCode: inVersion(exchange, 2, codeOf(outcome, errorOf)) }
  },
} satisfies Partial<KafkaAdapters>
