// What must come together for the rules of groups to matter, and seldom does by chance: each scene changes
// a drawn plan so that it does. Pure. Used by plan-groups.ts.
import type { FaultName } from './fault-table.ts'
import type { Plan, Step } from './plan.ts'
import type { PlanGroup } from './plan-consumers.ts'
import { usualTiming } from './plan-menu.ts'

export type Scene = (plan: Plan) => Plan

const ownLink = 'client:0/leader:0'

export function at(atMs: number, fault: FaultName, forMs: number, target = 'all'): Step {
  return { atMs, fault, target, forMs }
}

/** `change`: of the first group. */
function scene(change: Partial<PlanGroup>, ...steps: readonly Step[]): Scene {
  return ({ groups = [], ...plan }) => ({
    ...plan,
    groups: groups.with(0, { ...groups[0]!, ...change }),
    steps: [...plan.steps, ...steps],
  })
}

/** Quick handlers get runs of many records. */
const quick = { orderBy: 'key', handlerMs: 2, slowMs: 0, batch: 1, killEvery: 0 } as const
const failing = { ...quick, attempts: 8, failPerMille: 200 }
const slow = { orderBy: 'key', slowMs: 8_000, slowPerMille: 100, concurrency: 8 } as const
/** Every member has many records in hand at any time. */
const busy = { ...quick, orderBy: 'none', handlerMs: 400, concurrency: 50 } as const
const resets = [3_000, 3_600, 4_200].map((atMs) => ({
  ...at(atMs, 'reset-group', 0),
  detail: '2500',
}))
const repeats = at(0, 'repeat-settlements', 6_000)

const lateWords = scene(
  { ...failing, backoffMs: 0 },
  repeats,
  at(3_000, 'delay-settlements', 3_000),
)
const lateAfterResets = scene(busy, repeats, ...resets)
/** Leadership goes away and comes back. */
const lateAfterTerms = scene(
  { ...busy, handlerMs: 1_000 },
  repeats,
  at(1_000, 'delay-settlements', 4_000),
  at(2_300, 'transfer-storm', 1_000, 'follower:0:0'),
  at(2_300, 'transfer-storm', 1_000, 'follower:0:1'),
  at(2_350, 'transfer-storm', 50, 'leader:0'),
  ...resets,
)
const lostAnswers = scene(
  busy,
  at(1_000, 'clog', 3_000, ownLink),
  at(4_800, 'clog', 600, ownLink),
  at(5_350, 'reset', 0, ownLink),
)
const lostLeader = scene(slow, at(2_000, 'isolate', 3_000, 'leader:0'))
/** No new connection comes before the session has ended. */
const lostSession = scene(
  { ...slow, orderBy: 'none' },
  at(1_800, 'reset', 0, ownLink),
  at(1_825, 'cut', 2_500, ownLink),
)
const killers = scene({ killEvery: 37, attempts: 3, plainMembers: 1 })

/** Resets meet moves that are under way, and what is replayed dies again. */
const deadLetters = scene(
  { ...quick, terminalPerMille: 400 },
  ...[1_500, 2_500, 4_600, 5_800].map((atMs) => at(atMs, 'replay-letters', 0)),
  ...[3_000, 3_060, 3_120].map((atMs) => ({ ...resets[0]!, atMs })),
  at(4_650, 'kill', 500, 'leader:0'),
)

const cutKeys: Scene = (plan) => ({
  ...scene({ ...failing, backoffMs: 200 }, at(4_000, 'transfer-storm', 1_500))(plan),
  provoke: ['delivery.window-tiny'],
})

/** Retention wants records that have failed, and those that a paused group has not had. */
function retiring(unsettled: NonNullable<Plan['unsettled']>): Scene {
  return (plan) => ({
    ...scene({ terminalPerMille: 50 }, at(2_500, 'pause-group', 4_000))(plan),
    unsettled,
    provoke: [...(Array.isArray(plan.provoke) ? plan.provoke : []), 'delivery.move-late'],
    settings: { ...plan.settings, segmentMs: 500, retentionMs: 1_000 },
  })
}

/** For longer than a session lasts. */
function silent(fault: FaultName, target: string): Scene {
  return (plan) => ({
    ...scene({}, at(3_220, fault, 33_000, target))(plan),
    settings: { ...plan.settings, ...usualTiming },
    workload: { ...plan.workload, durationMs: 40_000, everyMs: 800 },
  })
}

export const scenes: readonly Scene[] = [
  ...[lateWords, lateAfterResets, lateAfterTerms, lostAnswers, lostLeader, lostSession, cutKeys],
  ...[retiring('keep'), (plan: Plan) => retiring('expire')(cutKeys(plan)), killers],
  ...[silent('pause-client', 'client:0'), silent('cut', ownLink), deadLetters],
]
