// Decides the requests of transactional Kafka producers at the coordinator: epochs and fencing, the partitions and
// offsets of each open transaction, and its end. It sees changes that are logged but not yet committed, and does no IO.
// A method that returns a single number returns a Kafka error code. ../held/README.md explains the whole protocol.

import { deadlineOf, heldLimits, type PartitionName, transactionId } from '@quorate/protocol'
import {
  groupBy,
  type KafkaMembership,
  type KafkaOutcome,
  type KafkaProducer,
  type KafkaProducerId,
} from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import { type ShardKey, shardKey } from '../../storage/log/log-entry.ts'
import type { EvictionLimits } from '../eviction/evictions.ts'
import type { Commit, Commits } from '../parts/commits.ts'
import type { HeldChange } from '../parts/held-change.ts'
import { type CommittedOffset, stringBytes } from '../parts/kafka-change.ts'
import {
  contentsBytes,
  idStateBytes,
  pendingBytes,
  type TransactionalIdState,
  type TransactionContents,
} from '../parts/kafka-transaction-change.ts'
import {
  mergedOffsets,
  type TransactionalIdRow,
  type TransactionalIds,
} from '../parts/kafka-transactions.ts'
import { isOutOfReach } from '../parts/passed-deadlines.ts'
import { ConnectionMarks } from './connection-marks.ts'
import type { GroupDirectory } from './group-directory.ts'
import type { TransactionProgress } from './transaction-reports.ts'

export interface TransactionDirectoryHost {
  /** The stored state. Both parts include every change that was passed to `log`. */
  readonly stored: TransactionalIds
  readonly commits: Commits
  /** The transactional ids without the uncommitted changes. */
  readonly applied: Pick<TransactionalIds, 'firstFrom'>
  readonly limits: Pick<EvictionLimits, 'kafkaTransactionalIdsMax'>
  /** Returns true if the cluster's feature level allows evictions. */
  mayEvict(): boolean
  /** Returns true if the cluster's feature level allows a transaction to outlast the deadline in its id. */
  mayProlong(): boolean
  /** Reports that an idle transactional id has been evicted. */
  evicted(): void
  readonly groups: Pick<GroupDirectory, 'admitPending' | 'adopt'>
  /** Logs the changes in one entry. `byteLength` is roughly their size. */
  log(changes: readonly HeldChange[], byteLength: number): void
  /** Tells the participants about a commit or an abort, once the entry of the last call of `log` is applied. */
  announce(decided: Commit, commits: boolean): void
  isReleasing(id: string): boolean
  clusterTimeMs(): number
  logTimeMs(): number
  /** Returns 32 random bits. */
  draw(): number
}

/** A producer, and the number of the connection over which its request has arrived. */
export interface ProducerOnConnection extends KafkaProducer {
  readonly connection: number
}

/** The result of a request whose response waits until the records of the commits in `releasing` are readable. */
export interface ReleasingOutcome extends KafkaOutcome {
  readonly releasing?: readonly string[]
}

const { NONE, INVALID_TXN_STATE, POLICY_VIOLATION } = kafkaErrors
/** The error after which a client repeats its request over the same connection. */
const tryAgain = kafkaErrors.COORDINATOR_LOAD_IN_PROGRESS
/** The highest epoch that a producer is given. A timeout can bump it once more, to the largest 16-bit integer. */
const epochMax = 32_766
const forgottenAtOnce = 1000

/** Returns an error code unless the producer has the current producer id and epoch of its transactional id. */
export function identityError(
  state: KafkaProducerId | undefined,
  producer: KafkaProducerId,
): number {
  if (state?.producerId !== producer.producerId) return kafkaErrors.INVALID_PRODUCER_ID_MAPPING
  return state.producerEpoch === producer.producerEpoch ? NONE : kafkaErrors.INVALID_PRODUCER_EPOCH
}

