// Looks up the topics of a subscription under the consumer protocol. This is done for each heartbeat, with the rights of
// its sender, so a member follows the topics that are created, grown and deleted, and the grants of its user.

import { isLetterTopic } from '@quorate/protocol'
import { onTopic } from '@quorate/protocol/private'
import type { Caller } from '../../api/caller.ts'
import type { TopicMetadata } from '../../metadata/state.ts'
import { isSameSubscription } from '../../partition/kafka/consumer-heartbeat.ts'
import type { KafkaSubscription, SubscribedTopics } from '../../partition/parts/consumer-change.ts'
import type { Steps } from '../../scheduling/steps.ts'
import type { Task } from '../../scheduling/task.ts'
import { type Authorizing, isAllowed } from '../common/authorize.ts'
import type { Needs } from '../common/context.ts'
import { findKafkaTopic, kafkaNameOf } from './topic-names.ts'
import { compileTopicPattern } from './topic-pattern.io.ts'

export type LookupContext = Authorizing & Needs<'shares'>

interface Lookup {
  readonly subscription: KafkaSubscription
  /** The index of the access table by which the rights were judged. */
  readonly accessIndex: number | undefined
  readonly topics: SubscribedTopics
  /** The ids of the topics that match the pattern, whatever the rights. It covers the ids up to `topics.metadataIndex`. */
  readonly matched: readonly number[]
}

/** Remembers the last lookup of one connection. Most heartbeats reuse it, and a pattern is matched once against each topic. */
export class SubscriptionLookup {
  #last: Lookup | undefined;

  /** Throws a `KafkaArgumentError` if the pattern is not valid. */
  *topicsOf(
    context: LookupContext,
    caller: Caller,
    subscription: KafkaSubscription,
  ): Task<SubscribedTopics> {
    const last =
      this.#last && isSameSubscription(this.#last.subscription, subscription)
        ? this.#last
        : undefined
    const isCurrent =
      last?.topics.metadataIndex === context.metadata().applied.index &&
      last.accessIndex === context.guard.current.table?.index
    if (isCurrent) return last.topics
    this.#last = yield* context.shares.paced(caller, lookUp(context, caller, subscription, last))
    return this.#last.topics
  }

  forget(): void {
    this.#last = undefined
  }
}

function* lookUp(
  context: LookupContext,
  caller: Caller,
  subscription: KafkaSubscription,
  last: Lookup | undefined,
): Steps<Lookup> {
  const { names, pattern } = subscription
  const metadataIndex = context.metadata().applied.index
  const accessIndex = context.guard.current.table?.index
  const matched = pattern === null ? [] : yield* match(context, pattern, last)
  const partitionCounts = new Map<number, number>()
  // A named topic stays assigned if the right to consume it is revoked, so that the member's fetches report the error.
  for (const name of names) {
    yield
    const topic = findKafkaTopic(context, { name })
    if (topic !== undefined) partitionCounts.set(topic.id, topic.partitions.length)
  }
  for (const topicId of matched) {
    yield
    const topic = context.metadata().topicById(topicId)
    if (topic === undefined || findKafkaTopic(context, { name: kafkaNameOf(topic) }) !== topic)
      continue
    if (isAllowed(context, caller, onTopic('consume', topic.name)))
      partitionCounts.set(topicId, topic.partitions.length)
  }
  return { subscription, accessIndex, matched, topics: { metadataIndex, partitionCounts } }
}

/** Returns the ids of the topics that match. A topic's id is the index of its creation, so new topics are easy to find. */
function* match(
  context: LookupContext,
  pattern: string,
  last: Lookup | undefined,
): Steps<number[]> {
  const metadata = context.metadata()
  const matched = last?.matched.filter((topicId) => !metadata.isDeleted(topicId)) ?? []
  // A pattern such as `.*` must not turn a consumer into a reader of all dead letters.
  const isCandidate = ({ id, name }: TopicMetadata): boolean =>
    id > (last?.topics.metadataIndex ?? 0) && (!isLetterTopic(name) || pattern.includes('__dlq'))
  const candidates = [...metadata.state.topics.values()].filter(isCandidate)
  if (last !== undefined && candidates.length === 0) return matched
  const matches = compileTopicPattern(pattern)
  for (const topic of candidates) {
    yield
    if (matches(kafkaNameOf(topic))) matched.push(topic.id)
  }
  return matched
}
