// The public types of stores. A store records in the user's database which work has been done.
// sql-store.ts has the logic of the built-in SQL stores, and producer/ uses any `DatabaseStore`.
import type { Decision } from '@quorate/protocol'
import type { Duration } from '../common/duration.ts'

/**
 * Records which work has been done, so that consumers and `runOnce` do not repeat it. Create one
 * with `postgresStore`, `sqliteStore`, `redisStore` or `memoryStore`, or implement this interface
 * for another database. `Tx` is the type of the `tx` that the work receives.
 */
export interface Store<Tx> {
  /**
   * Runs `work` unless `entry.key` is already stored, in which case it resolves with the stored result.
   *
   * An implementation must do these steps in one transaction: insert the key under a unique index, run
   * `work`, store the string that it resolves with, and commit. If `work` throws, it must roll back and
   * reject. If the database itself rolls the transaction back, it may run `work` again in a new one.
   */
  once(entry: StoreEntry, work: (tx: Tx) => Promise<string>): Promise<StoreResult>
}

/**
 * A store that a producer can use to commit records atomically with a database transaction. The keys of
 * such transactions begin with `quorate/half/`. The store must keep such a key for as long as
 * `quorate txn ls` may show its half message, because without the key a commit looks like a rollback.
 */
export interface DatabaseStore<Tx> extends Store<Tx> {
  /**
   * Resolves with an id that is the same for every process on this database, and differs between
   * databases. The cluster asks only producers with the same id about the outcome of a transaction.
   */
  databaseId(): Promise<string>
  /**
   * Resolves with the outcome of the transaction with `key`: `'commit'`, `'rollback'`, or
   * `'unknown'` while it is still running. Before it answers `'rollback'`, the store must insert
   * the key, so that the transaction can never commit later.
   */
  decide(key: string): Promise<Decision>
}

/** Describes the work that `Store.once` should run only once. */
export interface StoreEntry {
  /** Identifies the work. It is at most 1,024 bytes long in UTF-8. */
  readonly key: string
  /**
   * Identifies the input. It is stored with the key and returned to later calls, so that they can distinguish
   * a repeated call from one that reuses the key with a different input.
   */
  readonly signature: string
  /**
   * How many milliseconds to wait for another transaction with this key before returning `'in-progress'`.
   * SQLite allows only one writer, so with SQLite this wait applies to any write transaction on another
   * connection.
   */
  readonly waitMs: number
}

/**
 * The result of `Store.once`. `'done'` comes with the stored signature and result. `'in-progress'` means that
 * another transaction still had the key locked after `waitMs`.
 */
export type StoreResult =
  | {
      readonly state: 'done'
      /** True if this call ran the work, and false if the result comes from an earlier call. */
      readonly first: boolean
      readonly signature: string
      readonly result: string
    }
  | { readonly state: 'in-progress' }

/** The options of `postgresStore` and `sqliteStore`. */
export interface StoreOptions {
  /**
   * The name of the store's table, which is created on first use if it does not exist. With
   * PostgreSQL, it may also be `'schema.table'`. Default: `'quorate_once'`.
   */
  readonly table?: string
  /**
   * The minimum time for which the store remembers a key. A number means milliseconds. By default, it remembers a
   * handled message for 40 days, which outlasts a dead letter, and a call of `runOnce` for 7 days.
   */
  readonly keep?: Duration
}

/** The `tx` that the work receives from `redisStore` and `memoryStore`, which have no transactions. */
export interface Lease {
  /**
   * A fencing token, which is higher for each new run of a key. Save it with the data that you
   * write, and reject writes that have a lower token. It needs 53 bits, so use a 64-bit field.
   */
  readonly token: number
}
