// Draws plans with transactions, half messages, delays and idempotency keys. Half of them are plans of other
// kinds, so that these meet every fault there is. The others are small, and take the scenes of held-scenes.ts
// in turn, so that a few seeds have them all. Shrinks like every plan.
import fc from 'fast-check'
import type { FaultName } from './fault-table.ts'
import { scenes } from './held-scenes.ts'
import type { Plan } from './plan.ts'
import { quickTiming, small, wide } from './plan-groups.ts'
import { latencies, usualTiming } from './plan-menu.ts'
import type { PlanHeld } from './plan-senders.ts'
import { stepDraft, stepOf } from './plan-steps.ts'

const pace = fc.constantFrom(0, 300, 700)

const senders: fc.Arbitrary<PlanHeld> = fc.record({
  transactionEveryMs: fc.constantFrom(300, 700),
  halfEveryMs: pace,
  delayEveryMs: pace,
  keyEveryMs: pace,
  outputEvery: fc.constantFrom(0, 2, 5),
  timeoutMs: fc.constantFrom(400, 1_500, 10_000),
  delayMs: fc.constantFrom(20, 2_000, 9_000),
  workMs: fc.constantFrom(0, 300, 6_000),
  valueBytes: fc.constantFrom(32, 32, 300),
  diePerMille: fc.constantFrom(0, 0, 50),
  overrulePerMille: fc.constantFrom(0, 0, 200),
  orphans: fc.constant(0),
})

const swarms: readonly (readonly FaultName[])[] = [
  ['repeat-transactions', 'delay-transactions', 'repeat-produces'],
  ['repeat-transactions', 'transfer-storm', 'isolate-peers', 'lose-replies'],
  ['delay-transactions', 'crash-client', 'pause-client', 'reset'],
  ['delete-topic', 'cut', 'kill', 'delay'],
  ['delete-topic', 'repeat-transactions', 'lose-messages', 'delay-messages'],
  ['jump-clock', 'freeze-clock', 'jump-client-clock', 'transfer-storm'],
  ['power', 'stop', 'stall-disk', 'full-disk', 'crash-client'],
]
const lengthsMs: readonly number[] = [100, 400, 1_500, 4_000]
const traffic = {
  producers: 2,
  burst: 2,
  everyMs: 250,
  keys: 2,
  churnEveryMs: 0,
  endsEveryMs: 2_000,
}

const calm: fc.Arbitrary<Plan> = small.map((plan) => ({
  ...plan,
  settings: { ...plan.settings, ...usualTiming, ...latencies[1] },
  workload: { ...plan.workload, partitions: 2 },
}))

export function heldPlans(seed: number): fc.Arbitrary<Plan> {
  const scene = scenes[(seed - 1) % (2 * scenes.length)]
  // In its first turn no other fault can undo what a scene has brought about.
  const besideScene = seed <= scenes.length ? 0 : 5
  const drawn = fc.record({
    base: scene ? calm : wide,
    held: senders,
    swarm: fc.constantFrom(...swarms),
    drafts: fc.array(stepDraft, { maxLength: scene ? besideScene : 8, size: 'max' }),
  })
  return fc.noBias(drawn).map(({ base, held, swarm, drafts }): Plan => {
    const workload = { ...base.workload, ...traffic }
    const isHasty = base.settings.heartbeatMs < quickTiming.heartbeatMs
    const settings = isHasty ? { ...base.settings, ...quickTiming } : base.settings
    const own = drafts.map((each) => stepOf(each, swarm, workload.durationMs, lengthsMs))
    const whole = { ...base, settings, workload, held, steps: [...base.steps, ...own] }
    const plan = scene?.(whole) ?? whole
    return { ...plan, steps: plan.steps.toSorted((one, other) => one.atMs - other.atMs) }
  })
}
