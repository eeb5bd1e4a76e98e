// Holds the writes to one client that wait for its user's share of the node's time. One message can match 100,000
// subscriptions of a connection, and writing it to all of them at once would delay heartbeats until an election starts.

import type { Payer, TimeShares } from '../../access/time-shares.ts'
import { invariant, required } from '../../observe/invariants.ts'

export class FanOutQueue {
  /** The size of the waiting writes. It counts towards the client's backlog, which bounds this queue. */
  bytes = 0
  readonly #shares: TimeShares
  readonly #payer: Payer
  /** The waiting writes from `#next` on, oldest first. Invariant: `#drain` is scheduled while there are any. */
  #writes: { readonly write: () => void; readonly bytes: number }[] = []
  #next = 0

  constructor(shares: TimeShares, payer: Payer) {
    this.#shares = shares
    this.#payer = payer
  }

  get isEmpty(): boolean {
    return this.#writes.length === 0
  }

  /** Calls `write` now if the turn has time left, and otherwise after the earlier writes. It must not throw. */
  add(write: () => void, bytes: number): void {
    if (this.isEmpty && !this.#shares.isSpent) {
      this.#shares.measure(write)
      return
    }
    this.bytes += bytes
    if (this.#writes.push({ write, bytes }) === 1)
      this.#shares.run(this.#payer, () => this.#drain())
  }

  /** Drops the waiting writes, because the connection has ended. */
  clear(): void {
    this.#writes = []
    this.#next = 0
    this.bytes = 0
  }

  #drain(): void {
    while (this.#next < this.#writes.length) {
      const { write, bytes } = required(this.#writes[this.#next++], 'the queue has no gaps')
      this.bytes -= bytes
      write()
      if (this.#shares.isSpent) break
    }
    if (2 * this.#next >= this.#writes.length) {
      this.#writes = this.#writes.slice(this.#next)
      this.#next = 0
    }
    if (this.isEmpty) invariant(this.bytes === 0, 'an empty queue counts no bytes')
    else this.#shares.run(this.#payer, () => this.#drain())
  }
}
