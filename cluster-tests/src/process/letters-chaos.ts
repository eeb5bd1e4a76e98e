// `npm run chaos -- dead-letters [--records N] [--rounds R]`: letters-run.ts at its full size. It fails
// unless each record that failed has one copy, and every record is handled after the replay.
import { parseArgs } from 'node:util'
import { runLetters } from './letters-run.ts'
import { wholeNumber } from './whole-number.ts'

export const lettersUsage = `usage: npm run chaos -- dead-letters [--records N] [--rounds R]
  --records N   of which each hundredth fails for good (default 100000)
  --rounds R    of at least 100 records, with a killed node in each (default 20)`

export async function lettersChaos(commandLine: readonly string[]): Promise<number> {
  const { values } = parseArgs({
    args: [...commandLine],
    options: { records: { type: 'string' }, rounds: { type: 'string' } },
  })
  const records = wholeNumber('records', values.records, 100_000)
  const rounds = wholeNumber('rounds', values.rounds, 20)
  if (rounds < 1 || records < 100 * rounds)
    throw new Error(`${records} records in ${rounds} rounds`)
  const result = await runLetters(records, rounds)
  process.stdout.write(`${JSON.stringify(result)}\n`)
  return result.problems.length === 0 ? 0 : 1
}
