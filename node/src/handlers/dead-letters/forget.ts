// Discards the dead letters that a reset (groups/reset.ts) replaces, which are those whose records the group receives
// again. It looks only at the dead letters that each partition had moved to `$dlq.<group>` before its reset. Below
// feature level 8, it discards all of those. Every step is idempotent.

import { expiryOf, type GroupReset, QuorateError } from '@quorate/protocol'
import { compactRecord, groupBy, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import type { DeadLetterIndex } from '../../partition/dead-letters/dead-letter-index.ts'
import type { PartitionReset } from '../../partition/delivery/local-groups.ts'
import { recordTest } from '../../partition/leases/header-filter.ts'
import type { IndexedDeadLetter } from '../../partition/parts/dead-letter-rows.ts'
import { deadlineIn, resultOf, sleep, type Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { servedBy } from '../common/peer-calls.ts'
import { awaitIndex, callIndexLeader, type Given, indexRequestFields } from './at-index.ts'
import { lettersBetween, readMatching } from './take.ts'

type Context = Needs<'host' | 'cluster' | 'metadata' | 'peers' | 'deadLetterIndexes'>

/** A partition's reset as its leader reports it. Below feature level 8, `skipped` includes `setAside`. */
export type ReportedReset = Omit<PartitionReset, 'setAside'> & Partial<PartitionReset>

const forgetSchema = s.inline({
  ...indexRequestFields,
  /**
   * The offset from which the group receives every record again in each partition, in the same order as `given`. That is
   * the target of the reset, or the end of the compacted records if the target is among them.
   */
  targets: s.list(s.integer),
  from: s.integer,
  dryRun: s.flag,
  /**
   * Which dead letters to keep, from feature level 8 on. `undeliverable` keeps those below the targets, and those whose
   * records have expired or do not match the group's filter. The latter must be read from the log.
   * `all` keeps every dead letter, and only counts them.
   */
  keeps: s.optional(s.oneOf('all', 'undeliverable')),
})
/**
 * The reply to one step of the discard. For each partition, `skipped` counts the dead letters whose records the group
 * will not receive again. With `keeps: 'all'`, it counts every dead letter. They were discarded unless the request has set `keeps`.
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
    const { given, targets, from, dryRun, keeps } = forget
    const [all, rest] = lettersBetween(index, from, Number.POSITIVE_INFINITY)
    const places = new Map(given.map(([, partition], at) => [partition, at]))
    const placeOf = ({ originPartition }: IndexedDeadLetter): number => places.get(originPartition)!
    const meant = all.filter((letter) => {
      const [groupId, , count = 0] = given[placeOf(letter)] ?? []
      return letter.groupId === groupId && letter.serial < count
    })
    const isBelow = (letter: IndexedDeadLetter): boolean =>
      letter.originOffset < targets[placeOf(letter)]!
    const toRead = keeps === 'undeliverable' ? meant.filter((letter) => !isBelow(letter)) : []
    const { chosen, unread: next = rest } = yield* undeliverable(context, index, toRead)
    const judged = meant.filter(({ offset }) => offset < (next ?? Number.POSITIVE_INFINITY))
    const skipped = new Set(keeps === 'all' ? judged : [...judged.filter(isBelow), ...chosen])
    const discarded = keeps ? judged.filter((letter) => !skipped.has(letter)) : judged
    if (!dryRun) {
      const offsets = new Set([...skipped].map(({ offset }) => offset))
      yield* resultOf((resume) =>
        index.take('discard', discarded, resume, ({ offset }) =>
          offsets.has(offset) ? 'skipped' : undefined,
        ),
      )
    }
    const byPlace = groupBy(skipped, placeOf)
    return { skipped: given.map((_, at) => byPlace.get(at)?.length ?? 0), next }
  }),
}

/** Selects the dead letters whose records have expired or do not match the filter. All must have the same group id. */
function* undeliverable(
  context: Context,
  index: DeadLetterIndex,
  letters: readonly IndexedDeadLetter[],
): ReturnType<typeof readMatching> {
  if (letters.length === 0) return { chosen: [] }
  const matches = recordTest(context.metadata().groupById(letters[0]!.groupId)?.filter)
  const nowMs = index.leadership.clusterTimeMs()
  return yield* readMatching(
    index,
    letters,
    (records, { offset, isDecodable }) =>
      isDecodable &&
      (expiryOf(compactRecord(records, offset).headers) <= nowMs || !matches(records, offset)),
  )
}

interface ForgetOptions {
  readonly dryRun: boolean
  readonly keepsSetAside: boolean
  /**
   * How long dead letters may be read, so that a reset with very many of them still meets its deadline. After that time,
   * all remaining dead letters are kept, because discarding one that the group cannot receive again would lose it.
   */
  readonly readMs: number
}

/** Discards the dead letters step by step, and returns the reply to the reset. */
export function* forgetDeadLetters(
  context: Context,
  { id, name: group }: GroupRecord,
  resets: readonly ReportedReset[],
  { dryRun, keepsSetAside, readMs }: ForgetOptions,
): Task<GroupReset> {
  const given = resets.map(({ partition, moved = 0 }): Given => [id, partition, moved])
  const partitions = resets.map(
    ({ moved: _moved, setAside: _setAside, compactedBelow: _compactedBelow, ...reset }) => reset,
  )
  const kept = { deadLetters: 0, parked: 0 }
  for (const { setAside } of resets) {
    kept.deadLetters += setAside?.deadLetters ?? 0
    kept.parked += setAside?.parked ?? 0
  }
  const targets = resets.map(({ to, compactedBelow }) => compactedBelow ?? to)
  const wanted = { group, given, targets, dryRun }
  const reading = yield* deadlineIn(readMs)
  function* step(from: number): Task<Forgotten> {
    const deadline = yield* deadlineIn(limits.groupStartWaitMs)
    const keeps = reading.leftMs() > 0 ? ('undeliverable' as const) : ('all' as const)
    const request = { ...wanted, from, ...(keepsSetAside && { keeps }) }
    for (;;) {
      const outcome = yield* callIndexLeader(context, forgetMethod, request)
      if ('value' in outcome) return outcome.value
      const { error } = outcome
      if (!error.retriable || !(yield* deadline.backOff(retryMs))) throw failure(error, dryRun)
    }
  }
  const reply = keepsSetAside ? { partitions, kept } : { partitions }
  if (given.every(([, , count]) => count === 0)) return reply
  for (let from = 0; ;) {
    const { skipped, next } = yield* step(from)
    for (const [at, count] of skipped.entries()) {
      if (keepsSetAside) kept.deadLetters += count
      else partitions[at]!.skipped += count
    }
    if (next === undefined) return reply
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
