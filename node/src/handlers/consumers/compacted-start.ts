// Refuses a new native group that wants to start among compacted records, as long as the cluster is below feature level 8.
// A leader of an earlier version reads only a partition's original entries for such a group, and could not deliver the survivors.

import { type GroupStart, QuorateError } from '@quorate/protocol'
import { s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { sizeLevel } from '../../limits/level.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { kept } from '../../partition/parts/kept.ts'
import { findPosition, type OffsetsAnswer } from '../../partition/reading/positions.ts'
import type { LeaderContext } from '../../partition/service/leader-service.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { callAll, servedBy } from '../common/peer-calls.ts'

type Context = Needs<'host' | 'cluster' | 'peers' | 'held'>

const startSchema = s.inline({
  topicIds: s.list(s.integer),
  timeMs: s.number,
  byTimestamp: s.optional(s.flag),
})
type Start = ValueOf<typeof startSchema>

/** Returns the ids of the topics in which a record at or after `timeMs` exists only as compaction's copy. */
export const compactedMethod: PeerMethod<Start, readonly number[], Context> = {
  name: 'compacted-since',
  request: startSchema,
  reply: s.list(s.integer),
  serve: servedBy(function* ({ held }, start) {
    const asked = new Set(start.topicIds)
    const found = new Set<number>()
    for (const { leadership } of [...held.led.values()]) {
      const { topicId } = leadership.host.shard
      if (asked.has(topicId) && (yield* startsAmongCopies(leadership, start))) found.add(topicId)
    }
    return [...found]
  }),
}

function* startsAmongCopies(leadership: LeaderContext, start: Start): Task<boolean> {
  const { machine } = leadership
  const last = machine
    .part(kept)
    .ranges.findLast((each) => each.firstOffset < machine.logStart.offset)
  if (last === undefined) return false
  if (!start.byTimestamp) return last.lastStoredMs >= start.timeMs
  const answer = yield* waitFor<OffsetsAnswer>((resume) => findPosition(leadership, start, resume))
  if ('error' in answer) throw new QuorateError(answer.error)
  return answer.offset < machine.logStart.offset
}

/**
 * Throws QUORATE_OFFSET_OUT_OF_RANGE if the group would miss records of one of these topics. A partition whose leader does
 * not answer is not checked. If the start lies among its survivors, a leader of an earlier version counts them as lost.
 * A leader of this version starts the group there, and the group then waits whenever an earlier version leads. A search
 * by timestamp reads the log and can fail, so such a start fails unless every node that is up has answered.
 */
export function* checkStart(
  context: Context,
  group: string,
  from: GroupStart,
  topics: readonly TopicMetadata[],
): Task {
  const topicIds = topics.flatMap(({ id, config }) => (config.cleanupPolicy ? id : []))
  if (from === 'latest' || topicIds.length === 0 || context.cluster.level.has(sizeLevel)) return
  const start = { topicIds, ...(from === 'earliest' ? { timeMs: 0 } : from) }
  const { answers, failures } = yield* callAll(context, compactedMethod, start)
  const compacted = answers.flat()
  const topic = topics.find(({ id }) => compacted.includes(id))
  if (topic === undefined) {
    const [failure] = failures
    if (failure === undefined || from === 'earliest' || !from.byTimestamp) return
    const detail = `the search for the start of the group ${group} has failed: ${failure.message}`
    throw new QuorateError(failure.retriable ? 'QUORATE_OVERLOADED' : failure.code, detail)
  }
  const detail = `the new group ${group} cannot start among the compacted records of ${topic.name} before the cluster has feature level ${sizeLevel}; finish the upgrade, start it from 'latest', or read these records with a stream or a Kafka consumer`
  throw new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', detail)
}
