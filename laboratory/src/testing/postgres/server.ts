// A simulated PostgreSQL server, which shares the only session of a PGlite among many connections. As in a connection
// pooler in transaction mode, a connection has the session until its transaction ends, and the others wait in order.
import { durationUnits } from '@quorate/protocol/private'
import { type PGliteDatabase, PGliteSession, type SessionSources } from './session.io.ts'
import {
  fatalError,
  onlyValue,
  type PostgresMessage,
  query,
  rowOf,
  statusAfter,
  sync,
  withStatementPrefix,
} from './wire.ts'

export interface PostgresWorld extends SessionSources {
  after(ms: number, run: () => void): void
  note(text: string): void
}

/** One connection, as the server sees it. */
export interface PostgresPeer {
  readonly id: number
  readonly machine: string
  /** Sends the error to the client, and closes the connection. */
  terminate(error: PostgresMessage): void
}

interface Request {
  readonly messages: readonly PostgresMessage[]
  readonly respond: (answer: readonly PostgresMessage[]) => void
}

/** A request that has waited this long for the session is noted in the timeline. */
const longWaitMs = 5_000
/** The server looks up a transaction's idle timeout only after this idle time, which saves a query for most requests. */
const idleCheckMs = 1_000

export class SimulatedPostgres {
  /** Describes the latest long wait, for the error of a test that makes no progress. */
  longWait: string | undefined
  readonly #session: PGliteSession
  readonly #world: PostgresWorld
  /** The requests that wait for the session, oldest first. A connection sends one request at a time. */
  readonly #waiting = new Map<PostgresPeer, Request>()
  /** The connection that has a transaction or a cursor open. */
  #holder: PostgresPeer | undefined
  #latest: Request | undefined
  #connections = 0

  constructor(database: PGliteDatabase, world: PostgresWorld) {
    this.#world = world
    this.#session = new PGliteSession(database, world, () => this.#holder?.machine)
  }

  newConnectionId(): number {
    this.#connections += 1
    return this.#connections
  }

  request(peer: PostgresPeer, request: Request): void {
    this.#waiting.set(peer, request)
    this.#serve()
    if (!this.#waiting.has(peer)) return
    this.#world.after(longWaitMs, () => {
      if (this.#waiting.get(peer) !== request) return
      this.longWait = `a query of ${peer.machine} has waited ${longWaitMs / 1000} s for a transaction of ${this.#holder?.machine}, because PGlite runs one transaction at a time`
      this.#world.note(this.longWait)
    })
  }

  /** Drops the connection's waiting request, and rolls back its transaction. */
  disconnect(peer: PostgresPeer): void {
    this.#waiting.delete(peer)
    if (this.#holder !== peer) return
    this.#holder = undefined
    // Sync alone would commit the statement of an open cursor. After an error, PostgreSQL ignores queries until Sync.
    for (const each of [query('rollback'), sync, query('rollback')])
      if (this.#session.isOpen) this.#session.run([each])
    this.#world.note(`PostgreSQL rolls back a transaction of ${peer.machine}`)
    this.#serve()
  }

  close(): void {
    this.#waiting.clear()
    if (this.#holder !== undefined) this.disconnect(this.#holder)
    this.#session.release()
  }

  #serve(): void {
    for (;;) {
      const peer = this.#holder ?? this.#waiting.keys().next().value
      const request = peer && this.#waiting.get(peer)
      if (peer === undefined || request === undefined) return
      this.#waiting.delete(peer)
      if (this.#session.isOpen) this.#run(peer, request)
      else this.#terminate(peer, '57P01', 'the PGlite database has been closed')
    }
  }

  #run(peer: PostgresPeer, request: Request): void {
    // Each connection has its own names for prepared statements.
    const messages = request.messages.map((each) => withStatementPrefix(each, `${peer.id}/`))
    const answer = this.#session.run(messages)
    const status = statusAfter(answer)
    this.#holder = status === 'I' ? undefined : peer
    this.#latest = request
    if (status === 'T') this.#watchIdle(peer, request)
    request.respond(answer.map(withStableId))
  }

  /** Applies `idle_in_transaction_session_timeout`, with which a store frees the locks of a frozen process. */
  #watchIdle(peer: PostgresPeer, request: Request): void {
    const isIdle = (): boolean =>
      this.#holder === peer && this.#latest === request && this.#session.isOpen
    this.#world.after(idleCheckMs, () => {
      if (!isIdle()) return
      const setting = onlyValue(
        this.#session.run([query('show idle_in_transaction_session_timeout')]),
      )
      const [, amount, unit = ''] = /^(\d+)(ms|[smhd])/.exec(setting ?? '') ?? []
      const unitMs = durationUnits.get(unit)
      if (unitMs === undefined) return
      this.#world.after(Math.max(0, Number(amount) * unitMs - idleCheckMs), () => {
        if (isIdle())
          this.#terminate(
            peer,
            '25P03',
            'terminating connection due to idle-in-transaction timeout',
          )
      })
    })
  }

  #terminate(peer: PostgresPeer, code: string, text: string): void {
    peer.terminate(fatalError(code, text))
    this.disconnect(peer)
  }
}

/**
 * Zeroes the system identifier and the oids in the database id that a store reads. They differ from run to run, and a
 * producer names its producer group after the id. The id's token, which follows the seed, keeps it unique.
 */
function withStableId(message: PostgresMessage): PostgresMessage {
  const token = /^postgres\/-?\d+\/\d+\/\d+\/([\da-f-]{36})$/.exec(onlyValue([message]) ?? '')?.[1]
  return token === undefined ? message : rowOf(`postgres/0/0/0/${token}`)
}
