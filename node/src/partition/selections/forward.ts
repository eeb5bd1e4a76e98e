// Forwards records in one transaction, with this leader as both client and coordinator. The target's
// partitions hold the copies, and the commit settles the originals. Nothing takes effect before the commit,
// so a forward can be abandoned at any earlier point. A coordinator's commits are released in order, which
// preserves the order of each key.

import {
  batchHeaderBytes,
  type Chunks,
  chunksOf,
  type DecodedRecord,
  emptyChunks,
  maxBatchBytes,
  messageIdOf,
  originHeader,
  partitionForKey,
  QuorateError,
  type RecordInput,
  recordByteLength,
  type SettlementResult,
  type TransactResult,
} from '@quorate/protocol'
import {
  encodeBatchWithin,
  groupBy,
  nativeBatchLimit,
  separateHeaders,
} from '@quorate/protocol/private'
import { required } from '../../observe/invariants.ts'
import { all, type Task } from '../../scheduling/task.ts'
import { type ShardId, shardKey } from '../../storage/log/log-entry.ts'
import { heldBytesMax } from '../held/held-bytes.ts'
import { transactOne } from '../held/transact-queue.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import type { ForwardTarget } from './order.ts'

export interface Forward {
  readonly target: ForwardTarget
  /** The name of the source topic. */
  readonly from: string
  readonly records: readonly DecodedRecord[]
  /** Settles the originals in the commit's log entry. See `HeldOperation`. */
  settle(): SettlementResult
}

const withoutProducer = { producerId: -1, producerEpoch: -1, baseSequence: -1 }
const encoder = new TextEncoder()

/**
 * Returns how many records and bytes one transaction may forward. The limits leave room for origin headers,
 * and let the target topic hold several such transactions at once.
 */
export function forwardRoom(
  { topic }: ForwardTarget,
  from: string,
): { count: number; bytes: number } {
  const bytes = Math.min(maxBatchBytes / 3, heldBytesMax(topic.config) / 4)
  return { count: Math.max(1, Math.floor(bytes / (from.length + 64))), bytes }
}

/** Forwards the records in one transaction. If it throws a QuorateError, they were not forwarded. */
export function* runForward(leadership: LeaderContext, forward: Forward): Task {
  const { target, settle } = forward
  const { led, others } = target.held()
  const home = leadership.host.shard
  const held = led.get(shardKey(home))
  if (held === undefined || !others.mayDecide(home.topicId))
    throw new QuorateError('QUORATE_TIMEOUT', 'the forward must wait for a metadata change')
  const large = forward.records.find(
    (record) => batchHeaderBytes + recordByteLength(record) > heldBytesMax(target.topic.config),
  )
  if (large !== undefined) {
    const id = messageIdOf({ topic: forward.from, partition: home.partition, record: large })
    const detail = `record ${id} is larger than a quarter of the retention-bytes of topic ${target.topic.name}; raise that setting or forward to another topic`
    throw new QuorateError('QUORATE_RECORD_TOO_LARGE', detail)
  }
  const shares = sharesOf(forward, home.partition)
  const byteLength = shares.reduce((sum, { batch }) => sum + batch.byteLength, 0)
  const own = held.ownIds.next(target.draw, byteLength)
  const { id, extraMs } = own
  const participants = shares.map(({ shard }) => shard)
  const giveUp = (result: TransactResult): never => {
    for (const shard of participants) others.transact(shard, [{ kind: 'drop', id }], () => {})
    throw errorOf(result)
  }
  const hold = { kind: 'hold', id, home, part: 0, parts: 1 } as const
  const holds = shares.map(({ shard, batch }) =>
    transactOne((done) => others.transact(shard, [{ ...hold, batch }], done, extraMs)),
  )
  const refusal = (yield* all(holds)).find((result) => result !== 'open')
  const commit = { kind: 'commit', id, others: participants, batch: emptyChunks, settle } as const
  const result = refusal ?? (yield* transactOne((done) => held.transact([commit], done)))
  held.ownIds.ended(own, result)
  if (refusal !== undefined || result === 'aborted' || result === 'lease-lost') giveUp(result)
  if (result !== 'committed' && result !== 'releasing') throw errorOf(result)
}

/**
 * Encodes one batch of copies for each target partition. Records without a key stay together, which keeps their order.
 * Throws if a batch is too large, because a Kafka producer's record may leave no room for the batch header.
 */
function sharesOf(
  { target: { topic }, from, records }: Forward,
  partition: number,
): { readonly shard: ShardId; readonly batch: Chunks }[] {
  const { length } = topic.partitions
  const shares = groupBy(records, ({ key }) =>
    key === null ? partition % length : partitionForKey(key, length),
  )
  const bytesMax = nativeBatchLimit(topic.config)
  const idOf = (record: DecodedRecord): string => messageIdOf({ topic: from, partition, record })
  try {
    return [...shares].map(([to, share]) => {
      const copies = share.map((record) => copyOf(record, idOf(record), bytesMax))
      const batch = chunksOf(encodeBatchWithin(copies, withoutProducer, bytesMax))
      return { shard: { topicId: topic.id, partition: to }, batch }
    })
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    const first = required(records[0], 'a forward has a record')
    const detail = `the batch that begins with ${idOf(first)} cannot be forwarded: ${error.detail}`
    throw new QuorateError(error.code, detail)
  }
}

/** Copies a record and adds an origin header, unless it has one or would then no longer fit into a batch. */
function copyOf(
  { key, value, headers, timestampMs }: DecodedRecord,
  id: string,
  bytesMax: number,
): RecordInput {
  const same = { key, value, headers, timestampMs: Math.max(0, timestampMs) }
  if (separateHeaders(headers, originHeader).named.length > 0) return same
  const copy = { ...same, headers: [...headers, { key: originHeader, value: encoder.encode(id) }] }
  return batchHeaderBytes + recordByteLength(copy) <= bytesMax ? copy : same
}

function errorOf(result: TransactResult): QuorateError {
  if (typeof result !== 'string') return new QuorateError(result.error, result.detail)
  return new QuorateError(
    'QUORATE_TIMEOUT',
    `the transaction of the forward had the result "${result}"`,
  )
}
