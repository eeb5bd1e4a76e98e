// `schedule-list` lists the schedules of all topics that the caller may describe, without their values and headers. It
// lets an operator, who may read no record, find out what keeps producing. Each node returns the first schedules of the
// partitions that it leads, and a page ends at the earliest point at which a node's list was truncated.

import { QuorateError } from '@quorate/protocol'
import { delayedId, listedSchedule, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import { delays } from '../../partition/parts/delays.ts'
import type { Schedule } from '../../partition/parts/held-change.ts'
import { schedules } from '../../partition/parts/schedules.ts'
import { type Task, within } from '../../scheduling/task.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { checkAllLed } from '../common/leaders.ts'
import { byRank, firstWithin, mergedPage, pageStart } from '../common/page.ts'
import { callAll, servedBy } from '../common/peer-calls.ts'
import { resolveTopic, visibleTopics } from '../common/topic-lookup.ts'
import { seesAll } from '../common/visibility.ts'
import { type Candidate, decodedOf, read, readable, scheduleOf, timerOf } from './delayed-search.ts'
import { throughFailover } from './retries.ts'

type Context = Needs<'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'held'>

/** The sort key of a schedule is its topic id, its partition and its number. A tick changes none of them. */
const rankSchema = s.refined(s.list(s.number), { minItems: 3, maxItems: 3 })
const searchSchema = s.inline({
  /** The ids of the topics to search, in ascending order. */
  topicIds: s.list(s.integer),
  setBy: s.optionalOrUndefined(s.text),
  showsUsers: s.flag,
  after: s.optionalOrUndefined(rankSchema),
})
const foundSchema = s.inline({
  /** The keys of the partitions that the answer covers. */
  led: s.list(s.text),
  rows: s.list(s.inline({ rank: rankSchema, schedule: s.verbatim(listedSchedule) })),
  /** True if the node has further schedules after these. */
  isCut: s.flag,
})
type Search = ValueOf<typeof searchSchema>
type Found = ValueOf<typeof foundSchema>

interface Match extends Pick<Candidate, 'held' | 'place' | 'isPaused' | 'setBy'> {
  readonly rank: [topicId: number, partition: number, number: number]
  readonly topic: string
  readonly schedule: Schedule
  readonly nextTickMs: number
}

const rowsMax = 500

const schedulesMethod: PeerMethod<Search, Found, Context> = {
  name: 'schedules',
  request: searchSchema,
  reply: foundSchema,
  serve: servedBy(searchHere),
}

function* handleScheduleList(
  context: Context,
  request: ApiRequest<'schedule-list'>,
): ReplyTask<'schedule-list'> {
  const { topic, setBy } = request.body
  const after = pageStart(request.body, 3)
  const topics =
    topic === undefined
      ? yield* visibleTopics(context, request)
      : [yield* resolveTopic(context, request, topic)]
  const topicIds = topics.map(({ id }) => id).sort((one, other) => one - other)
  const search = { topicIds, setBy, showsUsers: seesAll(context, request), after }
  // A read on this node never ends if its partition loses the leadership meanwhile.
  const timeoutMs = 2 * limits.peerQuestionTimeoutMs
  const answers = yield* throughFailover(function* (): Task<Found[]> {
    const all = yield* within(timeoutMs, callAll(context, schedulesMethod, search))
    if (all === undefined) throw new QuorateError('QUORATE_TIMEOUT', 'a leader did not answer')
    checkAllLed(context, request, topics, all.answers)
    return all.answers
  })
  // On a fabric, the reply must fit into one NATS message. The ranks, which the reply omits, leave room for `next`.
  const { rows, ...paging } = mergedPage(answers, (request.caller.replyBytesMax ?? Infinity) - 128)
  return { schedules: rows.map(({ schedule }) => schedule), ...paging }
}

function* searchHere(context: Context, search: Search): Task<Found> {
  const { led, matches } = firstMatches(context, search)
  const chosen = readable(matches.slice(0, rowsMax))
  const batches = yield* read(chosen, 'a schedule')
  const all = chosen.map((match, at) => {
    const { rank, topic, nextTickMs, isPaused } = match
    const [, partition, number] = rank
    const topicId = context.cluster.topicIds.toClient(rank[0])
    const id = delayedId({ topic, topicId, partition, number })
    const { timer = '' } = timerOf(decodedOf(batches[at]!))
    const setBy = search.showsUsers ? match.setBy : undefined
    const details = {
      ...(!isPaused && { nextTickMs }),
      ...scheduleOf(match.schedule, { isPaused, setBy }),
    }
    return { rank, schedule: { id, topic, partition, timer, ...details } }
  })
  const rows = firstWithin(all)
  return { led, rows, isCut: rows.length < matches.length }
}

/** Returns the schedules after the search's cursor, in order. It stops after the partition that fills a page. */
function firstMatches(context: Context, search: Search): { led: string[]; matches: Match[] } {
  const [led, matches]: [string[], Match[]] = [[], []]
  const start = { rank: search.after ?? [0, 0, 0] }
  for (const topicId of search.topicIds) {
    const { name: topic = '', partitions = [] } = context.metadata().topicById(topicId) ?? {}
    for (const { partition } of partitions) {
      const key = shardKey({ topicId, partition })
      const held = context.held.led.get(key)
      if (held === undefined) continue
      led.push(key)
      const isPassed = byRank({ rank: [topicId, partition + 1, 0] }, start) <= 0
      if (isPassed || matches.length > rowsMax) continue
      const { machine } = held.leadership
      for (const schedule of machine.part(schedules).all()) {
        const rank: Match['rank'] = [topicId, partition, schedule.number]
        const setBy = machine.part(schedules).setterOf(schedule.number)?.user
        if (byRank({ rank }, start) <= 0 || setBy !== (search.setBy ?? setBy)) continue
        const place = required(machine.part(delays).get(schedule.number), 'a schedule has a record')
        const isPaused = machine.part(schedules).isPaused(schedule.number)
        matches.push({
          rank,
          topic,
          held,
          place,
          schedule,
          isPaused,
          setBy,
          nextTickMs: place.dueMs,
        })
      }
    }
  }
  return { led, matches: matches.sort(byRank) }
}

export const scheduleListModule = handlerModule({ 'schedule-list': handleScheduleList }, [
  schedulesMethod,
])
