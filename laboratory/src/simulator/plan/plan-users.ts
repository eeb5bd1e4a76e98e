// The changes of users in a fault plan, as plain data. plan.ts validates it, plan-of-seed.ts adds it to random plans,
// and user-traffic.ts makes the changes.
import { type Shape, s } from '@quorate/protocol/private'

export const userFields = {
  /** A user is added, rotated or removed at this interval. */
  everyMs: s.between(10, 60_000),
  /** With 1, the cluster is also locked and unlocked. */
  locks: s.between(0, 1),
  /** How many of every 1,000 confirmed changes are followed at once by a power cut at one node. */
  powerCutPerMille: s.between(0, 1_000),
  /** How many of every 1,000 such power cuts also damage or delete the node's file `access`. */
  damagePerMille: s.between(0, 1_000),
}

export interface PlanUsers extends Shape<typeof userFields> {}

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameUsers: Partial<PlanUsers> = { locks: 0, damagePerMille: 0, powerCutPerMille: 0 }
