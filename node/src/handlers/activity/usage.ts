// `usage` returns the size and the current rate of each topic that the caller may describe. Any replica can answer for
// a partition, so the figures stay known while it has no leader. Pages are ordered by topic name.

import { validTopicName } from '@quorate/protocol'
import { groupBy, s, type TopicUsage, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest } from '../../api/request.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { intervalsOf, stepMs } from '../../observe/time-series.ts'
import type { ReplicaMeter } from '../../partition/activity/replica-meter.ts'
import { startOffsetOf } from '../../partition/interface/replica-description.ts'
import { delays } from '../../partition/parts/delays.ts'
import { mapInSteps } from '../../scheduling/steps.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { firstToAsk, firstWithinInSteps } from '../common/page.ts'
import { servedInSteps } from '../common/peer-calls.ts'
import { seesTopic } from '../common/visibility.ts'
import { askNodes, lastSampledStep, liveTimeoutMs } from './ask-nodes.ts'
import { MergedHistory, rounded, sectionKeys, sectionsSchema } from './merge.ts'

type Context = Needs<
  'guard' | 'cluster' | 'metadata' | 'peers' | 'held' | 'history' | 'host' | 'shares' | 'reports'
>

/** The number of steps over which the current rate is averaged. */
const rateSteps = 3

const wantedSchema = s.inline({ topicIds: s.list(s.integer), lastStep: s.integer })
const replicaSchema = s.inline({
  partition: s.number,
  applied: s.number,
  records: s.number,
  sizeBytes: s.number,
  delayed: s.number,
})
const answerSchema = s.inline({
  measured: s.list(s.flag),
  /** One item for each requested topic. */
  topics: s.list(s.inline({ replicas: s.list(replicaSchema), sections: sectionsSchema })),
})
type ReplicaUsage = ValueOf<typeof replicaSchema>
type Answer = ValueOf<typeof answerSchema>

const usageMethod: PeerMethod<ValueOf<typeof wantedSchema>, Answer, Context> = {
  name: 'usage',
  request: wantedSchema,
  reply: answerSchema,
  timeoutMs: liveTimeoutMs,
  serve: servedInSteps(function* ({ history }, { topicIds, lastStep }) {
    const intervals = intervalsOf(lastStep + 1 - rateSteps, lastStep)
    const wanted = new Set(topicIds)
    const own = [...history.meters()].filter(({ shard }) => wanted.has(shard.topicId))
    const meters = groupBy(own, ({ shard }) => shard.topicId)
    const topics = yield* mapInSteps(topicIds, (topicId) => ({
      replicas: meters.get(topicId)?.flatMap(replicaUsage) ?? [],
      sections: history.ofTopic(topicId, intervals),
    }))
    return { measured: history.measuredIn(intervals), topics }
  }, liveTimeoutMs),
}

function replicaUsage({ shard, replica }: ReplicaMeter): ReplicaUsage | [] {
  const [host, machine] = [replica.host(), replica.machine()]
  if (host === undefined || machine === undefined) return []
  // A replica that has restarted applies the end of its log only once it has a leader, and would report too little.
  if (host.leaderNode === undefined && host.applied < host.log.lastIndex) return []
  return {
    partition: shard.partition,
    applied: machine.applied.index,
    records: machine.recordsFrom(startOffsetOf(machine, host)),
    sizeBytes: host.log.sizeBytes,
    delayed: machine.part(delays).size,
  }
}

function* handleUsage(context: Context, request: ApiRequest<'usage'>): ReplyTask<'usage'> {
  const { after = '' } = request.body
  const left = context
    .metadata()
    .topics()
    .filter(({ name }) => name > after && validTopicName(name) && seesTopic(context, request, name))
  const asked = firstToAsk(left, (topic) => topic)
  const wanted = { topicIds: asked.map(({ id }) => id), lastStep: lastSampledStep(context) }
  const { answers: byNode } = yield* askNodes(context, usageMethod, wanted)
  const answers = [...byNode.values()]
  const usages = mapInSteps(asked, (topic, at) => ({
    topic: topic.name,
    ...sizeOf(topic, answers, at),
    ...ratesOf(topic, answers, at),
  }))
  const all = yield* context.shares.unhurried(request.caller, usages)
  const topics = yield* context.shares.unhurried(request.caller, firstWithinInSteps(all))
  return { topics, ...(topics.length < left.length && { next: topics.at(-1)!.topic }) }
}

/** Sums the most advanced replica of each partition. `at` is the topic's position in the answers. */
function sizeOf(topic: TopicMetadata, answers: readonly Answer[], at: number): Partial<TopicUsage> {
  const latest = new Map<number, ReplicaUsage>()
  for (const replica of answers.flatMap(({ topics }) => topics[at]?.replicas ?? [])) {
    const known = latest.get(replica.partition)
    if (known === undefined || known.applied < replica.applied)
      latest.set(replica.partition, replica)
  }
  if (latest.size < topic.partitions.length) return {}
  const sum = (name: keyof ReplicaUsage): number =>
    [...latest.values()].reduce((total, replica) => total + replica[name], 0)
  return { records: sum('records'), sizeBytes: sum('sizeBytes'), delayed: sum('delayed') }
}

function ratesOf(
  topic: TopicMetadata,
  answers: readonly Answer[],
  at: number,
): Partial<TopicUsage> {
  const merged = new MergedHistory(
    answers.map(({ measured, topics }) => ({ measured, sections: topics[at]?.sections ?? {} })),
    sectionKeys([topic]),
  )
  const perSecond = (name: 'records' | 'bytes'): number | undefined => {
    const counts = Array.from({ length: rateSteps }, (_, step) => merged.count(name, step))
    const known = counts.filter((count) => count !== null)
    const sum = known.reduce((total, count) => total + count, 0)
    return known.length === 0 ? undefined : rounded((1000 * sum) / (known.length * stepMs))
  }
  const [recordsPerSecond, bytesPerSecond] = [perSecond('records'), perSecond('bytes')]
  if (recordsPerSecond === undefined || bytesPerSecond === undefined) return {}
  return { recordsPerSecond, bytesPerSecond }
}

export const usageModule = handlerModule({ usage: handleUsage }, [usageMethod])
