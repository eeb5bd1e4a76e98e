// The SQLite store and its SQL statements. The user's database is described by a structural type, so
// `node:sqlite` is not imported. SQLite allows one writer, so at most one of the store's transactions is open
// at a time. Times are milliseconds since 1970, and the row with the empty key identifies the database.

import { statSync } from 'node:fs'
import { invalid, shown } from '../../common/arguments.ts'
import type { StoreCaller } from '../caller.ts'
import type { NoteRange } from '../notes.ts'
import { publicStore } from '../public-store.ts'
import { SqlStore } from '../sql-store.ts'
import type { DatabaseStore, StoreEntry, StoreOptions, StoreResult } from '../store.ts'
import { aborted, DatabaseChanged, textOf } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'
import {
  columns,
  committedFence,
  drawId,
  keptResult,
  type OnceSteps,
  otherTable,
  type RowExpiry,
  type StoreRow,
  type StoreTable,
  type TableSettings,
  tableGone,
  tableSettings,
} from '../table.ts'
import { type DriverDatabase, SqliteConnection } from './connection.ts'
import { lendDatabase } from './lent-database.ts'

/**
 * A `DatabaseSync` of `node:sqlite`, or an object with the same methods, such as a better-sqlite3 database.
 */
export interface SqliteDatabase {
  exec(sql: string): void
  prepare(sql: string): object
}

/**
 * Creates a store on an SQLite connection of `node:sqlite` or better-sqlite3. Pass it to
 * `client.consume`, `client.producer` or `runOnce`. The store creates its table on first use and
 * runs one transaction at a time.
 *
 * Give the store a connection that nothing else uses. It sets the busy timeout to 0, and changes
 * `synchronous` and `journal_mode` if a commit would otherwise not survive a power cut.
 *
 * Your work gets `tx`, the connection inside an open transaction. Return to commit, or throw to
 * roll back: `tx` refuses BEGIN, COMMIT and ROLLBACK. Statements prepared on `tx` cannot be used
 * after the work has ended.
 *
 * Throws QUORATE_INVALID_ARGUMENT if `database` is not such a connection or an option is invalid.
 *
 * @example
 * const store = sqliteStore(new DatabaseSync('shop.db'))
 * await client.consume(orders, { group: 'billing', store }, ({ value }, tx) => {
 *   tx.prepare('insert into invoices (order_id) values (?)').run(value.id)
 * })
 */
export function sqliteStore<Database extends SqliteDatabase>(
  database: Database,
  options: StoreOptions = {},
): DatabaseStore<Database> {
  if (typeof database?.exec !== 'function' || typeof database.prepare !== 'function') {
    throw invalid(`sqliteStore: database is ${shown(database)}, not a DatabaseSync of node:sqlite`)
  }
  const table = new SqliteTable(
    database as DriverDatabase,
    tableSettings('sqliteStore', options, 1),
  )
  return publicStore(new SqlStore(table, database, 1)) as unknown as DatabaseStore<Database>
}

class SqliteTable implements StoreTable<DriverDatabase> {
  readonly #connection: SqliteConnection
  readonly #name: string
  readonly #expiry: RowExpiry
  /**
   * Whether the table is known to exist. It is set once a transaction that created or found the table has
   * committed.
   */
  #exists = false

  constructor(database: DriverDatabase, { name, expiry }: TableSettings) {
    this.#connection = new SqliteConnection(database)
    this.#name = name
    this.#expiry = expiry
  }

