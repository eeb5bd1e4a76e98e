// A PostgreSQL table that changes all the time, with a list of its changes for comparison with those that Debezium reports.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Pool } from 'pg'
import { PostgresServer } from '../../../src/process/postgres-server.ts'

const changeEveryMs = 250

export class ChangingTable {
  readonly server: PostgresServer
  /** The committed changes in their order, as `changeOf` describes them. The first one is the row of the snapshot. */
  readonly changes: string[] = ['r 0 new']
  readonly #pool: Pool
  #isStopped = false
  #changing: Promise<void> = Promise.resolve()

  private constructor(server: PostgresServer) {
    this.server = server
    this.#pool = server.pool()
  }

  /** Starts a server with logical decoding, and creates the table `invoices` with one row. */
  static async create(): Promise<ChangingTable> {
    const table = new ChangingTable(await PostgresServer.start(['wal_level=logical']))
    await table.#pool.query(`CREATE TABLE invoices (id integer PRIMARY KEY, state text);
      INSERT INTO invoices VALUES (0, 'new')`)
    return table
  }

  /** Keeps inserting, updating and deleting rows until `stop` is called. */
  startChanging(): void {
    this.#changing = this.#change()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#changing.finally(() => this.server.stop())
  }

  async #change(): Promise<void> {
    for (let id = 1; !this.#isStopped; id += 1) {
      await this.#pool.query(`INSERT INTO invoices VALUES (${id}, 'new');
        UPDATE invoices SET state = 'paid' WHERE id = ${id};
        DELETE FROM invoices WHERE id = ${id - 1}`)
      this.changes.push(`c ${id} new`, `u ${id} paid`, `d ${id - 1}`)
      await sleep(changeEveryMs)
    }
  }
}

/** Describes one of Debezium's change events by its operation, the row's id and the row's new state. */
export function changeOf(event: string): string {
  const { op, before, after } = JSON.parse(event)
  return op === 'd' ? `d ${before.id}` : `${op} ${after.id} ${after.state}`
}
