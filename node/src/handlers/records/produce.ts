// `produce` appends one record for a client without the quorate library, at any node. The record becomes a
// batch of its own without a producer id, so it is not deduplicated.

import {
  chunksOf,
  encodeBatch,
  joinChunks,
  maxBatchBytes,
  partitionForKey,
  QuorateError,
} from '@quorate/protocol'
import type { RequestOf } from '@quorate/protocol/private'
import type { ApiRequest } from '../../api/request.ts'
import { kafkaLevel } from '../../limits/level.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { checkDiskCap } from '../common/disk-cap.ts'
import { atLeader } from '../common/leaders.ts'
import { reachLevel } from '../common/metadata.ts'
import { checkPartition, resolveTopic } from '../common/topic-lookup.ts'
import { shownError } from '../common/visibility.ts'
import { keylessTombstone } from './send-plan.ts'
import { type WriteContext, writeBatch } from './write.ts'

type Context = WriteContext & Needs<'peers'>

const encoder = new TextEncoder()

function* handleProduce(context: Context, request: ApiRequest<'produce'>): ReplyTask<'produce'> {
  const { key, headers, value } = request.body
  if (value === null) {
    if (key === undefined) throw keylessTombstone()
    // An older leader would store a forwarded tombstone as an empty value with an ordinary header.
    yield* reachLevel(context, kafkaLevel)
  }
  const topic = yield* resolveTopic(context, request, request.topic, {
    forProduce: true,
    partition: request.body.partition,
  })
  const record = {
    key: key === undefined ? null : encoder.encode(key),
    value: value && joinChunks(value),
    headers: headers.map(([name, text]) => ({ key: name, value: encoder.encode(text) })),
    timestampMs: context.held.clusterTimeMs(),
  }
  const batch = encodeBatch([record], { producerId: -1, producerEpoch: -1, baseSequence: -1 })
  if (batch.byteLength > maxBatchBytes) {
    throw new QuorateError('QUORATE_RECORD_TOO_LARGE', `${(value ?? batch).byteLength} bytes`)
  }
  const partition = choosePartition(context, request.body, topic)
  const item = { topicId: topic.id, partition, batch: chunksOf(batch) }
  yield* checkDiskCap(context, request.caller, batch.byteLength)
  // A forwarded request names the partition, so that the leader's node does not choose another one.
  const placed = { ...request, body: { ...request.body, partition } }
  try {
    return yield* atLeader<'produce'>(context, placed, item, (_replica, done) =>
      writeBatch(context, item, request.caller, ({ error, detail, offset, duplicate }) => {
        if (error === undefined)
          done({ value: { topic: topic.name, partition, offset, duplicate } })
        else if (error === 'QUORATE_NOT_LEADER') done({ retry: error })
        else done({ error: new QuorateError(error, detail) })
      }),
    )
  } catch (error) {
    throw error instanceof QuorateError ? shownError(context, request, error) : error
  }
}

function choosePartition(
  context: Context,
  { key, partition }: RequestOf<'produce'>,
  topic: TopicMetadata,
): number {
  const count = topic.partitions.length
  if (partition === undefined) {
    return key === undefined
      ? context.host.draw(`produce/${topic.id}`, count)
      : partitionForKey(key, count)
  }
  checkPartition(topic, partition)
  return partition
}

export const produceModule = handlerModule({ produce: handleProduce })
