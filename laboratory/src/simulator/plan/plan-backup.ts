// The backups, the disaster and the restores of a fault plan, as plain data. plan.ts validates it, backup-plans.ts adds
// it to random plans, and backup-run.ts carries it out.

export interface PlanBackup {
  /** The pause between two online backups into the same directory. With 0, the only one is taken after healing. */
  readonly everyMs: number
  /** The rate at which each node is read, or 0 for no limit. */
  readonly bytesPerSecond: number
  /** The number of backups that pruning keeps, or 0 for all. */
  readonly keep: number
  /** How many of every 1,000 backups are interrupted by a power cut of the machine that takes them. */
  readonly powerCutPerMille: number
  /** With 1, a backup is also interrupted at its first obstacle. The next one then tries sooner than a retry would. */
  readonly givesUp: number
  /** Whether a majority of the nodes is lost at the end of the faults, and how. It is a value of `losses`. */
  readonly loss: number
  /** For this long before the loss, the surviving nodes cannot reach one of the others. */
  readonly lagMs: number
  /** How many new clusters are restored from the same backup, one after the other. */
  readonly restores: number
  /** The number of nodes of each new cluster. */
  readonly nodes: number
  /** The time between the end of the old cluster and the first restore. */
  readonly ageMs: number
}

export const losses = { none: 0, simultaneous: 1, sequential: 2 } as const

export const backupRanges: { readonly [Name in keyof PlanBackup]: readonly [number, number] } = {
  everyMs: [0, 600_000],
  bytesPerSecond: [0, 1024 ** 3],
  keep: [0, 1_000],
  powerCutPerMille: [0, 1_000],
  givesUp: [0, 1],
  loss: [losses.none, losses.sequential],
  lagMs: [0, 60_000],
  restores: [0, 2],
  nodes: [1, 5],
  ageMs: [0, 365 * 86_400_000],
}

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameBackup: PlanBackup = {
  restores: 0,
  nodes: 1,
  everyMs: 0,
  loss: losses.none,
  ageMs: 0,
  bytesPerSecond: 0,
  keep: 0,
  powerCutPerMille: 0,
  givesUp: 0,
  lagMs: 0,
}
