// Draws plans with groups of consumers. Half of them are plans of other kinds, so that groups meet every fault
// there is, with groups and what happens to their members on top. The others are small, and take the scenes
// of group-scenes.ts in turn, so that a few seeds have them all. Shrinks like every plan.
import fc from 'fast-check'
import type { FaultName } from './fault-table.ts'
import { scenes } from './group-scenes.ts'
import type { Plan } from './plan.ts'
import { planArbitrary } from './plan-arbitrary.ts'
import type { PlanGroup } from './plan-consumers.ts'
import { damagePlans } from './plan-damage.ts'
import { membershipPlans } from './plan-membership.ts'
import { appends, disks, latencies } from './plan-menu.ts'
import { mixedPlans } from './plan-mixed.ts'
import { stepDraft, stepOf } from './plan-steps.ts'

const group: fc.Arbitrary<PlanGroup> = fc.record({
  orderBy: fc.constantFrom('key', 'key', 'key', 'partition', 'none'),
  attempts: fc.constantFrom(1, 2, 3, 3, 8, 0),
  backoffMs: fc.constantFrom(0, 20, 200, 1_000),
  concurrency: fc.constantFrom(1, 2, 8),
  batch: fc.constantFrom(1, 1, 1, 5),
  handlerMs: fc.constantFrom(0, 2, 10, 60),
  slowMs: fc.constantFrom(0, 300, 4_000, 8_000),
  slowPerMille: fc.constant(10),
  failPerMille: fc.constantFrom(0, 30, 200),
  terminalPerMille: fc.constantFrom(0, 0, 20),
  killEvery: fc.constantFrom(0, 0, 0, 0, 37),
  filtered: fc.constantFrom(0, 0, 1),
  plainMembers: fc.constantFrom(0, 0, 0, 1),
})

const swarms: readonly (readonly FaultName[])[] = [
  ['close-member', 'abort-member', 'pause-member'],
  ['crash-client', 'pause-client', 'close-member'],
  ['reset', 'reset', 'delay', 'clog'],
  ['reset-group', 'pause-group', 'alter-topic'],
  ['lose-requests', 'lose-replies', 'repeat-settlements', 'reset'],
  ['repeat-settlements', 'delay-settlements', 'reset-group'],
  ['transfer-storm', 'isolate-peers', 'delay-settlements', 'cut'],
  ['crash-client', 'abort-member', 'reset', 'reset-group', 'kill', 'alter-topic'],
  ['replay-letters', 'replay-letters', 'kill', 'transfer-storm', 'reset-group'],
]
/** No quicker: a run may wait half a minute for a lease, and heartbeats are most of what that costs. */
export const quickTiming = { heartbeatMs: 60, electionTimeoutMinMs: 360, electionTimeoutMaxMs: 720 }
const lengthsMs: readonly number[] = [100, 400, 1_500, 4_000]

export const wide: fc.Arbitrary<Plan> = fc.oneof(
  planArbitrary,
  mixedPlans,
  mixedPlans,
  membershipPlans,
  damagePlans.within,
)

export const small: fc.Arbitrary<Plan> = planArbitrary.map(({ seed, settings, workload }) => ({
  version: 1,
  seed,
  nodes: 3,
  settings: {
    ...settings,
    ...quickTiming,
    ...latencies[2],
    ...disks[1],
    ...appends[0],
    retentionBytes: 0,
  },
  workload: { ...workload, durationMs: 6_000, partitions: 1, replicas: 3 },
  steps: [],
}))

export function groupPlans(seed: number): fc.Arbitrary<Plan> {
  const due = scenes[(seed - 1) % (2 * scenes.length)]
  // In its first turn no other fault can undo what a scene has brought about.
  const besideScene = seed <= scenes.length ? 0 : 4
  const anyOrNone = fc.option(fc.constantFrom(...scenes), { freq: 2 })
  const drawn = fc.record({
    base: due ? small : wide,
    scene: due ? fc.constant(due) : anyOrNone,
    groups: fc.array(group, { minLength: 1, maxLength: due ? 1 : 2 }),
    traffic: fc.record({
      producers: fc.constantFrom(2, 2, 3),
      // Bursts of one key make runs.
      burst: fc.constantFrom(2, 4),
      everyMs: fc.constantFrom(150, 250),
      keys: due ? fc.constantFrom(1, 2) : fc.constantFrom(1, 2, 5, 0),
    }),
    swarm: fc.constantFrom(...swarms),
    drafts: fc.array(stepDraft, { maxLength: due ? besideScene : 10, size: 'max' }),
  })
  return fc.noBias(drawn).map(({ base, groups, traffic, swarm, drafts, scene }): Plan => {
    const workload = { ...base.workload, ...traffic, churnEveryMs: 0, endsEveryMs: 2_000 }
    const isHasty = base.settings.heartbeatMs < quickTiming.heartbeatMs
    const settings = isHasty ? { ...base.settings, ...quickTiming } : base.settings
    const own = drafts.map((each) => stepOf(each, swarm, workload.durationMs, lengthsMs))
    const whole = { ...base, settings, workload, groups, steps: [...base.steps, ...own] }
    const plan = scene?.(whole) ?? whole
    return { ...plan, steps: plan.steps.toSorted((one, other) => one.atMs - other.atMs) }
  })
}
