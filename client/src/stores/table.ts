// Defines a store's table as sql-store.ts sees it in any database, and decides when rows expire.
//
//   key         the primary key; the row with the empty key holds the database id
//   signature   identifies the input
//   result      null if the key is permanently rolled back
//   created_at  when the row was inserted
//   expires_at  null if the row never expires
//
// A row that a producer commits never expires, because the broker may ask about it at any later time and
// a missing row means rollback. The producer deletes the row once the broker has confirmed the commit.
import { QuorateError } from '@quorate/protocol'
import { invalid, isGiven, shown } from '../common/arguments.ts'
import { type Duration, durationMs } from '../common/duration.ts'
import { checkOptions } from '../common/options.ts'
import type { StoreCaller } from './caller.ts'
import type { NoteRange } from './notes.ts'
import type { StoreEntry, StoreOptions, StoreResult } from './store.ts'
import { DatabaseChanged, LastingFault, textOf } from './store-errors.ts'
import { storeLimits } from './store-limits.ts'

export const halfKeyPrefix = 'quorate/half/'
export const markKeyPrefix = 'quorate/mark/'
export const columns = 'key, signature, result, created_at, expires_at'

export interface StoreRow {
  readonly signature: string
  readonly result: string | null
}

/**
 * The row that marks a producer's transaction as committed. Do not change it, because released producers read it too.
 */
export const committedFence = { signature: '', result: '' } as const

export interface OnceSteps<Tx> {
  /** How long the transaction may wait for a free connection. By default there is no limit. */
  readonly turnMs?: number
  /** Set after a conflict, so that the pool's other transactions let this one run alone. */
  readonly alone?: boolean
  /** The work runs only if the database still has this id. */
  readonly databaseId?: string | undefined
  /**
   * The key of the row that marks a producer's transaction as committed. Only `producer.runOnce` sets it, because its
   * entry's key identifies the call and not the transaction. When the work has succeeded, the transaction inserts a
   * second row with this key, before `beforeCommit`. The key must never have been used.
   */
  readonly fenceKey?: string | undefined
  work(tx: Tx): Promise<string>
  /** Called when the work has succeeded. If it returns a key, the transaction also writes a note with that key. */
  readonly noteKey?: (() => string | undefined) | undefined
  /** Runs after the work has ended, just before COMMIT. */
  readonly beforeCommit?: (() => Promise<void>) | undefined
}

/**
 * The database-specific part of a store. `SqlStore` limits how many calls run at once, and each call uses one
 * connection at a time. A call throws `DatabaseChanged` if the table is gone or the database's id differs
 * from the given one. The next call creates a missing table.
 */
export interface StoreTable<Tx> {
  id(caller: StoreCaller): Promise<string>
  once(entry: StoreEntry, steps: OnceSteps<Tx>, caller: StoreCaller): Promise<StoreResult>
  /**
   * Returns the key's row. If there is none, it first commits a row that marks the key as rolled
   * back, so that no transaction can commit that key later. Returns undefined if another
   * transaction has locked the key.
   */
  fence(
    key: string,
    caller: StoreCaller,
    databaseId?: string,
  ): Promise<Pick<StoreRow, 'result'> | undefined>
  remove(keys: readonly string[], caller: StoreCaller): Promise<void>
  notes(range: NoteRange, caller: StoreCaller): Promise<readonly string[]>
}

export function keptResult(
  key: string,
  { signature, result }: StoreRow,
  first = false,
): StoreResult {
  if (result !== null) return { state: 'done', first, signature, result }
  throw new QuorateError('QUORATE_ROLLED_BACK', `the database has rolled back ${shown(key)}`)
}

/** Returns a new random database id that starts with `kind`. */
export function drawId(kind: string, { random }: StoreCaller): string {
  const draw = (): string => random.integer('store/id', 2 ** 32).toString(16)
  return `${kind}/${draw()}${draw()}${draw()}`
}

export function otherTable(name: string, cause: unknown): QuorateError {
  const detail = `table ${name} does not have the columns of a store (${columns}): ${textOf(cause)}`
  return new LastingFault('QUORATE_INVALID_ARGUMENT', detail, { cause })
}

/** Warns that a table which the store has used is gone, and returns the error for that. */
export function tableGone(name: string, cause: unknown, { warn }: StoreCaller): QuorateError {
  const danger = 'work that it had marked as done may run again'
  warn?.(
    'QUORATE_TRANSACTION_ABORTED',
    `table ${name} is gone and will be created again; ${danger}`,
  )
  return new DatabaseChanged(cause)
}

/** Caps `keep` at 1,000 years, because longer durations could overflow a PostgreSQL timestamp. */
const longestKeepMs = 1000 * 365 * 86_400_000

/** Validates the option `keep`, and returns a function that says how long to keep a key. */
export function keepRule(keep: Duration | undefined): (key: string) => number {
  if (isGiven(keep)) {
    const keepMs = durationMs('keep', keep)
    if (keepMs >= 1) return () => keepMs
    throw invalid("keep is 0, but must be at least 1 ms; use a duration such as '7d'")
  }
  return (key) => (key.startsWith(markKeyPrefix) ? storeLimits.markKeepMs : storeLimits.keepMs)
}

export class RowExpiry {
  readonly #keepMsOf: (key: string) => number
  /** When expired rows were last deleted. It is reset if some may remain, so that the next transaction deletes more. */
  #sweptMs = Number.NEGATIVE_INFINITY

  constructor(keepMsOf: (key: string) => number) {
    this.#keepMsOf = (key) => Math.min(keepMsOf(key), longestKeepMs)
  }

  keepMsOf(key: string): number | null {
    return key.startsWith(halfKeyPrefix) ? null : this.#keepMsOf(key)
  }

  /**
   * Returns how long to keep a row that marks `key` as rolled back, or null to keep it forever. For a
   * producer's transaction, the row can safely expire. That transaction locks its key before the broker can ask
   * about it, so it has already ended when this row is inserted, and its key is never used again.
   */
  fenceKeepMsOf(key: string): number | null {
    return key.startsWith(halfKeyPrefix) ? this.#keepMsOf(key) : null
  }

  /**
   * Whether this transaction should also delete expired rows. Cleaning up as part of transactions means that
   * a store needs no timer and no `close` method.
   */
  beginsSweep({ host }: StoreCaller): boolean {
    const nowMs = host.monotonicMs()
    const everyMs = Math.min(storeLimits.sweepMs, this.#keepMsOf(''))
    if (Math.abs(nowMs - this.#sweptMs) < everyMs) return false
    this.#sweptMs = nowMs
    return true
  }

  swept(rows: number): void {
    if (rows >= storeLimits.removedRows) this.#sweptMs = Number.NEGATIVE_INFINITY
  }
}

export interface TableSettings {
  readonly name: string
  readonly expiry: RowExpiry
}

/** Validates a store's options. `ownOptions` names those that only this kind of store has. */
export function tableSettings(
  call: string,
  options: StoreOptions,
  parts: 1 | 2,
  ownOptions: Readonly<Record<string, 'exact'>> = {},
): TableSettings {
  checkOptions(call, options, { table: true, keep: true, ...ownOptions })
  const name = options.table ?? 'quorate_once'
  const names = typeof name === 'string' ? name.split('.') : ['']
  if (names.length > parts || !names.every((each) => /^[A-Za-z_]\w{0,62}$/.test(each))) {
    throw invalid(
      `${call}: table is ${shown(name)}, not a name of up to 63 letters, digits and underscores`,
    )
  }
  return { name, expiry: new RowExpiry(keepRule(options.keep)) }
}
