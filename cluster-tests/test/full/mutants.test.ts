// Mutants are bugs that are put into the build on purpose (src/mutants). The kept fault plan of each
// mutant must find it. long/simulations/mutant-search.test.ts searches for three of them with random
// plans. With UPDATE_MUTANTS=1, each kept plan gets the seed that found its
// mutant, so that later runs need not try the seeds before it.
import { readFileSync, writeFileSync } from 'node:fs'
import { type Plan, parsePlan, runPlan } from 'quorate/laboratory'
import { afterAll, describe, expect, test } from 'vitest'
import { MutantProcess } from '../../src/mutants/ask.ts'
import { keptPath, keptStepsMax } from '../../src/mutants/mutants-chaos.ts'
import { mutants } from '../../src/mutants/table.ts'

const limitMs = 180_000
const seedsTried = 20

const keptPlan = (name: string) => parsePlan(JSON.parse(readFileSync(keptPath(name), 'utf8')))

function keepSeed(name: string, seed: number): void {
  const text = readFileSync(keptPath(name), 'utf8')
  writeFileSync(keptPath(name), text.replace(/"seed": \d+/, `"seed": ${seed}`))
}

/** The violations of each plan that the unbroken build has run. Several mutants have the same plan. */
const unbrokenResults = new Map<string, readonly string[]>()

function unbrokenViolations(plan: Plan): readonly string[] {
  const key = JSON.stringify(plan)
  const violations = unbrokenResults.get(key) ?? runPlan(plan).violations
  unbrokenResults.set(key, violations)
  return violations
}

const child = new MutantProcess()
afterAll(() => child.stop())

describe.each(mutants)('a build in which $harm', ({ name }) => {
  // A change of timing anywhere shifts what happens under one seed, so a few are tried.
  test('is found by its small plan, which the unbroken build passes', {
    timeout: limitMs,
  }, async () => {
    const plan = keptPlan(name)
    expect(plan.steps.length).toBeLessThanOrEqual(keptStepsMax)
    const { violations, plans } = await child.ask(name, 'replay', keptPath(name), seedsTried)
    expect(violations).not.toEqual([])
    const seed = plan.seed + plans - 1
    expect(unbrokenViolations({ ...plan, seed })).toEqual([])
    if (process.env['UPDATE_MUTANTS'] === '1') keepSeed(name, seed)
  })
})
