// Serves the requests with which a Kafka producer starts, extends and ends its transactions. The rules are in
// partition/kafka/transaction-directory.ts. produce.ts handles the records. This is the first version of Kafka's
// transaction protocol, in which a client adds each partition explicitly and keeps its epoch between transactions.

import { QuorateError } from '@quorate/protocol'
import {
  type KafkaPartitions,
  type KafkaProducer,
  validKafkaGroupName,
} from '@quorate/protocol/private'
import { groupErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import { limits } from '../../limits/limits.ts'
import type { CoordinatorService } from '../../partition/kafka/coordinator-service.ts'
import type { ProducerOnConnection } from '../../partition/kafka/transaction-directory.ts'
import { deadlineIn, type Task, waitFor, within } from '../../scheduling/task.ts'
import type { Authorizing } from '../common/authorize.ts'
import type { Needs } from '../common/context.ts'
import { synchronize } from '../common/metadata.ts'
import { newProducerId } from '../records/write.ts'
import { askCoordinator, localCoordinator, whileCoordinating } from './coordinator.ts'
import { commitOffsets, resolve, withEach } from './group-offsets.ts'
import { attempt, type KafkaCall, oneOperation, ready } from './operations.ts'
import type { KafkaAdapters, SessionExchange } from './session.ts'
import { findKafkaTopic } from './topic-names.ts'

type Context = Authorizing & Needs<'host' | 'kafka' | 'metadataLog' | 'peers'>

const { NONE, INVALID_PRODUCER_EPOCH, PRODUCER_FENCED } = kafkaErrors

/** Translates the error of an operation that names a transactional id and no group. */
export function transactionErrorOf(error: QuorateError): number {
  if (error.code === 'QUORATE_PERMISSION') return kafkaErrors.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
  if (error.code === 'QUORATE_INVALID_ARGUMENT') return kafkaErrors.INVALID_REQUEST
  return groupErrorOf(error)
}

/** Replaces INVALID_PRODUCER_EPOCH with PRODUCER_FENCED if the request's version is `since` or later. */
function inVersion({ version }: SessionExchange, since: number, errorCode: number): number {
  return errorCode === INVALID_PRODUCER_EPOCH && version >= since ? PRODUCER_FENCED : errorCode
}

/**
 * Returns an error code unless the client may use the transactional id. This check runs first, because Kafka has
 * different errors for a missing right on the id and on a group or topic.
 */
function* checkId(exchange: SessionExchange, transactionalId: string): Task<number> {
  const body = { transactionalId }
  const outcome = yield* attempt(exchange, 'kafka-check-transactional-id', { body }, () =>
    ready(NONE),
  )
  return 'value' in outcome ? outcome.value : transactionErrorOf(outcome.error)
}

function senderOf<Body extends KafkaProducer>({
  body,
  caller,
}: KafkaCall<Body>): Body & ProducerOnConnection {
  return { ...body, connection: caller.connection }
}

/** Waits until the records of these commits are readable. Returns false if that takes too long or the coordinator moves. */
function* awaitReleases(
  { releases }: CoordinatorService,
  ids: readonly string[] = [],
): Task<boolean> {
  const deadline = yield* deadlineIn(limits.kafkaReleaseWaitMs)
  for (const id of ids.filter((each) => releases.isReleasing(each))) {
    let stopWaiting = (): void => {}
    const released = waitFor((resume) => {
      stopWaiting = releases.whenReleased(id, resume)
    })
    yield* within(deadline.leftMs(), released)
    stopWaiting()
    if (releases.isReleasing(id)) return false
  }
  return true
}

/** The coordinator takes `spareProducerId`, which is unused, if the transactional id needs a new producer id. */
function* handleInit(
  context: Context,
  request: KafkaCall<KafkaRequest<'InitProducerId'> & KafkaProducer>,
  spareProducerId: number,
): Task<KafkaResponse<'InitProducerId'>> {
  const { transactionalId, transactionTimeoutMs } = request.body
  if (!validKafkaGroupName(transactionalId))
    throw new QuorateError(
      'QUORATE_INVALID_ARGUMENT',
      'a transactional id must have 1 to 255 bytes',
    )
  const coordinator = localCoordinator(context)
  const { errorCode, producerId, producerEpoch, releasing } = yield* askCoordinator(
    context,
    (_groups, transactions) =>
      transactions.init(senderOf(request), transactionTimeoutMs, spareProducerId),
  )
  // As in Kafka, answer only when everything that earlier producers with this id have committed is readable.
  if (!(yield* awaitReleases(coordinator, releasing)))
    throw new QuorateError('QUORATE_OVERLOADED', 'an earlier commit is not readable yet')
  return { errorCode: inVersion(request.exchange, 4, errorCode), producerId, producerEpoch }
}

function partitionsOf({ topics }: KafkaRequest<'AddPartitionsToTxn'>): KafkaPartitions {
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map((partitionIndex) => ({ partitionIndex })),
  }))
}

