// Runs one attempt of a transaction across a database and the broker. The steps are: lock a new key in the
// store's table, run the work, have the broker hold the records, COMMIT, and release the records. Until the
// broker holds the records, any error means rollback. After a later error, the attempt reads the key's row to
// find out whether the database committed. Each attempt has its own key, so a later attempt never commits the
// records of an earlier one.
//
// For `producer.runOnce`, the attempt writes two rows. It first locks the row of the call's idempotency key, which
// later stores the result. After the work, and before the broker holds the records, it inserts the row of its own key.
// Only this second row says whether this attempt has committed, because another attempt may have written the call's
// row.

import { type Compression, QuorateError } from '@quorate/protocol'
import { abortable } from '../../common/abort.ts'
import type { Half } from '../../core/half/half.ts'
import type { TransactionRecord } from '../../core/transact/shares.ts'
import { Collector, type TransactionalSend } from '../../producer/collector.ts'
import { transactionSpans } from '../../producer/send-spans.ts'
import type { Tracing } from '../../tracing/tracing.ts'
import { type StoreCaller, unlessAborted } from '../caller.ts'
import type { CalledStore } from '../sql-store.ts'
import type { StoreEntry, StoreResult } from '../store.ts'
import { aborted, ended, textOf } from '../store-errors.ts'
import { halfKeyPrefix } from '../table.ts'
import type { HoldGate } from './hold-gate.ts'
import type { SpentRows } from './spent-rows.ts'

/** The objects that all transactions of a producer share. */
export interface FenceParts<Tx> {
  readonly store: CalledStore<Tx>
  readonly gate: HoldGate
  readonly spent: SpentRows
  readonly compression: Compression
  readonly tracing: Tracing | undefined
}

export interface FencedCall<Tx> {
  readonly work: (send: TransactionalSend, tx: Tx) => unknown
  readonly caller: StoreCaller
  readonly timeoutMs: number
  /** Wraps the promise of the user's work to enforce the work's time limit. */
  watch(running: Promise<void>): Promise<void>
  /**
   * Set for `producer.runOnce`. `work` must then resolve with the text to store under `entry.key`. `turnMs`
   * replaces `timeoutMs` as the limit on waiting for a connection.
   */
  readonly once?: { readonly entry: StoreEntry; readonly turnMs: number | undefined }
}

/** Ends an attempt of `producer.runOnce` whose key another call has locked or completed. Nothing was sent. */
export class KeyTaken extends Error {
  readonly end: StoreResult

  constructor(end: StoreResult) {
    super('another call has the same key')
    this.end = end
  }
}

export class FencedTransaction<Tx> {
  readonly #parts: FenceParts<Tx>
  readonly #call: FencedCall<Tx>
  readonly #half: Half
  /** The database id under which `#half` is sent. The cluster sends its checks to the producers with this id. */
  readonly #databaseId: string
  readonly #key: string
  readonly #collector: Collector
  /**
   * Invariant: the database is allowed to commit only in the state `held`, in which the broker holds the
   * records. The state never changes from `rolled-back` to `held`.
   */
  #state: 'working' | 'held' | 'rolled-back' = 'working'
  #records: readonly TransactionRecord[] = []
  #result: unknown
  #endHold: ((error: unknown) => void) | undefined

  constructor(parts: FenceParts<Tx>, call: FencedCall<Tx>, half: Half, databaseId: string) {
    this.#parts = parts
    this.#call = call
    this.#half = half
    this.#databaseId = databaseId
    this.#key = halfKeyPrefix + half.key
    this.#collector = new Collector(call.caller.host, transactionSpans(parts.tracing))
  }

  run(alone: boolean): Promise<unknown> {
    const outcome = this.#run(alone)
    return this.#collector.spans?.endWith(outcome) ?? outcome
  }

