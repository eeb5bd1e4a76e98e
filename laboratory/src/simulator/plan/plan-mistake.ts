// The operator's mistake with which a fault plan ends, as plain data. plan.ts validates it, mistake-plans.ts adds it to
// random plans, and mistake-run.ts carries it out.
import { type Shape, s } from '@quorate/protocol/private'

/** A `stoppedCopy` is taken while its node is down, and a `snapshot` while it runs. */
export const mistakes = { format: 0, stoppedCopy: 1, snapshot: 2 } as const

export const mistakeFields = {
  /** What the operator starts in place of a node's data directory. It is a value of `mistakes`. */
  what: s.between(mistakes.format, mistakes.snapshot),
  /** The number of nodes that get such a directory. At least one node keeps its own. */
  nodes: s.between(1, 4),
  /** With 1, one more node keeps its directory, but has been down since before the copies were taken. */
  laggard: s.between(0, 1),
  /** How long the nodes with all the data are down while the others run. With 0, they keep running. */
  awayMs: s.between(0, 600_000),
  /** With 1, all machines lose power once the mistake is known, and the nodes with the data return last. */
  powerCut: s.between(0, 1),
}

export interface PlanMistake extends Shape<typeof mistakeFields> {}

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameMistake: PlanMistake = {
  powerCut: 0,
  laggard: 0,
  awayMs: 0,
  what: mistakes.format,
  nodes: 1,
}
