// Runs the second phase of two-phase commit: the coordinator's leader asks the participants to release (make
// readable) the records of each committed transaction, and retries until they have. Each participant has one
// request in flight at a time, which lists the waiting commits, so it receives them in order. A new leader
// sends all unreleased commits again.
import { heldLimits, type TransactOperation, type TransactResult } from '@quorate/protocol'
import { required } from '../../observe/invariants.ts'
import { sleep, type Task, waitFor } from '../../scheduling/task.ts'
import { type ShardId, type ShardKey, shardKey } from '../../storage/log/log-entry.ts'
import type { Commit } from '../parts/commits.ts'
import { transactionalIds } from '../parts/kafka-transactions.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import type { OtherPartitions } from './node-holds.ts'

interface Participant {
  readonly shard: ShardId
  /** The commits that the participant has not released yet, in order. */
  ids: string[]
}

const [pauseMsMin, pauseMsMax] = [20, 500]

export class CommitNotifier {
  readonly #leadership: LeaderContext
  readonly #others: OtherPartitions
  readonly #released: (ids: readonly string[]) => void
  /** For each committed transaction, the number of participants that have not made its records readable yet. */
  readonly #unreleased = new Map<string, number>()
  /** The participants that still have to be notified. `#notify` is running once for each. */
  readonly #participants = new Map<ShardKey, Participant>()
  /** The callbacks of `whenReleased`, by transaction. */
  readonly #watchers = new Map<string, Set<() => void>>()

  constructor(
    leadership: LeaderContext,
    others: OtherPartitions,
    released: (ids: readonly string[]) => void,
  ) {
    this.#leadership = leadership
    this.#others = others
    this.#released = released
  }

  has(id: string): boolean {
    return this.#unreleased.has(id)
  }

  /**
   * Calls `done` when all participants have released a commit, or when the leadership ends. Returns a function that
   * cancels the call.
   */
  whenReleased(id: string, done: () => void): () => void {
    const watchers = this.#watchers.get(id) ?? new Set()
    if (this.has(id)) this.#watchers.set(id, watchers.add(done))
    else done()
    return () => void watchers.delete(done)
  }

  #endWatching(id: string): void {
    const watchers = this.#watchers.get(id) ?? []
    this.#watchers.delete(id)
    for (const done of watchers) done()
  }

  /** Notifies the participants of these commits, whose log entries must already be committed. */
  add(commits: Iterable<Commit>): void {
    const added: Participant[] = []
    for (const { id, others } of commits) {
      this.#unreleased.set(id, others.length)
      for (const shard of others) {
        const participant = this.#participants.get(shardKey(shard)) ?? { shard, ids: [] }
        if (participant.ids.length === 0) added.push(participant)
        participant.ids.push(id)
        this.#participants.set(shardKey(shard), participant)
      }
    }
    for (const participant of added) this.#leadership.scope.start(this.#notify(participant))
  }

  *#notify(participant: Participant): Task {
    for (let pauseMs = 0; participant.ids.length > 0;) {
      if (pauseMs > 0) yield* sleep(pauseMs)
      const ids = participant.ids.slice(0, heldLimits.operations)
      const results = yield* this.#release(participant.shard, ids)
      const again: string[] = []
      const released: string[] = []
      for (const [at, id] of ids.entries()) {
        if (!holdsNothing(required(results[at], 'each operation has a result'))) again.push(id)
        else if (this.#wasLast(id)) released.push(id)
      }
      this.#released(released)
      for (const id of released) this.#endWatching(id)
      participant.ids = again.concat(participant.ids.slice(ids.length))
      pauseMs = again.length === 0 ? 0 : Math.min(2 * pauseMs + pauseMsMin, pauseMsMax)
    }
    this.#participants.delete(shardKey(participant.shard))
  }

  #release(participant: ShardId, ids: readonly string[]): Task<readonly TransactResult[]> {
    const { machine, host } = this.#leadership
    const isOfKafka = machine.part(transactionalIds).isUsed
    const releases = ids.map(
      (id): TransactOperation =>
        isOfKafka ? { kind: 'kafka-release', id, home: host.shard } : { kind: 'release', id },
    )
    return waitFor((done) => this.#others.transact(participant, releases, done))
  }

  #wasLast(id: string): boolean {
    const left = required(this.#unreleased.get(id), 'a released commit was announced') - 1
    if (left > 0) this.#unreleased.set(id, left)
    else this.#unreleased.delete(id)
    return left === 0
  }

  close(): void {
    for (const id of this.#watchers.keys()) this.#endWatching(id)
  }
}

function holdsNothing(result: TransactResult): boolean {
  if (typeof result !== 'string') return result.error === 'QUORATE_UNKNOWN_TOPIC'
  return result !== 'releasing' && result !== 'open'
}
