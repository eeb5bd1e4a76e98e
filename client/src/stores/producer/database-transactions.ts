// Manages the `transaction` and `runOnce` calls of a producer that has a store. It handles their timeouts and
// aborts, lets `flush` and `close` wait for them, and answers the cluster's checks. fenced-transaction.ts runs
// each transaction.

import { createHash } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import { type Compression, type Decision, QuorateError } from '@quorate/protocol'
import { pause } from '../../common/abort.ts'
import { text } from '../../common/arguments.ts'
import type { InContext } from '../../common/callback.ts'
import type { CallSettings } from '../../common/options.ts'
import type { ClientCore } from '../../core/client-core.ts'
import type { AnswerCheck, HalfMember } from '../../core/half/half-member.ts'
import { transactLimits } from '../../core/transact/transact-limits.ts'
import type { TransactionalSend } from '../../producer/collector.ts'
import type { Producer } from '../../producer/producer.ts'
import { abortReason } from '../../producer/send.ts'
import { checkTransaction } from '../../producer/transactions.ts'
import { captureDetached } from '../../tracing/tracing.ts'
import { processCaller, type StoreCaller, unlessAborted } from '../caller.ts'
import { checkOnce, type OnceOptions, type OnceRuns, runChecked } from '../once/run-once.ts'
import { formerIdOf } from '../postgres/database-id.ts'
import { type CalledOnce, calledStore, isBuiltIn } from '../public-store.ts'
import { type CalledStore, repeating } from '../sql-store.ts'
import type { DatabaseStore } from '../store.ts'
import { aborted, DatabaseChanged, textOf } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'
import { halfKeyPrefix } from '../table.ts'
import {
  type FencedCall,
  FencedTransaction,
  type FenceParts,
  KeyTaken,
} from './fenced-transaction.ts'
import { HoldGate } from './hold-gate.ts'
import { SpentRows } from './spent-rows.ts'

/** A producer whose transactions include your database. `client.producer({ store })` returns it. */
export interface DatabaseProducer<Tx> extends Producer {
  /**
   * Runs `work` in a database transaction, and delivers the records that it passes to `send` if, and only if,
   * that transaction commits. This holds even if the process is killed, so it replaces a transactional
   * outbox. The records are stored as half messages, which no consumer sees before the commit.
   *
   * Resolves with the result of `work`. If `work` throws, `tx` is rolled back, nothing is sent, and the
   * call rejects with that error. After a serialisation failure or a deadlock, `work` runs again.
   *
   * `options.timeout` (default `'10s'`) applies separately to each wait for a free connection or
   * for the cluster. `work` itself is rolled back after 5 minutes.
   *
   * The call fails with QUORATE_UNDECIDED if your database did not answer the commit. The cluster then finds
   * out by asking any producer on this database, so keep one open for as long as your program runs.
   *
   * @example
   * await producer.transaction(async (send, tx) => {
   *   await tx.query('insert into payments (order_id, cents) values ($1, $2)', [order, cents])
   *   send(payments, { order, cents })
   * })
   */
  transaction<Result>(
    work: (send: TransactionalSend, tx: Tx) => Result | Promise<Result>,
    options?: CallSettings,
  ): Promise<Result>
  /**
   * Runs `work` like `transaction`, unless an earlier call with the same key has completed. The database work,
   * its result and its records are committed together. A repeated or concurrent call, in any process, resolves
   * with the first result and sends nothing.
   *
   * The options, the rules for the result and the errors are those of the function `runOnce`. The call can also
   * fail like `transaction`, and is safe to repeat after QUORATE_UNDECIDED. While the cluster is down, a first
   * call that sends a record fails and commits nothing. With a custom store, the call fails with
   * QUORATE_UNSUPPORTED.
   *
   * @example
   * const call = { operation: 'order', caller: user, key: idempotencyKey, input: { product } }
   * const order = await producer.runOnce(call, async (send, tx) => {
   *   const { rows } = await tx.query('insert into orders (product) values ($1) returning id', [product])
   *   const order = { id: String(rows[0].id) }
   *   send(placed, order)
   *   send(timeouts, order, { delay: '30m', timer: order.id })
   *   return order
   * })
   */
  runOnce<Result>(
    options: OnceOptions,
    work: (send: TransactionalSend, tx: Tx) => Result | Promise<Result>,
  ): Promise<Result>
}

