// Moves the dead letters of a partition's groups to their dead-letter queues, once their last failure is
// committed. It runs one move at a time, so that the copies keep their order. Groups take turns, and a group
// whose move has failed backs off without delaying the others.

import {
  batchHeaderBytes,
  type Chunks,
  chunksOf,
  type DeathCause,
  emptyChunks,
  encodeBatch,
  encodeLetterCopy,
  joinChunks,
  type LetterCopy,
  letterBatchFields,
  letterTopicName,
  maxLetterBatchBytes,
  originalOf,
  QuorateError,
  type RecordInput,
  recordByteLength,
  type SettlementResult,
  type TransactResult,
} from '@quorate/protocol'
import { compactRecord, maxStoredBatchBytes, maxStoredLargeBytes } from '@quorate/protocol/private'
import { type ClusterLevel, heldLevel, kafkaLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { letterTopicOf } from '../../metadata/letter-topics.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import { required } from '../../observe/invariants.ts'
import { Mutex } from '../../scheduling/mutex.ts'
import { sleep, type Task, waitFor } from '../../scheduling/task.ts'
import { type ShardId, shardKey } from '../../storage/log/log-entry.ts'
import { resetsAt } from '../cursors/cursor.ts'
import type { Failure } from '../cursors/failures.ts'
import { rangesOf } from '../cursors/offset-set.ts'
import { heldBytesMax } from '../held/held-bytes.ts'
import type { LedHolds, NodeHolds, OtherPartitions } from '../held/node-holds.ts'
import type { OwnTransaction } from '../held/own-transaction-ids.ts'
import { transactOne } from '../held/transact-queue.ts'
import type { GroupContext, LedPartition } from '../leases/group-context.ts'
import { mayBeLarge } from '../leases/large-records.ts'
import { sessionEnded } from '../leases/leases.ts'
import { isLastAttempt } from '../leases/retry.ts'
import { cursors } from '../parts/cursors.ts'
import { BatchReader, type ReadyBatch } from '../reading/log-reads.ts'
import type { CursorWriter } from '../service/cursor-writer.ts'
import { admissionOf, type LeaderContext } from '../service/leader-service.ts'
import { outcomeOf, successOf, yieldToMailbox } from '../service/leader-tasks.ts'

/** What a leader needs from its node to move and replay dead letters. */
export interface MoveDependencies {
  held(): NodeHolds
  clientIdOf(topicId: number): number
  /** Returns 32 random bits. */
  readonly draw: () => number
  /** Creates `$dlq.<group>`. */
  createTopic(group: GroupRecord, done: (error?: QuorateError) => void): void
  /**
   * Asks the metadata log to set the group's `sharesRate`, which gives replayed dead letters a share of its
   * rate limit. Only feature levels below 6 need this. One request is in flight at a time.
   */
  readonly shareRate: (group: GroupRecord, shares: boolean) => void
}

/** The shortest pause between two moves of a group, so that dead letters arriving one by one are batched. */
const pauseMsMin = 10
const pauseMsMax = 2000
/**
 * An event is logged after this many consecutive failed moves. That takes several seconds, so an ordinary
 * leader election does not trigger it.
 */
const toldFailures = 10

interface MoverDependencies {
  readonly moves: MoveDependencies
  readonly level: Pick<ClusterLevel, 'has'>
  metadata(): MetadataMachine
}

export class Mover {
  readonly #led: LedPartition
  readonly #node: MoverDependencies
  /** The partition's groups, by group id. The map is empty once leadership has ended. */
  readonly #sources: ReadonlyMap<number, Source>
  /** The ids of the groups for which `#moveAll` is running. */
  readonly #moving = new Set<number>()
  readonly #turns = new Mutex()

  constructor(led: LedPartition, node: MoverDependencies, sources: ReadonlyMap<number, Source>) {
    this.#led = led
    this.#node = node
    this.#sources = sources
  }

  /** Starts to move a group's dead letters. Call it when the group's applied cursor has dead letters. */
  add(groupId: number): void {
    if (this.#moving.has(groupId)) return
    this.#moving.add(groupId)
    this.#led.leadership.scope.start(this.#moveAll(groupId))
  }

  *#moveAll(groupId: number): Task {
    const isLate = this.#led.leadership.probe.provoke('delivery.move-late')
    yield* sleep(isLate ? 2 * limits.maintainIntervalMs : 0)
    // This loop polls, because no event fires when the cluster reaches the feature level that moves require.
    while (!this.#node.level.has(heldLevel)) yield* sleep(limits.maintainIntervalMs)
    for (let failures = 0; this.#withDeadLetters(groupId) !== undefined;) {
      const outcome = yield* outcomeOf(this.#turns.run(this.#move(groupId)))
      const source = this.#sources.get(groupId)
      failures = 'error' in outcome ? failures + 1 : 0
      // A group at `limits.failingRecordsMax` can deliver again, now that its cursor has fewer failures.
      if ('value' in outcome) source?.wake()
      else if (failures === toldFailures && source !== undefined) {
        const fields = { consumerGroup: source.group.name, error: outcome.error.message }
        this.#led.event('group.dead-letters-wait', fields)
      }
      yield* sleep(Math.min(pauseMsMin * 2 ** failures, pauseMsMax))
    }
    this.#moving.delete(groupId)
  }

  #withDeadLetters(groupId: number): Source | undefined {
    const source = this.#sources.get(groupId)
    return source?.cursor.failures.dead.length ? source : undefined
  }

  /** Moves the first dead letters of a group, or creates the topic for them. Throws a QuorateError if that fails. */
  *#move(groupId: number): Task {
    const { leadership, writer } = this.#led
    // The previous move hands over its turn while the actor is still applying its commit.
    yield* yieldToMailbox(leadership)
    const source = this.#withDeadLetters(groupId)
    if (source === undefined) return
    const { shard } = leadership.host
    const { moves, level } = this.#node
    const { name, topicId } = source.group
    const { state } = this.#node.metadata()
    const { led, others } = moves.held()
    const held = led.get(shardKey(shard))
    const [from, target] = [state.topics.get(topicId), letterTopicOf(state, name)]
    const isReady = topicId !== shard.topicId || others.mayDecide(topicId)
    if (!state.topicIds.has(letterTopicName(name)))
      return yield* successOf((done) => moves.createTopic(source.group, done))
    if (!isReady || held === undefined || from === undefined || target === undefined)
      throw new QuorateError('QUORATE_TIMEOUT', 'the move must wait for a metadata change')
    const copies = yield* readCopies(leadership, source, {
      topic: from.name,
      homeId: moves.clientIdOf(target.id),
      bytesMax: heldBytesMax(target.config),
      copyBytesMax: level.has(kafkaLevel) ? maxStoredBatchBytes : maxLetterBatchBytes,
    })
    const own = held.ownIds.next(moves.draw, copies.batch.byteLength)
    const to = { topicId: target.id, partition: 0 }
    const result = yield* runMove({ held, writer, others }, { ...copies, own, groupId, to })
    held.ownIds.ended(own, result)
    const failure = failureOf(result)
    if (failure !== undefined) throw failure
  }
}

interface Copies {
  /** The dead letters that `batch` has copies of. They are the first ones in the cursor, and there is at least one. */
  readonly failures: readonly Failure[]
  readonly batch: Chunks
}

type Source = Pick<GroupContext, 'group' | 'partition' | 'cursor' | 'wake' | 'allowsLargeRecords'>

interface Way extends Pick<LetterCopy, 'topic' | 'homeId'> {
  /** The maximum number of bytes that `$dlq.<group>` can hold for one transaction. */
  readonly bytesMax: number
  /** The maximum size of a batch with one copy, at the cluster's feature level. A large record's may exceed it. */
  readonly copyBytesMax: number
}

const deadLettersMax = 1000
/** The size limit of a batch of copies. A single copy may exceed it. */
const batchBytesMax = 256 * 1024
/**
 * The maximum number of bytes to read for one move. It bounds memory, because each dead-letter copy keeps its
 * source batch alive.
 */
const readBytesMax = 16 * 1024 * 1024

/**
 * Reads the first dead letters of a cursor, and builds one batch of their copies. Every stored record gets a
 * copy. If a record cannot be decoded or its copy fits into no batch, the copy's value is the record's whole
 * stored batch. If that is too large as well, the copy has no value.
 */
function* readCopies(leadership: LeaderContext, source: Source, way: Way): Task<Copies> {
  const dead = source.cursor.failures.dead.slice(0, deadLettersMax)
  const reader = new BatchReader(leadership)
  const copies: RecordInput[] = []
  let byteLength = batchHeaderBytes
  const add = (failure: Failure, batch: ReadyBatch): boolean => {
    const copy = copyOf(source, way, failure, batch)
    byteLength += recordByteLength(copy)
    if (copies.length > 0 && byteLength > Math.min(batchBytesMax, way.bytesMax)) return false
    const next = dead[copies.push(copy)]
    return reader.readBytes < readBytesMax || (next !== undefined && next.offset < batch.to)
  }
  const error = yield* waitFor<QuorateError | undefined>((done) => reader.each(dead, add, done))
  if (copies.length === 0) throw required(error, 'a read that yields no copy has failed')
  const batch = chunksOf(encodeBatch(copies, letterBatchFields))
  return { failures: dead.slice(0, copies.length), batch }
}

function copyOf(source: Source, way: Way, failure: Failure, batch: ReadyBatch): RecordInput {
  const { offset, attempts, timeMs, error } = failure
  const death = {
    homeId: way.homeId,
    groupId: source.group.id,
    attempts,
    failedTimestampMs: timeMs,
    error: error.text,
  }
  const bare = { offset, timestampMs: timeMs, key: null, value: null, headers: [] }
  const { records } = batch
  const isCopyable = records?.isCopyable(offset) === true
  const original = originalOf(
    way.topic,
    source.partition,
    isCopyable ? compactRecord(records, offset) : bare,
  )
  // A replayed record that becomes a dead letter again keeps its `resets` and `identity`, which `original` supplies.
  const ofMark = { resets: resetsAt(source.cursor, offset), identity: batch.identityAt?.(offset) }
  const kept = { ...ofMark, ...original, ...death }
  const whole = encodeLetterCopy({ ...kept, cause: causeOf(source, failure) })
  const bytesMax = mayBeLarge(source, batch) ? maxStoredLargeBytes : way.copyBytesMax
  if (isCopyable && fits(whole, bytesMax)) return whole
  const record = { ...bare, offset: original.record.offset }
  const empty = encodeLetterCopy({ ...kept, record, cause: 'undecodable' })
  const stored = { ...empty, value: joinChunks(batch.bytes) }
  // `stored` is too large only if the source batch itself holds dead-letter copies. In that case, use a copy
  // without a value, whose id identifies the earlier copy.
  return fits(stored, bytesMax) ? stored : empty
}

function causeOf({ group }: Source, { attempts, crashes, error }: Failure): DeathCause {
  if (crashes > 0 && error.text === sessionEnded.text) return 'crashed'
  return isLastAttempt(group.retry, attempts) ? 'exhausted' : 'terminal'
}

function fits(copy: RecordInput, bytesMax: number): boolean {
  return batchHeaderBytes + recordByteLength(copy) <= bytesMax
}

interface Move extends Copies {
  readonly own: OwnTransaction
  readonly groupId: number
  readonly to: ShardId
}

interface Coordinator {
  readonly held: LedHolds
  readonly writer: CursorWriter
  readonly others: OtherPartitions
}

/**
 * Runs one move as a transaction, with this leader as both client and coordinator. `$dlq.<group>` holds the
 * copies, and the commit removes the originals from their cursor. It commits only if they are still there, so
 * a move can be abandoned at any point and restarted by any leader.
 */
function* runMove(coordinator: Coordinator, move: Move): Task<TransactResult> {
  const { held, others } = coordinator
  const { own, to, batch } = move
  const { id, extraMs } = own
  const { shard } = held.leadership.host
  const commit = { kind: 'commit', id, settle: () => settle(coordinator, move) } as const
  // A replayed record is already in `$dlq.<group>`, so the transaction involves no other partition.
  if (to.topicId === shard.topicId)
    return yield* transactOne((done) => held.transact([{ ...commit, others: [], batch }], done))
  const hold = { kind: 'hold', id, home: shard, part: 0, parts: 1, batch } as const
  const state = yield* transactOne((done) => others.transact(to, [hold], done, extraMs))
  if (state !== 'open') return state
  const result = yield* transactOne((done) =>
    held.transact([{ ...commit, others: [to], batch: emptyChunks }], done),
  )
  const isRefused = result === 'aborted' || result === 'lease-lost'
  if (isRefused) others.transact(to, [{ kind: 'drop', id }], () => {})
  return result
}

/**
 * Removes the dead letters from their cursor as part of the commit. Returns `lost` if a reset, the group's
 * removal, retention or an earlier move has taken any of them since they were read.
 */
function settle({ held, writer }: Coordinator, { groupId, failures }: Move): SettlementResult {
  const cursor = admissionOf(held.leadership).part(cursors).get(groupId)
  const areDead = failures.every(({ offset, timeMs }) => {
    const failure = cursor?.failures.at(offset)
    return failure?.dead === true && failure.timeMs === timeMs
  })
  if (!areDead) return 'lost'
  writer.add({ kind: 'moved', groupId, ranges: rangesOf(failures.map(({ offset }) => offset)) })
  return 'done'
}

/**
 * Converts the result of a move's transaction to an error, or to undefined on success. `releasing` (committed,
 * but not yet readable) is a success: commits become readable in order, so the next move need not wait.
 * `lease-lost` is no error either: it means that some of the records are no longer dead letters.
 */
function failureOf(result: TransactResult): QuorateError | undefined {
  if (typeof result !== 'string') return new QuorateError(result.error, result.detail)
  if (result === 'committed' || result === 'releasing' || result === 'lease-lost') return undefined
  return new QuorateError(
    'QUORATE_TIMEOUT',
    `the transaction of the move had the result "${result}"`,
  )
}