  async #run(alone: boolean): Promise<unknown> {
    const { caller, timeoutMs, once } = this.#call
    const turnMs = once?.turnMs ?? timeoutMs
    try {
      await this.#parts.gate.through(caller, turnMs, () => this.#commit(alone, turnMs))
    } catch (error) {
      this.#collector.close('the transaction had failed')
      if (this.#state === 'held') await this.#findOut(error)
      else throw this.#rollBack(error)
    }
    await this.#release()
    return this.#result
  }

  async #commit(alone: boolean, turnMs: number): Promise<void> {
    const { caller, timeoutMs, watch, once } = this.#call
    const entry = once?.entry ?? { key: this.#key, signature: '', waitMs: timeoutMs }
    const steps = {
      turnMs,
      alone,
      databaseId: this.#databaseId,
      fenceKey: once && this.#key,
      work: (tx: Tx) => watch(this.#work(tx)).then(() => (once ? String(this.#result) : '')),
      beforeCommit: () => this.#hold(),
    }
    const end = await this.#parts.store.attempt(entry, steps, caller)
    if (once && (end.state === 'in-progress' || !end.first)) throw new KeyTaken(end)
    if (end?.state === 'in-progress') throw aborted(`the database was locked for ${timeoutMs} ms`)
    if (end?.first !== true || this.#state !== 'held')
      throw aborted('the store did not run the work')
  }

  async #work(tx: Tx): Promise<void> {
    if (this.#state !== 'working') throw ended()
    this.#result = await this.#call.work(this.#collector.send, tx)
    this.#records = await this.#collector.end()
  }

  async #hold(): Promise<void> {
    const { caller, timeoutMs } = this.#call
    const { gate, compression } = this.#parts
    if (this.#state === 'working' && this.#records.length > 0) {
      const hold = abortable<void>(caller.signal, (resolve, reject) => {
        this.#endHold = reject
        this.#half.hold(this.#records, { timeoutMs, ordered: true, compression }, (error) =>
          error === undefined ? resolve() : reject(error),
        )
      })
      await gate.watch(hold)
    }
    if (this.#state !== 'working') throw ended()
    this.#state = 'held'
  }

  /**
   * Asks the store for the outcome after an error. Returns if the transaction committed, and throws
   * otherwise.
   */
  async #findOut(error: unknown): Promise<void> {
    const { store, spent } = this.#parts
    const decision = await store
      .decide(this.#key, this.#call.caller, this.#databaseId)
      .catch(() => 'unknown')
    if (decision === 'commit') return
    if (decision === 'unknown') {
      this.#half.leave()
      const detail = `${this.#half.id || this.#key}: ${textOf(error)}`
      throw new QuorateError('QUORATE_UNDECIDED', detail, { cause: error })
    }
    // The row that records the rollback can be deleted. The built-in stores lock the key before the broker
    // holds the records, so no COMMIT can arrive later.
    spent.add(this.#key)
    const wasUnsure = error instanceof QuorateError && error.outcome === 'unknown'
    throw this.#rollBack(wasUnsure ? aborted('the database did not commit', error) : error)
  }

  #rollBack(error: unknown): unknown {
    this.#state = 'rolled-back'
    this.#endHold?.(error)
    this.#half.rollback()
    return error
  }

  /**
   * Makes the held records visible after the database has committed. A timeout or an abort is not reported,
   * because the program would then repeat a transaction that has committed.
   */
  async #release(): Promise<void> {
    const told = new Promise<QuorateError | undefined>((resolve) => {
      this.#half.commit(
        (_outcome, error) => resolve(error),
        () => this.#parts.spent.add(this.#key),
      )
    })
    const error = await unlessAborted(this.#call.caller.signal, () => told).catch(() => undefined)
    // QUORATE_UNKNOWN_OUTCOME is not a failure here: a check committed the half message so long ago that the
    // broker has forgotten it.
    if (error === undefined || error.code === 'QUORATE_UNKNOWN_OUTCOME') return
    const detail = `${error.detail}, but the database has committed`
    throw new QuorateError(error.code, detail, { outcome: 'unknown' })
  }
}
