import { parsePlan, planOfSeed, runPlan, tameGroup, tameHeld } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { smallPlan } from '../support/small-plan.ts'

test('plans with held records can be kept as files, and together have nearly every fault', () => {
  const plans = Array.from({ length: 600 }, (_, seed) => planOfSeed(seed + 1, 'sim-held'))
  for (const plan of plans) expect(parsePlan(JSON.parse(JSON.stringify(plan)))).toEqual(plan)
  const faults = new Set(plans.flatMap(({ steps }) => steps.map(({ fault }) => fault)))
  expect(faults.size).toBeGreaterThanOrEqual(60)
})

test('what is wrong with the held records of a plan is named', () => {
  const plan = smallPlan([], { held: tameHeld })
  expect(() => parsePlan({ ...plan, held: { ...tameHeld, timeoutMs: 0 } })).toThrow(
    'held.timeoutMs cannot be 0',
  )
  expect(() => parsePlan({ ...plan, groups: [{ ...tameGroup, orderBy: 'key' }] })).toThrow(
    'cannot be used with "groups"',
  )
})

test('the same plan with held records gives the same run, also when it is traced', () => {
  const paces = { transactionEveryMs: 200, halfEveryMs: 200, delayEveryMs: 200, keyEveryMs: 200 }
  const plan = smallPlan([], {
    workload: { ...smallPlan([]).workload, durationMs: 1_000, everyMs: 200 },
    held: { ...tameHeld, ...paces, outputEvery: 1 },
  })
  const { hash, held } = runPlan(plan)
  expect(held?.['release']).toBeGreaterThan(0)
  expect(runPlan(plan, () => {})).toMatchObject({ violations: [], hash, held })
})
