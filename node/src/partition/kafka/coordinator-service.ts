// The leader service that coordinates Kafka groups and transactions. It is active only in the partition of `$kafka`.
//
// The service handles requests in batches, called turns: one turn is one call of `propose`. Each request sees all
// earlier changes, including uncommitted ones, and the requests of a turn share a log entry. Their responses wait until
// that entry is applied. Even a turn that only reads writes an entry, because its commit proves that no other
// coordinator has taken over.

import { heldLimits, QuorateError } from '@quorate/protocol'
import { groupBy, type KafkaMembership, kafkaTopicName } from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import type { CallResult, Respond } from '../../api/request.ts'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import { required } from '../../observe/invariants.ts'
import type { EntryRun } from '../../replication/entry-run.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import { parseShardKey, shardKey } from '../../storage/log/log-entry.ts'
import type { Evictions } from '../eviction/evictions.ts'
import { CompoundDraft } from '../held/compound-draft.ts'
import type { HeldService } from '../held/held-service.ts'
import type { OtherPartitions } from '../held/node-holds.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import { type Commit, commits } from '../parts/commits.ts'
import type { HeldChange } from '../parts/held-change.ts'
import { kafkaChangeBytes } from '../parts/kafka-change.ts'
import { kafkaGroups } from '../parts/kafka-groups.ts'
import { type TransactionalIdRow, transactionalIds } from '../parts/kafka-transactions.ts'
import type { LeaderContext, LeaderService } from '../service/leader-service.ts'
import type { ConsumerHeartbeat, ConsumerReply } from './consumer-heartbeat.ts'
import { GroupDirectory } from './group-directory.ts'
import { TransactionDirectory } from './transaction-directory.ts'

export interface LocalCoordinator {
  /** The coordinator, while this node leads `$kafka`. Each Raft term gets a new object. */
  coordinator: CoordinatorService | undefined
}

/** The services of the node that the coordinator uses. */
interface CoordinatorDependencies {
  readonly kafka: LocalCoordinator
  readonly evictions: Evictions
  readonly held: { readonly others: OtherPartitions }
  /** Draws the random bits of transaction ids. Moves of dead letters are transactions too, and use the same source. */
  readonly moves: { readonly draw: () => number }
  readonly metadata: () => MetadataMachine
}

/** Handles a request. It calls `answer` at most once, either immediately or in a later turn, as when a rebalance ends. */
export type CoordinatorWork<Reply> = (
  groups: GroupDirectory,
  answer: (reply: Reply) => void,
  transactions: TransactionDirectory,
) => void

interface Queued {
  readonly request: number
  readonly work: CoordinatorWork<unknown>
}

/** The results of one turn, which are held back until its log entries are applied. */
interface Turn {
  /** The outcomes by the number of their request. */
  readonly answers: Map<number, CallResult<unknown>>
  /** The idle groups that this turn has evicted. They are reported once its entries are applied. */
  readonly evicted: string[]
  /** The transactions that this turn has aborted. Their participants are told once its entries are applied. */
  readonly aborted: Commit[]
  /** The encoded size of the changes that this turn has written to the log. */
  byteLength: number
  /** The index of the last entry, which is known when the turn has ended. */
  index: number
}

/** Timeouts are rounded up to this step, because each wake-up scans all groups. */
const timerStepMs = 20

export class CoordinatorService implements LeaderService {
  readonly #leadership: LeaderContext
  readonly #local: LocalCoordinator
  readonly #held: HeldService
  readonly #node: CoordinatorDependencies
  readonly #metadata: () => MetadataMachine
  readonly #event: TellEvent
  /** All groups with their offsets. It is undefined until the first turn loads them. */
  #groups: GroupDirectory | undefined
  #transactions: TransactionDirectory | undefined
  #requests = 0
  readonly #queued: Queued[] = []
  /** The callbacks of all unanswered requests, whether they wait for their turn, for other members or for an entry. */
  readonly #unanswered = new Map<number, Respond<unknown>>()
  /** The current turn and the log entry that it is building. It is set only while `propose` runs. */
  #running: { readonly turn: Turn; readonly draft: CompoundDraft } | undefined
  /** The turns whose entries are not applied yet, oldest first. */
  readonly #proposed: Turn[] = []
  #proposedBytes = 0
  #isSweepDue = false

  constructor(
    leadership: LeaderContext,
    held: HeldService,
    node: CoordinatorDependencies,
    event: TellEvent,
  ) {
    this.#event = event
    this.#leadership = leadership
    this.#held = held
    this.#node = node
    this.#local = node.kafka
    this.#metadata = node.metadata
    this.#activate()
  }

