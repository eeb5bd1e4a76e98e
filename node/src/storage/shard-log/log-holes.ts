// Tracks the holes of one log, which are its ranges of unreadable entries. Holes in segments and at
// the log start are stored as they are found, and those in the WAL are derived from the tail's
// missing entries. All are returned as one sorted list, which is rebuilt after a change.
// shard-log.ts owns it, and reads, segment moves and the replication host query it.

import type { LogPoint } from '@quorate/raft'
import { invariant } from '../../observe/invariants.ts'
import { folderOf } from '../disk/disk.ts'
import { checkpointPath } from '../folder/layout.ts'
import type { LogHole } from '../log/damage.ts'
import type { LogEntry } from '../log/log-entry.ts'
import {
  isChainKnown,
  isMissing,
  type Loss,
  type MissingEntry,
  missingEntry,
  splitMissing,
} from '../log/missing-entry.ts'
import { walPath } from '../log-files/wal-file.ts'
import type { ShardLogState } from './shard-log.ts'

const none: readonly LogHole[] = []

export class LogHoles {
  readonly #log: ShardLogState
  #segments: LogHole[]
  #checkpoint: LogHole | undefined
  #all: readonly LogHole[] | undefined

  constructor(log: ShardLogState, segments: readonly LogHole[]) {
    this.#log = log
    this.#segments = [...segments]
  }

  all(): readonly LogHole[] {
    this.#all ??= this.#collect()
    return this.#all
  }

  /**
   * Invalidates the cached list of holes. Call it when entries become unreadable, and when
   * unreadable ones are repaired or truncated.
   */
  changed(): void {
    this.#all = undefined
  }

  clear(): void {
    this.#segments = []
    this.#checkpoint = undefined
    this.changed()
  }

  /** Forgets the holes at or below a new log start, including a lost checkpoint at the old one. */
  dropBelow(index: number): void {
    this.#checkpoint = undefined
    this.#segments = this.#segments.filter(({ firstIndex }) => firstIndex > index)
    this.changed()
  }

  at(index: number): LogHole | undefined {
    return this.all().find(
      ({ firstIndex, lastIndex, where }) =>
        where !== 'checkpoint' && firstIndex <= index && index <= lastIndex,
    )
  }

  /** Returns the first range of unreadable entries that begins after `index`, if there is one. */
  after(index: number): LogHole | undefined {
    return this.all().find(({ firstIndex, where }) => where !== 'checkpoint' && firstIndex > index)
  }

  /** Returns the current hole with the same range and location, if there still is one. */
  find(hole: LogHole): LogHole | undefined {
    return this.all().find(
      ({ firstIndex, lastIndex, where }) =>
        firstIndex === hole.firstIndex && lastIndex === hole.lastIndex && where === hole.where,
    )
  }

