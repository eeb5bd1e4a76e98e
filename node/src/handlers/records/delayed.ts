// `delayed` lists the delayed records of a topic by due time. Each node that leads partitions of the topic returns its
// first records, and a page ends at the earliest point at which a node's list was truncated. The request fails if a
// partition stays without a leader, because a partial list would look complete.

import { QuorateError } from '@quorate/protocol'
import { invalid, timerName } from '@quorate/protocol/private'
import type { ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { all, race, sleep, type Task } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { mergedPage, pageStart, some } from '../common/page.ts'
import { callPeer } from '../common/peer-calls.ts'
import { resolveTopic } from '../common/topic-lookup.ts'
import { seesAll } from '../common/visibility.ts'
import { resolveDelayedId } from './delayed-id.ts'
import { delayedMethod, type Found, type Search } from './delayed-search.ts'
import { placeOfTimer } from './find-timer.ts'
import { throughFailover, unreached } from './retries.ts'

type Context = Needs<'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers'>

/** An upper bound on the size of a reply without its records. */
const envelopeBytes = 128

function* handleDelayed(context: Context, request: ApiRequest<'delayed'>): ReplyTask<'delayed'> {
  const { id, timer, limit = 100 } = request.body
  if (id !== undefined && timer !== undefined)
    throw invalid('delayed takes either id or timer, not both')
  const after = pageStart(request.body, 3)
  const showsUsers = seesAll(context, request)
  const { topic, ...wanted } = yield* wantedBy(context, request)
  const search = { topic: topic.name, topicId: topic.id, ...wanted, showsUsers, after, limit }
  const answers = yield* throughFailover(() => askLeaders(context, search))
  // On a fabric, the reply must fit into one NATS message, with a comma for each record.
  const roomBytes = (request.caller.replyBytesMax ?? Infinity) - envelopeBytes - limit
  const { rows, ...paging } = mergedPage(answers, roomBytes, limit)
  return { records: rows.map(({ record }) => record), ...paging }
}

/** Returns the partitions to search, and the one record that is wanted if the request names one. */
function* wantedBy(
  context: Context,
  request: ApiRequest<'delayed'>,
): Task<{ topic: TopicMetadata } & Pick<Search, 'partitions' | 'number' | 'hash'>> {
  const { id, timer } = request.body
  if (id !== undefined) {
    const { topic, found } = yield* resolveDelayedId(context, request, id)
    return { topic, partitions: found ? [found.partition] : [], number: found?.number }
  }
  if (timer !== undefined) timerName(timer)
  const topic = yield* resolveTopic(context, request, request.topic)
  if (timer === undefined) return { topic, partitions: [...topic.partitions.keys()] }
  const { partition, hash } = placeOfTimer(topic, timer)
  return { topic, partitions: [partition], hash }
}

function* askLeaders(context: Context, search: Search): Task<Found[]> {
  const byNode = new Map<string | undefined, number[]>()
  for (const partition of search.partitions) {
    const node = context.cluster.leaders.get({ topicId: search.topicId, partition })?.node
    if (byNode.get(node)?.push(partition) === undefined) byNode.set(node, [partition])
  }
  const noLeader = (partitions: readonly number[]): QuorateError =>
    new QuorateError('QUORATE_NO_LEADER', some(partitions.map((each) => `${search.topic}/${each}`)))
  const leaderless = byNode.get(undefined)
  if (leaderless !== undefined) throw noLeader(leaderless)
  const asked = [...byNode]
  const calls = asked.map(([node, partitions]) =>
    callPeer(context, node!, delayedMethod, { ...search, partitions }),
  )
  // A read on this node never ends if its partition loses the leadership meanwhile.
  const outcomes = yield* race(sleep(limits.peerQuestionTimeoutMs), all(calls))
  if (outcomes === undefined)
    throw new QuorateError('QUORATE_TIMEOUT', `a leader of ${search.topic} did not answer`)
  return outcomes.map((outcome, at) => {
    if ('value' in outcome) return outcome.value
    const { code } = outcome.error
    throw unreached.has(code) && code !== 'QUORATE_NO_LEADER'
      ? noLeader(asked[at]![1])
      : outcome.error
  })
}

export const delayedModule = handlerModule({ delayed: handleDelayed }, [delayedMethod])
