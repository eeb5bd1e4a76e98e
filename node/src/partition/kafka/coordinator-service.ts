// The leader service that coordinates Kafka groups. It is active only in the partition of `$kafka`.
//
// The service handles requests in batches, called turns: one turn is one call of `propose`. Each request sees all
// earlier changes, including uncommitted ones, and the requests of a turn share a log entry. Their responses wait until
// that entry is applied. Even a turn that only reads writes an entry, because its commit proves that no other
// coordinator has taken over.

import { QuorateError } from '@quorate/protocol'
import { type KafkaMembership, kafkaTopicName } from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import type { CallResult, Respond } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import { required } from '../../observe/invariants.ts'
import type { EntryRun } from '../../replication/entry-run.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import { CompoundDraft } from '../held/compound-draft.ts'
import type { LeaderContext, LeaderService } from '../leader/leader-service.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import { kafkaChangeBytes } from '../parts/kafka-change.ts'
import { kafkaGroups } from '../parts/kafka-groups.ts'
import { GroupDirectory } from './group-directory.ts'

export interface LocalCoordinator {
  /** The coordinator, while this node leads `$kafka`. Each Raft term gets a new object. */
  coordinator: CoordinatorService | undefined
}

/** Handles a request. It calls `answer` at most once, either immediately or in a later turn, as when a rebalance ends. */
export type CoordinatorWork<Reply> = (
  groups: GroupDirectory,
  answer: (reply: Reply) => void,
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
  readonly #metadata: () => MetadataMachine
  readonly #event: TellEvent
  /** All groups with their offsets. It is undefined until the first turn loads them. */
  #groups: GroupDirectory | undefined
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
    local: LocalCoordinator,
    metadata: () => MetadataMachine,
    event: TellEvent,
  ) {
    this.#event = event
    this.#leadership = leadership
    this.#local = local
    this.#metadata = metadata
    this.#activate()
  }

  /**
   * A read-only view of the groups, for reports. Unlike `ask`, it writes no log entry, so it may be out of date, or
   * show changes that never commit.
   */
  get groups(): Pick<GroupDirectory, 'describe'> | undefined {
    return this.#groups
  }
  /** True if `GroupDirectory.takeChanged` would return a group. */
  get hasChanges(): boolean {
    return this.#groups?.hasChanges === true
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
    const turn: Turn = { answers: new Map(), evicted: [], byteLength: 0, index: 0 }
    const draft = new CompoundDraft(run, admission)
    this.#running = { turn, draft }
    this.#groups ??= this.#load(admission)
    const groups = this.#groups
    for (const queued of this.#queued.splice(0)) this.#run(groups, queued)
    groups.tick()
    if (this.#isSweepDue) this.#sweep(groups)
    this.#running = undefined
    this.#leadership.wakeAt(Math.ceil(groups.dueMs / timerStepMs) * timerStepMs)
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
  #run(groups: GroupDirectory, { request, work }: Queued): void {
    if (this.#proposedBytes > limits.uncommittedBytesMax)
      this.#current.turn.answers.set(request, { error: overloaded() })
    else work(groups, (value) => this.#current.turn.answers.set(request, { value }))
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
      evicted: (group) => this.#current.turn.evicted.push(group),
      log: (change) => {
        const { turn, draft } = this.#current
        const byteLength = kafkaChangeBytes(change)
        draft.reserve(byteLength)
        draft.add({ kind: 'kafka', change })
        turn.byteLength += byteLength
        this.#proposedBytes += byteLength
      },
    })
  }

  #sweep(groups: GroupDirectory): void {
    this.#isSweepDue = false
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
