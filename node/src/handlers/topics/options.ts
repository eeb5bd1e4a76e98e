// `create`, `alter` and `list` manage topics. The topic options come from a table in the protocol package, so a new
// option needs no change here.

import {
  QuorateError,
  subjectMatches,
  type TopicSummary,
  topicPatternRule,
  validTopicName,
  validTopicPattern,
} from '@quorate/protocol'
import { topicOptionList } from '@quorate/protocol/private'
import { type ApiRequest, invalidRequest } from '../../api/request.ts'
import { kafkaLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { defaultReplicas } from '../../metadata/execute-nodes.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { wantedReplicas } from '../../metadata/state.ts'
import { nativeConfig, reportedOptions } from '../../metadata/topic-config.ts'
import type { Task } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { applyChange, catchUpMethod, reachLevel, synchronize } from '../common/metadata.ts'
import { firstWithinInSteps } from '../common/page.ts'
import { callAll } from '../common/peer-calls.ts'
import { countsField, missingTopic, visibleTopics } from '../common/topic-lookup.ts'
import { awaitLeadersMethod } from './await-usable.ts'
import { checkGrowth, grow, growthRisks, topicUseMethod } from './grow.ts'

type Context = Needs<
  'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'plan' | 'shares'
>

function* handleCreate(context: Context, request: ApiRequest<'create'>): ReplyTask<'create'> {
  const { topic: name, body } = request
  const {
    partitions = limits.autoCreatePartitions,
    replicas = defaultReplicas(context.metadata().state),
    ...config
  } = body
  yield* applyChange(context, { kind: 'create-topic', name, partitions, replicas, config })
  return summaryNow(context, name)
}

function* handleAlter(context: Context, request: ApiRequest<'alter'>): ReplyTask<'alter'> {
  const { topic: name, body } = request
  const { partitions, force, keepData, ...settings } = body
  const isAltered = Object.keys(settings).length > 0
  if (!isAltered && partitions === undefined) {
    const options = ['partitions', 'replicas', ...topicOptionList.map((option) => option.name)]
    throw invalidRequest(`there is nothing to change; give at least one of ${options.join(', ')}`)
  }
  // Check the new partition count first and add the partitions last, so that a refused request changes nothing.
  const grown =
    partitions === undefined
      ? undefined
      : yield* topicToGrow(context, name, partitions, force === true)
  const { replicas, ...config } = settings
  if (keepData) yield* reachLevel(context, kafkaLevel)
  const change = { name, config, replicas, ...(keepData && { keepData }) }
  if (isAltered) yield* applyChange(context, { kind: 'alter-topic', ...change })
  // The client's next record may depend on the new limit, and may go to any leader.
  if (config.maxMessageBytes !== undefined) yield* callAll(context, catchUpMethod, {})
  if (grown !== undefined && partitions !== undefined) yield* grow(context, grown, partitions)
  return summaryNow(context, name)
}

/** Returns the topic if it may grow to `count` partitions, or undefined if it has that many. Throws otherwise. */
function* topicToGrow(
  context: Context,
  name: string,
  count: number,
  isForced: boolean,
): Task<TopicMetadata | undefined> {
  yield* reachLevel(context, kafkaLevel)
  yield* synchronize(context)
  const topic = context.metadata().topicByName(name)
  if (topic === undefined) throw missingTopic(name)
  checkGrowth(context, topic, count)
  if (count === topic.partitions.length) return undefined
  const risks = isForced ? [] : yield* growthRisks(context, topic)
  if (risks.length > 0) throw new QuorateError('QUORATE_TOPIC_IN_USE', risks.join('; '))
  return topic
}

function summaryNow(context: Context, name: string): TopicSummary {
  const topic = context.metadata().topicByName(name)
  // The topic may have been deleted right after the change. The reply then contains only its name.
  return topic === undefined ? ({ topic: name } as TopicSummary) : summaryOf(context, topic)
}

function* handleList(context: Context, request: ApiRequest<'list'>): ReplyTask<'list'> {
  const { pattern, after = '' } = request.body
  if (pattern !== undefined && !validTopicPattern(pattern))
    throw invalidRequest(`pattern must be ${topicPatternRule}`)
  const visible = yield* visibleTopics(context, request)
  // Dead-letter queues are left out, because programs often describe or delete every listed topic, and older
  // clients refuse names that start with `$dlq.`.
  const all = visible.filter(({ name }) => validTopicName(name))
  if (pattern === undefined) {
    // A request without a pattern comes from a client that does not use paging. All topics must then fit in one
    // reply, so options that have their default value are left out.
    return { topics: all.map((topic) => summaryOf(context, topic, nativeConfig(topic.config))) }
  }
  const left = all.filter(({ name }) => name > after && subjectMatches(pattern, name))
  const topics = yield* context.shares.unhurried(
    request.caller,
    firstWithinInSteps(summariesOf(context, left)),
  )
  return {
    topics,
    ...(topics.length < left.length && { next: left[topics.length - 1]!.name }),
  }
}

/** Builds the summaries lazily, so that a page costs nothing for the topics of later pages. */
function* summariesOf(context: Context, topics: readonly TopicMetadata[]): Iterable<TopicSummary> {
  for (const topic of topics) yield summaryOf(context, topic)
}

export function summaryOf(
  context: Needs<'cluster' | 'metadata'>,
  topic: TopicMetadata,
  options = reportedOptions(topic.config, context.metadata().state.level),
): TopicSummary {
  const { closingTopics } = context.metadata().state
  return {
    topic: topic.name,
    topicId: context.cluster.topicIds.toClient(topic.id),
    partitions: topic.partitions.length,
    replicas: wantedReplicas(topic),
    ...options,
    ...countsField(topic),
    ...(closingTopics.has(topic.id) && { closing: true }),
  }
}

export const topicOptionsModule = handlerModule(
  {
    create: handleCreate,
    alter: handleAlter,
    list: handleList,
  },
  [awaitLeadersMethod, topicUseMethod],
)
