// Manages the held batches of a partition at its leader. It decides the queued operations with
// transaction-rules.ts, makes due batches readable, and packs the changes into as few entries as possible. A
// decision is sent only after a log entry that was proposed with it has committed, even if the decision changed
// nothing. That commit proves that this replica was still the leader when it decided.

import {
  type Chunks,
  deadlineOf,
  type ErrorCode,
  holdsLetters,
  readBatchHeader,
  type TransactResult,
} from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { idempotencyWindowOf } from '../../metadata/topic-config.ts'
import type { EntryRun } from '../../replication/entry-run.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import { type Commit, commits } from '../parts/commits.ts'
import { delays } from '../parts/delays.ts'
import { evictedProducers } from '../parts/evicted-producers.ts'
import type { BatchPlace, Hold } from '../parts/held-change.ts'
import { holds } from '../parts/holds.ts'
import { idempotencyKeys } from '../parts/idempotency-keys.ts'
import type { PartKind } from '../parts/part.ts'
import { receipts } from '../parts/receipts.ts'
import type { TabledPart } from '../parts/tabled-part.ts'
import { timers } from '../parts/timers.ts'
import type { CursorWriter } from '../service/cursor-writer.ts'
import type { LeaderContext, LeaderService } from '../service/leader-service.ts'
import { takeApplied } from '../service/take-applied.ts'
import { followWindow } from './bundle-admission.ts'
import { CommitNotifier } from './commit-notifier.ts'
import { CompoundDraft } from './compound-draft.ts'
import { Carrier, CopyQueue, DiskAllowance, readHeld, roundBatches } from './copy-queue.ts'
import { DueRecords } from './due-records.ts'
import { withDelayTagged } from './held-delay-rules.ts'
import { InDoubtResolver } from './in-doubt-resolver.ts'
import { judgeKafkaHold, judgeKafkaRelease, type OpenKafkaTransaction } from './kafka-rules.ts'
import type { HeldOperation, LedHolds, NodeHolds, Transacted } from './node-holds.ts'
import { OwnTransactionIds } from './own-transaction-ids.ts'
import { RecentEnds } from './recent-ends.ts'
import { ReleaseOrder } from './release-order.ts'
import { judgeFindTimer } from './timer-rules.ts'
import { allRefused, batchBytesOf, TransactQueue } from './transact-queue.ts'
import {
  expireIfLate,
  type HoldRefusal,
  judgeAsk,
  judgeCancel,
  judgeCheck,
  judgeClose,
  judgeCommit,
  judgeDrop,
  judgeHold,
  judgeRelease,
  tellTime,
} from './transaction-rules.ts'

const forgetful: readonly PartKind<TabledPart>[] = [
  delays,
  receipts,
  holds,
  commits,
  timers,
  evictedProducers,
]
/**
 * Expired rows are dropped only when a log entry is applied. An idle partition writes an entry for that purpose
 * alone if a `Part` of its state has expired rows and is larger than this.
 */
const worthSweepingBytes = 64 * 1024

type BatchOperation = Extract<HeldOperation, { batch: Chunks }>

const unknownOptions: HoldRefusal = {
  error: 'QUORATE_OVERLOADED',
  detail: "the leader does not know the topic's options yet",
}

export class HeldService implements LeaderService, LedHolds {
  readonly leadership: LeaderContext
  readonly carrier: Carrier
  readonly ownIds: OwnTransactionIds
  readonly #node: NodeHolds
  readonly #cursors: CursorWriter
  readonly #event: TellEvent
  readonly #queue = new TransactQueue()
  readonly #due: DueRecords
  readonly #releases: CopyQueue
  readonly #forDeadLetters: DiskAllowance
  readonly #order: ReleaseOrder
  readonly #notifier: CommitNotifier
  readonly #resolver: InDoubtResolver
  readonly #ends: RecentEnds
  /**
   * Transaction commits whose log entries Raft has not committed yet. Participants must not be notified of
   * them before that.
   */
  readonly #proposed: (Commit & { readonly index: number })[] = []
  /**
   * The ids of the transactions that all participants have made readable. The next request or tick logs them
   * as finished.
   */
  readonly #finished: string[] = []
  #tidies = false

