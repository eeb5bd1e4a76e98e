// The compacted topic of a fault plan, as plain data. plan.ts validates it, compaction-plans.ts generates it, and
// compaction-traffic.ts runs it.
import { type Shape, s } from '@quorate/protocol/private'

export const compactedTopicName = 'compacted'

const dayMs = 86_400_000

export const compactionFields = {
  /** Each client sends a few records at this interval. */
  everyMs: s.between(10, 600_000),
  /** The number of keys that are overwritten again and again. Other keys are written seldom. */
  keys: s.between(1, 1_000),
  /** The topic's options. `lagMs` is its `minCompactionLagMs`. */
  deleteRetentionMs: s.between(0, dayMs),
  segmentMs: s.between(250, dayMs),
  lagMs: s.between(0, dayMs),
  /** With 0, the cleanup policy is `compact`. Otherwise it is `compact,delete`, with this retention. */
  retentionMs: s.between(0, dayMs),
  /** With 1, a Kafka client sometimes deletes the oldest records, unless `retentionMs` is 0. */
  deletes: s.between(0, 1),
  /** With 1, the cleanup policy is `delete` during the middle third of the faults. */
  alters: s.between(0, 1),
  /** With 1, a native group consumes the topic, unless the plan has `groups`. */
  group: s.between(0, 1),
  /** With 1, one new native group after another loads the compacted table, unless the plan has `groups`. */
  newGroups: s.optional(s.between(0, 1)),
}

export interface PlanCompaction extends Shape<typeof compactionFields> {}

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameCompaction: PlanCompaction = {
  ...{ deletes: 0, alters: 0, group: 0, retentionMs: 0, lagMs: 0 },
  ...{ keys: 4, deleteRetentionMs: 60_000, segmentMs: 1_000, everyMs: 100 },
}
