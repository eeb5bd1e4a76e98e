// A consumer with `diagnostics`, whose handler goes wrong in the way that the group is named after. The test
// finds the lines by their comments.
import { connect, postgresStore, topic } from '@quorate/client'
import { Pool } from 'pg'

const [server = '', group = ''] = process.argv.slice(2)
const client = await connect(server)
const pool = new Pool({ max: 2 })
const [jobs, options] = [topic('jobs'), { group, diagnostics: true }]

function priceOf(endMs: number): void {
  while (Date.now() < endMs); // busy
}

if (group === 'store') {
  const store = postgresStore(pool)
  await client.consume(jobs, { ...options, store }, () => new Promise(() => {}))
} else {
  await client.consume(jobs, options, async ({ step, offset }) => {
    if (group === 'busy') return offset === 0 && priceOf(Date.now() + 4000)
    if (group === 'endless') return priceOf(Number.POSITIVE_INFINITY)
    if (group === 'never') {
      step('ask the bank') // never
      return await new Promise(() => {})
    }
    step('wait for a connection') // pool
    const connection = await pool.connect()
    step('query')
    // It is never released.
    return await connection.query('select 1')
  })
}
