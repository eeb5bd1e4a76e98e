// Generates the fault plans of the kind `sim-zones`. With an odd seed, six nodes in three zones lose each zone in turn,
// while other faults strike around the start of each outage. With an even seed, a cluster with zones changes its
// membership under faults, one of which takes a whole zone. For a quarter of the seeds, the zones are machines.
import fc from 'fast-check'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Plan, Step } from '../../simulator/plan/plan.ts'
import { deliveries, disks, stepMs } from '../../simulator/plan/plan-menu.ts'
import type { PlanZones } from '../../simulator/plan/plan-zones.ts'
import { settings, traffic } from './basic-plans.ts'
import { membershipPlans } from './membership-plans.ts'

const firstOutageMs = 500
const outageMs = 5_000
/** The time between two outages, in which the zone that has returned catches up. */
const gapMs = 1_500

const zoneFault = fc.constantFrom<FaultName>('power', 'kill', 'isolate', 'isolate-peers', 'stop')

/**
 * A fault around the start of an outage. It is never a power cut, because a node with a torn WAL batch rightly waits
 * for the lost zone.
 */
const nearby = fc.record({
  fault: fc.constantFrom<FaultName>('kill', 'pause', 'isolate', 'mute', 'deafen', 'stall-disk'),
  target: fc.constantFrom('leader:0', 'leader:1', 'leader:metadata', 'follower:0:0', 'node:5'),
  afterMs: fc.constantFrom(-400, -100, 0, 200, 500),
  forMs: fc.constantFrom(100, 200, 500),
})

const outage = fc.record({
  fault: zoneFault,
  others: fc.array(nearby, { minLength: 1, maxLength: 3 }),
})

const outagePlans: fc.Arbitrary<Plan> = fc
  .record({
    seed: fc.nat(1_000_000),
    settings,
    disk: fc.constantFrom(...disks.slice(0, 2)),
    traffic,
    firstZone: fc.nat(2),
    outages: fc.tuple(outage, outage, outage),
  })
  .map(({ seed, settings: drawn, disk, traffic: workload, firstZone, outages }) => {
    const steps = outages.flatMap(({ fault, others }, turn): Step[] => {
      const atMs = firstOutageMs + turn * (outageMs + gapMs)
      return [
        { atMs, fault, target: `zone:${(firstZone + turn) % 3}`, forMs: outageMs },
        ...others.map(({ afterMs, ...step }) => ({ atMs: atMs + afterMs, ...step })),
      ]
    })
    const durationMs = firstOutageMs + 3 * outageMs + 2 * gapMs + stepMs
    return {
      version: 1,
      seed,
      nodes: 5,
      zones: { count: 3, nodesEach: 2 },
      settings: { ...drawn, ...disk, ...deliveries[1] },
      workload: { ...workload, durationMs, partitions: 4, replicas: 3, producers: 2, everyMs: 80 },
      steps: steps.sort((a, b) => a.atMs - b.atMs),
    }
  })

/** In the last layout, none of the first five nodes is in the third zone, so the metadata voters must move. */
const layouts: readonly PlanZones[] = [
  { count: 3, nodesEach: 1 },
  { count: 2, nodesEach: 2 },
  { count: 3, nodesEach: 2 },
  { count: 4, nodesEach: 1 },
  { count: 3, nodesEach: 3 },
]

function changingPlans(zones: PlanZones): fc.Arbitrary<Plan> {
  const loss = fc.record({
    atMs: fc.nat(80).map((steps) => steps * stepMs),
    fault: zoneFault,
    target: fc.nat(zones.count - 1).map((zone) => `zone:${zone}`),
    forMs: fc.constantFrom(400, 1_500, 3_000),
  })
  return fc.tuple(membershipPlans, loss).map(([plan, step]) => ({
    ...plan,
    zones,
    workload: { ...plan.workload, replicas: 3 },
    steps: [...plan.steps, step].sort((a, b) => a.atMs - b.atMs),
  }))
}

export function zonePlans(seed: number): fc.Arbitrary<Plan> {
  const plans = fc.noBias(
    seed % 2 === 1 ? outagePlans : changingPlans(layouts[(seed / 2) % layouts.length]!),
  )
  if (seed % 16 < 12) return plans
  return plans.map((plan) => ({ ...plan, zones: { ...plan.zones!, asMachines: true } }))
}
