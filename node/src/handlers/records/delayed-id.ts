// Resolves the id of a delayed record within the topic that a request names. Rights are checked on that topic, so an id
// must never lead to another one.

import { invalid, parseDelayedId, shown } from '@quorate/protocol/private'
import type { AnyRequest } from '../../api/request.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import type { Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { resolveTopic } from '../common/topic-lookup.ts'

type Context = Needs<'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog'>

/** `found` is undefined if the topic cannot have the record, for example because it has been created again since. */
export function* resolveDelayedId(
  context: Context,
  request: AnyRequest,
  id: string,
): Task<{ topic: TopicMetadata; found?: { readonly partition: number; readonly number: number } }> {
  const name = parseDelayedId(id)
  if (name.topic !== request.topic)
    throw invalid(`id ${shown(id)} belongs to topic ${name.topic}, not to ${request.topic}`)
  const topicId = context.cluster.topicIds.fromClient(name.topicId)
  if (topicId === undefined) throw invalid(`id ${shown(id)} does not come from this cluster`)
  const topic = yield* resolveTopic(context, request, request.topic, {
    topicId,
    partition: name.partition,
  })
  const mayExist = topic.id === topicId && name.partition < topic.partitions.length
  return { topic, ...(mayExist && { found: name }) }
}
