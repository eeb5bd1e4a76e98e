// Handles writes at a partition's leader. It collects the writes that arrive together, proposes those that
// admission.ts accepts in one go, and answers each when its entry is committed. A write comes here from
// partition-leader.ts, and goes on to replication/raft-host.ts.

import { type Bundle, type ErrorCode, stampBatch, type WriteResult } from '@quorate/protocol'
import { overdueTicksDetail, shortList } from '@quorate/protocol/private'
import { limits } from '../../limits/limits.ts'
import { idempotencyWindowOf } from '../../metadata/topic-config.ts'
import type { NodeProbe } from '../../observe/probes.ts'
import type { EntryRun } from '../../replication/entry-run.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import type { LogEntry, ShardId } from '../../storage/log/log-entry.ts'
import type { RetentionPins } from '../delivery/retention-pins.ts'
import {
  type Evictions,
  mayEvictProducers,
  resumedPosition,
  resumeProducer,
} from '../eviction/evictions.ts'
import { admitBundle } from '../held/bundle-admission.ts'
import { CompoundDraft } from '../held/compound-draft.ts'
import type { HeldService } from '../held/held-service.ts'
import { type OpenKafkaTransaction, unlessHeldAlready } from '../held/kafka-rules.ts'
import { overdueSchedulesOf } from '../held/schedule-rules.ts'
import type { Senders } from '../inspection/senders.ts'
import { type IntakeDependencies, memoryShortageOf } from '../intake/intake-refusal.ts'
import type { WriteCommand } from '../interface/partition-message.ts'
import type { Admitted, BatchAdmission } from '../machine/admission.ts'
import type { ApplyResult } from '../machine/machine.ts'
import { evictedProducers } from '../parts/evicted-producers.ts'
import { idempotencyKeys } from '../parts/idempotency-keys.ts'
import { type EvictedProducer, producers } from '../parts/producers.ts'
import { receipts } from '../parts/receipts.ts'
import { schedules } from '../parts/schedules.ts'
import type { LeaderAddress, LeaderContext, LeaderService } from '../service/leader-service.ts'
import { answeringTimestamp } from './append-timestamps.ts'

/** The probes that record rare refusals, so that simulations can show that they reached them. */
const refusals = new Map<ErrorCode, Parameters<NodeProbe['reached']>[0]>([
  ['QUORATE_PRODUCER_FENCED', 'partition.producer-fenced'],
  ['QUORATE_OUT_OF_ORDER_SEQUENCE', 'partition.sequence-refused'],
  ['QUORATE_UNKNOWN_PRODUCER', 'partition.producer-unknown'],
])

/**
 * How many batches and records of bundles may wait for their commit before further writes stay in the queue. Each costs
 * every replica some microseconds, and a replica admits or applies all that are due without a pause.
 */
const uncommittedItemsMax = 1024
/** The same limit while many idempotency keys have expired. Each entry then removes thousands, which takes milliseconds. */
const sweepingItemsMax = 2

const itemsOf = ({ bundle }: WriteCommand): number => bundle?.records.length ?? 1

function marked(resend: WriteCommand): WriteCommand {
  return { ...resend, respond: (result) => resend.respond({ ...result, duplicate: !result.error }) }
}

/**
 * Adds a Kafka producer to the partition's producer table if its entry has expired or is missing, so that its batch can be
 * accepted. Do not call it for a producer that was evicted from a full table, because that one is restored separately.
 */
function resumeIfForgotten(write: WriteCommand, admission: BatchAdmission, run: EntryRun): void {
  const { header, resumption } = write
  if (resumption === undefined) return
  const position = resumedPosition(header, resumption, admission.part(producers), run.appendTimeMs)
  if (position !== undefined && mayEvictProducers(admission))
    resumeProducer(position, new CompoundDraft(run, admission))
}

type WriteLeadership = LeaderContext & { readonly held: Pick<HeldService, 'holdForKafka'> }

/** The services of the node that writes use. */
interface WriteDependencies extends IntakeDependencies {
  readonly pins: RetentionPins
  readonly senders: Senders
  readonly evictions: Evictions
}

export class WriteService implements LeaderService {
  readonly #leadership: WriteLeadership
  readonly #queue: WriteQueue
  readonly #pins: RetentionPins
  readonly #senders: Senders
  readonly #evictions: Evictions
  readonly #intake: IntakeDependencies
  readonly #event: TellEvent
  /** Whether the next proposal evicts idle producers, or a further one does so after the commit of the previous one. */
  #eviction: 'none' | 'due' | 'after-commit' = 'none'

  constructor(leadership: WriteLeadership, node: WriteDependencies, event: TellEvent) {
    const { pins, senders, evictions } = node
    this.#intake = node
    this.#event = event
    this.#evictions = evictions
    this.#pins = pins
    this.#senders = senders
    this.#leadership = leadership
    this.#queue = new WriteQueue(leadership.host.shard)
  }

