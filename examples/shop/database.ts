// Opens the PostgreSQL database at DATABASE_URL, or an SQLite file if that variable is not set. The rest
// of the shop uses SQL that both understand. Your own program would call its driver directly.
import { DatabaseSync } from 'node:sqlite'
import { type DatabaseStore, postgresStore, sqliteStore } from '@quorate/client'
import { Pool, type PoolClient } from 'pg'
import { openDatabase } from '../stage/story.ts'
import type { Order } from './topics.ts'

type Connection = Pool | PoolClient | DatabaseSync

const connectionString = process.env['DATABASE_URL']

export const database: Pool | DatabaseSync = connectionString
  ? new Pool({ connectionString, allowExitOnIdle: true }).on('error', console.error)
  : openDatabase('shop.db')

export const store: DatabaseStore<Connection> =
  database instanceof Pool ? postgresStore(database) : sqliteStore(database)

/** Runs a statement whose parameters are written `$1`, `$2` and so on, and returns its rows. */
export async function query<Row>(
  connection: Connection,
  sql: string,
  values: (string | number)[] = [],
): Promise<Row[]> {
  if (!(connection instanceof DatabaseSync)) return (await connection.query(sql, values)).rows
  const named = Object.fromEntries(values.map((value, index) => [`$${index + 1}`, value]))
  return connection.prepare(sql).all(named) as Row[]
}

/** Notes an order's new status in the transaction that sends its event, so that reconcile.ts can send that again. */
export async function addToHistory(tx: Connection, { id, status }: Order): Promise<void> {
  await query(tx, 'insert into shop_history values ($1, $2, $3)', [id, status, Date.now()])
}