/** Adds all of the partitions or none. */
function* handleAddPartitions(
  context: Context,
  request: KafkaCall<KafkaRequest<'AddPartitionsToTxn'>>,
): Task<KafkaResponse<'AddPartitionsToTxn'>> {
  const asked = partitionsOf(request.body)
  const isKnown = asked.every(({ name, partitions }) => {
    const topic = findKafkaTopic(context, { name })
    return partitions.every(({ partitionIndex }) => topic?.partitions[partitionIndex] !== undefined)
  })
  if (!isKnown) yield* whileCoordinating(context, synchronize(context))
  const topics = yield* resolve(context, request, 'produce', asked)
  const partitions = topics.flatMap((topic) => topic.partitions)
  const errorCode = partitions.some((each) => each.errorCode !== NONE)
    ? kafkaErrors.OPERATION_NOT_ATTEMPTED
    : yield* askCoordinator(context, (_groups, transactions) =>
        transactions.add(senderOf(request), partitions),
      )
  for (const each of partitions)
    if (each.errorCode === NONE) each.errorCode = inVersion(request.exchange, 2, errorCode)
  return { results: topics }
}

function* handleEnd(
  context: Context,
  request: KafkaCall<KafkaRequest<'EndTxn'>>,
): Task<KafkaResponse<'EndTxn'>> {
  const coordinator = localCoordinator(context)
  const { errorCode, releasing } = yield* askCoordinator(context, (_groups, transactions) =>
    transactions.end(senderOf(request), request.body.committed),
  )
  // The commit is durable, so it has succeeded even if a participant is slow to release its records.
  yield* awaitReleases(coordinator, releasing)
  return { errorCode: inVersion(request.exchange, 2, errorCode) }
}

export const transactionAdapters = {
  /** A producer without a transactional id always gets a new producer id, even if it only asks to bump its epoch. */
  *InitProducerId(exchange, request) {
    const { transactionalId } = request
    const refusal = transactionalId ? yield* checkId(exchange, transactionalId) : NONE
    if (refusal !== NONE) return { errorCode: refusal, producerEpoch: -1 }
    const fresh = yield* attempt(exchange, 'producer', { body: undefined }, newProducerId)
    if ('error' in fresh) {
      const isDenied = fresh.error.code === 'QUORATE_PERMISSION'
      // A transactional producer must look up its coordinator again. This node may be cut off from the metadata log, and
      // may have handed the coordinator over for that reason, so retrying here might never succeed.
      const retry = transactionalId ? 'NOT_COORDINATOR' : 'COORDINATOR_LOAD_IN_PROGRESS'
      const error = isDenied ? 'CLUSTER_AUTHORIZATION_FAILED' : retry
      return { errorCode: kafkaErrors[error], producerEpoch: -1 }
    }
    const producerId = fresh.value
    if (!transactionalId) return { errorCode: NONE, producerId, producerEpoch: 0 }
    const body = { ...request, transactionalId }
    const outcome = yield* attempt(exchange, 'kafka-init-transactions', { body }, (context, call) =>
      handleInit(context, call, producerId),
    )
    return 'value' in outcome
      ? outcome.value
      : { errorCode: transactionErrorOf(outcome.error), producerEpoch: -1 }
  },

  AddPartitionsToTxn: oneOperation({
    verb: 'kafka-add-partitions',
    serve: handleAddPartitions,
    failed: (error, request) => ({
      results: withEach(partitionsOf(request), { errorCode: transactionErrorOf(error) }),
    }),
  }),

  *AddOffsetsToTxn(exchange, body) {
    const refusal = yield* checkId(exchange, body.transactionalId)
    if (refusal !== NONE) return { errorCode: refusal }
    const asked = { group: body.groupId, body }
    const outcome = yield* attempt(exchange, 'kafka-add-offsets', asked, (context, request) =>
      askCoordinator(context, (_groups, transactions) => transactions.add(senderOf(request), [])),
    )
    if ('error' in outcome) return { errorCode: groupErrorOf(outcome.error) }
    return { errorCode: inVersion(exchange, 2, outcome.value) }
  },

  *TxnOffsetCommit(exchange, body) {
    const errorCode = yield* checkId(exchange, body.transactionalId)
    if (errorCode !== NONE) return { topics: withEach(body.topics, { errorCode }) }
    const group = body.groupId
    const outcome = yield* attempt(
      exchange,
      'kafka-hold-offsets',
      { group, body },
      (context, request) =>
        commitOffsets(context, request, {
          admit: (groups) => groups.admitPending(group, body, []),
          store: (offsets, _groups, transactions) =>
            transactions.addOffsets(senderOf(request), group, offsets),
        }),
    )
    if ('value' in outcome) return outcome.value
    return { topics: withEach(body.topics, { errorCode: groupErrorOf(outcome.error) }) }
  },

  EndTxn: oneOperation({
    verb: 'kafka-end-transaction',
    serve: handleEnd,
    failed: (error) => ({ errorCode: transactionErrorOf(error) }),
  }),
} satisfies Partial<KafkaAdapters>
