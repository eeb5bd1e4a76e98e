// Replays WAL records on top of one replica's segments, for recovery.ts, and returns the entries
// that are stored in the WAL, including missing ones. It also decides how this replica is affected
// by batches that were lost entirely. If the next entry after the loss continues the log's chain
// hash, the replica has lost nothing. If indexes are missing but the entries on both sides have the
// same term, the missing ones had that term too, and become a hole that can be repaired. If no
// later entry continues the log, the replica may be missing its last entries (its tail is unknown).

import { required } from '../../observe/invariants.ts'
import { sameChain } from '../log/chain.ts'
import { verifyChain } from '../log/entry-format.ts'
import type { LogEntry } from '../log/log-entry.ts'
import type { LogMark } from '../log/log-view.ts'
import { isChainKnown, isMissing, type Loss, missingEntry } from '../log/missing-entry.ts'
import { type DirectoryRecord, RecordKind } from '../log-files/wal-format.ts'
import type { WalRecord } from './wal-scan.ts'
import type { LostPlace } from './wal-sequence.ts'

export interface WalPlace {
  readonly fileNumber: number
  readonly position: number
  /** The first index of the segment file that holds the entry, if `position` is `inSegment`. */
  readonly segmentIndex: number
}

export interface ReplayedEntry {
  readonly entry: LogEntry
  readonly place: WalPlace
}

export interface ReplayedLog {
  /** The entries that follow the segments, in order. */
  readonly entries: readonly ReplayedEntry[]
  /** The snapshot position to which the WAL has reset the log, if the manifest does not record that yet. */
  readonly reset: LogMark | undefined
  /** The reason why acknowledged entries may be missing from the end, if there is one. */
  readonly unknown: string | undefined
  /** True if start-up must write a truncation to the WAL, to record that the log ends after `entries`. */
  readonly cut: boolean
}

export class ReplicaReplay {
  dropped = false
  #start: LogMark
  /** The last log entry that is stored in a segment. The replay skips entries at or below it. */
  #settled: LogMark
  #reset: LogMark | undefined
  readonly #entries = new Map<number, ReplayedEntry>()
  #last: number
  /**
   * The file range of lost WAL batches that may have changed this log. It is cleared when a later
   * record proves that the log is still valid.
   */
  #doubt: LostPlace | undefined
  /**
   * The last log index that an earlier start-up recorded in the WAL. It is set only if the replayed
   * log was shorter than that when the record was reached.
   */
  #ended: { readonly index: number; readonly place: LostPlace } | undefined
  /**
   * The reason why entries may be missing from the end of the log. Once this is set, later WAL
   * records are not trusted.
   */
  #unknown: string | undefined

  constructor(start: LogMark, settled: LogMark) {
    this.#start = start
    this.#settled = settled
    this.#last = settled.index
  }

  /** True if the WAL continues the log exactly where the segments end, or has reset it. */
  get continues(): boolean {
    return this.#reset !== undefined || this.#entries.has(this.#settled.index + 1)
  }

