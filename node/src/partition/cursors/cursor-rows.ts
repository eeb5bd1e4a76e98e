// Encodes cursors in a checkpoint. A cursor can take megabytes, so it is written as small rows that can be
// read in slices. Its parts come first, and a row of kind 0 completes it. All numbers are big-endian:
//
//   row    = span | mark | endings                ; kinds 1, 2, 11, 12 and 14: set-rows.ts
//          | 3:uint8 text:string                  ; a shared error text, numbered from 0 per cursor
//          | 4:uint8 failure | 5:uint8 cut        ; cursor-fields.ts
//          | 6:uint8 moved:uint64                 ; omitted if it is 0
//          | 7:uint8 resets:uint64 end:uint64     ; omitted if there were no resets
//          | 8:uint8 floor:uint64                 ; the preceding spans are `unparked`; omitted if none is parked
//          | 9:uint8 floor:uint64                 ; the same for `undisplaced`
//          | 10:uint8 floor:uint64                ; the same for `unreplayed`
//          | 13:uint8 from:uint64 to:uint64       ; a gap in the partition's offsets
//          | 15:uint8 end:uint64                  ; the cursor's sets have the sparse form; `end` is `olderCutsEnd`
//          | 16:uint8 floor:uint64                ; the preceding spans are `unprotected`
//          | 0:uint8 group:uint64 floor:uint64 seen:uint64 lost:uint64
//
// Kinds 9 to 13 are written from feature level 6 on, and kinds 14 to 16 from level 8 on.
import type { FieldReader } from '@quorate/protocol'
import { type OffsetGap, OffsetGaps } from '@quorate/protocol/private'
import { type Cursor, type Cut, everyOffset, noResets, type Resets } from './cursor.ts'
import {
  cutBytes,
  failureBytes,
  readCut,
  readFailure,
  writeCut,
  writeFailure,
} from './cursor-fields.ts'
import { type ErrorText, errorText, type Failure, Failures } from './failures.ts'
import type { OffsetSet } from './offset-set.ts'
import {
  type CursorRow,
  endingsRowsOf,
  endingsSizeOf,
  type RowsSize,
  row,
  SetReader,
  spanRowsOf,
  spansSizeOf,
} from './set-rows.ts'

const Kind = {
  cursor: 0,
  error: 3,
  failure: 4,
  cut: 5,
  moved: 6,
  resets: 7,
  unparked: 8,
  undisplaced: 9,
  unreplayed: 10,
  gap: 13,
  sparse: 15,
  unprotected: 16,
} as const
const [cursorBytes, errorBytes, movedBytes, resetsBytes, floorBytes] = [32, 2, 8, 16, 8]
const [gapBytes, sparseBytes] = [16, 8]
export const cursorRowBytesMax = 1024

/** The offset sets of a cursor that usually contain every offset. A checkpoint omits such a set while it is full. */
const inverseSets = ['unparked', 'undisplaced', 'unreplayed', 'unprotected'] as const
type InverseSet = (typeof inverseSets)[number]

function storedSetsOf(cursor: Cursor): InverseSet[] {
  return inverseSets.filter((name) => cursor[name].size < everyOffset.size)
}

function sizeOf(cursor: Cursor): RowsSize {
  const { failures, cuts, isSparse } = cursor
  let { count, byteLength } = endingsSizeOf(cursor.endings)
  const addRows = (rows: number, bytesEach: number): void => {
    count += rows
    byteLength += rows * (1 + bytesEach)
  }
  const stored = storedSetsOf(cursor)
  for (const name of ['passed', ...stored] as const) {
    const spans = spansSizeOf(cursor[name], isSparse)
    count += spans.count
    byteLength += spans.byteLength
  }
  addRows(stored.length, floorBytes)
  addRows(failures.errors.length, errorBytes)
  addRows(failures.all.length, failureBytes)
  addRows(cuts.length, cutBytes)
  addRows(cursor.gaps.all.length, gapBytes)
  if (cursor.moved > 0) addRows(1, movedBytes)
  if (cursor.resets.count > 0) addRows(1, resetsBytes)
  if (isSparse) addRows(1, sparseBytes)
  addRows(1, cursorBytes)
  return { count, byteLength: byteLength + failures.textBytes }
}

export function rowCountOf(cursor: Cursor): number {
  return sizeOf(cursor).count
}

export function byteLengthOf(cursor: Cursor): number {
  return sizeOf(cursor).byteLength
}

