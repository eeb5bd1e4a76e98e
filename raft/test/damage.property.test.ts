// Random schedules with damaged logs under the checker of ../src/testing: what is committed stays,
// nobody leads without it, and when the faults are over every log is whole and the shard goes on.
// `PROPERTY_SEED=… npx vitest run raft/test/damage` plays other runs.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { damageSchedule, playDamage } from './damage.ts'

const runs = Number(process.env['RAFT_RUNS'] ?? 1500)

test('damage within the bound loses nothing, and passes', () => {
  const seen = { recovered: 0, dropped: 0, repaired: 0, quarantined: 0, committed: 0 }
  fc.assert(
    fc.property(damageSchedule, (schedule) => {
      const cluster = playDamage(schedule, (_id, input, effects) => {
        if (input.type === 'repaired') seen.repaired++
        for (const effect of effects) {
          if (effect.type === 'recovered') seen.recovered++
          else if (effect.type === 'dropped') seen.dropped++
          else if (effect.type === 'tail-unknown') seen.quarantined++
        }
      })
      seen.committed += cluster.checker.committed.length
    }),
    { numRuns: runs },
  )
  // The mix reaches what it is there for. Runs are random: each bound lies at least five standard
  // deviations below what 30,000 schedules gave for 1,500 (14,160, 511, 1,037 and 88).
  expect(seen.committed).toBeGreaterThan(5 * runs)
  expect(seen.repaired).toBeGreaterThan(runs / 10)
  expect(seen.recovered).toBeGreaterThan(runs / 10)
  expect(seen.dropped).toBeGreaterThan(runs / 40)
}, 120_000)
