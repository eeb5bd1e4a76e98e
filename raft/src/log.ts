// The in-memory end of a replica's log: entries above a base point. Everything at or below the base
// is committed, synced and readable by the host only. Decides agreement between two logs; knows
// nothing of roles, messages or time.
//
//        host only      |            in memory             |
//   1 .............. base | base+1 ............... lastIndex |
//                         commit and stable lie in [base, lastIndex], in either order
import { Configurations } from './configurations.ts'
import type {
  Chain,
  Configuration,
  LogPoint,
  RaftEntry,
  RaftRestore,
  SnapshotPoint,
} from './types.ts'

/** The result of comparing a point (index, term and chain hash) of another replica's log with this log. */
export type Agreement =
  /** Same index, term and chain: the two logs are equal up to here. */
  | 'same'
  /** The entry is committed and has been dropped from memory, so it can no longer be compared. */
  | 'released'
  /** The index is beyond the end of this log. */
  | 'missing'
  /** This log has a different term at that index, which is an ordinary Raft conflict. */
  | 'other-term'
  /** The index and term match, but the chain hashes differ. This must never happen. */
  | 'forked'

export function sameChain(one: Chain, other: Chain): boolean {
  return one.high === other.high && one.low === other.low
}

export function samePoint(one: LogPoint, other: LogPoint): boolean {
  return one.index === other.index && one.term === other.term && sameChain(one.chain, other.chain)
}

/**
 * Returns true for an unreadable entry whose chain hash is lost. Such an entry can be compared only
 * by index and term.
 */
function isChainUnknown({ missing, chain }: Pick<RaftEntry, 'missing' | 'chain'>): boolean {
  return missing === true && chain.high === 0 && chain.low === 0
}

export function pointOf(place: LogPoint): LogPoint {
  return { index: place.index, term: place.term, chain: place.chain }
}

export class Log<Entry extends RaftEntry> {
  /**
   * The point before the first entry in memory. Invariant: base ≤ commit, and base ≤ stable except
   * while a snapshot is on its way to the disk.
   */
  base: LogPoint
  /**
   * The entries in memory. Invariant: `entries[i].index` is `base.index + 1 + i`, and terms never
   * decrease.
   */
  readonly entries: Entry[]
  /** The highest index that is known to be committed. It never decreases. */
  commit: number
  /**
   * The highest index that is synced to this replica's disk. It decreases only when entries are
   * discarded.
   */
  stable: number
  /** The configurations at the base and in the entries in memory. */
  readonly configurations: Configurations

  constructor(restore: RaftRestore<Entry>, configuration: Configuration) {
    this.base = pointOf(restore.base)
    this.entries = restore.entries.slice()
    this.commit = restore.commit
    this.stable = this.lastIndex
    this.assertConsecutive(this.entries, this.base.index, this.base.term)
    this.configurations = new Configurations(this.base.index, configuration)
    for (const entry of this.entries) this.adoptConfiguration(entry)
    if (this.commit < this.base.index || this.commit > this.lastIndex) {
      throw new Error(
        `restored commit ${this.commit} is outside ${this.base.index}..${this.lastIndex}`,
      )
    }
    if (restore.hardState.term < this.lastTerm) {
      throw new Error(
        `restored term ${restore.hardState.term} is below entry term ${this.lastTerm}`,
      )
    }
  }

  get firstIndex(): number {
    return this.base.index + 1
  }

  get lastIndex(): number {
    return this.base.index + this.entries.length
  }

  get lastTerm(): number {
    const last = this.entries[this.entries.length - 1]
    return last === undefined ? this.base.term : last.term
  }

  entryAt(index: number): Entry | undefined {
    return this.entries[index - this.base.index - 1]
  }

  /** Returns the term of the entry at `index`, or -1 if it is neither in memory nor the base. */
  termAt(index: number): number {
    if (index === this.base.index) return this.base.term
    const entry = this.entryAt(index)
    return entry === undefined ? -1 : entry.term
  }

  pointAt(index: number): LogPoint | undefined {
    if (index === this.base.index) return this.base
    const entry = this.entryAt(index)
    return entry === undefined ? undefined : pointOf(entry)
  }

