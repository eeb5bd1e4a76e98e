// The result of one run of a fault plan, and totals over many runs. Besides the violations, a result says how
// much happened, so that the totals show whether the runs proved anything. A run counts only if it was long
// enough, acknowledged enough records, and had at least one fault take effect.

import type { GroupLedger } from '../../simulator/checkers/group-ledger.ts'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { DamageName } from '../../simulator/cluster/damage.ts'
import type { Coverage } from '../../simulator/cluster/simulated-probes.ts'
import type { NetworkFault } from '../../simulator/devices/network-faults.ts'
import type { HistoryRecorder } from '../../simulator/history/recorder.ts'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import { type ProbeName, probeNames } from '../../simulator/plan/probe-table.ts'
import type { MembershipChange } from '../faults/membership.ts'

export interface RunResult {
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
  /** How many requests to create or delete a topic got a definite answer during the traffic. */
  readonly churned: number
  /** How many core NATS messages plain subscribers received. */
  readonly coreDelivered: number
  /** How many records retention deleted. */
  readonly retired: number
  /** In a fault plan with groups, how many group events of each kind, such as deliveries, were checked. */
  readonly groups?: Readonly<GroupLedger['counts']>
  /** In a fault plan with held records, how many changes and answers of each kind were checked. */
  readonly held?: Readonly<Record<string, number>>
  /**
   * In a combined plan, how many times each feature took effect, and how many records were handled, expired
   * and so on.
   */
  readonly combined?: Readonly<Record<string, number>>
  /** In a fault plan with users, how many changes of each kind were confirmed, and how many logins were judged. */
  readonly users?: Readonly<Record<string, number>>
  /** In a fault plan with timers, how many calls of each kind had each outcome, and how many records fired. */
  readonly timers?: Readonly<Record<string, number>>
  /** In a fault plan with backups, how many backups, recoveries and restores of each kind were checked. */
  readonly backup?: Readonly<Record<string, number>>
  /** In a fault plan with Kafka clients, the number of responses by API and error, and of events such as restarts. */
  readonly kafka?: Readonly<Record<string, number>>
  /** In a fault plan with a growing topic, the number of additions, of sends by outcome, and of checked records. */
  readonly growth?: Readonly<Record<string, number>>
  /** In a fault plan with a compacted topic, the number of passes, of removed records, of reads and of recoveries. */
  readonly compaction?: Readonly<Record<string, number>>
  /** In a fault plan with a mistake, how many directories were replaced, and what came of that. */
  readonly mistake?: Readonly<Record<string, number>>
  /** In a fault plan with a fabric, how many messages, slow consumers, ends of streams and checked bytes there were. */
  readonly fabric?: Readonly<Record<string, number>>
  /** In a fault plan with zones, in how many outages of a zone every partition was seen to take a write. */
  readonly zoneOutages?: number
  /** In a fault plan with searches by timestamp, how many answers were compared with the log. */
  readonly searches?: number
  readonly history: HistoryRecorder
}

/** A result without its history, which is small enough to pass between processes. */
export type RunSummary = Omit<RunResult, 'history'>

const countedMs = 10_000
const countedAcks = 100

/** Whether the run tested enough to be meaningful, regardless of whether it passed. */
export function counts(result: RunSummary): boolean {
  const enough = result.simulatedMs >= countedMs && result.acked >= countedAcks
  return enough && effects(result) > 0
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
    const { acked, unknown, notApplied, retired, churned, elections, copiesChecked, exits } = result
    const { simulatedMs, events, away, stopped, recoveries, beyond, lost } = result
    const plain = {
      acked,
      unknown,
      notApplied,
      retired,
      churned,
      elections,
      copiesChecked,
      exits,
      beyond,
      away,
      stopped,
      lost,
      events,
    }
    this.#add('', { simulatedSeconds: simulatedMs / 1000, ...plain })
    this.#add('', faultsOf(result))
    this.#add('', recoveries)
    this.#add('groups ', result.groups ?? {})
    this.#add('held ', result.held ?? {})
    this.#add('combined ', result.combined ?? {})
    this.#add('users ', result.users ?? {})
    this.#add('timers ', result.timers ?? {})
    this.#add('backup ', result.backup ?? {})
    this.#add('kafka ', result.kafka ?? {})
    this.#add('compaction ', result.compaction ?? {})
    this.#add('growth ', result.growth ?? {})
    this.#add('mistake ', result.mistake ?? {})
    this.#add('fabric ', result.fabric ?? {})
    if (result.zoneOutages !== undefined) this.#add('', { zoneOutages: result.zoneOutages })
    if (result.searches !== undefined) this.#add('', { searches: result.searches })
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
