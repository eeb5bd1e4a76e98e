// Serves Produce, which validates and appends the record batches of a Kafka producer. It translates each partition's
// answer into an error code after which a Kafka client can safely retry or give up. The batches of a transactional
// producer are held by the partitions until the commit.

import {
  type BatchHeader,
  type Chunks,
  emptyChunks,
  QuorateError,
  readBatchHeader,
  type WriteResult,
} from '@quorate/protocol'
import {
  kafkaBatchLimit,
  maxLargeBatchBytes,
  validateKafkaBatch,
  withoutTransactionalFlag,
} from '@quorate/protocol/private'
import { kafkaErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import type { KafkaRequest } from '../../doors/kafka/wire/messages.ts'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import type { Resumption } from '../../partition/eviction/evictions.ts'
import { heldCopies } from '../../partition/intake/disk-caps.ts'
import type { WriteCommand } from '../../partition/interface/partition-message.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { runTask, Signal, type Task, waitFor } from '../../scheduling/task.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { writeRefusal } from '../common/topic-lookup.ts'
import { shownError } from '../common/visibility.ts'
import {
  batchesToValidate,
  type CheckContext,
  type Refusals,
  validateBatches,
} from './batch-validation.ts'
import { attempt, type KafkaCall } from './operations.ts'
import {
  confirmedPosition,
  inOrder,
  type LocalPartition,
  locate,
  type PartitionsContext,
} from './partitions.ts'
import type { KafkaAdapters, SessionExchange } from './session.ts'
import { lookUpTransaction, type TransactionOf } from './transaction-lookup.ts'
import { type KafkaWrite, type KafkaWritten, streamKey } from './unknown-producers.ts'
import { WriteWindow } from './write-window.ts'

type Context = PartitionsContext & CheckContext & Needs<'host' | 'peers' | 'diskCaps'>
type Request = KafkaCall<{ readonly writes: readonly KafkaWrite[] }>
type HoldRequest = KafkaCall<Request['body'] & { readonly transactionalId: string }>
type Respond = (results: readonly KafkaWritten[]) => void
type WriteAnswer = Pick<WriteResult, 'error' | 'detail' | 'offset' | 'duplicate'> & {
  readonly appendTimestampMs?: number | undefined
}

const overloaded: WriteAnswer = { error: 'QUORATE_OVERLOADED', offset: -1, duplicate: false }

function* produce(
  exchange: SessionExchange,
  { acks, transactionalId }: KafkaRequest<'Produce'>,
  writes: readonly KafkaWrite[],
): Task<() => KafkaWritten> {
  const failure = { baseOffset: -1 }
  if (Math.abs(acks) > 1)
    return () => ({ ...failure, errorCode: kafkaErrors.INVALID_REQUIRED_ACKS })
  if (!transactionalId)
    return inOrder(
      yield* attempt(exchange, 'kafka-produce', { body: { writes } }, handleProduce),
      failure,
    )
  const body = { transactionalId, writes }
  const outcome = yield* attempt(exchange, 'kafka-hold-batches', { body }, handleHoldBatches)
  if ('error' in outcome && outcome.error.code === 'QUORATE_PERMISSION')
    return () => ({ ...failure, errorCode: kafkaErrors.TRANSACTIONAL_ID_AUTHORIZATION_FAILED })
  return inOrder(outcome, failure)
}

function handleProduce(context: Context, request: Request): Task<readonly KafkaWritten[]> {
  return waitFor((respond) =>
    context.shares.begin(request.caller, locateAndWrite(context, request, respond), request.abort),
  )
}

function* locateAndWrite(context: Context, request: Request, respond: Respond): Steps {
  const { session } = request.exchange
  const { writes } = request.body
  const partitions = yield* locate(context, request, 'produce', writes)
  const unchecked = yield* batchesToValidate(writes, partitions)
  if (unchecked.length === 0 && session.lastStarted?.hasFired !== false) {
    yield* writeAll(context, request, respond, partitions)
    return
  }
  const scope = { host: context.host, failed: request.abort }
  runTask(scope, checkAndWrite(context, request, respond, partitions, unchecked))
}

/** Checking a batch can take many turns, during which the connection's later requests must not overtake it. */
function* checkAndWrite(
  context: Context,
  request: Request,
  respond: Respond,
  partitions: readonly (LocalPartition | number)[],
  unchecked: readonly Chunks[],
): Task {
  const { caller } = request
  const { session } = request.exchange
  const [earlier, started] = [session.lastStarted, new Signal()]
  session.lastStarted = started
  try {
    if (earlier !== undefined) yield* earlier.wait()
    const refusals = yield* validateBatches(context, caller, unchecked, false)
    yield* context.shares.paced(caller, writeAll(context, request, respond, partitions, refusals))
  } finally {
    started.fire()
  }
}

function handleHoldBatches(context: Context, request: HoldRequest): Task<readonly KafkaWritten[]> {
  return waitFor((respond) =>
    runTask(
      { host: context.host, failed: request.abort },
      lookUpAndWrite(context, request, respond),
    ),
  )
}

/** The lookups of a connection's requests run concurrently, but their writes start in the order of the requests. */
function* lookUpAndWrite(context: Context, request: HoldRequest, respond: Respond): Task {
  const { caller } = request
  const { transactionalId, writes } = request.body
  const { session } = request.exchange
  const [earlier, started] = [session.lastStarted, new Signal()]
  session.lastStarted = started
  try {
    const partitions = yield* context.shares.paced(
      caller,
      locate(context, request, 'produce', writes),
    )
    const shards = partitions.flatMap((local) => (typeof local === 'number' ? [] : shardOf(local)))
    const transactionOf = yield* lookUpTransaction(context, transactionalId, shards)
    const unchecked = yield* context.shares.paced(caller, batchesToValidate(writes, partitions))
    if (earlier !== undefined) yield* earlier.wait()
    const refusals = yield* validateBatches(context, caller, unchecked, true)
    yield* context.shares.paced(
      caller,
      writeAll(context, request, respond, partitions, refusals, transactionOf),
    )
  } finally {
    started.fire()
  }
}

function shardOf({ topic, partition }: LocalPartition): ShardId {
  return { topicId: topic.id, partition }
}

/** Starts the writes in order. Validating a large request takes time, so it may pause between batches. */
function* writeAll(
  context: Context,
  request: Request,
  respond: Respond,
  partitions: readonly (LocalPartition | number)[],
  refusals?: Refusals,
  transactionOf?: TransactionOf,
): Steps {
  const scope = { host: context.host, failed: request.abort }
  const results: KafkaWritten[] = new Array(partitions.length)
  let open = partitions.length
  if (open === 0) respond(results)
  for (const [index, local] of partitions.entries()) {
    if (index > 0) yield
    const write = request.body.writes[index]!
    const header =
      refusals?.get(write.batch) ?? validated(local, write.batch, transactionOf !== undefined)
    runTask(scope, writeOne(context, request, local, write, header, transactionOf), (result) => {
      results[index] = result
      open -= 1
      if (open === 0) respond(results)
    })
  }
}

function* writeOne(
  context: Context,
  request: Request,
  local: LocalPartition | number,
  write: KafkaWrite,
  header: BatchHeader | QuorateError,
  transactionOf: TransactionOf | undefined,
): Task<KafkaWritten> {
  if (header instanceof QuorateError)
    return typeof local === 'number' ? failed(local) : refused(header)
  const { refusedBatches, unknownProducers } = request.exchange.session
  const resumption = unknownProducers.noteArrival(write, header) ? 'anywhere' : 'in-sequence'
  const own =
    typeof local === 'number'
      ? failed(local)
      : yield* append(context, request, local, header, write.batch, transactionOf, resumption)
  if (own.errorCode === kafkaErrors.NONE) unknownProducers.noteStored(write, header)
  const mayResume =
    own.errorCode === kafkaErrors.UNKNOWN_PRODUCER_ID && context.cluster.level.has(sizeLevel)
  if (mayResume) unknownProducers.noteUnknown(write, header)
  const result = afterEarlierRefusal(refusedBatches, write, header, own)
  if (typeof local === 'number' || !outOfSequence.has(result.errorCode)) return result
  // Confirm the leadership with a quorum before reporting a sequence error, because a deposed leader may simply lack
  // the producer's latest batches. The same call returns `logStartOffset`, which the Java client needs to recover from
  // UNKNOWN_PRODUCER_ID.
  const start = yield* confirmedPosition(local, 'earliest')
  if ('error' in start) return failed(kafkaErrors.NOT_LEADER_OR_FOLLOWER)
  return mayResume
    ? { ...result, errorCode: kafkaErrors.NOT_ENOUGH_REPLICAS }
    : { ...result, logStartOffset: start.offset }
}

function validated(
  local: LocalPartition | number,
  batch: Chunks,
  isTransactional: boolean,
): BatchHeader | QuorateError {
  const bytesMax =
    typeof local === 'number' ? maxLargeBatchBytes : kafkaBatchLimit(local.topic.config)
  try {
    return validateKafkaBatch(batch, isTransactional, bytesMax)
  } catch (error) {
    if (error instanceof QuorateError) return error
    throw error
  }
}

function* append(
  context: Context,
  request: Request,
  local: LocalPartition,
  sentHeader: BatchHeader,
  sent: Chunks,
  transactionOf: TransactionOf | undefined,
  resumption: Resumption,
): Task<KafkaWritten> {
  const { heldContents, windows } = request.exchange.session
  const readOnly = writeRefusal(context, local.topic.id)
  if (readOnly !== undefined) return refused(readOnly)
  const transaction = transactionOf?.(sentHeader, shardOf(local))
  if (typeof transaction === 'number') return failed(transaction)
  // Clear the transactional flag, or consumers would expect a commit marker after the batch. No marker is needed,
  // because the batch becomes readable only after its commit.
  const batch = transaction ? withoutTransactionalFlag(sent) : sent
  const header = transaction ? readBatchHeader(batch) : sentHeader
  const { error, detail, offset, duplicate, appendTimestampMs } = yield* waitFor<WriteAnswer>(
    (resume) => {
      const { caller } = request
      const isFlowControlled = header.producerId < 0
      const start = (answered?: () => void): void => {
        const respond = (answer: WriteAnswer): void => {
          answered?.()
          resume(answer)
        }
        writeWithinQuota(context, local, {
          type: 'write',
          header,
          batch,
          transaction,
          caller,
          isFlowControlled,
          resumption,
          wantsTimestamp: true,
          respond,
        })
      }
      if (!isFlowControlled) start()
      else if (!windowOf(context, windows, local)?.add({ bytes: batch.byteLength, start }))
        resume(overloaded)
    },
  )
  // Report a duplicate as a success only if the partition knows its offset, which means that its sequence numbers match
  // a recent batch exactly. Any other duplicate gets a sequence error, because some clients reuse the sequence numbers
  // of an abandoned batch for new records. If the producer was evicted, an exact match has no offset. It is a success
  // all the same, except in a transaction, where the original may belong to an earlier one.
  const isStored = offset >= 0 || (duplicate && transaction === undefined)
  if (error === undefined && isStored) {
    if (!transaction || heldContents.note(transaction.id, shardOf(local), batch))
      return {
        errorCode: kafkaErrors.NONE,
        baseOffset: offset,
        logAppendTimeMs: appendTimestampMs ?? -1,
      }
    const reuse = 'the transaction already has other records with this sequence number'
    return refused(new QuorateError('QUORATE_OUT_OF_ORDER_SEQUENCE', reuse))
  }
  const cause = new QuorateError(error ?? 'QUORATE_OUT_OF_ORDER_SEQUENCE', detail)
  return refused(shownError(context, request, cause))
}

/** Passes the write to the partition, together with the verdict of the sender's disk quota. */
function writeWithinQuota(
  { diskCaps }: Context,
  { replica }: LocalPartition,
  write: WriteCommand & { respond(answer: WriteAnswer): void },
): void {
  const bytes = (write.transaction ? heldCopies : 1) * write.batch.byteLength
  diskCaps.admit(write.caller?.login?.user, bytes, (refusal) => {
    if (!replica.send(refusal === undefined ? write : { ...write, refusal }))
      write.respond(overloaded)
  })
}

/** Returns the partition's write window, or undefined if its replica has been removed from this node. */
function windowOf(
  { replicas, host }: Context,
  windows: WeakMap<object, WriteWindow>,
  { topic, partition }: LocalPartition,
): WriteWindow | undefined {
  const actor = replicas.get({ topicId: topic.id, partition })
  if (actor === undefined) return undefined
  if (!windows.has(actor)) windows.set(actor, new WriteWindow(host))
  return windows.get(actor)
}

function failed(errorCode: number): KafkaWritten {
  return { errorCode, baseOffset: -1 }
}

function refused(error: QuorateError): KafkaWritten {
  return { errorCode: kafkaErrorOf(error), errorMessage: error.message, baseOffset: -1 }
}

/** A batch that got a retriable error, and has not been retried successfully yet. */
export interface RefusedBatch {
  readonly baseSequence: number
  readonly result: KafkaWritten
  /** The number of later batches that may still get the same error. */
  repeatsLeft: number
}

const refusedBatchesMax = 4096

const retriable: ReadonlySet<number> = new Set([
  kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION,
  kafkaErrors.NOT_LEADER_OR_FOLLOWER,
  kafkaErrors.REQUEST_TIMED_OUT,
  kafkaErrors.NOT_ENOUGH_REPLICAS,
  kafkaErrors.KAFKA_STORAGE_ERROR,
])
const outOfSequence: ReadonlySet<number> = new Set([
  kafkaErrors.OUT_OF_ORDER_SEQUENCE_NUMBER,
  kafkaErrors.UNKNOWN_PRODUCER_ID,
])

/**
 * Returns `result`, but replaces a sequence error that follows a retriable error with that retriable error. When a
 * batch is refused, the batches in flight after it are out of sequence, and librdkafka can treat a sequence error as
 * fatal. The function also remembers each retriable error in `batches` for this purpose.
 */
function afterEarlierRefusal(
  batches: Map<string, RefusedBatch>,
  write: KafkaWrite,
  header: BatchHeader,
  result: KafkaWritten,
): KafkaWritten {
  const { producerId, baseSequence } = header
  const isRetriable = retriable.has(result.errorCode)
  if (producerId < 0 || (!isRetriable && batches.size === 0)) return result
  const key = streamKey(write, header)
  const earlier = batches.get(key)
  if (isRetriable) {
    batches.delete(key)
    if (batches.size >= refusedBatchesMax) batches.delete(batches.keys().next().value!)
    batches.set(key, { baseSequence, result, repeatsLeft: limits.producerWindowBatches - 1 })
  } else if (earlier !== undefined && outOfSequence.has(result.errorCode)) {
    earlier.repeatsLeft -= 1
    if (earlier.repeatsLeft === 0) batches.delete(key)
    return earlier.result
  } else if (earlier?.baseSequence === baseSequence) batches.delete(key)
  return result
}

export const produceAdapters = {
  /**
   * Appends batches. They are stored on a quorum whatever `acks` says. For `acks=0`, the door drops the response.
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
} satisfies Partial<KafkaAdapters>
