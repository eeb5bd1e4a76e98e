// Replays the fault plans that once found a bug. Those in regressions/slow/ take over five seconds each, and run in the
// long tier.
import { readdirSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { parsePlan, runPlan } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { isLongTier } from '../../../scripts/testing/tier.ts'

const folder = resolve(import.meta.dirname, '../../regressions', isLongTier ? 'slow' : '.')
const names = readdirSync(folder).filter((name) => name.endsWith('.json'))

/** The longest plan needs about 50 seconds on a slow machine. The plans check their own bounds in simulated time. */
const timeout = isLongTier ? 200_000 : 120_000

test.each(names)('the plan %s, which once failed, holds', { timeout }, (name) => {
  const plan = parsePlan(JSON.parse(readFileSync(resolve(folder, name), 'utf8')))
  expect(runPlan(plan).violations).toEqual([])
})
