// Shrinks a failing fault plan to a small one that fails in the same way, within a real-time limit. It tries
// each candidate from plan-shrink.ts once, and continues from any candidate that fails. The violation must be
// of the same kind, so that shrinking does not switch to a different bug.
import type { Plan } from './plan.ts'
import { firstCursor, type ShrinkCursor, simpler } from './plan-shrink.ts'

/** Runs a candidate and returns its violations, which are empty if it passes. */
export type Violations = (plan: Plan) => readonly string[]

export interface Shrinking {
  /** The smallest plan found that fails in the same way. */
  readonly plan: Plan
  /** The number of candidates that were run. */
  readonly runs: number
  /** The violations of `plan`. */
  readonly violations: readonly string[]
}

/**
 * Shrinks a plan that failed with `violations`. A candidate is accepted, and passed to `onSmaller`,
 * only if it has a violation of the same kind as one of those. After `limitMs` of real time, the
 * function returns the smallest plan so far.
 */
export function shrinkPlan(
  plan: Plan,
  violations: readonly string[],
  run: Violations,
  limitMs: number,
  onSmaller: (smaller: Shrinking) => void = () => {},
): Shrinking {
  const wanted = kindsOf(violations)
  const untilMs = performance.now() + limitMs
  const tried = new Set([JSON.stringify(plan)])
  let smallest: Shrinking = { plan, runs: 0, violations }
  let cursor: ShrinkCursor | undefined = firstCursor
  let runs = 0
  while (cursor !== undefined) {
    const from: ShrinkCursor = cursor
    cursor = undefined
    for (const candidate of simpler(smallest.plan, from)) {
      const text = JSON.stringify(candidate.plan)
      if (tried.has(text)) continue
      if (performance.now() >= untilMs) break
      tried.add(text)
      runs += 1
      const found = run(candidate.plan)
      if (![...kindsOf(found)].some((kind) => wanted.has(kind))) continue
      smallest = { plan: candidate.plan, runs, violations: found }
      cursor = candidate.next
      onSmaller(smallest)
      break
    }
  }
  return { ...smallest, runs }
}

/** The number of leading words that identify the kind of a violation. The rest is detail, such as a stack trace. */
const wordsMax = 10

/**
 * Returns the kind of a violation: its first words, without node names, positions, times and
 * values. Only the text is used, so a new check needs no change here.
 */
export function violationKind(violation: string): string {
  // An escaped newline inside JSON also ends the first line.
  const [line = ''] = violation.split(/\n|\\n/)
  const words = line.split(/[\s{}"]+/).filter((word) => /^[a-z][a-z.'-]*[,:;]?$/i.test(word))
  return words.slice(0, wordsMax).join(' ')
}

function kindsOf(violations: readonly string[]): ReadonlySet<string> {
  return new Set(violations.map(violationKind))
}
