// Runs a node's periodic work twice a second. Among other things, it transfers leaderships to other nodes while the
// disk is stalled, and sends the node's time to its peers. It is a separate actor, so that a failure here affects
// nothing else.

import type { Actor, ActorContext } from '@quorate/actors'
import { limits } from '../limits/limits.ts'
import type { LogFields } from '../observe/log.ts'

export interface Watched {
  /** Returns the monotonic time at which the outstanding WAL write began, if there is one. */
  walOutstandingSinceMs(): number | undefined
  /** Returns the extra time that overload allows. A write also looks slow if its completion waits in a mailbox. */
  graceMs(): number
  /** Transfers this node's leaderships to other nodes. Called at each tick while the disk is stalled. */
  handOver(): void
  tellTime(): void
  /** Increments the data directory's counter. Peers use this counter to detect a restored backup (node-age.ts). */
  growOlder(): void
  /** Runs the node's other periodic work, such as raising the feature level and checking for resource pressure. */
  tick(): void
  event(name: string, fields: LogFields): void
}

const tickMs = 500
/** The disk counts as stalled when a write has been outstanding for longer than this. */
const stallMs = 2000
const ticksPerTime = limits.maintainIntervalMs / tickMs
const ticksPerAge = limits.folderAgeMs / tickMs

export class NodeWatch implements Actor<'tick'> {
  readonly #watched: Watched
  #stalled = false
  #ticks = 0

  constructor(watched: Watched) {
    this.#watched = watched
  }

  started(context: ActorContext<'tick'>): void {
    context.setTimer('tick', tickMs, 'tick')
  }

  receive(_message: 'tick', context: ActorContext<'tick'>): void {
    context.setTimer('tick', tickMs, 'tick')
    this.#ticks += 1
    if (this.#ticks % ticksPerTime === 0) this.#watched.tellTime()
    if (this.#ticks % ticksPerAge === 0) this.#watched.growOlder()
    this.#watched.tick()
    const sinceMs = this.#watched.walOutstandingSinceMs()
    const outstandingMs = sinceMs === undefined ? 0 : context.clock.monotonicMs() - sinceMs
    const stalled = outstandingMs > stallMs + this.#watched.graceMs()
    if (stalled !== this.#stalled) {
      this.#stalled = stalled
      this.#watched.event(stalled ? 'disk.stalled' : 'disk.syncing-again', { outstandingMs })
    }
    if (stalled) this.#watched.handOver()
  }
}
