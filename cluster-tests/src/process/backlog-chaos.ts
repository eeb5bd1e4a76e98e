// `npm run chaos -- backlog [--records N] [--rounds R]`: backlog-run.ts at its full size. It fails unless each
// record arrives once, in the order of its key.
import { parseArgs } from 'node:util'
import { runBacklog } from './backlog-run.ts'
import { wholeNumber } from './whole-number.ts'

export const backlogUsage = `usage: npm run chaos -- backlog [--records N] [--rounds R]
  --records N   that are forwarded, parked and replayed (default 1000000)
  --rounds R    killed nodes in each of the three, at most (default 6)`

export async function backlogChaos(commandLine: readonly string[]): Promise<number> {
  const { values } = parseArgs({
    args: [...commandLine],
    options: { records: { type: 'string' }, rounds: { type: 'string' } },
  })
  const records = wholeNumber('records', values.records, 1_000_000)
  const rounds = wholeNumber('rounds', values.rounds, 6)
  if (rounds < 1 || records < rounds) throw new Error(`${records} records in ${rounds} rounds`)
  const result = await runBacklog(records, rounds)
  process.stdout.write(`${JSON.stringify(result)}\n`)
  return result.problems.length === 0 ? 0 : 1
}