  constructor(leadership: LeaderContext, node: NodeHolds, cursors: CursorWriter, event: TellEvent) {
    this.leadership = leadership
    this.#node = node
    this.#cursors = cursors
    this.#event = event
    this.carrier = new Carrier(leadership)
    this.ownIds = new OwnTransactionIds(leadership)
    this.#due = new DueRecords(leadership, node.backlogged, event)
    this.#releases = new CopyQueue(leadership, 'release', roundBatches, limits.fullDiskReleaseBytes)
    // On a full disk, new dead letters may take only half of `fullDiskReleaseBytes`, so that the copies that
    // make them readable always fit.
    this.#forDeadLetters = new DiskAllowance(leadership.storage, limits.fullDiskReleaseBytes / 2)
    this.#order = new ReleaseOrder(({ id, places, kafka }) => {
      const end = kafka?.batches ?? places.length
      for (let number = kafka?.released ?? 0; number < end; number += 1)
        this.#releases.add({ id, number })
    })
    this.#resolver = new InDoubtResolver(this, node.others)
    this.#ends = new RecentEnds(leadership.clock.monotonicMs())
    this.#notifier = new CommitNotifier(leadership, node.others, (ids) => {
      this.#finished.push(...ids)
      this.#answer()
    })
  }

  hold(id: string): Hold | undefined {
    return this.leadership.admission?.part(holds).get(id)
  }

  decision(id: string): boolean | undefined {
    const state = this.leadership.machine.part(holds).stateOf(id)
    return state === 'open' || state === 'unknown' ? undefined : state === 'committed'
  }

  holds(): Iterable<Hold> {
    return this.leadership.machine.part(holds).all()
  }

  visitDelayed(visit: (number: number, dueMs: number) => boolean): void {
    this.#due.visit(visit)
  }

  read(place: BatchPlace, done: (batch: Chunks | undefined) => void): void {
    this.leadership.scope.start(readHeld(this.leadership, [place]), ([batch]) => done(batch))
  }

  transact(operations: readonly HeldOperation[], done: Transacted): void {
    const refusal = this.#refusalOfRequest(operations)
    const overQuota = this.#quotaRefusals(operations)
    if (refusal !== undefined) done(allRefused(operations, refusal))
    else if (overQuota !== undefined) done(overQuota)
    else if (operations.length === 0) done([])
    else {
      this.#queue.gather(operations, done)
      this.leadership.proposeSoon()
    }
  }

  /**
   * Returns the error for a request that is refused as a whole, without a log entry. That includes a request that the
   * storage has no room for, because its retries would otherwise add to the writes of a full or overloaded disk.
   */
  #refusalOfRequest(operations: readonly HeldOperation[]): ErrorCode | undefined {
    const { scope, handingOver, storage, admission } = this.leadership
    if (scope.isCancelled || handingOver) return 'QUORATE_NOT_LEADER'
    if (this.#queue.isFull) return 'QUORATE_OVERLOADED'
    const error = storage.writable()
    if (error === undefined || admission === undefined) return undefined
    const nowMs = this.leadership.clusterTimeMs()
    // An operation whose transaction is past its deadline is not refused here. Its sender must learn the transaction's
    // outcome, and the leader sends an outcome only after it has committed a log entry.
    const isRefused = (operation: HeldOperation): boolean =>
      'batch' in operation &&
      deadlineOf(operation.id) > nowMs &&
      this.#roomFor(operation, admission) === 'none'
    return operations.every(isRefused) ? error : undefined
  }

  /**
   * Returns the results of a request that the sender's disk quota refuses as a whole. It gets no log entry, because its
   * retries would otherwise take more and more space.
   */
  #quotaRefusals(operations: readonly HeldOperation[]): TransactResult[] | undefined {
    const { admission } = this.leadership
    if (admission === undefined || !operations.every((each) => 'refusal' in each)) return undefined
    const nowMs = this.leadership.clusterTimeMs()
    const results = operations.flatMap((operation) => {
      const isInTime = 'batch' in operation && deadlineOf(operation.id) > nowMs
      return (isInTime && this.#unlessWithinQuota(operation, admission)) || []
    })
    return results.length === operations.length ? results : undefined
  }

  /** Holds a batch of a Kafka transaction in an entry of its own, and returns its provisional offset. */
  holdForKafka(
    open: OpenKafkaTransaction,
    batch: Chunks,
    draft: CompoundDraft,
  ): number | HoldRefusal {
    const config = this.leadership.config()
    if (config === undefined) return unknownOptions
    const before = this.hold(open.id)
    draft.reserve(batch.byteLength)
    tellTime(draft, this.leadership.clusterTimeMs())
    const result = judgeKafkaHold(open, batch, draft, config, this.#ends)
    draft.seal()
    this.#follow(open.id, before, this.hold(open.id))
    return result
  }

  /** Notifies the participants of a commit that another service has proposed, once the entry at `index` is applied. */
  announce(commit: Commit, index: number): void {
    this.#proposed.push({ ...commit, index })
  }

  /** Returns true until all participants have released this commit, even if Raft has not committed its entry yet. */
  isReleasing(id: string): boolean {
    return this.#notifier.has(id) || this.#proposed.some((commit) => commit.id === id)
  }

  /** See `CommitNotifier.whenReleased`. The entry of the commit must have been applied. */
  whenReleased(id: string, done: () => void): () => void {
    return this.#notifier.whenReleased(id, done)
  }

  begun(): void {
    const { host, machine, probe } = this.leadership
    this.#node.led.set(shardKey(host.shard), this)
    for (const hold of [...this.holds()].sort((one, other) => one.order - other.order))
      this.#follow(hold.id, undefined, hold)
    const inherited = [...machine.part(commits).unreleased()]
    if (inherited.length > 0) probe.reached('held.commit-inherited')
    this.#notifier.add(inherited)
  }

  applied(): void {
    const { index } = this.leadership.machine.applied
    if (this.#proposed.length > 0) this.#notifier.add(takeApplied(this.#proposed, index))
    // If the last entry could not remove all expired keys and no other entry follows, continue without waiting for a tick.
    const { host, machine } = this.leadership
    if (
      index === host.log.lastIndex &&
      machine.part(idempotencyKeys).hasExpired(machine.lastAppendTimeMs)
    )
      this.#tidies = true
    this.woken()
  }

  woken(): void {
    if (this.leadership.admission === undefined) return
    this.#resolver.wake()
    this.#answer()
    const waiting = this.#releases.size + this.carrier.copies.size + this.#queue.gathered.length
    if (this.#due.tick() || waiting > 0 || this.#tidies) this.leadership.proposeSoon()
  }

  /**
   * Called periodically. Schedules a log entry if there are finished transactions to record or expired rows
   * to drop.
   */
  tick(): void {
    this.#tidies = this.#needsTidying(0)
    this.#ends.tick(this.leadership.clock.monotonicMs())
    this.woken()
  }

  /** Returns true if `tick` may find work within `aheadMs` of cluster time. */
  hasWorkWithin(aheadMs: number): boolean {
    const waiting = this.#releases.size + this.carrier.copies.size + this.#resolver.undecided.size
    if (waiting > 0 || this.#queue.waits) return true
    // Any expired key counts, because the node can run out of room for keys without waking this leader.
    const { host, machine } = this.leadership
    const keys = machine.part(idempotencyKeys)
    if (keys.size > 0 && keys.hasExpired(host.logTimeMs() + aheadMs)) return true
    return this.#due.isDueWithin(aheadMs) || this.#needsTidying(aheadMs)
  }

  /** Returns true if there are finished transactions to record, or rows to drop after another `aheadMs`. */
  #needsTidying(aheadMs: number): boolean {
    const { host, machine } = this.leadership
    const keys = machine.part(idempotencyKeys)
    const config = keys.size > 0 ? this.leadership.config() : undefined
    return (
      this.#finished.length > 0 ||
      (config !== undefined && idempotencyWindowOf(config) !== keys.windowMs) ||
      this.#shouldSweepKeys() ||
      [machine.part(holds), machine.part(commits)].some(
        (part) =>
          part.byteLength > worthSweepingBytes &&
          part.awaitsTime(this.leadership.clusterTimeMs() + aheadMs),
      ) ||
      forgetful.some((kind) => {
        const part = machine.part(kind)
        return part.byteLength > worthSweepingBytes && part.hasExpired(host.logTimeMs() + aheadMs)
      })
    )
  }

  /**
   * Returns true if expired idempotency keys are worth a log entry of their own. Even a few are in the end, because the keys of
   * thousands of idle partitions would otherwise fill the node.
   */
  #shouldSweepKeys(): boolean {
    const { host, machine } = this.leadership
    const keys = machine.part(idempotencyKeys)
    if (keys.size === 0 || !keys.hasExpired(host.logTimeMs())) return false
    return (
      keys.byteLength > worthSweepingBytes ||
      keys.hasExpired(host.logTimeMs() - keys.windowMs) ||
      !this.leadership.hasRoomForKey()
    )
  }

  #answer(): void {
    if (!this.#queue.waits) return
    const { machine, clock } = this.leadership
    const applied = machine.part(holds)
    const nextMs = this.#queue.answer(machine.applied.index, clock.monotonicMs(), (operation) => {
      if (operation.kind === 'reschedule') return this.#due.isFiring(operation)
      if (operation.kind === 'commit' || operation.kind === 'ask')
        return this.#notifier.has(operation.id)
      return (
        (operation.kind === 'release' ||
          operation.kind === 'kafka-release' ||
          operation.kind === 'drop') &&
        applied.get(operation.id) !== undefined
      )
    })
    this.leadership.wakeAt(nextMs)
  }

  propose(run: EntryRun, admission: BatchAdmission): void {
    if (this.leadership.handingOver) return
    const draft = new CompoundDraft(run, admission)
    const requests = this.#queue.takeGathered()
    if (requests.some(({ operations }) => operations.some(settles))) {
      // Write the earlier settlements first, so that the entry with the commits has room for the acks of those
      // transactions.
      this.#cursors.flush(run, admission)
      draft.beforeSeal = () =>
        this.#cursors.flushInto((payload) => {
          draft.add({ kind: 'cursor', payload })
          return draft.index
        })
    }
    if (this.#tidies || requests.length > 0) this.#tidy(draft)
    for (const request of requests) {
      for (const operation of request.operations)
        request.results.push(this.#admit(operation, draft))
      request.index = draft.index
    }
    this.#releases.propose(draft)
    this.#due.propose(draft)
    this.carrier.copies.propose(draft)
    draft.seal()
  }

  #tidy(draft: CompoundDraft): void {
    this.#tidies = false
    draft.reserve(0)
    tellTime(draft, this.leadership.clusterTimeMs())
    const config = draft.part(idempotencyKeys).size > 0 ? this.leadership.config() : undefined
    if (config !== undefined) followWindow(draft, config)
    for (const id of this.#finished.splice(0)) {
      draft.reserve(0)
      draft.add({ kind: 'finish', id })
    }
  }

  #admit(operation: HeldOperation, draft: CompoundDraft): TransactResult {
    draft.reserve(batchBytesOf(operation))
    expireIfLate(operation, draft)
    const refusal =
      this.#unlessWithinQuota(operation, draft) ??
      this.#unlessWritable(operation, draft) ??
      this.#unlessTaken(operation, draft)
    if (refusal !== undefined) return refusal
    if (operation.kind === 'commit') return this.#commit(operation, draft)
    if (operation.kind === 'ask') return judgeAsk(operation.id, draft)
    if (operation.kind === 'close') return judgeClose(draft)
    if (operation.kind === 'cancel') return judgeCancel(operation.number, draft)
    if (operation.kind === 'find-timer') return judgeFindTimer(operation, draft)
    if (operation.kind === 'reschedule') return this.#due.reschedule(operation, draft)
    const before = this.hold(operation.id)
    // Ignore a native release of a Kafka transaction. A client can cause one by committing this id at any partition,
    // and an error would make that partition retry forever.
    if (before?.kafka && operation.kind === 'release' && 'byCoordinator' in operation)
      return 'unknown'
    if (before?.kafka && ('byClient' in operation || 'batch' in operation)) {
      const detail = `only its coordinator can change the Kafka transaction ${operation.id}`
      return { error: 'QUORATE_INVALID_REQUEST', detail }
    }
    const result = this.#judgeAsParticipant(operation, draft)
    this.#follow(operation.id, before, this.hold(operation.id))
    return result
  }

  /** Refuses a new batch from a user that is over its disk quota. A repeated or late request gets its usual answer. */
  #unlessWithinQuota(
    operation: HeldOperation,
    state: Pick<CompoundDraft, 'part'>,
  ): TransactResult | undefined {
    if (!('batch' in operation) || operation.refusal === undefined) return undefined
    const isDecided = operation.kind !== 'commit' && this.#isDecided(operation.id, state)
    if (isDecided || this.#isKnown(operation, state)) return undefined
    return { error: 'QUORATE_OVERLOADED', detail: operation.refusal }
  }

  #isDecided(id: string, state: Pick<CompoundDraft, 'part'>): boolean {
    return !['open', 'unknown'].includes(state.part(holds).stateOf(id))
  }

  /**
   * Returns an error if the disk has no room for the operation's batch. If a batch of dead letters is accepted although
   * the disk is not writable, its size is subtracted from the bytes that `#forDeadLetters` allows for that case.
   */
  #unlessWritable(operation: HeldOperation, draft: CompoundDraft): TransactResult | undefined {
    if (!('batch' in operation)) return undefined
    const room = this.#roomFor(operation, draft)
    if (room === 'allowance') this.#forDeadLetters.spend(operation.batch.byteLength)
    const error = room === 'none' ? this.leadership.storage.writable() : undefined
    return error === undefined ? undefined : { error }
  }

  /**
   * Says whether the disk has room for a batch. A repeated request always has enough, because it stores nothing. If the
   * disk is full, dead letters can use the allowance `#forDeadLetters` until it is spent.
   */
  #roomFor(
    operation: BatchOperation,
    state: Pick<CompoundDraft, 'part'>,
  ): 'enough' | 'allowance' | 'none' {
    const { batch } = operation
    // `refusal()` must run before the early return, because it resets the dead letters' allowance when the disk has room.
    const isAllowed = this.#forDeadLetters.refusal() === undefined
    if (batch.byteLength === 0 || this.leadership.storage.writable() === undefined) return 'enough'
    if (this.#isKnown(operation, state)) return 'enough'
    return isAllowed && holdsLetters(readBatchHeader(batch)) ? 'allowance' : 'none'
  }

  /**
   * Applies backpressure to producers. A transaction that acknowledges a message is exempt. Only the
   * coordinator knows whether it does, so the coordinator decides for all participants.
   */
  #unlessTaken(operation: HeldOperation, draft: CompoundDraft): TransactResult | undefined {
    const isOfProducer =
      operation.kind === 'half' || (operation.kind === 'commit' && !operation.settle)
    if (!isOfProducer || this.#isKnown(operation, draft)) return undefined
    // Later parts of a half message, and late copies of a decided one, are not new sends.
    if (operation.kind === 'half' && draft.part(holds).stateOf(operation.id) !== 'unknown')
      return undefined
    const others = operation.kind === 'commit' ? operation.others.map(({ topicId }) => topicId) : []
    const detail = this.leadership.intakeRefusal(others)
    return detail === undefined ? undefined : { error: 'QUORATE_OVERLOADED', detail }
  }

  #isKnown(operation: BatchOperation, state: Pick<CompoundDraft, 'part'>): boolean {
    if (operation.kind === 'commit') return judgeAsk(operation.id, state) !== 'open'
    return this.hold(operation.id)?.places[operation.part] !== undefined
  }

  #commit(operation: HeldOperation & { kind: 'commit' }, draft: CompoundDraft): TransactResult {
    const { id, others } = operation
    const coordinator = draft.part(commits)
    const before = coordinator.unreleasedCount
    const result = judgeCommit(operation, draft, () =>
      this.#node.others.mayDecide(this.leadership.host.shard.topicId),
    )
    if (coordinator.unreleasedCount > before)
      this.#proposed.push({ id, others, index: draft.index })
    return result
  }

  #judgeAsParticipant(
    operation: HeldOperation & { id: string },
    draft: CompoundDraft,
  ): TransactResult {
    const { id } = operation
    if (operation.kind === 'hold' || operation.kind === 'half') {
      const config = this.leadership.config()
      if (config === undefined) return unknownOptions
      const held = withDelayTagged(operation, this.leadership.host.shard.partition)
      if (operation.kind === 'hold') return judgeHold(held, operation.home, draft, config)
      const { producerGroup, sender, keyHashes } = operation
      return judgeHold(held, { producerGroup, sender, keyHashes }, draft, config)
    }
    if (operation.kind === 'check') return judgeCheck(id, operation.checks, draft)
    if (
      operation.kind === 'kafka-release' ||
      (operation.kind === 'drop' && !('byClient' in operation))
    )
      this.#ends.add(id, this.leadership.clock.monotonicMs())
    if (operation.kind === 'drop') return judgeDrop(id, draft)
    const result =
      operation.kind === 'kafka-release'
        ? judgeKafkaRelease(operation, draft)
        : judgeRelease(id, 'byCoordinator' in operation, draft)
    if (result === 'aborted') this.#event('transaction.commit-after-rollback', { id })
    return result
  }

  /** Updates the release order and the in-doubt resolver after a hold has changed. */
  #follow(id: string, before: Hold | undefined, after: Hold | undefined): void {
    if (after === before) return
    if (after !== undefined && before === undefined) this.#order.held(after)
    if (after?.committed) this.#order.committed(after)
    else if (after === undefined || after.checks.unanswered) this.#order.leave(id)
    if (after !== undefined && !after.committed && 'topicId' in after.owner)
      this.#resolver.undecided.set(id, after.owner)
    else this.#resolver.undecided.delete(id)
  }

  close(): void {
    this.#node.led.delete(shardKey(this.leadership.host.shard))
    this.#node.backlogged.delete(this.leadership)
    this.#notifier.close()
    this.#queue.close()
  }
}

function settles(operation: HeldOperation): boolean {
  return operation.kind === 'commit' && operation.settle !== undefined
}
