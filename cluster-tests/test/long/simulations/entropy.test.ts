// Shows that the guard against nondeterministic sources finds leaks. determinism-processes.test.ts
// runs a plan of every kind under that guard.
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { simulatorFlags } from '@quorate/laboratory/self-test/runs/simulator-flags'
import { describe, expect, test } from 'vitest'
import type { EntropyAnswer } from '../../../src/entropy/entropy-main.ts'
import { leaks } from '../../../src/entropy/leaks.ts'

const program = fileURLToPath(new URL('../../../src/entropy/entropy-main.ts', import.meta.url))
const seed = 9
const limitMs = 180_000

/** In a process of its own, since clocks and timers are replaced before anything else is loaded. */
function ask(...commandLine: readonly string[]): Promise<EntropyAnswer> {
  return new Promise((answer, fail) => {
    execFile(process.execPath, [...simulatorFlags, program, ...commandLine], (error, stdout) => {
      if (error === null) answer(JSON.parse(stdout) as EntropyAnswer)
      else fail(error)
    })
  })
}

describe('while a simulation runs', () => {
  // Not in vain: each kind of source, read in the core, the runtime, the node, the client and the
  // simulation, also through a function held since the start and where the error is swallowed.
  test.each(leaks)('a planted $name in $file is found', { timeout: limitMs }, async ({ name }) => {
    const found = await ask(name, String(seed))
    expect(found.leaks[0]).toContain(`${name} was read`)
  })
})
