// Serves DescribeLogDirs, from which Kafka UIs take the sizes of topics and the free disk space. A node has one log
// directory, its data directory, and reports only its own replicas. Clients ask every broker.

import { groupBy } from '@quorate/protocol/private'
import { kafkaErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import type { Task } from '../../scheduling/task.ts'
import type { Authorizing } from '../common/authorize.ts'
import type { Needs } from '../common/context.ts'
import { type KafkaCall, oneOperation } from './operations.ts'
import type { KafkaAdapters } from './session.ts'
import { kafkaNameOf, visibleKafkaTopic } from './topic-names.ts'

type Context = Authorizing & Needs<'history' | 'shares' | 'usage'>
type Request = KafkaRequest<'DescribeLogDirs'>
type Response = KafkaResponse<'DescribeLogDirs'>

/** Returns a test of whether the request asks for a partition. A null list of topics asks for all. */
function filterOf({ topics }: Request): (name: string, partition: number) => boolean {
  if (topics === null) return () => true
  const asked = new Set(
    topics.flatMap(({ topic, partitions }) => partitions.map((each) => `${each} ${topic}`)),
  )
  return (name, partition) => asked.has(`${partition} ${name}`)
}

function* handleLogDirs(context: Context, request: KafkaCall<Request>): Task<Response> {
  const isAsked = filterOf(request.body)
  const steps = context.history.readOpen([...context.history.meters()], ({ shard, replica }) => {
    const topic = visibleKafkaTopic(context, request, shard.topicId)
    // A replica that is still recovering from disk does not know its size, and is left out.
    const partitionSize = replica.host()?.log.sizeBytes
    if (topic === undefined || partitionSize === undefined) return []
    const name = kafkaNameOf(topic)
    return isAsked(name, shard.partition)
      ? { name, partitionIndex: shard.partition, partitionSize }
      : []
  })
  const replicas = (yield* context.shares.unhurried(request.caller, steps)).flat()
  const topics = Array.from(
    groupBy(replicas, ({ name }) => name),
    ([name, partitions]) => ({ name, partitions }),
  )
  const { path: logDir, totalBytes, freeBytes: usableBytes } = context.usage.dataDirectory()
  return { results: [{ errorCode: kafkaErrors.NONE, logDir, topics, totalBytes, usableBytes }] }
}

export const logDirAdapters = {
  DescribeLogDirs: oneOperation({
    verb: 'kafka-log-dirs',
    serve: handleLogDirs,
    failed: (error) => ({
      errorCode: kafkaErrorOf(error, { QUORATE_PERMISSION: 'CLUSTER_AUTHORIZATION_FAILED' }),
      results: [],
    }),
  }),
} satisfies Partial<KafkaAdapters>
