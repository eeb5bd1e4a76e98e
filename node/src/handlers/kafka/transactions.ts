// Serves the requests with which a Kafka producer starts, extends and ends its transactions. The rules are in
// partition/kafka/transaction-directory.ts. produce.ts handles the records.

import { QuorateError } from '@quorate/protocol'
import { type KafkaProducer, validKafkaGroupName } from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import type { AnyRequest, ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { CoordinatorService } from '../../partition/kafka/coordinator-service.ts'
import type { ProducerOnConnection } from '../../partition/kafka/transaction-directory.ts'
import { deadlineIn, type Task, waitFor, within } from '../../scheduling/task.ts'
import type { Authorizing } from '../common/authorize.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { synchronize } from '../common/metadata.ts'
import { askCoordinator, localCoordinator, whileCoordinating } from './coordinator.ts'
import { commitOffsets, resolve } from './group-offsets.ts'
import { findKafkaTopic } from './topic-names.ts'
import { transactionLookupMethod } from './transaction-lookup.ts'

type Context = Authorizing & Needs<'host' | 'kafka' | 'metadataLog' | 'peers'>

const { NONE } = kafkaErrors

function senderOf<Body extends KafkaProducer>({
  body,
  caller,
}: Pick<AnyRequest, 'caller'> & { readonly body: Body }): Body & ProducerOnConnection {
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

function* handleInit(
  context: Context,
  request: ApiRequest<'kafka-init-transactions'>,
): ReplyTask<'kafka-init-transactions'> {
  const { transactionalId, transactionTimeoutMs, spareProducerId } = request.body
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
  return { errorCode, producerId, producerEpoch }
}

/** Adds all of the partitions or none. */
function* handleAddPartitions(
  context: Context,
  request: ApiRequest<'kafka-add-partitions'>,
): ReplyTask<'kafka-add-partitions'> {
  const isKnown = request.body.topics.every(({ name, partitions }) => {
    const topic = findKafkaTopic(context, { name })
    return partitions.every(({ partitionIndex }) => topic?.partitions[partitionIndex] !== undefined)
  })
  if (!isKnown) yield* whileCoordinating(context, synchronize(context))
  const topics = yield* resolve(context, request, 'produce', request.body.topics)
  const partitions = topics.flatMap((topic) => topic.partitions)
  const errorCode = partitions.some((each) => each.errorCode !== NONE)
    ? kafkaErrors.OPERATION_NOT_ATTEMPTED
    : yield* askCoordinator(context, (_groups, transactions) =>
        transactions.add(senderOf(request), partitions),
      )
  for (const each of partitions) if (each.errorCode === NONE) each.errorCode = errorCode
  return topics
}

function* handleEnd(
  context: Context,
  request: ApiRequest<'kafka-end-transaction'>,
): ReplyTask<'kafka-end-transaction'> {
  const coordinator = localCoordinator(context)
  const { errorCode, releasing } = yield* askCoordinator(context, (_groups, transactions) =>
    transactions.end(senderOf(request), request.body.committed),
  )
  // The commit is durable, so it has succeeded even if a participant is slow to release its records.
  yield* awaitReleases(coordinator, releasing)
  return { errorCode }
}

export const kafkaTransactionsModule = handlerModule(
  {
    'kafka-check-transactional-id': (_context, request) => void request.respond(undefined),
    'kafka-init-transactions': handleInit,
    'kafka-add-partitions': handleAddPartitions,
    *'kafka-add-offsets'(context, request) {
      const errorCode = yield* askCoordinator(context, (_groups, transactions) =>
        transactions.add(senderOf(request), []),
      )
      return { errorCode }
    },
    'kafka-hold-offsets': (context, request) =>
      commitOffsets(context, request, {
        admit: (groups) => groups.admitPending(request.group, request.body, []),
        store: (offsets, _groups, transactions) =>
          transactions.addOffsets(senderOf(request), request.group, offsets),
      }),
    'kafka-end-transaction': handleEnd,
  },
  [transactionLookupMethod],
)