/** The part of a `FencedCall` by which the producer can end the call. */
type Supervision = Pick<FencedCall<unknown>, 'caller' | 'watch'>

const { slowCallbackMs, callbackMs } = transactLimits

export class DatabaseTransactions<Tx> {
  readonly #defaultTimeoutMs: number
  readonly #lifecycle = new AbortController()
  readonly #caller: StoreCaller
  readonly #parts: FenceParts<Tx>
  readonly #member: DatabaseMember
  readonly #open = new Map<AbortController, Promise<unknown>>()
  readonly #onceRuns: OnceRuns = new Map()
  readonly #isBuiltIn: boolean
  #isClosed = false
  #hasWarned = false

  constructor(core: ClientCore, given: DatabaseStore<Tx>, compression: Compression) {
    const store = calledStore(given)
    const { host, random, warn, limits, tracing } = core.environment
    const { signal } = this.#lifecycle
    // Every running check adds a listener, so Node's warning about many listeners would be a false alarm.
    setMaxListeners(0, signal)
    this.#isBuiltIn = isBuiltIn(given)
    this.#defaultTimeoutMs = limits.callDeadlineMs
    this.#caller = { host, random, warn, signal }
    const spent = new SpentRows(store, this.#caller)
    this.#parts = {
      store,
      spent,
      compression,
      tracing,
      gate: new HoldGate(host, store.size),
    }
    this.#member = new DatabaseMember(core, store, this.#caller)
    processCaller().signal?.addEventListener('abort', () => this.destroy(), { signal })
  }

  async run(work: FencedCall<Tx>['work'], options: CallSettings): Promise<unknown> {
    const timeoutMs = checkTransaction(work, options, this.#defaultTimeoutMs)
    return this.#supervise(options.signal, (supervision) =>
      this.#run({ ...supervision, work, timeoutMs }),
    )
  }

