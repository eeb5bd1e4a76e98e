// Finds and authorizes the partitions that a Kafka request names, and reaches their replicas on this node. Requests about
// records are never forwarded, because Kafka clients connect to each leader themselves. Kafka's messages list partitions
// by topic. An adapter flattens them, so that the work can be paced and rotated, and puts the results back with `inOrder`.

import type { ActorRef } from '@quorate/actors'
import { onTopic, type TopicUse } from '@quorate/protocol/private'
import { kafkaErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import type { AnyRequest, CallResult } from '../../api/request.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { required } from '../../observe/invariants.ts'
import type { PartitionMessage } from '../../partition/interface/partition-message.ts'
import type { LogBrowser } from '../../partition/reading/log-browser.ts'
import type { OffsetPosition, OffsetsAnswer } from '../../partition/reading/positions.ts'
import { mapInSteps, type Steps } from '../../scheduling/steps.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import type { StoredBatch } from '../../storage/log/compound-entry.ts'
import { type Authorizing, refusalOf } from '../common/authorize.ts'
import type { Needs } from '../common/context.ts'
import { findKafkaTopic, type KafkaTopicReference, nativeNameOf } from './topic-names.ts'

export type PartitionsContext = Authorizing & Needs<'replicas' | 'shares'>

/** A partition as a Kafka client names it. */
export interface KafkaPartition {
  readonly topic: KafkaTopicReference
  readonly partition: number
}

export interface LocalPartition {
  readonly topic: TopicMetadata
  readonly partition: number
  /** Each `send` looks the replica up again, because one that is being removed would drop the message unanswered. */
  readonly replica: Pick<ActorRef<PartitionMessage>, 'send'>
}

/**
 * Returns a function that gives the result of the next partition. If the whole operation has failed, every partition
 * gets that error. A missing quorum is reported as NOT_LEADER_OR_FOLLOWER, so that the client refreshes its metadata.
 */
export function inOrder<Result extends { readonly errorCode: number }>(
  outcome: CallResult<readonly Result[]>,
  failure: Omit<Result, 'errorCode'>,
): () => Result {
  let index = 0
  if ('value' in outcome)
    return () => required(outcome.value[index++], 'each partition has a result')
  const errorCode = kafkaErrorOf(outcome.error, { QUORATE_NO_QUORUM: 'NOT_LEADER_OR_FOLLOWER' })
  return () => ({ ...failure, errorCode }) as Result
}

/**
 * Returns each partition's replica on this node, or a Kafka error code. A partition that the request has already named
 * is refused, so that a small request cannot cause a lot of work.
 */
export function locate(
  context: PartitionsContext,
  request: AnyRequest,
  use: TopicUse,
  partitions: readonly KafkaPartition[],
): Steps<(LocalPartition | number)[]> {
  const seen = new Set<ActorRef<PartitionMessage>>()
  let topic: TopicMetadata | number = kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION
  return mapInSteps(partitions, ({ topic: named, partition }, index) => {
    if (named !== partitions[index - 1]?.topic) topic = allowedTopic(context, request, use, named)
    if (typeof topic === 'number') return topic
    if (topic.partitions[partition] === undefined) return kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION
    const shard = { topicId: topic.id, partition }
    const replica = context.replicas.get(shard)
    if (replica === undefined) return kafkaErrors.NOT_LEADER_OR_FOLLOWER
    if (seen.has(replica)) return kafkaErrors.INVALID_REQUEST
    seen.add(replica)
    const send = (message: PartitionMessage): boolean =>
      context.replicas.get(shard)?.send(message) ?? false
    return { topic, partition, replica: { send } }
  })
}

/**
 * Returns the topic or an error code. It authorizes first, so that the error does not reveal whether a topic exists.
 */
function allowedTopic(
  context: PartitionsContext,
  request: AnyRequest,
  use: TopicUse,
  named: KafkaPartition['topic'],
): TopicMetadata | number {
  const topic = findKafkaTopic(context, named)
  const name = 'name' in named ? nativeNameOf(context, named.name) : topic?.name
  if (name === undefined) return kafkaErrors.UNKNOWN_TOPIC_ID
  const refusal = refusalOf(context, request, [onTopic(use, name)])
  if (refusal !== undefined) return kafkaErrorOf(refusal)
  return topic ?? kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION
}

/** Returns the committed records of a partition that this node leads, or a Kafka error code. */
export function openLog({ replica }: LocalPartition): Task<LogBrowser | number> {
  return waitFor((resume) => {
    const respond = (log?: LogBrowser): void => resume(log ?? kafkaErrors.NOT_LEADER_OR_FOLLOWER)
    if (!replica.send({ type: 'browse', respond })) resume(kafkaErrors.NOT_ENOUGH_REPLICAS)
  })
}

/** Reads about `bytes` of batches and at least one, starting with the one that has the offset, or returns an error code. */
export function readBatches(
  log: LogBrowser,
  offset: number,
  bytes: number,
  allocate?: (byteLength: number) => Uint8Array,
): Task<StoredBatch[] | number> {
  return waitFor((resume) =>
    log.read(
      offset,
      Math.max(1, bytes),
      (error, batches) => {
        if (error === undefined) resume(batches)
        // Retention has deleted the records while they were being read.
        else if (offset < log.startOffset) resume(kafkaErrors.OFFSET_OUT_OF_RANGE)
        else if (error.code === 'QUORATE_NOT_LEADER') resume(kafkaErrors.NOT_LEADER_OR_FOLLOWER)
        else resume(kafkaErrors.KAFKA_STORAGE_ERROR)
      },
      allocate,
    ),
  )
}

/** Finds a position after a quorum has confirmed that this node still leads the partition. */
export function confirmedPosition(
  { replica }: Pick<LocalPartition, 'replica'>,
  at: OffsetPosition,
): Task<OffsetsAnswer> {
  return waitFor((respond) => {
    if (!replica.send({ type: 'offsets', at, respond })) respond({ error: 'QUORATE_NOT_LEADER' })
  })
}

/** Returns the offset that the next record will get, or undefined unless a quorum confirms that this node leads. */
export function* confirmedEnd(local: LocalPartition): Task<number | undefined> {
  const answer = yield* confirmedPosition(local, 'latest')
  return 'error' in answer ? undefined : Math.max(answer.offset, answer.gaps?.at(-1)?.to ?? 0)
}
