// `group-forward`, `group-park`, `park-list`, `park-replay` and `park-drop` validate a request and pass it to the
// leader of its partition, where partition/selections/selections.ts runs it. Unknown fields are refused, because
// silently ignoring a selector would select every record.

import { isLetterTopic, QuorateError, validTopicName } from '@quorate/protocol'
import { type ApiRequest, invalidRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { jsonBytes } from '../../metadata/group-settings.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import type { Action, ForwardTarget } from '../../partition/selections/order.ts'
import { checkByTimestamp } from '../common/by-timestamp.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { checkDiskCap } from '../common/disk-cap.ts'
import { atTopic, findGroup } from '../common/group-lookup.ts'
import { atLeader } from '../common/leaders.ts'
import { checkPartition, unknownTopic } from '../common/topic-lookup.ts'

type Context = Needs<
  | 'guard'
  | 'host'
  | 'cluster'
  | 'metadata'
  | 'metadataLog'
  | 'peers'
  | 'replicas'
  | 'groups'
  | 'held'
  | 'diskCaps'
>

/** The maximum number of records in one reply to `park-list`. Each takes a few hundred bytes plus its content. */
const listedMax = 500

type SelectionVerb = 'group-forward' | 'group-park' | 'park-list' | 'park-replay' | 'park-drop'

function* handleSelection(
  context: Context,
  request: ApiRequest<SelectionVerb>,
  action: Action,
): ReplyTask<SelectionVerb> {
  const { partition, call, to, limit, dryRun, ...selector } = request.body
  if ((action === 'forward') !== (to !== undefined))
    throw invalidRequest('`to` is required for a forward, and not allowed for other operations')
  if (selector.byTimestamp && (selector.sinceMs ?? selector.untilMs) === undefined)
    throw invalidRequest('byTimestamp needs sinceMs or untilMs')
  if (selector.attempts !== undefined && action !== 'forward' && action !== 'park')
    throw invalidRequest(
      '`attempts` cannot select parked records, because they have no attempt count',
    )
  if (jsonBytes(selector.headers ?? {}) > limits.filterBytesMax) {
    throw invalidRequest(`headers must take at most ${limits.filterBytesMax} bytes`)
  }
  const limitMax = action === 'list' ? listedMax : Number.MAX_SAFE_INTEGER
  // Rights and the audit log go by the request, but a call continues with the order of its first request. Requests
  // that differ in what they need or change must therefore never share a call.
  const scoped = JSON.stringify([action, to, dryRun === true, selector.headers !== undefined, call])
  const wanted = { action, call: scoped, selector, limit: Math.min(limit ?? limitMax, limitMax) }
  yield* checkByTimestamp(context, selector)
  const found = yield* findGroup(context, request)
  const { record, topic } = atTopic(context, request, found, request.topic)
  checkPartition(topic, partition)
  const target = to === undefined ? undefined : targetOf(context, topic, to)
  // The size of the copies is not known yet, so each request of a forward only needs the caller to be below its quota.
  if (target !== undefined && dryRun !== true) yield* checkDiskCap(context, request.caller, 0)
  const order = { ...wanted, dryRun: dryRun === true, topic: topic.name, target }
  return yield* atLeader(context, request, { topicId: topic.id, partition }, (_replica, done) => {
    const led = context.groups.ledOf(record.id).find((each) => each.partition === partition)
    if (led === undefined) done({ retry: 'QUORATE_NOT_LEADER' })
    else led.select(order, done)
  })
}

function targetOf(context: Context, from: TopicMetadata, name: string): ForwardTarget {
  if (!validTopicName(name)) {
    const detail = isLetterTopic(name)
      ? `${name} is a dead-letter queue, which only the nodes can write to`
      : name
    throw new QuorateError('QUORATE_INVALID_TOPIC', detail)
  }
  const topic = context.metadata().topicByName(name)
  if (topic === undefined) throw unknownTopic(name)
  if (topic.id === from.id) {
    const detail = `cannot forward records to their own topic ${name}, because every other group would get them twice; park them instead`
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  return { topic, held: () => context.held, draw: () => context.host.draw('forward', 2 ** 32) }
}

export const selectionModule = handlerModule({
  'group-forward': (context, request) => handleSelection(context, request, 'forward'),
  'group-park': (context, request) => handleSelection(context, request, 'park'),
  'park-list': (context, request) => handleSelection(context, request, 'list'),
  'park-replay': (context, request) => handleSelection(context, request, 'replay'),
  'park-drop': (context, request) => handleSelection(context, request, 'drop'),
})
