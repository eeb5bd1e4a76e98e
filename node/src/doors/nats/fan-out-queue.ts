// Holds the writes to one client that wait for its user's share of the node's time. One message can match 100,000
// subscriptions of a connection, and writing it to all of them at once would delay heartbeats until an election starts.

import { invariant, required } from '../../observe/invariants.ts'
import type { Payer, TimeShares } from '../../scheduling/time-shares.ts'

/** Writes a message to the subscription `id`. It must not throw. */
type Write<Message> = (id: string, message: Message) => void

/** The waiting writes of one message. They share an entry, because an object for each would cause long GC pauses. */
interface Entry {
  readonly message: unknown
  readonly write: (id: string) => void
  /** The subscriptions to write to. Invariant: `written < ids.length` while the entry waits. */
  readonly ids: string[]
  written: number
  /** The size of each write. */
  readonly bytes: number
}

export class FanOutQueue {
  /** The size of the waiting writes. It counts towards the client's backlog, which bounds this queue. */
  bytes = 0
  readonly #shares: TimeShares
  readonly #payer: Payer
  /**
   * The waiting writes from `#next` on, oldest first. The places before it are cleared, because their messages no longer
   * count in `bytes`. Invariant: `#drain` is scheduled while there are any writes.
   */
  #writes: (Entry | undefined)[] = []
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
    this.#writeOrQueue(write, '', undefined, bytes)
  }

  /** Like `add`, for one of the many writes of a message. All calls for a message must pass the same `write` and `bytes`. */
  addDelivery<Message extends object>(
    write: Write<Message>,
    id: string,
    message: Message,
    bytes: number,
  ): void {
    const last = this.#writes.at(-1)
    if (last?.message === message && last.written < last.ids.length) {
      last.ids.push(id)
      this.bytes += bytes
    } else this.#writeOrQueue(write, id, message, bytes)
  }

  #writeOrQueue<Message>(write: Write<Message>, id: string, message: Message, bytes: number): void {
    if (this.isEmpty && !this.#shares.isSpent) {
      this.#shares.measure(() => write(id, message))
      return
    }
    this.bytes += bytes
    const entry: Entry = {
      message,
      write: (each) => write(each, message),
      ids: [id],
      written: 0,
      bytes,
    }
    if (this.#writes.push(entry) === 1) this.#shares.run(this.#payer, () => this.#drain())
  }

  /** Drops the waiting writes, because the connection has ended. */
  clear(): void {
    this.#writes = []
    this.#next = 0
    this.bytes = 0
  }

  #drain(): void {
    while (this.#next < this.#writes.length) {
      const entry = required(this.#writes[this.#next], 'the queue has no gaps')
      const id = required(entry.ids[entry.written++], 'a waiting entry has a write left')
      if (entry.written === entry.ids.length) this.#writes[this.#next++] = undefined
      this.bytes -= entry.bytes
      entry.write(id)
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
