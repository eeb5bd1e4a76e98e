// Routes a request to the dead-letter index, which is at the leader of `$dlq.<group>`. A dead letter is either in its
// original partition, in transit, or in the dead-letter queue. So that none in transit is missed, the caller first asks
// the partitions how many they have moved. The leader of the queue then answers once that many have arrived.

import { letterTopicName, QuorateError } from '@quorate/protocol'
import { type Schema, type Shape, s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { letterTopicOf } from '../../metadata/letter-topics.ts'
import type { DeadLetterIndex } from '../../partition/dead-letters/dead-letter-index.ts'
import type { LedGroup } from '../../partition/delivery/local-groups.ts'
import { deadlineIn, sleep, type Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { callPeer } from '../common/peer-calls.ts'

type Context = Needs<'host' | 'cluster' | 'metadata' | 'peers' | 'deadLetterIndexes'>

export type Given = readonly [groupId: number, partition: number, count: number]
export const givenSchema: Schema<readonly Given[]> = s.list(
  s.tuple(s.integer, s.integer, s.integer),
)

export const indexRequestFields = {
  group: s.text,
  /** How many dead letters each partition has moved to `$dlq.<group>`. `awaitIndex` waits for them to arrive. */
  given: givenSchema,
  /**
   * How many dead letters each partition has moved or is about to move. `awaitIndex` also waits for these to arrive,
   * unless the dead-letter queue is full.
   */
  promised: s.optionalOrUndefined(givenSchema),
}
export type IndexRequest = Shape<typeof indexRequestFields>

export function givenBy(all: readonly LedGroup[], countOf: (led: LedGroup) => number): Given[] {
  return all
    .map((led): Given => [led.group.id, led.partition, countOf(led)])
    .filter(([, , count]) => count > 0)
}

const waitMs = limits.peerQuestionTimeoutMs / 4
const pollMs = 10

export function* callIndexLeader<Body extends IndexRequest, Answer>(
  context: Context,
  method: PeerMethod<Body, Answer, never>,
  body: Body,
): Task<CallResult<Answer>> {
  const topic = letterTopicOf(context.metadata().state, body.group)
  const node = topic && context.cluster.leaders.get({ topicId: topic.id, partition: 0 })?.node
  if (node === undefined || !context.cluster.isUp(node)) return { error: noLeader(body.group) }
  return yield* callPeer(context, node, method, body)
}

/**
 * Returns the group's dead-letter index, once it contains the dead letters that the partitions have moved
 * (`given`). Unless the queue is full, it also waits for those that they are about to move (`promised`). It throws
 * if this node does not lead the dead-letter queue, or if the dead letters do not arrive in time.
 */
export function* awaitIndex(
  context: Context,
  { group, given, promised = [] }: IndexRequest,
): Task<DeadLetterIndex> {
  const index = context.deadLetterIndexes.ofGroup(group)
  if (index === undefined) throw noLeader(group)
  const askedMs = index.leadership.host.logTimeMs()
  const deadline = yield* deadlineIn(waitMs)
  const hasArrived = ([groupId, partition, count]: Given): boolean =>
    index.deadLetters.tallyOf(groupId, partition).arrived >= count
  const isWhole = (): boolean =>
    given.every(hasArrived) &&
    (index.isFull || promised.every(hasArrived)) &&
    (given.length === 0 || !index.lacksCopy(askedMs))
  while (!isWhole()) {
    if (deadline.leftMs() === 0) {
      const detail = `dead letters are still being moved to ${letterTopicName(group)}`
      throw new QuorateError('QUORATE_OVERLOADED', detail)
    }
    yield* sleep(pollMs)
    if (index !== context.deadLetterIndexes.ofGroup(group)) throw noLeader(group)
  }
  return index
}

function noLeader(group: string): QuorateError {
  return new QuorateError('QUORATE_NO_LEADER', `${letterTopicName(group)}/0`)
}
