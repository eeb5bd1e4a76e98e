// The store for PostgreSQL. Takes the user's pool by its shape, so nothing here depends on a driver.
import { invalid, shown } from '../../arguments.ts'
import { publicStore } from '../public-store.ts'
import { SqlStore } from '../sql-store.ts'
import type { DatabaseStore, StoreOptions } from '../store.ts'
import { storeLimits } from '../store-limits.ts'
import { tableSettings } from '../table.ts'
import type { Pool } from './connection.ts'
import { PostgresTable } from './postgres-table.ts'

/** A pool of `pg`, or anything like it. */
export interface PostgresPool<PoolClient> {
  connect(): Promise<PoolClient>
  connect(callback: (...results: never[]) => void): void
}

/**
 * `tx` is a client of the pool inside a transaction; BEGIN and COMMIT are not for you. Two connections of
 * the pool stay free for the rest of the program. Work that meets a serialisation failure or a deadlock
 * runs again: up to 100 times within 30 s, and 3 times however long it takes.
 */
export function postgresStore<PoolClient>(
  pool: PostgresPool<PoolClient>,
  options: StoreOptions = {},
): DatabaseStore<PoolClient> {
  if (typeof pool?.connect !== 'function') {
    // A text may be an address with its password.
    const given = typeof pool === 'string' ? 'a text' : shown(pool)
    throw invalid(`postgresStore: pool is ${given}, not a Pool of pg`)
  }
  const table = new PostgresTable(
    pool as unknown as Pool,
    tableSettings('postgresStore', options, 2),
  )
  const told = Number((pool as { options?: { max?: unknown } }).options?.max)
  const size = Math.max(1, (told || storeLimits.poolConnections) - storeLimits.freeConnections)
  return publicStore(new SqlStore(table, pool, size)) as DatabaseStore<PoolClient>
}
