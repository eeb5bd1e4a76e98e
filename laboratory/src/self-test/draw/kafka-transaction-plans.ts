// Generates the transactional Kafka producers of the fault plans of the kind `sim-streams`, and their scenes.
import fc from 'fast-check'
import type { Plan, Step } from '../../simulator/plan/plan.ts'
import { losses, tameBackup } from '../../simulator/plan/plan-backup.ts'
import {
  type PlanKafka,
  type PlanKafkaTransactions,
  tameKafka,
} from '../../simulator/plan/plan-kafka.ts'
import { calm } from './backup-plans.ts'
import { at } from './group-plans.ts'

/** In plans that last longer than this, the producers pause for longer, which limits the cost of a run. */
const usualDurationMs = 12_000

const producers = fc.record({
  ids: fc.constantFrom(1, 2),
  rivals: fc.constantFrom(0, 1),
  timeoutMs: fc.constantFrom(1_000, 3_000, 10_000),
  abortPerMille: fc.constantFrom(100, 300),
  stallPerMille: fc.constantFrom(0, 50),
})

/** Returns a generator of plans that add transactional producers to `base`, unless it has them. */
export function withKafkaTransactions(base: Plan): fc.Arbitrary<Plan> {
  if (base.kafka?.transactions !== undefined) return fc.constant(base)
  const everyMs = 300 * Math.ceil(base.workload.durationMs / usualDurationMs)
  return fc.noBias(producers).map((drawn) => ({
    ...base,
    kafka: { ...(base.kafka ?? tameKafka), transactions: { ...drawn, everyMs } },
  }))
}

const workload = { ...calm.workload, durationMs: 5_000, partitions: 1, everyMs: 500 }
const busy: PlanKafkaTransactions = {
  ids: 2,
  rivals: 0,
  everyMs: 40,
  timeoutMs: 3_000,
  abortPerMille: 300,
  stallPerMille: 0,
}

const oftenLate = { latePerMille: 150, requestTimeoutMs: 100 }
/** Slow disks keep a transaction open for most of the time, so that a late request usually meets one. */
const slowDisks = { settings: { ...calm.settings, diskMinMs: 3, diskMaxMs: 6 } }

function scene(
  transactions: Partial<PlanKafkaTransactions>,
  kafka: Partial<PlanKafka>,
  steps: Step[],
  rest: Partial<Plan> = {},
): Plan {
  return {
    ...calm,
    workload,
    steps,
    kafka: { ...tameKafka, ...kafka, transactions: { ...busy, ...transactions } },
    ...rest,
  }
}

export const kafkaTransactionScenes: readonly Plan[] = [
  // Many requests arrive after their producer has given up on them, during a later transaction.
  scene({ ids: 10, everyMs: 10, abortPerMille: 100 }, oftenLate, [], slowDisks),
  // Producers fence each other and outlast their deadlines, while the leaderships move.
  scene(
    {
      ids: 8,
      rivals: 8,
      everyMs: 150,
      timeoutMs: 600,
      abortPerMille: 0,
      stallPerMille: 400,
      endPauseMs: 200,
    },
    {},
    [at(4_000, 'transfer-storm', 1_000)],
  ),
  // Backups are taken in the middle of transactions, and one is restored.
  scene({}, {}, [], {
    backup: { ...tameBackup, everyMs: 1_000, restores: 1 },
    workload: { ...workload, durationMs: 2_000 },
  }),
  // The cluster is recovered from a node that has the log of the coordinator, but not those of all participants.
  scene({ ids: 4, everyMs: 100, abortPerMille: 0 }, {}, [], {
    backup: { ...tameBackup, restores: 1, lagMs: 500, loss: losses.simultaneous },
    workload: { ...workload, durationMs: 1_000, replicas: 1 },
  }),
]
