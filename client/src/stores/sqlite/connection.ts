// Runs the transactions of an SQLite store. Each takes the write lock when it begins. SQLite's own busy
// timeout would block the event loop, so it is disabled and a timer polls for the lock instead.
import type { Host } from '@quorate/actors'
import { QuorateError } from '@quorate/protocol'
import { pause } from '../../common/abort.ts'
import { shown } from '../../common/arguments.ts'
import type { StoreCaller } from '../caller.ts'
import { aborted, codeOf, lasting, textOf } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'

export interface Statement {
  get(...values: unknown[]): unknown
  run(...values: unknown[]): { readonly changes: number | bigint }
}

/** The part of a `DatabaseSync` that the store uses. */
export interface DriverDatabase {
  exec(sql: string): void
  prepare(sql: string): Statement
  /** Allows statements while an iterator is open. Only better-sqlite3 has this method. */
  unsafeMode?(isOn: boolean): unknown
}

const busy = 5
const readOnly = 8
const ioError = 10
const corrupt = 11
const full = 13
const notADatabase = 26

const durability = `select synchronous, journal_mode,
    (select file from pragma_database_list where name = 'main') as file,
    (select min(name) from pragma_database_list where name not in ('main', 'temp') and file <> '') as attached
  from pragma_synchronous, pragma_journal_mode`
const synchronousFull = 2
/**
 * The value of `synchronous = EXTRA`. With `journal_mode = DELETE`, a commit deletes the journal, and only
 * this setting fsyncs that deletion.
 */
const synchronousExtra = 3

export class SqliteConnection {
  readonly database: DriverDatabase
  readonly #statements = new Map<string, Statement>()
  /** The start and end of the latest period in which other connections had no chance to take the lock. */
  #lockedFromMs = 0
  #lockedUntilMs = Number.NEGATIVE_INFINITY
  /** True from the end of a transaction until the event loop has had another turn. */
  #awaitsTurn = false
  #hasWarnedOfAttached = false

  constructor(database: DriverDatabase) {
    this.database = database
  }

  /** Returns the column values of the first row, whether the driver returns rows as objects or as arrays. */
  get<Values extends unknown[]>(sql: string, ...values: unknown[]): Values | undefined {
    const row = this.#use(sql, (statement) => statement.get(...values))
    return row ? (Object.values(row) as Values) : undefined
  }

  /** Runs a statement and returns the number of changed rows. */
  run(sql: string, ...values: unknown[]): number {
    return Number(this.#use(sql, (statement) => statement.run(...values)).changes)
  }

  /** Runs `run` in a transaction and commits. Returns undefined if the file stayed locked for `waitMs`. */
  async transaction<Result>(
    caller: StoreCaller,
    waitMs: number,
    run: () => Result | Promise<Result>,
  ): Promise<Result | undefined> {
    await this.#leaveToOthers(caller)
    const begun = await this.#whenFree(() => this.#begin(caller), caller, waitMs).catch(
      (error: unknown) => Promise.reject(caller.signal?.aborted ? error : failureOf(error)),
    )
    if (!begun) return undefined
    try {
      const result = await run()
      if (await this.#whenFree(() => this.database.exec('commit'), caller, storeLimits.answerMs))
        return result
      throw aborted('a reader keeps SQLite from committing; set journal_mode = WAL to prevent that')
    } catch (error) {
      try {
        this.#rollBack()
      } catch {
        // Either SQLite has already rolled back, or the database is closed and its statements are invalid.
        this.#statements.clear()
      }
      throw namedDiskError(error) ?? error
    } finally {
      this.#unlocked(caller.host)
    }
  }

  /**
   * Begins a durable transaction. The program may change the durability pragmas at any time, so each call
   * checks them.
   */
  #begin({ warn }: StoreCaller): void {
    this.database.exec('pragma busy_timeout = 0')
    const [synchronous, givenMode, file, attached] = Object.values(
      this.#run(durability, (statement) => statement.get()) as object,
    )
    const journalMode = safeJournalMode(givenMode, file !== '')
    if (journalMode !== givenMode) this.database.exec(`pragma main.journal_mode = ${journalMode}`)
    if (attached !== null && !this.#hasWarnedOfAttached) {
      this.#hasWarnedOfAttached = true
      warn?.(
        'QUORATE_UNSUPPORTED',
        `sqliteStore: the database ${shown(attached)} is attached. A crash can lose or repeat the work's changes to it, so keep the tables that the work changes in the main database`,
      )
    }
    const needed = journalMode === 'delete' ? synchronousExtra : synchronousFull
    if (Number(synchronous) < needed) this.database.exec(`pragma synchronous = ${needed}`)
    this.database.exec('begin immediate')
  }

