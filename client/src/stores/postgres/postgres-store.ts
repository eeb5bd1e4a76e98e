// The PostgreSQL store and its SQL statements. The user's pool is described by a structural type, so no
// driver is imported. Correctness rests on one fact: an insert waits for any open transaction that has
// inserted the same key. No session state outlasts a transaction, as PgBouncer requires.

import { QuorateError } from '@quorate/protocol'
import { invalid, isGiven, shown } from '../../common/arguments.ts'
import { type StoreCaller, unlessAborted } from '../caller.ts'
import type { NoteRange } from '../notes.ts'
import { publicStore } from '../public-store.ts'
import { SqlStore } from '../sql-store.ts'
import type { DatabaseStore, StoreEntry, StoreOptions, StoreResult } from '../store.ts'
import { aborted, codeOf, DatabaseChanged, lasting, textOf } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'
import {
  columns,
  keptResult,
  type OnceSteps,
  otherTable,
  type StoreRow,
  type StoreTable,
  type TableSettings,
  tableGone,
  tableSettings,
} from '../table.ts'
import {
  type Pool,
  type PoolClient,
  type PostgresConnection,
  type SessionState,
  withConnection,
} from './connection.ts'
import { findId, idQuery, readId } from './database-id.ts'
import { sqlStates, stateOf } from './failures.ts'
import { beginHeartbeat, LentClient } from './lent-client.ts'
import { type Orm, ormTransaction, runInOrm } from './orm.ts'
import type { OrmTransaction, OutcomeListener, TransactionOutcome } from './orm-transaction.ts'
import { watchOutsideQueries } from './outside-queries.ts'

/** A `Pool` of the `pg` package, or an object with the same `connect` method. */
export interface PostgresPool<PoolClient> {
  connect(): Promise<PoolClient>
  connect(callback: (...results: never[]) => void): void
}

/**
 * Creates a store on a PostgreSQL pool, whose `tx` is the transaction object of an ORM. `orm` is a `PrismaClient`
 * whose adapter uses `pool`, a `DataSource` of TypeORM, or, for Prisma 8, `(pg) => postgres({ contract, pg })`.
 * A transaction that the work nests in `tx` is a savepoint. Otherwise the store behaves as it does without `orm`.
 *
 * @example
 * const prisma = new PrismaClient({ adapter: new PrismaPg(pool) })
 * const store = postgresStore(pool, { orm: prisma, table: 'quorate_store.once' })
 * await client.consume(orders, { group: 'billing', store }, async ({ value }, tx) => {
 *   await tx.invoice.create({ data: { orderId: value.id } })
 * })
 */
export function postgresStore<PoolClient, Tx>(
  pool: PostgresPool<PoolClient>,
  options: StoreOptions & { readonly orm: Orm<PoolClient, Tx> },
): DatabaseStore<Tx>
/**
 * Creates a store on a PostgreSQL pool. Pass it to `client.consume`, `client.producer` or
 * `runOnce`. The store creates its table on first use, and leaves two connections of the pool free
 * for the rest of your program.
 *
 * Your work gets `tx`, a client of the pool inside an open transaction. Return to commit, or throw to
 * roll back: `tx` refuses BEGIN, COMMIT and ROLLBACK. After a serialisation failure or a deadlock, the
 * work is retried up to 100 times within 30 s, and at least 3 times however long that takes.
 *
 * Throws QUORATE_INVALID_ARGUMENT if `pool` has no `connect` method or an option is invalid.
 *
 * @example
 * const store = postgresStore(new pg.Pool())
 * await client.consume(orders, { group: 'billing', store }, async ({ value }, tx) => {
 *   await tx.query('insert into invoices (order_id) values ($1)', [value.id])
 * })
 */
