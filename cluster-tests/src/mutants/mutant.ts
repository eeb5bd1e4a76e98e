// Defines a mutant: a bug written as source patches, with the plans and budget that must find it.
import type { PlanKind } from 'quorate/laboratory'

export interface Mutant {
  readonly name: string
  /** Number in the list of known bugs of raft/test/known-bugs.ts, if it is one of them. */
  readonly bug?: number
  /** The kind of plan that finds it. The default is plans without disk damage. */
  readonly kind?: PlanKind
  /** What a user would lose. */
  readonly harm: string
  readonly patches: readonly Patch[]
  /** How many plans, counted from seed 1, and how many CPU seconds may be needed to find it. */
  readonly budget: Budget
  /** A pattern that one violation of the failing plan must match. */
  readonly says: RegExp
}

export interface Patch {
  /** The path, relative to the repository root. */
  readonly file: string
  /** The code to replace, as whole tokens. It must fit exactly one place, as place.ts and matches.ts describe. */
  readonly find: string
  readonly replace: string
}

export function inFile(file: string): (find: string, replace: string) => Patch {
  return (find, replace) => ({ file, find, replace })
}

export interface Budget {
  readonly plans: number
  readonly cpuSeconds: number
}
