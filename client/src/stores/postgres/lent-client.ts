// The time in which the user's work has a connection. It cannot end the transaction or give the connection
// back, a failed statement that it swallows is noticed, and afterwards its `tx` is of no use.
import { invalid, shown } from '../../arguments.ts'
import { unlessAborted } from '../caller.ts'
import { guarded } from '../guarded.ts'
import { aborted, codeOf, ended } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'
import { refusedControl } from '../transaction-control.ts'
import type { Connection, PoolClient } from './connection.ts'

/** The answer to every statement behind one that has failed. */
const inFailedTransaction = '25P02'
/** No fault of the statement: the connection, a full disk, a server that stops. */
const serverTrouble = /^(?:080|25P03|53|57P|58)/

export class LentClient {
  readonly #connection: Connection
  #open = true
  /** Fails the transaction also when the work catches it: it has meant something else. */
  #refusal: Error | undefined
  /** The statement that has spoilt the transaction, unless a savepoint has mended that. */
  #failure: { readonly sql: unknown; readonly error: unknown } | undefined

  constructor(connection: Connection) {
    this.#connection = connection
  }

  async run(work: (tx: PoolClient) => Promise<string>): Promise<string> {
    const { client, caller, running } = this.#connection
    const tx = guarded(client, (method, given, call) => {
      if (method === 'query') return this.#query(given, call)
      if (method !== 'release' && method !== 'end') return call()
      throw invalid(`tx.${method} is not for the work: the store gives its connection back`)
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
      if (this.#failure !== undefined && error === this.#failure.error) {
        if (serverTrouble.test(codeOf(error))) throw aborted('PostgreSQL', error)
        this.#connection.throwIfLost()
      }
      const codes = [error, (error as Error | undefined)?.cause].map(codeOf)
      if (this.#failure === undefined || !codes.includes(inFailedTransaction)) throw error
      const { sql, error: cause } = this.#failure
      throw aborted(`PostgreSQL has rolled back, because ${shown(sql)} had failed`, cause)
    }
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
    const statement = call()
    if (statement instanceof Promise) {
      statement.catch((error: unknown) => {
        if (codeOf(error) !== inFailedTransaction) this.#failure = { sql, error }
      })
      this.#connection.watch(statement)
    }
    return statement
  }
}

/** Keeps PostgreSQL from taking slow work for a lost host, until the returned function is called. */
export function beginHeartbeat({ client, caller, running }: Connection): () => void {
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
