// Lends an SQLite database to the user's work as `tx`. The work cannot end the transaction. Once SQLite
// has rolled back or the work has ended, `tx` and its statements refuse to run, because each statement
// would autocommit. Iterators are closed when the work ends, because an open one keeps the file locked.
import { QuorateError } from '@quorate/protocol'
import { unlessAborted } from '../caller.ts'
import { guarded, type MethodGuard } from '../guarded.ts'
import { aborted, ended } from '../store-errors.ts'
import { refusedControl } from '../transaction-control.ts'
import type { DriverDatabase } from './connection.ts'

export async function lendDatabase(
  database: DriverDatabase,
  signal: AbortSignal | undefined,
  work: (tx: DriverDatabase) => Promise<string>,
): Promise<string> {
  let open = true
  /** The first fatal error. It fails the transaction even if the work catches it. */
  let spoilt: Error | undefined
  const iterators: Iterator<unknown>[] = []
  const guard: MethodGuard = (method, given, call) => {
    if (!open) throw ended()
    if (method === 'exec' || method === 'prepare') spoilt ??= refusedControl(given[0], 'sqlite')
    if (spoilt !== undefined) throw spoilt
    try {
      const result = call()
      if (method === 'iterate') iterators.push(result as Iterator<unknown>)
      const runsLater = method === 'prepare' || method === 'createTagStore' || method === 'iterate'
      return runsLater ? guarded(result as object, guard) : result
    } catch (error) {
      if (!isInTransaction(database)) spoilt = aborted('SQLite has rolled back', error)
      throw error
    }
  }
  database.exec('savepoint quorate_work')
  const result = await unlessAborted(signal, () => work(guarded(database, guard))).finally(() => {
    open = false
    for (const iterator of iterators) close(iterator)
  })
  if (spoilt !== undefined) throw spoilt
  try {
    database.exec('release quorate_work')
  } catch (cause) {
    if (!String(cause).includes('no such savepoint')) throw aborted('SQLite', cause)
    const detail =
      'code that bypassed tx ended the transaction; sqliteStore needs a connection of its own'
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail, { cause, outcome: 'unknown' })
  }
  return result
}

function close(iterator: Iterator<unknown>): void {
  try {
    iterator.return?.()
  } catch {
    // The iterator's statement or database is already closed, so the iterator holds no lock.
  }
}

/** Whether a transaction is open. Not every driver reports that, but all of them refuse a second BEGIN. */
function isInTransaction(database: DriverDatabase): boolean {
  try {
    database.exec('begin; rollback')
    return false
  } catch {
    return true
  }
}
