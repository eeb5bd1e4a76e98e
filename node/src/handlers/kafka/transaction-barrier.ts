// The *barrier* delays a query for the end offset of a compacted partition while a Kafka transaction there is
// committing. Kafka Streams and Connect restore their state by reading up to that offset, and must not miss a commit of
// their predecessor. In Kafka, the offset includes the records of open transactions, so the reader waits for their
// outcome. Here those records have no offsets yet, so the query must wait instead.
//
// It need not wait for every open transaction, because both programs fence their predecessor before they restore.
// Connect aborts its transaction with InitProducerId. In Streams, the rebalance makes the group refuse its offsets, and
// the commit with them. test/kafka/barrier-model.test.ts checks this, and that a narrower barrier is unsafe. A thread of
// Streams that has consumed nothing yet commits without offsets. Nothing fences it, so no barrier is safe against it.

import type { Caller } from '../../api/caller.ts'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import type { LedHolds } from '../../partition/held/node-holds.ts'
import {
  kafkaHoldsIn,
  type TransactionProgress,
} from '../../partition/kafka/transaction-reports.ts'
import { holds } from '../../partition/parts/holds.ts'
import { all, type Deadline, deadlineIn, type Task, within } from '../../scheduling/task.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import type { Needs } from '../common/context.ts'
import { confirmedPosition, type LocalPartition } from './partitions.ts'
import { askProgress } from './transaction-progress.ts'

export type BarrierContext = Needs<'cluster' | 'held' | 'metadata' | 'peers'>

/** The Kafka transactions that a partition's leader held when the query arrived. */
interface HeldAtQuery {
  readonly led: LedHolds
  readonly ids: readonly string[]
}

const [pauseMsMin, pauseMsMax] = [5, 40]
const waitForAllMs = 20_000

/**
 * Returns how long a query may wait. Below `sizeLevel`, it waits for every open transaction, and must outlast them.
 * Repeating a short query would never succeed if transactions overlap, because each attempt finds a new one.
 */
export function barrierWaitMsMax({ cluster }: BarrierContext): number {
  return cluster.level.has(sizeLevel) ? limits.kafkaBarrierWaitMs : waitForAllMs
}

export function hasBarrier({ topic }: LocalPartition): boolean {
  return topic.config.cleanupPolicy?.includes('compact') === true
}

/** Returns true if the query must wait for a transaction. `stage` is undefined if the coordinator has not answered. */
export function isAwaited(stage: TransactionProgress['stage'] | undefined): boolean {
  return stage !== 'open' && stage !== 'ended'
}

/**
 * Waits up to `waitMs` until the transactions that are committing now have been released or dropped. Returns a Kafka
 * error code for each partition.
 */
export function* passBarrier(
  context: BarrierContext,
  caller: Caller,
  partitions: readonly LocalPartition[],
  waitMs: number,
): Task<number[]> {
  const found = yield* all(partitions.map((local) => heldIn(context, local)))
  const deadline = yield* deadlineIn(waitMs)
  const ids = found.flatMap((each) => each?.ids ?? [])
  const progress =
    ids.length > 0 ? yield* within(deadline.leftMs(), askProgress(context, ids)) : undefined
  function* pass(held: HeldAtQuery | undefined): Task<number> {
    if (held === undefined) return kafkaErrors.NOT_LEADER_OR_FOLLOWER
    const ids = held.ids.filter((id) => isAwaited(progress?.get(id)?.stage))
    return yield* awaitEnds(caller, { ...held, ids }, deadline)
  }
  return yield* all(found.map(pass))
}

/** Returns undefined unless this node leads the partition. */
function* heldIn({ held }: BarrierContext, local: LocalPartition): Task<HeldAtQuery | undefined> {
  // Confirm the leadership first, because a deposed leader may lack batches that have been acknowledged.
  const confirmed = yield* confirmedPosition(local, 'latest')
  const led = held.led.get(shardKey({ topicId: local.topic.id, partition: local.partition }))
  if ('error' in confirmed || led === undefined) return undefined
  return { led, ids: kafkaHoldsIn(led.leadership.machine.part(holds)).map(({ id }) => id) }
}

function* awaitEnds(caller: Caller, { led, ids }: HeldAtQuery, deadline: Deadline): Task<number> {
  const applied = led.leadership.machine.part(holds)
  for (let pauseMs = pauseMsMin; ; pauseMs = Math.min(2 * pauseMs, pauseMsMax)) {
    if (led.leadership.scope.isCancelled) return kafkaErrors.NOT_LEADER_OR_FOLLOWER
    if (ids.every((id) => applied.get(id) === undefined)) return kafkaErrors.NONE
    if (caller.closed || !(yield* deadline.backOff(pauseMs)))
      return kafkaErrors.LEADER_NOT_AVAILABLE
  }
}
