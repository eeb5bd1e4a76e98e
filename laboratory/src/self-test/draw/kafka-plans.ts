// Generates the fault plans of the kind `sim-kafka`. Most are plans of other kinds with Kafka clients added, so that the
// door is tested under every fault. The others are scenes: short, fixed plans for situations that random ones seldom
// reach.
import fc from 'fast-check'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Plan, Step } from '../../simulator/plan/plan.ts'
import { losses, tameBackup } from '../../simulator/plan/plan-backup.ts'
import { type PlanKafka, tameKafka } from '../../simulator/plan/plan-kafka.ts'
import { calm, withBackups } from './backup-plans.ts'
import { at, quickTiming } from './group-plans.ts'
import type { PlanKind } from './plan-kinds.ts'
import { stepDraft, stepOf } from './steps.ts'
import { withTimers } from './timer-plans.ts'

/** The kinds of plan to which Kafka clients are added. */
export const kindsUnderKafka: readonly PlanKind[] = [
  ...(['sim', 'sim-mixed', 'sim-groups', 'sim-held'] as const),
  ...(['sim-membership', 'sim-storage', 'sim-shaped', 'sim-combined', 'sim-zones'] as const),
]

const lengthsMs: readonly number[] = [100, 400, 1_500, 4_000]
/** One seed in this many also has backups and a restore. */
const backupsEvery = 4
/** One seed in this many also has timers and schedules. */
const timersEvery = 7
/** In plans that last longer than this, all producers send less often, which limits the cost of a run. */
const usualDurationMs = 12_000

/** Each plan draws its additional faults from one of these sets. */
const swarms: readonly (readonly FaultName[])[] = [
  ['transfer-storm', 'isolate-peers', 'deafen'],
  ['crash-client', 'pause-client', 'reset'],
  ['kill', 'power', 'stop', 'pause'],
  ['clog', 'delay', 'cut', 'transfer-storm'],
]

const timing = fc.record({
  metadataAgeMs: fc.constantFrom(500, 300_000),
  requestTimeoutMs: fc.constantFrom(500, 1_500, 3_000),
  sessionMs: fc.constantFrom(1_500, 3_000, 10_000),
  restartPerMille: fc.constantFrom(0, 50, 200),
  latePerMille: fc.constantFrom(0, 10, 50),
})
const producers = fc.constantFrom<Partial<PlanKafka>[]>(
  { strictProducers: 1, reusingProducers: 1 },
  { strictProducers: 1, expiringProducers: 1 },
  { expiringProducers: 1, reusingProducers: 1 },
)
const members = fc.constantFrom<Partial<PlanKafka>[]>(
  { eagerMembers: 3 },
  { cooperativeMembers: 3 },
  { staticMembers: 3 },
  { cooperativeMembers: 2, staticMembers: 1 },
)

/** Returns a generator of plans that add Kafka clients and a few more faults to `base`. */
export function withKafka(base: Plan, seed: number): fc.Arbitrary<Plan> {
  const { durationMs, everyMs } = base.workload
  const stretch = Math.ceil(durationMs / usualDurationMs)
  const workload = { ...base.workload, producers: 2, everyMs: Math.max(everyMs, 250 * stretch) }
  const hasFasterTiming = base.settings.heartbeatMs < quickTiming.heartbeatMs
  const settings = hasFasterTiming ? { ...base.settings, ...quickTiming } : base.settings
  // Kafka clients start together with the faults, so the nodes must not be held at an older feature level.
  const upgraded = base.combined && { combined: { ...base.combined, upgradeAtMs: 0 } }
  const load = { ...tameKafka, readers: 1, everyMs: tameKafka.everyMs * stretch }
  const drawn = fc.record({
    parts: fc.tuple(timing, producers, members),
    swarm: fc.constantFrom(...swarms),
    drafts: fc.array(stepDraft, { minLength: 1, maxLength: 4 }),
  })
  const plans = fc.noBias(drawn).map(({ parts, swarm, drafts }): Plan => {
    const own = drafts.map((draft) => stepOf(draft, swarm, durationMs, lengthsMs))
    const kafka: PlanKafka = Object.assign({}, load, ...parts)
    return { ...base, ...upgraded, settings, workload, steps: [...base.steps, ...own], kafka }
  })
  const hasTimers = seed % timersEvery === 0
  const timed = hasTimers ? plans.chain((plan) => withTimers(plan, seed / timersEvery)) : plans
  return seed % backupsEvery === 0 ? timed.chain(withBackups) : timed
}

