// Generates the fault plans of the kind `sim-quotas`. Most are plans of other kinds whose clients become users with quotas.
// The others are scenes: short, fixed plans for situations that random ones seldom reach.
import fc from 'fast-check'
import type { Plan } from '../../simulator/plan/plan.ts'
import { tameKafka } from '../../simulator/plan/plan-kafka.ts'
import { type PlanQuotas, shortDeliveryMs, tameQuotas } from '../../simulator/plan/plan-quotas.ts'
import { calm } from './backup-plans.ts'
import { overFabric } from './fabric-plans.ts'
import { at } from './group-plans.ts'
import { withKafka } from './kafka-plans.ts'
import { withKafkaTransactions } from './kafka-transaction-plans.ts'
import type { PlanKind } from './plan-kinds.ts'

/** The kinds of plan whose clients become users. */
export const kindsUnderQuotas: readonly PlanKind[] = [
  ...(['sim', 'sim-mixed', 'sim-groups', 'sim-held'] as const),
  ...(['sim-membership', 'sim-storage', 'sim-shaped'] as const),
]

/** Each producer sends about this many bytes per second, which is more than the lowest rates allow. */
const loadBytesPerSecond = 5_000
/** This is the client's own value. A node says only once a second that a write waits, so a shorter one would expire. */
const writeTimeoutMs = 5_000
const valueBytesMax = 1_500
/** A batch must have this much room beside its largest value. */
const batchOverheadBytes = 128
/** In plans that last longer than this, tokens and limits last longer too, which limits the cost of a run. */
const usualDurationMs = 12_000

/** One seed in this many has no faults, so that every send must succeed. */
const undisturbedEvery = 12

const sections = fc.record<PlanQuotas>({
  tokenMs: fc.constantFrom(1_500, 3_000, 5_000),
  certificates: fc.constantFrom(0, 1),
  outageMs: fc.constantFrom(0, 500, 4_000),
  rate: fc.constantFrom(1_024, 1_024, 2_048),
  changeEveryMs: fc.constantFrom(300, 1_000, 3_000),
  connections: fc.constantFrom(0, 1),
  diskCaps: fc.constantFrom(0, 0, 1),
})

/** Returns the plans that add Kafka clients or a fabric to `base`, or leave it as it is. */
function withMoreDoors(base: Plan): fc.Arbitrary<Plan> {
  // Seed 1 adds neither backups nor timers.
  const kafka = withKafka(base, 1)
  return fc.noBias(
    fc.oneof(
      fc.constant(base),
      fc.constant(base),
      overFabric(base),
      kafka,
      kafka.chain(withKafkaTransactions),
    ),
  )
}

/** Returns a generator of plans in which the clients of `base` are users with quotas. */
export function withQuotas(base: Plan, seed: number): fc.Arbitrary<Plan> {
  return seed % undisturbedEvery === 0 ? asUsers(base).map(undisturbed) : asUsers(base)
}

/** Removes everything that excuses a failed send. Tokens still expire, and rates still change. */
function undisturbed({ provoke: _, heal: __, ...plan }: Plan): Plan {
  const deliveryTimeoutMs = Math.max(plan.settings.deliveryTimeoutMs, shortDeliveryMs)
  const quotas = { ...tameQuotas, ...plan.quotas, outageMs: 0, connections: 0, diskCaps: 0 }
  return { ...plan, settings: { ...plan.settings, deliveryTimeoutMs }, steps: [], quotas }
}

function asUsers({ users: _, ...base }: Plan): fc.Arbitrary<Plan> {
  const { formedAtLevel: __, ...given } = base.settings
  const settings = { ...given, writeTimeoutMs }
  return fc
    .tuple(withMoreDoors({ ...base, settings }), fc.noBias(sections))
    .map(([plan, drawn]) => {
      const { everyMs, burst, durationMs } = plan.workload
      const stretch = Math.ceil(durationMs / usualDurationMs)
      const wanted = Math.ceil((loadBytesPerSecond * everyMs) / 1000 / burst)
      const room = (plan.settings.batchBytes ?? Number.POSITIVE_INFINITY) - batchOverheadBytes
      const valueBytes = Math.max(plan.workload.valueBytes, Math.min(wanted, valueBytesMax, room))
      const quotas = {
        ...drawn,
        tokenMs: drawn.tokenMs * stretch,
        changeEveryMs: drawn.changeEveryMs * stretch,
      }
      return { ...plan, workload: { ...plan.workload, valueBytes }, quotas }
    })
}

const workload = {
  ...calm.workload,
  durationMs: 6_000,
  partitions: 1,
  producers: 3,
  everyMs: 200,
  burst: 1,
  valueBytes: 600,
}
const kafka = { ...tameKafka, strictProducers: 2, readers: 2, cooperativeMembers: 2 }
const slowed = { ...tameQuotas, tokenMs: 1_500, rate: 2_048, certificates: 1 }

function scene(quotas: Partial<PlanQuotas>, rest: Partial<Plan> = {}): Plan {
  return { ...calm, workload, steps: [], quotas: { ...slowed, ...quotas }, ...rest }
}

const scenes: readonly Plan[] = [
  // Producers and readers stay over their rates for the lifetimes of several tokens, and for longer than the delivery timeout.
  scene({}, { settings: { ...calm.settings, deliveryTimeoutMs: shortDeliveryMs } }),
  // Kafka clients share the rates of their users with native clients.
  scene({}, { kafka }),
  // Tokens expire during outages of the issuer, while clients keep sending requests.
  scene(
    { rate: 16_384, outageMs: 4_000, certificates: 0 },
    { kafka, workload: { ...workload, durationMs: 10_000 } },
  ),
  // Limits on connections are lowered and raised, while each user has many.
  scene({ rate: 16_384, changeEveryMs: 300, connections: 1 }, { kafka }),
  // The nodes restart while producers have backlogs, so that resent batches wait for the rate.
  scene(
    { rate: 1_024, briefFaults: 1 },
    {
      settings: { ...calm.settings, deliveryTimeoutMs: 5_000 },
      workload: { ...workload, durationMs: 20_000, producers: 6 },
      steps: [at(8_000, 'kill', 50, 'all')],
    },
  ),
]

/** The scenes repeat after this many seeds. Seed 1 gives the first scene, seed 2 the second, and so on. */
const scenesEvery = 47

/** Returns the scene that a seed draws, or undefined if the seed builds on a plan of another kind. */
export function quotaSceneOf(seed: number): Plan | undefined {
  const plan = scenes[(seed % scenesEvery) - 1]
  return plan && { ...plan, seed }
}
