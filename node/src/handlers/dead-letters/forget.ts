// Discards a group's dead letters after a reset (groups/reset.ts). It removes from `$dlq.<group>` those that each
// partition had moved there before its reset. Dead letters that are created after the reset are kept. Every step is
// idempotent.

import { type GroupReset, QuorateError } from '@quorate/protocol'
import { groupBy, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { deadlineIn, resultOf, sleep, type Task } from '../../api/task.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import type { PartitionReset } from '../../partition/delivery/local-groups.ts'
import type { Needs } from '../common/context.ts'
import { servedBy } from '../common/peer-calls.ts'
import { awaitIndex, callIndexLeader, type Given, indexRequestFields } from './at-index.ts'
import { lettersBetween } from './take.ts'

type Context = Needs<'host' | 'cluster' | 'metadata' | 'peers' | 'deadLetterIndexes'>

const forgetSchema = s.inline({
  ...indexRequestFields,
  /** The offset to which the group was reset in each partition, in the same order as `given`. */
  targets: s.list(s.integer),
  from: s.integer,
  dryRun: s.flag,
})
/**
 * The reply to one step of the discard. For each partition, `skipped` counts the discarded dead letters whose original
 * offset is below the reset's target. The group will not receive those records again.
 */
const forgottenSchema = s.inline({
  skipped: s.list(s.integer),
  next: s.optionalOrUndefined(s.integer),
})
type Forgotten = ValueOf<typeof forgottenSchema>

const retryMs = 50

export const forgetMethod: PeerMethod<ValueOf<typeof forgetSchema>, Forgotten, Context> = {
  name: 'group-letters-forget',
  request: forgetSchema,
  reply: forgottenSchema,
  serve: servedBy(function* (context, forget) {
    const index = yield* awaitIndex(context, forget)
    const { given, targets, from, dryRun } = forget
    const [all, next] = lettersBetween(index, from, Number.POSITIVE_INFINITY)
    const byPartition = groupBy(all, ({ originPartition }) => originPartition)
    const meant = given.map(([groupId, partition, count]) => {
      const letters = byPartition.get(partition) ?? []
      return letters.filter((letter) => letter.groupId === groupId && letter.serial < count)
    })
    const below = meant.map((letters, at) => {
      return letters.filter(({ originOffset }) => originOffset < targets[at]!)
    })
    const skipped = new Set(below.flat().map(({ offset }) => offset))
    if (!dryRun) {
      yield* resultOf((resume) =>
        index.take('discard', meant.flat(), resume, ({ offset }) =>
          skipped.has(offset) ? 'skipped' : undefined,
        ),
      )
    }
    return { skipped: below.map(({ length }) => length), next }
  }),
}

/** Discards the dead letters step by step. Those that the group will not receive again are added to `skipped`. */
export function* forgetDeadLetters(
  context: Context,
  { id, name: group }: GroupRecord,
  resets: readonly PartitionReset[],
  dryRun: boolean,
): Task<GroupReset> {
  const given = resets.map(({ partition, moved = 0 }): Given => [id, partition, moved])
  const partitions = resets.map(({ moved: _moved, ...reset }) => reset)
  const wanted = { group, given, targets: resets.map(({ to }) => to), dryRun }
  function* step(from: number): Task<Forgotten> {
    const deadline = yield* deadlineIn(limits.groupStartWaitMs)
    for (;;) {
      const outcome = yield* callIndexLeader(context, forgetMethod, { ...wanted, from })
      if ('value' in outcome) return outcome.value
      const { error } = outcome
      if (!error.retriable || !(yield* deadline.backOff(retryMs))) throw failure(error, dryRun)
    }
  }
  if (given.every(([, , count]) => count === 0)) return { partitions }
  for (let from = 0; ; ) {
    const { skipped, next } = yield* step(from)
    for (const [at, count] of skipped.entries()) partitions[at]!.skipped += count
    if (next === undefined) return { partitions }
    from = next
    yield* sleep(0)
  }
}

function failure({ code, detail = 'dead letters' }: QuorateError, dryRun: boolean): QuorateError {
  if (dryRun)
    return new QuorateError(code, `${detail}; nothing was reset`, { outcome: 'not-applied' })
  const text = `the group was reset, but it may still have its old dead letters: ${detail}`
  return new QuorateError('QUORATE_UNKNOWN_OUTCOME', text)
}
