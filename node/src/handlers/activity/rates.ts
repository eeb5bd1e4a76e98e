// `rates` returns the last hour of the cluster, a topic or a group, merged from the histories of the nodes that answer.
// It uses this node's copy of the metadata, so it also works without a quorum.

import { QuorateError } from '@quorate/protocol'
import { type RatesReply, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest } from '../../api/request.ts'
import { letterTopicOf } from '../../metadata/letter-topics.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { intervalsOf, type SampleInterval, stepAt, stepMs } from '../../observe/time-series.ts'
import type { SeriesName } from '../../partition/activity/series-set.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { atTopic, groupAtTopic } from '../common/group-lookup.ts'
import { shownName } from '../common/page.ts'
import { unknownTopic } from '../common/topic-lookup.ts'
import { seesTopic } from '../common/visibility.ts'
import { askNodes, lastSampledStep, liveTimeoutMs } from './ask-nodes.ts'
import {
  commitQuantileMs,
  MergedHistory,
  rounded,
  sectionKeys,
  sectionsSchema,
  seriesSchema,
} from './merge.ts'

type Context = Needs<'guard' | 'cluster' | 'metadata' | 'peers' | 'held' | 'history'>

/** Without `topicId` and `groups`, the request is for the whole cluster. */
const wantedSchema = s.inline({
  firstStep: s.integer,
  lastStep: s.integer,
  topicId: s.optionalOrUndefined(s.integer),
  groups: s.optionalOrUndefined(s.list(s.inline({ groupId: s.integer, topicId: s.integer }))),
})
const answerSchema = s.inline({
  measured: s.list(s.flag),
  sections: sectionsSchema,
  commits: s.optionalOrUndefined(seriesSchema),
})
type Wanted = ValueOf<typeof wantedSchema>
type Answer = ValueOf<typeof answerSchema>

const historyMethod: PeerMethod<Wanted, Answer, Context> = {
  name: 'history',
  request: wantedSchema,
  reply: answerSchema,
  timeoutMs: liveTimeoutMs,
  serve: ({ history }, { firstStep, lastStep, topicId, groups }, done) => {
    const intervals = intervalsOf(firstStep, lastStep)
    const values = groups
      ? { sections: history.ofGroups(groups, intervals) }
      : topicId !== undefined
        ? { sections: history.ofTopic(topicId, intervals) }
        : { sections: history.ofCluster(intervals), commits: history.commitsIn(intervals) }
    done({ value: { measured: history.measuredIn(intervals), ...values } })
  },
}

/** What a request is about, and the topics whose partitions it covers. The list is empty for the whole cluster. */
interface Subject extends Pick<Wanted, 'topicId' | 'groups'> {
  readonly topics: readonly TopicMetadata[]
}

function* handleRates(context: Context, request: ApiRequest<'rates'>): ReplyTask<'rates'> {
  const { topics, ...subject } = subjectOf(context, request)
  const steps = { firstStep: stepAt(request.body.sinceMs ?? 0), lastStep: lastSampledStep(context) }
  const intervals = intervalsOf(steps.firstStep, steps.lastStep)
  const { answers } = yield* askNodes(context, historyMethod, { ...steps, ...subject })
  return {
    timesMs: intervals.map(({ lastStep }) => (lastStep + 1) * stepMs),
    ...seriesOf({ topics, ...subject }, intervals, [...answers.values()]),
    missing: context.cluster.nodeIds().filter((node) => !answers.has(node)),
  }
}

function subjectOf(context: Context, request: ApiRequest<'rates'>): Subject {
  const { topic: topicName, group } = request.body
  const metadata = context.metadata()
  if (group === undefined) {
    if (topicName === undefined) return { topics: [] }
    const topic = metadata.topicByName(topicName)
    if (topic === undefined) throw unknownTopic(shownName(topicName))
    return { topicId: topic.id, topics: [topic] }
  }
  const { groups } = metadata.state
  if (!groups.all.has(group)) throw new QuorateError('QUORATE_UNKNOWN_GROUP', shownName(group))
  const all = groups.ofName(group).map((record) => groupAtTopic(context, record))
  const found =
    topicName === undefined
      ? all.filter(({ topic }) => seesTopic(context, request, topic.name))
      : [atTopic(context, { ...request, group }, all, shownName(topicName))]
  // Replayed dead letters are delivered from the group's dead-letter queue.
  const queue = letterTopicOf(metadata.state, group)
  return {
    topics: found.map(({ topic }) => topic),
    groups: found.flatMap(({ record, topic }) =>
      [topic, ...(queue ? [queue] : [])].map(({ id }) => ({ groupId: record.id, topicId: id })),
    ),
  }
}

function seriesOf(
  { topics, topicId, groups }: Subject,
  intervals: readonly SampleInterval[],
  answers: readonly Answer[],
): Omit<RatesReply, 'timesMs' | 'missing'> {
  const merged = new MergedHistory(answers, sectionKeys(topics))
  const perSecond = (name: SeriesName): (number | null)[] =>
    intervals.map(({ steps }, at) => {
      const count = merged.count(name, at)
      return count === null ? null : rounded((1000 * count) / (steps * stepMs))
    })
  const ofTopics = () => ({ produced: perSecond('records'), producedBytes: perSecond('bytes') })
  const ofGroups = () => ({ acknowledged: perSecond('acknowledged'), failed: perSecond('failed') })
  if (groups !== undefined) {
    const partitions = topics.reduce((sum, topic) => sum + topic.partitions.length, 0)
    const lags = intervals.map((_, at) => merged.lag(partitions, at))
    return { ...ofGroups(), lag: lags.map((at) => at.lag), lagAgeMs: lags.map((at) => at.ageMs) }
  }
  if (topicId !== undefined) return ofTopics()
  const commits = answers.flatMap((answer) => answer.commits ?? [])
  const quantiles = (quantile: number): (number | null)[] =>
    intervals.map((_, at) => commitQuantileMs(commits, quantile, at))
  return { ...ofTopics(), ...ofGroups(), commitP50Ms: quantiles(0.5), commitP99Ms: quantiles(0.99) }
}

export const ratesModule = handlerModule({ rates: handleRates }, [historyMethod])
