// The part of the partition machine that remembers the position of each group. It applies cursor
// entries, and objects to a log start that would delete records a group needs, unless an earlier
// entry has announced the loss. cursors/cursor.ts defines the effect of each change. The leader
// decides which member gets which record (delivery/).

import { chunksOf, type FieldReader, QuorateError } from '@quorate/protocol'
import { EntryType, type LogEntry } from '../../storage/log/log-entry.ts'
import {
  afterKeepingReset,
  afterMove,
  afterRemoval,
  afterReset,
  afterRestore,
  afterStart,
  afterUnparking,
  type Cursor,
  checkCursor,
  cursorAt,
  endingsOf,
  firstAtRisk,
  madeSparse,
  openBelow,
  overtaken,
  progressed,
  replaysStart,
} from '../cursors/cursor.ts'
import {
  byteLengthOf,
  CursorReader,
  cursorRowBytesMax,
  rowCountOf,
  rowsOf,
} from '../cursors/cursor-rows.ts'
import { countIn } from '../cursors/offset-set.ts'
import type { CursorRow } from '../cursors/set-rows.ts'
import { type Rows, Table } from '../tables/table.ts'
import { TableLayer } from '../tables/table-layer.ts'
import { type CursorChange, decodeCursorEntry } from './cursor-entry.ts'
import type { HeldChange } from './held-change.ts'
import type { ChangeStep, Part, PartKind, PartStep, Section } from './part.ts'
import type { Restore } from './restore-entry.ts'

export const cursors: PartKind<Cursors> = {
  tag: 2,
  entryTypes: [EntryType.cursor],
  rowBytesMax: cursorRowBytesMax,
  create: () => new Cursors(new Table(byteLengthOf)),
}

/** The kinds of change that do not affect a cursor. Only dead-letters.ts applies them. */
const ofDeadLettersOnly: readonly CursorChange['kind'][] = ['discard', 'forget', 'lose-letters']

export class Cursors implements Part<void> {
  readonly #table: Table<number, Cursor>
  /** The cursors by group id. */
  readonly #rows: Rows<number, Cursor>
  #reader: CursorReader | undefined
  /** Caches the changes between `objection` and `apply`, so that an entry is decoded only once. */
  #read: { readonly entry: LogEntry; readonly changes: readonly CursorChange[] } | undefined
  /** Is told of each progress that this part applies. Layers do not inherit it, because they apply uncommitted entries. */
  onProgress: ((groupId: number, acknowledged: number, failed: number) => void) | undefined

  constructor(table: Table<number, Cursor>, rows: Rows<number, Cursor> = table) {
    this.#table = table
    this.#rows = rows
  }

  get byteLength(): number {
    return this.#rows.byteLength
  }
  get size(): number {
    return this.#rows.size
  }

  get(groupId: number): Cursor | undefined {
    return this.#rows.get(groupId)
  }

  /** Returns all cursors, sorted by group id. */
  all(): Cursor[] {
    return [...this.#rows.values()].sort((one, other) => one.groupId - other.groupId)
  }

  unsorted(): Iterable<Cursor> {
    return this.#rows.values()
  }

  checkInvariants(): void {
    for (const cursor of this.#rows.values()) checkCursor(cursor)
  }

  objection(step: PartStep): string | undefined {
    const { entry, startOffset } = step
    if (entry.type === EntryType.logStart) {
      // After compaction, the cursor of a Kafka group may stay below the log start, because that group can read the
      // survivors. The machine cannot tell Kafka groups from native ones, so only the leader checks this.
      if (step.isCompacted) return undefined
      const passed = this.all().find((cursor) => firstAtRisk(cursor) < startOffset)
      return (
        passed && `log start ${startOffset} would delete records that group ${passed.groupId} needs`
      )
    }
    if (entry.type !== EntryType.cursor) return undefined
    try {
      return this.#objectionTo(this.#changesOf(entry), step)
    } catch (error) {
      if (error instanceof QuorateError) return error.message
      throw error
    }
  }

  change(change: HeldChange, step: ChangeStep): string | undefined {
    if (change.kind !== 'cursor') return undefined
    const changes = decodeCursorEntry(chunksOf(change.payload))
    const objection = this.#objectionTo(changes, step)
    if (objection === undefined) this.#obey(changes, step.appendTimeMs, step)
    return objection
  }

  #objectionTo(changes: readonly CursorChange[], step: PartStep | ChangeStep): string | undefined {
    const exists = new Map<number, boolean>()
    for (const change of changes) {
      const { kind, groupId } = change
      if (ofDeadLettersOnly.includes(kind)) continue
      const isKnown = exists.get(groupId) ?? this.get(groupId) !== undefined
      const starts = kind === 'start' || kind === 'reset'
      const mayBegin = starts || kind === 'replay'
      if (!mayBegin && !isKnown) return `${kind} of group ${groupId}, which has no cursor`
      if (endOf(change) > step.endOffset)
        return `${kind} of group ${groupId} is beyond the end of the log`
      if (starts && change.offset < step.startOffset && !step.isCompacted) {
        return `group ${groupId} starts before the start of the log`
      }
      exists.set(groupId, kind !== 'drop')
    }
    return undefined
  }

  apply(step: PartStep): void {
    const { entry, clockJumpMs, restore } = step
    if (clockJumpMs !== 0) {
      for (const cursor of this.all()) {
        this.#rows.set(cursor.groupId, { ...cursor, seenMs: cursor.seenMs + clockJumpMs })
      }
    }
    if (restore !== undefined) this.#restored(restore, step)
    if (entry.type !== EntryType.cursor) return
    this.#obey(this.#changesOf(entry), entry.appendTimeMs, step)
    this.#read = undefined
  }

  #restored({ moved }: Restore, { entry, gaps }: PartStep): void {
    for (const { groupId, count, startOffset } of moved) {
      const cursor = this.get(groupId) ?? cursorAt(groupId, startOffset, entry.appendTimeMs)
      this.#rows.set(groupId, { ...cursor, moved: count })
    }
    for (const cursor of this.all()) this.#rows.set(cursor.groupId, afterRestore(cursor, gaps))
  }

