// `fetch` returns stored record batches of a partition that this node leads, with a long poll if there are none
// yet. `offsets` returns a position in a partition. Its answer is linearizable, because the leader first confirms
// that it is still the leader.

import { errorByCode, type FetchReply, type OffsetsReply, QuorateError } from '@quorate/protocol'
import { isByTimestamp } from '@quorate/protocol/private'
import type { ApiRequest } from '../../api/request.ts'
import { refusedFetch } from '../../partition/interface/partition-message.ts'
import type { OffsetsAnswer } from '../../partition/reading/positions.ts'
import { checkByTimestamp } from '../common/by-timestamp.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { atLeader, type LocalOutcome, leaderHint } from '../common/leaders.ts'
import { catchUp, isDeleted } from '../common/metadata.ts'
import { checkPartition, countsField, resolveTopic, unknownTopic } from '../common/topic-lookup.ts'

type Context = Needs<
  'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'replicas' | 'olderClients'
>

function handleFetch(context: Context, request: ApiRequest<'fetch'>): undefined {
  const { body: asked, respond } = request
  const topicId = context.cluster.topicIds.fromClient(asked.topicId)
  if (topicId === undefined) {
    respond(refused('QUORATE_UNKNOWN_TOPIC'))
    return
  }
  const refusal = context.olderClients.admit(request.caller, context.metadata().topicById(topicId))
  if (refusal !== undefined) {
    respond({ ...refused(refusal.code), detail: refusal.detail ?? '' })
    return
  }
  const fetch = { ...asked, topicId }
  const partition = context.replicas.get(fetch)
  if (partition === undefined) {
    const leader = leaderHint(context, fetch)
    const deleted = isDeleted(context, fetch.topicId)
    respond(deleted ? refused('QUORATE_UNKNOWN_TOPIC') : refusedFetch(leader))
    return
  }
  const { caller } = request
  const allocate = caller.allocateReply
  if (!partition.send({ type: 'fetch', request: fetch, caller, allocate, respond }))
    respond(refused('QUORATE_OVERLOADED'))
}

function refused(error: NonNullable<FetchReply['error']>): FetchReply {
  return {
    error,
    highWatermark: -1,
    logStartOffset: -1,
    batches: { pieces: [], byteLength: 0 },
  }
}

function* handleOffsets(context: Context, request: ApiRequest<'offsets'>): ReplyTask<'offsets'> {
  const { partition, at, topicId: clientId, withCounts } = request.body
  yield* checkByTimestamp(context, at)
  const addsCounts = withCounts === true && !request.isForwarded
  if (addsCounts) yield* catchUp(context)
  const topicId = clientId === undefined ? undefined : context.cluster.topicIds.fromClient(clientId)
  const topic = yield* resolveTopic(context, request, request.topic, { topicId, partition })
  // A topic that was deleted and created again under the same name is a different topic.
  if (clientId !== undefined && topicId !== topic.id) throw unknownTopic(topic.name)
  checkPartition(topic, partition)
  // Refuse the streams of older clients here too, because a stream whose known partitions are empty would end without
  // sending `fetch`. Only streams send a topic id.
  const refusal =
    clientId === undefined ? undefined : context.olderClients.admit(request.caller, topic)
  if (refusal !== undefined) throw refusal
  const reply = yield* atLeader(
    context,
    request,
    { topicId: topic.id, partition },
    (replica, done) => {
      const respond = (answer: OffsetsAnswer): void => done(outcomeOf(partition, answer))
      if (!replica.send({ type: 'offsets', at, respond })) done({ retry: 'QUORATE_OVERLOADED' })
    },
  )
  const confirmation = isByTimestamp(at) && { byTimestamp: true as const }
  return { ...reply, ...confirmation, ...(addsCounts && countsField(topic)) }
}

function outcomeOf(partition: number, answer: OffsetsAnswer): LocalOutcome<OffsetsReply> {
  if (!('error' in answer)) return { value: { partition, ...answer } }
  if (errorByCode(answer.error).retriable) return { retry: answer.error }
  return { error: new QuorateError(answer.error, undefined, { outcome: 'none' }) }
}

export const readModule = handlerModule({ fetch: handleFetch, offsets: handleOffsets })
