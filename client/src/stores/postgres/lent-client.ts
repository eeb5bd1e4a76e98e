// Lends a PostgreSQL connection to the user's work as `tx`. The work cannot end the transaction or
// release the connection. A failed statement is noticed even if the work catches its error, and
// `tx` refuses queries once the work has ended.
import { invalid, shown } from '../../common/arguments.ts'
import { unlessAborted } from '../caller.ts'
import { guarded } from '../guarded.ts'
import { aborted, causesOf, codeOf, ended, isCausedBy } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'
import { refusedControl } from '../transaction-control.ts'
import type { PoolClient, PostgresConnection } from './connection.ts'
import { sqlStates } from './failures.ts'

const { inFailedTransaction } = sqlStates
/**
 * SQLSTATEs for failures of the server rather than the statement, such as a lost connection, a full disk or a
 * shutdown.
 */
const serverTrouble = /^(?:080|25P03|53|57P|58)/
const verdicts: readonly string[] = ['TerminalError', 'RetryAfterError']

export class LentClient {
  readonly #connection: PostgresConnection
  #open = true
  /**
   * The error for a refused statement such as COMMIT. It fails the transaction even if the work catches it.
   */
  #refusal: Error | undefined
  /**
   * The last statement that failed. It has aborted the transaction, unless a savepoint was restored since.
   */
  #failure: { readonly sql: unknown; readonly error: unknown } | undefined

  constructor(connection: PostgresConnection) {
    this.#connection = connection
  }

  async run(work: (tx: PoolClient) => Promise<string>): Promise<string> {
    const { client, caller, running } = this.#connection
    this.#connection.wasLent = true
    const tx = guarded(client, (method, given, call) => {
      if (method === 'query') return this.#query(given, call)
      // Kysely releases its connection after each query.
      if (method === 'release') return undefined
      if (method !== 'end') return call()
      throw invalid('tx.end() is not allowed, because the store releases the connection itself')
    })
    try {
      const result = await unlessAborted(caller.signal, () => work(tx)).finally(() => {
        this.#open = false
      })
      if (this.#refusal !== undefined) throw this.#refusal
      if (running.size > 0) await unlessAborted(caller.signal, () => Promise.allSettled(running))
      if (this.#failure !== undefined) await this.#connection.query('select 1')
      return result
    } catch (error) {
      this.#throwCause(error)
      throw error
    }
  }

  /** Throws a more precise error if `error` was caused by the server or by an earlier failed statement. */
  #throwCause(error: unknown): void {
    // A TerminalError or RetryAfterError is kept, because the work threw it deliberately.
    const isVerdict = verdicts.includes((error as Error | undefined)?.name ?? '')
    const codes = causesOf(error).map(codeOf)
    // Prisma 8 notices a lost connection by itself, and then sends no statement that could fail.
    if (!isVerdict && codes.includes('DRIVER.NOT_CONNECTED')) this.#connection.throwIfLost()
    if (this.#failure === undefined) return
    const { sql, error: cause } = this.#failure
    if (!isVerdict && isCausedBy(error, cause)) {
      if (serverTrouble.test(codeOf(cause))) throw aborted('PostgreSQL', cause)
      this.#connection.throwIfLost()
    }
    if (!codes.slice(0, 2).includes(inFailedTransaction)) return
    throw aborted(
      `PostgreSQL cannot commit, because ${shown(sql)} failed earlier in the transaction`,
      cause,
    )
  }

  #query(given: unknown[], call: () => unknown): unknown {
    const query = given[0] as string | { text?: unknown; submit?: unknown } | undefined
    const sql = typeof query === 'string' ? query : query?.text
    const refusal = this.#open ? refusedControl(sql, 'postgres') : ended()
    if (refusal !== undefined) {
      if (this.#open) this.#refusal ??= refusal
      const isCursor = typeof query === 'object' && query?.submit !== undefined
      if (isCursor || typeof given.at(-1) === 'function') throw refusal
      return Promise.reject(refusal)
    }
    const noteFailure = (error: unknown): void => {
      if (error && codeOf(error) !== inFailedTransaction) this.#failure = { sql, error }
    }
    // Knex passes a callback instead of awaiting a promise, so wrap the callback to notice failures.
    // Replacing it in `given` is enough, because `call` reads its arguments from that array.
    const callback = given.at(-1)
    if (typeof callback === 'function') {
      given[given.length - 1] = (error: unknown, answer: unknown): void => {
        noteFailure(error)
        callback(error, answer)
      }
    }
    const statement = call()
    if (statement instanceof Promise) {
      statement.catch(noteFailure)
      this.#connection.watch(statement)
    }
    return statement
  }
}

/**
 * Sends heartbeats until the returned function is called, so that slow work does not hit the idle timeout.
 */
export function beginHeartbeat({ client, caller, running }: PostgresConnection): () => void {
  const { host } = caller
  let unanswered = false
  const answered = (): void => {
    unanswered = false
  }
  const beat = (): void => {
    timer = host.setTimer(beat, storeLimits.heartbeatMs)
    if (unanswered || running.size > 0) return
    unanswered = true
    client.query('select 1').then(answered, answered)
  }
  let timer = host.setTimer(beat, storeLimits.heartbeatMs)
  return () => host.clearTimer(timer)
}
