// Gives the user's work an ORM's transaction object in place of a `pg` client. The ORM runs its usual
// transaction on the store's connection, but its BEGIN, COMMIT and ROLLBACK never reach the database. The store
// therefore keeps control of the commit, and the ORM uses savepoints for the transactions that the work nests.
import { AsyncLocalStorage } from 'node:async_hooks'
import { invalid, shown } from '../../common/arguments.ts'
import { unlessAborted } from '../caller.ts'
import { guarded } from '../guarded.ts'
import { causesOf, codeOf, LastingFault, lasting, textOf } from '../store-errors.ts'
import type { Pool, PoolClient } from './connection.ts'
import { sqlStates } from './failures.ts'

type Work<Tx = unknown> = (tx: Tx) => Promise<string>

interface Transactional<Tx> {
  transaction(work: Work<Tx>): Promise<unknown>
}

interface PrismaClient<Tx> {
  $transaction(work: Work<Tx>, options?: { maxWait?: number; timeout?: number }): Promise<unknown>
}

interface DataSource<Tx> {
  readonly manager: Tx
  readonly isInitialized: boolean
  createQueryRunner(): { readonly manager: Transactional<unknown>; connect(): Promise<unknown> }
}

/** A client of Prisma 7, a `DataSource` of TypeORM, or a function that creates an ORM on one connection. */
export type Orm<Connection, Tx> =
  | PrismaClient<Tx>
  | DataSource<Tx>
  | ((connection: Connection) => Transactional<Tx>)

/** Runs `work` in a transaction that the ORM opens on `connection`. */
export type OrmTransaction = (connection: PoolClient, work: Work) => Promise<unknown>

/** Validates the option `orm`, and returns the function that runs a transaction of that ORM. */
export function ormTransaction(orm: Orm<PoolClient, unknown>, pool: Pool): OrmTransaction {
  if (typeof orm === 'function') return (connection, work) => orm(connection).transaction(work)
  if (typeof orm === 'object') {
    if ('$transaction' in orm) return prismaTransaction(orm, pool)
    if ('createQueryRunner' in orm) return typeOrmTransaction(orm)
  }
  // Do not show a string, because it may be a URL with a password.
  const given = typeof orm === 'string' ? 'a string' : shown(orm)
  throw invalid(
    `postgresStore: orm is ${given}, not a PrismaClient or a DataSource of TypeORM; for Prisma 8, pass (pg) => postgres({ contract, pg })`,
  )
}

function typeOrmTransaction(dataSource: DataSource<unknown>): OrmTransaction {
  return (connection, work) => {
    if (!dataSource.isInitialized) throw new Error('the DataSource is not initialized')
    const runner = dataSource.createQueryRunner()
    runner.connect = async () => connection
    return runner.manager.transaction(work)
  }
}

/** Holds the connection that Prisma's next call of `pool.connect()` gets, until that call takes it. */
const offers = new AsyncLocalStorage<Map<Pool, PoolClient>>()
const offeringPools = new WeakSet<Pool>()
/** Prisma's timers cannot be turned off, so they get the longest delay. The work has its caller's time limit. */
const noTimeouts = { maxWait: 2 ** 31 - 1, timeout: 2 ** 31 - 1 }

/**
 * Prisma 7 cannot be given a connection, and its client is too costly to create for each transaction. The
 * connection is therefore passed through `pool.connect`, which behaves as before for every other caller.
 */
function prismaTransaction(prisma: PrismaClient<unknown>, pool: Pool): OrmTransaction {
  if (!offeringPools.has(pool)) {
    offeringPools.add(pool)
    const connect = pool.connect.bind(pool)
    pool.connect = (...callback) => {
      // `pool.query` connects with a callback, and is never a part of Prisma's transaction.
      const offered = callback.length === 0 && offers.getStore()?.get(pool)
      if (!offered) return connect(...callback)
      offers.getStore()?.delete(pool)
      return Promise.resolve(offered)
    }
  }
  return (connection, work) =>
    offers.run(new Map([[pool, connection]]), () =>
      prisma.$transaction((tx) => work(withNestedBatches(tx)), noTimeouts),
    )
}

