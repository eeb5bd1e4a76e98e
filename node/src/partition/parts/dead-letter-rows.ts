// Defines the rows of dead-letters.ts and their encoding in a checkpoint. With them, every replica
// of `$dlq.<group>` can count, order and select dead letters without reading the records. Rows are
// immutable. The format is big-endian:
//
//   row = count:uint16 *uint64                                          ; a page
//       | 0:uint16 group:uint64 partition:uint64 arrived:uint64 dead:uint64
//       | 65535:uint16 set-row      ; from level 6 on: of the next tally's endings (../cursors/set-rows.ts)

import type { FieldReader, FieldWriter } from '@quorate/protocol'
import { outOfBounds, required } from '../../observe/invariants.ts'
import { unreadable } from '../cursors/cursor-fields.ts'
import type { Endings } from '../cursors/endings.ts'
import {
  type CursorRow,
  endingsRowsOf,
  endingsSizeOf,
  type SetReader,
} from '../cursors/set-rows.ts'

export interface IndexedDeadLetter {
  /** The offset of the copy in the dead-letter queue. */
  readonly offset: number
  readonly groupId: number
  readonly originPartition: number
  readonly originOffset: number
  readonly failedMs: number
  /**
   * The number of dead letters from the same group and partition that arrived before this one. It is 0 for a
   * record that failed again after a replay.
   */
  readonly serial: number
  readonly isDecodable: boolean
}

/** A page packs dead letters with neighbouring offsets into one typed array, which saves an object for each. */
export interface DeadLetterPage {
  readonly number: number
  /** Invariant: the array holds at least one dead letter, and is sorted by offset. */
  readonly fields: Float64Array
  readonly oldestMs: number
  readonly newestMs: number
}

const pageDeadLetters = 128
export const deadLetterFields = 7

export function pageNumberOf(offset: number): number {
  return Math.floor(offset / pageDeadLetters)
}

export function pageOf(deadLetters: readonly IndexedDeadLetter[]): DeadLetterPage {
  const fields = new Float64Array(deadLetters.length * deadLetterFields)
  for (const [at, deadLetter] of deadLetters.entries()) {
    const { offset, groupId, originPartition, originOffset, failedMs, serial } = deadLetter
    const row = [offset, groupId, originPartition, originOffset, failedMs, serial]
    fields.set([...row, deadLetter.isDecodable ? 1 : 0], at * deadLetterFields)
  }
  const times = deadLetters.map(({ failedMs }) => failedMs)
  const number = pageNumberOf(required(deadLetters[0], 'a page has a dead letter').offset)
  return { number, fields, oldestMs: Math.min(...times), newestMs: Math.max(...times) }
}

export function deadLettersOf({ fields }: Pick<DeadLetterPage, 'fields'>): IndexedDeadLetter[] {
  const deadLetters: IndexedDeadLetter[] = []
  for (let at = 0; at < fields.length; at += deadLetterFields)
    deadLetters.push(deadLetterAt(fields, at))
  return deadLetters
}

/** Returns the dead letter whose fields begin at `at`. */
export function deadLetterAt(fields: Float64Array, at: number): IndexedDeadLetter {
  return {
    offset: fields[at] ?? outOfBounds(),
    groupId: fields[at + 1] ?? outOfBounds(),
    originPartition: fields[at + 2] ?? outOfBounds(),
    originOffset: fields[at + 3] ?? outOfBounds(),
    failedMs: fields[at + 4] ?? outOfBounds(),
    serial: fields[at + 5] ?? outOfBounds(),
    isDecodable: fields[at + 6] === 1,
  }
}

/** The counts of the dead letters that came from one partition for one group. */
export interface Tally {
  readonly groupId: number
  readonly partition: number
  /**
   * The number of dead letters that have arrived in `$dlq.<group>`. If the source partition's `Cursor.moved` is
   * higher, the rest are in transit.
   */
  readonly arrived: number
  readonly dead: number
  /** The dead letters that were dropped, skipped or lost here, by their original offsets. */
  readonly endings?: Endings
}

export type DeadLetterRow = DeadLetterPage | Tally | CursorRow

const ofEndings = 0xffff

export function rowsOfTally(tally: Tally): DeadLetterRow[] {
  return [...endingsRowsOf(tally.endings), tally]
}

export function tallyBytes(tally: Tally): number {
  const { count, byteLength } = endingsSizeOf(tally.endings)
  return deadLetterRowBytes(tally) + 2 * count + byteLength
}

export const deadLetterRowBytesMax: number = 2 + 8 * deadLetterFields * pageDeadLetters

export function deadLetterRowBytes(row: DeadLetterRow): number {
  if ('write' in row) return 2 + row.byteLength
  return 2 + ('fields' in row ? row.fields.byteLength : 32)
}

export function writeDeadLetterRow(writer: FieldWriter, row: DeadLetterRow): void {
  if ('write' in row) {
    writer.uint16(ofEndings)
    row.write(writer)
    return
  }
  writer.uint16('fields' in row ? row.fields.length / deadLetterFields : 0)
  const fields = 'fields' in row ? row.fields : [row.groupId, row.partition, row.arrived, row.dead]
  for (const field of fields) writer.uint64(field)
}

/** Decodes one checkpoint row. For a row of a tally's `endings`, it returns undefined and keeps the data in `sets`. */
export function readDeadLetterRow(
  reader: FieldReader,
  sets: SetReader,
): DeadLetterPage | Tally | undefined {
  const count = reader.uint16()
  if (count === ofEndings) {
    sets.read(reader.uint8(), reader)
    return undefined
  }
  const next = (): number => reader.uint64()
  if (count === 0) {
    const tally = { groupId: next(), partition: next(), arrived: next(), dead: next() }
    const endings = sets.takeEndings()
    return endings === undefined ? tally : { ...tally, endings }
  }
  if (count > pageDeadLetters) throw unreadable(`a page of ${count} dead letters is too large`)
  return pageOf(
    deadLettersOf({ fields: Float64Array.from({ length: count * deadLetterFields }, next) }),
  )
}
