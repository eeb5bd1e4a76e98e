// The lines that the summaries of the `quorate chaos` commands have in common. The laboratory's
// internal counters appear in them only with `--verbose`. JSON output always has all counters.
import { counted } from '@quorate/node/text/units'

const injectedPrefix = 'fault '

/**
 * Returns the counters to show. Without `verbose`, these are only the injected faults, under the
 * names that fault plans use.
 */
export function shownFaults<Count>(
  counters: Readonly<Record<string, Count>>,
  verbose: boolean,
): [name: string, count: Count][] {
  const all = Object.entries(counters)
  if (verbose) return all
  return all
    .filter(([name]) => name.startsWith(injectedPrefix))
    .map(([name, count]) => [name.slice(injectedPrefix.length), count])
}

/** Formats the number of plans run. `meaningful` counts those with enough time, enough load and at least one fault. */
export function plansLine(plans: number, meaningful: number): string {
  return `plans: ${plans} run, ${meaningful} with enough load and faults to be meaningful`
}

export function verdictLine(violations: number): string {
  if (violations === 0) return 'no guarantee was violated'
  return `GUARANTEES VIOLATED: ${counted(violations, 'violation')}`
}

export function shrunkLine(faults: number, tries: number): string {
  return `reduced to ${counted(faults, 'fault')} after trying ${counted(tries, 'plan')}`
}
