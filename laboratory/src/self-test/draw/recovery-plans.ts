// Adds what operators do after a bad deploy to a combined plan: they roll the deploy back, and reset a group that has
// dead letters and parked records. It is drawn separately, so the rest of the plan stays as it was drawn.
import fc from 'fast-check'
import type { Plan, Step } from '../../simulator/plan/plan.ts'
import { at } from './group-plans.ts'

/** Lower seeds are left alone, because the tests choose among them those that detect mutants or reach rare branches. */
const firstSeed = 500

/** Returns whether the seed's combined plan gets a recovery. */
export function hasRecovery(seed: number): boolean {
  return seed >= firstSeed && seed % 2 === 1
}

const recovery = fc.record({
  /** The filters of the good and the bad version. The bad one matches records that the good one does not. */
  filters: fc.constantFrom([1, 0], [1, 2], [1, 3], [2, 3], [3, 0]),
  deployMs: fc.constantFrom(500, 1_500),
  /** Whether the bad version runs only in one additional member, so that its leaving restores the earlier settings. */
  isCanary: fc.constantFrom(false, false, true),
  resetMs: fc.constantFrom(3_000, 4_500, 6_000),
  /** How far the reset goes back, or undefined for `earliest` or `latest`. */
  backMs: fc.constantFrom(undefined, '300', '1500', '2500'),
})

export function withRecovery(plan: Plan): fc.Arbitrary<Plan> {
  const { combined } = plan
  if (combined === undefined) throw new Error('only a combined plan can have a recovery')
  return fc.noBias(recovery).map(({ filters, deployMs, isCanary, resetMs, backMs }): Plan => {
    const groups = combined.groups.map((group) => ({
      ...group,
      versions: group.versions.slice(0, 2).map((each, at) => ({ ...each, filter: filters[at]! })),
      disagree: 0,
      terminalPerMille: 200,
    }))
    const rollback: Step[] = isCanary
      ? [{ ...at(deployMs, 'add-member', 1_500, 'client:0'), detail: '1' }]
      : [
          { ...at(deployMs, 'deploy', 400), detail: '1' },
          // A backlog grows while the bad version has closed, and the good one has not started yet.
          at(deployMs + 1_200, 'close-member', 1_500),
          { ...at(deployMs + 2_200, 'deploy', 0), detail: '2' },
        ]
    const reset: Step[] = [
      at(resetMs - 700, 'park-records', 0),
      { ...at(resetMs, 'reset-group', 0), ...(backMs !== undefined && { detail: backMs }) },
    ]
    // Other members with the bad version would keep its filter in use.
    const others = plan.steps.filter(({ fault }) => fault !== 'deploy' && fault !== 'add-member')
    const steps = [...others, ...rollback, ...reset].sort((one, other) => one.atMs - other.atMs)
    return { ...plan, combined: { ...combined, groups }, steps }
  })
}
