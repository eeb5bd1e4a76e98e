// Adds a compacted topic to the fault plans of the kind `sim-streams`, and defines the scenes that test it.
import fc from 'fast-check'
import type { Plan } from '../../simulator/plan/plan.ts'
import { losses, tameBackup } from '../../simulator/plan/plan-backup.ts'
import { tameCompaction } from '../../simulator/plan/plan-compaction.ts'
import { tameKafka } from '../../simulator/plan/plan-kafka.ts'
import { calm } from './backup-plans.ts'
import { at } from './group-plans.ts'

/** The approximate number of sends of all clients in one plan. That fills about ten segments. */
const sendsPerPlan = 40

export function withCompaction(base: Plan): fc.Arbitrary<Plan> {
  if (base.compaction !== undefined) return fc.constant(base)
  const { durationMs, producers } = base.workload
  const everyMs = Math.max(50, Math.ceil((durationMs * producers) / sendsPerPlan))
  const drawn = fc.record({
    keys: fc.constantFrom(2, 4, 10),
    deleteRetentionMs: fc.constantFrom(0, 1_000, 60_000),
    segmentMs: fc.constantFrom(500, 2_000, 3_600_000),
    lagMs: fc.constantFrom(0, 0, 700),
    retentionMs: fc.constantFrom(0, 0, 4_000, 3_600_000),
    deletes: fc.constantFrom(0, 1),
    alters: fc.constantFrom(0, 0, 1),
    group: fc.constantFrom(0, 1),
  })
  return fc.noBias(drawn).map((compaction) => ({ ...base, compaction: { ...compaction, everyMs } }))
}

export function withNewGroups(plan: Plan): Plan {
  const { compaction, groups } = plan
  return compaction && !groups ? { ...plan, compaction: { ...compaction, newGroups: 1 } } : plan
}

const quiet: Plan = {
  ...calm,
  workload: { ...calm.workload, durationMs: 4_000, partitions: 1, everyMs: 500 },
  kafka: tameKafka,
}

export const compactionScenes: readonly Plan[] = [
  // Many passes overtake the readers, whose records are not cached. Tombstones expire at once.
  {
    ...quiet,
    settings: { ...quiet.settings, cacheBytesMax: 0 },
    steps: [at(2_000, 'power', 300, 'node:0')],
    compaction: { ...tameCompaction, everyMs: 40, deleteRetentionMs: 0 },
  },
  // A majority is lost while the second node has received a snapshot, but not yet the entries after it. The seed decides
  // whether that node is the survivor.
  {
    ...quiet,
    settings: { ...quiet.settings, appendBytesMax: 1, inflightMessagesMax: 1, cacheBytesMax: 0 },
    steps: [
      at(200, 'power', 5_800, 'node:1'),
      { ...at(6_000, 'delay-messages', 3_000, 'node:1'), detail: 'appends' },
    ],
    workload: { ...quiet.workload, durationMs: 8_500 },
    compaction: { ...tameCompaction, everyMs: 170 },
    backup: { ...tameBackup, restores: 1, loss: losses.simultaneous },
  },
  // The segments of one node are damaged again and again. The lag keeps many of them in the compacted topic.
  {
    ...quiet,
    settings: { ...quiet.settings, cacheBytesMax: 0, walFileBytes: 192 * 1024 },
    workload: { ...quiet.workload, durationMs: 6_000 },
    steps: [3_000, 3_500, 4_000, 4_500, 5_000, 5_500].map((atMs) => ({
      ...at(atMs, 'truncate', 100, 'node:2'),
      detail: 'segment',
    })),
    compaction: { ...tameCompaction, lagMs: 1_500 },
  },
]
