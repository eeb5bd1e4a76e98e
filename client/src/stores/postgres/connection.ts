// Wraps a connection that a store has taken from the user's pool. The store's own statements have a deadline.
// The connection is returned to the pool only if the database has confirmed that no transaction is open, and
// no failure has occurred that could recur on this connection. Otherwise it is destroyed.
import { shown } from '../../common/arguments.ts'
import { inTime, type StoreCaller } from '../caller.ts'
import { aborted, codeOf, LastingFault } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'
import { failureOf, leavesUsable, sqlStates, stateOf } from './failures.ts'

export interface QueryResult<Row> {
  readonly command: string
  readonly rowCount: number | null
  readonly rows: readonly Row[]
}

/** The part of a `pg` client that the store uses. */
export interface PoolClient {
  query(sql: string, values?: unknown[]): Promise<unknown>
  release(destroy?: boolean): void
  on?(event: 'error', listener: (error: unknown) => void): void
  off?(event: 'error', listener: (error: unknown) => void): void
}

export interface Pool {
  connect(): Promise<PoolClient>
  readonly idleCount?: number
  readonly waitingCount?: number
}

/** The state of the session when a transaction began. */
export interface SessionState {
  readonly lockTimeout: string
  /** The settings `session_authorization` and `role`. */
  readonly user: string
  readonly role: string
  /** The database id. It is undefined if `begin` was given no `idQuery`, or if that query found no id. */
  readonly id: string | undefined
}

/**
 * Overrides `synchronous_commit = off` for the current transaction. Otherwise a database crash could undo a
 * commit whose records have already been delivered.
 */
const raiseDurability = `select set_config('synchronous_commit', 'on', true)
  where current_setting('synchronous_commit') = 'off'`

/**
 * Calls `run` with a connection from the pool, and rolls back whatever `run` has not committed. After a
 * failover, the pool's idle connections may all lead to a server that is now read-only. If `run` fails for that
 * reason before the user's work has begun, the connection is destroyed and `run` is retried, at most once per
 * idle connection.
 */
export async function withConnection<Result>(
  pool: Pool,
  caller: StoreCaller,
  run: (connection: PostgresConnection) => Promise<Result>,
): Promise<Result> {
  for (let idle = pool.idleCount ?? 0; ; idle -= 1) {
    const connection = new PostgresConnection(await connect(pool, caller), caller)
    try {
      return await run(connection)
    } catch (error) {
      if (idle <= 0 || connection.wasLent || stateOf(error) !== sqlStates.readOnly) throw error
    } finally {
      await connection.end()
    }
  }
}

async function connect(pool: Pool, caller: StoreCaller): Promise<PoolClient> {
  caller.signal?.throwIfAborted()
  if ('connectionParameters' in pool) throw noPool('pool is a single Client of pg')
  const coming = Promise.resolve(pool.connect())
  const client = await inTime(caller, storeLimits.answerMs, () => coming).catch((error) => {
    coming.then((late) => late.release()).catch(() => {})
    caller.signal?.throwIfAborted()
    throw failureOf('could not get a PostgreSQL connection from the pool', error)
  })
  if (typeof client?.query === 'function' && typeof client.release === 'function') return client
  throw noPool(`connect() returned ${shown(client)}, not a pooled client`)
}

function noPool(why: string): Error {
  return new LastingFault('QUORATE_INVALID_ARGUMENT', `postgresStore: ${why}; pass a Pool`)
}

export class PostgresConnection {
  readonly client: PoolClient
  readonly caller: StoreCaller
  /** The statements that await an answer, including those of the user's work. */
  readonly running: Set<Promise<unknown>> = new Set()
  /** Whether the user's work has begun on this connection. */
  wasLent = false
  #inTransaction = false
  /** False once one of the store's own statements has failed in a way that may recur on this connection. */
  #isUsable = true
  /** The error with which the connection broke, if it did. */
  #lost: unknown

