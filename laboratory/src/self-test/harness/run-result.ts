// The result of one run of a fault plan, and totals over many runs. Besides the violations, a result says how
// much happened, so that the totals show whether the runs proved anything. A run counts only if it was long
// enough, acknowledged enough records, and had at least one fault take effect.

import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { DamageName } from '../../simulator/cluster/damage.ts'
import type { Coverage } from '../../simulator/cluster/simulated-probes.ts'
import type { NetworkFault } from '../../simulator/devices/network-faults.ts'
import type { HistoryRecorder } from '../../simulator/history/recorder.ts'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import { type ProbeName, probeNames } from '../../simulator/plan/probe-table.ts'
import type { MembershipChange } from '../faults/membership.ts'
import type { PublishedCounters } from '../features/published-counters.ts'

export interface RunResult extends PublishedCounters {
  /** The violations that were found. The list is empty if the run passed. */
  readonly violations: readonly string[]
  /** The hash of the run. The same fault plan on the same code always gives the same hash. */
  readonly hash: string
  readonly simulatedMs: number
  readonly events: number
  readonly acked: number
  readonly unknown: number
  readonly notApplied: number
  readonly elections: number
  /** For each fault, how many steps of the fault plan had an actual effect on nodes or clients. */
  readonly applied: Readonly<Record<FaultName, number>>
  /** How many times each kind of network fault affected traffic. */
  readonly network: Readonly<Record<NetworkFault, number>>
  /** How many disk operations were stalled, or refused because the disk was full. */
  readonly disks: { readonly stalled: number; readonly full: number }
  /**
   * How many times each kind of disk damage was applied. `refused` counts damage that was skipped as too
   * severe or undetectable.
   */
  readonly damages: Readonly<Partial<Record<DamageName | 'refused', number>>>
  /** How many damage faults exceeded what a cluster must survive. */
  readonly beyond: number
  /** How many nodes stayed down after healing. */
  readonly away: number
  /** How many partitions accepted no writes after healing. */
  readonly stopped: number
  /** How many committed entries a `spoil-all` or `spoil-majority` fault destroyed on every disk. */
  readonly lost: number
  /** How many membership changes of each kind the cluster accepted. */
  readonly changes: Readonly<Record<MembershipChange, number>>
  readonly recoveries: SimulatedCluster['recoveries']
  /** How many acks were checked against the copies on the disks. */
  readonly copiesChecked: number
  /** How many node processes exited on their own and were restarted. */
  readonly exits: number
  /**
   * How many times each probe fired. A probe (observe/probes.ts) either counts a rarely taken branch, or lets
   * the simulation force an unusual but legal decision.
   */
  readonly coverage: Coverage
  /** How many records retention deleted. */
  readonly retired: number
  /** In a fault plan with a fabric, how many messages, slow consumers, ends of streams and checked bytes there were. */
  readonly fabric?: Readonly<Record<string, number>>
  readonly history: HistoryRecorder
}

/** A result without its history, which is small enough to pass between processes. */
export type RunSummary = Omit<RunResult, 'history'>

const countedMs = 10_000
const countedAcks = 100

/** Whether the run tested enough to be meaningful, regardless of whether it passed. */
export function counts(result: RunSummary): boolean {
  const enough = result.simulatedMs >= countedMs && result.acked >= countedAcks
  const lacksPoint = result.backup?.['journals'] === 1 && !result.backup['restored points']
  const lacksQuotas = ['renewals', 'throttled users'].some((name) => result.quotas?.[name] === 0)
  return enough && effects(result) > 0 && !lacksPoint && !lacksQuotas
}

/** Returns the total number of steps that took effect. */
function effects({ applied }: RunSummary): number {
  return Object.values(applied).reduce((sum, count) => sum + count, 0)
}

/**
 * Returns the run's counts of faults, damages and changes in one flat table, with names such as
 * `fault power`. A fault that never took effect has the count 0.
 */
export function faultsOf(result: RunSummary): Record<string, number> {
  const sections = {
    fault: result.applied,
    'met network': result.network,
    'met disk': result.disks,
    damage: result.damages,
    change: result.changes,
  }
  const named = Object.entries(sections).flatMap(([section, counts]) =>
    Object.entries(counts).map(([name, count]) => [`${section} ${name}`, count] as const),
  )
  return Object.fromEntries(named)
}

/** The fields of a result that `Totals` leaves out, or adds up under other names. */
const notSummedByName: ReadonlySet<string> = new Set<keyof RunResult>([
  ...(['violations', 'hash', 'history', 'coverage', 'coreDelivered', 'simulatedMs'] as const),
  ...(['applied', 'network', 'disks', 'damages', 'changes', 'recoveries'] as const),
])

export class Totals {
  runs = 0
  counted = 0
  /** How many runs acknowledged no record at all. */
  zeroAcks = 0
  readonly #sums = new Map<string, number>()
  readonly #seeds = new Map<string, number>()

  add(result: RunSummary): void {
    this.runs += 1
    if (counts(result)) this.counted += 1
    if (result.acked === 0) this.zeroAcks += 1
    this.#add('', { simulatedSeconds: result.simulatedMs / 1000 })
    this.#add('', faultsOf(result))
    this.#add('', result.recoveries)
    // These fields include the counters of all features.
    for (const [name, value] of Object.entries(result)) {
      if (notSummedByName.has(name)) continue
      if (typeof value === 'number') this.#add('', { [name]: value })
      else this.#add(`${name} `, value as Record<string, number>)
    }
    for (const name of Object.keys(result.coverage)) {
      this.#seeds.set(name, (this.#seeds.get(name) ?? 0) + 1)
    }
  }

  of(name: string): number {
    return this.#sums.get(name) ?? 0
  }

  /**
   * For each probe in the code, the number of runs in which it fired, which may be 0. A probe
   * (observe/probes.ts) either counts a rarely taken branch, or lets the simulation force an unusual but
   * legal decision.
   */
  get coverage(): Readonly<Record<ProbeName, number>> {
    const entries = probeNames.map((name) => [name, this.#seeds.get(name) ?? 0] as const)
    return Object.fromEntries(entries) as Record<ProbeName, number>
  }

  /** Formats the totals, with one line for each number. */
  lines(): string[] {
    const sums = [...this.#sums].map(([name, sum]) => `${name}: ${Math.round(sum)}`)
    return [`plans: ${this.runs}, ${this.counted} of them count`, ...sums]
  }

  #add(prefix: string, numbers: Readonly<Record<string, number>>): void {
    for (const [name, number] of Object.entries(numbers)) {
      this.#sums.set(prefix + name, this.of(prefix + name) + number)
    }
  }
}
