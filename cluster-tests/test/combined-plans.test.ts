// What plans of the kind `sim-combined` contain, and how they shrink. full/plans/plans.test.ts runs them.
import { type Plan, parsePlan, planOfSeed, shrinkPlan } from 'quorate/laboratory'
import { expect, test } from 'vitest'

const plans = Array.from({ length: 50 }, (_, number) => planOfSeed(number + 1, 'sim-combined'))
const [first] = plans as [Plan]

test('combined plans keep their meaning as JSON', () => {
  for (const plan of plans) expect(parsePlan(JSON.parse(JSON.stringify(plan)))).toEqual(plan)
})

test('odd seeds above 500 roll a deploy back, and reset a group whose records fail', () => {
  for (const seed of [501, 503, 1_000_001]) {
    const { steps, combined } = parsePlan(
      JSON.parse(JSON.stringify(planOfSeed(seed, 'sim-combined'))),
    )
    const faults = steps.map(({ fault }) => fault)
    expect(faults).toEqual(expect.arrayContaining(['park-records', 'reset-group']))
    expect(faults.filter((fault) => fault === 'deploy' || fault === 'add-member')).not.toEqual([])
    expect(combined?.groups[0]?.terminalPerMille).toBeGreaterThan(0)
  }
})

test('a combined plan is refused with a wrong clock, or with a version out of range', () => {
  const jump = { atMs: 0, fault: 'jump-clock', target: 'all', forMs: 100 }
  expect(() => parsePlan({ ...first, steps: [jump] })).toThrow('cannot be used with clock faults')
  const groups = [{ ...first.combined?.groups[0], versions: [{ rate: 0, filter: 9, attempts: 1 }] }]
  expect(() => parsePlan({ ...first, combined: { ...first.combined, groups } })).toThrow(
    'combined.groups[0].versions[0].filter cannot be 9',
  )
})

test('shrinking takes away every feature that a failure does not need', () => {
  const fails = ({ combined, steps }: Plan) =>
    combined?.ttlMs !== 0 && steps.some(({ fault }) => fault === 'park-records')
  const violated = (plan: Plan) => (fails(plan) ? ['a parked record expires'] : [])
  const large = plans.find(fails)!
  const { combined, steps } = shrinkPlan(large, violated(large), violated, 60_000).plan
  expect(steps.map(({ fault }) => fault)).toEqual(['park-records'])
  expect(combined).toMatchObject({ relayDelayMs: 0, retentionMs: 0, upgradeAtMs: 0 })
  expect(combined?.groups).toMatchObject([{ pattern: 0, disagree: 0, loops: 0 }])
  expect(combined?.groups[0]?.versions.filter(({ rate, filter }) => rate + filter > 0)).toEqual([])
})
