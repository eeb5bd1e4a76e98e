// A replica's disk in tests. It tracks what is synced, what is being written, and which entries
// were ever synced, and it validates each request. Requests complete in order. A crash may keep the
// oldest unfinished ones, because a write can reach the disk without being reported. The log may
// start after a snapshot.
import { sameChain } from '../log.ts'
import type { Configuration, HardState, LogPoint, RaftEffect, RaftRestore } from '../types.ts'
import { TestDamage } from './damage.ts'
import { chainAfter, origin, type TestEntry } from './entry.ts'

export type PersistEffect = Extract<RaftEffect<TestEntry>, { type: 'persist' }>

export interface PendingWrite {
  readonly request: PersistEffect
  readonly dueMs: number
}

/**
 * An in-memory disk for one test replica. Writes stay pending until `finishOldest` completes them,
 * so that a test can lose or tear them in a crash. It throws on a write that would corrupt the log.
 */
export class TestDisk {
  hardState: HardState = { term: 0, votedFor: 0 }
  /** The log point before the first entry on disk. The snapshot covers everything up to this point. */
  start: LogPoint = origin
  /** The whole synced log after `start`. */
  entries: TestEntry[] = []
  /**
   * The index after which a restart loads entries into memory. Earlier entries are read only to
   * answer `read-entries` effects.
   */
  checkpoint = 0
  readonly pending: PendingWrite[] = []
  readonly damage: TestDamage = new TestDamage()
  private startConfiguration: Configuration = { voters: [] }
  /** `index/term` of every entry that was synced at some time. */
  private readonly everSynced = new Set<string>()
  /** Highest index of a snapshot that was synced at some time. */
  private everInstalled = 0

  /** Sets the shard's initial configuration. Call this before the replica first starts. */
  format(configuration: Configuration): void {
    this.startConfiguration = configuration
  }

  /** Queues a `persist` request as a pending write that is due to complete at `dueMs`. */
  write(request: PersistEffect, dueMs: number): void {
    this.pending.push({ request, dueMs })
  }

  /** Finishes the oldest write and returns its id. */
  finishOldest(): number {
    const { request } = this.pending.shift() as PendingWrite
    if (request.hardState !== undefined) this.syncHardState(request.hardState)
    if (request.truncateAfter !== undefined) this.truncate(request.truncateAfter)
    if (request.snapshot !== undefined) {
      const { configuration, index } = request.snapshot
      if (index <= this.checkpoint) throw new Error(`snapshot ${index} below the checkpoint`)
      this.start = request.snapshot
      this.startConfiguration = configuration
      this.entries = []
      this.checkpoint = index
      this.everInstalled = index
      this.damage.cut(0)
    }
    for (const entry of request.entries) this.syncEntry(entry)
    return request.id
  }

  /** Simulates a crash. The oldest `kept` pending writes reach the disk, and the rest are lost. */
  crash(kept: number): void {
    for (let count = 0; count < kept && this.pending.length > 0; count++) this.finishOldest()
    this.pending.length = 0
  }

  /**
   * Simulates a crash in the middle of the oldest pending write. Its entries become unreadable
   * except for their index and term, and all later writes are lost.
   */
  tear(): void {
    const request = this.pending[0]?.request
    if (request !== undefined && request.snapshot === undefined) {
      const before = new Set(this.everSynced)
      this.finishOldest()
      this.everSynced.clear()
      for (const each of before) this.everSynced.add(each)
      for (const { index } of request.entries) this.damage.add(index, 'begun')
    }
    this.pending.length = 0
  }

  /** Drops the entries after `index` and marks the tail as unknown. */
  loseAfter(index: number): void {
    this.entries.length = Math.min(
      this.entries.length,
      Math.max(index, this.checkpoint) - this.start.index,
    )
    this.damage.cut(index)
    this.damage.tailKnown = false
  }

  /** Marks the entry at `index` as readable and synced again. */
  repaired(index: number): void {
    const { term } = this.entryAt(index) as TestEntry
    this.damage.repaired(index)
    this.everSynced.add(`${index}/${term}`)
  }

  /** Returns true if the disk has a readable copy of the entry. */
  hasGood(entry: TestEntry): boolean {
    const own = this.entryAt(entry.index)
    return own !== undefined && sameChain(own.chain, entry.chain) && !this.damage.has(entry.index)
  }

  /** Returns true if the entry was ever synced to this disk, either in the log or as part of a snapshot. */
  hasSynced(index: number, term: number): boolean {
    return index <= this.everInstalled || this.everSynced.has(`${index}/${term}`)
  }

  /** Returns the synced entry at `index`, even if it is marked unreadable, or undefined if there is none. */
  entryAt(index: number): TestEntry | undefined {
    return this.entries[index - this.start.index - 1]
  }

  /** Returns the log point at `index`, or undefined if `index` is before `start` or past the end. */
  pointAt(index: number): LogPoint | undefined {
    if (index === this.start.index) return this.start
    const entry = this.entryAt(index)
    return entry && { index: entry.index, term: entry.term, chain: entry.chain }
  }

  /** Returns the configuration in force at `index`, which must not be below the log start. */
  configurationAt(index: number): Configuration {
    let { startConfiguration: configuration } = this
    for (const entry of this.entries) {
      if (entry.index <= index) configuration = entry.configuration ?? configuration
    }
    return configuration
  }

  /** Replaces the entries up to `index` with a snapshot. Throws if `index` is beyond `checkpoint`. */
  compact(index: number): void {
    const point = this.pointAt(index)
    if (point === undefined || index > this.checkpoint) throw new Error(`no checkpoint at ${index}`)
    this.startConfiguration = this.configurationAt(index)
    this.entries.splice(0, index - this.start.index)
    this.start = point
  }

  /** Fills the disk with a term, a vote and entries before the replica first starts. */
  preload(hardState: HardState, entries: readonly TestEntry[]): void {
    this.hardState = hardState
    for (const entry of entries) this.syncEntry(entry)
  }

  /** Returns the state that a starting replica finds on this disk, for `createRaft`. */
  restore(): RaftRestore<TestEntry> {
    const base = this.pointAt(this.checkpoint) as LogPoint
    const entries = this.entries.slice(this.checkpoint - this.start.index)
    const found = { hardState: this.hardState, base, entries, commit: this.checkpoint }
    return this.damage.isNone ? found : { ...found, ...this.damage.seen(entries) }
  }

  private syncHardState(next: HardState): void {
    const { term, votedFor } = this.hardState
    if (next.term < term) throw new Error(`term on disk falls from ${term} to ${next.term}`)
    if (next.term === term && votedFor !== 0 && next.votedFor !== votedFor) {
      throw new Error(`vote of term ${term} on disk changes from ${votedFor} to ${next.votedFor}`)
    }
    this.hardState = next
  }

  private truncate(index: number): void {
    if (index < this.checkpoint) throw new Error(`truncation below the checkpoint at ${index}`)
    this.entries.length = Math.min(this.entries.length, index - this.start.index)
    this.damage.cut(index)
  }

  private syncEntry(entry: TestEntry): void {
    const previous = this.entries.at(-1) ?? this.start
    const chain = chainAfter(previous.chain, entry.index, entry.term, entry.value)
    if (entry.index !== previous.index + 1 || !sameChain(chain, entry.chain)) {
      throw new Error(`entry ${entry.index} does not follow ${previous.index} on disk`)
    }
    if (entry.term > this.hardState.term) {
      throw new Error(`entry of term ${entry.term} on disk before its term`)
    }
    this.entries.push(entry)
    this.everSynced.add(`${entry.index}/${entry.term}`)
  }
}
