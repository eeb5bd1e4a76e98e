// Deletes, in batches, the rows of transactions that the broker will no longer ask about, and the notes of
// acknowledged messages. A leftover row is harmless, so a failure here never fails a call.

import { pause } from '../../common/abort.ts'
import type { StoreCaller } from '../caller.ts'
import type { CalledStore } from '../sql-store.ts'
import { textOf } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'

export class SpentRows {
  readonly #store: Pick<CalledStore<unknown>, 'forget'>
  readonly #caller: StoreCaller
  readonly #keys: string[] = []
  #flushing: Promise<void> | undefined
  #isGathering = false
  #failures = 0

  constructor(store: Pick<CalledStore<unknown>, 'forget'>, caller: StoreCaller) {
    this.#store = store
    this.#caller = caller
  }

  add(key: string): void {
    if (this.#keys.length < storeLimits.forgottenRows) this.#keys.push(key)
    // `#gather` rejects only when the caller's signal aborts.
    if (!this.#isGathering) this.#gather().catch(() => {})
  }

  /** Makes one last attempt to delete the remaining rows. */
  async close(): Promise<void> {
    await this.#flushing
    await this.#flush()
  }

  #flush(): Promise<void> {
    this.#flushing ??= this.#remove().finally(() => {
      this.#flushing = undefined
    })
    return this.#flushing
  }

  async #gather(): Promise<void> {
    this.#isGathering = true
    while (this.#keys.length > 0) {
      await pause(this.#caller, this.#failures > 0 ? storeLimits.againMs : storeLimits.forgetMs)
      await this.#flush()
    }
    this.#isGathering = false
  }

  async #remove(): Promise<void> {
    try {
      // Keys that are added meanwhile wait for the next round.
      for (let left = this.#keys.length; left > 0; left -= storeLimits.removedRows) {
        const keys = this.#keys.slice(0, storeLimits.removedRows)
        await this.#store.forget(keys, this.#caller)
        this.#keys.splice(0, keys.length)
      }
      this.#failures = 0
    } catch (error) {
      this.#failures += 1
      if (this.#failures !== storeLimits.forgetFailures) return
      const text = `cannot delete the rows of finished transactions from the store's table: ${textOf(error)}`
      this.#caller.warn?.('QUORATE_TRANSACTION_ABORTED', text)
    }
  }
}
