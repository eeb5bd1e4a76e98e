// Random fault plans must find three of the mutants, which are bugs that are put into the build on purpose (src/mutants).
// `npm run chaos -- mutants` searches for all of them.
import { afterAll, describe, expect, test } from 'vitest'
import { MutantProcess } from '../../../src/mutants/ask.ts'
import { mutants } from '../../../src/mutants/table.ts'

const limitMs = 180_000

/** Found by one of the first plans, and of different kinds: core, storage, broker. */
const searched: readonly string[] = [
  'ack-before-sync',
  'rename-not-synced',
  'resend-appended-again',
]

const child = new MutantProcess()
afterAll(() => child.stop())

describe.each(searched)('drawn plans', (name) => {
  test(`find ${name}, and the one that does becomes small`, { timeout: limitMs }, async () => {
    const { budget } = mutants.find((each) => each.name === name)!
    const { violations, plans, cpuSeconds, shrunk } = await child.ask(
      name,
      'shrink',
      1,
      budget.plans,
    )
    process.stdout.write(`${name}: plan ${plans}, ${cpuSeconds} s: ${violations[0]}\n`)
    expect(violations).not.toEqual([])
    expect(cpuSeconds).toBeLessThanOrEqual(budget.cpuSeconds)
    expect(shrunk!.plan.steps.length).toBeLessThanOrEqual(10)
  })
})
