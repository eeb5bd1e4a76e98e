// Feeds the committed entries of one log to its state machine, in order and each exactly once. Entries that are in
// memory are applied synchronously, and entries that must be read from disk asynchronously. raft-host.ts tells the
// feed what is committed. A backlog is applied in steps of bounded work, so that it does not block the event loop.
import { QuorateError } from '@quorate/protocol'
import type { NodeProbe } from '../observe/probes.ts'
import type { LogEntry } from '../storage/log/log-entry.ts'
import type { ShardLog } from '../storage/storage.ts'

const applyBytesMax = 4 * 1024 * 1024
/** A backlog of more steps than this counts as a replay. */
const backlogStepsMax = 16

export interface FeedOwner {
  readonly probe: NodeProbe
  /**
   * Applies one step's worth of consecutive entries, which start at `applied + 1`, and returns their number. Returning 0
   * stops the feed.
   */
  apply(entries: readonly LogEntry[]): number
  /** Called with the entries of a step, once `applied` includes them. Returns false to stop the feed. */
  applied(entries: readonly LogEntry[]): boolean
  completeLater(completion: FeedCompletion): void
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

export type FeedCompletion =
  | AppliedRead
  /** The next step of a backlog. The owner may delay it, so that other work runs first. */
  | { readonly kind: 'apply-more'; readonly epoch: number }

export class ApplyFeed {
  readonly #key: string
  readonly #log: ShardLog
  readonly #owner: FeedOwner
  /** Invariant: #applied ≤ #commit ≤ log.lastIndex. */
  #applied: number
  #commit: number
  /** True while the feed waits for a completion, which is a disk read or the next step of a backlog. */
  #isWaiting = false
  /** The maximum number of entries to read for a step. It follows what the owner applies, so that few are read twice. */
  #entriesMax = Number.POSITIVE_INFINITY
  /** The number of entries in the last step, from which the number of remaining steps is estimated. */
  #stepEntries = 1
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

  /** True while the feed works through a long backlog. That ends without the help of any other replica. */
  get isReplaying(): boolean {
    return this.#isWaiting && this.#readable - this.#applied > backlogStepsMax * this.#stepEntries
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
    this.#isWaiting = false
  }

  /** Applies the next step: the entries that were read from disk, or the next part of a backlog. */
  complete(completion: FeedCompletion): void {
    if (completion.epoch !== this.#epoch) {
      this.#owner.probe.reached('replica.apply-read-outdated')
      return
    }
    this.#isWaiting = false
    if (this.isPaused) return
    if (completion.kind === 'apply-more') this.run()
    else if (completion.error === undefined) this.#apply(completion.entries)
    else this.#readFailed(completion.error)
  }

  #readFailed(error: Error): void {
    // The read failed because no file descriptor was free. The next maintenance tick retries it.
    if (error instanceof QuorateError && error.code === 'QUORATE_OVERLOADED') return
    // If the read found damage, the log now has a hole: the entries before it are read again, and the rest
    // after the repair. Any other error stops the feed.
    if (this.#readable >= this.#readThrough) {
      this.#stopped = true
      this.#owner.failed(error.message)
    }
    this.run()
  }

  /** The last index that can be applied: it is committed, and no unreadable entry precedes it. */
  get #readable(): number {
    return Math.min(this.#commit, this.#log.cleanThrough)
  }

  /** Applies one step of the committed entries if they are in memory, and otherwise starts to read them from disk. */
  run(): void {
    if (this.isPaused || this.#isWaiting || this.#stopped || this.#applied >= this.#readable) return
    this.#isWaiting = true
    const epoch = this.#epoch
    const readThrough = Math.min(this.#readable, this.#applied + this.#entriesMax)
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
    this.#isWaiting = false
    this.#apply(ready)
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
    const count = this.#owner.apply(entries)
    const isCut = count < entries.length
    this.#applied += count
    this.#stepEntries = count
    this.#entriesMax = isCut ? count : Math.max(this.#entriesMax, 2 * count)
    this.#stopped = count === 0 || !this.#owner.applied(isCut ? entries.slice(0, count) : entries)
    if (this.#stopped || this.#applied >= this.#readable) return
    this.#isWaiting = true
    this.#owner.completeLater({ kind: 'apply-more', epoch: this.#epoch })
  }
}
