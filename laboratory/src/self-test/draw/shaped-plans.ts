// Defines shapes, which set up situations that a random mix of faults seldom reaches because
// several things must coincide. A shape changes the workload and settings of a drawn plan and adds
// a few faults. mixed-plans.ts applies shapes to some of its plans, and `shapedPlans` applies one
// to every plan.
import fc from 'fast-check'
import type { Plan, PlanSettings, Step } from '../../simulator/plan/plan.ts'
import { briskTiming, sizes, stepMs } from '../../simulator/plan/plan-menu.ts'
import { planArbitrary } from './basic-plans.ts'

export type PlanTransform = (plan: Plan) => Plan

export const asDrawn: fc.Arbitrary<PlanTransform> = fc.constant((plan) => plan)

/** The maximum number of a plan's original steps that are kept when a shape adds many steps of its own. */
const keptMax = 6

function withSteps(plan: Plan, added: readonly Step[], kept = plan.steps): Plan {
  return { ...plan, steps: [...added, ...kept].sort((a, b) => a.atMs - b.atMs) }
}

const absence = fc.record({
  fault: fc.constantFrom('kill' as const, 'power' as const, 'isolate' as const),
  target: fc.constantFrom('follower:0:0', 'follower:0:1', 'leader:0'),
  atMs: fc.constantFrom(200, 600, 1_000),
  forMs: fc.constantFrom(5_200, 5_800, 6_400),
})

/**
 * Changes a plan to write so much and retain so little that retention deletes the start of the log during the
 * run. One replica is down meanwhile, and the entries that it needs are deleted before it returns. Leaders
 * check retention every 5 s.
 */
export const retiring: fc.Arbitrary<PlanTransform> = fc
  .array(absence, { minLength: 1, maxLength: 2 })
  .map((absences) => (plan) => {
    // The batch size limit is removed, because the large values would not fit into a tiny batch.
    const { batchBytes: _, ...settings } = plan.settings
    const { workload } = plan
    const busy = { partitions: 1, everyMs: 50, burst: 1, valueBytes: 2_000 }
    const shaped = {
      ...plan,
      settings: { ...settings, ...sizes.at(-1)! },
      workload: { ...workload, ...busy },
    }
    return withSteps(shaped, absences)
  })

const departure = fc.record({
  fault: fc.constantFrom('remove-node' as const, 'replace-node' as const, 'remove-node' as const),
  target: fc.constantFrom('leader:0', 'leader:0', 'leader:metadata', 'leader:1'),
  atMs: fc.integer({ min: 2, max: 60 }).map((steps) => steps * stepMs),
  strike: fc.constantFrom('isolate' as const, 'kill' as const, 'pause' as const),
  struck: fc.constantFrom('leader:0', 'leader:metadata', 'follower:0:0'),
  /** The times of the faults, counted from the start of the membership change. */
  strikesMs: fc.array(fc.constantFrom(300, 500, 700, 900, 1_200), { maxLength: 3 }),
})

/** Changes a plan so that it removes or replaces leading nodes, and injects faults in the middle of those changes. */
export const leaving: fc.Arbitrary<PlanTransform> = fc
  .array(departure, { minLength: 1, maxLength: 2 })
  .map((departures) => (plan) => {
    const joins: Step[] = departures.map((_, number) => {
      return { atMs: number * stepMs, fault: 'add-node', target: 'all', forMs: 0 }
    })
    const departing = departures.flatMap(({ fault, target, atMs, strike, struck, strikesMs }) => [
      { fault, target, atMs, forMs: 0 },
      ...strikesMs.map((afterMs) => {
        return { fault: strike, target: struck, atMs: atMs + afterMs, forMs: stepMs }
      }),
    ])
    const shaped = {
      ...plan,
      nodes: plan.nodes === 1 ? (3 as const) : plan.nodes,
      workload: { ...plan.workload, replicas: plan.workload.replicas === 5 ? (5 as const) : 3 },
    } satisfies Plan
    return withSteps(shaped, [...joins, ...departing], plan.steps.slice(0, keptMax))
  })

const shortTimeouts: Partial<PlanSettings> = { writeTimeoutMs: 100, deliveryTimeoutMs: 400 }