  /**
   * A read-only view of the groups, for reports. Unlike `ask`, it writes no log entry, so it may be out of date, or
   * show changes that never commit.
   */
  get groups():
    | Pick<GroupDirectory, 'describe' | 'consumersOf' | 'size' | 'memoryBytes'>
    | undefined {
    return this.#groups
  }
  /** True if `GroupDirectory.takeChanged` would return a group. */
  get hasChanges(): boolean {
    return this.#groups?.hasChanges === true
  }
  /** The scope of this term. Work that only the coordinator may do runs in it. */
  get scope(): LeaderContext['scope'] {
    return this.#leadership.scope
  }
  get appliedIndex(): number {
    return this.#leadership.machine.applied.index
  }
  get #isActive(): boolean {
    return this.#local.coordinator === this
  }
  get #current(): { readonly turn: Turn; readonly draft: CompoundDraft } {
    return required(this.#running, 'groups change only during a turn')
  }

  /** Runs `work` in the next turn, and returns the request's number. It may be called outside the actor. */
  ask<Reply>(work: CoordinatorWork<Reply>, done: Respond<Reply>): number {
    this.#requests += 1
    const request = this.#requests
    if (!this.#isActive) done({ error: new QuorateError('QUORATE_NOT_LEADER') })
    else if (this.#unanswered.size >= limits.kafkaGroupRequestsMax) done({ error: overloaded() })
    else {
      this.#unanswered.set(request, done as Respond<unknown>)
      this.#queued.push({ request, work: work as CoordinatorWork<unknown> })
      this.#leadership.proposeSoon()
    }
    return request
  }

  /** Fails a request, unless it has been answered. Its work may still take effect. */
  abandon(request: number): void {
    this.#end(request, {
      error: new QuorateError('QUORATE_NOT_LEADER', undefined, { outcome: 'unknown' }),
    })
  }

  /**
   * The fast path for heartbeats, which writes no log entry. Returns true if the heartbeat has succeeded. Otherwise the
   * caller must repeat it through `ask`, which confirms the leadership. An error from a deposed coordinator would make
   * the member rejoin needlessly.
   */
  acceptsHeartbeat(group: string, request: KafkaMembership): boolean {
    return this.#groups?.heartbeat(group, request) === kafkaErrors.NONE
  }

  /** Works like `acceptsHeartbeat` for the consumer protocol. Returns undefined if the caller must use `ask`. */
  keepAlive(group: string, request: ConsumerHeartbeat): ConsumerReply | undefined {
    return this.#groups?.keepAlive(group, request)
  }

  /** Returns the applied row of a transactional id. It may be stale, unless a quorum has just confirmed this leader. */
  appliedRow(transactionalId: string): TransactionalIdRow | undefined {
    return this.#leadership.machine.part(transactionalIds).get(transactionalId)
  }

  /** Returns true if the applied state lets this open transaction outlast the deadline in its id. */
  isProlonged(id: string): boolean {
    return this.#leadership.machine.part(commits).prolongedUntilMs(id) !== undefined
  }

  /** The commits of Kafka transactions that participants have yet to release. */
  get releases(): Pick<HeldService, 'isReleasing' | 'whenReleased'> {
    return this.#held
  }

  begun(): void {
    this.tick()
  }

  /** Schedules a turn that cleans up obsolete offsets and groups. It is called periodically. */
  tick(): void {
    this.#activate()
    this.#isSweepDue = true
    this.woken()
  }

  woken(): void {
    if (this.#isActive) this.#leadership.proposeSoon()
  }

  propose(run: EntryRun, admission: BatchAdmission): void {
    if (!this.#isActive || this.#leadership.handingOver) return
    const turn: Turn = { answers: new Map(), evicted: [], aborted: [], byteLength: 0, index: 0 }
    const draft = new CompoundDraft(run, admission)
    this.#running = { turn, draft }
    this.#groups ??= this.#load(admission)
    const groups = this.#groups
    this.#transactions ??= this.#loadTransactions(admission, groups)
    const transactions = this.#transactions
    for (const queued of this.#queued.splice(0)) this.#run(groups, transactions, queued)
    groups.tick()
    transactions.tick(this.#isSweepDue)
    if (this.#isSweepDue) this.#sweep(groups, transactions)
    this.#running = undefined
    const { clock, clusterTimeMs } = this.#leadership
    const deadlineMs = clock.monotonicMs() + Math.max(1, transactions.dueMs - clusterTimeMs())
    const dueMs = Math.min(groups.dueMs, deadlineMs)
    this.#leadership.wakeAt(Math.ceil(dueMs / timerStepMs) * timerStepMs)
    if (turn.byteLength === 0 && turn.answers.size === 0) return
    // Write an empty entry if the turn has changed nothing. Its commit confirms that this node is still the leader.
    if (turn.byteLength === 0) draft.reserve(0)
    turn.index = draft.index
    draft.seal()
    this.#proposed.push(turn)
  }

  applied(): void {
    const { index } = this.#leadership.machine.applied
    while (this.#proposed[0] !== undefined && this.#proposed[0].index <= index) {
      const turn = this.#proposed[0]
      this.#proposed.shift()
      this.#proposedBytes -= turn.byteLength
      for (const consumerGroup of turn.evicted)
        this.#event('kafka.group-evicted', { consumerGroup })
      this.#tellOfAborts(turn.aborted)
      for (const [request, outcome] of turn.answers) this.#end(request, outcome)
    }
  }

  close(): void {
    if (this.#isActive) this.#local.coordinator = undefined
    for (const request of this.#unanswered.keys()) this.abandon(request)
  }

  /**
   * Runs a request, unless too many changes are uncommitted. A waiting member can keep the `answer` callback for
   * minutes. The callback therefore captures only the request's number, so that `abandon` can free the request.
   */
  #run(
    groups: GroupDirectory,
    transactions: TransactionDirectory,
    { request, work }: Queued,
  ): void {
    if (this.#proposedBytes > limits.uncommittedBytesMax)
      this.#current.turn.answers.set(request, { error: overloaded() })
    else work(groups, (value) => this.#current.turn.answers.set(request, { value }), transactions)
  }

  #end(request: number, outcome: CallResult<unknown>): void {
    const done = this.#unanswered.get(request)
    this.#unanswered.delete(request)
    done?.(outcome)
  }

  /** Becomes the coordinator if this partition is `$kafka`. Every tick checks again, because the metadata may lag. */
  #activate(): void {
    const topic = this.#metadata().topicById(this.#leadership.host.shard.topicId)
    if (topic?.name === kafkaTopicName) this.#local.coordinator = this
  }

  #load(admission: BatchAdmission): GroupDirectory {
    return new GroupDirectory({
      stored: admission.part(kafkaGroups),
      nowMs: () => this.#leadership.clock.monotonicMs(),
      logTimeMs: () => this.#current.draft.logTimeMs,
      evicted: (group) => {
        this.#current.turn.evicted.push(group)
        this.#node.evictions.counts['kafka-groups'] += 1
      },
      log: (change) => this.#log([{ kind: 'kafka', change }], kafkaChangeBytes(change)),
    })
  }

  #loadTransactions(admission: BatchAdmission, groups: GroupDirectory): TransactionDirectory {
    return new TransactionDirectory({
      stored: admission.part(transactionalIds),
      commits: admission.part(commits),
      applied: this.#leadership.machine.part(transactionalIds),
      limits: this.#node.evictions.limits,
      // An earlier eviction proves that the cluster has the feature level, even if this node's metadata are behind.
      mayEvict: () => admission.hasLevel(sizeLevel) || admission.part(transactionalIds).hasEvicted,
      mayProlong: () => admission.hasLevel(sizeLevel),
      evicted: () => {
        this.#node.evictions.counts['transactional-ids'] += 1
        this.#leadership.probe.reached('partition.transactional-id-evicted')
      },
      groups,
      log: (changes, byteLength) => this.#log(changes, byteLength),
      announce: (decided, isCommit) => {
        if (isCommit) this.#held.announce(decided, this.#current.draft.index)
        else this.#current.turn.aborted.push(decided)
      },
      isReleasing: (id) => this.#held.isReleasing(id),
      clusterTimeMs: this.#leadership.clusterTimeMs,
      logTimeMs: () => this.#current.draft.logTimeMs,
      draw: this.#node.moves.draw,
    })
  }

  /** Adds the changes to one entry. */
  #log(changes: readonly HeldChange[], byteLength: number): void {
    const { turn, draft } = this.#current
    draft.reserve(byteLength)
    for (const change of changes) draft.add(change)
    turn.byteLength += byteLength
    this.#proposedBytes += byteLength
  }

  /**
   * Tells each participant to drop its batches, without retries. A participant that misses this request asks the
   * coordinator at the deadline.
   */
  #tellOfAborts(aborted: readonly Commit[]): void {
    const shares = aborted.flatMap(({ id, others }) => others.map((shard) => ({ id, shard })))
    for (const [key, own] of groupBy(shares, ({ shard }) => shardKey(shard))) {
      const drops = own.map(({ id }) => ({ kind: 'drop', id }) as const)
      while (drops.length > 0)
        this.#node.held.others.transact(
          parseShardKey(key),
          drops.splice(0, heldLimits.operations),
          () => {},
        )
    }
  }

  #sweep(groups: GroupDirectory, transactions: TransactionDirectory): void {
    this.#isSweepDue = false
    transactions.forgetIdle()
    const metadata = this.#metadata()
    groups.sweep((topicId) => metadata.isDeleted(topicId))
    groups.evictIfCrowded(metadata.state.groups.sizeBytes)
    groups.reportUnregistered((name, topicId) => metadata.groupOf(name, topicId) !== undefined)
  }
}

function overloaded(): QuorateError {
  return new QuorateError(
    'QUORATE_OVERLOADED',
    'too many requests wait at the coordinator of Kafka groups',
  )
}