  /** Records connection errors. Without a listener, an error on a checked-out client crashes the process. */
  readonly #onError = (error: unknown): void => {
    this.#lost ??= error
  }

  constructor(client: PoolClient, caller: StoreCaller) {
    this.client = client
    this.caller = caller
    client.on?.('error', this.#onError)
  }

  throwIfLost(): void {
    if (this.#lost !== undefined) throw aborted('the connection to PostgreSQL was lost', this.#lost)
  }

  /**
   * Begins a transaction in which `lockMs` replaces the session's `lock_timeout`. `idQuery`, which reads the
   * database id, runs in the same round trip but before the transaction. Inside a serializable transaction,
   * that read would conflict with the inserts of other transactions.
   */
  async begin(
    lockMs: number,
    isolation: 'default' | 'read committed',
    idQuery?: string,
  ): Promise<SessionState> {
    this.#inTransaction = true
    const before = `begin isolation level read committed; set local lock_timeout = ${lockMs};
      ${idQuery}; commit;`
    const statements = `${idQuery === undefined ? '' : before}
      begin ${isolation === 'default' ? '' : `isolation level ${isolation}`};
      set local idle_in_transaction_session_timeout = ${storeLimits.lostHostMs};
      ${raiseDurability};
      select "lockTimeout", set_config('lock_timeout', '${lockMs}', true),
          current_setting('session_authorization') as "user", current_setting('role') as role
        from (select current_setting('lock_timeout') as "lockTimeout" offset 0) as settings`
    const answers = await this.queryAll<SessionState>(statements, undefined, idQuery ? lockMs : 0)
    const id = idQuery === undefined ? undefined : answers[2]!.rows[0]?.id
    return { ...answers.at(-1)!.rows[0]!, id }
  }

  /**
   * Runs one of the store's own statements. A failure becomes QUORATE_TRANSACTION_ABORTED, with the driver's
   * error as its cause.
   */
  async query<Row>(sql: string, values?: unknown[], lockMs = 0): Promise<QueryResult<Row>> {
    return (await this.queryAll<Row>(sql, values, lockMs)).at(-1)!
  }

  /** Like `query`, but returns the answer of each statement in `sql`. */
  async queryAll<Row>(sql: string, values?: unknown[], lockMs = 0): Promise<QueryResult<Row>[]> {
    this.throwIfLost()
    try {
      return await this.#send<Row>(this.caller, sql, values, lockMs)
    } catch (error) {
      this.#isUsable &&= leavesUsable(error)
      this.caller.signal?.throwIfAborted()
      throw failureOf('PostgreSQL', error)
    }
  }

  /**
   * Commits, even if the caller's signal has aborted. Returns false if nothing was committed because an
   * earlier statement had failed.
   */
  async commit(): Promise<boolean> {
    // The user's work may have turned `synchronous_commit` off again.
    const sql = this.wasLent ? `${raiseDurability}; commit` : 'commit'
    try {
      const answers = await this.#send({ ...this.caller, signal: undefined }, sql)
      this.#inTransaction = false
      return answers.at(-1)!.command === 'COMMIT'
    } catch (error) {
      if (codeOf(error) === sqlStates.inFailedTransaction) return false
      throw error
    }
  }

  watch(statement: Promise<unknown>): void {
    const answered = (): boolean => this.running.delete(statement)
    this.running.add(statement)
    statement.then(answered, answered)
  }

  async end(): Promise<void> {
    let sound = this.running.size === 0 && this.#lost === undefined
    if (sound && this.#inTransaction) {
      await this.#send(this.caller, 'rollback').catch(() => {
        sound = false
      })
    }
    if (sound && this.#isUsable) this.client.off?.('error', this.#onError)
    this.client.release(!sound || !this.#isUsable)
  }

  async #send<Row>(
    caller: StoreCaller,
    sql: string,
    values?: unknown[],
    lockMs = 0,
  ): Promise<QueryResult<Row>[]> {
    const answers = await inTime(caller, storeLimits.answerMs + lockMs, () => {
      const statement = this.client.query(sql, values)
      this.watch(statement)
      return statement
    })
    return (Array.isArray(answers) ? answers : [answers]) as QueryResult<Row>[]
  }
}
