// Adds partitions to a topic, for `alter` and for Kafka's CreatePartitions. Unless the caller forces the change, the
// nodes are first asked whether the topic remembers idempotency keys or is used by clients of earlier releases. That
// check only guards against mistakes, because it is not atomic with the change.

import { QuorateError } from '@quorate/protocol'
import { s, topicOptions, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { growthRefusal } from '../../metadata/execute-topics.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { idempotencyWindowOf } from '../../metadata/topic-config.ts'
import { idempotencyKeys } from '../../partition/parts/idempotency-keys.ts'
import { deadlineIn, type Task } from '../../scheduling/task.ts'
import { counted, topicOptionText } from '../../text/units.ts'
import type { Needs } from '../common/context.ts'
import { applyChange } from '../common/metadata.ts'
import { callAll } from '../common/peer-calls.ts'
import { awaitUsable } from './await-usable.ts'

export type GrowthContext = Needs<'metadata' | 'metadataLog' | 'peers' | 'plan'>

/** How long the check waits for every partition to have a leader. It is long enough for an election. */
const leadersWaitMs = 3000
const retryMs = 100

const useSchema = s.inline({
  /** The partitions that the node leads. `remembersKeys` covers only these. */
  led: s.list(s.count),
  remembersKeys: s.flag,
  olderClients: s.count,
})

/** Asks a node whether a topic remembers idempotency keys there, and how many older clients use it. */
export const topicUseMethod: PeerMethod<
  { readonly topicId: number },
  ValueOf<typeof useSchema>,
  Needs<'held' | 'olderClients'>
> = {
  name: 'topic-use',
  request: s.inline({ topicId: s.count }),
  reply: useSchema,
  serve: ({ held, olderClients }, { topicId }, done) => {
    const leaders = [...held.led.values()]
      .map(({ leadership }) => leadership)
      .filter(({ host }) => host.shard.topicId === topicId)
    const remembersKeys = leaders.some(({ host, machine }) =>
      machine.part(idempotencyKeys).remembersAny(host.logTimeMs()),
    )
    const led = leaders.map(({ host }) => host.shard.partition)
    done({ value: { led, remembersKeys, olderClients: olderClients.countUsing(topicId) } })
  },
}

/** Throws if the topic cannot have that many partitions. This node's metadata must be up to date. */
export function checkGrowth(context: Needs<'metadata'>, topic: TopicMetadata, count: number): void {
  const refusal = growthRefusal(context.metadata().state, topic, count)
  if (refusal !== undefined) throw new QuorateError(refusal.code, refusal.detail)
}

/** Describes each reason why adding partitions to the topic needs `force` at the moment. */
export function* growthRisks(context: Needs<'peers'>, topic: TopicMetadata): Task<string[]> {
  const { id: topicId, name, config, partitions } = topic
  const deadline = yield* deadlineIn(leadersWaitMs)
  for (;;) {
    const { answers, failures } = yield* callAll(context, topicUseMethod, { topicId })
    const led = new Set(answers.flatMap((answer) => answer.led))
    const isComplete = failures.length === 0 && partitions.every((each) => led.has(each.partition))
    if (!isComplete && (yield* deadline.backOff(retryMs))) continue
    const window = topicOptionText(topicOptions.idempotencyWindowMs, idempotencyWindowOf(config))
    const older = answers.reduce((sum, answer) => sum + answer.olderClients, 0)
    return [
      answers.some((answer) => answer.remembersKeys) &&
        `${name} remembers idempotency keys, each for ${window} after its record is delivered or stored, and a send that is repeated after partitions were added can be stored again`,
      older > 0 &&
        `clients of an earlier release use ${name} over ${counted(older, 'connection')}, and they fail once it has more partitions`,
      !isComplete &&
        `a node or a leader of ${name} does not answer, so it is unknown whether idempotency keys or clients of an earlier release are affected`,
    ].filter((risk) => risk !== false)
  }
}

/** Adds the partitions, and waits briefly until every running node knows them and their leaders. */
export function* grow(context: GrowthContext, topic: TopicMetadata, partitions: number): Task {
  const topicId = topic.id
  const origins = context.plan.restore?.origins ?? []
  const restores = origins.filter(({ lastIndex }) => topicId <= lastIndex).length
  yield* applyChange(context, { kind: 'grow-topic', topicId, partitions, restores })
  yield* awaitUsable(context, topicId)
}
