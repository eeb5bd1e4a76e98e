// The logic that the PostgreSQL and SQLite stores share: which transaction may run when, and what is
// retried. The SQL itself is in postgres/ and sqlite/.
import { AsyncLocalStorage } from 'node:async_hooks'
import type { Decision } from '@quorate/protocol'
import { pause } from '../common/abort.ts'
import { invalid, shown } from '../common/arguments.ts'
import { type NoteTable, type StoreCaller, settlesWithin } from './caller.ts'
import type { NoteRange } from './notes.ts'
import type { StoreEntry, StoreResult } from './store.ts'
import { DatabaseChanged, isConflict, noTurn } from './store-errors.ts'
import { storeLimits } from './store-limits.ts'
import { halfKeyPrefix, type OnceSteps, type StoreTable } from './table.ts'
import { Turns } from './turns.ts'

/** The internal interface of a store, with everything that a producer needs. */
export interface CalledStore<Tx> {
  /** The maximum number of concurrent transactions. */
  readonly size: number
  /** Whether the store undoes the work of a transaction that fails. */
  readonly rollsBack: boolean
  /**
   * Throws if it is called inside another transaction on the same pool, because nested
   * transactions could deadlock.
   */
  refuseNested(): void
  databaseId(caller: StoreCaller): Promise<string>
  /** Makes one attempt at a transaction, without retries. The work is skipped if `entry.key` is already stored. */
  attempt(entry: StoreEntry, steps: OnceSteps<Tx>, caller: StoreCaller): Promise<StoreResult>
  /** Whether an attempt that failed with this error should be retried. */
  repeats(error: unknown): boolean
  /**
   * Returns whether the transaction with `key` has committed. Throws `DatabaseChanged` if the database no
   * longer has the id `databaseId`.
   */
  decide(key: string, caller: StoreCaller, databaseId?: string): Promise<Decision>
  forget(keys: readonly string[], caller: StoreCaller): Promise<void>
}

export async function repeating<Result>(
  store: Pick<CalledStore<unknown>, 'repeats'>,
  caller: StoreCaller,
  attempt: (alone: boolean) => Promise<Result>,
): Promise<Result> {
  const { leastRepeats, mostRepeats, repeatingMs } = storeLimits
  const untilMs = caller.host.monotonicMs() + repeatingMs
  for (let repeats = 0; ; repeats += 1) {
    try {
      return await attempt(repeats > 0)
    } catch (error) {
      const allowed = caller.host.monotonicMs() < untilMs ? mostRepeats : leastRepeats
      if (!store.repeats(error) || repeats >= allowed) throw error
    }
    // Retry most conflicts immediately, before the winner of the conflict can begin its next transaction.
    // Every fourth retry waits for a random time, which breaks recurring deadlocks.
    if (repeats % 4 === 3) await pause(caller, caller.random.integer('store/repeat', repeats))
  }
}

interface Working {
  /**
   * The semaphore of the pool on which the work runs, used to detect nested transactions. It is cleared when
   * the work ends, because tasks that the work started may outlive it.
   */
  turns: Turns | undefined
}

const working = new AsyncLocalStorage<readonly Working[]>()
const ofPools = new WeakMap<object, { readonly turns: Turns; readonly way: RightOfWay }>()

export class SqlStore<Tx> implements CalledStore<Tx>, NoteTable {
  readonly rollsBack: boolean = true
  readonly #table: StoreTable<Tx>
  /**
   * `#turns` limits the concurrent transactions, and `#way` lets a retried one run alone. All stores on the
   * same pool share both.
   */
  readonly #turns: Turns
  readonly #way: RightOfWay
  /**
   * A lock for each key that this store is working on. A second call with the same key waits for the lock
   * without taking a connection.
   */
  readonly #keys = new Map<string, Turns>()
  /** The `fenceKey` of each transaction that this store is working on. */
  readonly #fenceKeys = new Set<string>()
  /** The cached database id. It is cleared when the database turns out to have changed. */
  #id: string | undefined

  constructor(table: StoreTable<Tx>, pool: object, size: number) {
    this.#table = table
    const shared = ofPools.get(pool) ?? { turns: new Turns(size), way: new RightOfWay() }
    ofPools.set(pool, shared)
    this.#turns = shared.turns
    this.#way = shared.way
  }

  get size(): number {
    return this.#turns.size
  }