  async runOnce(options: OnceOptions, work: FencedCall<Tx>['work']): Promise<unknown> {
    const entry = checkOnce(options, work)
    if (!this.#isBuiltIn) {
      const reason =
        'producer.runOnce does not support a custom store, which can write only one of the two rows that it needs'
      const advice = 'pass the result of postgresStore or sqliteStore itself, without a wrapper'
      throw new QuorateError('QUORATE_UNSUPPORTED', `${reason}; ${advice}`)
    }
    return this.#supervise(undefined, (supervision) =>
      runChecked(this.#onceRuns, options, {
        once: this.#fencedOnce(supervision),
        entry,
        work: (given) => work(...given),
        caller: supervision.caller,
        rollsBack: this.#parts.store.rollsBack,
      }),
    )
  }

  async flush(): Promise<void> {
    await Promise.allSettled(this.#open.values())
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.flush()
    await this.#parts.spent.close()
  }

  destroy(): void {
    this.#isClosed = true
    const reason = new QuorateError('QUORATE_CLOSED', 'producer')
    for (const end of this.#open.keys()) end.abort(reason)
    this.#parts.gate.close()
    this.#lifecycle.abort(reason)
  }

  /** Runs `start` as a call that `flush` and `close` wait for, and that `signal` and `destroy` abort. */
  #supervise(
    signal: AbortSignal | undefined,
    start: (supervision: Supervision) => Promise<unknown>,
  ): Promise<unknown> {
    if (this.#isClosed) throw new QuorateError('QUORATE_CLOSED', 'producer')
    this.#parts.store.refuseNested()
    const end = new AbortController()
    const onAbort = (): void => end.abort(abortReason(signal!, true))
    signal?.addEventListener('abort', onAbort, { once: true })
    const caller = { ...this.#caller, signal: end.signal }
    const done = start({ caller, watch: (running) => this.#watch(running, end) })
    this.#open.set(end, done)
    return done.finally(() => {
      this.#open.delete(end)
      signal?.removeEventListener('abort', onAbort)
    })
  }

  /** Returns the `once` of the store, extended so that its work can send records. */
  #fencedOnce(supervision: Supervision): CalledOnce<[TransactionalSend, Tx]> {
    return async (entry, { work, turnMs }) => {
      try {
        const result = await this.#run({
          ...supervision,
          work: (send, tx) => work([send, tx]),
          timeoutMs: this.#defaultTimeoutMs,
          once: { entry, turnMs },
        })
        return { state: 'done', first: true, signature: entry.signature, result: String(result) }
      } catch (error) {
        if (error instanceof KeyTaken) return error.end
        throw error
      }
    }
  }

  async #run(call: FencedCall<Tx>): Promise<unknown> {
    const { caller } = call
    return repeating(this.#parts.store, caller, async (alone) => {
      const { member, databaseId } = await unlessAborted(caller.signal, () => this.#member.joined())
      try {
        return await new FencedTransaction(this.#parts, call, member.begin(), databaseId).run(alone)
      } catch (error) {
        this.#member.followChange(databaseId, error)
        throw error
      }
    })
  }

  /** Warns about slow work and eventually aborts it. Otherwise it could keep its connection and locks forever. */
  #watch(running: Promise<void>, end: AbortController): Promise<void> {
    const { host, warn } = this.#caller
    const giveUp = (): void =>
      end.abort(aborted(`its work has not returned after ${callbackMs} ms`))
    let timer = host.setTimer(() => {
      timer = host.setTimer(giveUp, callbackMs - slowCallbackMs)
      const slow = `the work of a transaction has not returned after ${slowCallbackMs} ms`
      const next = `it keeps its locks, and is rolled back after ${callbackMs} ms`
      if (!this.#hasWarned) warn?.('QUORATE_TIMEOUT', `${slow}; ${next}`)
      this.#hasWarned = true
    }, slowCallbackMs)
    // Avoids an unhandled rejection if the work aborts its own signal and then throws.
    running.catch(() => {})
    return unlessAborted(end.signal, () => running).finally(() => host.clearTimer(timer))
  }
}

type Answering = Pick<CalledStore<unknown>, 'databaseId' | 'decide'>

interface Membership {
  readonly databaseId: string
  /** Sends this producer's half messages, and answers the checks for all producers with the same database id. */
  readonly member: HalfMember
  /**
   * Answers the checks for half messages from clients of version 0.2.0, which use an older
   * form of the database id.
   */
  readonly formerMember: HalfMember | undefined
}

/**
 * Adds a producer to its database's producer group immediately, even if it sends nothing, because some
 * producer must answer the cluster's checks after a crash. The answers come from the store. If the database
 * id changes, the producer moves to the group for the new id.
 */
class DatabaseMember {
  readonly #core: ClientCore
  readonly #store: Answering
  /** Aborting this caller's signal ends the membership. */
  readonly #caller: StoreCaller
  /** A custom store is user code, so it is called in the async context that created the producer. */
  readonly #inContext: InContext
  #joining: Promise<Membership> | undefined
  /** The membership that `#joining` has resolved with. */
  #current: Membership | undefined

  constructor(core: ClientCore, store: Answering, caller: StoreCaller) {
    this.#core = core
    this.#store = store
    this.#caller = caller
    this.#inContext = captureDetached(core.environment.tracing)
    // `#keepTrying` rejects only when the producer ends.
    this.#keepTrying().catch(() => {})
  }

  /**
   * Resolves once the producer has joined its producer group. If the database fails, it rejects with that
   * error, and the next call tries again.
   */
  joined(): Promise<Membership> {
    this.#joining ??= this.#inContext(() => this.#join()).catch((error: unknown) => {
      this.#joining = undefined
      throw error
    })
    return this.#joining
  }

  /** Joins the new producer group if `error` shows that the database no longer has the id `databaseId`. */
  followChange(databaseId: string, error: unknown): void {
    const current = this.#current
    if (!(error instanceof DatabaseChanged) || current?.databaseId !== databaseId) return
    this.#current = undefined
    this.#joining = undefined
    for (const member of [current.member, current.formerMember]) member?.close(() => {})
    const left = 'its open half messages may stay unanswered; see `quorate txn ls`'
    this.#caller.warn?.('QUORATE_UNDECIDED', `a producer's database has changed, and ${left}`)
    this.#keepTrying().catch(() => {})
  }

  async #keepTrying(): Promise<Membership> {
    for (let failures = 0; ; failures += 1) {
      try {
        return await this.joined()
      } catch (error) {
        this.#caller.signal?.throwIfAborted()
        const text = `a producer cannot read the id of its database, and keeps trying: ${textOf(error)}`
        if (failures === 0) this.#caller.warn?.('QUORATE_UNDECIDED', text)
      }
      await pause(this.#caller, storeLimits.againMs)
    }
  }

  async #join(): Promise<Membership> {
    const { signal } = this.#caller
    const given = await this.#store.databaseId(this.#caller)
    const databaseId = text('the databaseId of the store', given)
    signal?.throwIfAborted()
    const formerId = formerIdOf(databaseId)
    const member = this.#core.halfMember(groupOf(databaseId), ({ key }, answer) =>
      this.#decide(databaseId, key, answer),
    )
    const formerMember =
      formerId === undefined
        ? undefined
        : this.#core.halfMember(groupOf(formerId), ({ key, attempt }, answer) =>
            this.#decide(databaseId, key, withLateRollback(attempt, answer)),
          )
    for (const each of [member, formerMember]) {
      signal?.addEventListener('abort', () => each?.destroy(), { once: true })
    }
    this.#current = { databaseId, member, formerMember }
    return this.#current
  }

  #decide(databaseId: string, key: string, answer: AnswerCheck): void {
    const decide = (): Promise<Decision> =>
      this.#store.decide(halfKeyPrefix + key, this.#caller, databaseId)
    this.#inContext(decide).then(answer, (error: unknown) => {
      answer('unknown', textOf(error))
      this.followChange(databaseId, error)
    })
  }
}

/**
 * Delays the rollback of a half message from a client of version 0.2.0. Cloned servers have the same database
 * id in that version, so the message may belong to another clone. If this database has no row for it, the
 * first checks are answered with `unknown`, so that a producer of the right clone can answer first. That
 * makes a wrong rollback less likely, but does not rule it out.
 */
function withLateRollback(attempt: number, answer: AnswerCheck): AnswerCheck {
  return (decision, error) => {
    if (decision !== 'rollback' || attempt > storeLimits.formerIdChecks) answer(decision, error)
    else answer('unknown', 'this database has not committed it, but a clone of it may have')
  }
}

/**
 * Returns the producer group for a database id. The id is hashed, because it may be any text and may reveal
 * details of the database. The name begins with the group name that clients of version 0.2.0 use, so that
 * partitions order the half messages of old and new clients together.
 */
function groupOf(databaseId: string): { readonly producerGroup: string } {
  const hash = (id: string): string => createHash('sha256').update(id).digest('hex')
  const formerId = formerIdOf(databaseId)
  const suffix = formerId === undefined ? '' : `:${hash(databaseId).slice(0, 12)}`
  return { producerGroup: `db:${hash(formerId ?? databaseId).slice(0, 24)}${suffix}` }
}