  write(command: WriteCommand, handingOver: boolean): void {
    const refusal = handingOver ? 'QUORATE_NOT_LEADER' : this.#leadership.storage.writable()
    const detail = refusal === 'QUORATE_DISK_FULL' ? this.#pins.advice() : undefined
    if (refusal !== undefined) this.#queue.refuse(command, refusal, undefined, detail)
    else if (this.#isFull(command)) this.#queue.refuse(command, 'QUORATE_OVERLOADED')
    else {
      this.#queue.gather(command)
      this.#leadership.proposeSoon()
    }
  }

  #isFull({ isFlowControlled }: WriteCommand): boolean {
    const { gatheredBytes, waitingBytes } = this.#queue
    const isOverLimit =
      gatheredBytes > limits.gatheredWriteBytesMax || waitingBytes > limits.uncommittedBytesMax
    if (isOverLimit && !isFlowControlled) return true
    return waitingBytes > 0 && this.#leadership.probe.provoke('partition.write-refused')
  }

  begun(): void {
    this.#leadership.proposeSoon()
  }

  /** Evicts idle producers while memory is scarce. Sends cannot be relied on for that, because they may be refused. */
  tick(): void {
    if (!this.hasWork) return
    this.#eviction = 'due'
    this.#leadership.proposeSoon()
  }

  /** True if `tick` may evict a producer, now or once that has been idle for long enough. */
  get hasWork(): boolean {
    const { host, machine } = this.#leadership
    const isScarce =
      this.#evictions.isCrowded || memoryShortageOf(host.shard, this.#intake) !== undefined
    return isScarce && machine.part(producers).oldest(host.logTimeMs()) !== undefined
  }

