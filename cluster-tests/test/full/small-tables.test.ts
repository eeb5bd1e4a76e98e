// Runs fault plans whose traffic fills the tables of the nodes, and checks that together they meet every such limit.
import { withSmallTables } from '@quorate/laboratory/self-test/draw/table-plans'
import { limits } from '@quorate/node/limits/limits'
import { type PlanKind, type ProbeName, planOfSeed, probeNames, runPlan } from 'quorate/laboratory'
import { expect, test } from 'vitest'

const samples: readonly [PlanKind, number, readonly ProbeName[]][] = [
  ['sim-groups', 9, ['limit.failing-records', 'limit.dead-letters', 'limit.roll-points']],
  ['sim-combined', 5, ['limit.partly-settled-pages', 'limit.parked-pages', 'limit.leased-records']],
  ['sim-combined', 33, ['limit.scattered-pages']],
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

test('each limit has a plan here', () => {
  const met = samples.flatMap(([, , probes]) => probes)
  expect(met.toSorted()).toEqual(probeNames.filter((name) => name.startsWith('limit.')))
})

test('about a quarter of the seeds from 2,000 on have small tables', () => {
  const count = (first: number): number =>
    Array.from({ length: 100 }, (_, at) => planOfSeed(first + at)).filter(({ tables }) => tables)
      .length
  expect(count(1_900)).toBe(0)
  expect(count(2_000)).toBeGreaterThan(12)
})
