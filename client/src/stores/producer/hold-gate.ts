// While the broker is slow, makes a producer's transactions wait before they take a database connection. A
// transaction keeps its connection and locks until the broker confirms that it holds the records. Without
// this gate, a broker outage would therefore block the database too.
import type { Host, TimerHandle } from '@quorate/actors'
import type { StoreCaller } from '../caller.ts'
import { noTurn } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'
import { Turns } from '../turns.ts'

export class HoldGate {
  readonly #host: Host
  /**
   * How many transactions may pass the gate at once. It equals the store's limit on concurrent transactions,
   * so that they need not wait a second time in the store.
   */
  readonly #size: number
  readonly #turns: Turns
  #lateHolds = 0
  /**
   * A timer that starts when a slow request to hold records has failed. Until it fires, only one transaction
   * at a time passes the gate, to test whether the broker is back.
   */
  #doubt: TimerHandle | undefined
  #isClosed = false

  constructor(host: Host, size: number) {
    this.#host = host
    this.#size = size
    this.#turns = new Turns(size)
  }

  async through<Result>(
    caller: StoreCaller,
    waitMs: number,
    run: () => Promise<Result>,
  ): Promise<Result> {
    if (await this.#turns.take(caller, waitMs)) return run().finally(() => this.#turns.give())
    const isOpen = this.#lateHolds === 0 && this.#doubt === undefined
    throw noTurn(waitMs, isOpen ? undefined : 'the cluster has not answered earlier transactions')
  }

  async watch(hold: Promise<void>): Promise<void> {
    let isLate = false
    const timer = this.#host.setTimer(() => {
      isLate = true
      this.#lateHolds += 1
      this.#adjust()
    }, storeLimits.lateHoldMs)
    try {
      await hold
      this.#setDoubt(false)
    } catch (error) {
      if (isLate) this.#setDoubt(true)
      throw error
    } finally {
      this.#host.clearTimer(timer)
      if (isLate) this.#lateHolds -= 1
      this.#adjust()
    }
  }

  close(): void {
    this.#isClosed = true
    this.#setDoubt(false)
  }

  #setDoubt(doubts: boolean): void {
    if (this.#doubt !== undefined) this.#host.clearTimer(this.#doubt)
    this.#doubt = undefined
    if (!doubts || this.#isClosed) return
    this.#doubt = this.#host.setTimer(() => {
      this.#doubt = undefined
      this.#adjust()
    }, storeLimits.doubtMs)
  }

  #adjust(): void {
    const open = this.#doubt === undefined ? this.#size : 1
    this.#turns.resize(this.#lateHolds > 0 ? 0 : open)
  }
}
