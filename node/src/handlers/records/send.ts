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
import { together } from '../../api/peers.ts'
import type { ApiRequest, Respond } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { idempotencyWindowOf } from '../../metadata/topic-config.ts'
import type { Steps } from '../../text/steps.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { resolveTopic } from '../common/topic-lookup.ts'
import { shownRefusal } from '../common/visibility.ts'
import { Retries, unanswered, unreached } from './retries.ts'
import {
  byPartition,
  type CheckedRecord,
  checkRecords,
  encodeRun,
  type RecordRun,
  runsOf,
} from './send-plan.ts'
import { failing, type WriteContext, writeBatch } from './write.ts'

type Context = WriteContext & Needs<'peers'>
type Result = Sent | QuorateError

/** The timeout of a write that may be repeated. It is long enough for an unresponsive leader to be replaced. */
const repeatableMs = 1500

function handleSend(context: Context, request: ApiRequest<'send'>): void {
  const { length } = request.body.records
  if (length < 1 || length > sendRecordsMax)
    throw invalid(`a send has 1 to ${sendRecordsMax} records, not ${length}`)
  context.shares.begin(request.caller, checkAndStore(context, request), failing(request))
}

function* checkAndStore(context: Context, request: ApiRequest<'send'>): Steps {
  const records = yield* checkRecords(request.body.records, context.held.clusterTimeMs())
  resolveTopic(context, request, request.topic, { forProduce: true }, (topic) => {
    const draw = (count: number): number => context.host.draw(`produce/${topic.id}`, count)
    const send = new Send(context, request, topic)
    together<[number, CheckedRecord[]], void>(
      [...byPartition(records, topic, draw)],
      ([partition, own], done) => send.store(partition, runsOf(own), done),
      () => send.reply(),
    )
  })
}

/** One `send` request in progress. */
class Send {
  readonly #context: Context
  readonly #request: ApiRequest<'send'>
  readonly #topic: TopicMetadata
  readonly #retries: Retries
  /** The result of each record, by its position in the request. */
  readonly #results: Result[] = []

  constructor(context: Context, request: ApiRequest<'send'>, topic: TopicMetadata) {
    this.#context = context
    this.#request = request
    this.#topic = topic
    this.#retries = new Retries(context, request)
  }