export function postgresStore<PoolClient>(
  pool: PostgresPool<PoolClient>,
  options?: StoreOptions,
): DatabaseStore<PoolClient>
export function postgresStore(
  pool: PostgresPool<unknown>,
  options: StoreOptions & { readonly orm?: unknown } = {},
): DatabaseStore<unknown> {
  if (typeof pool?.connect !== 'function') {
    // Do not show a string, because it may be a URL with a password.
    const given = typeof pool === 'string' ? 'a string' : shown(pool)
    throw invalid(`postgresStore: pool is ${given}, not a Pool of pg`)
  }
  const settings = tableSettings('postgresStore', options, 2, { orm: 'exact' })
  const table = new PostgresTable(pool as unknown as Pool, settings, options.orm)
  const told = Number((pool as { options?: { max?: unknown } }).options?.max)
  const size = Math.max(1, (told || storeLimits.poolConnections) - storeLimits.freeConnections)
  return publicStore(new SqlStore(table, pool, size))
}

interface ClaimedRow extends StoreRow {
  /** Whether the open transaction has inserted this row. */
  readonly isOwn: boolean
  /** The id of the transaction that wrote the row. */
  readonly writer: string
  readonly session: SessionState
}

interface Connected {
  readonly connection: PostgresConnection
  /** The table's name, as `findTable` returns it. */
  readonly table: string
}

interface Unanswered {
  readonly state: 'unanswered'
  readonly writer: string
  readonly error: unknown
}

/** The outcome of one transaction as far as it is known, and the ORM's listener for it. */
interface Ending {
  outcome: TransactionOutcome
  listener?: OutcomeListener
}

const longestLockMs = 2 ** 31 - 1
/**
 * Matches the SQLSTATEs of a failed COMMIT that prove that the transaction was rolled back. They come from
 * deferred constraints, triggers, missing privileges and conflicts.
 */
const refusedCommit = /^(?:22|23|42|P0|40(?!003))/
const given = 'signature, result, xmin::text as writer'
const values = `($1, $2, $3, now(), clock_timestamp() + $4::float8 * interval '1 millisecond')`

class PostgresTable implements StoreTable<unknown> {
  readonly #pool: Pool
  readonly #settings: TableSettings
  readonly #orm: OrmTransaction | undefined
  /** The table's qualified name. It is undefined until the table is found, and after it was dropped. */
  #table: string | undefined

  constructor(pool: Pool, settings: TableSettings, orm: unknown) {
    this.#pool = pool
    this.#settings = settings
    this.#orm = isGiven(orm) ? ormTransaction(orm as Orm<PoolClient, unknown>, pool) : undefined
  }

  id(caller: StoreCaller): Promise<string> {
    return this.#connected(caller, ({ connection, table }) => findId(connection, table))
  }

  async once(
    entry: StoreEntry,
    steps: OnceSteps<unknown>,
    caller: StoreCaller,
  ): Promise<StoreResult> {
    const ending: Ending = { outcome: 'rolled-back' }
    try {
      const end = await this.#once(entry, steps, caller, ending)
      ending.outcome = end.state === 'done' && end.first ? 'committed' : 'rolled-back'
      return end
    } finally {
      if (ending.listener !== undefined) await tellOutcome(ending.listener, ending.outcome, caller)
    }
  }

