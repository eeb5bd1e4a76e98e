// Gives the user's work an ORM's transaction object in place of a `pg` client. The ORM runs its usual
// transaction on the store's connection, but its BEGIN, COMMIT and ROLLBACK never reach the database. The store
// therefore keeps control of the commit, and the ORM uses savepoints for the transactions that the work nests.
import { invalid, shown } from '../../common/arguments.ts'
import { unlessAborted } from '../caller.ts'
import { guarded } from '../guarded.ts'
import { causesOf, codeOf, LastingFault, lasting, textOf } from '../store-errors.ts'
import type { Pool, PoolClient } from './connection.ts'
import { sqlStates } from './failures.ts'
import type { OrmTransaction, OrmWork, OutcomeListener } from './orm-transaction.ts'
import { type PrismaClient, prismaTransaction } from './prisma.ts'
import { type TypeOrmSource, typeOrmTransaction } from './typeorm.ts'

interface Transactional<Tx> {
  transaction(work: OrmWork<Tx>): Promise<unknown>
}

interface DataSource<Tx> {
  readonly manager: Tx
  readonly isInitialized: boolean
  createQueryRunner(): { readonly manager: Transactional<unknown>; connect(): Promise<unknown> }
}

/** A client of Prisma 7, a `DataSource` of TypeORM, or a function that creates an ORM on one connection. */
export type Orm<Connection, Tx> =
  PrismaClient<Tx> | DataSource<Tx> | ((connection: Connection) => Transactional<Tx>)

/** Validates the option `orm`, and returns the function that runs a transaction of that ORM. */
export function ormTransaction(orm: Orm<PoolClient, unknown>, pool: Pool): OrmTransaction {
  if (typeof orm === 'function') return (connection, work) => orm(connection).transaction(work)
  if (typeof orm === 'object') {
    if ('$transaction' in orm) return prismaTransaction(orm, pool)
    if ('createQueryRunner' in orm) return typeOrmTransaction(orm as unknown as TypeOrmSource)
  }
  // Do not show a string, because it may be a URL with a password.
  const given = typeof orm === 'string' ? 'a string' : shown(orm)
  throw invalid(
    `postgresStore: orm is ${given}, not a PrismaClient or a DataSource of TypeORM; for Prisma 8, pass (pg) => postgres({ contract, pg })`,
  )
}

/** Runs `work` with the ORM's transaction object, inside the store's transaction `tx`. */
export async function runInOrm(
  transaction: OrmTransaction,
  tx: PoolClient,
  work: OrmWork,
  signal: AbortSignal | undefined,
  whenEnded: (listener: OutcomeListener) => void,
): Promise<string> {
  const connection = new OrmConnection(tx)
  let result: Promise<string> | undefined
  const joined: OrmWork = async (ormTx) => {
    if (!connection.hasBegun) throw new Error(otherConnection)
    connection.isWorking = true
    // An abort must end the ORM's transaction too, or the ORM would keep it for as long as the work hangs.
    result = unlessAborted(signal, () => work(ormTx)).finally(() => {
      connection.isWorking = false
    })
    return result
  }
  try {
    await transaction(connection.client, joined, whenEnded)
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
