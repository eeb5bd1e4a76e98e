// Discards a group's dead letters after a reset (groups/reset.ts). It removes from `$dlq.<group>` those that each
// partition had moved there before its reset. Dead letters that are created after the reset are kept. Every step is
// idempotent.

import { type GroupReset, QuorateError } from '@quorate/protocol'
import { groupBy, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { AnyRequest, CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import type { PartitionReset } from '../../partition/delivery/local-groups.ts'
import type { Needs } from '../common/context.ts'
import { adminDeadlineMs } from '../common/metadata.ts'
import { callIndexLeader, type Given, indexRequestFields, withIndex } from './at-index.ts'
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
  serve: (context, forget, done) =>
    withIndex(context, forget, done, (index) => {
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
      const answer = { value: { skipped: below.map(({ length }) => length), next } }
      const skipped = new Set(below.flat().map(({ offset }) => offset))
      if (dryRun) done(answer)
      else
        index.take(
          'discard',
          meant.flat(),
          (taken) => done('error' in taken ? taken : answer),
          ({ offset }) => (skipped.has(offset) ? 'skipped' : undefined),
        )
    }),
}

/**
 * Discards the dead letters step by step, and calls `done`. On an error, it fails the request and does not call `done`.
 */
export function forgetDeadLetters(
  context: Context,
  request: AnyRequest,
  { id, name: group }: GroupRecord,
  resets: readonly PartitionReset[],
  dryRun: boolean,
  done: (reset: GroupReset) => void,
): void {
  const given = resets.map(({ partition, moved = 0 }): Given => [id, partition, moved])
  const partitions = resets.map(({ moved: _moved, ...reset }) => reset)
  const wanted = { group, given, targets: resets.map(({ to }) => to), dryRun }
  const step = (
    from: number,
    untilMs = context.host.monotonicMs() + limits.groupStartWaitMs,
  ): void => {
    const answered = (outcome: CallResult<Forgotten>): void => {
      if ('value' in outcome) {
        const { skipped, next } = outcome.value
        for (const [at, count] of skipped.entries()) partitions[at]!.skipped += count
        if (next === undefined) done({ partitions })
        else context.host.after(0, () => step(next))
        return
      }
      const leftMs =
        Math.min(untilMs, adminDeadlineMs(context, request)) - context.host.monotonicMs()
      if (leftMs <= retryMs || !outcome.error.retriable) throw failure(outcome.error, dryRun)
      context.host.after(retryMs, () => step(from, untilMs))
    }
    callIndexLeader(context, forgetMethod, { ...wanted, from }, request.guard(answered))
  }
  if (given.every(([, , count]) => count === 0)) done({ partitions })
  else step(0)
}

function failure({ code, detail = 'dead letters' }: QuorateError, dryRun: boolean): QuorateError {
  if (dryRun)
    return new QuorateError(code, `${detail}; nothing was reset`, { outcome: 'not-applied' })
  const text = `the group was reset, but it may still have its old dead letters: ${detail}`
  return new QuorateError('QUORATE_UNKNOWN_OUTCOME', text)
}
