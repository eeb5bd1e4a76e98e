// Encodes the payload of a cursor entry, which says what has changed for a partition's groups since
// the previous one. service/cursor-writer.ts writes these entries, and cursors.ts applies them.
// Adjacent settled records are stored as one range, and scattered ones cost about a byte each. The
// format is big-endian, and "level" means feature level:
//
//   entry    = *(kind:uint8 group:number change)
//   change   = progress | offset:number | | | offset:number lost:number
//                                           ; kind 1, 2 start, 3 seen, 4 drop, 5 overtake
//            | ranges | ranges | ranges |   ; from level 4 on: 6 moved, 7 replay, 8 discard, 9 forget
//            | offset:number                ; and 10 reset
//            | removal | ranges | ranges    ; from level 5 on: 11 remove, 12 unpark, 13 drop-parked
//            | progress ended | removal ended   ; from level 6 on: 14 progress, 15 remove,
//            | offset:number | offset:number    ; 16 count, 17 lose-letters,
//            | ranges | ranges                  ; 18 discard as dropped, 19 discard as skipped
//            | offset:number                ; from level 7 on: 20 reset that keeps marks
//            |                              ; from level 8 on: 21 sparse,
//            | offset:number | offset:number    ; 22 and 23 like 10 and 20, but keeping what is set aside,
//            | offset:number marks:uint8 skipped-max:number   ; 24 like 22, or like 23 if `marks` is 1
//   ended    = count:number *(kind:uint8 ranges)    ; the kind is an index into `endKinds`
//   removal  = ranges(settled) ranges(parked) ranges(uncut) count:number *cut
//   progress = ranges(settled) ranges(deferred) count:number *text:string count:number *failure
//              count:number *cut count:number *session:string        ; cursors/cursor-fields.ts
//   ranges   = count:number *(gap:number [length:number])   ; twice the gap, + 1 if a length follows
//   number   = 7 bits a byte, lowest first, bit 7 set on all but the last
import { type Chunks, FieldReader, FieldWriter, joinChunks } from '@quorate/protocol'
import { outOfBounds } from '../../observe/invariants.ts'
import { type CursorProgress, type Ended, endKinds, type Removal } from '../cursors/cursor.ts'
import {
  readCut,
  readFailure,
  unreadable,
  writeCut,
  writeFailure,
} from '../cursors/cursor-fields.ts'
import { errorText } from '../cursors/failures.ts'
import type { Ranges } from '../cursors/offset-set.ts'

export type CursorChange = { readonly groupId: number } & (
  | ({ readonly kind: 'progress' } & CursorProgress)
  /** The group starts or restarts at this offset, and its earlier progress is forgotten. */
  | { readonly kind: 'start'; readonly offset: number }
  /**
   * Works like `start`, and is counted among the cursor's resets unless `keepsMarks` is set. It discards the parked
   * records and dead letters unless `keepsSetAside` is set.
   */
  | {
      readonly kind: 'reset'
      readonly offset: number
      readonly keepsMarks?: true
      readonly keepsSetAside?: true
      /** The most records that count as skipped, because compaction has removed others. It needs `keepsSetAside`. */
      readonly skippedMax?: number
    }
  /** Records that the group has a member at the time of this entry, so that it does not count as idle. */
  | { readonly kind: 'seen' }
  | { readonly kind: 'drop' }
  /** Retention is about to delete the records below `offset`, of which `lost` are unsettled. */
  | { readonly kind: 'overtake'; readonly offset: number; readonly lost: number }
  /** The commit in this entry copies these dead letters to `$dlq.<group>`. */
  | { readonly kind: 'moved'; readonly ranges: Ranges }
  /** In `$dlq.<group>`: these dead letters are ready to be delivered again. */
  | { readonly kind: 'replay'; readonly ranges: Ranges }
  /**
   * Removes these dead letters, and counts them under `reason`. `reason` is absent if a reset will deliver
   * their records again.
   */
  | { readonly kind: 'discard'; readonly ranges: Ranges; readonly reason?: DiscardReason }
  /** Retention is about to delete the dead letters below this offset. The group id is 0. */
  | { readonly kind: 'lose-letters'; readonly offset: number }
  /** In `$dlq.<group>`: the topic of these dead letters was deleted, so they are forgotten. */
  | { readonly kind: 'forget' }
  /** An operator parks or forwards these records. For a forward, the same log entry commits their copies. */
  | ({ readonly kind: 'remove' } & Removal)
  /** These parked records become deliverable again, or are dropped permanently. */
  | { readonly kind: 'unpark' | 'drop-parked'; readonly ranges: Ranges }
  /** The cursor counts unhandled records from now on. The offset is the group's start, or 0. */
  | { readonly kind: 'count'; readonly offset: number }
  /** Checkpoints store the cursor in the sparse form from now on. */
  | { readonly kind: 'sparse' }
)