  async #once(
    entry: StoreEntry,
    steps: OnceSteps<unknown>,
    caller: StoreCaller,
    ending: Ending,
  ): Promise<StoreResult> {
    const end = await this.#connected(caller, (connected) =>
      this.#run(connected, entry, steps, ending),
    )
    if (end.state !== 'unanswered') return end
    const row = await this.#connected(caller, (other) =>
      this.#claim(other, entry.key, steps.databaseId),
    ).catch(() => undefined)
    if (row?.isOwn) throw aborted('PostgreSQL did not commit', end.error)
    if (row !== undefined) return keptResult(entry.key, row, row.writer === end.writer)
    ending.outcome = 'unknown'
    const detail = `PostgreSQL did not answer COMMIT: ${textOf(end.error)}`
    throw new QuorateError('QUORATE_TIMEOUT', detail, { cause: end.error })
  }

  fence(key: string, caller: StoreCaller, databaseId?: string): Promise<StoreRow | undefined> {
    return this.#connected(caller, async (connected) => {
      const row = await this.#claim(connected, key, databaseId)
      return row?.isOwn && !(await connected.connection.commit()) ? undefined : row
    })
  }

  async remove(keys: readonly string[], caller: StoreCaller): Promise<void> {
    await this.#connected(caller, (connected) => this.#delete(connected, '$1::text[]', [keys]))
  }

  notes({ after, before, limit }: NoteRange, caller: StoreCaller): Promise<string[]> {
    return this.#connected(caller, async ({ connection, table }) => {
      // In a serializable transaction, this read would conflict with the inserts of other transactions.
      await connection.begin(storeLimits.decideLockMs, 'read committed')
      const sql = `select key from ${table} where key > $1 and key < $2 order by key limit ${limit}`
      const { rows } = await connection.query<{ key: string }>(sql, [after, before])
      return rows.map(({ key }) => key)
    })
  }

  #connected<Result>(
    caller: StoreCaller,
    run: (connected: Connected) => Promise<Result>,
  ): Promise<Result> {
    const { name } = this.#settings
    return withConnection(this.#pool, caller, async (connection) => {
      const table = this.#table ?? (await findTable(connection, name))
      this.#table = table
      try {
        return await run({ connection, table })
      } catch (error) {
        if (connection.wasLent || stateOf(error) !== sqlStates.unknownTable) throw error
        this.#table = undefined
        throw tableGone(name, (error as Error).cause, caller)
      }
    })
  }

  async #run(
    connected: Connected,
    entry: StoreEntry,
    steps: OnceSteps<unknown>,
    ending: Ending,
  ): Promise<StoreResult | Unanswered> {
    const { connection, table } = connected
    await this.#sweep(connected)
    const claimed = await this.#claim(connected, entry.key, steps.databaseId, entry)
    if (claimed === undefined) return { state: 'in-progress' }
    if (!claimed.isOwn) return keptResult(entry.key, claimed)
    const endHeartbeat = beginHeartbeat(connection)
    const keepMs = this.#settings.expiry.keepMsOf(entry.key)
    let { writer } = claimed
    let result: string
    try {
      result = await this.#work(connection, entry.key, steps, ending)
      if (result !== '' || keepMs !== null || steps.fenceKey !== undefined) {
        const row = {
          ...entry,
          result,
          keepMs,
          fenceKey: steps.fenceKey,
          noteKey: steps.noteKey?.(),
        }
        writer = await keepResult(connection, table, row, claimed.session)
      }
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
    throw aborted('PostgreSQL answered COMMIT with ROLLBACK, because a statement had failed')
  }

  #work(
    connection: PostgresConnection,
    key: string,
    steps: OnceSteps<unknown>,
    ending: Ending,
  ): Promise<string> {
    const { caller } = connection
    const work = (tx: unknown): Promise<string> =>
      watchOutsideQueries(this.#pool, key, caller, () => steps.work(tx))
    const whenEnded = (listener: OutcomeListener): void => {
      ending.listener = listener
    }
    return new LentClient(connection).run((tx) =>
      this.#orm ? runInOrm(this.#orm, tx, work, caller.signal, whenEnded) : work(tx),
    )
  }

  /**
   * Begins a transaction and inserts the key unless it exists. Without `entry`, the new row marks the
   * key as rolled back. Returns the key's row, or undefined if another transaction keeps it locked.
   */
  async #claim(
    { connection, table }: Connected,
    key: string,
    databaseId: string | undefined,
    entry?: StoreEntry,
  ): Promise<ClaimedRow | undefined> {
    const waitMs = entry?.waitMs ?? storeLimits.decideLockMs
    const lockMs = Math.min(Math.max(waitMs, storeLimits.shortestLockMs), longestLockMs)
    const row = entry
      ? [entry.signature, '', this.#settings.expiry.keepMsOf(key)]
      : ['', null, this.#settings.expiry.fenceKeepMsOf(key)]
    const insert = `insert into ${table} (${columns}) values ${values} on conflict (key) do nothing
      returning ${given}, set_config('lock_timeout', $5, true)`
    const select = `select ${given} from ${table} where key = $1`
    const claim = async (session: SessionState): Promise<ClaimedRow | undefined> => {
      const parameters = [key, ...row, session.lockTimeout]
      const [own] = (await connection.query<ClaimedRow>(insert, parameters, lockMs)).rows
      const found = own ?? (await connection.query<ClaimedRow>(select, [key])).rows[0]
      return found && { ...found, isOwn: own !== undefined, session }
    }
    try {
      const session = await (entry
        ? connection.begin(lockMs, 'default', databaseId && idQuery(table))
        : connection.begin(lockMs, 'read committed'))
      // Try twice, because an expired row may be deleted between the insert and the select.
      const claimed = (await claim(session)) ?? (await claim(session))
      if (databaseId === undefined) return claimed
      // When called from `fence` (without `entry`), read the database id after the insert, because the
      // insert's lock prevents the table from being replaced in between.
      const id = entry ? session.id : await readId(connection, table)
      if (id !== databaseId) throw new DatabaseChanged()
      return claimed
    } catch (error) {
      if (stateOf(error) === sqlStates.lockNotAvailable) return undefined
      throw error
    }
  }

  async #sweep(connected: Connected): Promise<void> {
    const { connection, table } = connected
    const { expiry, name } = this.#settings
    const { caller, running } = connection
    if (!expiry.beginsSweep(caller)) return
    const old = `array(select key from ${table} where expires_at < now()
      order by expires_at limit ${storeLimits.removedRows} for update skip locked)`
    try {
      expiry.swept(await this.#delete(connected, old))
    } catch (error) {
      const state = stateOf(error)
      const stopsWork = state === sqlStates.readOnly || state === sqlStates.unknownTable
      if (running.size > 0 || stopsWork) throw error
      await connection.query('rollback')
      caller.warn?.(
        'QUORATE_TRANSACTION_ABORTED',
        `cannot delete expired rows from ${name}: ${textOf(error)}`,
      )
    }
  }

  async #delete(
    { connection, table }: Connected,
    keys: string,
    parameters?: unknown[],
  ): Promise<number> {
    await connection.begin(storeLimits.decideLockMs, 'read committed')
    const sql = `delete from ${table} where key = any(${keys})`
    const { rowCount } = await connection.query(sql, parameters)
    await connection.commit()
    return rowCount ?? 0
  }
}

