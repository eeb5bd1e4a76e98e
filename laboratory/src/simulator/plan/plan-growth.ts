// The growing topic of a fault plan, as plain data. plan.ts validates it, growth-plans.ts generates it, and
// growth-traffic.ts runs it. If the plan has timers, their topic grows at the same moments.
import { type Shape, s } from '@quorate/protocol/private'

export const growingTopicName = 'growing'

export const growthFields = {
  /** The number of partitions with which the topic is created. */
  partitions: s.between(1, 10),
  /** The number of times that one partition is added. The additions are spread evenly over the time with faults. */
  additions: s.between(1, 10),
  /** Each client sends a record or a transaction at this interval. */
  everyMs: s.between(10, 60_000),
  /** The rate limit of the topic's group in deliveries per second, or 0 for no limit. */
  rate: s.between(0, 1_000),
}

export interface PlanGrowth extends Shape<typeof growthFields> {}

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameGrowth: PlanGrowth = { partitions: 1, additions: 1, everyMs: 500, rate: 0 }
