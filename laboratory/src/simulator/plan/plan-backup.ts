// The backups, the disaster and the restores of a fault plan, as plain data. plan.ts validates it, backup-plans.ts adds
// it to random plans, and backup-run.ts carries it out.
import { type Shape, s } from '@quorate/protocol/private'

export const losses = { none: 0, simultaneous: 1, sequential: 2 } as const

export const backupFields = {
  /** The pause between two online backups into the same directory. With 0, the only one is taken after healing. */
  everyMs: s.between(0, 600_000),
  /** The rate at which each node is read, or 0 for no limit. */
  bytesPerSecond: s.between(0, 1024 ** 3),
  /** The number of backups that pruning keeps, or 0 for all. */
  keep: s.between(0, 1_000),
  /** How many of every 1,000 backups are interrupted by a power cut of the machine that takes them. */
  powerCutPerMille: s.between(0, 1_000),
  /** With 1, a backup is also interrupted at its first obstacle. The next one then tries sooner than a retry would. */
  givesUp: s.between(0, 1),
  /** Whether a majority of the nodes is lost at the end of the faults, and how. It is a value of `losses`. */
  loss: s.between(losses.none, losses.sequential),
  /** For this long before the loss, the surviving nodes cannot reach one of the others. */
  lagMs: s.between(0, 60_000),
  /** How many new clusters are restored from the same backup, one after the other. */
  restores: s.between(0, 2),
  /** The number of nodes of each new cluster. */
  nodes: s.oneOf<number[]>(1, 3, 5),
  /** The time between the end of the old cluster and the first restore. */
  ageMs: s.between(0, 365 * 86_400_000),
}

export interface PlanBackup extends Shape<typeof backupFields> {}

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
