// `create`, `delete`, `list`: topics as committed in the metadata shard. Answers come after this
// node has applied the change, so that the next request through it sees it.
import { QuorateError, validTopicName } from '@quorate/protocol'
import { type ApiRequest, errorReply, jsonReply } from '../api.ts'
import { limits } from '../limits.ts'
import type { CommandReply, Topic } from '../metadata/machine.ts'
import type { Outcome } from '../metadata/metadata-message.ts'
import type { MetadataRequest } from '../metadata/metadata-request.ts'
import { adminChange } from './admin-change.ts'
import { answering } from './answering.ts'
import type { Broker } from './broker.ts'
import { optionalLimit, optionalWholeNumber } from './json-body.ts'
import { adminDeadlineMs } from './patience.ts'
import { requestBody } from './request-fields.ts'
import { defaultReplicas, withoutAdvice } from './resolve-topic.ts'

export function handleCreate(broker: Broker, request: ApiRequest): void {
  const name = request.topic!
  if (!validTopicName(name)) throw new QuorateError('QUORATE_INVALID_TOPIC', name)
  const body = requestBody(request)
  const config: Record<string, number> = {}
  for (const option of ['retentionMs', 'retentionBytes', 'segmentBytes', 'segmentMs']) {
    const value = optionalLimit(body, option)
    if (value !== undefined) config[option] = value
  }
  const command: MetadataRequest = {
    kind: 'create-topic',
    requestId: broker.requestId(),
    name,
    partitions: optionalWholeNumber(body, 'partitions') ?? limits.autoCreatePartitions,
    replicas: optionalWholeNumber(body, 'replicas') ?? defaultReplicas(broker),
    config,
  }
  adminChange(broker, request, command, () => {
    const topic = broker.metadata().topicByName(name)
    // Deleted again before this answer: the creation itself was done.
    return topic === undefined ? { topic: name } : summaryOf(broker, topic)
  })
}

export function handleDelete(broker: Broker, request: ApiRequest): void {
  const name = request.topic!
  const command: MetadataRequest = {
    kind: 'delete-topic',
    requestId: broker.requestId(),
    name,
  }
  const answer = ({ topicId }: CommandReply) => ({
    topic: name,
    ...(topicId === undefined ? {} : { topicId: broker.topicIds.toClient(topicId) }),
  })
  adminChange(broker, request, command, answer, (error) => withoutAdvice(error, name))
}

export function handleList(broker: Broker, request: ApiRequest): void {
  const deadlineMs = adminDeadlineMs(broker, request)
  const done = answering(broker, request, (outcome: Outcome<number>) => {
    if ('error' in outcome) request.respond(errorReply(outcome.error))
    else {
      const topics = broker.metadata().topics()
      request.respond(jsonReply({ topics: topics.map((topic) => summaryOf(broker, topic)) }))
    }
  })
  broker.synchronize(deadlineMs, done)
}

export function summaryOf({ topicIds }: Broker, topic: Topic): Record<string, unknown> {
  return {
    topic: topic.name,
    topicId: topicIds.toClient(topic.id),
    partitions: topic.partitions.length,
    replicas: topic.partitions[0]?.replicas.length ?? 0,
    ...topic.config,
  }
}