export class TransactionDirectory {
  readonly #host: TransactionDirectoryHost
  /** The cluster time at which each open transaction times out, by transactional id. */
  readonly #deadlines = new Map<string, number>()
  /** The transactional id of each open transaction, by the transaction's id. */
  readonly #names = new Map<string, string>()
  /** For each group, the transactional ids whose open transaction has offsets for it. Invariant: no set is empty. */
  readonly #pending = new Map<string, Set<string>>()
  /** Invariant: each key is a stored transactional id. */
  readonly #marks = new Map<string, ConnectionMarks>()
  #dueMs = Infinity
  /** Where in the applied table the search for an idle id continues. The rows before it were in use when it passed them. */
  #searchFrom = 0

  constructor(host: TransactionDirectoryHost) {
    this.#host = host
    for (const { name, open } of host.stored.all()) if (open) this.#index(name, open)
  }

  /** The cluster time at which `tick` must be called next. No open transaction times out before it. */
  get dueMs(): number {
    return this.#dueMs
  }

  /** Returns the partitions for which an open transaction has an offset of this group. */
  unstable(group: string): Map<ShardKey, PartitionName> {
    const offsets = [...(this.#pending.get(group) ?? [])]
      .flatMap((name) => this.#host.stored.get(name)?.open?.offsets ?? [])
      .filter((each) => each.group === group)
    return new Map(
      offsets.map(({ committed: { topicId, partition } }) => [
        shardKey({ topicId, partition }),
        { topicId, partition },
      ]),
    )
  }

  /** Returns all transactional ids, and the cluster time at which each open transaction began. */
  list(): { rows: TransactionalIdRow[]; startTimes: Map<string, number | undefined> } {
    const rows = [...this.#host.stored.all()]
    const open = rows.filter((row) => row.open !== undefined)
    return { rows, startTimes: new Map(open.map((row) => [row.name, this.#startedMs(row)])) }
  }

  /** Returns a transactional id, and the cluster time at which its open transaction began. */
  describe(name: string): { row: TransactionalIdRow; startedMs: number | undefined } | undefined {
    const row = this.#host.stored.get(name)
    return row && { row, startedMs: this.#startedMs(row) }
  }

  progressOf(id: string): TransactionProgress {
    const { stored, commits } = this.#host
    const name = this.#names.get(id)
    const row = name === undefined ? undefined : stored.get(name)
    if (row?.open === undefined)
      return { id, stage: commits.stateOf(id) === 'committed' ? 'committed' : 'ended' }
    const { producerId, producerEpoch } = row.state
    const stage = row.open.offsets.length > 0 ? 'offsets' : 'open'
    return { id, stage, producer: { producerId, producerEpoch } }
  }

  #startedMs({ name, state }: TransactionalIdRow): number | undefined {
    const deadlineMs = this.#deadlines.get(name)
    return deadlineMs === undefined ? undefined : deadlineMs - state.timeoutMs
  }

  /** Handles InitProducerId. `spareProducerId` must never have been used. */
  init(
    sender: ProducerOnConnection,
    timeoutMs: number,
    spareProducerId: number,
  ): ReleasingOutcome & KafkaProducerId {
    const { transactionalId: name, producerId, producerEpoch } = sender
    const refused = (errorCode: number) => ({ errorCode, producerId: -1, producerEpoch: -1 })
    const timeoutMsMax = this.#host.mayProlong() ? limits.kafkaTimeoutMsMax : heldLimits.timeoutMs
    if (timeoutMs <= 0 || timeoutMs > timeoutMsMax)
      return refused(kafkaErrors.INVALID_TRANSACTION_TIMEOUT)
    const row = this.#current(name)
    // Producer ids start at 1. A starting producer sends -1, or 0 if it is @platformatic/kafka.
    const claimed = producerId > 0 && producerEpoch >= 0 ? { producerId, producerEpoch } : undefined
    const resumes = claimed !== undefined && identityError(row?.state.resumable, claimed) === NONE
    // A producer that sends an id and an epoch is fenced unless they are the current or the resumable ones.
    if (row && claimed && !resumes && identityError(row.state, claimed) !== NONE)
      return refused(kafkaErrors.INVALID_PRODUCER_EPOCH)
    // The producer of an evicted id is fenced too, because nothing says any more whether another one has replaced it.
    if (!row && claimed && this.#host.stored.mayHaveEvicted(producerId))
      return refused(kafkaErrors.INVALID_PRODUCER_EPOCH)
    const refusal = row === undefined ? this.#makeRoom(name, 1, stringBytes(name) + 1) : NONE
    if (refusal !== NONE) return refused(refusal)
    // A producer that resumes gets the current epoch. Any other producer gets the next epoch. A new transactional id,
    // or one that has used up its epochs, gets a new producer id.
    if (row === undefined || !resumes || row.state.producerEpoch > epochMax) {
      const next =
        row === undefined || row.state.producerEpoch >= epochMax
          ? { producerId: spareProducerId, producerEpoch: 0 }
          : { producerId: row.state.producerId, producerEpoch: row.state.producerEpoch + 1 }
      const releasing = this.#stillReleasing(row)
      this.#abort(name, { ...next, resumable: claimed, timeoutMs, outcome: 'none', releasing })
    }
    this.#marksOf(name).control(sender.connection)
    const { state } = required(this.#host.stored.get(name), 'the transactional id is stored')
    return { ...state, errorCode: NONE }
  }

  /** Handles AddPartitionsToTxn, and AddOffsetsToTxn, which has no partitions. Either opens a transaction. */
  add(sender: ProducerOnConnection, partitions: readonly PartitionName[]): number {
    const row = this.#rowOf(sender)
    if (typeof row === 'number') return row
    this.#marksOf(row.name).control(sender.connection)
    const added = new Map(
      partitions.map(({ topicId, partition }) => [
        shardKey({ topicId, partition }),
        { topicId, partition },
      ]),
    )
    const known = row.open?.partitions ?? []
    for (const each of known) added.delete(shardKey(each))
    if (row.open !== undefined && added.size === 0) return NONE
    if (known.length + added.size > heldLimits.partitions) return POLICY_VIOLATION
    // Apply backpressure if unreleased commits use too much memory. A commit keeps its list of partitions until all of
    // them have released it, which takes long if one has no quorum.
    if (this.#host.commits.byteLength > limits.kafkaTransactionBytesMax) return tryAgain
    const contents = { partitions: [...added.values()], offsets: [] }
    if (row.open === undefined) return this.#begin(row, contents)
    return this.#add(row.name, { id: row.open.id, ...contents })
  }

  /** Handles TxnOffsetCommit. It stores all of the offsets or none. */
  addOffsets(
    sender: ProducerOnConnection & KafkaMembership,
    group: string,
    committed: readonly CommittedOffset[],
  ): number {
    const row = this.#rowOf(sender)
    if (typeof row === 'number') return row
    const isMarked = this.#marksOf(row.name).offsets(sender.connection)
    if (row.open === undefined) return INVALID_TXN_STATE
    if (!isMarked) return tryAgain
    const refusal = this.#host.groups.admitPending(group, sender, committed)
    if (refusal !== NONE || committed.length === 0) return refusal
    const offsets = mergedOffsets(
      [],
      committed.map((each) => ({ group, committed: each })),
    )
    if (pendingBytes(mergedOffsets(row.open.offsets, offsets)) > limits.kafkaPendingOffsetBytesMax)
      return kafkaErrors.INVALID_COMMIT_OFFSET_SIZE
    return this.#add(row.name, { id: row.open.id, partitions: [], offsets })
  }

  /**
   * Copies offsets that were just committed into the open transactions that hold an offset for the same partition. As in
   * Kafka, the offset that was sent last then wins, so a transaction that ends later cannot undo a reset.
   */
  supersede(group: string, committed: readonly CommittedOffset[]): void {
    for (const name of this.#pending.get(group) ?? []) {
      const open = required(this.#host.stored.get(name)?.open, 'pending offsets have a transaction')
      const held = new Set(
        open.offsets.filter((each) => each.group === group).map((each) => shardKey(each.committed)),
      )
      const newer = committed
        .filter((each) => held.has(shardKey(each)))
        .map((each) => ({ group, committed: each }))
      if (newer.length === 0) continue
      // Leave out the offsets' metadata if the transaction has no room for it.
      const fits =
        pendingBytes(mergedOffsets(open.offsets, newer)) <= limits.kafkaPendingOffsetBytesMax
      const offsets = mergedOffsets([], newer).map((each) =>
        fits ? each : { group, committed: { ...each.committed, metadata: '' } },
      )
      this.#logContents(name, { id: open.id, partitions: [], offsets })
    }
  }

  /**
   * Removes a group's offsets from all open transactions, so that a commit does not bring back offsets that were just
   * deleted. If `partitions` is given, only the offsets of those partitions are removed.
   */
  withdraw(group: string, partitions?: readonly PartitionName[]): void {
    const keys = partitions && new Set(partitions.map(shardKey))
    for (const name of [...(this.#pending.get(group) ?? [])]) {
      const row = required(this.#host.stored.get(name), 'an open transaction has a row')
      const open = required(row.open, 'pending offsets have a transaction')
      const offsets = open.offsets.filter(
        (each) => each.group !== group || keys?.has(shardKey(each.committed)) === false,
      )
      if (offsets.length === open.offsets.length) continue
      // The log format cannot remove a single offset from a transaction. One log entry therefore clears the transaction's
      // contents and adds the rest again.
      const contents = { ...open, offsets }
      this.#host.log(
        [
          { kind: 'transactional-id', change: { kind: 'set', name, state: row.state } },
          { kind: 'transactional-id', change: { kind: 'add', name, contents } },
        ],
        stringBytes(name, name) + idStateBytes(row.state) + contentsBytes(contents),
      )
      this.#unindex(name, open)
      this.#index(name, contents)
    }
  }

  /** Handles EndTxn. Without an open transaction, it succeeds if it repeats the last outcome. */
  end(sender: ProducerOnConnection, commits: boolean): ReleasingOutcome {
    const row = this.#rowOf(sender)
    const outcome = commits ? 'commit' : 'abort'
    // When Flink recovers from a checkpoint, it commits that checkpoint's transactions again, however old they are.
    if (typeof row === 'number')
      return { errorCode: this.#host.stored.evictedOutcome(sender) === outcome ? NONE : row }
    const { name, state, open } = row
    const marks = this.#marksOf(name)
    const isMarked = marks.control(sender.connection)
    const releasing = this.#stillReleasing(row)
    if (open === undefined) {
      if (state.outcome !== outcome) return { errorCode: INVALID_TXN_STATE }
      if (!commits) marks.aborted()
      return { errorCode: NONE, releasing: commits ? releasing : [] }
    }
    if (!isMarked) return { errorCode: tryAgain }
    if (!commits) {
      this.#abort(name, { ...state, outcome, releasing })
      return { errorCode: NONE }
    }
    if (releasing.length >= limits.kafkaUnreleasedCommitsMax) return { errorCode: tryAgain }
    this.#commit(name, open, { ...state, outcome, releasing: [...releasing, open.id] })
    return { errorCode: NONE, releasing: [open.id] }
  }

  /**
   * Aborts the transactions whose deadline has passed. With `isThorough`, it checks them even before `dueMs`, to find
   * deadlines that a jump of the clock has made invalid.
   */
  tick(isThorough: boolean): void {
    const nowMs = this.#host.clusterTimeMs()
    if (nowMs < this.#dueMs && !isThorough) return
    for (const name of this.#deadlines.keys()) {
      const { open } = required(this.#host.stored.get(name), 'an open transaction has a row')
      if (open && this.#isOver(open.id, nowMs)) this.#current(name)
    }
    this.#dueMs = Infinity
    for (const deadlineMs of this.#deadlines.values())
      this.#dueMs = Math.min(this.#dueMs, deadlineMs)
  }

  /** Forgets some of the transactional ids that have not been used for `kafkaTransactionalIdIdleMs`. */
  forgetIdle(): void {
    const host = this.#host
    this.#searchFrom = 0
    for (let left = forgottenAtOnce; left > 0; left -= 1) {
      const row = host.stored.idleFor(limits.kafkaTransactionalIdIdleMs, host.logTimeMs())
      if (row === undefined || row.open !== undefined) return
      const { name } = row
      host.log([{ kind: 'transactional-id', change: { kind: 'forget', name } }], stringBytes(name))
      this.#marks.delete(name)
    }
  }

  /** Returns the sender's row, or an error code if the sender is unknown or fenced. */
  #rowOf(sender: KafkaProducer): TransactionalIdRow | number {
    const row = this.#current(sender.transactionalId)
    const refusal = identityError(row?.state, sender)
    return row === undefined || refusal !== NONE ? refusal : row
  }

  /**
   * Returns the row of a transactional id. If its transaction has timed out, this first aborts it and bumps the epoch.
   */
  #current(name: string): TransactionalIdRow | undefined {
    const { stored, commits } = this.#host
    const nowMs = this.#host.clusterTimeMs()
    if (commits.passed.nowMs !== nowMs) this.#host.log([{ kind: 'time', nowMs }], 9)
    const row = stored.get(name)
    if (row?.open === undefined || !this.#isOver(row.open.id, commits.passed.nowMs)) return row
    const { producerId, producerEpoch } = row.state
    const resumable = { producerId, producerEpoch }
    this.#abort(name, {
      ...row.state,
      producerEpoch: producerEpoch + 1,
      resumable,
      outcome: 'none',
    })
    return stored.get(name)
  }

  #isOver(id: string, nowMs: number): boolean {
    const { commits } = this.#host
    const untilMs = commits.prolongedUntilMs(id)
    if (untilMs === undefined) return isOutOfReach(id, nowMs) || commits.stateOf(id) !== 'open'
    // A time that is too far ahead comes from a wrong clock, and would keep the transaction open until then.
    return untilMs <= nowMs || untilMs - nowMs > 2 * limits.kafkaTimeoutMsMax
  }

  /**
   * Opens a transaction. Partitions remember its outcome until the deadline in its id, so a distant deadline would fill
   * their tables. A transaction with a long timeout therefore gets a near deadline, and is prolonged beyond it.
   */
  #begin({ name, state }: TransactionalIdRow, contents: Omit<TransactionContents, 'id'>): number {
    const host = this.#host
    const { timeoutMs } = state
    // A very long timeout proves that the cluster has the feature level, even if this node's metadata are behind.
    const mayProlong = host.mayProlong() || timeoutMs > heldLimits.timeoutMs
    const aheadMs = mayProlong ? Math.min(timeoutMs, limits.kafkaDeadlineMsMax) : timeoutMs
    const id = this.#newId(aheadMs)
    if (id === undefined) return tryAgain
    const untilMs = host.commits.passed.nowMs + timeoutMs
    const prolongs: HeldChange[] = aheadMs < timeoutMs ? [{ kind: 'prolong', id, untilMs }] : []
    return this.#add(name, { id, ...contents }, prolongs)
  }

  /**
   * Returns the id of a new transaction, or undefined if none can be opened at the moment. That happens if the table of
   * recent outcomes is full, or if the clock has gone back and the new deadline counts as passed.
   */
  #newId(aheadMs: number): string | undefined {
    const { commits } = this.#host
    if (commits.remembered + this.#deadlines.size >= limits.recentTransactionsMax) return undefined
    const id = transactionId(commits.passed.nowMs + aheadMs, this.#host.draw)
    return commits.stateOf(id) === 'open' ? id : undefined
  }

  #add(name: string, contents: TransactionContents, first: readonly HeldChange[] = []): number {
    const refusal = this.#makeRoom(name, 0, stringBytes(name) + contentsBytes(contents))
    if (refusal === NONE) this.#logContents(name, contents, first)
    return refusal
  }

  /** Logs an addition to a transaction, in one entry with the changes `first`. */
  #logContents(
    name: string,
    contents: TransactionContents,
    first: readonly HeldChange[] = [],
  ): void {
    this.#host.log(
      [...first, { kind: 'transactional-id', change: { kind: 'add', name, contents } }],
      stringBytes(name) + contentsBytes(contents),
    )
    this.#index(name, contents)
  }

  /** Logs the decision, the offsets and the new state in one entry. */
  #commit(name: string, open: TransactionContents, state: TransactionalIdState): void {
    const commit = { id: open.id, others: open.partitions }
    const changes: HeldChange[] = [{ kind: 'commit', ...commit }]
    for (const [group, pending] of groupBy(open.offsets, (each) => each.group)) {
      const offsets = pending.map(({ committed }) => committed)
      changes.push({ kind: 'kafka', change: { kind: 'offsets', group, offsets } })
      this.#host.groups.adopt(group, offsets)
    }
    this.#set(name, state, changes)
    if (commit.others.length > 0) this.#host.announce(commit, true)
  }

  /** Logs the new state in one entry with the abort of the open transaction, if there is one. */
  #abort(name: string, state: TransactionalIdState): void {
    const open = this.#host.stored.get(name)?.open
    const isUndecided = open !== undefined && this.#host.commits.stateOf(open.id) === 'open'
    this.#set(name, state, isUndecided ? [{ kind: 'refuse', id: open.id }] : [])
    this.#marksOf(name).aborted()
    if (open !== undefined) this.#host.announce({ id: open.id, others: open.partitions }, false)
  }

  #set(name: string, state: TransactionalIdState, decision: readonly HeldChange[]): void {
    const open = this.#host.stored.get(name)?.open
    this.#host.log(
      [...decision, { kind: 'transactional-id', change: { kind: 'set', name, state } }],
      stringBytes(name) + idStateBytes(state) + (open ? contentsBytes(open) : 0),
    )
    this.#unindex(name, open)
  }

  #unindex(name: string, open: TransactionContents | undefined): void {
    this.#deadlines.delete(name)
    if (open !== undefined) this.#names.delete(open.id)
    for (const { group } of open?.offsets ?? []) {
      const names = this.#pending.get(group)
      if (names?.delete(name) && names.size === 0) this.#pending.delete(group)
    }
  }

  #index(name: string, { id, offsets }: TransactionContents): void {
    const deadlineMs = this.#host.commits.prolongedUntilMs(id) ?? deadlineOf(id)
    this.#deadlines.set(name, deadlineMs)
    this.#names.set(id, name)
    this.#dueMs = Math.min(this.#dueMs, deadlineMs)
    for (const { group } of offsets)
      this.#pending.set(group, (this.#pending.get(group) ?? new Set<string>()).add(name))
  }

  #stillReleasing(row: TransactionalIdRow | undefined): string[] {
    return (row?.state.releasing ?? []).filter((id) => this.#host.isReleasing(id))
  }

  /** Evicts idle transactional ids other than `name`, until this many more ids and bytes fit. */
  #makeRoom(name: string, ids: 0 | 1, byteLength: number): number {
    const host = this.#host
    const { stored } = host
    while (
      (ids > 0 && stored.size >= host.limits.kafkaTransactionalIdsMax) ||
      stored.idBytes + byteLength > limits.kafkaTransactionBytesMax
    ) {
      const isOwnClosed = ids === 0 && !this.#deadlines.has(name)
      const closed = stored.size - this.#deadlines.size - (isOwnClosed ? 1 : 0)
      if (closed === 0 || !host.mayEvict()) return POLICY_VIOLATION
      const idle = this.#nextIdle(name) ?? this.#nextIdle(name)
      // The ids without an open transaction become idle when their last change is applied and their commits are released.
      if (idle === undefined) return tryAgain
      const change = { kind: 'evict', name: idle } as const
      host.log([{ kind: 'transactional-id', change }], stringBytes(idle))
      this.#marks.delete(idle)
      host.evicted()
    }
    return NONE
  }

  /**
   * Returns the next transactional id, in the order of their last use, that has no open or unreleased transaction. At the
   * end of the table it returns undefined, and the next call starts with the oldest id again.
   */
  #nextIdle(except: string): string | undefined {
    const { applied, stored } = this.#host
    for (let next = applied.firstFrom(this.#searchFrom); next !== undefined;) {
      this.#searchFrom = next.began + 1
      const row = stored.get(next.key)
      const isUnchanged = row?.timeMs === next.value.timeMs
      if (isUnchanged && !row.open && row.name !== except && this.#stillReleasing(row).length === 0)
        return row.name
      next = applied.firstFrom(this.#searchFrom)
    }
    this.#searchFrom = 0
    return undefined
  }

  #marksOf(name: string): ConnectionMarks {
    const marks = this.#marks.get(name) ?? new ConnectionMarks()
    this.#marks.set(name, marks)
    return marks
  }
}
