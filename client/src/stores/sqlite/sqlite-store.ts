// The store for SQLite. Takes the user's database by its shape, so nothing here imports `node:sqlite`.
import { invalid, shown } from '../../arguments.ts'
import { publicStore } from '../public-store.ts'
import { SqlStore } from '../sql-store.ts'
import type { DatabaseStore, StoreOptions } from '../store.ts'
import { tableSettings } from '../table.ts'
import type { Database as UsedDatabase } from './connection.ts'
import { SqliteTable } from './sqlite-table.ts'

/** `DatabaseSync` of `node:sqlite`, or anything like it. */
export interface SqliteDatabase {
  exec(sql: string): void
  prepare(sql: string): object
}

/**
 * Takes a `DatabaseSync` that nobody else uses, and runs one transaction at a time on it. The store sets
 * its busy time-out to 0 and raises `synchronous`, so that a commit survives a power cut. Do not run BEGIN
 * or COMMIT yourself. Statements that `tx` has prepared end with the transaction.
 */
export function sqliteStore<Database extends SqliteDatabase>(
  database: Database,
  options: StoreOptions = {},
): DatabaseStore<Database> {
  if (typeof database?.exec !== 'function' || typeof database.prepare !== 'function') {
    throw invalid(`sqliteStore: database is ${shown(database)}, not a DatabaseSync of node:sqlite`)
  }
  const table = new SqliteTable(database as UsedDatabase, tableSettings('sqliteStore', options, 1))
  return publicStore(new SqlStore(table, database, 1)) as unknown as DatabaseStore<Database>
}