const light = { ...calm.workload, durationMs: 5_000, partitions: 2, everyMs: 250 }

function scene(kafka: Partial<PlanKafka>, steps: Step[], rest: Partial<Plan> = {}): Plan {
  return { ...calm, workload: light, steps, kafka: { ...tameKafka, ...kafka }, ...rest }
}

/** Applies a fault to each node in turn, so that it hits the coordinator at least once. */
export function inTurn(fault: FaultName, forMs: number): Step[] {
  return [0, 1, 2].map((node) => at(1_800 + 1_100 * node, fault, forMs, `node:${node}`))
}

const allGroups = { eagerMembers: 2, cooperativeMembers: 2, staticMembers: 2 }
const everybody = { strictProducers: 1, readers: 1, cooperativeMembers: 2, staticMembers: 1 }

const scenes: readonly Plan[] = [
  // Leaders replicate batches, but are deposed before they receive the acknowledgements.
  scene({ reusingProducers: 3, everyMs: 100 }, inTurn('deafen', 900)),
  // Leaders refuse single batches while others are in flight.
  scene({ strictProducers: 2, everyMs: 200 }, [at(1_000, 'transfer-storm', 2_000)], {
    provoke: ['partition.write-refused'],
  }),
  // Readers alternate between a new leader and one that has yet to notice that it is deposed.
  scene(
    { readers: 2, metadataAgeMs: 0, fetchWaitMs: 50, requestTimeoutMs: 300 },
    [at(500, 'isolate-peers', 2_500, 'leader:0')],
    {
      settings: {
        ...{ ...calm.settings, writeTimeoutMs: 100 },
        ...{ electionTimeoutMinMs: 2_000, electionTimeoutMaxMs: 3_000 },
      },
      workload: { ...calm.workload, durationMs: 3_000, partitions: 1, everyMs: 20, producers: 2 },
    },
  ),
  // The coordinator of stable groups fails over.
  scene(allGroups, inTurn('isolate-peers', 900)),
  // The coordinator loses its followers while groups rebalance and commit.
  scene({ ...allGroups, restartPerMille: 150, sessionMs: 1_500 }, inTurn('isolate-peers', 900), {
    workload: { ...light, durationMs: 8_000 },
  }),
  // Clients read and write beyond the last backup, and keep running when that backup is restored.
  scene(everybody, [], { backup: { ...tameBackup, everyMs: 3_000, restores: 1 } }),
  // Clients keep running when the cluster is recovered from a surviving node, some of whose logs lag.
  scene(everybody, [], {
    backup: { ...tameBackup, restores: 2, nodes: 3, lagMs: 1_500, loss: losses.simultaneous },
  }),
  // In a locked cluster, retention deletes records that paused consumers have not read.
  scene({ ...everybody, sessionMs: 1_500 }, [at(1_500, 'pause-client', 10_000, 'client:1')], {
    settings: { ...calm.settings, segmentMs: 500, retentionMs: 1_000 },
    workload: { ...light, durationMs: 12_000, everyMs: 500, producers: 2 },
    unsettled: 'expire',
    users: { everyMs: 1_000, locks: 1, powerCutPerMille: 300, damagePerMille: 300 },
  }),
]

/** The scenes repeat after this many seeds. Seed 1 gives the first scene, seed 2 the second, and so on. */
const scenesEvery = 41

/** Returns the scene that a seed draws, or undefined if the seed builds on a plan of another kind. */
export function kafkaSceneOf(seed: number): Plan | undefined {
  const plan = scenes[(seed % scenesEvery) - 1]
  return plan && { ...plan, seed }
}
