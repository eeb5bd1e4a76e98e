// A connection that a store has taken from the user's pool. The store's own statements have a deadline, and
// the connection goes back only when the database has said that no transaction is open; else it is destroyed.
import { invalid, shown } from '../../arguments.ts'
import { type Caller, inTime } from '../caller.ts'
import { aborted } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'

export interface Answer<Row> {
  readonly command: string
  readonly rowCount: number | null
  readonly rows: readonly Row[]
}

/** What is used of a client of `pg`. */
export interface PoolClient {
  query(sql: string, values?: unknown[]): Promise<unknown>
  release(destroy?: boolean): void
  on?(event: 'error', listener: (error: unknown) => void): void
  off?(event: 'error', listener: (error: unknown) => void): void
}

export interface Pool {
  connect(): Promise<PoolClient>
}

/** What `run` has not committed is rolled back. */
export async function withConnection<Result>(
  pool: Pool,
  caller: Caller,
  run: (connection: Connection) => Promise<Result>,
): Promise<Result> {
  const connection = new Connection(await connect(pool, caller), caller)
  try {
    return await run(connection)
  } finally {
    await connection.end()
  }
}

async function connect(pool: Pool, caller: Caller): Promise<PoolClient> {
  caller.signal?.throwIfAborted()
  const coming = Promise.resolve(pool.connect())
  const client = await inTime(caller, storeLimits.answerMs, () => coming).catch((error) => {
    coming.then((late) => late.release()).catch(() => {})
    caller.signal?.throwIfAborted()
    throw aborted('the pool gave no connection to PostgreSQL', error)
  })
  if (typeof client?.query === 'function' && typeof client.release === 'function') return client
  throw invalid(`postgresStore: connect gave ${shown(client)} that is of no pool: pass a Pool`)
}

export class Connection {
  readonly client: PoolClient
  readonly caller: Caller
  /** Statements that have no answer yet, also those of the work. */
  readonly running: Set<Promise<unknown>> = new Set()
  #inTransaction = false
  /** Why the connection has ended by itself. */
  #lost: unknown

  /** Without a listener, the error of a connection that is lent ends the process. */
  readonly #onError = (error: unknown): void => {
    this.#lost ??= error
  }

  constructor(client: PoolClient, caller: Caller) {
    this.client = client
    this.caller = caller
    client.on?.('error', this.#onError)
  }

  throwIfLost(): void {
    if (this.#lost !== undefined) throw aborted('the connection to PostgreSQL is lost', this.#lost)
  }

  /** Gives the `lock_timeout` of the session, which `lockMs` replaces. */
  async begin(lockMs: number, isolation: 'default' | 'read committed'): Promise<string> {
    this.#inTransaction = true
    // A commit that a crash of the database takes back would leave a record without its row.
    const { rows } = await this.query<{ usual: string }>(`
      begin ${isolation === 'default' ? '' : `isolation level ${isolation}`};
      set local idle_in_transaction_session_timeout = ${storeLimits.lostHostMs};
      select set_config('synchronous_commit', 'on', true)
        where current_setting('synchronous_commit') = 'off';
      select usual, set_config('lock_timeout', '${lockMs}', true)
        from (select current_setting('lock_timeout') as usual offset 0) as settings`)
    return rows[0]!.usual
  }

  /** Fails with QUORATE_TRANSACTION_ABORTED, and the driver's error as its cause. */
  async query<Row>(sql: string, values?: unknown[], lockMs = 0): Promise<Answer<Row>> {
    this.throwIfLost()
    try {
      return await this.#send<Row>(this.caller, sql, values, lockMs)
    } catch (error) {
      this.caller.signal?.throwIfAborted()
      throw aborted('PostgreSQL', error)
    }
  }

  /** False: the database has rolled back instead. No signal ends it. */
  async commit(): Promise<boolean> {
    const { command } = await this.#send({ ...this.caller, signal: undefined }, 'commit')
    this.#inTransaction = false
    return command === 'COMMIT'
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
    if (sound) this.client.off?.('error', this.#onError)
    this.client.release(!sound)
  }

  /** Of several statements, the answer of the last. */
  async #send<Row>(
    caller: Caller,
    sql: string,
    values?: unknown[],
    lockMs = 0,
  ): Promise<Answer<Row>> {
    const answers = await inTime(caller, storeLimits.answerMs + lockMs, () => {
      const statement = this.client.query(sql, values)
      this.watch(statement)
      return statement
    })
    return (Array.isArray(answers) ? answers.at(-1) : answers) as Answer<Row>
  }
}
