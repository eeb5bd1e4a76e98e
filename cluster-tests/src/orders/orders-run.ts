// Order services (service-main.ts) between a real PostgreSQL and three real nodes, while services and nodes
// are killed at random. At the end the records of the topic are compared with the rows of the table.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { keyedRandom } from '@quorate/actors'
import { type Client, topic } from '@quorate/client'
import type { Pool } from 'pg'
import { disownProcess, type LocalCluster, ownProcess } from 'quorate/laboratory'
import type { PostgresServer } from '../process/postgres-server.ts'

export interface ShopOrder {
  readonly number: number
  /** Unique per transaction, so that a record from a rolled-back one can be recognised. */
  readonly attempt: string
}

export interface ServiceSettings {
  readonly servers: readonly string[]
  /** The service takes the orders from `first` to `last`, in increments of `step`. */
  readonly first: number
  readonly last: number
  readonly step: number
  readonly foundFile: string
}

export interface OrdersResult {
  readonly rows: number
  readonly delivered: number
  readonly kills: { readonly services: number; readonly nodes: number }
  readonly askedBack: { readonly commit: number; readonly rollback: number }
  readonly problems: readonly string[]
}

const serviceCount = 2
const patience = { timeoutMs: 120_000, everyMs: 50 }

export class OrdersRun implements AsyncDisposable {
  readonly #cluster: LocalCluster
  readonly #server: PostgresServer
  readonly #pool: Pool
  readonly #orders: number
  readonly #foundFile: string
  readonly #services: ChildProcess[] = []
  readonly #problems: string[] = []
  #isOver = false

  constructor(cluster: LocalCluster, server: PostgresServer, orders: number) {
    this.#cluster = cluster
    this.#server = server
    this.#pool = server.pool({ max: 1 })
    this.#orders = orders
    this.#foundFile = join(cluster.folder, 'found-committed')
  }

  async run(seed: number): Promise<OrdersResult> {
    const cluster = this.#cluster
    const client = await cluster.connect()
    await client.admin.createTopic('orders', { partitions: 6 })
    await this.#pool.query('create table orders (number int primary key, attempt text not null)')
    writeFileSync(this.#foundFile, '')
    for (let index = 0; index < serviceCount; index += 1) this.#start(index)
    const random = keyedRandom(`orders/${seed}`)
    const about = (what: string, orders: number) => (): number =>
      orders * (0.5 + random.integer(what, 100) / 100)
    const [services, nodes] = await Promise.all([
      this.#every(about('services', 120), async (kills) => {
        await this.#kill(this.#services[kills % serviceCount]!)
        this.#start(kills % serviceCount)
      }),
      this.#every(about('nodes', Math.min(600, this.#orders / 2)), async () => {
        const node = cluster.nodes[random.integer('node', cluster.nodes.length)]!
        await node.kill()
        await cluster.restart(node.id)
      }),
    ])
    return { kills: { services, nodes }, ...(await this.#compare(client)) }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true
    await Promise.all(this.#services.map((service) => this.#kill(service)))
  }

  /** Calls `kill` after every `orders()` orders until all are taken. Returns the kill count. */
  async #every(orders: () => number, kill: (kills: number) => Promise<void>): Promise<number> {
    for (let kills = 0; ; kills += 1) {
      const next = Math.min((await this.#count('orders')) + orders(), this.#orders)
      const isDue = async (): Promise<boolean> =>
        this.#isOver || (await this.#count('orders')) >= next
      await this.#cluster.waitUntil(`${next} orders are taken`, isDue, patience)
      if (this.#isOver || next === this.#orders) return kills
      await kill(kills)
    }
  }

  async #compare(client: Client): Promise<Omit<OrdersResult, 'kills'>> {
    const problems = this.#problems
    const isSettled = async (): Promise<boolean> => {
      if ((await client.admin.listTransactions()).length > 0) return false
      return (await delivered(client)).length >= this.#orders
    }
    await this.#cluster
      .waitUntil('all are decided and released', isSettled, { ...patience, everyMs: 500 })
      .catch((error: unknown) => problems.push(String(error)))
    const { rows } = await this.#pool.query<ShopOrder>('select * from orders')
    const records = await delivered(client)
    const missing = new Set(rows.map(nameOf))
    for (const name of records)
      if (!missing.delete(name)) problems.push(`${name}: twice, or no row`)
    for (const name of missing) problems.push(`${name}: lost`)
    const commit = new Set(readFileSync(this.#foundFile, 'utf8').match(/.+/g)).size
    const rollback = await this.#count('quorate_once where result is null')
    return {
      rows: rows.length,
      delivered: records.length,
      askedBack: { commit, rollback },
      problems,
    }
  }

  async #count(rows: string): Promise<number> {
    return Number((await this.#pool.query(`select count(*) from ${rows}`)).rows[0].count)
  }

  #start(index: number): void {
    if (this.#isOver) return
    const { servers } = this.#cluster
    const orders = { first: index + 1, last: this.#orders, step: serviceCount }
    const settings: ServiceSettings = { ...orders, servers, foundFile: this.#foundFile }
    const words = [join(import.meta.dirname, './service-main.ts'), JSON.stringify(settings)]
    const env = { ...process.env, ...this.#server.environment }
    const child = spawn(process.execPath, words, { env, stdio: ['ignore', 'ignore', 'inherit'] })
    ownProcess(child.pid!)
    child.once('exit', (code) => {
      disownProcess(child.pid!)
      if (!child.killed) this.#problems.push(`a service has ended by itself, with ${code}`)
    })
    this.#services[index] = child
  }

  async #kill(service: ChildProcess): Promise<void> {
    if (service.kill('SIGKILL')) await once(service, 'exit')
  }
}

function nameOf({ number, attempt }: ShopOrder): string {
  return `order ${number} (${attempt})`
}

async function delivered(client: Client): Promise<string[]> {
  const names: string[] = []
  const records = client.stream(topic<ShopOrder>('orders'), { from: 'earliest', until: 'end' })
  for await (const { value } of records) names.push(nameOf(value))
  return names
}