/** Calls the ORM's listener, and waits for it unless the caller gives up. Its failure cannot change the outcome. */
async function tellOutcome(
  listener: OutcomeListener,
  outcome: TransactionOutcome,
  { signal, warn }: StoreCaller,
): Promise<void> {
  const told = listener(outcome).catch((error: unknown) => {
    const end = outcome === 'committed' ? 'was committed' : 'had ended'
    const text = `a subscriber of the ORM failed after the transaction ${end}: ${textOf(error)}`
    warn?.('QUORATE_TRANSACTION_ENDED', text)
  })
  await unlessAborted(signal, () => told).catch(() => {})
}

const findStatement = `
  select format('%s.%I', relnamespace::regnamespace, relname) as name
  from pg_class where oid = to_regclass($1)`

/** The SQLSTATEs that a session can get when another session creates the same table concurrently. */
const madeByAnother: readonly string[] = ['23505', '42P07', '42710']

/**
 * Finds the store's table, or creates it. The lookup comes first, so a role that may not create tables
 * can use one that a migration has created. Returns the table's name, quoted and with its schema,
 * because the work may change the search path.
 */
async function findTable(connection: PostgresConnection, name: string): Promise<string> {
  const quoted = `"${name.replace('.', '"."')}"`
  const find = async (): Promise<string | undefined> =>
    (await connection.query<{ name: string }>(findStatement, [quoted])).rows[0]?.name
  const found =
    (await find()) ??
    (await connection.query(creation(quoted)).then(find, async (error: Error) => {
      const made = madeByAnother.includes(stateOf(error)) ? await find() : undefined
      return made ?? Promise.reject(error)
    }))
  await connection.query(`select ${columns} from ${quoted} limit 0`).catch((error: Error) => {
    throw stateOf(error) === sqlStates.unknownColumn ? otherTable(name, error.cause) : error
  })
  return found!
}

