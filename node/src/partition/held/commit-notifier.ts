// Runs the second phase of two-phase commit: the coordinator's leader asks the participants to release (make
// readable) the records of each committed transaction, and retries until they have. Each participant has one
// request in flight at a time, which lists the waiting commits, so it receives them in order. A new leader
// sends all unreleased commits again.
import { heldLimits, type TransactOperation, type TransactResult } from '@quorate/protocol'
import { required } from '../../observe/invariants.ts'
import { type ShardId, type ShardKey, shardKey } from '../../storage/log/log-entry.ts'
import type { Commit } from '../parts/commits.ts'
import { transactionalIds } from '../parts/kafka-transactions.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import type { OtherPartitions } from './node-holds.ts'

interface Participant {
  readonly shard: ShardId
  ids: string[]
  /** The earliest time for the next request. It is infinite while a request is in flight. */
  notBeforeMs: number
  pauseMs: number
}

const [pauseMsMin, pauseMsMax] = [20, 500]

export class CommitNotifier {
  readonly #leadership: LeaderContext
  readonly #others: OtherPartitions
  readonly #released: (ids: readonly string[]) => void
  /** For each committed transaction, the number of participants that have not made its records readable yet. */
  readonly #unreleased = new Map<string, number>()
  /** The participants that still have to be notified. Invariant: each has at least one transaction in `ids`. */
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

  /** Queues a commit for its participants. The commit's log entry must already be committed. */
  add({ id, others }: Commit): void {
    this.#unreleased.set(id, others.length)
    for (const shard of others) {
      const key = shardKey(shard)
      const participant = this.#participants.get(key)
      if (participant !== undefined) participant.ids.push(id)
      else this.#participants.set(key, { shard, ids: [id], notBeforeMs: 0, pauseMs: 0 })
    }
  }

  tell(): void {
    for (const participant of this.#participants.values()) this.#tell(participant)
  }

  #tell(participant: Participant): void {
    const leadership = this.#leadership
    if (leadership.clock.monotonicMs() < participant.notBeforeMs) {
      leadership.wakeAt(participant.notBeforeMs)
      return
    }
    participant.notBeforeMs = Number.POSITIVE_INFINITY
    const isOfKafka = leadership.machine.part(transactionalIds).isUsed
    const home = leadership.host.shard
    const releases = participant.ids
      .slice(0, heldLimits.operations)
      .map(
        (id): TransactOperation =>
          isOfKafka ? { kind: 'kafka-release', id, home } : { kind: 'release', id },
      )
    this.#others.transact(participant.shard, releases, (results) => {
      leadership.runLater(() => this.#answered(participant, results))
    })
  }

  #answered(participant: Participant, results: readonly TransactResult[]): void {
    if (this.#participants.size === 0) return
    const again: string[] = []
    const released: string[] = []
    for (const [at, result] of results.entries()) {
      const id = participant.ids[at]!
      if (!holdsNothing(result)) again.push(id)
      else if (this.#wasLast(id)) released.push(id)
    }
    this.#released(released)
    for (const id of released) this.#endWatching(id)
    participant.ids = again.concat(participant.ids.slice(results.length))
    participant.pauseMs =
      again.length === 0 ? 0 : Math.min(2 * participant.pauseMs + pauseMsMin, pauseMsMax)
    participant.notBeforeMs = this.#leadership.clock.monotonicMs() + participant.pauseMs
    if (participant.ids.length > 0) this.#tell(participant)
    else this.#participants.delete(shardKey(participant.shard))
  }

  #wasLast(id: string): boolean {
    const left = required(this.#unreleased.get(id), 'a released commit was announced') - 1
    if (left > 0) this.#unreleased.set(id, left)
    else this.#unreleased.delete(id)
    return left === 0
  }

  close(): void {
    this.#participants.clear()
    for (const id of this.#watchers.keys()) this.#endWatching(id)
  }
}

function holdsNothing(result: TransactResult): boolean {
  if (typeof result !== 'string') return result.error === 'QUORATE_UNKNOWN_TOPIC'
  return result !== 'releasing' && result !== 'open'
}
