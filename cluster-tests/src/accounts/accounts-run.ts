// Clerks (clerk-main.ts) between three real nodes and a real PostgreSQL, which always have transfers to
// book, while clerks and nodes are killed. At the end books.ts says what was done twice or lost.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { keyedRandom } from '@quorate/actors'
import type { Client, Producer } from '@quorate/client'
import type { Pool } from 'pg'
import { disownProcess, type LocalCluster, ownProcess } from 'quorate/laboratory'
import type { PostgresServer } from '../process/postgres-server.ts'
import {
  audit,
  type BooksAudit,
  type ClerkSettings,
  openBooks,
  receiptsOf,
  topicsOf,
  transferOf,
  type Way,
} from './books.ts'

export interface AccountsResult extends BooksAudit {
  readonly way: Way
  readonly transfers: number
  readonly kills: { readonly clerks: number; readonly nodes: number }
  readonly problems: readonly string[]
}

const clerkCount = 2
/** How many transfers may be sent but not yet booked. */
const backlog = 150
const patience = { timeoutMs: 120_000, everyMs: 20 }

export class AccountsRun implements AsyncDisposable {
  readonly #cluster: LocalCluster
  readonly #server: PostgresServer
  readonly #pool: Pool
  readonly #way: Way
  readonly #clerks: ChildProcess[] = []
  readonly #problems: string[] = []
  #sent = 0
  #state: 'killing' | 'draining' | 'over' = 'killing'

  constructor(cluster: LocalCluster, server: PostgresServer, way: Way) {
    this.#cluster = cluster
    this.#server = server
    this.#pool = server.pool({ max: 2 })
    this.#way = way
  }

  async run(seconds: number, seed: number): Promise<AccountsResult> {
    const way = this.#way
    const client = await this.#cluster.connect()
    for (const { name } of Object.values(topicsOf(way))) {
      await client.admin.createTopic(name, { partitions: 3 })
    }
    await openBooks(this.#pool)
    for (let index = 0; index < clerkCount; index += 1) this.#start(index)
    const [kills] = await Promise.all([this.#killFor(seconds, seed), this.#feed(client.producer())])
    await this.#drain(client)
    const books = await audit(this.#pool, await receiptsOf(client, way), this.#sent)
    return { way, transfers: this.#sent, kills, ...books, problems: this.#problems }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#state = 'over'
    await Promise.all(this.#clerks.map(kill))
  }

  async #feed(producer: Producer): Promise<void> {
    const { transfers } = topicsOf(this.#way)
    while (this.#state === 'killing') {
      const length = (await this.#booked('true')) + backlog - this.#sent
      await Promise.all(
        Array.from({ length }, () => producer.send(transfers, transferOf(this.#sent++))),
      )
      await pause(200)
    }
  }

  /** Kills clerks and nodes for `seconds`, and at least one of each. */
  async #killFor(seconds: number, seed: number): Promise<AccountsResult['kills']> {
    const cluster = this.#cluster
    const random = keyedRandom(`accounts/${seed}`)
    await this.#untilBooks('true')
    const untilMs = performance.now() + 1000 * seconds
    const repeat = async (what: string, act: (kills: number) => Promise<void>): Promise<number> => {
      let kills = 0
      do {
        await pause(random.integer(what, Math.min(4000, 1000 * seconds)))
        if (this.#state === 'killing') await act(kills++)
      } while (this.#state === 'killing' && performance.now() < untilMs)
      return kills
    }
    const [clerks, nodes] = await Promise.all([
      repeat('clerks', async (kills) => {
        const clerk = this.#clerks[kills % clerkCount]!
        await this.#untilBooks(`clerk = ${clerk.pid}`)
        await kill(clerk)
        this.#start(kills % clerkCount)
      }),
      repeat('nodes', async () => {
        const node = cluster.nodes[random.integer('node', cluster.nodes.length)]!
        await node.kill()
        await cluster.restart(node.id)
      }),
    ])
    this.#state = 'draining'
    return { clerks, nodes }
  }

  async #drain(client: Client): Promise<void> {
    const { name } = topicsOf(this.#way).transfers
    const isSettled = async (): Promise<boolean> => {
      const groups = await client.admin.describeGroup('clerks')
      if (groups.find(({ topic }) => topic === name)?.lag !== 0) return false
      return (await receiptsOf(client, this.#way)).length >= this.#sent
    }
    await this.#cluster
      .waitUntil('all are acked and have receipts', isSettled, { ...patience, everyMs: 250 })
      .catch((error: unknown) => this.#problems.push(String(error)))
  }

  async #untilBooks(where: string): Promise<void> {
    const before = await this.#booked(where)
    const hasBooked = async (): Promise<boolean> => (await this.#booked(where)) > before
    await this.#cluster.waitUntil(`a booking where ${where}`, hasBooked, patience)
  }

  async #booked(where: string): Promise<number> {
    const sql = `select count(distinct number)::int from bookings where ${where}`
    return (await this.#pool.query(sql)).rows[0].count
  }

  #start(index: number): void {
    if (this.#state === 'over') return
    const settings: ClerkSettings = { servers: this.#cluster.servers, way: this.#way }
    const words = [join(import.meta.dirname, './clerk-main.ts'), JSON.stringify(settings)]
    const env = { ...process.env, ...this.#server.environment }
    const child = spawn(process.execPath, words, { env, stdio: ['ignore', 'ignore', 'inherit'] })
    ownProcess(child.pid!)
    child.once('exit', (code) => {
      disownProcess(child.pid!)
      if (!child.killed) this.#problems.push(`a clerk has ended by itself, with ${code}`)
    })
    this.#clerks[index] = child
  }
}

async function kill(clerk: ChildProcess): Promise<void> {
  if (clerk.kill('SIGKILL')) await once(clerk, 'exit')
}

/** The books must be exact with a store, and must show duplicates without one. */
export function problemsOf(result: AccountsResult): string[] {
  const { way, bookings, receipts, wrongBalances } = result
  const problems = [...result.problems]
  if (bookings.lost !== 0) problems.push('transfers are lost')
  if (receipts.lost !== 0 || receipts.twice !== 0) problems.push('receipts are lost or doubled')
  if (way === 'store' && bookings.twice + wrongBalances > 0) problems.push('the books are wrong')
  if (way === 'plain' && (bookings.twice === 0 || wrongBalances === 0)) {
    problems.push('no double shows without a store, so these kills prove nothing')
  }
  return problems
}
