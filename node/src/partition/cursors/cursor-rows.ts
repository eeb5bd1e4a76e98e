// Cursors in a checkpoint. One may have megabytes, so it is written as small rows, and read in slices
// like any other section: first what it is made of, then the row that names it. Big-endian:
//
//   row    = 1:uint8 from:uint64 to:uint64        ; full pages
//          | 2:uint8 from:uint64 128*uint32       ; a page, lowest bit first
//          | 3:uint8 text:string                  ; an error, numbered from 0 in its cursor
//          | 4:uint8 failure | 5:uint8 cut        ; cursor-fields.ts
//          | 6:uint8 moved:uint64                 ; unless it is 0
//          | 7:uint8 resets:uint64 end:uint64     ; unless there were none
//          | 8:uint8 floor:uint64                 ; when records are parked: the spans so far are `unparked`
//          | 0:uint8 group:uint64 floor:uint64 seen:uint64 lost:uint64
import type { FieldReader, FieldWriter } from '@quorate/protocol'
import { type Cursor, type Cut, everyOffset, noResets, parkedCount, type Resets } from './cursor.ts'
import {
  cutBytes,
  failureBytes,
  readCut,
  readFailure,
  unreadable,
  writeCut,
  writeFailure,
} from './cursor-fields.ts'
import { type ErrorText, errorText, type Failure, Failures } from './failures.ts'
import { fullSpan, OffsetSet, pageSpan, pageWords, type Span } from './offset-set.ts'

export interface CursorRow {
  readonly byteLength: number
  write(writer: FieldWriter): void
}

const Kind = {
  cursor: 0,
  full: 1,
  page: 2,
  error: 3,
  failure: 4,
  cut: 5,
  moved: 6,
  resets: 7,
  unparked: 8,
} as const
const [cursorBytes, fullBytes, pageBytes, errorBytes] = [32, 16, 8 + 4 * pageWords, 2]
const [movedBytes, resetsBytes, unparkedBytes] = [8, 16, 8]
export const cursorRowBytesMax = 1024

export function rowCountOf(cursor: Cursor): number {
  const { passed, unparked, failures, cuts, moved, resets } = cursor
  const own = 1 + (moved > 0 ? 1 : 0) + (resets.count > 0 ? 1 : 0)
  const ofSets = passed.spans.length + (parkedCount(cursor) > 0 ? 1 + unparked.spans.length : 0)
  return own + ofSets + failures.errors.length + failures.all.length + cuts.length
}

export function byteLengthOf(cursor: Cursor): number {
  const { passed, unparked, failures, cuts } = cursor
  const ofParked = parkedCount(cursor) > 0 ? unparkedBytes + spanBytesOf(unparked) : 0
  const ofSpans = spanBytesOf(passed) + ofParked
  const ofTexts = failures.errors.length * errorBytes + failures.textBytes
  const ofOthers = failures.all.length * failureBytes + cuts.length * cutBytes
  const own =
    cursorBytes + (cursor.moved > 0 ? movedBytes : 0) + (cursor.resets.count > 0 ? resetsBytes : 0)
  return rowCountOf(cursor) + own + ofSpans + ofTexts + ofOthers
}

function spanBytesOf({ pages, spans }: OffsetSet): number {
  return pages * pageBytes + (spans.length - pages) * fullBytes
}

function* spanRowsOf({ spans }: OffsetSet): Generator<CursorRow> {
  for (const { from, to, bits } of spans) {
    yield row(bits ? Kind.page : Kind.full, bits ? pageBytes : fullBytes, (writer) => {
      writer.uint64(from)
      if (bits === undefined) writer.uint64(to)
      else for (const word of bits) writer.uint32(word)
    })
  }
}

export function* rowsOf(cursor: Cursor): Generator<CursorRow> {
  const { passed, unparked, failures } = cursor
  if (parkedCount(cursor) > 0) {
    yield* spanRowsOf(unparked)
    yield row(Kind.unparked, unparkedBytes, (writer) => writer.uint64(unparked.floor))
  }
  yield* spanRowsOf(passed)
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
  yield row(Kind.cursor, cursorBytes, (writer) => {
    for (const field of [cursor.groupId, passed.floor, cursor.seenMs, cursor.lost])
      writer.uint64(field)
  })
}

function row(kind: number, byteLength: number, write: CursorRow['write']): CursorRow {
  return {
    byteLength: 1 + byteLength,
    write: (writer) => {
      writer.uint8(kind)
      write(writer)
    },
  }
}

export class CursorReader {
  readonly #spans: Span[] = []
  readonly #errors: ErrorText[] = []
  readonly #failures: Failure[] = []
  readonly #cuts: Cut[] = []
  #moved = 0
  #resets: Resets = noResets
  #unparked = everyOffset

  /** Takes one row; gives the cursor that it ends. */
  read(reader: FieldReader): Cursor | undefined {
    const kind = reader.uint8()
    if (kind === Kind.cursor) return this.#cursor(reader)
    if (kind === Kind.full) this.#spans.push(fullSpan(reader.uint64(), reader.uint64()))
    else if (kind === Kind.page) this.#spans.push(pageSpan(reader.uint64(), readBits(reader)))
    else if (kind === Kind.error) this.#errors.push(errorText(reader.string()))
    else if (kind === Kind.failure) this.#failures.push(readFailure(reader, this.#errors))
    else if (kind === Kind.cut) this.#cuts.push(readCut(reader))
    else if (kind === Kind.moved) this.#moved = reader.uint64()
    else if (kind === Kind.resets)
      this.#resets = { count: reader.uint64(), endOffset: reader.uint64() }
    else if (kind === Kind.unparked)
      this.#unparked = new OffsetSet(reader.uint64(), this.#spans.splice(0))
    else throw unreadable(`row of kind ${kind}`)
    return undefined
  }

  #cursor(reader: FieldReader): Cursor {
    const [all, errors] = [this.#failures.splice(0), this.#errors.splice(0)]
    const [moved, resets, unparked] = [this.#moved, this.#resets, this.#unparked]
    this.#unparked = everyOffset
    this.#resets = noResets
    this.#moved = 0
    return {
      groupId: reader.uint64(),
      passed: new OffsetSet(reader.uint64(), this.#spans.splice(0)),
      unparked,
      failures: all.length === 0 ? Failures.none : new Failures(all, errors),
      cuts: this.#cuts.splice(0),
      seenMs: reader.uint64(),
      lost: reader.uint64(),
      moved,
      resets,
    }
  }
}

function readBits(reader: FieldReader): Uint32Array {
  return Uint32Array.from({ length: pageWords }, () => reader.uint32())
}
