// The progress and the final report of a chaos run on real processes, as plain data. The command
// line (../../cli) formats them for people.
import { type Anomaly, isFatal } from '../../simulator/history/anomaly.ts'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Plan } from '../../simulator/plan/plan.ts'
import type { Fact } from '../../simulator/report/model.ts'
import type { ChaosLoad } from './chaos-load.ts'
import type { DamagedRange } from './file-damage.ts'
import type { OwnEnd } from './node-keeper.ts'
import type { Gap } from './paced-producers.ts'
import type { AppliedFault } from './process-faults.ts'
import { activities, type SoakActivity, type SoakCalls } from './soak-load.ts'
import { judgedMinutesMin, type SoakUsage } from './soak-usage.ts'

export interface ChaosRunProgress {
  readonly phase: 'starting' | 'faults' | 'healing' | 'reading' | 'stopping'
  /** The time since the load began. */
  readonly elapsedMs: number
  readonly acked: number
  readonly unknown: number
  /** The number of faults that have taken effect. `active` counts those that are still in effect. */
  readonly faults: number
  readonly active: number
  readonly nodesUp: number
  readonly nodes: number
  readonly violations: number
}

export interface ChaosRunReport {
  readonly seed: number
  readonly nodes: number
  /** How long the load ran, which is less than planned if the run was interrupted. */
  readonly minutes: number
  /** The requested number of records per second. */
  readonly rate: number
  readonly wallSeconds: number
  /** The number of steps in the fault plan. */
  readonly steps: number
  /** How many times each fault took effect. */
  readonly faults: Readonly<Record<string, number>>
  /** Each fault that took effect, with its time since the load began. */
  readonly struck: readonly AppliedFault[]
  /** The faults of the plan that were skipped, each with the reason. */
  readonly skipped: Readonly<Record<string, string>>
  readonly sent: number
  readonly acked: number
  readonly unknown: number
  /** The number of sends that were refused and are certainly not stored. */
  readonly failed: number
  /** The number of records read, summed over all readers. */
  readonly read: number
  /** The longest time in which a partition acknowledged nothing. */
  readonly longestGap: Gap
  readonly damaged: readonly (DamagedRange & { readonly node: string })[]
  /** The nodes that exited unexpectedly, and what they printed. */
  readonly ownEnds: readonly OwnEnd[]
  /** The anomalies that the history checker found. */
  readonly anomalies: readonly Anomaly[]
  /** Everything that fails the run: fatal anomalies, and problems with nodes, replicas and files. */
  readonly violations: readonly string[]
  /** The additional results of a soak test. */
  readonly soak?: SoakUsage & { readonly calls: SoakCalls }
}

export interface ChaosFacts {
  readonly plan: Plan
  readonly rate: number
  readonly wallMs: number
  /** The time from the start of the load until all faults were undone. */
  readonly loadMs: number
  readonly load: ChaosLoad
  readonly ownEnds: readonly OwnEnd[]
  readonly damaged: ChaosRunReport['damaged']
  readonly struck: readonly AppliedFault[]
  readonly skipped: ReadonlyMap<FaultName, string>
  readonly problems: readonly string[]
  readonly anomalies: readonly Anomaly[]
}

export function chaosReport(facts: ChaosFacts): ChaosRunReport {
  const { plan, load, ownEnds, anomalies } = facts
  const { acked, unknown, failed, longestGap } = load.producers
  const ended = ownEnds
    .filter(({ excused }) => !excused)
    .map(({ node, words }) => `${node} ended by itself: ${words}`)
  const fatal = anomalies.filter(isFatal).map(({ name, text }) => `${name}: ${text}`)
  return {
    seed: plan.seed,
    nodes: plan.nodes,
    minutes: rounded(Math.min(plan.workload.durationMs, facts.loadMs) / 60_000),
    rate: facts.rate,
    wallSeconds: rounded(facts.wallMs / 1000),
    steps: plan.steps.length,
    faults: timesOf(facts.struck),
    struck: facts.struck,
    skipped: Object.fromEntries(facts.skipped),
    sent: acked + unknown + failed,
    acked,
    unknown,
    failed,
    read: load.read,
    longestGap,
    damaged: facts.damaged,
    ownEnds,
    anomalies,
    violations: [...fatal, ...facts.problems, ...ended],
  }
}

/** Describes the additional results of a soak test, for the terminal and for the HTML report. */
export function soakFacts({ soak }: ChaosRunReport): Fact[] {
  if (soak === undefined) return []
  const calls = Object.entries(soak.calls).map(
    ([name, { made, succeeded }]): Fact => [
      activities[name as SoakActivity].title,
      `${succeeded} of ${made} succeeded`,
    ],
  )
  if (soak.isGrowthChecked) return calls
  return [...calls, ['Growth', `not checked, because that needs ${judgedMinutesMin} minutes`]]
}

function timesOf(struck: readonly AppliedFault[]): Record<string, number> {
  const times: Record<string, number> = {}
  for (const { fault } of struck) times[fault] = (times[fault] ?? 0) + 1
  return times
}

function rounded(value: number): number {
  return Math.round(value * 10) / 10
}
