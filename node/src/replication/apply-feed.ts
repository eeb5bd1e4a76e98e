// Feeds the committed entries of one log to its state machine, in order and each exactly once. Entries that are in
// memory are applied synchronously, and entries that must be read from disk asynchronously. raft-host.ts tells the
// feed what is committed.
import { QuorateError } from '@quorate/protocol'
import type { NodeProbe } from '../observe/probes.ts'
import type { LogEntry } from '../storage/log/log-entry.ts'
import type { ShardLog } from '../storage/storage.ts'

const applyBytesMax = 4 * 1024 * 1024

export interface FeedOwner {
  readonly probe: NodeProbe
  /** Applies consecutive entries that start at `applied + 1`. Returns false to stop the feed. */
  apply(entries: readonly LogEntry[]): boolean
  completeLater(completion: AppliedRead): void
  /** Called when committed entries cannot be read although no damage is known there. */
  failed(reason: string): void
}

/** The result of reading committed entries from disk. */
export interface AppliedRead {
  readonly kind: 'apply'
  readonly epoch: number
  readonly error: Error | undefined
  readonly entries: readonly LogEntry[]
}

export class ApplyFeed {
  readonly #key: string
  readonly #log: ShardLog
  readonly #owner: FeedOwner
  /** Invariant: #applied ≤ #commit ≤ log.lastIndex. */
  #applied: number
  #commit: number
  #reading = false
  /** The index of the last entry that the current disk read has requested. */
  #readThrough = 0
  /** Incremented when the log is reset, so that the result of a read from the old log is ignored. */
  #epoch = 0
  #stopped = false
  /** While this is true, no entry is applied, not even one whose read has begun. Call `run` after clearing it. */
  isPaused = false

  constructor(key: string, log: ShardLog, owner: FeedOwner, applied: number, commit: number) {
    this.#key = key
    this.#log = log
    this.#owner = owner
    this.#applied = applied
    this.#commit = commit
  }

  get applied(): number {
    return this.#applied
  }
  get commit(): number {
    return this.#commit
  }

  /** Raises the commit index. The next call of `run` applies the entries. */
  committed(index: number): void {
    this.#commit = index
  }

  /**
   * Makes the feed continue with the entry after `index`, because a snapshot has replaced the log and the state
   * machine.
   */
  reset(index: number): void {
    this.#applied = index
    this.#commit = Math.max(this.#commit, index)
    this.#epoch += 1
    this.#reading = false
  }

  /** Applies the entries that were read from disk, and then any further committed entries. */
  read({ epoch, error, entries }: AppliedRead): void {
    if (epoch !== this.#epoch) {
      this.#owner.probe.reached('replica.apply-read-outdated')
      return
    }
    this.#reading = false
    if (this.isPaused) return
    if (error === undefined) this.#apply(entries)
    // The read failed because no file descriptor was free. The next maintenance tick retries it.
    else if (error instanceof QuorateError && error.code === 'QUORATE_OVERLOADED') return
    // If the read found damage, the log now has a hole: the entries before it are read again, and the rest
    // after the repair. Any other error stops the feed.
    else if (this.#readable >= this.#readThrough) {
      this.#stopped = true
      this.#owner.failed(error.message)
    }
    this.run()
  }

  /** The last index that can be applied: it is committed, and no unreadable entry precedes it. */
  get #readable(): number {
    return Math.min(this.#commit, this.#log.cleanThrough)
  }

  /** Applies the committed entries that are in memory, and starts a read if the next ones are on disk. */
  run(): void {
    if (this.isPaused) return
    while (!this.#reading && !this.#stopped && this.#applied < this.#readable) {
      this.#reading = true
      const epoch = this.#epoch
      const readThrough = this.#readable
      this.#readThrough = readThrough
      let inline = true
      let ready: readonly LogEntry[] | undefined
      this.#log.read(
        { index: this.#applied + 1 },
        { index: readThrough, bytes: applyBytesMax },
        (error, _previous, entries) => {
          const isNow = inline && !this.#owner.probe.provoke('replica.apply-later')
          if (isNow && error === undefined) ready = entries
          else this.#owner.completeLater({ kind: 'apply', epoch, error, entries })
        },
      )
      inline = false
      if (ready === undefined) return
      this.#reading = false
      this.#apply(ready)
    }
  }

  #apply(entries: readonly LogEntry[]): void {
    const first = entries[0]
    const last = entries.at(-1)
    if (first === undefined || last === undefined) {
      this.#stopped = true
      this.#owner.failed(`${this.#key}: committed entries cannot be read`)
      return
    }
    if (first.index !== this.#applied + 1 || last.index > this.#commit) {
      const read = `${first.index}..${last.index}`
      const state = `applied ${this.#applied}, commit ${this.#commit}`
      throw new Error(`${this.#key}: read the unexpected entries ${read} (${state})`)
    }
    this.#applied = last.index
    this.#stopped = !this.#owner.apply(entries)
  }
}
