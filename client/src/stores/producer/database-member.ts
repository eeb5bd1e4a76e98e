// Makes a producer a member of its database's producer group, at once and also when it sends nothing:
// after a crash somebody has to answer. Answers come from the store. Next stop: core/half/half-member.ts.

import { pause } from '../../abort.ts'
import { captureContext } from '../../callback.ts'
import type { ClientCore } from '../../core/client-core.ts'
import type { HalfMember } from '../../core/half/half-member.ts'
import type { Caller } from '../caller.ts'
import { producerGroupOf } from '../public-store.ts'
import type { CalledStore } from '../sql-store.ts'
import { textOf } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'
import { halfKeyPrefix } from '../table.ts'

type Answering = Pick<CalledStore<unknown>, 'databaseId' | 'decide'>

export class DatabaseMember {
  readonly #core: ClientCore
  readonly #store: Answering
  /** Its signal ends the membership. */
  readonly #caller: Caller
  /** A custom store is code of the program, and is asked in the context that created the producer. */
  readonly #inContext = captureContext()
  #joining: Promise<HalfMember> | undefined

  constructor(core: ClientCore, store: Answering, caller: Caller) {
    this.#core = core
    this.#store = store
    this.#caller = caller
    // It rejects when the producer ends.
    this.#keepTrying().catch(() => {})
  }

  /** Rejects with what the database has against it; the next call tries again. */
  joined(): Promise<HalfMember> {
    this.#joining ??= this.#join().catch((error: unknown) => {
      this.#joining = undefined
      throw error
    })
    return this.#joining
  }

  async #keepTrying(): Promise<HalfMember> {
    for (let failures = 0; ; failures += 1) {
      try {
        return await this.joined()
      } catch (error) {
        this.#caller.signal?.throwIfAborted()
        const text = `a producer cannot answer for its database, and keeps trying: ${textOf(error)}`
        if (failures === 0) this.#caller.warn?.('QUORATE_UNDECIDED', text)
      }
      await pause(this.#caller, storeLimits.againMs)
    }
  }

  async #join(): Promise<HalfMember> {
    const caller = this.#caller
    const producerGroup = producerGroupOf(await this.#store.databaseId(caller))
    caller.signal?.throwIfAborted()
    const member = this.#core.halfMember({ producerGroup }, ({ key }, answer) => {
      this.#inContext(() => this.#store.decide(halfKeyPrefix + key, caller)).then(
        answer,
        (error: unknown) => answer('unknown', textOf(error)),
      )
    })
    caller.signal?.addEventListener('abort', () => member.destroy(), { once: true })
    return member
  }
}
