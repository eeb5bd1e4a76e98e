// Generates the fault plans of the kind `sim-consumers`. Each has a Kafka group that uses the consumer protocol of KIP-848.
// Most are plans of the kind `sim-kafka` with that group and with large records. The others are scenes.
import { keyedRandom } from '@quorate/actors'
import { sizeLevel } from '@quorate/node/limits/level'
import fc from 'fast-check'
import type { Plan, PlanSettings, Step } from '../../simulator/plan/plan.ts'
import { tameBackup } from '../../simulator/plan/plan-backup.ts'
import {
  type PlanConsumerProtocol,
  tameConsumerProtocol,
} from '../../simulator/plan/plan-consumer-protocol.ts'
import { type PlanKafka, tameKafka } from '../../simulator/plan/plan-kafka.ts'
import { appends } from '../../simulator/plan/plan-menu.ts'
import { calm } from './backup-plans.ts'
import { at } from './group-plans.ts'
import { inTurn } from './kafka-plans.ts'
import { withKafkaTransactions } from './kafka-transaction-plans.ts'
import { withLargeRecords } from './large-plans.ts'

const groups = fc.noBias(
  fc.record<PlanConsumerProtocol>({
    members: fc.constantFrom(2, 3, 4),
    staticMembers: fc.constantFrom(0, 0, 1, 4),
    patternMembers: fc.constantFrom(0, 1, 4),
    transactionalMembers: fc.constantFrom(0, 1, 2),
    assignor: fc.constantFrom(0, 1, 2),
    revokeMs: fc.constantFrom(0, 600, 2_500),
    startsClassic: fc.constantFrom(0, 0, 1),
    deploys: fc.constantFrom(0, 0, 1, 2),
    upgrades: fc.constant(0),
  }),
)

/** A fault plan counts as slow if one network round trip and one disk write can together take longer than this. */
const slowReplicationMs = 50

/**
 * Lets the leaders of a slow fault plan replicate many log entries at once. One entry at a time would give about ten
 * entries a second, and the consumers of two Kafka groups commit their offsets about that often. They keep committing
 * after the faults, so a lagging follower or a new replica could never catch up.
 */
function withBatchedAppendsIfSlow(settings: PlanSettings): PlanSettings {
  const { inflightBytesMax: _, ...others } = settings
  const isSlow = settings.diskMaxMs + 2 * settings.latencyMaxMs > slowReplicationMs
  return isSlow ? { ...others, ...appends[0] } : settings
}

/**
 * Returns a generator of the plans that build on `kafkaPlan`. Odd seeds also have Kafka transactions. The plan's timers
 * are left out, because they take much time and share nothing with these features.
 */
export function consumerPlans({ timers: _, ...kafkaPlan }: Plan, seed: number): fc.Arbitrary<Plan> {
  const plans = groups.map((drawn): Plan => {
    // Every group uses the consumer protocol at some time.
    const deploys = Math.max(drawn.deploys, drawn.startsClassic)
    const settings = withBatchedAppendsIfSlow(kafkaPlan.settings)
    return { ...kafkaPlan, settings, consumerProtocol: { ...drawn, deploys } }
  })
  return (seed % 2 === 1 ? plans.chain(withKafkaTransactions) : plans).chain(withLargeRecords)
}

/** Lower seeds get no options, because the tests choose among them those that detect mutants or reach rare branches. */
const firstSeedWithOptions = 100
/** The plan's traffic reaches the first minimum with a few batches, and the last one hardly ever. */
const fetchMinimums = [200, 2_000, 4_000_000]

/**
 * Adds `LogAppendTime`, `fetch.min.bytes` and changes of the size limit, each to half of the plans. These choices have a
 * random stream of their own, so the rest of the plan stays as it was drawn.
 */
export function withDrawnOptions(plan: Plan, seed: number): Plan {
  const { kafka, large } = plan
  if (seed < firstSeedWithOptions || !kafka || !large) return plan
  const random = keyedRandom(`options/${seed}`)
  const drawn = (name: string, values: readonly number[]) =>
    random.integer(name, 2) === 0 && {
      [name]: values[random.integer(`${name}/value`, values.length)],
    }
  return {
    ...plan,
    kafka: { ...kafka, ...drawn('fetchMinBytes', fetchMinimums) },
    large: { ...large, ...drawn('appendTime', [1]), ...drawn('limitChanges', [1, 2, 2]) },
  }
}

const workload = { ...calm.workload, durationMs: 6_000, partitions: 4, everyMs: 250 }

function scene(
  group: Partial<PlanConsumerProtocol>,
  kafka: Partial<PlanKafka>,
  steps: Step[],
  rest: Partial<Plan> = {},
): Plan {
  const consumerProtocol = { ...tameConsumerProtocol, members: 3, ...group }
  return { ...calm, workload, steps, kafka: { ...tameKafka, ...kafka }, consumerProtocol, ...rest }
}

const failovers = inTurn('isolate-peers', 900)
const restless = { restartPerMille: 100 }
const longer = { workload: { ...workload, durationMs: 9_000 } }
const transactions = {
  ...{ ids: 1, rivals: 0, everyMs: 1_000, timeoutMs: 3_000 },
  ...{ abortPerMille: 0, stallPerMille: 0 },
}

/** Short, fixed plans for situations that random ones seldom reach. Add new ones at the end, because mutants name seeds. */
const scenes: readonly Plan[] = [
  // The coordinator of a stable group fails over.
  scene({ staticMembers: 1, patternMembers: 1 }, {}, failovers),
  // The coordinator fails over while members come and go, and are slow to revoke.
  scene({ members: 4, revokeMs: 6_000 }, { restartPerMille: 200 }, failovers),
  // The processes of static members crash, and are back before their sessions have ended.
  scene({ staticMembers: 3, assignor: 2 }, { ...restless, sessionMs: 3_000 }, [
    at(2_000, 'crash-client', 300, 'client:0'),
  ]),
  // A group moves to the consumer protocol and back, while its coordinator fails over.
  scene({ startsClassic: 1, deploys: 2 }, { sessionMs: 3_000 }, failovers, longer),
  // Members commit in transactions while their epochs change.
  scene({ transactionalMembers: 3, revokeMs: 600 }, { ...restless, transactions }, []),
  // Members keep running when a backup is restored.
  scene({ staticMembers: 1 }, restless, [], {
    backup: { ...tameBackup, everyMs: 3_000, restores: 1 },
  }),
  // A classic group begins its deploy while the nodes are being upgraded one by one.
  scene({ startsClassic: 1, deploys: 1, upgrades: 1 }, {}, inTurn('stop', 500), {
    settings: { ...calm.settings, formedAtLevel: sizeLevel - 1 },
  }),
]

/** The scenes repeat after this many seeds. Seed 1 gives the first scene, seed 2 the second, and so on. */
const scenesEvery = 53

/** Returns the scene that a seed draws, or undefined if the seed builds on a plan of another kind. */
export function consumerSceneOf(seed: number): Plan | undefined {
  const plan = scenes[(seed % scenesEvery) - 1]
  return plan && { ...plan, seed }
}
