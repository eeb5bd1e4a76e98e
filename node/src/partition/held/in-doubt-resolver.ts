// Resolves transactions that a participant still holds at their deadline. It asks the coordinator,
// and drops those that were not committed. It leaves a committed transaction alone until the
// coordinator announces it, so that transactions are released in the order of their commits.
import { heldLimits, type TransactResult } from '@quorate/protocol'
import { required } from '../../observe/invariants.ts'
import { sleep, spawn, type Task, waitFor } from '../../scheduling/task.ts'
import {
  parseShardKey,
  type ShardId,
  type ShardKey,
  shardKey,
} from '../../storage/log/log-entry.ts'
import { isOutOfReach } from '../parts/passed-deadlines.ts'
import type { LedHolds, OtherPartitions } from './node-holds.ts'

const everyMs = 1000
/** The pause after the coordinator has said that a Kafka transaction is still open. It may stay open for an hour. */
const prolongedPauseMs = 10_000

export class InDoubtResolver {
  /** The coordinator of each transaction that is undecided at the end of the log. */
  readonly undecided = new Map<string, ShardId>()
  readonly #own: LedHolds
  readonly #others: OtherPartitions
  /** The coordinators for which `#ask` is running. */
  readonly #asked = new Set<ShardKey>()
  #isWatching = false

  constructor(own: LedHolds, others: OtherPartitions) {
    this.#own = own
    this.#others = others
  }

  /** Starts to watch the deadlines. Call it after `undecided` has grown. */
  wake(): void {
    if (this.#isWatching || this.undecided.size === 0) return
    this.#isWatching = true
    this.#own.leadership.scope.start(this.#watch())
  }

  *#watch(): Task {
    while (this.undecided.size > 0) {
      for (const [coordinator, ids] of this.#overdue())
        if (!this.#asked.has(coordinator)) yield* spawn(this.#ask(coordinator, ids))
      yield* sleep(everyMs)
    }
    this.#isWatching = false
  }

  /** Returns the ids of the transactions that are past their deadline, by coordinator. */
  #overdue(): Map<ShardKey, string[]> {
    const nowMs = this.#own.leadership.clusterTimeMs()
    const overdue = new Map<ShardKey, string[]>()
    for (const [id, coordinator] of this.undecided) {
      if (!isOutOfReach(id, nowMs)) continue
      const key = shardKey(coordinator)
      if (overdue.get(key)?.push(id) === undefined) overdue.set(key, [id])
    }
    return overdue
  }

  *#ask(coordinator: ShardKey, ids: string[]): Task {
    this.#asked.add(coordinator)
    let isProlonged = false
    while (ids.length > 0) {
      const queries = ids
        .splice(0, heldLimits.operations)
        .map((id) => ({ kind: 'ask', id }) as const)
      const results = yield* waitFor<readonly TransactResult[]>((done) =>
        this.#others.transact(parseShardKey(coordinator), queries, done),
      )
      isProlonged ||= queries.some(
        ({ id }, at) => results[at] === 'open' && this.#own.hold(id)?.kafka,
      )
      const drops = queries
        .filter((_query, at) => isAborted(required(results[at], 'each operation has a result')))
        .map(({ id }) => ({ kind: 'drop', id }) as const)
      if (drops.length > 0) this.#own.leadership.probe.reached('held.dropped-after-asking')
      const [first] = yield* waitFor<readonly TransactResult[]>((done) =>
        this.#own.transact(drops, done),
      )
      if (typeof first !== 'string') break
    }
    if (isProlonged) yield* sleep(prolongedPauseMs)
    this.#asked.delete(coordinator)
  }
}

/**
 * Returns whether the coordinator's answer means that the transaction is aborted. An unknown transaction or
 * topic counts as aborted (presumed abort), because a coordinator remembers a commit until all participants
 * have completed it.
 */
function isAborted(result: TransactResult): boolean {
  if (typeof result !== 'string') return result.error === 'QUORATE_UNKNOWN_TOPIC'
  return result === 'aborted' || result === 'lease-lost' || result === 'unknown'
}
