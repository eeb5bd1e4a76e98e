// Adds up the results of a range of seeds: how much was run, and in how many seeds each fault took
// effect. Both the terminal output and the laboratory's report file are made from this tally.

import type { PlanKind } from '../draw/plan-kinds.ts'
import { faultsOf } from '../harness/run-result.ts'
import type { SeedResult } from './run-seeds.ts'

export interface Frequency {
  /** The number of seeds in which the fault or probe occurred at least once. */
  readonly seeds: number
  /** The total number of occurrences in all seeds. */
  readonly times: number
}

export interface SeedViolation {
  readonly seed: number
  readonly texts: readonly string[]
}

/** The placeholder hash of a run whose worker died instead of answering. */
const noHash = '0'.repeat(16)

export class SeedTally {
  readonly kind: PlanKind
  readonly firstSeed: number
  plans = 0
  /** The number of plans that ran long enough, had enough acks, and had a fault take effect. */
  counted = 0
  /** The number of plans in which no send was acknowledged. */
  zeroAcks = 0
  simulatedMs = 0
  events = 0
  acked = 0
  unknown = 0
  notApplied = 0
  readonly violations: SeedViolation[] = []
  /** The 16-digit hash of each run, in seed order. */
  readonly hashes: string[] = []
  readonly #faults = new Map<string, Frequency>()
  readonly #coverage = new Map<string, Frequency>()

  constructor(kind: PlanKind, firstSeed: number) {
    this.kind = kind
    this.firstSeed = firstSeed
  }

  /** The number of steps that took effect, summed over all runs. */
  get struck(): number {
    let struck = 0
    for (const [name, { times }] of this.#faults) if (name.startsWith('fault ')) struck += times
    return struck
  }

  /** How many times, and in how many seeds, each fault took effect. Faults that never did are listed with 0. */
  get faults(): Readonly<Record<string, Frequency>> {
    return Object.fromEntries(this.#faults)
  }

  /**
   * How many times, and in how many seeds, each probe fired. A probe (observe/probes.ts) either counts a
   * rarely taken branch, or lets the simulation force an unusual but legal decision.
   */
  get coverage(): Readonly<Record<string, Frequency>> {
    return Object.fromEntries(this.#coverage)
  }

  /** Adds the result of one seed. Results must be added in seed order, without gaps. */
  add({ seed, counted, violations, summary }: SeedResult): void {
    this.plans += 1
    if (violations.length > 0) this.violations.push({ seed, texts: violations })
    this.hashes.push(summary?.hash ?? noHash)
    if (summary === undefined) return
    if (counted) this.counted += 1
    if (summary.acked === 0) this.zeroAcks += 1
    this.simulatedMs += summary.simulatedMs
    this.events += summary.events
    this.acked += summary.acked
    this.unknown += summary.unknown
    this.notApplied += summary.notApplied
    addTo(this.#faults, faultsOf(summary))
    addTo(this.#coverage, summary.coverage)
  }
}

function addTo(sums: Map<string, Frequency>, counts: Readonly<Record<string, number>>): void {
  for (const [name, count] of Object.entries(counts)) {
    const { seeds, times } = sums.get(name) ?? { seeds: 0, times: 0 }
    sums.set(name, { seeds: seeds + (count > 0 ? 1 : 0), times: times + count })
  }
}