  /**
   * Rolls back, even if an iterator is still open. The store cannot close an iterator that was created
   * outside `tx`, but must still release the write lock. better-sqlite3 refuses every statement while an
   * iterator is open, so its unsafe mode is used in that case.
   */
  #rollBack(): void {
    const { database } = this
    try {
      database.exec('rollback')
    } catch (error) {
      if (!database.unsafeMode || !textOf(error).includes('busy executing a query')) throw error
      database.unsafeMode(true)
      try {
        database.exec('rollback')
      } finally {
        database.unsafeMode(false)
      }
    }
  }

  #use<Result>(sql: string, use: (statement: Statement) => Result): Result {
    try {
      return this.#run(sql, use)
    } catch (error) {
      throw failureOf(error)
    }
  }

  /** Like `#use`, but throws the driver's errors unchanged. */
  #run<Result>(sql: string, use: (statement: Statement) => Result): Result {
    try {
      const statement = this.#statements.get(sql) ?? this.database.prepare(sql)
      this.#statements.set(sql, statement)
      return use(statement)
    } catch (error) {
      // The cached statements are invalid if the database has been closed and reopened.
      this.#statements.clear()
      throw error
    }
  }

  #unlocked(host: Host): void {
    this.#lockedUntilMs = host.monotonicMs()
    if (this.#awaitsTurn) return
    this.#awaitsTurn = true
    host.nextTurn(() => {
      this.#awaitsTurn = false
    })
  }

  /**
   * Pauses after a long series of transactions. SQLite has no queue for its lock, so back-to-back
   * transactions would starve other processes, as well as the event loop.
   */
  async #leaveToOthers(caller: StoreCaller): Promise<void> {
    const gapMs = 2 * storeLimits.busyMs
    const nowMs = caller.host.monotonicMs()
    // A gap in which the event loop did not run, for example because the process had no CPU, does not end the series.
    if (!this.#awaitsTurn && Math.abs(nowMs - this.#lockedUntilMs) >= gapMs)
      this.#lockedFromMs = nowMs
    if (Math.abs(nowMs - this.#lockedFromMs) < storeLimits.lockedMs) return
    await pause(caller, gapMs)
    this.#lockedFromMs = caller.host.monotonicMs()
  }

  async #whenFree(execute: () => void, caller: StoreCaller, waitMs: number): Promise<boolean> {
    const deadlineMs = caller.host.monotonicMs() + waitMs
    for (;;) {
      caller.signal?.throwIfAborted()
      try {
        execute()
        return true
      } catch (error) {
        if (!hasCode(error, busy, 'SQLITE_BUSY')) throw error
      }
      if (caller.host.monotonicMs() >= deadlineMs) return false
      await pause(caller, storeLimits.busyMs)
    }
  }
}

/**
 * Returns the journal mode to use in place of `mode`. Without a journal, ROLLBACK undoes nothing, and without one on
 * disk, a crash can corrupt the file.
 */
function safeJournalMode(mode: string, isFile: boolean): string {
  if (mode !== 'off' && mode !== 'memory') return mode
  return isFile ? 'truncate' : 'memory'
}

/** Tests an error's result code. `node:sqlite` reports it as a number, and other drivers as a name. */
function hasCode(error: unknown, number: number, name: string): boolean {
  const told = (error as { errcode?: unknown } | null | undefined)?.errcode
  return (Number(told) & 0xff) === number || codeOf(error).startsWith(name)
}

/** Returns the error for a failed statement of the store itself. */
function failureOf(cause: unknown): QuorateError {
  if (hasCode(cause, readOnly, 'SQLITE_READONLY')) {
    return lasting('SQLite', cause, 'open the file for writing, and check its permissions')
  }
  if (hasCode(cause, corrupt, 'SQLITE_CORRUPT') || hasCode(cause, notADatabase, 'SQLITE_NOTADB')) {
    return lasting('SQLite', cause, 'check the path, or restore the file from a backup')
  }
  return aborted('SQLite', cause)
}

function namedDiskError(cause: unknown): QuorateError | undefined {
  if (hasCode(cause, full, 'SQLITE_FULL')) return aborted('SQLite', cause)
  if (!hasCode(cause, ioError, 'SQLITE_IOERR')) return undefined
  // A COMMIT whose fsync failed may still turn out to be on disk after a restart.
  const options = { cause, outcome: 'unknown' } as const
  return new QuorateError('QUORATE_TRANSACTION_ABORTED', `SQLite: ${textOf(cause)}`, options)
}
