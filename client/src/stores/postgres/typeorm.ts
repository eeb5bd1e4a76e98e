// Runs a transaction of TypeORM on the store's connection. TypeORM considers the transaction committed when the work
// returns, which is before the store commits, so its subscribers hear of the outcome only when the store knows it.
import type { PoolClient } from './connection.ts'
import type { OrmTransaction, OrmWork, TransactionOutcome } from './orm-transaction.ts'

interface QueryRunner {
  readonly manager: { transaction(work: OrmWork): Promise<unknown> }
  readonly broadcaster: { broadcast(event: string, ...details: unknown[]): Promise<void> }
  readonly isTransactionActive: boolean
  connect(): Promise<unknown>
  release(): Promise<void>
}

export interface TypeOrmSource {
  readonly isInitialized: boolean
  readonly subscribers: readonly object[]
  createQueryRunner(): QueryRunner
}

const events: Readonly<Record<TransactionOutcome, readonly string[]>> = {
  committed: ['AfterTransactionCommit'],
  'rolled-back': ['BeforeTransactionRollback', 'AfterTransactionRollback'],
  unknown: [],
}
const hooks = ['afterTransactionCommit', 'beforeTransactionRollback', 'afterTransactionRollback']

export function typeOrmTransaction(dataSource: TypeOrmSource): OrmTransaction {
  return async (connection, work, whenEnded) => {
    if (!dataSource.isInitialized) throw new Error('the DataSource is not initialized')
    const runner = dataSource.createQueryRunner()
    const restore = join(runner, connection)
    let isAwaited = false
    try {
      await runner.manager.transaction(work)
      isAwaited = dataSource.subscribers.some((each) => hooks.some((hook) => hook in each))
    } finally {
      // An entity loads a lazy relation through its runner until that is released, and then through the pool.
      if (!isAwaited) await runner.release()
    }
    if (!isAwaited) return
    whenEnded(async (outcome) => {
      // A subscriber's queries now take a connection from the pool, and commit by themselves.
      restore()
      try {
        for (const event of events[outcome]) await runner.broadcaster.broadcast(event)
      } finally {
        await runner.release()
      }
    })
  }
}

/**
 * Makes the runner use `connection`, and withholds the event for the commit of its outermost transaction. Returns a
 * function that undoes both.
 */
function join(runner: QueryRunner, connection: PoolClient): () => void {
  const { broadcaster, connect } = runner
  const { broadcast } = broadcaster
  runner.connect = async () => connection
  broadcaster.broadcast = async (event, ...details) => {
    if (event === 'AfterTransactionCommit' && !runner.isTransactionActive) return
    await broadcast.call(broadcaster, event, ...details)
  }
  return () => {
    runner.connect = connect
    broadcaster.broadcast = broadcast
  }
}
