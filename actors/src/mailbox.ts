// A bounded FIFO queue of messages, stored in a ring buffer. Messages that an actor sends to itself
// wait in a separate list, and join the ring when the actor is next scheduled. ref.ts adds
// messages, and cell.ts takes them.

const smallestRing = 16
/** A simulation may make a mailbox refuse messages once this many are waiting. */
const busyMessages = 8
/** An emptied ring larger than this is released, so that one burst does not pin memory. */
const largestKeptRing = 1_024

export class Mailbox {
  readonly capacity: number
  /** The ring buffer. Invariant: its length is a power of two, so that `mask` can wrap an index around. */
  private ring: unknown[] = new Array(smallestRing)
  private mask = smallestRing - 1
  private head = 0
  /** The messages that the actor has sent to itself. Only the first `laterCount` slots are in use. */
  private later: unknown[] = []
  private laterCount = 0
  /** The number of messages in the ring, not counting those in `later`. */
  size = 0

  constructor(capacity: number) {
    this.capacity = capacity
  }

  get waiting(): number {
    return this.size + this.laterCount
  }

  /** True if enough messages are waiting that a simulation may pretend that the mailbox is full. */
  get busy(): boolean {
    return this.waiting >= busyMessages
  }

  /** True if `capacity` messages are waiting. `push` does not check this; its caller must. */
  get full(): boolean {
    return this.waiting >= this.capacity
  }

  push(message: unknown): void {
    if (this.size > this.mask) this.grow()
    this.ring[(this.head + this.size) & this.mask] = message
    this.size += 1
  }

  /** Queues the message after everything that arrives before the next `bringIn`. */
  pushLater(message: unknown): void {
    this.later[this.laterCount] = message
    this.laterCount += 1
  }

  bringIn(): void {
    for (let i = 0; i < this.laterCount; i += 1) {
      this.push(this.later[i])
      this.later[i] = undefined
    }
    if (this.laterCount > smallestRing) this.later = []
    this.laterCount = 0
  }

  /** Removes and returns the oldest message. `size` must not be 0. */
  shift(): unknown {
    const message = this.ring[this.head]
    this.ring[this.head] = undefined
    this.head = (this.head + 1) & this.mask
    this.size -= 1
    if (this.size === 0 && this.mask >= largestKeptRing) this.reset()
    return message
  }

  clear(): void {
    this.later = []
    this.laterCount = 0
    this.reset()
  }

  private reset(): void {
    this.ring = new Array(smallestRing)
    this.mask = smallestRing - 1
    this.head = 0
    this.size = 0
  }

  private grow(): void {
    const larger: unknown[] = new Array(this.ring.length * 2)
    for (let i = 0; i < this.size; i += 1) larger[i] = this.ring[(this.head + i) & this.mask]
    this.ring = larger
    this.mask = larger.length - 1
    this.head = 0
  }
}