  /** Writes the runs of a partition one after another, until a record fails. */
  store(partition: number, [run, ...later]: readonly RecordRun[], done: () => void): void {
    if (run === undefined) {
      done()
      return
    }
    this.#write(partition, run, (results) => {
      for (const [index, { at }] of run.entries()) this.#results[at] = results[index]!
      const failed = run.find(({ at }) => this.#results[at] instanceof QuorateError)
      if (failed === undefined) {
        this.store(partition, later, done)
        return
      }
      const error = afterFailure(failed)
      for (const { at } of later.flat()) this.#results[at] = error
      done()
    })
  }

  reply(): void {
    const [first] = this.#results
    // If no record has reached a leader, the request fails as a whole, so that the dispatcher names a missing quorum.
    const isUnreached = (result: Result): boolean =>
      result instanceof QuorateError &&
      result.code === 'QUORATE_NO_LEADER' &&
      result.outcome === 'not-applied'
    if (first instanceof QuorateError && this.#results.every(isUnreached)) this.#request.fail(first)
    else this.#request.respond({ results: this.#results.map(resultBody) })
  }

  /**
   * Writes one run, and calls `done` with a result for each record. A write whose answer is missing is repeated only
   * if the partition would recognize each of its records by an idempotency key.
   */
  #write(partition: number, run: RecordRun, done: (results: Result[]) => void): void {
    const item = { topicId: this.#topic.id, partition, ...encodeRun(run) }
    const isRepeatable =
      run.every(({ terms }) => terms.idempotency !== undefined) &&
      idempotencyWindowOf(this.#topic.config) > limits.plainRequestTimeoutMs
    /** True once an attempt may have stored the records, or may still do so. */
    let isUncertain = false
    const end = (results: Result[]): void => done(isUncertain ? results.map(asUncertain) : results)
    const answered: Respond<WriteResult> = (outcome) => {
      if ('value' in outcome) {
        end(this.#resultsOf(run, outcome.value))
        return
      }
      const { code, detail } = outcome.error
      isUncertain ||= outcome.error.outcome === 'unknown'
      const mayRetry = isRepeatable || !isUncertain
      const isPassing = unreached.has(code) || unanswered.has(code) || detail === overdueTicksDetail
      if (mayRetry && isPassing && this.#retries.again(attempt)) return
      const error = this.#shown(outcome.error, partition)
      end(run.map(() => error))
    }
    const attempt = (): void => this.#attempt(item, isRepeatable, this.#request.guard(answered))
    attempt()
  }

  #attempt(item: WriteItem, isRepeatable: boolean, done: Respond<WriteResult>): void {
    const context = this.#context
    const { cluster } = context
    const { leftMs } = this.#retries
    const leader = cluster.leaders.get(item)?.node
    const written = (result: WriteResult): void =>
      done(
        result.error ? { error: new QuorateError(result.error, result.detail) } : { value: result },
      )
    if (context.metadata().topicById(item.topicId) === undefined) {
      done({ error: new QuorateError('QUORATE_UNKNOWN_TOPIC', 'it was deleted') })
    } else if (leftMs === 0) {
      done({ error: new QuorateError('QUORATE_TIMEOUT', undefined, { outcome: 'not-applied' }) })
    } else if (leader === undefined) done({ error: new QuorateError('QUORATE_NO_LEADER') })
    else if (leader === cluster.self) writeBatch(context, item, this.#request.caller, written)
    else {
      const body = [{ ...item, topicId: cluster.topicIds.toClient(item.topicId) }]
      const onBehalfOf = item.bundle && this.#request.caller
      const timeoutMs = isRepeatable ? Math.min(leftMs, repeatableMs) : leftMs
      context.peers.invoke(
        leader,
        { verb: 'write', topic: '', group: '', body, onBehalfOf },
        timeoutMs,
        (outcome) => ('value' in outcome ? written(outcome.value[0]!) : done(outcome)),
      )
    }
  }

  /** Returns the error of a write as the client gets it. */
  #shown(error: QuorateError, partition: number): QuorateError {
    if (unreached.has(error.code))
      return new QuorateError('QUORATE_NO_LEADER', `${this.#topic.name}/${partition}`)
    const { code, detail } = carriedBy(error.code, error.detail)
    const shown = detail && shownRefusal(this.#context, this.#request, detail)
    return new QuorateError(code, shown, { outcome: error.outcome })
  }

  #resultsOf(run: RecordRun, { partition, offset, bundle }: WriteResult): Result[] {
    const topic = this.#topic.name
    if (bundle === undefined)
      return run.map((_, index) => storedAt(topic, partition, offset + index, false))
    const failed = run[bundle.receipts.findIndex(({ error }) => error !== undefined)]
    return run.map((record, index) => {
      const receipt = bundle.receipts[index]!
      if (receipt.error === undefined) return this.#sent(partition, record, receipt)
      if (record !== failed) return afterFailure(failed!)
      const sent = { lane: { topic, partition }, madeMs: record.timestampMs }
      return new QuorateError(receipt.error, refusalText(receipt.error, record.terms, sent, bundle))
    })
  }

  #sent(partition: number, { terms }: CheckedRecord, receipt: Receipt): Sent {
    const { offset, number, dueMs, duplicate } = receipt
    const topic = this.#topic.name
    // A duplicate is described by the first send, which may or may not have had a delay.
    if (number === 0 || ((terms.delay ?? terms.timer) === undefined && offset >= 0))
      return storedAt(topic, partition, offset, duplicate)
    const topicId = this.#context.cluster.topicIds.toClient(this.#topic.id)
    const id = delayedId({ topic, topicId, partition, number })
    return { id, topic, partition, deliverAtMs: dueMs, duplicate }
  }
}

function storedAt(topic: string, partition: number, offset: number, duplicate: boolean): Sent {
  return { id: `${topic}/${partition}/${offset}`, topic, partition, offset, duplicate }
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