const newcomer = fc.record({
  client: fc.constantFrom('client:0', 'client:1'),
  atMs: fc.nat(90).map((steps) => steps * stepMs),
  fault: fc.constantFrom('crash-client' as const, 'lose-replies' as const),
  lostMs: fc.constantFrom(400, 800, 1_500),
})

/**
 * Changes a plan so that producers start, or begin a new epoch, while requests are lost and old requests
 * arrive again. The producers send a second batch before the first is answered.
 */
export const beginning: fc.Arbitrary<PlanTransform> = fc
  .array(newcomer, { minLength: 3, maxLength: 6, size: 'max' })
  .map((newcomers) => (plan) => {
    const steps = newcomers.flatMap(({ client, atMs, fault, lostMs }): Step[] => [
      { atMs, fault, target: client, forMs: stepMs },
      { atMs, fault: 'lose-requests', target: client, forMs: lostMs },
      { atMs, fault: 'repeat-produces', target: client, forMs: 3_000 },
    ])
    const shaped: Plan = {
      ...plan,
      provoke: ['client.batch-early', 'client.write-timeout-early', 'client.retry-at-once'],
      settings: { ...plan.settings, ...shortTimeouts },
    }
    return withSteps(shaped, steps, plan.steps.slice(0, keptMax))
  })

/** Settings with slow disks, one entry per append, and many appends in flight. */
const trickle: Partial<PlanSettings> = {
  latencyMinMs: 1,
  latencyMaxMs: 5,
  diskMinMs: 20,
  diskMaxMs: 80,
  appendBytesMax: 1,
  inflightMessagesMax: 64,
  writeTimeoutMs: 300,
}

const overtaking = fc.record({
  atMs: fc.integer({ min: 20, max: 40 }).map((steps) => steps * stepMs),
  everyMs: fc.constantFrom(200, 300, 400, 500),
  /**
   * The time from cutting off the leader to stalling its WAL. By then, the write in progress holds entries
   * that no other replica has received.
   */
  stallsAfterMs: fc.constantFrom(20, 40, 60, 80, 120),
  awayMs: fc.constantFrom(1_000, 1_200, 1_400, 1_600),
  stalledMs: fc.constantFrom(100, 200, 400),
  absent: fc.constantFrom('new-follower:0:0', 'new-follower:0:1'),
  lateMs: fc.constantFrom('', '+20', '+50', '+80'),
})

/**
 * Changes a plan so that a leader is cut off while its write of many entries is stalled. Another leader is
 * elected, the third replica goes away, and the old leader must overwrite those entries. If it mistook the
 * completion of the old write for that of the new one, entries would be committed with only one copy on disk.
 */
export const overtaken: fc.Arbitrary<PlanTransform> = overtaking.map(
  ({ atMs, everyMs, stallsAfterMs, awayMs, stalledMs, absent, lateMs }) =>
    (plan) => {
      const settings = { ...plan.settings, ...trickle }
      const stallMs = awayMs - stallsAfterMs + stalledMs
      const steps: Step[] = [
        { atMs, fault: 'isolate-peers', target: 'leader:0', forMs: awayMs },
        {
          atMs: atMs + stallsAfterMs,
          fault: 'stall-file',
          target: 'leader:0',
          forMs: stallMs,
          detail: 'wal',
        },
        { atMs: atMs + 2 * stepMs, fault: 'isolate', target: absent + lateMs, forMs: 3_500 },
      ]
      return {
        ...plan,
        nodes: 3,
        settings: { ...settings, ...briskTiming(settings) },
        workload: { ...plan.workload, partitions: 1, producers: 8, everyMs, replicas: 3 },
        steps,
      }
    },
)

export const shapedPlans: fc.Arbitrary<Plan> = fc
  .tuple(
    planArbitrary,
    fc.oneof(
      { weight: 3, arbitrary: overtaken },
      { weight: 1, arbitrary: retiring },
      { weight: 1, arbitrary: leaving },
      { weight: 1, arbitrary: beginning },
    ),
  )
  .map(([plan, shaped]) => shaped(plan))
