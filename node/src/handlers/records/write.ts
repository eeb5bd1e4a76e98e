// `write` appends the client library's record batches to partitions that this node leads, and `producer` hands out
// producer ids. Each batch is authorized and validated here, including its CRC, and then passed to the partition actor.

import {
  type Bundle,
  decodeBundle,
  QuorateError,
  type WriteItem,
  type WriteResult,
} from '@quorate/protocol'
import {
  onTopicId,
  sendLevel,
  timerName,
  timersLevel,
  validateNativeBatch,
} from '@quorate/protocol/private'
import type { AuditActor, Caller } from '../../api/caller.ts'
import { type ApiRequest, invalidRequest } from '../../api/request.ts'
import { heldLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { heldCopies } from '../../partition/intake/disk-caps.ts'
import type { WriteCommand } from '../../partition/interface/partition-message.ts'
import { prepareRecurrence } from '../../partition/schedules/tick-times.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import { type Authorizing, refusalOf } from '../common/authorize.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { leaderHint } from '../common/leaders.ts'
import { isDeleted } from '../common/metadata.ts'
import type { IdRequest } from '../common/producer-ids.ts'
import { ScheduleAudit } from '../common/schedule-audit.ts'
import { batchLimitOf, writeRefusal } from '../common/topic-lookup.ts'
import { shownRefusal } from '../common/visibility.ts'

/** What `writeBatch` needs from the node. */
export type WriteContext = Needs<
  | 'guard'
  | 'shares'
  | 'held'
  | 'diskCaps'
  | 'host'
  | 'cluster'
  | 'metadata'
  | 'metadataLog'
  | 'producerIds'
  | 'replicas'
>

type Context = WriteContext & Authorizing & Needs<'olderClients'>

function handleWrite(context: Context, request: ApiRequest<'write'>): undefined {
  context.shares.begin(request.caller, writeItems(context, request), request.abort)
}

/** A request can have tens of thousands of items, so it may pause between them. */
function* writeItems(context: Context, request: ApiRequest<'write'>): Steps {
  const items = request.body
  const results: (WriteResult | undefined)[] = new Array(items.length)
  let open = items.length
  const settle = (position: number, result: WriteResult) => {
    // Only the first result for each batch counts.
    if (results[position] !== undefined) return
    const { detail } = result
    results[position] =
      detail === undefined ? result : { ...result, detail: shownRefusal(context, request, detail) }
    open -= 1
    if (open === 0) request.respond(results as WriteResult[])
  }
  if (open === 0) request.respond([])
  const isChecked = context.guard.auditsRights(request.caller)
  for (let position = 0; position < items.length; position += 1) {
    const item = items[position]!
    if (position > 0) yield
    const denial = isChecked
      ? refusalOf(context, request, [onTopicId('produce', item.topicId)])
      : undefined
    const topicId = context.cluster.topicIds.fromClient(item.topicId)
    const topic = context.metadata().topicById(topicId ?? 0)
    const refusal = denial ?? context.olderClients.admit(request.caller, topic)
    if (topicId === undefined) settle(position, failed(item, 'QUORATE_UNKNOWN_TOPIC'))
    else if (refusal !== undefined) settle(position, refused(item, refusal))
    else {
      const written = (result: WriteResult): void =>
        settle(position, { ...result, topicId: item.topicId })
      const { caller, onBehalfOf } = request
      // A peer writes only for the `send` of one of its clients.
      const marksResend = caller.door === 'mesh'
      yield* writeSteps(context, { ...item, topicId }, { caller, marksResend }, written, onBehalfOf)
    }
  }
}

/** Returns the bytes that a batch is charged against the sender's disk quota until the next measurement. */
export function storedBytesOf({ batch, bundle }: WriteItem): number {
  return (bundle ? heldCopies : 1) * batch.byteLength
}

interface BatchSender {
  readonly caller: Caller
  readonly marksResend: boolean
  /** The result of checking the caller's disk quota, if the batch has been checked already. */
  readonly quota?: { readonly refusal: string | undefined }
}

/**
 * Passes one batch to this node's replica, which refuses it unless it is the leader. Calls `respond` exactly once. The
 * batch must have been checked against the caller's disk quota, and `refusal` is the result.
 */
export function writeBatch(
  context: WriteContext,
  item: WriteItem,
  caller: Caller,
  respond: (result: WriteResult) => void,
  refusal?: string,
): void {
  context.shares.begin(
    caller,
    writeSteps(context, item, { caller, marksResend: true, quota: { refusal } }, respond),
    (error) => {
      respond(failed(item, 'QUORATE_INTERNAL'))
      throw error
    },
  )
}

function* writeSteps(
  context: WriteContext,
  item: WriteItem,
  sender: BatchSender,
  respond: (result: WriteResult) => void,
  actor: AuditActor = sender.caller,
): Steps {
  const partition = context.replicas.get(item)
  if (partition === undefined) {
    respond(misplaced(context, item))
    return
  }
  try {
    const refusal = writeRefusal(context, item.topicId)
    if (refusal !== undefined) throw refusal
    const { batch } = item
    const { caller, marksResend } = sender
    const bytesMax = batchLimitOf(context, item.topicId, batch)
    const checked = item.bundle
      ? checkedBundle(context, item, bytesMax)
      : { header: validateNativeBatch(batch, bytesMax) }
    const command: WriteCommand = { type: 'write', ...checked, batch, caller, marksResend, respond }
    if (command.bundle !== undefined) yield* prepareTimers(context, command.bundle)
    const pass = (refusal: string | undefined): void => {
      const judged = refusal === undefined ? command : { ...command, refusal }
      if (!partition.send(audited(context, item, actor, judged)))
        respond(failed(item, 'QUORATE_OVERLOADED'))
    }
    if (sender.quota !== undefined) pass(sender.quota.refusal)
    else context.diskCaps.admit(caller.login?.user, storedBytesOf(item), pass)
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    respond(refused(item, error))
  }
}

/** Returns the command with an audit of the schedules that it changes, if it has named records. */
function audited(
  context: WriteContext,
  item: WriteItem,
  actor: AuditActor,
  command: WriteCommand,
): WriteCommand {
  if (!command.bundle?.records.some(({ timer }) => timer !== undefined)) return command
  const author = new ScheduleAudit(context, actor, item)
  const respond = (result: WriteResult): void => {
    author.ended(result.error ?? 'done')
    command.respond(result)
  }
  return { ...command, author, respond }
}

/**
 * Computes the first ticks of a bundle's schedules, so that the partition can admit them all at once. Every named record
 * waits for its turn, so that a timer does not overtake the schedule that it replaces.
 */
function* prepareTimers({ host, held }: WriteContext, { records }: Bundle): Steps {
  const untilMs = host.monotonicMs() + limits.plainRequestTimeoutMs
  for (const { timer, recurrence } of records) {
    if (timer === undefined) continue
    yield
    // A peer that has given up goes on sending, so only this bounds the bundles that wait.
    if (host.monotonicMs() > untilMs)
      throw new QuorateError('QUORATE_OVERLOADED', 'too many schedules are waiting to be set')
    if (recurrence !== undefined) prepareRecurrence(recurrence, held.clusterTimeMs())
  }
}

function checkedBundle(
  { cluster: { level } }: WriteContext,
  item: WriteItem,
  bytesMax: number,
): Pick<WriteCommand, 'header' | 'bundle'> {
  // Fail with a retriable error. The sender learned from another node that the cluster supports its bundle, and that
  // node may have reached the feature level a moment before this one.
  const checkLevel = (needed: number, what: string): void => {
    if (level.has(needed)) return
    const detail = `this node has not yet reached the feature level for ${what}`
    throw new QuorateError('QUORATE_OVERLOADED', detail)
  }
  checkLevel(heldLevel, 'bundles')
  const bundle = decodeBundle(item.batch)
  if (bundle.producerId === -1) checkLevel(sendLevel, 'bundles without a producer')
  const { records, ...sequence } = bundle
  for (const { timer } of records) {
    if (timer === undefined) continue
    checkLevel(timersLevel, 'timers')
    timerName(timer)
  }
  const headers = records.map(({ batch }) => validateNativeBatch(batch, bytesMax))
  if (headers.some(({ recordCount }) => recordCount > 1))
    throw invalidRequest('each batch in a bundle must have exactly one record')
  const byteLength = headers.reduce((sum, header) => sum + header.byteLength, 0)
  if (byteLength > bytesMax)
    throw new QuorateError(
      'QUORATE_BATCH_TOO_LARGE',
      `it has ${byteLength} bytes, and the limit is ${bytesMax}`,
    )
  return { bundle, header: { ...headers[0]!, ...sequence, lastOffsetDelta: records.length - 1 } }
}

function misplaced(context: WriteContext, item: WriteItem): WriteResult {
  if (isDeleted(context, item.topicId)) return failed(item, 'QUORATE_UNKNOWN_TOPIC')
  const leader = leaderHint(context, item)
  return { ...failed(item, 'QUORATE_NOT_LEADER'), ...(leader === undefined ? {} : { leader }) }
}

function refused(item: WriteItem, { code, detail }: QuorateError): WriteResult {
  return { ...failed(item, code), ...(detail ? { detail } : {}) }
}

function failed(item: WriteItem, error: NonNullable<WriteResult['error']>): WriteResult {
  const { topicId, partition } = item
  return { topicId, partition, error, offset: -1, duplicate: false }
}

function handleProducer(context: WriteContext, request: IdRequest): undefined {
  context.producerIds.handle(context, request)
}

export function* newProducerId(context: WriteContext): Task<number> {
  const given = yield* waitFor<{ producerId: number } | QuorateError>((resume) =>
    handleProducer(context, { respond: resume, fail: resume }),
  )
  if (given instanceof QuorateError) throw given
  return given.producerId
}

export const writeModule = handlerModule({ write: handleWrite, producer: handleProducer })
