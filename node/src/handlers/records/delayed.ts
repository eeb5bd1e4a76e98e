// `delayed` lists the delayed records of a topic by due time. Each node that leads partitions of the topic returns its
// first records, and a page ends at the earliest point at which a node's list was truncated. The request fails if a
// partition has no leader, because a partial list would look complete.

import { QuorateError } from '@quorate/protocol'
import { invalid, type ReplyOf, timerName } from '@quorate/protocol/private'
import { together } from '../../api/peers.ts'
import type { ApiRequest, CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { compareRanks, firstWithin, pageStart, some } from '../common/page.ts'
import { resolveTopic } from '../common/topic-lookup.ts'
import { seesAll } from '../common/visibility.ts'
import { resolveDelayedId } from './delayed-id.ts'
import { delayedMethod, type Found, type Search } from './delayed-search.ts'
import { placeOfTimer } from './find-timer.ts'
import { unreached } from './retries.ts'

type Context = Needs<'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers'>
type Row = Found['rows'][number]

/** An upper bound on the size of a reply without its records. */
const envelopeBytes = 128

function handleDelayed(context: Context, request: ApiRequest<'delayed'>): void {
  const { id, timer, limit = 100 } = request.body
  if (id !== undefined && timer !== undefined)
    throw invalid('delayed takes either id or timer, not both')
  const after = pageStart(request.body, 3)
  const showsUsers = seesAll(context, request)
  const list = (
    topic: TopicMetadata,
    partitions: number[],
    only: Pick<Search, 'number' | 'hash'> = {},
  ): void => {
    const search = {
      topic: topic.name,
      topicId: topic.id,
      partitions,
      ...only,
      showsUsers,
      after,
      limit,
    }
    askLeaders(context, request, search, (answers) =>
      request.respond(pageOf(answers, limit, request.caller.replyBytesMax)),
    )
  }
  if (timer !== undefined) {
    timerName(timer)
    resolveTopic(context, request, request.topic, {}, (topic) => {
      const { partition, hash } = placeOfTimer(topic, timer)
      list(topic, [partition], { hash })
    })
  } else if (id === undefined) {
    resolveTopic(context, request, request.topic, {}, (topic) =>
      list(topic, [...topic.partitions.keys()]),
    )
  } else {
    resolveDelayedId(context, request, id, (topic, found) =>
      list(topic, found === undefined ? [] : [found.partition], { number: found?.number }),
    )
  }
}

function askLeaders(
  context: Context,
  request: ApiRequest<'delayed'>,
  search: Search,
  then: (answers: Found[]) => void,
): void {
  const byNode = new Map<string | undefined, number[]>()
  for (const partition of search.partitions) {
    const node = context.cluster.leaders.get({ topicId: search.topicId, partition })?.node
    if (byNode.get(node)?.push(partition) === undefined) byNode.set(node, [partition])
  }
  const noLeader = (partitions: readonly number[]): QuorateError =>
    new QuorateError('QUORATE_NO_LEADER', some(partitions.map((each) => `${search.topic}/${each}`)))
  const leaderless = byNode.get(undefined)
  if (leaderless !== undefined) throw noLeader(leaderless)
  // A read on this node never ends if its partition loses the leadership meanwhile.
  context.host.after(limits.peerQuestionTimeoutMs, () =>
    request.fail(new QuorateError('QUORATE_TIMEOUT', `a leader of ${search.topic} did not answer`)),
  )
  const asked = [...byNode]
  together<(typeof asked)[number], CallResult<Found>>(
    asked,
    ([node, partitions], done) =>
      context.peers.call(node!, delayedMethod, { ...search, partitions }, done),
    request.guard((outcomes) =>
      then(
        outcomes.map((outcome, at) => {
          if ('value' in outcome) return outcome.value
          const { code } = outcome.error
          throw unreached.has(code) && code !== 'QUORATE_NO_LEADER'
            ? noLeader(asked[at]![1])
            : outcome.error
        }),
      ),
    ),
  )
}

function pageOf(
  answers: readonly Found[],
  limit: number,
  replyBytesMax: number | undefined,
): ReplyOf<'delayed'> {
  const [until] = answers.flatMap(({ rows, isCut }) => (isCut ? rows.slice(-1) : [])).sort(byRank)
  const certain = answers
    .flatMap(({ rows }) => rows)
    .filter((row) => byRank(row, until ?? row) <= 0)
    .sort(byRank)
  // On a fabric, the reply must fit into one NATS message, with a comma for each record.
  const roomBytes = (replyBytesMax ?? Number.POSITIVE_INFINITY) - envelopeBytes - limit
  const page = firstWithin(certain.slice(0, limit), Math.min(limits.pageBytesMax, roomBytes))
  const last = page.length < certain.length ? page.at(-1) : until
  return {
    records: page.map(({ record }) => record),
    ...(last === undefined ? {} : { next: last.rank.join('-') }),
  }
}

function byRank(one: Row, other: Row): number {
  return compareRanks(one.rank, other.rank)
}

export const delayedModule = handlerModule({ delayed: handleDelayed }, [delayedMethod])