  /** Adds a hole in a segment. Returns false if its first entry is already in a hole. */
  addInSegment(hole: LogHole): boolean {
    if (this.at(hole.firstIndex) !== undefined) return false
    this.#segments = [...this.#segments, hole].sort(
      (one, other) => one.firstIndex - other.firstIndex,
    )
    this.changed()
    return true
  }

  /** Merges holes of one segment into one, which also covers the entries between them. */
  joinInSegment(holes: readonly LogHole[]): LogHole {
    const [first, final] = [holes[0], holes.at(-1)]
    invariant(first !== undefined && final !== undefined, 'there is a hole to merge')
    const { lastIndex, term, last, to } = final
    const joined = { ...first, lastIndex, term, last, to }
    this.#segments = [...this.#segments.filter((each) => !holes.includes(each)), joined].sort(
      (one, other) => one.firstIndex - other.firstIndex,
    )
    this.changed()
    return joined
  }

  /** Updates the byte positions of holes after their segment has been rewritten. */
  moveInSegment(moved: readonly LogHole[]): void {
    const at = new Map(moved.map((hole) => [hole.firstIndex, hole]))
    this.#segments = this.#segments.map((each) => at.get(each.firstIndex) ?? each)
    this.changed()
  }

  removeInSegment({ firstIndex }: LogHole): void {
    this.#segments = this.#segments.filter((each) => each.firstIndex !== firstIndex)
    this.changed()
  }

  /** Records that the checkpoint at the log start is lost, and returns that hole. */
  checkpointLost(): LogHole {
    const { start, folder } = this.#log
    const hole: LogHole = {
      firstIndex: start.index,
      lastIndex: start.index,
      term: start.term,
      before: undefined,
      last: { index: start.index, term: start.term, chain: start.chain },
      evidence: 'synced',
      where: 'checkpoint',
      file: checkpointPath(folder, start.index),
      from: 0,
      to: 0,
    }
    this.#checkpoint = hole
    this.changed()
    return hole
  }

  checkpointFound(): void {
    this.#checkpoint = undefined
    this.changed()
  }

  /**
   * Marks an entry as missing, after it was evicted from memory and its WAL copy proved unreadable.
   */
  addInWal(index: number, loss: Loss): void {
    const record = this.#log.tail.at(index)
    record.entry = missingEntry(index, record.term, loss, record.chain)
    this.changed()
  }

  /** Removes an entry's placeholder, because its bytes in the WAL turned out to be readable, or a segment has it now. */
  removeInWal(index: number): void {
    this.#log.tail.at(index).entry = undefined
    this.changed()
  }

  /**
   * Returns the placeholders of the unreadable WAL entries, grouped so that each group fits one WAL directory record.
   */
  missingRuns(): (readonly LogEntry[])[] {
    const runs: (readonly LogEntry[])[] = []
    for (const { where, firstIndex, lastIndex } of this.all()) {
      if (where !== 'wal') continue
      const entries: LogEntry[] = []
      for (let index = firstIndex; index <= lastIndex; index += 1) {
        entries.push(this.#log.tail.entryAt(index))
      }
      runs.push(...splitMissing(entries))
    }
    return runs
  }

  #collect(): readonly LogHole[] {
    const inWal = this.#inWal()
    if (inWal.length === 0 && this.#segments.length === 0 && this.#checkpoint === undefined) {
      return none
    }
    const first = this.#checkpoint === undefined ? [] : [this.#checkpoint]
    return [...first, ...this.#segments, ...inWal]
  }

  #inWal(): LogHole[] {
    const { tail } = this.#log
    const holes: LogHole[] = []
    let run: { readonly first: MissingEntry; end: MissingEntry } | undefined
    for (let index = tail.firstIndex; index <= tail.lastIndex; index += 1) {
      const { entry } = tail.at(index)
      const missing = entry !== undefined && isMissing(entry) ? entry : undefined
      if (run !== undefined && missing !== undefined && belongs(run.end, missing)) run.end = missing
      else {
        if (run !== undefined) holes.push(this.#holeOf(run.first, run.end))
        run = missing && { first: missing, end: missing }
      }
    }
    if (run !== undefined) holes.push(this.#holeOf(run.first, run.end))
    return holes
  }

  /**
   * Returns the last entry of a hole, whose chain hash is needed to verify a repair. If a
   * truncation has left `end` without a hash, the hole extends to the next entry, whose hash covers
   * the earlier ones.
   */
  #knownFrom(end: MissingEntry): LogPoint {
    return isChainKnown(end) ? end : (this.#log.tail.get(end.index + 1) ?? end)
  }

  #holeOf(first: MissingEntry, end: MissingEntry): LogHole {
    const { term, loss } = end
    const last = this.#knownFrom(end)
    const before = this.#log.markBefore(first.index)
    const isBeforeKnown = before.index === 0 || isChainKnown(before)
    return {
      firstIndex: first.index,
      lastIndex: last.index,
      term,
      before: isBeforeKnown
        ? { index: before.index, term: before.term, chain: before.chain }
        : undefined,
      last: { index: last.index, term: last.term, chain: last.chain },
      evidence: loss.evidence,
      where: 'wal',
      file: walPath(folderOf(folderOf(this.#log.folder)), loss.fileNumber),
      from: loss.from,
      to: loss.to,
      ...loss.referenced,
    }
  }
}

/**
 * Returns true if two adjacent unreadable entries belong to the same hole. A hole cannot end at an
 * entry whose chain hash is unknown.
 */
function belongs(last: MissingEntry, next: MissingEntry): boolean {
  if (!isChainKnown(last)) return true
  return last.loss === next.loss && last.term === next.term
}
