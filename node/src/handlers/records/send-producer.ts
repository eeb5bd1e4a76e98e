// Gives HTTP clients the deduplication by producer and sequence that the client library has. `http-producer` hands out a
// producer for one topic, and `send` takes it back with a sequence number.
//
// An HTTP client does not know the partition of a record, so it cannot count records for each partition. Its sequence
// number therefore becomes an epoch, in which each partition's records count from 0. A partition accepts any higher epoch, takes the same
// one for a resend, and refuses a lower one. A resend must reach the partition of the first attempt, so the producer also
// contains the topic's id and its number of partitions.

import { QuorateError } from '@quorate/protocol'
import { invalid, type SendRecord, type SendRequest, shown } from '@quorate/protocol/private'
import type { ApiRequest } from '../../api/request.ts'
import { sizeLevel } from '../../limits/level.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { partitionCountsOf } from '../../metadata/state.ts'
import { type Task, within } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { resolveTopic } from '../common/topic-lookup.ts'
import { newProducerId, type WriteContext } from './write.ts'

/** The producer and the sequence number of a request. */
export interface SendNumbering {
  readonly producerId: number
  readonly sequence: number
  /** The id by which clients know the producer's topic. It also identifies the cluster. */
  readonly topicId: number
  /** The number of partitions that the topic had when the producer was created. */
  readonly partitions: number
  /** True if an earlier attempt may have stored the record. */
  readonly isRetry: boolean
}

function* handleProducer(
  context: WriteContext,
  request: ApiRequest<'http-producer'>,
): ReplyTask<'http-producer'> {
  // This does not wait for the level, because a client that is refused sends with idempotency keys instead.
  if (!context.cluster.level.has(sizeLevel))
    throw new QuorateError('QUORATE_UNSUPPORTED', `producers need feature level ${sizeLevel}`)
  const topic = yield* resolveTopic(context, request, request.topic, { forProduce: true })
  const topicId = context.cluster.topicIds.toClient(topic.id)
  return { producer: `${yield* promptProducerId(context)}-${topicId}-${topic.partitions.length}` }
}

/** The longest wait for the metadata log to allocate producer ids. */
const allocationWaitMs = 2000

/**
 * Returns a producer id, or throws QUORATE_NO_LEADER early if the metadata log does not allocate one. A send does not need
 * that log, so the client should have time left to send with an idempotency key instead.
 */
function* promptProducerId(context: WriteContext): Task<number> {
  const waitMs = context.cluster.metadataLeader().node === undefined ? 0 : allocationWaitMs
  const id = yield* within(waitMs, allocatedId(context))
  if (id !== undefined) return id
  const detail = 'metadata; no producer can be created now, so send with an idempotency key'
  throw new QuorateError('QUORATE_NO_LEADER', detail)
}

function* allocatedId(context: WriteContext): Task<number | undefined> {
  try {
    return yield* newProducerId(context)
  } catch (error) {
    if (error instanceof QuorateError) return undefined
    throw error
  }
}

/** Returns the numbering of a request, or undefined if it has none. Throws if the fields are not valid. */
export function numberingOf({ records, numbering = {} }: SendRequest): SendNumbering | undefined {
  const record = records.find(isNumbered)
  if (record === undefined && !isNumbered(numbering)) return undefined
  if (record !== undefined && (records.length > 1 || isNumbered(numbering))) {
    throw invalid(
      'a record with a producer must be the only one of its send; give the producer of a batch beside its records',
    )
  }
  // Such records are stored in bundles, and a partition remembers how it has answered only a few of those.
  if (records.length > 1 && records.some(hasOwnTerms)) {
    throw invalid(
      'a batch with a producer cannot have a delay, a timer or an idempotency key; send it with idempotency keys instead',
    )
  }
  const { producer, sequence, retry } = record ?? numbering
  if (producer === undefined || sequence === undefined)
    throw invalid('producer and sequence must be given together, and retry needs both')
  const parts = /^(\d{1,16})-(\d{1,16})-([1-9]\d{0,8})$/.exec(producer)?.slice(1).map(Number)
  if (!parts?.every(Number.isSafeInteger))
    throw invalid(`producer is ${shown(producer)}, which the cluster has not handed out`)
  const [producerId, topicId, partitions] = parts as [number, number, number]
  return { producerId, sequence, topicId, partitions, isRetry: retry === true }
}

function isNumbered({ producer, sequence, retry }: NonNullable<SendRequest['numbering']>): boolean {
  return producer !== undefined || sequence !== undefined || retry === true
}

function hasOwnTerms({ delay, timer, idempotencyKey }: SendRecord): boolean {
  return (delay ?? timer ?? idempotencyKey) !== undefined
}

/**
 * Throws unless the producer may send to this topic. After partitions were added, it may only repeat an earlier attempt,
 * because it would put a new record into the old partition of its key.
 */
export function checkProducer(
  { cluster }: Needs<'cluster'>,
  { topicId, partitions, isRetry }: SendNumbering,
  topic: TopicMetadata,
): void {
  const isOfTopic =
    topicId === cluster.topicIds.toClient(topic.id) && partitionCountsOf(topic).includes(partitions)
  if (isOfTopic && (isRetry || partitions === topic.partitions.length)) return
  const reason = isOfTopic
    ? `partitions were added to ${topic.name} after the producer was created`
    : `the producer was created for another topic, or for an earlier topic named ${topic.name}`
  throw new QuorateError('QUORATE_PRODUCER_FENCED', `${reason}; create a new producer`)
}

export const sendProducerModule = handlerModule({ 'http-producer': handleProducer })
