// Generates the fault plans of the kind `sim-fabric`. Each is a plan of another kind that runs over the simulated NATS.
// It keeps its own faults, and gets a few faults of the NATS system too.
import fc from 'fast-check'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Plan } from '../../simulator/plan/plan.ts'
import { type PlanFabric, tameFabric } from '../../simulator/plan/plan-fabric.ts'
import { forMenuMs } from '../../simulator/plan/plan-menu.ts'
import { stepDraft, stepOf } from './steps.ts'

const kib = 1024
const stepsMax = 6
const lengthsMs: readonly number[] = [...forMenuMs, 6_000]

/** The sets of faults. Each plan uses one set. */
const swarms: readonly (readonly FaultName[])[] = [
  ['kill-nats', 'pause-nats'],
  ['kill-nats', 'delay-interest'],
  ['lose-in-nats'],
  ['lose-in-nats', 'mask-no-responders'],
  ['repeat-in-nats', 'reorder-in-nats'],
  ['mask-no-responders', 'kill-nats'],
  [
    ...(['kill-nats', 'pause-nats', 'delay-interest', 'mask-no-responders'] as const),
    ...(['lose-in-nats', 'repeat-in-nats', 'reorder-in-nats'] as const),
  ],
]

const fabrics: fc.Arbitrary<PlanFabric> = fc.record({
  servers: fc.constantFrom(3, 3, 3, 1),
  payloadBytesMax: fc.constantFrom(tameFabric.payloadBytesMax, 64 * kib, kib),
  pendingBytesMax: fc.constantFrom(tameFabric.pendingBytesMax, 16 * kib),
  windowBytes: fc.constantFrom(tameFabric.windowBytes, 16 * kib),
  controlProbeMs: fc.constant(tameFabric.controlProbeMs),
  tls: fc.constantFrom(0, 1),
  listen: fc.constantFrom(0, 0, 0, 0, 0, 1),
})

/** Returns the versions of `plan` that run over a fabric. */
export function overFabric(plan: Plan): fc.Arbitrary<Plan> {
  const { durationMs } = plan.workload
  const { calendarSpeed, heartbeatMs } = plan.settings
  // Probes would account for most of the cost of a soak test, so it sends them no more often than heartbeats.
  const calm = calendarSpeed === undefined ? {} : { controlProbeMs: heartbeatMs }
  const drafts = fc.array(stepDraft, { minLength: 1, maxLength: stepsMax })
  return fc
    .noBias(fc.record({ fabric: fabrics, swarm: fc.constantFrom(...swarms), drafts }))
    .map(({ fabric, swarm, drafts }) => {
      const steps = drafts.map((draft) => stepOf(draft, swarm, durationMs, lengthsMs))
      return { ...plan, steps: [...plan.steps, ...steps], fabric: { ...fabric, ...calm } }
    })
}
