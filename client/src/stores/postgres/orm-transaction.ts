// The contract between the PostgreSQL store and the code for each ORM.
import type { PoolClient } from './connection.ts'

export type OrmWork<Tx = unknown> = (tx: Tx) => Promise<string>

/** How the store's transaction has ended. */
export type TransactionOutcome = 'committed' | 'rolled-back' | 'unknown'

/** Is called when the store's transaction has ended, and its connection is back in the pool. */
export type OutcomeListener = (outcome: TransactionOutcome) => Promise<void>

/** Runs `work` in a transaction that the ORM opens on `connection`. It may call `whenEnded` once, before it resolves. */
export type OrmTransaction = (
  connection: PoolClient,
  work: OrmWork,
  whenEnded: (listener: OutcomeListener) => void,
) => Promise<unknown>