export type DiscardReason = 'dropped' | 'skipped'

const kinds = [
  undefined,
  'progress',
  'start',
  'seen',
  'drop',
  'overtake',
  'moved',
  'replay',
  'discard',
  'forget',
  'reset',
  'remove',
  'unpark',
  'drop-parked',
  'progress+ended',
  'remove+ended',
  'count',
  'lose-letters',
  'dropped',
  'skipped',
  'reset+marks',
  'sparse',
  'reset+set-aside',
  'reset+marks+set-aside',
  'reset+skipped-max',
] as const

function storedKindOf(change: CursorChange): (typeof kinds)[number] {
  if (change.kind === 'discard') return change.reason ?? change.kind
  if ('skippedMax' in change) return 'reset+skipped-max'
  if ('keepsSetAside' in change)
    return 'keepsMarks' in change ? 'reset+marks+set-aside' : 'reset+set-aside'
  if ('keepsMarks' in change) return 'reset+marks'
  return 'ended' in change ? `${change.kind}+ended` : change.kind
}

/** Encodes one change. The payload of an entry is any number of these, concatenated. */
export function encodeCursorChange(change: CursorChange): Uint8Array {
  const writer = new FieldWriter(48)
  writer.uint8(kinds.indexOf(storedKindOf(change)))
  writeNumber(writer, change.groupId)
  if (change.kind === 'progress') writeProgress(writer, change)
  if (change.kind === 'remove') writeRemoval(writer, change)
  if ('ended' in change) writeEnded(writer, change.ended)
  if ('ranges' in change) writeRanges(writer, change.ranges)
  if ('offset' in change) writeNumber(writer, change.offset)
  if ('lost' in change) writeNumber(writer, change.lost)
  if (change.kind === 'reset' && change.skippedMax !== undefined) {
    writer.uint8(change.keepsMarks ? 1 : 0)
    writeNumber(writer, change.skippedMax)
  }
  return writer.finish()
}

/** Throws a QuorateError if the payload is malformed. */
export function decodeCursorEntry(payload: Chunks): CursorChange[] {
  const reader = new FieldReader(joinChunks(payload))
  const changes: CursorChange[] = []
  while (reader.remaining > 0) changes.push(readChange(reader))
  return changes
}

function readChange(reader: FieldReader): CursorChange {
  const kind = kinds[reader.uint8()]
  if (kind === undefined) throw unreadable('unknown kind of change')
  const groupId = readNumber(reader)
  if (kind === 'progress') return { kind, groupId, ...readProgress(reader) }
  if (kind === 'remove') return { kind, groupId, ...readRemoval(reader) }
  if (kind === 'progress+ended')
    return { kind: 'progress', groupId, ...readProgress(reader), ended: readEnded(reader) }
  if (kind === 'remove+ended')
    return { kind: 'remove', groupId, ...readRemoval(reader), ended: readEnded(reader) }
  if (kind === 'dropped' || kind === 'skipped')
    return { kind: 'discard', groupId, ranges: readRanges(reader), reason: kind }
  if (kind === 'reset+marks')
    return { kind: 'reset', groupId, offset: readNumber(reader), keepsMarks: true }
  if (kind === 'reset+set-aside' || kind === 'reset+marks+set-aside') {
    const marks = kind === 'reset+marks+set-aside' && { keepsMarks: true as const }
    return { kind: 'reset', groupId, offset: readNumber(reader), ...marks, keepsSetAside: true }
  }
  if (kind === 'reset+skipped-max') {
    const offset = readNumber(reader)
    const marks = reader.uint8() === 1 && { keepsMarks: true as const }
    const skippedMax = readNumber(reader)
    return { kind: 'reset', groupId, offset, ...marks, keepsSetAside: true, skippedMax }
  }
  if (kind === 'seen' || kind === 'drop' || kind === 'forget' || kind === 'sparse')
    return { kind, groupId }
  if (kind === 'start' || kind === 'reset' || kind === 'count' || kind === 'lose-letters')
    return { kind, groupId, offset: readNumber(reader) }
  if (kind !== 'overtake') return { kind, groupId, ranges: readRanges(reader) }
  return { kind, groupId, offset: readNumber(reader), lost: readNumber(reader) }
}

