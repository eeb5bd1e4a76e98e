// An order service that writes a row and a record for each order that has no row yet. Its
// PostgreSQL connection is slow around COMMIT, so that many kills leave a transaction that only a
// check can resolve. orders-run.ts starts it. After its last order it keeps running to answer
// checks.
import { randomInt, randomUUID } from 'node:crypto'
import { appendFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { connect, postgresStore, QuorateError, topic } from '@quorate/client'
import { Pool, type PoolClient } from 'pg'
import type { ServiceSettings, ShopOrder } from './orders-run.ts'

const settings: ServiceSettings = JSON.parse(process.argv[2]!)
const atOnce = 24
const commitDelayMs = 100
const declined = new Error('the card is declined')

/** Delays COMMIT, and logs each key that the store finds committed when it answers a check. */
function slowAroundCommit(connection: PoolClient): void {
  const send = connection.query.bind(connection)
  const query = async (sql: string, values?: unknown[]): Promise<unknown> => {
    if (sql === 'commit') await pause(randomInt(commitDelayMs))
    const answer = await send(sql, values)
    if (sql === 'commit') await pause(randomInt(commitDelayMs))
    if (sql.startsWith('select signature') && answer.rows[0]?.result === '') {
      appendFileSync(settings.foundFile, `${values![0]}\n`)
    }
    return answer
  }
  Object.assign(connection, { query })
}

const orders = topic<ShopOrder>('orders', { key: ({ number }) => `customer-${number % 1000}` })
const client = await connect(settings.servers)
const pool = new Pool({ max: atOnce + 2 }).on('connect', slowAroundCommit)
const producer = client.producer({ store: postgresStore(pool) })

function take(number: number): Promise<void> {
  return producer.transaction(async (send, tx) => {
    const attempt = randomUUID()
    const insert = 'insert into orders values ($1, $2) on conflict do nothing'
    const { rowCount } = await tx.query(insert, [number, attempt])
    if (rowCount === 1) send(orders, { number, attempt })
    if (randomInt(20) === 0) throw declined
  })
}

const { rows: open } = await new Pool().query<{ number: number }>(
  'select generate_series($1::int, $2, $3) as number except select number from orders order by 1 desc',
  [settings.first, settings.last, settings.step],
)
await Promise.all(
  Array.from({ length: atOnce }, async () => {
    for (let order = open.pop(); order !== undefined; order = open.pop()) {
      try {
        await take(order.number)
      } catch (error) {
        if (error !== declined && !(error instanceof QuorateError && error.retriable)) throw error
        open.push(order)
      }
    }
  }),
)
