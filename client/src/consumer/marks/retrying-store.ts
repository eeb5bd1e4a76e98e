// Calls the store of one consumer, and retries until it gets an answer. These problems are not the message's
// fault, so they do not use up an attempt: a duplicate is being handled, the database is busy, unreachable or
// misconfigured, or a COMMIT got no reply.
import { QuorateError } from '@quorate/protocol'
import { pause } from '../../common/abort.ts'
import type { CoreEnvironment } from '../../core/base/environment.ts'
import { groupLimits } from '../../core/group/group-limits.ts'
import {
  type NoteTable,
  processCaller,
  type StoreCaller,
  withStoreCaller,
} from '../../stores/caller.ts'
import { type CalledOnce, calledOnce, noteTableOf } from '../../stores/public-store.ts'
import type { Store, StoreEntry, StoreResult } from '../../stores/store.ts'
import { isConflict, LastingFault } from '../../stores/store-errors.ts'

type Done = Extract<StoreResult, { state: 'done' }>

export interface Asking extends Omit<StoreEntry, 'waitMs'>, Pick<StoreCaller, 'noteKey'> {
  /** The id of the message. */
  readonly id: string
  readonly signal: AbortSignal
  work(tx: unknown): Promise<string>
  /**
   * Reports that the attempt is waiting for the store, until `work` is called. `quorate doctor` shows `error`
   * as the reason.
   */
  waits(error?: string): void
}

export class RetryingStore {
  readonly noteTable: NoteTable | undefined
  readonly #once: CalledOnce<unknown>
  readonly #environment: CoreEnvironment
  readonly #group: string
  readonly #process = processCaller()
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(store: Store<unknown>, environment: CoreEnvironment, group: string) {
    this.#once = calledOnce('consume', store)
    this.noteTable = noteTableOf(store)
    this.#environment = environment
    this.#group = group
  }

  /** Whether the process has crashed. Only a simulated process can still run code after that. */
  get isDead(): boolean {
    return this.#process.death?.aborted === true
  }

  /**
   * Calls the store until it returns the result for the key. The caller must be in the asynchronous context of its own
   * attempt. In that of another message's handler, the call would count as nested in that message's transaction.
   */
  async once(asking: Asking): Promise<Done> {
    const { host, random, warn } = this.#environment
    const { death } = this.#process
    const signal = death ? AbortSignal.any([asking.signal, death]) : asking.signal
    const caller: StoreCaller = { host, random, warn, signal, death, noteKey: asking.noteKey }
    const sinceMs = host.monotonicMs()
    asking.waits()
    for (let pauseMs = 10; ; pauseMs = Math.min(2 * pauseMs, groupLimits.storeWaitMs)) {
      const answer = await this.#ask(asking, caller)
      if (answer instanceof QuorateError) this.#warn(asking, answer.detail ?? answer.message)
      else if (answer.state === 'done') return answer
      else if (host.monotonicMs() - sinceMs >= groupLimits.warningMs) {
        this.#warn(asking, 'another transaction holds a lock on its mark or on the database')
      }
      asking.waits(answer instanceof QuorateError ? (answer.detail ?? answer.message) : undefined)
      await pause(caller, pauseMs)
    }
  }

  /** Looks up a key. A store has no read operation, so this begins a transaction and rolls it back. */
  async find(asking: Omit<Asking, 'work'>): Promise<Done | undefined> {
    let isMissing = false
    const work = async (): Promise<never> => {
      isMissing = true
      throw new Error('only looked for')
    }
    try {
      return await this.once({ ...asking, work })
    } catch (error) {
      if (isMissing) return undefined
      throw error
    }
  }

  /**
   * Calls the store once. If the call fails, returns the error when the call should be retried, and throws it
   * otherwise.
   */
  async #ask(asking: Asking, caller: StoreCaller): Promise<StoreResult | QuorateError> {
    const { key, signature } = asking
    let step = 'before' as 'before' | 'working' | 'committing'
    const work = async (tx: unknown): Promise<string> => {
      step = 'working'
      try {
        const result = await withStoreCaller(this.#process, () => asking.work(tx))
        step = 'committing'
        return result
      } catch (error) {
        if (isConflict(error)) asking.waits()
        throw error
      }
    }
    const entry = { key, signature, waitMs: groupLimits.storeWaitMs }
    try {
      // `withStoreCaller` makes `caller` available to a built-in store even if the program has wrapped that
      // store in a custom one.
      return await withStoreCaller(caller, () => this.#once(entry, { work }, caller))
    } catch (error) {
      if (caller.signal?.aborted || !(error instanceof QuorateError)) throw error
      if (!error.retriable && !(error instanceof LastingFault)) throw error
      if (step === 'before' || (step === 'committing' && error.outcome === 'unknown')) return error
      throw error
    }
  }

  #warn({ id }: Asking, why: string): void {
    const { host, warn } = this.#environment
    if (host.monotonicMs() - this.#warnedMs < groupLimits.storeWarningMs) return
    this.#warnedMs = host.monotonicMs()
    warn?.('QUORATE_CONSUMER_STALLED', `${this.#group}: ${id} waits for the store: ${why}`)
  }
}