  /**
   * For a log without segments, returns true if the WAL holds the log from its beginning. All
   * entries up to `stateIndex`, the index of the newest checkpoint (or 0), must be present. Finding
   * only some proves nothing: they may have been copied to a newer WAL file before retention
   * deleted the rest.
   */
  beginsKnown(stateIndex: number): boolean {
    for (let index = this.#settled.index + 1; index <= stateIndex; index += 1) {
      if (!this.#entries.has(index)) return false
    }
    return this.continues || this.#entries.size === 0
  }

  /** Records that WAL batches were lost at this point of the replay, and that it is unknown which logs they changed. */
  lost(place: LostPlace): void {
    this.#doubt ??= place
  }

  /**
   * Forgets the lost WAL batches seen so far, because an earlier start-up has recorded their
   * effects in the hard state and in the WAL records that follow.
   */
  settleLosses(): void {
    this.#believe()
    this.#unknown = undefined
  }

  /**
   * Replays a record in which an earlier start-up noted that the log ended at `index`. If the
   * replayed log is shorter, entries have been lost since then. That loss is ignored if a later
   * record truncates those entries anyway.
   */
  endedAt(index: number, place: LostPlace): void {
    if (this.#unknown !== undefined) return
    if (index > this.#last) this.#ended ??= { index, place }
    else this.#truncateAfter(index)
  }

  play(read: WalRecord): void {
    const { record } = read
    switch (record.kind) {
      case RecordKind.append:
      case RecordKind.missing:
      case RecordKind.reference:
        if (this.#unknown === undefined) this.#append(read)
        return
      case RecordKind.truncateAfter:
        if (this.#unknown === undefined) this.#truncateAfter(record.index)
        return
      case RecordKind.resetToSnapshot:
        this.#resetTo(record)
        return
      case RecordKind.dropReplica:
        this.dropped = true
        this.#entries.clear()
        return
    }
  }

  finish(): ReplayedLog {
    const live: ReplayedEntry[] = []
    let previous: LogMark | LogEntry = this.#settled
    let unknown = this.#unknown
    let index = this.#settled.index + 1
    for (; index <= this.#last; index += 1) {
      const fault = this.#fillGap(index, previous) ?? this.#checkChain(index, previous)
      if (fault !== undefined) {
        unknown ??= fault
        break
      }
      const found = this.#at(index)
      live.push(found)
      previous = found.entry
    }
    // Only now check whether the log ends before the index that an earlier start-up recorded,
    // because a later batch may have held copies of the missing entries.
    const isShort = this.#ended !== undefined && this.#ended.index > this.#last
    const lost = this.#doubt ?? (isShort ? this.#ended?.place : undefined)
    if (lost !== undefined) unknown ??= `${lost.path}: ${lost.detail}`
    const cut = unknown !== undefined || index <= this.#last
    return { entries: live, reset: this.#reset, unknown, cut }
  }

  #at(index: number): ReplayedEntry {
    return required(this.#entries.get(index), 'a gap is filled before its entries are used')
  }

  /**
   * If there is no entry at `index`, inserts placeholders up to and including the next known entry.
   * Returns the reason if the gap cannot be bridged, or else undefined.
   */
  #fillGap(index: number, previous: LogMark | LogEntry): string | undefined {
    if (this.#entries.has(index)) return undefined
    let next = index + 1
    while (next <= this.#last && !this.#entries.has(next)) next += 1
    const found = this.#entries.get(next)
    const what = `entries ${index} to ${next - 1} are lost`
    // The log was truncated inside the gap, so no later entry supplies its chain hash.
    if (found === undefined) return `${what}, and the log ends there`
    const { entry, place } = found
    if (entry.term !== previous.term) return `${what}, and the term changes there`
    const loss: Loss = {
      evidence: 'synced',
      fileNumber: place.fileNumber,
      from: place.position,
      to: place.position,
    }
    for (let each = index; each < next; each += 1) {
      this.#entries.set(each, { entry: missingEntry(each, entry.term, loss), place })
    }
    this.#entries.set(next, { entry: missingEntry(next, entry.term, loss, entry.chain), place })
    return undefined
  }

  /**
   * Verifies an entry's chain hash, and returns a description of the mismatch, if any. If the
   * previous entry's hash is unknown, the entry cannot be verified, and is treated as unreadable
   * too.
   */
  #checkChain(index: number, previous: LogMark | LogEntry): string | undefined {
    const { entry, place } = this.#at(index)
    if (isMissing(entry)) return undefined
    if ('payload' in previous && isMissing(previous) && !isChainKnown(previous)) {
      const { loss } = previous
      this.#entries.set(index, { entry: missingEntry(index, entry.term, loss, entry.chain), place })
      return undefined
    }
    return verifyChain(previous, entry)
  }

  #append({ record, fileNumber, entries, positions }: WalRecord): void {
    if (!record.copied) {
      const lost = this.#doubt ?? this.#ended?.place
      if (lost !== undefined) this.#join(record, entries, lost)
      if (this.#unknown !== undefined) return
      this.#truncateAfter(record.index - 1)
    }
    for (const [number, entry] of entries.entries()) {
      if (entry.index <= this.#settled.index) continue
      const known = this.#entries.get(entry.index)?.entry
      // A placeholder must never replace a readable entry.
      if (isMissing(entry) && known !== undefined && !isMissing(known)) continue
      const position = required(positions[number], 'each entry of a record has a position')
      const place = { fileNumber, position, segmentIndex: record.segmentIndex }
      const chained =
        isMissing(entry) && !isChainKnown(entry) && known !== undefined && isChainKnown(known)
          ? missingEntry(entry.index, entry.term, entry.loss, known.chain)
          : entry
      this.#entries.set(entry.index, { entry: chained, place })
      this.#last = Math.max(this.#last, entry.index)
    }
  }

  /**
   * Checks whether these entries continue the log that has been replayed so far. If they do, the
   * WAL batches that were lost before them have not invalidated that log.
   */
  #join(record: DirectoryRecord, entries: readonly LogEntry[], { path, detail }: LostPlace): void {
    const first = required(entries[0], 'the WAL writes no append record without entries')
    const before = record.index - 1
    if (before < this.#settled.index) {
      const same = entries.find(({ index }) => index === this.#settled.index)
      if (same !== undefined && sameChain(same.chain, this.#settled.chain)) this.#believe()
      return
    }
    const last: LogMark | LogEntry = this.#entries.get(this.#last)?.entry ?? this.#settled
    const previous =
      before === this.#settled.index ? this.#settled : this.#entries.get(before)?.entry
    if (previous === undefined) {
      if (last.term === record.term) this.#believe()
      return
    }
    const isComparable = !isMissing(first) && (isChainKnown(previous) || before === 0)
    // Entries of one term come from one leader's log. If the term changes, a lost batch may have
    // replaced the earlier entries.
    const isOneTerm = previous.term === record.term
    const unchained = isOneTerm ? undefined : `the term changes at entry ${record.index}`
    const fault = isComparable ? verifyChain(previous, first) : unchained
    if (fault === undefined) this.#believe()
    else this.#unknown = `${path}: ${detail}; ${fault}`
  }

  /** Records that the lost batches did not affect this log. */
  #believe(): void {
    this.#doubt = undefined
    this.#ended = undefined
  }

  /**
   * Replays a reset to a snapshot. If the log start in the manifest is already at or beyond the
   * snapshot, only the entries replayed so far are discarded.
   */
  #resetTo(record: DirectoryRecord): void {
    this.#entries.clear()
    this.#believe()
    this.#unknown = undefined
    const { index, term, chain, endOffset, appendTimeMs } = record
    if (this.#start.index < index) {
      this.#reset = { index, term, chain, endOffset, appendTimeMs }
      this.#start = this.#reset
      this.#settled = this.#reset
    }
    this.#last = this.#settled.index
  }

  #truncateAfter(index: number): void {
    if (index <= this.#last) this.#ended = undefined
    for (let each = this.#last; each > index && each > this.#settled.index; each -= 1) {
      this.#entries.delete(each)
    }
    this.#last = Math.max(Math.min(this.#last, index), this.#settled.index)
  }
}