  compare(point: LogPoint): Agreement {
    if (point.index < this.base.index) return 'released'
    const own: (LogPoint & Pick<RaftEntry, 'missing'>) | undefined =
      point.index === this.base.index ? this.base : this.entryAt(point.index)
    if (own === undefined) return 'missing'
    if (own.term !== point.term) return 'other-term'
    return isChainUnknown(own) || sameChain(own.chain, point.chain) ? 'same' : 'forked'
  }

  /** Returns the first unreadable entry after `index`, if there is one. */
  firstMissingAfter(index: number): Entry | undefined {
    return this.entries.find((entry) => entry.missing && entry.index > index)
  }

  /**
   * Replaces an unreadable entry with a repaired copy. The copy must have the same term, and the
   * same chain hash if that is known; otherwise it is ignored.
   */
  fill(entry: Entry): void {
    const own = this.entryAt(entry.index)
    if (!own?.missing || this.compare(entry) !== 'same') return
    this.entries[entry.index - this.base.index - 1] = entry
    if (entry.configuration !== undefined) this.configurations.filled(entry, entry.configuration)
  }

  /** Returns true if a log with this end is at least as up to date as this one (paper 5.4.1). */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    const ownTerm = this.lastTerm
    return lastTerm > ownTerm || (lastTerm === ownTerm && lastIndex >= this.lastIndex)
  }

  /**
   * Returns the highest index from `floor` to `index` whose term is at most `term`, or `floor` if
   * there is none. No later entry up to `index` can match a log that has `term` at `index`.
   */
  lastAtMost(index: number, term: number, floor: number): number {
    let candidate = Math.min(index, this.lastIndex)
    while (candidate > floor && this.termAt(candidate) > term) candidate--
    return Math.max(candidate, floor)
  }

  append(entries: readonly Entry[]): void {
    this.assertConsecutive(entries, this.lastIndex, this.lastTerm)
    for (const entry of entries) {
      this.entries.push(entry)
      this.adoptConfiguration(entry)
    }
  }

  truncateAfter(index: number): void {
    if (index < this.commit) {
      throw new Error(`truncation after ${index} would drop committed index ${this.commit}`)
    }
    this.entries.length = index - this.base.index
    this.stable = Math.min(this.stable, index)
    this.configurations.truncatedAfter(index)
  }

  /**
   * Returns the entries from `index` on that fit into `bytesMax`, but always the first one. `index`
   * must be above the base.
   */
  from(index: number, bytesMax: number): Entry[] {
    const start = index - this.base.index - 1
    let end = start
    let sizeBytes = 0
    while (end < this.entries.length) {
      sizeBytes += (this.entries[end] as Entry).sizeBytes
      if (end > start && sizeBytes > bytesMax) break
      end++
    }
    return this.entries.slice(start, end)
  }

  /**
   * Empties the log and restarts it at a snapshot whose index is above `commit`. Until the snapshot
   * is on disk, only entries that were already committed count as stable.
   */
  reset(snapshot: SnapshotPoint): void {
    this.stable = Math.min(this.stable, this.commit)
    this.base = pointOf(snapshot)
    this.entries.length = 0
    this.commit = snapshot.index
    this.configurations.reset(snapshot.index, snapshot.configuration)
  }

  /** Drops the entries up to `index` from memory, but only those that are committed and synced. */
  release(index: number): void {
    let through = Math.min(index, this.commit, this.stable)
    // Logs are compared at the base, so the base must have a known chain.
    while (through > this.base.index && isChainUnknown(this.entryAt(through) as Entry)) through--
    const count = through - this.base.index
    if (count <= 0) return
    this.base = pointOf(this.entries[count - 1] as Entry)
    this.entries.splice(0, count)
    this.configurations.released(through)
  }

  private adoptConfiguration(entry: Entry): void {
    const { configuration } = entry
    if (configuration !== undefined) this.configurations.appended(entry, configuration)
  }

  private assertConsecutive(entries: readonly Entry[], index: number, term: number): void {
    let expected = index
    let atLeast = term
    for (const entry of entries) {
      expected++
      if (entry.index !== expected || entry.term < atLeast) {
        throw new Error(
          `entry ${entry.index} of term ${entry.term} cannot follow ${expected - 1} of term ${atLeast}`,
        )
      }
      atLeast = entry.term
    }
  }
}