function creation(table: string): string {
  return `
    create table ${table} (
      key text collate "C" primary key,
      signature text not null,
      result text,
      created_at timestamptz not null,
      expires_at timestamptz
    );
    create index on ${table} (expires_at) where expires_at is not null`
}

interface KeptRow
  extends Pick<StoreEntry, 'key' | 'signature'>,
    Pick<OnceSteps<unknown>, 'fenceKey'> {
  readonly result: string
  readonly noteKey: string | undefined
  /** How long to keep the row from now, or null if it does not expire. */
  readonly keepMs: number | null
}

/**
 * Writes the result of the work into its row, in the work's transaction. The work may have switched to a role
 * without rights on the store's table, for example for row-level security. The row is therefore written as
 * the role that began the transaction, and the work's role is then restored for the deferred triggers that
 * run at COMMIT. The same statement inserts the rows of `fenceKey` and `noteKey`, if there are any. Returns the id of
 * the transaction or savepoint that has written the rows.
 */
async function keepResult(
  connection: PostgresConnection,
  table: string,
  { key, signature, result, keepMs, fenceKey, noteKey }: KeptRow,
  { user, role }: SessionState,
): Promise<string> {
  const fence = fenceKey === undefined ? '' : `, (${literal(fenceKey)}, '', '', now(), null)`
  const expiry = `clock_timestamp() + ${keepMs}::float8 * interval '1 millisecond'`
  const note = noteKey === undefined ? '' : `, (${literal(noteKey)}, '', '', now(), ${expiry})`
  // Use an upsert. An UPDATE would take a predicate lock on the index, so serializable transactions with
  // other keys would conflict.
  const statements = `
    select set_config('quorate.work_user', current_setting('session_authorization'), true),
      set_config('quorate.work_role', current_setting('role'), true),
      ${become(literal(user), literal(role))};
    insert into ${table} (${columns})
      values (${[key, signature, result].map(literal).join(', ')}, now(), ${expiry})${fence}${note}
      on conflict (key) do update set result = excluded.result, expires_at = excluded.expires_at
      returning xmin::text as writer;
    select ${become(`current_setting('quorate.work_user')`, `current_setting('quorate.work_role')`)}`
  const answers = await connection.queryAll<{ writer: string }>(statements).catch((error) => {
    // The transaction has already inserted its key, so a read-only error comes from the work, not
    // from a standby server.
    if (stateOf(error) !== sqlStates.readOnly) throw error
    throw lasting('PostgreSQL', error.cause, 'the work must not make its transaction read-only')
  })
  return answers[1]!.rows[0]!.writer
}

/**
 * Returns SQL that switches to `user` and `role`. The user comes first, because changing it resets the role.
 */
function become(user: string, role: string): string {
  const set = (name: string, value: string): string =>
    `case when current_setting('${name}') <> ${value} then set_config('${name}', ${value}, true) end`
  return `${set('session_authorization', user)}, ${set('role', role)}`
}

/**
 * Returns `text` as an SQL expression, because statements that share one round trip cannot have
 * parameters. Base64 needs no escaping, whatever the settings of the session are.
 */
function literal(text: string): string {
  return `convert_from(decode('${Buffer.from(text).toString('base64')}', 'base64'), 'UTF8')`
}