/**
 * Makes `tx.$transaction([...])` a nested transaction. Prisma would commit those queries on another
 * connection, where they could take effect twice.
 */
function withNestedBatches(tx: unknown): object {
  return guarded(tx as object, (method, given, call) => {
    if (method !== '$transaction') return call()
    const [nested] = given
    given[0] = async (inner: unknown): Promise<unknown> => {
      if (typeof nested === 'function') return nested(withNestedBatches(inner))
      const results: unknown[] = []
      // Prisma starts a query only when it is awaited.
      for (const query of nested as Iterable<unknown>) results.push(await query)
      return results
    }
    return call()
  })
}

/** Runs `work` with the ORM's transaction object, inside the store's transaction `tx`. */
export async function runInOrm(
  transaction: OrmTransaction,
  tx: PoolClient,
  work: Work,
  signal: AbortSignal | undefined,
): Promise<string> {
  const connection = new OrmConnection(tx)
  let result: Promise<string> | undefined
  try {
    await transaction(connection.client, async (ormTx) => {
      if (!connection.hasBegun) throw new Error(otherConnection)
      connection.isWorking = true
      // An abort must end the ORM's transaction too, or the ORM would keep it for as long as the work hangs.
      result = unlessAborted(signal, () => work(ormTx)).finally(() => {
        connection.isWorking = false
      })
      return result
    })
    if (result === undefined) throw new Error('it did not call the work')
  } catch (error) {
    throw result === undefined ? cannotBegin(error) : error
  }
  return result
}

const otherConnection =
  "it uses another connection; give PrismaPg the store's pool, or create the ORM on the connection that the function gets"

/** Returns the error for an ORM that fails before the work begins. A consumer waits instead of failing its message. */
function cannotBegin(cause: unknown): Error {
  const what = "postgresStore: the ORM cannot join the store's transaction"
  if (causesOf(cause).map(codeOf).includes(sqlStates.activeTransaction)) {
    return lasting(what, cause, 'set the isolation level on the pool, not in the ORM')
  }
  return new LastingFault('QUORATE_INVALID_ARGUMENT', `${what}: ${textOf(cause)}`, { cause })
}

const outerControl = /^(?:(begin|start transaction)( [a-z ,]+)?|commit|rollback)$/i

/** The store's connection as an ORM sees it during one transaction. */
class OrmConnection {
  readonly client: PoolClient
  /** Whether the ORM has begun its transaction on this connection. */
  hasBegun = false
  /** While the work runs, every statement goes to `tx`, which refuses those that end the transaction. */
  isWorking = false

  constructor(tx: PoolClient) {
    this.client = guarded(tx, (method, given, call) => {
      // Prisma 8 never removes its listeners, and the store already watches the connection.
      if (method === 'on') return this.client
      return method === 'query' ? this.#query(tx, given, call) : call()
    })
  }

  #query(tx: PoolClient, given: unknown[], call: () => unknown): unknown {
    const query = given[0] as string | { text: string; name?: string; submit?: unknown }
    const isText = typeof query === 'string'
    const control = this.isWorking ? null : outerControl.exec(isText ? query : query.text)
    if (control === null) {
      // Each client of Prisma 8 numbers its prepared statements from 1, so names would clash on a pooled connection.
      if (!isText && query.name && !query.submit) given[0] = { ...query, name: undefined }
      return call()
    }
    const [, begin, modes] = control
    this.hasBegun ||= begin !== undefined
    // PostgreSQL accepts an isolation level here only if the transaction already has it.
    if (modes !== undefined) return tx.query(`set transaction${modes}`)
    return Promise.resolve({ rows: [], fields: [], rowCount: 0 })
  }
}
