// `group-reset` moves a group's position in one topic, changes its `orderBy`, or both. Partitions share no log, so
// each is asked for a dry run first. If an offset is invalid, a leader is missing or a connected member prevents
// the change, no partition is changed. All nodes are asked, and each resets the partitions that it leads.
// Partitions without a leader are tried again. A reset with an unknown outcome is not retried, because a second
// reset could make members receive the same records yet again.

import { type GroupReset, type GroupResetRequest, QuorateError } from '@quorate/protocol'
import { keptMarksLevel, s, type ValueOf } from '@quorate/protocol/private'
import { type PeerMethod, together } from '../../api/peers.ts'
import type { ApiRequest, CallResult } from '../../api/request.ts'
import { heldLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { startSchema } from '../../metadata/group-settings.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { errorCodeSchema } from '../../metadata/machine-codec.ts'
import type { LedGroup, PartitionReset } from '../../partition/delivery/local-groups.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { atTopic, type GroupAtTopic, withGroup } from '../common/group-lookup.ts'
import { adminDeadlineMs } from '../common/metadata.ts'
import { cutText, some } from '../common/page.ts'
import { forgetDeadLetters, forgetMethod } from '../dead-letters/forget.ts'
import { changeGroup, withoutMembers } from './change.ts'

type Context = Needs<
  | 'guard'
  | 'host'
  | 'cluster'
  | 'peers'
  | 'groups'
  | 'metadata'
  | 'metadataLog'
  | 'deadLetterIndexes'
>

const targetSchema = s.inline({
  partition: s.integer,
  to: s.anyOf(startSchema, s.inline({ offset: s.integer })),
})
const wantedSchema = s.inline({
  groupId: s.integer,
  targets: s.list(targetSchema),
  dryRun: s.flag,
  /** True if the requesting node has reached `heldLevel`, the feature level from which a cursor counts its resets. */
  counted: s.optional(s.flag),
  /** It is set only if the requesting node has reached `keptMarksLevel`. */
  keepsMarks: s.optional(s.flag),
})
const resultSchema = s.anyOf(
  s.inline({
    partition: s.integer,
    from: s.integer,
    to: s.integer,
    repeated: s.integer,
    skipped: s.integer,
    moved: s.optional(s.integer),
    usesStore: s.optional(s.flag),
  }),
  s.inline({ partition: s.integer, code: errorCodeSchema, detail: s.text }),
)
type PartitionTarget = ValueOf<typeof targetSchema>
type Result = ValueOf<typeof resultSchema>

const retryMs = 50
const detailBytesMax = 400

const resetMethod: PeerMethod<ValueOf<typeof wantedSchema>, readonly Result[], Context> = {
  name: 'group-reset',
  request: wantedSchema,
  reply: s.list(resultSchema),
  serve: ({ groups, cluster: { level } }, request, done) => {
    const { groupId, targets, dryRun, counted, keepsMarks } = request
    const kind = level.has(heldLevel) ? 'reset' : 'start'
    // The requester has reached `heldLevel`, but this node has not. A reset here would not increment the cursor's reset
    // counter, so a consumer with a store could skip the repeated records as already handled. Reset nothing for now:
    // the requester retries, and this node will soon reach that feature level.
    if (counted && kind === 'start') return done({ value: [] })
    const usesStore = groups.usesStore(groupId)
    const ofMembers = usesStore === undefined ? {} : { usesStore }
    const wanted = new Map(targets.map(({ partition, to }) => [partition, to]))
    const reset = (led: LedGroup, ended: (result: Result) => void): void => {
      const report = (outcome: CallResult<PartitionReset>): void => {
        if ('value' in outcome) ended({ ...outcome.value, ...ofMembers })
        else {
          const { code, detail = '' } = outcome.error
          ended({ partition: led.partition, code, detail: cutText(detail, detailBytesMax) })
        }
      }
      led.reset(wanted.get(led.partition)!, dryRun ? 'dry-run' : kind, report, keepsMarks)
    }
    const led = groups.ledOf(groupId).filter(({ partition }) => wanted.has(partition))
    together(led, reset, (value) => done({ value }))
  },
}

/** Resets the partitions and calls `done`. On an error, it fails the request and does not call `done`. */
function resetPartitions(
  context: Context,
  request: ApiRequest<'group-reset'>,
  { record, topic }: GroupAtTopic,
  targets: readonly PartitionTarget[],
  dryRun: boolean,
  done: (resets: readonly PartitionReset[], usesStore: boolean | undefined) => void,
): void {
  const longestMs = context.host.monotonicMs() + limits.groupStartWaitMs
  const untilMs = Math.min(longestMs, adminDeadlineMs(context, request))
  const moved = new Map<number, PartitionReset>()
  let anyStore: boolean | undefined
  const open = (): PartitionTarget[] => targets.filter(({ partition }) => !moved.has(partition))
  const openText = (): string => `${topic.name}/${some(open().map(({ partition }) => partition))}`
  const failure = ({ code, detail, retriable }: QuorateError): QuorateError => {
    if (dryRun) return new QuorateError(code, detail, { outcome: 'not-applied' })
    const text = `${moved.size} of ${targets.length} partitions were reset; the outcome is unknown for ${openText()}`
    return new QuorateError(retriable ? 'QUORATE_UNKNOWN_OUTCOME' : code, text, {
      outcome: 'unknown',
    })
  }
  const answered = (answers: (readonly Result[])[], errors: QuorateError[]): void => {
    const results = answers.flat()
    for (const result of results) {
      if ('code' in result) continue
      const { usesStore, ...reset } = result
      moved.set(result.partition, reset)
      if (usesStore !== undefined) anyStore ||= usesStore
    }
    if (moved.size === targets.length) {
      done(
        [...moved.values()].sort((one, other) => one.partition - other.partition),
        anyStore,
      )
      return
    }
    for (const result of results) {
      if (!('code' in result) || moved.has(result.partition)) continue
      errors.push(
        new QuorateError(result.code, `${topic.name}/${result.partition}: ${result.detail}`),
      )
    }
    const final = errors.find(
      (error) => !error.retriable || (!dryRun && error.outcome === 'unknown'),
    )
    if (final !== undefined) throw failure(final)
    if (context.host.monotonicMs() + retryMs >= untilMs) {
      throw failure(new QuorateError('QUORATE_NO_LEADER', `${openText()}; nothing was reset`))
    }
    context.host.after(retryMs, request.guard(attempt))
  }
  const attempt = (): void => {
    const counted = context.cluster.level.has(heldLevel)
    const wanted = { groupId: record.id, targets: open(), dryRun, counted, ...marksOf(request) }
    context.peers.callAll(resetMethod, wanted, request.guard(answered))
  }
  if (targets.length === 0) done([], undefined)
  else attempt()
}

function marksOf({ body }: ApiRequest<'group-reset'>): { readonly keepsMarks?: true } {
  return body.keepMarks === true ? { keepsMarks: true } : {}
}

function handleGroupReset(context: Context, request: ApiRequest<'group-reset'>): void {
  const { level } = context.cluster
  const atLevel = (error: QuorateError | undefined): void => {
    if (error !== undefined) throw error
    resetGroup(context, request)
  }
  if (request.body.keepMarks !== true || level.has(keptMarksLevel)) atLevel(undefined)
  else level.await(keptMarksLevel, request.guard(atLevel))
}

function resetGroup(context: Context, request: ApiRequest<'group-reset'>): void {
  const { to, orderBy, dryRun = false } = request.body
  if (to === undefined && orderBy === undefined)
    throw invalid('a reset needs `to`, `orderBy`, or both')
  withGroup(context, request, (found) => {
    const group = atTopic(context, request, found, request.topic)
    const { name, topicId } = group.record
    const targets = to === undefined ? [] : targetsOf(group.topic, to)
    const reorders = orderBy !== undefined && orderBy !== group.record.orderBy
    const finish = (reply: GroupReset): void => {
      if (reorders && !dryRun) {
        const command = { kind: 'order-group', name, topicId, orderBy } as const
        changeGroup(
          context,
          request,
          command,
          () => request.respond(reply),
          to === undefined ? undefined : halfDone,
        )
      } else request.respond(reply)
    }
    const reset = (isDry: boolean, then: (reply: GroupReset) => void): void =>
      resetPartitions(context, request, group, targets, isDry, (resets, usesStore) =>
        forgetDeadLetters(context, request, group.record, resets, isDry, (reply) =>
          then({ ...reply, ...(usesStore !== undefined && { usesStore }), ...marksOf(request) }),
        ),
      )
    const check = (): void => reset(true, dryRun ? finish : () => reset(false, finish))
    if (reorders) withoutMembers(context, request, [group], check)
    else check()
  })
}

function targetsOf(
  { name, partitions }: TopicMetadata,
  to: NonNullable<GroupResetRequest['to']>,
): PartitionTarget[] {
  if (typeof to === 'string' || 'timeMs' in to) {
    return partitions.map(({ partition }) => ({ partition, to }))
  }
  const named = new Set<number>()
  return to.offsets.map(({ partition, offset }) => {
    if (partition >= partitions.length) {
      throw invalid(
        `topic ${name} has no partition ${partition}; its highest partition is ${partitions.length - 1}`,
      )
    }
    if (named.has(partition))
      throw invalid(
        `partition ${partition} is given more than once; give one offset for each partition`,
      )
    named.add(partition)
    return { partition, to: { offset } }
  })
}

function halfDone({ code, retriable }: QuorateError): QuorateError {
  const detail = 'the group was reset, but it may still have its old orderBy'
  return new QuorateError(retriable ? 'QUORATE_UNKNOWN_OUTCOME' : code, detail, {
    outcome: 'unknown',
  })
}

function invalid(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}

export const resetModule = handlerModule({ 'group-reset': handleGroupReset }, [
  resetMethod,
  forgetMethod,
])
