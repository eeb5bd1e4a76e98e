// `group-reset` moves a group's position in one topic, changes its `orderBy`, or both. Partitions share no log, so
// each is asked for a dry run first. If an offset is invalid, a leader is missing or a connected member prevents
// the change, no partition is changed. All nodes are asked, and each resets the partitions that it leads.
// Partitions without a leader are tried again. A reset with an unknown outcome is not retried, because a second
// reset could make members receive the same records yet again.

import { type GroupReset, type GroupResetRequest, QuorateError } from '@quorate/protocol'
import { invalid, keptMarksLevel, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest, CallResult } from '../../api/request.ts'
import { heldLevel, sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { startSchema } from '../../metadata/group-settings.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { errorCodeSchema } from '../../metadata/machine-codec.ts'
import type { LedGroup, PartitionReset } from '../../partition/delivery/local-groups.ts'
import { all, deadlineIn, type Task, waitFor } from '../../scheduling/task.ts'
import { checkByTimestamp } from '../common/by-timestamp.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { atTopic, findGroup, type GroupAtTopic } from '../common/group-lookup.ts'
import { reachLevel } from '../common/metadata.ts'
import { cutText, some } from '../common/page.ts'
import { callAll, servedBy } from '../common/peer-calls.ts'
import { checkPartition } from '../common/topic-lookup.ts'
import { forgetDeadLetters, forgetMethod, type ReportedReset } from '../dead-letters/forget.ts'
import { refreshKafkaGroup, resetKafkaGroup } from '../kafka/group-admin.ts'
import { changeGroup, checkNoMembers } from './change.ts'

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
  /** True if the parked records and dead letters must be kept. The requesting node has then reached `sizeLevel`. */
  keepsSetAside: s.optional(s.flag),
})
const resultSchema = s.anyOf(
  s.inline({
    partition: s.integer,
    from: s.integer,
    to: s.integer,
    repeated: s.integer,
    skipped: s.integer,
    moved: s.optional(s.integer),
    /** It needs feature level 8. */
    compactedBelow: s.optional(s.integer),
    /** It is present only if the request has set `keepsSetAside`. Otherwise `skipped` includes these records. */
    setAside: s.optional(s.inline({ deadLetters: s.integer, parked: s.integer })),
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
  serve: servedBy(function* ({ groups, cluster: { level } }, request) {
    const { groupId, targets, dryRun, counted, keepsMarks, keepsSetAside } = request
    const kind = level.has(heldLevel) ? 'reset' : 'start'
    // The requester has reached `heldLevel`, but this node has not. A reset here would not increment the cursor's reset
    // counter, so a consumer with a store could skip the repeated records as already handled. Reset nothing for now:
    // the requester retries, and this node will soon reach that feature level.
    if (counted && kind === 'start') return []
    if (keepsSetAside && !level.has(sizeLevel)) return []
    const way = dryRun ? 'dry-run' : keepsSetAside ? 'keeping-reset' : kind
    const usesStore = groups.usesStore(groupId)
    const ofMembers = usesStore === undefined ? {} : { usesStore }
    const wanted = new Map(targets.map(({ partition, to }) => [partition, to]))
    function* reset(led: LedGroup): Task<Result> {
      const outcome = yield* waitFor<CallResult<PartitionReset>>((resume) =>
        led.reset(wanted.get(led.partition)!, way, resume, keepsMarks),
      )
      if ('value' in outcome) {
        if (keepsSetAside) return { ...outcome.value, ...ofMembers }
        const { setAside, skipped, ...others } = outcome.value
        const discarded = setAside.deadLetters + setAside.parked
        return { ...others, skipped: skipped + discarded, ...ofMembers }
      }
      const { code, detail = '' } = outcome.error
      return { partition: led.partition, code, detail: cutText(detail, detailBytesMax) }
    }
    const led = groups.ledOf(groupId).filter(({ partition }) => wanted.has(partition))
    return yield* all(led.map(reset))
  }),
}

/** Resets the partitions, and then discards the dead letters that the reset replaces. */
function* resetPartitions(
  context: Context,
  request: ApiRequest<'group-reset'>,
  { record, topic }: GroupAtTopic,
  targets: readonly PartitionTarget[],
  dryRun: boolean,
): Task<GroupReset> {
  const deadline = yield* deadlineIn(limits.groupStartWaitMs)
  const keepsSetAside = context.metadata().state.level >= sizeLevel
  const moved = new Map<number, ReportedReset>()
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
  while (moved.size < targets.length) {
    const counted = context.cluster.level.has(heldLevel)
    const keeps = { ...marksOf(request), ...(keepsSetAside && { keepsSetAside }) }
    const wanted = { groupId: record.id, targets: open(), dryRun, counted, ...keeps }
    const { answers, failures: errors } = yield* callAll(context, resetMethod, wanted)
    const results = answers.flat()
    for (const result of results) {
      if ('code' in result) continue
      const { usesStore, ...reset } = result
      moved.set(result.partition, reset)
      if (usesStore !== undefined) anyStore ||= usesStore
    }
    if (moved.size === targets.length) break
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
    if (!(yield* deadline.backOff(retryMs))) {
      throw failure(new QuorateError('QUORATE_NO_LEADER', `${openText()}; nothing was reset`))
    }
  }
  const resets = [...moved.values()].sort((one, other) => one.partition - other.partition)
  // The dry run that precedes a real reset only looks for errors, so it need not read the dead letters.
  const readMs = dryRun === (request.body.dryRun === true) ? limits.adminTimeoutMs / 3 : 0
  const reply = yield* forgetDeadLetters(context, record, resets, { dryRun, keepsSetAside, readMs })
  return { ...reply, ...(anyStore !== undefined && { usesStore: anyStore }), ...marksOf(request) }
}

function marksOf({ body }: ApiRequest<'group-reset'>): { readonly keepsMarks?: true } {
  return body.keepMarks === true ? { keepsMarks: true } : {}
}

function* handleGroupReset(
  context: Context,
  request: ApiRequest<'group-reset'>,
): ReplyTask<'group-reset'> {
  const { to, orderBy, dryRun, keepMarks } = request.body
  if (keepMarks) yield* reachLevel(context, keptMarksLevel)
  yield* checkByTimestamp(context, to)
  if (to === undefined && orderBy === undefined)
    throw invalid('a reset needs `to`, `orderBy`, or both')
  const group = atTopic(context, request, yield* findGroup(context, request), request.topic)
  const { name, topicId } = group.record
  const targets = to === undefined ? [] : targetsOf(group.topic, to)
  if (group.record.protocol === 'kafka')
    return yield* resetOffsets(context, request, group, targets)
  const reorders = orderBy !== undefined && orderBy !== group.record.orderBy
  if (reorders) yield* checkNoMembers(context, request, [group])
  const preview = yield* resetPartitions(context, request, group, targets, true)
  if (dryRun) return preview
  const reply = yield* resetPartitions(context, request, group, targets, false)
  if (reorders)
    yield* changeGroup(context, { kind: 'order-group', name, topicId, orderBy }, to && halfDone)
  return reply
}

/** Resets a Kafka group. The partitions only resolve the targets to offsets, and the coordinator commits them. */
function* resetOffsets(
  context: Context,
  request: ApiRequest<'group-reset'>,
  group: GroupAtTopic,
  targets: readonly PartitionTarget[],
): ReplyTask<'group-reset'> {
  const { orderBy, keepMarks, dryRun } = request.body
  const { name, topicId } = group.record
  if (orderBy !== undefined || keepMarks)
    throw invalid(
      `${name} is a Kafka group, which has no ${keepMarks ? 'marks to keep' : 'orderBy'}`,
    )
  const committed = yield* refreshKafkaGroup(context, name, topicId)
  const preview = yield* resetPartitions(context, request, group, targets, true)
  const partitions = preview.partitions.map((each) =>
    committed.has(each.partition) ? each : { partition: each.partition, to: each.to },
  )
  const offsets = partitions.map(({ partition, to }) => ({ partition, offset: to }))
  if (!dryRun) yield* resetKafkaGroup(context, { name, topicId, offsets })
  return { partitions, usesStore: false, protocol: 'kafka' }
}

function targetsOf(
  topic: TopicMetadata,
  to: NonNullable<GroupResetRequest['to']>,
): PartitionTarget[] {
  if (typeof to === 'string' || 'timeMs' in to) {
    return topic.partitions.map(({ partition }) => ({ partition, to }))
  }
  const named = new Set<number>()
  return to.offsets.map(({ partition, offset }) => {
    checkPartition(topic, partition)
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

export const resetModule = handlerModule({ 'group-reset': handleGroupReset }, [
  resetMethod,
  forgetMethod,
])