export function* rowsOf(cursor: Cursor): Generator<CursorRow> {
  const { passed, failures, isSparse } = cursor
  if (isSparse) yield row(Kind.sparse, sparseBytes, (writer) => writer.uint64(cursor.olderCutsEnd))
  yield* endingsRowsOf(cursor.endings)
  for (const name of storedSetsOf(cursor)) {
    yield* spanRowsOf(cursor[name], isSparse)
    yield row(Kind[name], floorBytes, (writer) => writer.uint64(cursor[name].floor))
  }
  yield* spanRowsOf(passed, isSparse)
  for (const { text, byteLength } of failures.errors) {
    yield row(Kind.error, errorBytes + byteLength, (writer) => writer.string(text))
  }
  for (const failure of failures.all) {
    const error = failures.errors.indexOf(failure.error)
    const byteLength = failureBytes + (error < 0 ? failure.error.byteLength : 0)
    yield row(Kind.failure, byteLength, (writer) => writeFailure(writer, failure, error))
  }
  for (const cut of cursor.cuts) yield row(Kind.cut, cutBytes, (writer) => writeCut(writer, cut))
  if (cursor.moved > 0) yield row(Kind.moved, movedBytes, (writer) => writer.uint64(cursor.moved))
  if (cursor.resets.count > 0) {
    yield row(Kind.resets, resetsBytes, (writer) => {
      writer.uint64(cursor.resets.count)
      writer.uint64(cursor.resets.endOffset)
    })
  }
  for (const { from, to } of cursor.gaps.all) {
    yield row(Kind.gap, gapBytes, (writer) => {
      writer.uint64(from)
      writer.uint64(to)
    })
  }
  yield row(Kind.cursor, cursorBytes, (writer) => {
    for (const field of [cursor.groupId, passed.floor, cursor.seenMs, cursor.lost])
      writer.uint64(field)
  })
}

export class CursorReader {
  readonly #sets = new SetReader()
  readonly #errors: ErrorText[] = []
  readonly #failures: Failure[] = []
  readonly #cuts: Cut[] = []
  readonly #gaps: OffsetGap[] = []
  /** It is undefined unless the cursor is sparse. */
  #olderCutsEnd: number | undefined
  #moved = 0
  #resets: Resets = noResets
  #inverse: Partial<Record<InverseSet, OffsetSet>> = {}

  /** Reads one row. Returns the cursor if this was its last row. */
  read(reader: FieldReader): Cursor | undefined {
    const kind = reader.uint8()
    if (kind === Kind.cursor) return this.#cursor(reader)
    const set = inverseSets.find((name) => Kind[name] === kind)
    if (set !== undefined) this.#inverse[set] = this.#sets.takeSet(reader.uint64())
    else if (kind === Kind.error) this.#errors.push(errorText(reader.string()))
    else if (kind === Kind.failure) this.#failures.push(readFailure(reader, this.#errors))
    else if (kind === Kind.cut) this.#cuts.push(readCut(reader))
    else if (kind === Kind.gap) this.#gaps.push({ from: reader.uint64(), to: reader.uint64() })
    else if (kind === Kind.sparse) this.#olderCutsEnd = reader.uint64()
    else if (kind === Kind.moved) this.#moved = reader.uint64()
    else if (kind === Kind.resets)
      this.#resets = { count: reader.uint64(), endOffset: reader.uint64() }
    else this.#sets.read(kind, reader)
    return undefined
  }

  #cursor(reader: FieldReader): Cursor {
    const [all, errors] = [this.#failures.splice(0), this.#errors.splice(0)]
    const [moved, resets, inverse] = [this.#moved, this.#resets, this.#inverse]
    const olderCutsEnd = this.#olderCutsEnd
    this.#olderCutsEnd = undefined
    this.#inverse = {}
    this.#resets = noResets
    this.#moved = 0
    return {
      groupId: reader.uint64(),
      passed: this.#sets.takeSet(reader.uint64()),
      gaps: this.#gaps.length === 0 ? OffsetGaps.none : new OffsetGaps(this.#gaps.splice(0)),
      unparked: inverse.unparked ?? everyOffset,
      undisplaced: inverse.undisplaced ?? everyOffset,
      unreplayed: inverse.unreplayed ?? everyOffset,
      unprotected: inverse.unprotected ?? everyOffset,
      failures: all.length === 0 ? Failures.none : new Failures(all, errors),
      cuts: this.#cuts.splice(0),
      seenMs: reader.uint64(),
      lost: reader.uint64(),
      moved,
      resets,
      endings: this.#sets.takeEndings(),
      isSparse: olderCutsEnd !== undefined,
      olderCutsEnd: olderCutsEnd ?? 0,
    }
  }
}
