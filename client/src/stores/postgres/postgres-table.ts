// The statements of a store in PostgreSQL. All rests on one fact: an insert waits for the open transaction
// that has inserted the same key. Nothing outlasts a transaction in the session, as pgbouncer demands.
import { QuorateError } from '@quorate/protocol'
import type { Caller } from '../caller.ts'
import type { StoreEntry, StoreResult } from '../store.ts'
import { aborted, codeOf, textOf } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'
import {
  columns,
  keptResult,
  type Row,
  type Steps,
  type Table,
  type TableSettings,
} from '../table.ts'
import { type Connection, type Pool, type PoolClient, withConnection } from './connection.ts'
import { type FoundTable, findTable } from './find-table.ts'
import { beginHeartbeat, LentClient } from './lent-client.ts'

interface ClaimedRow extends Row {
  /** Inserted by the open transaction. */
  readonly isOwn: boolean
  /** The transaction that has written it. */
  readonly writer: string
}

interface Unanswered {
  readonly state: 'unanswered'
  readonly writer: string
  readonly error: unknown
}

const lockNotAvailable = '55P03'
const longestLockMs = 2 ** 31 - 1
/** Errors of COMMIT that only a rollback gives: of deferred constraints, triggers and conflicts. */
const refusedCommit = /^(?:22|23|P0|40(?!003))/
const given = 'signature, result, xmin::text as writer'
const values = `($1, $2, $3, now(), clock_timestamp() + $4::float8 * interval '1 millisecond')`

export class PostgresTable implements Table<PoolClient> {
  readonly #pool: Pool
  readonly #settings: TableSettings
  #found: FoundTable | undefined

  constructor(pool: Pool, settings: TableSettings) {
    this.#pool = pool
    this.#settings = settings
  }

  async id(caller: Caller): Promise<string> {
    return this.#found?.id ?? this.#connected(caller, async () => this.#found!.id)
  }

