// The *barrier* delays a query for the end offset of a compacted partition until the partition's open Kafka
// transactions have ended. Kafka Streams and Connect restore their state by reading up to that offset. In Kafka, the
// offset includes the records of open transactions, so the reader waits for their outcome. Here those records have no
// offsets yet, so the query must wait instead.

import type { Caller } from '../../api/caller.ts'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import { limits } from '../../limits/limits.ts'
import { holds } from '../../partition/parts/holds.ts'
import { deadlineIn, type Task } from '../../scheduling/task.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { confirmedPosition, type LocalPartition } from './partitions.ts'

const [pauseMsMin, pauseMsMax] = [5, 100]

/** Waits until the Kafka transactions that are held now have been released or dropped, and returns a Kafka error code. */
export function* passBarrier(
  { held }: Needs<'held'>,
  caller: Caller,
  local: LocalPartition,
): Task<number> {
  if (!local.topic.config.cleanupPolicy?.includes('compact')) return kafkaErrors.NONE
  const deadline = yield* deadlineIn(limits.kafkaBarrierWaitMs)
  const key = shardKey({ topicId: local.topic.id, partition: local.partition })
  // Confirm the leadership first, because a deposed leader may lack batches that have been acknowledged.
  const confirmed = yield* confirmedPosition(local, 'latest')
  const led = held.led.get(key)
  if ('error' in confirmed || led === undefined) return kafkaErrors.NOT_LEADER_OR_FOLLOWER
  const applied = led.leadership.machine.part(holds)
  let awaited = [...applied.all()].filter(({ kafka }) => kafka !== undefined)
  for (let pauseMs = pauseMsMin; awaited.length > 0; pauseMs = Math.min(2 * pauseMs, pauseMsMax)) {
    if (caller.closed || !(yield* deadline.backOff(pauseMs)))
      return kafkaErrors.LEADER_NOT_AVAILABLE
    if (held.led.get(key) !== led) return kafkaErrors.NOT_LEADER_OR_FOLLOWER
    awaited = awaited.filter(({ id }) => applied.get(id) !== undefined)
  }
  return kafkaErrors.NONE
}
