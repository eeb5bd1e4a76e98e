// `npm run chaos -- accounts [--seconds N] [--seed S]` runs accounts-run.ts with and without a
// store, and adds the results to the report. The books must be exact with the store, and must show
// duplicates without it.
import { parseArgs } from 'node:util'
import { PlannedCluster } from 'quorate/laboratory'
import { PostgresServer } from '../process/postgres-server.ts'
import { RoundsReport } from '../process/process-report.ts'
import { wholeNumber } from '../process/whole-number.ts'
import { type AccountsResult, AccountsRun } from './accounts-run.ts'

export const accountsUsage = `usage: npm run chaos -- accounts [--seconds N] [--seed S]
  --seconds N   of kills while consumers book into PostgreSQL, with a store and again without (default 180)
  --seed S      draws the kills (default 1)`

export async function accountsChaos(commandLine: readonly string[]): Promise<number> {
  const { values } = parseArgs({
    args: [...commandLine],
    options: { seconds: { type: 'string' }, seed: { type: 'string' } },
  })
  const seconds = wholeNumber('seconds', values.seconds, 180)
  const seed = wholeNumber('seed', values.seed, 1)
  await using server = await PostgresServer.start()
  const cluster = await PlannedCluster.start()
  try {
    const report = new RoundsReport('accounts', seed)
    for (const way of ['store', 'plain'] as const) {
      await using run = new AccountsRun(cluster, server, way)
      const result = await run.run(seconds, seed)
      const problems = problemsOf(result)
      report.add(report.nextRound, { ...result, problems })
      process.stdout.write(`${JSON.stringify({ ...result, problems })}\n`)
      if (problems.length > 0) return 1
    }
    return 0
  } finally {
    await cluster.stop()
  }
}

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
