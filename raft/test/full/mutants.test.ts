// Known bugs, put back into the core, must be found: each mutant of mutants/table.ts runs in a child
// process, patched while it loads. `RAFT_MUTANTS=long` gives the random schedules ten times the budget.
import { execFile } from 'node:child_process'
import { resolve } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import type { Catch } from '../mutants/mutant-main.ts'
import { mutants } from '../mutants/table.ts'

const run = promisify(execFile)
const main = resolve(import.meta.dirname, '../mutants/mutant-main.ts')
const factor = process.env['RAFT_MUTANTS'] === 'long' ? 10 : 1

async function hunt(name: string, budget: number): Promise<Catch> {
  // This process's options include the simulator's V8 flags.
  const { stdout } = await run(process.execPath, [...process.execArgv, main, name, String(budget)])
  return JSON.parse(stdout) as Catch
}

describe.concurrent('is found', () => {
  test.each(mutants)(
    '$name [$bug]',
    async ({ name, budget = 0 }) => {
      const { violation, tries } = await hunt(name, budget * factor)
      expect(violation, `after ${tries} tries`).toBeDefined()
    },
    120_000,
  )
})