  refuseNested(): void {
    if (!working.getStore()?.some(({ turns }) => turns === this.#turns)) return
    throw invalid(
      'a transaction inside another on the same pool could deadlock; use the tx of the outer one',
    )
  }

  async databaseId(caller: StoreCaller): Promise<string> {
    this.#id ??= await repeating(this, caller, () =>
      this.#ahead(caller, () => this.#table.id(caller)),
    )
    return this.#id
  }

  async attempt(
    entry: StoreEntry,
    steps: OnceSteps<Tx>,
    caller: StoreCaller,
  ): Promise<StoreResult> {
    const { key, waitMs } = entry
    const startMs = caller.host.monotonicMs()
    const ofKey = this.#keys.get(key) ?? new Turns(1)
    caller.signal?.throwIfAborted()
    this.#keys.set(key, ofKey)
    if (!(await ofKey.take(caller, waitMs))) return { state: 'in-progress' }
    if (steps.fenceKey !== undefined) this.#fenceKeys.add(steps.fenceKey)
    try {
      const left = { ...entry, waitMs: Math.max(0, startMs + waitMs - caller.host.monotonicMs()) }
      const work = (tx: Tx): Promise<string> => this.#work(steps, tx)
      // A producer passes the id of the database that it expects, so that a replaced database is detected. If
      // the user has wrapped this store in a custom one, `steps` has no id, so a producer's transaction is
      // checked against the cached `#id` instead.
      const databaseId = steps.databaseId ?? (key.startsWith(halfKeyPrefix) ? this.#id : undefined)
      if (!(await this.#turns.take(caller, steps.turnMs))) throw noTurn(steps.turnMs!)
      return await this.#way
        .pass(caller, steps.alone ?? false, () =>
          this.#table.once(left, { ...steps, work, databaseId }, caller),
        )
        .catch(this.#noteChange)
        .finally(() => this.#turns.give())
    } finally {
      if (steps.fenceKey !== undefined) this.#fenceKeys.delete(steps.fenceKey)
      ofKey.give()
      if (ofKey.idle) this.#keys.delete(key)
    }
  }

  repeats(error: unknown): boolean {
    return isConflict(error) || error instanceof DatabaseChanged
  }

  async decide(key: string, caller: StoreCaller, databaseId?: string): Promise<Decision> {
    if (this.#keys.has(key) || this.#fenceKeys.has(key)) return 'unknown'
    if (!(await this.#turns.take(caller, storeLimits.decideTurnMs, true))) return 'unknown'
    const row = await this.#table
      .fence(key, caller, databaseId ?? this.#id)
      .catch(this.#noteChange)
      .finally(() => this.#turns.give())
    if (row === undefined) return 'unknown'
    return row.result === null ? 'rollback' : 'commit'
  }

  forget(keys: readonly string[], caller: StoreCaller): Promise<void> {
    return this.#ahead(caller, () => this.#table.remove(keys, caller))
  }

  notes(range: NoteRange, caller: StoreCaller): Promise<readonly string[]> {
    return this.#ahead(caller, () => this.#table.notes(range, caller))
  }

  readonly #noteChange = (error: unknown): never => {
    if (error instanceof DatabaseChanged) this.#id = undefined
    throw error
  }

  async #work(steps: OnceSteps<Tx>, tx: Tx): Promise<string> {
    const own: Working = { turns: this.#turns }
    const outer = working.getStore()?.filter(({ turns }) => turns !== undefined) ?? []
    try {
      return keptText('the result', await working.run([...outer, own], () => steps.work(tx)))
    } finally {
      own.turns = undefined
    }
  }

  /** Runs `run` with priority over the transactions that are waiting for a connection. */
  async #ahead<Result>(caller: StoreCaller, run: () => Promise<Result>): Promise<Result> {
    if (await this.#turns.take(caller, storeLimits.answerMs, true)) {
      return run()
        .catch(this.#noteChange)
        .finally(() => this.#turns.give())
    }
    throw noTurn(storeLimits.answerMs)
  }
}

/** Returns `value` if it is a string that a database can store unchanged, and throws otherwise. */
export function keptText(name: string, value: unknown): string {
  if (typeof value === 'string' && !/[\0\p{Surrogate}]/u.test(value)) return value
  throw invalid(
    `${name} is ${shown(value)}, not a string without NUL characters and lone surrogates`,
  )
}

/**
 * Lets a transaction that is retried after a conflict run alone in its pool. Backoff would not help under
 * steady load, because some other transaction would always have begun first. Running alone is only an
 * optimisation, so each wait is limited to `aloneMs`.
 */
class RightOfWay {
  readonly #door = new Turns(1)
  /**
   * The running transactions, which a retry must wait for before it runs alone. The set is cleared after each
   * such wait, so that a long transaction does not delay the next retry too.
   */
  readonly #running = new Set<Promise<unknown>>()

  async pass<Result>(
    caller: StoreCaller,
    alone: boolean,
    run: () => Promise<Result>,
  ): Promise<Result> {
    await this.#door.take(caller)
    let running: Promise<Result>
    try {
      if (alone) {
        await settlesWithin(caller, storeLimits.aloneMs, Promise.allSettled(this.#running))
        this.#running.clear()
      }
      running = run()
      this.#running.add(running)
      // An abort is ignored here, because the transaction itself reports how it ended.
      const ended = alone && Promise.allSettled([running])
      if (ended) await settlesWithin(caller, storeLimits.aloneMs, ended).catch(() => {})
    } finally {
      this.#door.give()
    }
    return running.finally(() => this.#running.delete(running))
  }
}
