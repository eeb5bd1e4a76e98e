// `send` stores records for clients without the quorate library, with the library's delays, timers, schedules, times
// to live and idempotency keys. The node that receives the request encodes the records, and passes them to the leaders
// with `write`. The partitions proceed independently. Each has one write in flight and stops at its first failure, which
// keeps the order of its records.

import {
  carriedBy,
  errorBody,
  QuorateError,
  type Receipt,
  type WriteItem,
  type WriteResult,
} from '@quorate/protocol'
import {
  delayedId,
  invalid,
  overdueTicksDetail,
  type ReplyOf,
  refusalText,
  type Sent,
  sendRecordsMax,
} from '@quorate/protocol/private'
import type { ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { idempotencyWindowOf } from '../../metadata/topic-config.ts'
import { invariant, required } from '../../observe/invariants.ts'
import { all, type Deadline, deadlineIn, type Task, waitFor } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { diskCapRefusal } from '../common/disk-cap.ts'
import { invokePeer } from '../common/peer-calls.ts'
import { resolveTopic } from '../common/topic-lookup.ts'
import { shownRefusal } from '../common/visibility.ts'
import { retryMs, unanswered, unreached } from './retries.ts'
import {
  byPartition,
  type CheckedRecord,
  checkRecords,
  encodeRun,
  type RecordRun,
  runsOf,
} from './send-plan.ts'
import { checkProducer, numberingOf, type SendNumbering } from './send-producer.ts'
import { storedBytesOf, type WriteContext, writeBatch } from './write.ts'

type Context = WriteContext & Needs<'peers'>
type Result = Sent | QuorateError

/** The timeout of a write that may be repeated. It is long enough for an unresponsive leader to be replaced. */
const repeatableMs = 1500

/** One `send` request in progress. */
interface Send {
  readonly context: Context
  readonly request: ApiRequest<'send'>
  readonly topic: TopicMetadata
  readonly deadline: Deadline
  readonly numbering: SendNumbering | undefined
  /** The result of each record, by its position in the request. */
  readonly results: Result[]
}

function* handleSend(context: Context, request: ApiRequest<'send'>): ReplyTask<'send'> {
  const { length } = request.body.records
  if (length < 1 || length > sendRecordsMax)
    throw invalid(`a send has 1 to ${sendRecordsMax} records, not ${length}`)
  const numbering = numberingOf(request.body)
  const checks = checkRecords(request.body.records, context.held.clusterTimeMs())
  const records = yield* context.shares.paced(request.caller, checks)
  const highest = records.reduce((most, { partition = 0 }) => Math.max(most, partition), 0)
  const topic = yield* resolveTopic(context, request, request.topic, {
    forProduce: true,
    partition: Math.max(highest, (numbering?.partitions ?? 1) - 1),
    topicId: numbering && context.cluster.topicIds.fromClient(numbering.topicId),
  })
  if (numbering !== undefined) checkProducer(context, numbering, topic)
  const deadline = yield* deadlineIn(limits.plainRequestTimeoutMs)
  const results: Result[] = []
  const send = { context, request, topic, deadline, numbering, results }
  const draw = (count: number): number => context.host.draw(`produce/${topic.id}`, count)
  const partitions = [...byPartition(records, topic, draw, numbering)]
  yield* all(partitions.map(([partition, own]) => store(send, partition, runsOf(own))))
  invariant(results.filter(Boolean).length === length, 'each record of a send has a result')
  // If no record has reached a leader, the request fails as a whole, so that the dispatcher names a missing quorum.
  if (results.every(isUnreached)) throw results[0]
  return { results: results.map(resultBody) }
}

function isUnreached(result: Result): boolean {
  return (
    result instanceof QuorateError &&
    result.code === 'QUORATE_NO_LEADER' &&
    result.outcome === 'not-applied'
  )
}

/** Writes the runs of a partition one after another, until a record fails. */
function* store(send: Send, partition: number, runs: readonly RecordRun[]): Task {
  let leftOut: QuorateError | undefined
  let baseSequence = 0
  for (const run of runs) {
    const written = leftOut ? [] : yield* write(send, partition, run, baseSequence)
    baseSequence += run.length
    for (const [index, { at }] of run.entries()) send.results[at] = leftOut ?? written[index]!
    const failed = run.find((_, index) => written[index] instanceof QuorateError)
    if (failed !== undefined) leftOut = afterFailure(failed)
  }
}

/**
 * Writes one run, and returns a result for each record. A write whose answer is missing is repeated only if the
 * partition would recognize it by its sequence number, or each of its records by an idempotency key.
 */
function* write(
  send: Send,
  partition: number,
  run: RecordRun,
  baseSequence: number,
): Task<Result[]> {
  const item = {
    topicId: send.topic.id,
    partition,
    ...encodeRun(run, send.numbering, baseSequence),
  }
  const isRepeatable =
    send.numbering !== undefined ||
    (run.every(({ terms }) => terms.idempotency !== undefined) &&
      idempotencyWindowOf(send.topic.config) > limits.plainRequestTimeoutMs)
  const refusal = yield* diskCapRefusal(send.context, send.request.caller, storedBytesOf(item))
  /** True once an attempt may have stored the records, or may still do so. */
  let isUncertain = false
  const reported = (result: Result): Result => (isUncertain ? asUncertain(result) : result)
  for (;;) {
    const answer = yield* attempt(send, item, isRepeatable, refusal)
    if (!(answer instanceof QuorateError)) {
      const isFirst = send.numbering?.isRetry === false && !isUncertain
      return isFirst && answer.duplicate
        ? new Array(run.length).fill(sequenceInUse())
        : resultsOf(send, run, answer).map(reported)
    }
    const { code, detail } = answer
    isUncertain ||= answer.outcome === 'unknown'
    const mayRetry = isRepeatable || !isUncertain
    const isPassing = unreached.has(code) || unanswered.has(code) || detail === overdueTicksDetail
    if (mayRetry && isPassing && (yield* send.deadline.backOff(retryMs))) continue
    const error = reported(clientError(send, answer, partition))
    return run.map(() => error)
  }
}

/**
 * Returns the error for a first attempt that the partition takes for a duplicate. Another record has used its sequence,
 * for example in a clone of the sender's process, so reporting a success would lose this one.
 */
function sequenceInUse(): QuorateError {
  const detail =
    'the producer has already used this sequence; if the request repeats a send, it needs "retry":true'
  return new QuorateError('QUORATE_PRODUCER_FENCED', detail)
}

function* attempt(
  { context, request: { caller }, deadline, numbering }: Send,
  item: WriteItem,
  isRepeatable: boolean,
  refusal: string | undefined,
): Task<WriteResult | QuorateError> {
  const { cluster } = context
  const leftMs = deadline.leftMs()
  const leader = cluster.leaders.get(item)?.node
  const checked = (result: WriteResult): WriteResult | QuorateError =>
    result.error ? new QuorateError(result.error, result.detail) : result
  if (context.metadata().topicById(item.topicId) === undefined)
    return new QuorateError('QUORATE_UNKNOWN_TOPIC', 'it was deleted')
  if (leftMs === 0)
    return new QuorateError('QUORATE_TIMEOUT', undefined, { outcome: 'not-applied' })
  if (leader === undefined) return new QuorateError('QUORATE_NO_LEADER')
  if (leader === cluster.self)
    return checked(
      yield* waitFor<WriteResult>((done) => writeBatch(context, item, caller, done, refusal)),
    )
  // Only this node knows that the caller is over its disk quota, so another leader cannot be asked about a duplicate.
  if (refusal !== undefined) {
    const outcome = numbering?.isRetry ? 'unknown' : 'not-applied'
    return new QuorateError('QUORATE_OVERLOADED', refusal, { outcome })
  }
  const body = [{ ...item, topicId: cluster.topicIds.toClient(item.topicId) }]
  const onBehalfOf = item.bundle && caller
  const forwarded = { verb: 'write', topic: '', group: '', body, onBehalfOf } as const
  const timeoutMs = isRepeatable ? Math.min(leftMs, repeatableMs) : leftMs
  const outcome = yield* invokePeer(context, leader, forwarded, timeoutMs)
  if ('error' in outcome) return outcome.error
  return checked(required(outcome.value[0], 'a write has a result for each batch'))
}

/** Returns the error of a write as the client gets it. */
function clientError(send: Send, error: QuorateError, partition: number): QuorateError {
  if (unreached.has(error.code))
    return new QuorateError('QUORATE_NO_LEADER', `${send.topic.name}/${partition}`)
  if (error.code === 'QUORATE_PRODUCER_FENCED')
    return new QuorateError(
      error.code,
      `the producer has already used a higher sequence than ${send.numbering?.sequence}`,
    )
  const { code, detail } = carriedBy(error.code, error.detail)
  const shown = detail && shownRefusal(send.context, send.request, detail)
  return new QuorateError(code, shown, { outcome: error.outcome })
}

function resultsOf(
  send: Send,
  run: RecordRun,
  { partition, offset, duplicate, bundle }: WriteResult,
): Result[] {
  const topic = send.topic.name
  if (bundle === undefined)
    return run.map((_, index) =>
      storedAt(topic, partition, offset < 0 ? offset : offset + index, duplicate),
    )
  if (duplicate && bundle.receipts.length === 0) {
    const detail = 'the partition no longer remembers how it answered this sequence'
    return [new QuorateError('QUORATE_UNKNOWN_OUTCOME', detail)]
  }
  const failed = run[bundle.receipts.findIndex(({ error }) => error !== undefined)]
  return run.map((record, index) => {
    const receipt = required(bundle.receipts[index], 'a bundle has a receipt for each record')
    if (receipt.error === undefined)
      return sentOf(send, partition, record, duplicate ? { ...receipt, duplicate } : receipt)
    if (record !== failed) return afterFailure(failed!)
    const sent = { lane: { topic, partition }, madeMs: record.timestampMs }
    return new QuorateError(receipt.error, refusalText(receipt.error, record.terms, sent, bundle))
  })
}

function sentOf(send: Send, partition: number, { terms }: CheckedRecord, receipt: Receipt): Sent {
  const { offset, number, dueMs, duplicate } = receipt
  const topic = send.topic.name
  // A duplicate is described by the first send, which may or may not have had a delay.
  if (number === 0 || ((terms.delay ?? terms.timer) === undefined && offset >= 0))
    return storedAt(topic, partition, offset, duplicate)
  const topicId = send.context.cluster.topicIds.toClient(send.topic.id)
  const id = delayedId({ topic, topicId, partition, number })
  return { id, topic, partition, deliverAtMs: dueMs, duplicate }
}

/** The offset is −1 for a resend whose producer has been evicted since the first attempt. */
function storedAt(topic: string, partition: number, offset: number, duplicate: boolean): Sent {
  return {
    id: `${topic}/${partition}/${offset}`,
    topic,
    partition,
    ...(offset >= 0 && { offset }),
    duplicate,
  }
}

/** Returns the error for a record that was left out because an earlier record of its partition has failed. */
function afterFailure({ at }: CheckedRecord): QuorateError {
  return new QuorateError(
    'QUORATE_OUT_OF_ORDER_SEQUENCE',
    `records[${at}] has failed, so later records for its partition were left out; send this record again`,
  )
}

/** Gives an error the outcome `unknown`, because an earlier attempt may have stored the record. */
function asUncertain(result: Result): Result {
  return result instanceof QuorateError
    ? new QuorateError(result.code, result.detail, { outcome: 'unknown' })
    : result
}

function resultBody(result: Result): ReplyOf<'send'>['results'][number] {
  return result instanceof QuorateError ? errorBody(result) : result
}

export const sendModule = handlerModule({ send: handleSend })