  #obey(changes: readonly CursorChange[], nowMs: number, step: PartStep | ChangeStep): void {
    for (const change of changes) {
      if (ofDeadLettersOnly.includes(change.kind)) continue
      this.#report(change)
      if (change.kind === 'drop') this.#rows.delete(change.groupId)
      else this.#rows.set(change.groupId, this.#after(change, nowMs, step))
    }
  }

  #report(change: CursorChange): void {
    const { groupId } = change
    if (change.kind === 'progress')
      this.onProgress?.(groupId, countIn(change.settled), change.failures.length)
    else if (change.kind === 'start') {
      // A Kafka group's commit arrives as a `start` change. Count the records between the group's old and new offset
      // as consumed.
      const cursor = this.get(groupId)
      if (cursor !== undefined) this.onProgress?.(groupId, openBelow(cursor, change.offset), 0)
    }
  }

  #after(change: CursorChange, nowMs: number, { endOffset, gaps }: PartStep | ChangeStep): Cursor {
    const { groupId } = change
    const cursor = this.get(groupId) ?? cursorAt(groupId, replaysStart, nowMs, gaps)
    if (change.kind === 'start') return { ...afterStart(cursor, change.offset), seenMs: nowMs }
    if (change.kind === 'reset') {
      const kept = change.keepsMarks && { resets: cursor.resets }
      const after = change.keepsSetAside ? afterKeepingReset : afterReset
      return {
        ...after(cursor, change.offset, endOffset, change.skippedMax),
        ...kept,
        seenMs: nowMs,
      }
    }
    if (change.kind === 'count') return { ...cursor, endings: endingsOf(cursor, change.offset) }
    if (change.kind === 'sparse') return madeSparse(cursor)
    if (change.kind === 'replay') {
      return { ...cursor, passed: cursor.passed.without(change.ranges), seenMs: nowMs }
    }
    if (change.kind === 'moved') return afterMove(cursor, change.ranges)
    if (change.kind === 'remove') return afterRemoval(cursor, change)
    if (change.kind === 'unpark' || change.kind === 'drop-parked')
      return afterUnparking(cursor, change.ranges, change.kind === 'unpark')
    if (change.kind === 'progress') return progressed(cursor, change, nowMs)
    if (change.kind === 'overtake') return overtaken(cursor, change.offset, change.lost)
    return { ...cursor, seenMs: nowMs }
  }

  #changesOf(entry: LogEntry): readonly CursorChange[] {
    if (this.#read?.entry !== entry)
      this.#read = { entry, changes: decodeCursorEntry(entry.payload) }
    return this.#read.changes
  }

  layer(): Cursors {
    return new Cursors(this.#table, new TableLayer(this.#table))
  }

  freeze(): Section<CursorRow> {
    const all = this.all()
    function* rows(): Generator<CursorRow> {
      for (const cursor of all) yield* rowsOf(cursor)
    }
    return {
      count: all.reduce((sum, cursor) => sum + rowCountOf(cursor), 0),
      byteLength: this.#table.byteLength,
      rows: { [Symbol.iterator]: rows },
      bytesOf: (row) => row.byteLength,
      write: (writer, row) => row.write(writer),
    }
  }

  restore(reader: FieldReader): void {
    this.#reader ??= new CursorReader()
    const cursor = this.#reader.read(reader)
    if (cursor !== undefined) this.#table.set(cursor.groupId, cursor)
  }
}

/** Returns the offset after the last record that the change refers to. */
function endOf(change: CursorChange): number {
  const ended = 'ended' in change ? Object.values(change.ended) : []
  return Math.max(endOfOthers(change), ...ended.map((ranges) => ranges.at(-1) ?? 0))
}

function endOfOthers(change: CursorChange): number {
  if ('ranges' in change) return change.ranges.at(-1) ?? 0
  if (change.kind === 'remove') {
    const { settled, parked, uncut, cuts } = change
    const ends = [settled, parked, uncut].map((ranges) => ranges.at(-1) ?? 0)
    return Math.max(...ends, ...cuts.map(({ to }) => to))
  }
  if (change.kind !== 'progress') return 'offset' in change ? change.offset : 0
  let end = Math.max(change.settled.at(-1) ?? 0, change.deferred.at(-1) ?? 0)
  for (const { offset } of change.failures) end = Math.max(end, offset + 1)
  for (const { to } of change.cuts) end = Math.max(end, to)
  return end
}
