// Generates the fault plans of the kind `sim-timers`. Each is a plan of another kind that also sets timers and
// schedules. It keeps its own traffic and faults, and gets a few faults that matter to timers too.
import fc from 'fast-check'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Plan, Step } from '../../simulator/plan/plan.ts'
import { sizes } from '../../simulator/plan/plan-menu.ts'
import { type PlanTimers, tickWalFileBytes } from '../../simulator/plan/plan-timers.ts'
import { withColdStart } from './cold-start-plans.ts'
import { stepDraft, stepOf } from './steps.ts'

const stepsMax = 6
const lightLoad = { producers: 2, everyMs: 100, burst: 1 }
const lengthsMs: readonly number[] = [100, 400, 1_500, 4_000]

const clockSwarms: readonly (readonly FaultName[])[] = [
  ['jump-clock', 'transfer-storm'],
  ['jump-clock', 'freeze-clock', 'drift-clock', 'jump-client-clock'],
]
const otherSwarms: readonly (readonly FaultName[])[] = [
  ['repeat-transactions', 'delay-transactions', 'repeat-produces'],
  ['transfer-storm', 'isolate-peers', 'lose-replies'],
  ['crash-client', 'pause-client', 'delay-transactions'],
  ['power', 'kill'],
]

/**
 * A wrong clock at one node is outvoted by the others, so one seed in `jumpsEvery` moves all clocks. Ticks become
 * overdue or expire when the jump begins, and must not repeat when it ends.
 */
const jumpOfAll: Step = {
  atMs: 2_000,
  fault: 'jump-clock',
  target: 'all',
  forMs: 2_500,
  detail: '+5000',
}
const jumpsEvery = 3
const farJumpMs = 30_000
/** One seed in this many gets a cold start with a wrong clock. */
const coldStartsEvery = 7

const basicTraffic: fc.Arbitrary<PlanTimers> = fc.record({
  timerEveryMs: fc.constantFrom(150, 400),
  scheduleEveryMs: fc.constantFrom(700, 1_500),
  transactionEveryMs: fc.constantFrom(400, 900),
  halfEveryMs: fc.constantFrom(0, 600, 1_200),
  relay: fc.constantFrom(0, 1),
  delayMs: fc.constantFrom(100, 1_500, 1_500, 6_000),
  timeoutMs: fc.constantFrom(400, 1_500, 10_000),
  valueBytes: fc.constantFrom(32, 300),
})

/** One seed in this many has no far timers, cancellations in transactions or pauses, so that more ticks are demanded. */
const unoperatedEvery = 5

function trafficOf(seed: number, { settings }: Plan): fc.Arbitrary<PlanTimers> {
  if (seed % unoperatedEvery === 0) return basicTraffic
  const operateEveryMs = settings.calendarSpeed === undefined ? 800 : 20_000
  return basicTraffic.map((timers) => ({ ...timers, operateEveryMs }))
}

/** The timers of a soak test. It has no transactions, because its fast wall clock would pass all their deadlines. */
const ofSoakTest: Partial<PlanTimers> = {
  timerEveryMs: 5_000,
  scheduleEveryMs: 30_000,
  transactionEveryMs: 0,
  halfEveryMs: 0,
  relay: 0,
  timeoutMs: 10_000,
}

/**
 * Gives the plan a small retention, and keeps a node down for most of the run. Retention then copies pending timers to
 * the end of the log, and the node learns of them from a snapshot before it takes its turn as the leader.
 */
function withSnapshots(plan: Plan, timers: PlanTimers): Plan {
  const { segmentBytes, retentionBytes } = sizes.at(-1)!
  const durationMs = Math.max(plan.workload.durationMs, 12_000)
  const steps: readonly Step[] = [
    { atMs: 500, fault: 'kill', target: 'node:1', forMs: 10_000 },
    { atMs: 11_500, fault: 'transfer-storm', target: 'all', forMs: 400 },
  ]
  return {
    ...plan,
    settings: { ...plan.settings, segmentBytes, retentionBytes },
    workload: { ...plan.workload, durationMs },
    steps: [...plan.steps, ...steps],
    timers: { ...timers, timerEveryMs: 150, delayMs: 1_500, valueBytes: 1_000 },
  }
}

/** Reduces a heavy load of ordinary records, which would account for most of the cost of a run. */
export function lighter(plan: Plan): Plan {
  if (plan.workload.everyMs > lightLoad.everyMs) return plan
  return { ...plan, workload: { ...plan.workload, ...lightLoad } }
}

/** Returns the versions of `base` that also have timers. */
export function withTimers(base: Plan, seed: number): fc.Arbitrary<Plan> {
  const plan = lighter(base)
  const traffic = trafficOf(seed, plan)
  if (plan.settings.calendarSpeed !== undefined)
    return fc.noBias(traffic).map((timers) => ({ ...plan, timers: { ...timers, ...ofSoakTest } }))
  // The checkers of groups expect no group but their own, and those of combined plans need right clocks.
  const hasGroups = (plan.groups ?? plan.combined) !== undefined
  const swarms = plan.combined ? otherSwarms : [...clockSwarms, ...otherSwarms]
  const drawn = fc.record({
    timers: traffic.map((timers) => ({ ...timers, relay: hasGroups ? 0 : timers.relay })),
    swarm: fc.constantFrom(...swarms),
    drafts: fc.array(stepDraft, { minLength: 1, maxLength: stepsMax }),
    hasSnapshots: fc.boolean(),
  })
  const plans = fc.noBias(drawn).map(({ timers, swarm, drafts, hasSnapshots }) => {
    const own = drafts.map((draft) => stepOf(draft, swarm, plan.workload.durationMs, lengthsMs))
    if (seed % jumpsEvery === 2 && !plan.combined) own.push(jumpOfAll)
    const whole = { ...plan, steps: [...plan.steps, ...own], timers }
    const hasRoom = !hasGroups && plan.held === undefined && plan.nodes > 1
    return hasSnapshots && hasRoom ? withSnapshots(whole, timers) : whole
  })
  const hasColdStart = seed % coldStartsEvery === 4 && !plan.combined
  return (hasColdStart ? plans.chain(withColdStart) : plans).map(withRoomForTicks)
}

/** Enlarges the WAL files of a plan in which a clock jumps so far that many ticks can become overdue together. */
function withRoomForTicks(plan: Plan): Plan {
  const isFarJump = ({ fault, detail = '0' }: Step): boolean =>
    fault === 'jump-clock' && Math.abs(Number(detail)) >= farJumpMs
  if (!plan.steps.some(isFarJump)) return plan
  const walFileBytes = Math.max(plan.settings.walFileBytes, tickWalFileBytes)
  return { ...plan, settings: { ...plan.settings, walFileBytes } }
}
