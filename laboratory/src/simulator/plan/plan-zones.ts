// The zones of a fault plan's cluster, as plain data. plan.ts validates it, and zone-plans.ts generates it.
import { type Shape, s } from '@quorate/protocol/private'

export const zoneFields = {
  count: s.between(1, 5),
  nodesEach: s.between(1, 3),
  /** Gives the nodes of each zone the same host instead of a zone, as if they ran on one machine. */
  asMachines: s.optional(s.flag),
}

/** With zones, the cluster starts with `count` times `nodesEach` nodes, whatever the plan's `nodes` says. */
export interface PlanZones extends Shape<typeof zoneFields> {}

/**
 * Returns the zone of the n-th node, counted from 0. Consecutive nodes share a zone, so that a placement that merely
 * follows the order of the nodes is a bad one. Added nodes continue the pattern.
 */
export function zoneOfNode({ count, nodesEach }: PlanZones, number: number): number {
  return Math.floor(number / nodesEach) % count
}
