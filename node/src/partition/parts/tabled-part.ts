// The base class of parts that consist of tables and counters. It layers them for the end of the
// log, and freezes them into one checkpoint section. A subclass defines only its rows and what each
// change of a compound entry does to them. The format is big-endian:
//
//   row = table:uint8(from 1) key-and-value | 0:uint8 jumps:uint64 *counter:uint64
import { type FieldReader, type FieldWriter, QuorateError } from '@quorate/protocol'
import { outOfBounds, required } from '../../observe/invariants.ts'
import { PackedTable, type RowPacking } from '../tables/packed-table.ts'
import { type Row, type Rows, Table } from '../tables/table.ts'
import { type LayeredTable, TableLayer } from '../tables/table-layer.ts'
import type { HeldChange } from './held-change.ts'
import type { ChangeStep, Part, PartStep, Section } from './part.ts'

export interface RowFormat<Key, Value> {
  /** Returns the encoded size of the key and the value. */
  bytesOf(value: Value): number
  write(fields: FieldWriter, key: Key, value: Value): void
  read(fields: FieldReader): readonly [Key, Value]
  /** If this is given, the table is kept outside the heap. All of its rows must then have the same size. */
  readonly packing?: RowPacking<Key, Value>
}

interface OwnTable {
  readonly format: RowFormat<unknown, unknown>
  readonly table: Rows<unknown, unknown> & LayeredTable<unknown, unknown>
  /** The table itself, or a copy-on-write overlay of it. */
  readonly rows: Rows<unknown, unknown>
}

/** A row of the checkpoint, with the index of its table. An element without `row` stands for the counters. */
type SectionRow = readonly [table: number, row?: Pick<Row<unknown, unknown>, 'key' | 'value'>]

/**
 * The maximum number of expired rows to remove per log entry. It exceeds the number that an entry can add. All
 * replicas must use the same value.
 */
export const sweptRowsMax = 2048

/** Caches the result of `rowSizerOf` for each row format, so that thousands of tables do not each allocate a closure. */
const rowSizers = new WeakMap<object, (value: unknown) => number>()

/** Returns a function that gives the size of a row in a checkpoint, including the number of its table. */
function rowSizerOf(format: RowFormat<unknown, unknown>): (value: unknown) => number {
  let sizer = rowSizers.get(format)
  if (sizer === undefined) {
    sizer = (value) => 1 + format.bytesOf(value)
    rowSizers.set(format, sizer)
  }
  return sizer
}

export abstract class TabledPart<Counter extends string = never> implements Part<void> {
  protected readonly counters: Record<Counter | 'jumpsMs', number>
  readonly #below: TabledPart<Counter> | undefined
  #tables: readonly OwnTable[] = []

  /** If `below` is given, this part is a copy-on-write overlay of it. */
  constructor(counters: Record<Counter, 0>, below: TabledPart<Counter> | undefined) {
    this.#below = below
    this.counters = { jumpsMs: 0, ...counters, ...below?.counters }
  }

  abstract layer(): Part<void>
  abstract change(change: HeldChange, step: ChangeStep): string | undefined
  /** Whether `sweep` has something to do at this log time. */
  abstract hasExpired(logTimeMs: number): boolean
  /** Removes the oldest row, or moves it to the back if it is still needed. */
  protected abstract sweep(logTimeMs: number): void

  /** Declares a table. Checkpoints number the tables in call order, so never reorder the calls. */
  protected table<Key, Value>(format: RowFormat<Key, Value>): Rows<Key, Value> {
    const below =
      this.#below &&
      required(this.#below.#tables[this.#tables.length], 'a layer declares the tables of its part')
        .table
    const bytesOf = rowSizerOf(format)
    const table: OwnTable['table'] =
      below ?? (format.packing ? new PackedTable(format.packing, bytesOf) : new Table(bytesOf))
    const rows = below === undefined ? table : new TableLayer(table)
    // `push` would reserve room for 16 more tables, in each of a node's many parts.
    this.#tables = this.#tables.concat({ format, table, rows })
    return rows as Rows<Key, Value>
  }

  /** Returns log time without the jumps of the wall clock, so that a jump makes nothing expire. */
  protected steadyMs(logTimeMs: number): number {
    return logTimeMs - this.counters.jumpsMs
  }

  /** The encoded size of the rows. It excludes the counters, so that it is 0 for an empty part, which `apply` skips. */
  get byteLength(): number {
    let byteLength = 0
    for (const { rows } of this.#tables) byteLength += rows.byteLength
    return byteLength
  }

  objection(_step: PartStep): string | undefined {
    return undefined
  }

  apply({ entry: { appendTimeMs }, clockJumpMs }: PartStep): void {
    if (this.byteLength === 0) return
    this.counters.jumpsMs += clockJumpMs
    for (let left = sweptRowsMax; left > 0 && this.hasExpired(appendTimeMs); left -= 1)
      this.sweep(appendTimeMs)
  }

  freeze(): Section<SectionRow> {
    const tables = this.#tables
    const frozen = tables.map(({ table }) => table.freeze())
    const counters = Object.values<number>(this.counters)
    const counterBytes = counters.some((value) => value !== 0) ? 1 + 8 * counters.length : 0
    function* rows(): Generator<SectionRow> {
      if (counterBytes > 0) yield [-1]
      for (const [at, ofTable] of frozen.entries()) for (const row of ofTable) yield [at, row]
    }
    return {
      count: tables.reduce((sum, { table }) => sum + table.size, counterBytes > 0 ? 1 : 0),
      byteLength: this.byteLength + counterBytes,
      rows: { [Symbol.iterator]: rows },
      bytesOf: ([at, row]) =>
        row ? (tables[at] ?? outOfBounds()).table.bytesOf(row.value) : counterBytes,
      write: (fields, [at, row]) => {
        fields.uint8(at + 1)
        if (row === undefined) for (const value of counters) fields.uint64(value)
        else (tables[at] ?? outOfBounds()).format.write(fields, row.key, row.value)
      },
    }
  }

  restore(fields: FieldReader): void {
    const number = fields.uint8()
    const own = this.#tables[number - 1]
    if (own !== undefined) own.table.set(...own.format.read(fields))
    else if (number > 0)
      throw new QuorateError('QUORATE_STORAGE_DAMAGED', `checkpoint: unknown table ${number}`)
    else
      for (const name of Object.keys(this.counters))
        this.counters[name as Counter] = fields.uint64()
  }
}
