// `npm run chaos -- orders [--orders N] [--seed S]` runs orders-run.ts once and adds it to the
// report. The records must match the rows exactly, and nothing may stay undecided. Transaction
// checks must have committed one order in 50 and rolled back as many.
import { parseArgs } from 'node:util'
import { PlannedCluster } from 'quorate/laboratory'
import { PostgresServer } from '../process/postgres-server.ts'
import { RoundsReport } from '../process/process-report.ts'
import { wholeNumber } from '../process/whole-number.ts'
import { OrdersRun } from './orders-run.ts'

export const ordersUsage = `usage: npm run chaos -- orders [--orders N] [--seed S]
  --orders N    taken into PostgreSQL while services and nodes are killed (default 10000)
  --seed S      draws the kills (default 1)`

export async function ordersChaos(commandLine: readonly string[]): Promise<number> {
  const { values } = parseArgs({
    args: [...commandLine],
    options: { orders: { type: 'string' }, seed: { type: 'string' } },
  })
  const orders = wholeNumber('orders', values.orders, 10_000)
  const seed = wholeNumber('seed', values.seed, 1)
  await using server = await PostgresServer.start()
  const cluster = await PlannedCluster.start()
  try {
    await using run = new OrdersRun(cluster, server, orders)
    const result = await run.run(seed)
    const rare = Object.entries(result.askedBack).filter(([, count]) => count < orders / 50)
    const problems = [...result.problems, ...rare.map(([way]) => `too few checks ended in ${way}`)]
    const report = new RoundsReport('orders', seed)
    report.add(report.nextRound, { ...result, problems })
    process.stdout.write(`${JSON.stringify({ ...result, problems })}\n`)
    return problems.length === 0 ? 0 : 1
  } finally {
    await cluster.stop()
  }
}
