// The changes of users in a fault plan, as plain data. plan.ts validates it, plan-of-seed.ts adds it to random plans,
// and user-traffic.ts makes the changes.

export interface PlanUsers {
  /** A user is added, rotated or removed at this interval. */
  readonly everyMs: number
  /** With 1, the cluster is also locked and unlocked. */
  readonly locks: number
  /** How many of every 1,000 confirmed changes are followed at once by a power cut at one node. */
  readonly powerCutPerMille: number
  /** How many of every 1,000 such power cuts also damage or delete the node's file `access`. */
  readonly damagePerMille: number
}

export const userRanges: { readonly [Name in keyof PlanUsers]: readonly [number, number] } = {
  everyMs: [10, 60_000],
  locks: [0, 1],
  powerCutPerMille: [0, 1_000],
  damagePerMille: [0, 1_000],
}

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameUsers: Partial<PlanUsers> = { locks: 0, damagePerMille: 0, powerCutPerMille: 0 }
