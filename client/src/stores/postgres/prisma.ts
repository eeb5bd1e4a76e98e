// Runs a transaction of Prisma 7 on the store's connection. Prisma 7 cannot be given a connection, and its client is
// too costly to create for each transaction. The store therefore answers the one call of `pool.connect()` with which
// Prisma begins. Prisma does not promise to make that call, so other major versions get a warning, and `runInOrm`
// checks for every transaction that it has begun on the right connection.
import { AsyncLocalStorage } from 'node:async_hooks'
import { processCaller } from '../caller.ts'
import { guarded } from '../guarded.ts'
import type { Pool, PoolClient } from './connection.ts'
import type { OrmTransaction, OrmWork } from './orm-transaction.ts'

export interface PrismaClient<Tx> {
  $transaction(
    work: OrmWork<Tx>,
    options?: { maxWait?: number; timeout?: number },
  ): Promise<unknown>
}

const testedMajor = 7
/** Prisma's timers cannot be turned off, so they get the longest delay. The work has its caller's time limit. */
const noTimeouts = { maxWait: 2 ** 31 - 1, timeout: 2 ** 31 - 1 }

export function prismaTransaction(prisma: PrismaClient<unknown>, pool: Pool): OrmTransaction {
  const version = (prisma as { _clientVersion?: unknown })._clientVersion
  if (Number.parseInt(String(version), 10) !== testedMajor) {
    const given = typeof version === 'string' ? `Prisma ${version}` : 'an unknown version of Prisma'
    processCaller().warn?.(
      'QUORATE_UNSUPPORTED',
      `postgresStore: orm is a client of ${given}, but a PrismaClient is tested only with Prisma ${testedMajor}; install @prisma/client@${testedMajor}`,
    )
  }
  return async (connection, work) => {
    const offer = { connection }
    const interception = interceptions.get(pool) ?? new Interception(pool)
    interception.add(offer)
    try {
      return await offers.run(offer, () =>
        prisma.$transaction((tx) => work(withNestedBatches(tx)), noTimeouts),
      )
    } finally {
      interception.delete(offer)
    }
  }
}

/** The connection that Prisma's next call of `pool.connect()` gets in this asynchronous context. */
interface Offer {
  readonly connection: PoolClient
}

const offers = new AsyncLocalStorage<Offer>()
const interceptions = new WeakMap<Pool, Interception>()

/**
 * Intercepts `pool.connect` for as long as Prisma has not taken all offers, and then restores it. Every other call
 * goes to the pool's own method meanwhile.
 */
class Interception {
  readonly #pool: Pool
  readonly #offers = new Set<Offer>()
  readonly #before: PropertyDescriptor | undefined
  readonly #connect: Pool['connect']

  constructor(pool: Pool) {
    const { connect } = pool
    this.#pool = pool
    this.#before = Object.getOwnPropertyDescriptor(pool, 'connect')
    this.#connect = (...callback) => {
      const offer = offers.getStore()
      // `pool.query` connects with a callback, and is never a part of Prisma's transaction.
      if (callback.length > 0 || offer === undefined || !this.delete(offer))
        return connect.apply(pool, callback)
      return Promise.resolve(offer.connection)
    }
    pool.connect = this.#connect
    interceptions.set(pool, this)
  }

  add(offer: Offer): void {
    this.#offers.add(offer)
  }

  /** Withdraws an offer, and returns whether it was still open. */
  delete(offer: Offer): boolean {
    if (!this.#offers.delete(offer)) return false
    const pool = this.#pool
    if (this.#offers.size > 0) return true
    interceptions.delete(pool)
    // Another library may have wrapped the method meanwhile, and its wrapper must stay.
    if (pool.connect !== this.#connect) return true
    if (this.#before === undefined) Reflect.deleteProperty(pool, 'connect')
    else Object.defineProperty(pool, 'connect', this.#before)
    return true
  }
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
