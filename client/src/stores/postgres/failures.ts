// Classifies PostgreSQL errors by their SQLSTATE: whether a retry can help, and whether the connection is
// still usable. connection.ts and postgres-store.ts act on the result.
import type { QuorateError } from '@quorate/protocol'
import { aborted, codeOf, lasting } from '../store-errors.ts'

export const sqlStates = {
  activeTransaction: '25001',
  readOnly: '25006',
  /** PostgreSQL answers every statement with this state once the transaction has failed. */
  inFailedTransaction: '25P02',
  unknownColumn: '42703',
  unknownTable: '42P01',
  lockNotAvailable: '55P03',
} as const

/** Errors that repeat until a person fixes their cause, each with its remedy. The first match applies. */
const remedies: readonly (readonly [RegExp, string])[] = [
  [/^42501/, "grant that right to the pool's role"],
  [/^28/, "check the pool's user and password"],
  [/^3D000/, 'create the database, or correct its name in the pool'],
  [/^3F000/, "create the schema, or correct the store's `table`"],
  [/^22(?:P05|021)/, 'use a database with the encoding UTF8'],
  [/^(?:0A|22|23|42(?!P01)|54)/, 'compare the server and the table with docs/reference/stores.md'],
]

/** Returns the error for a failed connect, or for a failed statement of the store itself. */
export function failureOf(what: string, cause: unknown): QuorateError {
  const remedy = remedies.find(([states]) => states.test(codeOf(cause)))?.[1]
  return remedy === undefined ? aborted(what, cause) : lasting(what, cause, remedy)
}

/** Returns the SQLSTATE of the driver's error that `failureOf` has wrapped in `error`. */
export function stateOf(error: unknown): string {
  return codeOf((error as Error | undefined)?.cause)
}

/**
 * Whether a connection can be reused after one of the store's own statements has failed on it. Lock timeouts,
 * conflicts, bad data and a lost race to create the table affect only one transaction. Any other error may be
 * caused by the session or its server, such as a primary that has become a standby.
 */
export function leavesUsable(cause: unknown): boolean {
  return /^(?:22|23|25P02|40001|40P01|42P07|42710|55P03)/.test(codeOf(cause))
}
