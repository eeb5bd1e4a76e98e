// Collects the offsets of a native group from the partition leaders, so that Kafka's tools can show its lag.

import { type PartitionName, QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { Task } from '../../scheduling/task.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { groupAtTopic } from '../common/group-lookup.ts'
import { pagesOfPartitions } from '../common/page.ts'
import { callAll } from '../common/peer-calls.ts'

type CursorRow = readonly [topicId: number, partition: number, term: number, offset: number]

/** The RPC that returns the offset of each group's oldest unsettled record, in the partitions that a node leads. */
export const nativeOffsetsMethod: PeerMethod<
  { readonly groupIds: readonly number[] },
  readonly CursorRow[],
  Needs<'groups'>
> = {
  name: 'group-offsets',
  request: s.inline({ groupIds: s.list(s.integer) }),
  reply: s.list(s.tuple(s.integer, s.integer, s.integer, s.integer)),
  serve: ({ groups }, { groupIds }, done) => {
    const led = groupIds.flatMap((groupId) => groups.ledOf(groupId))
    done({
      value: led.map((each) => [
        each.group.topicId,
        each.partition,
        each.term,
        each.state().offset ?? -1,
      ]),
    })
  },
}

type NativeOffset = PartitionName & { readonly offset: number }

/** Returns a native group's first unsettled offset in each partition. Throws QUORATE_NO_LEADER if one is unknown. */
export function* nativeOffsets(
  context: Needs<'metadata' | 'peers'>,
  name: string,
): Task<NativeOffset[]> {
  const records = context.metadata().state.groups.ofName(name)
  const atTopics = records.map((record) => groupAtTopic(context, record))
  const partitions = atTopics.reduce((sum, { topic }) => sum + topic.partitions.length, 0)
  const offsets = new Map<string, NativeOffset>()
  for (const page of pagesOfPartitions(atTopics, ({ topic }) => topic.partitions.length)) {
    const groupIds = page.map(({ record }) => record.id)
    const { answers } = yield* callAll(context, nativeOffsetsMethod, { groupIds })
    // If two nodes claim to lead a partition, the answer with the higher term wins.
    const byTerm = answers.flat().sort((one, other) => one[2] - other[2])
    for (const [topicId, partition, , offset] of byTerm)
      offsets.set(shardKey({ topicId, partition }), { topicId, partition, offset })
  }
  if (offsets.size < partitions) throw new QuorateError('QUORATE_NO_LEADER')
  return [...offsets.values()]
}