function writeProgress(writer: FieldWriter, progress: CursorProgress): void {
  writeRanges(writer, progress.settled)
  writeRanges(writer, progress.deferred)
  const texts = [...new Set(progress.failures.map(({ error }) => error.text))]
  writeList(writer, texts, (text) => writer.string(text))
  writeList(writer, progress.failures, (failure) => {
    writeFailure(writer, failure, texts.indexOf(failure.error.text))
  })
  writeList(writer, progress.cuts, (cut) => writeCut(writer, cut))
  writeList(writer, progress.endedSessions, (session) => writer.string(session))
}

function readProgress(reader: FieldReader): CursorProgress {
  const settled = readRanges(reader)
  const deferred = readRanges(reader)
  const errors = readList(reader, () => errorText(reader.string()))
  const failures = readList(reader, () => readFailure(reader, errors))
  const cuts = readList(reader, () => readCut(reader))
  const endedSessions = readList(reader, () => reader.string())
  return { settled, deferred, failures, cuts, endedSessions }
}

function writeRemoval(writer: FieldWriter, { settled, parked, uncut, cuts }: Removal): void {
  for (const ranges of [settled, parked, uncut]) writeRanges(writer, ranges)
  writeList(writer, cuts, (cut) => writeCut(writer, cut))
}

function readRemoval(reader: FieldReader): Removal {
  const [settled, parked, uncut] = [readRanges(reader), readRanges(reader), readRanges(reader)]
  return { settled, parked, uncut, cuts: readList(reader, () => readCut(reader)) }
}

function writeEnded(writer: FieldWriter, ended: Ended): void {
  const present = endKinds.filter((kind) => ended[kind] !== undefined)
  writeList(writer, present, (kind) => {
    writer.uint8(endKinds.indexOf(kind))
    writeRanges(writer, ended[kind] ?? [])
  })
}

function readEnded(reader: FieldReader): Ended {
  const entries = readList(reader, () => {
    const kind = endKinds[reader.uint8()]
    if (kind === undefined) throw unreadable('unknown kind of ending')
    return [kind, readRanges(reader)] as const
  })
  return Object.fromEntries(entries)
}

function writeRanges(writer: FieldWriter, ranges: Ranges): void {
  writeNumber(writer, ranges.length / 2)
  let end = 0
  for (let at = 0; at < ranges.length; at += 2) {
    const from = ranges[at] ?? outOfBounds()
    const length = (ranges[at + 1] ?? outOfBounds()) - from
    writeNumber(writer, 2 * (from - end) + (length > 1 ? 1 : 0))
    if (length > 1) writeNumber(writer, length)
    end = from + length
  }
}

function readRanges(reader: FieldReader): Ranges {
  const ranges: number[] = []
  let end = 0
  for (let left = readNumber(reader); left > 0; left -= 1) {
    const gap = readNumber(reader)
    const from = end + Math.floor(gap / 2)
    end = from + (gap % 2 === 1 ? readNumber(reader) : 1)
    ranges.push(from, end)
  }
  return ranges
}

function writeList<Item>(
  writer: FieldWriter,
  items: readonly Item[],
  write: (item: Item) => void,
): void {
  writeNumber(writer, items.length)
  for (const item of items) write(item)
}

function readList<Item>(reader: FieldReader, read: () => Item): Item[] {
  const items: Item[] = []
  for (let left = readNumber(reader); left > 0; left -= 1) items.push(read())
  return items
}

function writeNumber(writer: FieldWriter, value: number): void {
  let rest = value
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) writer.uint8(0x80 + (rest % 0x80))
  writer.uint8(rest)
}

function readNumber(reader: FieldReader): number {
  let value = 0
  for (let scale = 1; Number.isSafeInteger(scale); scale *= 0x80) {
    const byte = reader.uint8()
    value += (byte & 0x7f) * scale
    if (byte < 0x80 && Number.isSafeInteger(value)) return value
  }
  throw unreadable('number above 2^53 - 1')
}
