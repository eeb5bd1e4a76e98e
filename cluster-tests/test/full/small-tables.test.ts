// Runs fault plans that lower the limits of the nodes' tables, and checks that some plan reaches each of these limits.
import { at } from '@quorate/laboratory/self-test/draw/group-plans'
import { withSmallTables } from '@quorate/laboratory/self-test/draw/table-plans'
import { limits } from '@quorate/node/limits/limits'
import { type PlanKind, type ProbeName, planOfSeed, probeNames, runPlan } from 'quorate/laboratory'
import { expect, test } from 'vitest'

const samples: readonly [PlanKind, number, readonly ProbeName[]][] = [
  ['sim-groups', 9, ['limit.failing-records', 'limit.dead-letters', 'limit.roll-points']],
  ['sim-combined', 5, ['limit.partly-settled-pages', 'limit.parked-pages', 'limit.leased-records']],
  ['sim-held', 9, ['limit.delayed-records', 'limit.held-bytes']],
  ['sim-held', 11, ['limit.recent-transactions']],
  ['sim-timers', 2, ['limit.timers', 'limit.open-transactions', 'limit.memory-short']],
  ['sim-streams', 4, ['limit.key-map']],
]

test.each(samples)(
  '%s seed %i keeps the guarantees and meets %j',
  { timeout: 120_000 },
  (kind, seed, probes) => {
    const before = { ...limits }
    const result = runPlan(withSmallTables(planOfSeed(seed, kind), seed))
    expect(result.violations).toEqual([])
    for (const probe of probes) expect(result.coverage[probe], probe).toBeGreaterThan(0)
    if (result.beyond === 0) expect(result.searches).toBeGreaterThan(0)
    expect(limits).toEqual(before)
  },
)

test('a group keeps the guarantees while parking is refused', { timeout: 120_000 }, () => {
  const parks = [1_000, 2_000, 3_000, 4_000, 5_000].map((atMs) => at(atMs, 'park-records', 0))
  const steps = [at(500, 'pause-group', 5_000), ...parks]
  const plan = { ...planOfSeed(71, 'sim-combined'), steps, tables: { scatteredPagesMax: 0 } }
  const result = runPlan(plan)
  expect(result.violations).toEqual([])
  expect(result.coverage['limit.scattered-pages']).toBeGreaterThan(0)
})

test('each limit has a plan here', () => {
  const met = [...samples.flatMap(([, , probes]) => probes), 'limit.scattered-pages']
  expect(met.toSorted()).toEqual(probeNames.filter((name) => name.startsWith('limit.')))
})

test('about a quarter of the seeds from 2,000 on have small tables', () => {
  const count = (first: number): number =>
    Array.from({ length: 100 }, (_, number) => planOfSeed(first + number)).filter(
      ({ tables }) => tables,
    ).length
  expect(count(1_900)).toBe(0)
  expect(count(2_000)).toBeGreaterThan(12)
})