  #evictIdle(run: EntryRun, admission: BatchAdmission): void {
    const { handingOver, storage, probe } = this.#leadership
    const mayWrite =
      !handingOver && storage.writable() === undefined && mayEvictProducers(admission)
    const hasMore = mayWrite && this.#evictions.evictIdle(new CompoundDraft(run, admission), probe)
    this.#eviction = hasMore ? 'after-commit' : 'none'
  }

  propose(run: EntryRun, admission: BatchAdmission): void {
    if (this.#eviction === 'due') this.#evictIdle(run, admission)
    const isSweeping = this.#leadership.machine
      .part(idempotencyKeys)
      .hasExpiredInBulk(run.appendTimeMs)
    const gathered = this.#queue.takeGathered(isSweeping ? sweepingItemsMax : uncommittedItemsMax)
    let admitted = 0
    try {
      for (const write of gathered) {
        const from = admission.nextOffset
        this.#admit(write, admission, run)
        this.#noteSender(write, from, admission.nextOffset)
        admitted += 1
      }
    } catch (error) {
      // The error restarts this actor, and none of these entries is proposed, so refuse the writes that have
      // not been handled yet.
      for (const write of gathered.slice(admitted)) this.#queue.refuse(write, 'QUORATE_NOT_LEADER')
      throw error
    }
    // If all of these writes were answered at once, no commit will follow that starts the next proposal.
    if (this.#queue.isHoldingBack && this.#queue.waiting === 0) this.#leadership.proposeSoon()
  }

  #noteSender({ caller, header, bundle }: WriteCommand, from: number, to: number): void {
    if (caller === undefined || to === from) return
    const { shard, term } = this.#leadership.host
    const producerId = bundle === undefined ? header.producerId : -1
    this.#senders.note({ shard, term, producerId }, from, to, caller)
  }

  #admit(given: WriteCommand, admission: BatchAdmission, run: EntryRun): void {
    const { host, probe } = this.#leadership
    const { header, batch } = given
    const { producerId } = header
    const isAbsent = producerId >= 0 && !admission.part(producers).has(producerId)
    const position = isAbsent ? admission.part(evictedProducers).get(producerId) : undefined
    const evicted = position && { position, index: run.nextIndex - 1 }
    if (isAbsent && evicted === undefined && mayEvictProducers(admission))
      this.#evictions.makeRoomForProducer(producerId, new CompoundDraft(run, admission), probe)
    if (producerId >= 0 && evicted === undefined) resumeIfForgotten(given, admission, run)
    const decision = admission.admit(header, run.appendTimeMs, evicted)
    // The mark tells the Kafka door that a resend matches its original, although the offset is unknown.
    const isMarked = decision.kind === 'duplicate' && (given.marksResend || decision.wasEvicted)
    const isResend = decision.kind === 'duplicate'
    const timed = answeringTimestamp(given, isResend, admission, host, run.appendTimeMs)
    const write = isMarked ? marked(timed) : timed
    const refusal = isResend ? undefined : (given.refusal ?? this.#leadership.intakeRefusal())
    if (refusal !== undefined) this.#queue.refuse(write, 'QUORATE_OVERLOADED', undefined, refusal)
    else if (write.bundle !== undefined && decision.kind !== 'refused') {
      this.#admitBundle(write, write.bundle, decision, new CompoundDraft(run, admission), evicted)
    } else if (write.transaction !== undefined && decision.kind !== 'refused') {
      this.#hold(write, write.transaction, new CompoundDraft(run, admission), evicted)
    } else if (decision.kind === 'append') {
      if (evicted) this.#restore(evicted, new CompoundDraft(run, admission))
      const { baseOffset } = decision
      const payload = stampBatch(admission.timestamped(batch), baseOffset, host.term)
      const entry = run.addRecords(payload, { baseOffset, lastOffsetDelta: header.lastOffsetDelta })
      admission.appended(entry)
      this.#queue.await(entry.index, write)
    } else if (decision.kind === 'refused') {
      const { code, detail } = decision.error
      const branch = refusals.get(code)
      if (branch !== undefined) probe.reached(branch)
      this.#queue.refuse(write, code, undefined, detail)
    } else if (decision.index > host.applied) {
      // This is a resend of an uncommitted batch, which a failover could still lose, so answer only after its commit.
      probe.reached('partition.duplicate-awaited')
      this.#queue.await(decision.index, write, decision.offset)
    } else {
      probe.reached('partition.duplicate-answered')
      this.#queue.succeed(write, decision.offset)
    }
  }

  /**
   * Moves an evicted producer back into the producer table. Call it only for the producer's next batch. If resends added
   * entries too, clients that retry could add them faster than the log commits them, and never get an answer.
   */
  #restore({ position }: EvictedProducer, draft: CompoundDraft): void {
    this.#evictions.makeRoomForProducer(position.producerId, draft, this.#leadership.probe)
  }

  /** Holds a batch of a Kafka transaction, or answers a duplicate. Its sequence number must not have been refused. */
  #hold(
    write: WriteCommand,
    open: OpenKafkaTransaction,
    draft: CompoundDraft,
    evicted: EvictedProducer | undefined,
  ): void {
    const { host, held } = this.#leadership
    const verdict = draft.part(producers).judge(write.header, draft.logTimeMs, evicted)
    if (evicted && verdict.kind !== 'duplicate') this.#restore(evicted, draft)
    const index = verdict.kind === 'duplicate' ? verdict.index : draft.index
    const result =
      verdict.kind === 'duplicate'
        ? (unlessHeldAlready(open, index, draft) ?? verdict.offset)
        : held.holdForKafka(open, write.batch, draft)
    if (typeof result !== 'number')
      this.#queue.refuse(write, result.error, undefined, result.detail)
    else if (index > host.applied) this.#queue.await(index, write, result)
    else this.#queue.succeed(write, result)
  }

  #admitBundle(
    write: WriteCommand,
    bundle: Bundle,
    decision: Admitted,
    draft: CompoundDraft,
    evicted: EvictedProducer | undefined,
  ): void {
    const { host, clusterTimeMs } = this.#leadership
    const config = this.#leadership.config()
    if (config === undefined) {
      this.#queue.refuse(write, 'QUORATE_OVERLOADED')
      return
    }
    const isResend = decision.kind === 'duplicate'
    const nowMs = clusterTimeMs()
    const overdue = isResend ? [] : overdueSchedulesOf(bundle, draft, nowMs)
    if (overdue.some(({ isStalled }) => !isStalled)) {
      this.#queue.refuse(write, 'QUORATE_OVERLOADED', undefined, overdueTicksDetail)
      return
    }
    if (evicted && !isResend) this.#restore(evicted, draft)
    const index = isResend ? decision.index : draft.index
    const result = {
      receipts: isResend
        ? draft.part(receipts).of(bundle)
        : admitBundle(bundle, draft, config, nowMs, this.#leadership, write.author),
      retentionMs: config.retentionMs,
      idempotencyWindowMs: idempotencyWindowOf(config),
    }
    const replaced = overdue.filter(({ number }) => !draft.part(schedules).get(number))
    const respond = (answer: WriteResult): void => {
      // Without its time zone, a stalled schedule's ticks cannot be counted. Only the one at `dueMs` is known.
      for (const { timer, dueMs } of answer.error ? [] : replaced)
        this.#event('schedule.ticks-skipped', { timer, ticks: 1, fromMs: dueMs, untilMs: nowMs })
      write.respond(answer.error ? answer : { ...answer, bundle: result })
    }
    if (index > host.applied) this.#queue.await(index, { ...write, respond }, -1)
    else this.#queue.succeed({ ...write, respond }, -1)
  }

  applied(_entries: readonly LogEntry[], results: readonly ApplyResult[]): void {
    if (this.#eviction === 'after-commit') {
      this.#eviction = 'none'
      this.tick()
    }
    if (this.#queue.waiting === 0) return
    const { machine } = this.#leadership
    for (const result of results) {
      this.#queue.committed(result.index, machine.resultOf(producers, result))
    }
    if (this.#queue.isHoldingBack) this.#leadership.proposeSoon()
  }

  close(leader: LeaderAddress | undefined): void {
    if (this.#queue.waiting > 0) this.#leadership.probe.reached('partition.write-abandoned')
    this.#queue.abandon(leader)
  }
}

interface Waiter {
  readonly write: WriteCommand
  /**
   * For a resend, the offset of the original batch. That batch may be in an earlier entry than the one being
   * awaited.
   */
  readonly offset: number | undefined
}

/**
 * The writes that wait to be proposed, and those in the log that wait for their commit. Every write is
 * answered exactly once. If leadership ends while a write may still commit, the answer is an unknown outcome,
 * never a failure.
 */
export class WriteQueue {
  readonly #shard: ShardId
  #gathered: WriteCommand[] = []
  #gatheredBytes = 0
  #waitingBytes = 0
  #waitingItems = 0
  /** The waiting writes by log index. Several writes wait for the same index if a batch was resent. */
  readonly #waiting = new Map<number, Waiter[]>()

  constructor(shard: ShardId) {
    this.#shard = shard
  }

  /** True while writes wait to be proposed. */
  get isHoldingBack(): boolean {
    return this.#gathered.length > 0
  }
  get gatheredBytes(): number {
    return this.#gatheredBytes
  }
  /** The size of the batches that wait for their commit, including resends. */
  get waitingBytes(): number {
    return this.#waitingBytes
  }
  /** The number of entries that writes are waiting for. */
  get waiting(): number {
    return this.#waiting.size
  }

  gather(write: WriteCommand): void {
    this.#gathered.push(write)
    this.#gatheredBytes += write.batch.byteLength
  }

  /** Takes the oldest writes, until they and those that wait for their commit have `itemsMax` items. */
  takeGathered(itemsMax = Number.POSITIVE_INFINITY): readonly WriteCommand[] {
    let count = 0
    let items = this.#waitingItems
    for (const write of this.#gathered) {
      if (items >= itemsMax) break
      count += 1
      items += itemsOf(write)
      this.#gatheredBytes -= write.batch.byteLength
    }
    const gathered = this.#gathered
    if (count < gathered.length) return gathered.splice(0, count)
    this.#gathered = shortList()
    return gathered
  }

  /** Answers the write when the entry at `index` commits. */
  await(index: number, write: WriteCommand, offset?: number): void {
    const waiter = { write, offset }
    this.#waitingBytes += write.batch.byteLength
    this.#waitingItems += itemsOf(write)
    const others = this.#waiting.get(index)
    if (others === undefined) this.#waiting.set(index, [waiter])
    else others.push(waiter)
  }

  committed(index: number, baseOffset: number): void {
    const waiters = this.#waiting.get(index)
    if (waiters === undefined) return
    this.#waiting.delete(index)
    for (const { write, offset } of waiters) {
      this.#waitingBytes -= write.batch.byteLength
      this.#waitingItems -= itemsOf(write)
      this.succeed(write, offset ?? baseOffset)
    }
  }

  /**
   * Answers a write with its offset. A resend is not marked as a duplicate, because its sender never received
   * the answer to the original.
   */
  succeed(write: WriteCommand, offset: number): void {
    const { topicId, partition } = this.#shard
    write.respond({ topicId, partition, offset, duplicate: false })
  }

  refuse(write: WriteCommand, error: ErrorCode, leader?: LeaderAddress, detail?: string): void {
    const { topicId, partition } = this.#shard
    const result: WriteResult = {
      topicId,
      partition,
      error,
      offset: -1,
      duplicate: false,
      ...(leader === undefined ? {} : { leader }),
      ...(detail === undefined ? {} : { detail }),
    }
    write.respond(result)
  }

  /**
   * Answers all writes when leadership ends. Those not yet proposed are refused, and the others get an
   * unknown outcome.
   */
  abandon(leader: LeaderAddress | undefined): void {
    for (const write of this.takeGathered()) this.refuse(write, 'QUORATE_NOT_LEADER', leader)
    const waiting = [...this.#waiting.values()]
    this.#waiting.clear()
    this.#waitingBytes = 0
    this.#waitingItems = 0
    for (const waiters of waiting) {
      for (const { write } of waiters) this.refuse(write, 'QUORATE_UNKNOWN_OUTCOME', leader)
    }
  }
}