  /**
   * Returns the database id. It is random, because different machines can use the same file path. It is
   * stored with the file's inode number, so that a copy of the file gets a new id.
   */
  async id(caller: StoreCaller): Promise<string> {
    const id = await this.#transaction(caller, storeLimits.answerMs, () => {
      const main = `select file from pragma_database_list where name = 'main'`
      const [file] = this.#connection.get<[string]>(main)!
      const signature = file === '' ? '' : String(statSync(file, { bigint: true }).ino)
      const known = this.#row('')
      if (known?.signature === signature) return known.result!
      const result = drawId('sqlite', caller)
      this.#delete('')
      this.#insert('', { signature, result }, caller)
      return result
    })
    if (id === undefined) throw locked()
    return id
  }

  async once(
    entry: StoreEntry,
    steps: OnceSteps<DriverDatabase>,
    caller: StoreCaller,
  ): Promise<StoreResult> {
    const { key, signature, waitMs } = entry
    const done = await this.#transaction(caller, waitMs, async () => {
      this.#expectId(steps.databaseId)
      this.#sweep(caller)
      const row = this.#row(key)
      if (row !== undefined) return keptResult(key, row)
      const result = await lendDatabase(this.#connection.database, caller.signal, steps.work)
      this.#insert(key, { signature, result }, caller, this.#expiry.keepMsOf(key))
      if (steps.fenceKey !== undefined) this.#insert(steps.fenceKey, committedFence, caller)
      const noteKey = steps.noteKey?.()
      if (noteKey !== undefined) {
        this.#delete(noteKey)
        this.#insert(noteKey, { signature: '', result: '' }, caller, this.#expiry.keepMsOf(key))
      }
      await steps.beforeCommit?.()
      return keptResult(key, { signature, result }, true)
    })
    return done ?? { state: 'in-progress' }
  }

  fence(key: string, caller: StoreCaller, databaseId?: string): Promise<StoreRow | undefined> {
    const keepMs = this.#expiry.fenceKeepMsOf(key)
    return this.#transaction(caller, storeLimits.decideLockMs, () => {
      this.#expectId(databaseId)
      return this.#row(key) ?? this.#insert(key, { signature: '', result: null }, caller, keepMs)
    })
  }

  async remove(keys: readonly string[], caller: StoreCaller): Promise<void> {
    const removed = await this.#transaction(caller, storeLimits.decideLockMs, () =>
      keys.map((key) => this.#delete(key)),
    )
    if (removed === undefined) throw locked()
  }

  async notes({ after, before, limit }: NoteRange, caller: StoreCaller): Promise<string[]> {
    const sql = `select json_group_array(key) from
      (select key from "${this.#name}" where key > ? and key < ? order by key limit ${limit})`
    const keys = await this.#transaction(caller, storeLimits.decideLockMs, () =>
      this.#connection.get<[string]>(sql, after, before),
    )
    if (keys === undefined) throw locked()
    return (JSON.parse(keys[0]) as string[]).sort()
  }

  async #transaction<Result>(
    caller: StoreCaller,
    waitMs: number,
    run: () => Result | Promise<Result>,
  ): Promise<Result | undefined> {
    const result = await this.#connection.transaction(caller, waitMs, () => {
      if (this.#exists) this.#expectTable(caller)
      else this.#create()
      return run()
    })
    this.#exists ||= result !== undefined
    return result
  }

  #expectTable(caller: StoreCaller): void {
    try {
      this.#connection.get(`select 1 from "${this.#name}" limit 0`)
    } catch (error) {
      if (!textOf(error).includes('no such table')) throw error
      this.#exists = false
      throw tableGone(this.#name, error, caller)
    }
  }

  #expectId(databaseId: string | undefined): void {
    if (databaseId !== undefined && this.#row('')?.result !== databaseId) {
      throw new DatabaseChanged()
    }
  }

  #create(): void {
    const name = this.#name
    this.#connection.run(`create table if not exists "${name}" (
      key text not null primary key,
      signature text not null,
      result text,
      created_at integer not null,
      expires_at integer
    )`)
    try {
      this.#connection.get(`select ${columns} from "${name}" limit 0`)
    } catch (error) {
      throw otherTable(name, error)
    }
    this.#connection.run(`create index if not exists "${name}_expires_at"
      on "${name}" (expires_at) where expires_at is not null`)
  }

  #row(key: string): StoreRow | undefined {
    const sql = `select signature, result from "${this.#name}" where key = ?`
    const values = this.#connection.get<[string, string | null]>(sql, key)
    return values && { signature: values[0], result: values[1] }
  }

  #insert(
    key: string,
    row: StoreRow,
    { host }: StoreCaller,
    keepMs: number | null = null,
  ): StoreRow {
    const nowMs = host.wallMs()
    const sql = `insert into "${this.#name}" (${columns}) values (?, ?, ?, ?, ?)`
    const expiresMs = keepMs === null ? null : nowMs + keepMs
    this.#connection.run(sql, key, row.signature, row.result, nowMs, expiresMs)
    return row
  }

  #delete(key: string): number {
    return this.#connection.run(`delete from "${this.#name}" where key = ?`, key)
  }

  #sweep(caller: StoreCaller): void {
    if (!this.#expiry.beginsSweep(caller)) return
    const sql = `delete from "${this.#name}" where key in
      (select key from "${this.#name}" where expires_at <= ? limit ${storeLimits.removedRows})`
    this.#expiry.swept(this.#connection.run(sql, caller.host.wallMs()))
  }
}

function locked(): Error {
  return aborted('another connection keeps the SQLite file locked')
}
