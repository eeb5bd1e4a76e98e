// Lets a transaction that keeps meeting conflicts run alone among those of its pool. Pauses cannot help it:
// while others follow each other without a gap, one of them has always begun before it. Nothing depends on
// its being alone, so slow work holds up nobody for long.
import { type Caller, settlesWithin } from './caller.ts'
import { storeLimits } from './store-limits.ts'
import { Turns } from './turns.ts'

export class RightOfWay {
  readonly #door = new Turns(1)
  /** Without those that somebody has waited for in vain. */
  readonly #running = new Set<Promise<unknown>>()

  async pass<Result>(caller: Caller, alone: boolean, run: () => Promise<Result>): Promise<Result> {
    await this.#door.take(caller)
    let running: Promise<Result>
    try {
      if (alone) {
        await settlesWithin(caller, storeLimits.aloneMs, Promise.allSettled(this.#running))
        this.#running.clear()
      }
      running = run()
      this.#running.add(running)
      // After a signal the transaction itself says how it has ended.
      const ended = alone && Promise.allSettled([running])
      if (ended) await settlesWithin(caller, storeLimits.aloneMs, ended).catch(() => {})
    } finally {
      this.#door.give()
    }
    return running.finally(() => this.#running.delete(running))
  }
}
