// Models damage to a test disk: unreadable entries, with or without proof that they were once
// complete, and an unknown tail. The disk keeps the true entries for the checker, and this file
// decides what a starting replica sees of them.
import type { RaftRestore } from '../types.ts'
import { missingEntry, type TestEntry } from './entry.ts'

export type WriteEvidence = 'synced' | 'begun'

export class TestDamage {
  tailKnown = true
  private readonly unreadable = new Map<number, WriteEvidence>()

  get isNone(): boolean {
    return this.tailKnown && this.unreadable.size === 0
  }

  get cleanThrough(): number {
    return this.unreadable.size === 0 ? Infinity : Math.min(...this.unreadable.keys()) - 1
  }

  /** The first index of each unreadable range whose write is not known to have completed. */
  get undecided(): number[] {
    const isBegun = (index: number) => this.unreadable.get(index) === 'begun'
    return [...this.unreadable.keys()].filter((index) => isBegun(index) && !isBegun(index - 1))
  }

  indexes(): number[] {
    return [...this.unreadable.keys()]
  }

  has(index: number): boolean {
    return this.unreadable.has(index)
  }

  add(index: number, evidence: WriteEvidence): void {
    if (!this.unreadable.has(index)) this.unreadable.set(index, evidence)
  }

  repaired(index: number): void {
    this.unreadable.delete(index)
  }

  /** Forgets the damage after `index`, because the log was truncated there. */
  cut(index: number): void {
    for (const each of this.unreadable.keys()) if (each > index) this.unreadable.delete(each)
  }

  /** Returns the log as a starting replica sees it, with placeholders for the unreadable entries. */
  seen(entries: readonly TestEntry[]): Partial<RaftRestore<TestEntry>> {
    const { tailKnown, cleanThrough, undecided } = this
    return {
      entries: entries.map((entry) => {
        const evidence = this.unreadable.get(entry.index)
        if (evidence === undefined) return entry
        return missingEntry(entry, this.unreadable.get(entry.index + 1) !== evidence)
      }),
      condition: tailKnown ? 'clean' : 'unknown-tail',
      cleanThrough,
      undecided,
    }
  }
}
