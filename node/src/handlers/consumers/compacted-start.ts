// Refuses a new native group that wants to start among compacted records. Such a group reads only a partition's original
// entries, so it would silently miss the records that exist only as compaction's copies.

import { type GroupStart, QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { Task } from '../../api/task.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { kept } from '../../partition/parts/kept.ts'
import type { Needs } from '../common/context.ts'
import { callAll } from '../common/peer-calls.ts'

type Context = Needs<'host' | 'cluster' | 'peers' | 'held'>

/** Returns the ids of the topics in which a record stored at or after `timeMs` exists only as compaction's copy. */
export const compactedMethod: PeerMethod<
  { readonly topicIds: readonly number[]; readonly timeMs: number },
  readonly number[],
  Context
> = {
  name: 'compacted-since',
  request: s.inline({ topicIds: s.list(s.integer), timeMs: s.number }),
  reply: s.list(s.integer),
  serve: ({ held }, { topicIds, timeMs }, done) => {
    const asked = new Set(topicIds)
    const found = new Set<number>()
    for (const { leadership } of held.led.values()) {
      const { host, machine } = leadership
      if (!asked.has(host.shard.topicId)) continue
      const last = machine
        .part(kept)
        .ranges.findLast((each) => each.firstOffset < machine.logStart.offset)
      if (last !== undefined && last.lastStoredMs >= timeMs) found.add(host.shard.topicId)
    }
    done({ value: [...found] })
  },
}

/**
 * Throws QUORATE_OFFSET_OUT_OF_RANGE if the group would miss records of one of these topics. A partition whose leader does
 * not answer is not checked. If the group misses records there, its leader counts them as lost.
 */
export function* checkStart(
  context: Context,
  group: string,
  from: GroupStart,
  topics: readonly TopicMetadata[],
): Task {
  const topicIds = topics.flatMap(({ id, config }) => (config.cleanupPolicy ? id : []))
  if (from === 'latest' || topicIds.length === 0) return
  const timeMs = from === 'earliest' ? 0 : from.timeMs
  const compacted = (yield* callAll(context, compactedMethod, { topicIds, timeMs })).answers.flat()
  const topic = topics.find(({ id }) => compacted.includes(id))
  if (topic === undefined) return
  const detail = `the new group ${group} cannot start among the compacted records of ${topic.name}; start it from 'latest', or read these records with a stream or a Kafka consumer`
  throw new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', detail)
}
