// `kafka-list-offsets` finds the start or the end of partitions, or the first record with a given timestamp or a later
// one. Every answer is linearizable. The log is indexed by the time at which records were stored, but Kafka clients ask
// for the producer's timestamp, so a search by time starts shortly before that time and then walks forward.

import { readBatchHeader, type WalkedBatch } from '@quorate/protocol'
import type { KafkaFoundOffset, KafkaOffsetQuery } from '@quorate/protocol/private'
import { kafkaErrorOf, kafkaErrors } from '../../api/kafka-errors.ts'
import type { ApiRequest } from '../../api/request.ts'
import { all, type Task, waitFor } from '../../api/task.ts'
import { limits } from '../../limits/limits.ts'
import type { LogBrowser } from '../../partition/leader/log-browser.ts'
import type { StoredBatch } from '../../storage/log/compound-entry.ts'
import type { Steps } from '../../text/steps.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import {
  confirmedEnd,
  confirmedPosition,
  type LocalPartition,
  locate,
  openLog,
  type PartitionsContext,
  readBatches,
} from './partitions.ts'
import { passBarrier } from './transaction-barrier.ts'

type Context = PartitionsContext & Needs<'held'>
type Request = ApiRequest<'kafka-list-offsets'>

/** How far a producer's clock may be ahead of the cluster's without a search missing its records. */
const clockLeadMs = 1000
const readBytes = 256 * 1024

const found = (offset: number, timestamp = -1): KafkaFoundOffset => ({
  errorCode: kafkaErrors.NONE,
  offset,
  timestamp,
})
const failed = (errorCode: number): KafkaFoundOffset => ({ errorCode, offset: -1 })

function* handleListOffsets(context: Context, request: Request): ReplyTask<'kafka-list-offsets'> {
  const partitions = yield* context.shares.paced(
    request.caller,
    locate(context, request, 'describe', request.body),
  )
  const results = yield* all(
    request.body.map((query, index) => positionOf(context, request, partitions[index]!, query)),
  )
  // The walks run one after another, so that a request holds the batches of only one read.
  for (const [index, { at }] of request.body.entries()) {
    const local = partitions[index]!
    const { offset } = results[index]!
    if (at === 'next' || at < 0 || offset < 0 || typeof local === 'number') continue
    const log = yield* openLog(local)
    results[index] =
      typeof log === 'number'
        ? failed(kafkaErrors.NOT_LEADER_OR_FOLLOWER)
        : yield* walk(context, request, log, offset, at)
  }
  return results
}

/** Resolves a query to an offset. For a timestamp, that is only the offset at which `walk` starts to search. */
function* positionOf(
  context: Context,
  { caller }: Request,
  local: LocalPartition | number,
  { at, awaitsTransactions }: KafkaOffsetQuery,
): Task<KafkaFoundOffset> {
  if (typeof local === 'number') return failed(local)
  if (at === 'next') {
    const end = yield* confirmedEnd(local)
    return end === undefined ? failed(kafkaErrors.NOT_LEADER_OR_FOLLOWER) : found(end)
  }
  // Later versions of ListOffsets have further special values.
  if (at < -2) return failed(kafkaErrors.UNSUPPORTED_VERSION)
  if (at === -1 && awaitsTransactions) {
    const errorCode = yield* passBarrier(context, caller, local)
    if (errorCode !== kafkaErrors.NONE) return failed(errorCode)
  }
  const timeMs = Math.max(0, at - clockLeadMs)
  const answer = yield* confirmedPosition(
    local,
    at === -1 ? 'latest' : at === -2 ? 'earliest' : { timeMs },
  )
  return 'error' in answer ? failed(kafkaErrorOf({ code: answer.error })) : found(answer.offset)
}

/**
 * Returns the first record at or after the offset `from` whose timestamp is at least `timeMs`, or -1 if there is none.
 * At the search limit or at an undecodable batch, it returns the offset that it has reached.
 */
function* walk(
  { shares }: PartitionsContext,
  { caller }: Request,
  log: LogBrowser,
  from: number,
  timeMs: number,
): Task<KafkaFoundOffset> {
  const { endOffset } = log
  let offset = from
  let walkedBytes = 0
  while (!caller.closed) {
    offset = log.gaps.after(Math.max(offset, log.startOffset))
    if (offset >= endOffset) break
    const batches = yield* readBatches(log, offset, readBytes)
    if (batches === kafkaErrors.OFFSET_OUT_OF_RANGE) continue
    if (typeof batches === 'number') return failed(batches)
    for (const batch of batches) {
      offset = Math.max(offset, batch.baseOffset)
      const { baseTimestampMs, maxTimestampMs } = readBatchHeader(batch.payload)
      if (walkedBytes >= limits.kafkaTimeSearchBytesMax)
        return found(offset, Math.max(0, baseTimestampMs))
      walkedBytes += batch.payload.byteLength
      // Some producers leave the highest timestamp unset.
      if (maxTimestampMs >= timeMs || maxTimestampMs < baseTimestampMs) {
        const records = yield* waitFor<WalkedBatch | undefined>((resume) =>
          shares.run(caller, () => log.decoder.decode(batch.payload, (run) => run(), resume)),
        )
        if (records === undefined) return found(offset, Math.max(0, baseTimestampMs))
        const match = yield* shares.paced(caller, search(records, offset, batch, timeMs))
        if (match !== undefined) return match
        walkedBytes += Math.max(0, records.bytes.byteLength - batch.payload.byteLength)
      }
      offset = batch.nextOffset
    }
  }
  return found(-1)
}

function* search(
  records: WalkedBatch,
  from: number,
  { nextOffset }: StoredBatch,
  timeMs: number,
): Steps<KafkaFoundOffset | undefined> {
  for (let offset = from; offset < nextOffset; offset += 1) {
    const { timestampMs } = records.recordAt(offset, 0)
    if (timestampMs >= timeMs) return found(offset, timestampMs)
    if (offset % 1024 === 0) yield
  }
  return undefined
}

export const kafkaListOffsetsModule = handlerModule({ 'kafka-list-offsets': handleListOffsets })