  async once(entry: StoreEntry, steps: Steps<PoolClient>, caller: Caller): Promise<StoreResult> {
    const end = await this.#connected(caller, (connection) => this.#run(connection, entry, steps))
    if (end.state !== 'unanswered') return end
    const row = await this.#connected(caller, (other) => this.#claim(other, entry.key)).catch(
      () => undefined,
    )
    if (row?.isOwn) throw aborted('PostgreSQL has not committed', end.error)
    if (row !== undefined) return keptResult(entry.key, row, row.writer === end.writer)
    const detail = `PostgreSQL has not answered COMMIT: ${textOf(end.error)}`
    throw new QuorateError('QUORATE_TIMEOUT', detail, { cause: end.error })
  }

  fence(key: string, caller: Caller): Promise<Row | undefined> {
    return this.#connected(caller, async (connection) => {
      const row = await this.#claim(connection, key)
      return row?.isOwn && !(await connection.commit()) ? undefined : row
    })
  }

  async remove(keys: readonly string[], caller: Caller): Promise<void> {
    await this.#connected(caller, (connection) => this.#delete(connection, '$1::text[]', [keys]))
  }

  #connected<Result>(
    caller: Caller,
    run: (connection: Connection) => Promise<Result>,
  ): Promise<Result> {
    return withConnection(this.#pool, caller, async (connection) => {
      this.#found ??= await findTable(connection, this.#settings.name)
      return run(connection)
    })
  }

  async #run(
    connection: Connection,
    entry: StoreEntry,
    steps: Steps<PoolClient>,
  ): Promise<StoreResult | Unanswered> {
    await this.#sweep(connection)
    const claimed = await this.#claim(connection, entry.key, entry)
    if (claimed === undefined) return { state: 'in-progress' }
    if (!claimed.isOwn) return keptResult(entry.key, claimed)
    const endHeartbeat = beginHeartbeat(connection)
    let { writer } = claimed
    let result: string
    try {
      result = await new LentClient(connection).run(steps.work)
      writer = (await this.#keep(connection, entry, result)) ?? writer
      connection.throwIfLost()
      await steps.beforeCommit?.()
    } finally {
      endHeartbeat()
    }
    connection.caller.signal?.throwIfAborted()
    const { signature } = entry
    try {
      if (await connection.commit()) return { state: 'done', first: true, signature, result }
    } catch (error) {
      if (refusedCommit.test(codeOf(error))) throw error
      return { state: 'unanswered', writer, error }
    }
    throw aborted('PostgreSQL has answered COMMIT with ROLLBACK, because a statement had failed')
  }

  /** Begins a transaction and inserts the key: without `entry` as rolled back. Undefined: it is locked. */
  async #claim(
    connection: Connection,
    key: string,
    entry?: StoreEntry,
  ): Promise<ClaimedRow | undefined> {
    const { name } = this.#found!
    const waitMs = entry?.waitMs ?? storeLimits.decideLockMs
    const lockMs = Math.min(Math.max(waitMs, storeLimits.shortestLockMs), longestLockMs)
    const usualLock = await connection.begin(lockMs, entry ? 'default' : 'read committed')
    const row = entry
      ? [entry.signature, '', this.#settings.expiry.keepMsOf(key)]
      : ['', null, this.#settings.expiry.fenceKeepMsOf(key)]
    const insert = `insert into ${name} (${columns}) values ${values} on conflict (key) do nothing
      returning ${given}, set_config('lock_timeout', $5, true)`
    const select = `select ${given} from ${name} where key = $1`
    const claim = async (): Promise<ClaimedRow | undefined> => {
      const [own] = (await connection.query<ClaimedRow>(insert, [key, ...row, usualLock], lockMs))
        .rows
      const found = own ?? (await connection.query<ClaimedRow>(select, [key])).rows[0]
      return found && { ...found, isOwn: own !== undefined }
    }
    try {
      // An old row may be removed between the two statements.
      return (await claim()) ?? (await claim())
    } catch (error) {
      if (codeOf((error as Error | undefined)?.cause) === lockNotAvailable) return undefined
      throw error
    }
  }

  /** Writes the result, and lets `keep` count from here. Gives the row's writer, if it has changed the row. */
  async #keep(
    connection: Connection,
    { key, signature }: StoreEntry,
    result: string,
  ): Promise<string | undefined> {
    const keepMs = this.#settings.expiry.keepMsOf(key)
    if (result === '' && keepMs === null) return undefined
    // An UPDATE would read the index, and serializable transactions with other keys would conflict.
    const write = `insert into ${this.#found!.name} (${columns}) values ${values} on conflict (key)
      do update set result = excluded.result, expires_at = excluded.expires_at
      returning xmin::text as writer`
    const { rows } = await connection.query<ClaimedRow>(write, [key, signature, result, keepMs])
    return rows[0]!.writer
  }

  async #sweep(connection: Connection): Promise<void> {
    const { expiry, name } = this.#settings
    const { caller, running } = connection
    if (!expiry.beginsSweep(caller)) return
    const old = `array(select key from ${this.#found!.name} where expires_at < now()
      order by expires_at limit ${storeLimits.removedRows} for update skip locked)`
    try {
      expiry.swept(await this.#delete(connection, old))
    } catch (error) {
      if (running.size > 0) throw error
      await connection.query('rollback')
      caller.warn?.('QUORATE_TRANSACTION_ABORTED', `old rows stay in ${name}: ${textOf(error)}`)
    }
  }

  async #delete(connection: Connection, keys: string, parameters?: unknown[]): Promise<number> {
    await connection.begin(storeLimits.decideLockMs, 'read committed')
    const sql = `delete from ${this.#found!.name} where key = any(${keys})`
    const { rowCount } = await connection.query(sql, parameters)
    await connection.commit()
    return rowCount ?? 0
  }
}
