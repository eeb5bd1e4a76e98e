// The probes of one run. A probe (observe/probes.ts) either counts a rarely taken branch, or lets the
// simulation force an unusual but legal decision. Decisions are forced at random, and only by the probes that
// the fault plan enables. Once the faults are over, nothing is forced, so the cluster can recover.
import type { Probe, Random } from '@quorate/actors'
import type { WorkName } from '@quorate/node/observe/background-work'
import type { Plan } from '../plan/plan.ts'
import { type ProbeName, provokeOneIn, provokeSites, sitesOf } from '../plan/probe-table.ts'

/** How many times a node has started each background job. */
export type WorkCounts = ReadonlyMap<WorkName, number>

/**
 * How many times each probe fired. A probe (observe/probes.ts) either counts a rarely taken branch, or lets
 * the simulation force an unusual but legal decision. Probes that never fired are absent.
 */
export type Coverage = Readonly<Partial<Record<ProbeName, number>>>

/** Maps each probe site inside a background job to the name of that job. */
const works: ReadonlyMap<string, WorkName> = new Map(
  provokeSites.flatMap((site) => {
    const [kind, name] = site.split('.')
    return kind === 'background' ? [[site, name as WorkName]] : []
  }),
)

export class SimulatedProbes {
  readonly #random: Random
  readonly #on: readonly string[]
  readonly #met = new Map<string, number>()
  /** How many times each background job has started, by node. */
  readonly #begun = new Map<string, Map<WorkName, number>>()
  #stopped = false

  constructor(plan: Plan, random: Random) {
    this.#random = random
    this.#on = sitesOf(plan)
  }

  /** Returns the probe for the node or client that is named `owner`. */
  of(owner: string): Probe {
    // Build the label of each random draw only once, because building and hashing it costs more than the draw.
    const purposes = new Map(this.#on.map((site) => [site, `${owner}/probe/${site}`]))
    return {
      reached: (branch) => this.#count(branch),
      provoke: (site) => {
        const work = works.get(site)
        if (work !== undefined) this.#begins(owner, work)
        const purpose = purposes.get(site)
        return purpose !== undefined && this.#fires(site, purpose)
      },
    }
  }

  /** Returns how many times the node has started each background job so far. */
  workOf(node: string): WorkCounts {
    return new Map(this.#begun.get(node))
  }

  /** True once the faults are over. */
  get isStopped(): boolean {
    return this.#stopped
  }

  stop(): void {
    this.#stopped = true
  }

  get coverage(): Coverage {
    return Object.fromEntries(this.#met)
  }

  #begins(node: string, work: WorkName): void {
    const counts = this.#begun.get(node) ?? new Map<WorkName, number>()
    this.#begun.set(node, counts.set(work, (counts.get(work) ?? 0) + 1))
  }

  #fires(site: string, purpose: string): boolean {
    if (this.#stopped) return false
    if (this.#random.integer(purpose, provokeOneIn(site)) !== 0) return false
    this.#count(site)
    return true
  }

  #count(name: string): void {
    this.#met.set(name, (this.#met.get(name) ?? 0) + 1)
  }
}
