// The rows of parts/letters.ts, and their bytes in a checkpoint. Big-endian:
//
//   row = count:uint16 *uint64                                          ; a page: letter-page.ts
//       | 0:uint16 group:uint64 partition:uint64 arrived:uint64 dead:uint64
import type { FieldReader, FieldWriter } from '@quorate/protocol'
import { unreadable } from '../cursors/cursor-fields.ts'
import { type LetterPage, letterFields, lettersOf, pageLetters, pageOf } from './letter-page.ts'

/** The dead letters that one partition has given for one group. */
export interface Tally {
  readonly groupId: number
  readonly partition: number
  /** So far. What the cursor there counts as moved beyond it is on its way. */
  readonly arrived: number
  readonly dead: number
}

export type LetterRow = LetterPage | Tally

export const letterRowBytesMax: number = 2 + 8 * letterFields * pageLetters

export function letterRowBytes(row: LetterRow): number {
  return 2 + ('fields' in row ? row.fields.byteLength : 32)
}

export function writeLetterRow(writer: FieldWriter, row: LetterRow): void {
  writer.uint16('fields' in row ? row.fields.length / letterFields : 0)
  const fields = 'fields' in row ? row.fields : [row.groupId, row.partition, row.arrived, row.dead]
  for (const field of fields) writer.uint64(field)
}

export function readLetterRow(reader: FieldReader): LetterRow {
  const count = reader.uint16()
  const next = (): number => reader.uint64()
  if (count === 0) return { groupId: next(), partition: next(), arrived: next(), dead: next() }
  if (count > pageLetters) throw unreadable(`page of ${count} dead letters`)
  return pageOf(lettersOf({ fields: Float64Array.from({ length: count * letterFields }, next) }))
}
