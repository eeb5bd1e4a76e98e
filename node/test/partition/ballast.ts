// A part of the partition state machine whose only purpose is to make the state large, by keeping a
// row of text for each record. Tests add it to their nodes to exercise checkpoints,
// snapshots and elections at that size. It is also the shortest example of a part
// (partition/parts/part.ts).

import { type FieldReader, QuorateError } from '@quorate/protocol'
import type { Part, PartKind, PartStep, Section } from '../../src/partition/parts/part.ts'
import { partKinds } from '../../src/partition/parts/part-kinds.ts'
import { type Row, type Rows, Table } from '../../src/partition/tables/table.ts'
import { TableLayer } from '../../src/partition/tables/table-layer.ts'
import { EntryType } from '../../src/storage/log/log-entry.ts'

export interface BallastSize {
  readonly rowBytes: number
  /** Once there are this many rows, each new record replaces the oldest row. */
  readonly rowsMax: number
}

/** The bytes that a row needs for its key and the length of its text. */
const frameBytes = 6

export function ballast(size: BallastSize): PartKind<Ballast> {
  const create = (): Ballast => new Ballast(size, new Table(() => size.rowBytes))
  return { tag: 0xffff, entryTypes: [EntryType.records], rowBytesMax: size.rowBytes, create }
}

/**
 * Makes every partition in this process store filler rows that enlarge its state. Call this before
 * a node starts. Returns a function that undoes the change.
 */
export function addBallast(size: BallastSize): () => void {
  const kinds = partKinds as PartKind[]
  const kind = ballast(size)
  kinds.push(kind)
  return () => void kinds.splice(kinds.indexOf(kind), 1)
}

/**
 * A state machine part that stores a row of filler text for each record. `apply` returns the number
 * of rows.
 */
class Ballast implements Part<number> {
  readonly #size: BallastSize
  readonly #table: Table<number, string>
  readonly #rows: Rows<number, string>

  constructor(size: BallastSize, table: Table<number, string>, rows: Rows<number, string> = table) {
    this.#size = size
    this.#table = table
    this.#rows = rows
  }

  get byteLength(): number {
    return this.#rows.byteLength
  }

  objection({ header }: PartStep): string | undefined {
    if (header === undefined) return undefined
    const due = Math.min(header.baseOffset, this.#size.rowsMax)
    return this.#rows.size === due ? undefined : `${this.#rows.size} rows of ballast, not ${due}`
  }

  apply({ entry }: PartStep): number {
    const { rowBytes, rowsMax } = this.#size
    for (let offset = entry.baseOffset; offset < entry.nextOffset; offset += 1) {
      // Changing the case forces a real copy. Otherwise, padded strings would share their memory.
      const text = String(offset)
        .padEnd(rowBytes - frameBytes, 'X')
        .toLowerCase()
      this.#rows.set(offset % rowsMax, text)
    }
    return this.#rows.size
  }

  layer(): Ballast {
    return new Ballast(this.#size, this.#table, new TableLayer(this.#table))
  }

  freeze(): Section<Row<number, string>> {
    return {
      count: this.#table.size,
      byteLength: this.#table.byteLength,
      rows: this.#table.freeze(),
      bytesOf: () => this.#size.rowBytes,
      write: (writer, { key, value }) => {
        writer.uint32(key)
        writer.string(value)
      },
    }
  }

  restore(reader: FieldReader): void {
    const key = reader.uint32()
    const text = reader.string()
    if (Number.parseInt(text, 10) % this.#size.rowsMax !== key) {
      throw new QuorateError('QUORATE_STORAGE_DAMAGED', `checkpoint: ballast of row ${key}`)
    }
    this.#table.set(key, text)
  }
}
