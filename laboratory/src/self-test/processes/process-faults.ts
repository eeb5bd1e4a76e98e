// Carries out the steps of a fault plan on real processes, as ../faults/faults.ts does in
// the simulation. Each step starts at its time, or after the election that it waits for, and is
// undone after `forMs`. File damage waits until the cluster is able to survive it. `heal` undoes
// all faults and cancels the remaining steps.
import { setTimeout as pause } from 'node:timers/promises'
import { aim, type Hit } from '../../simulator/cluster/targets.ts'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Step } from '../../simulator/plan/plan.ts'
import { awaited, parseTarget } from '../../simulator/plan/target-grammar.ts'
import { isProcessFault, isServerFault, type ProcessFault, whyNot } from './applicable-faults.ts'
import type { ChaosFabric } from './chaos-fabric.ts'
import type { ObservedCluster } from './cluster-view.ts'
import type { DiskFaults } from './disk-faults.ts'
import { type FileFault, type FileFaults, fileFaultNames } from './file-faults.ts'
import { type LinkFault, type LinkFaults, linkFaultNames } from './link-faults.ts'
import type { NodeKeeper } from './node-keeper.ts'

export interface FaultParts {
  readonly view: ObservedCluster
  readonly keeper: NodeKeeper
  readonly links: LinkFaults
  readonly files: FileFaults
  readonly disks: DiskFaults
  readonly fabric: ChaosFabric | undefined
  readonly told: (struck: AppliedFault) => void
}

/** A step that took effect. */
export interface AppliedFault {
  readonly fault: ProcessFault
  /** The nodes that the fault applied to, or the NATS servers if it is a fault of those. */
  readonly nodes: readonly string[]
  /** The time at which the fault began, counted from when the steps were scheduled. */
  readonly atMs: number
  readonly forMs: number
}

/** A step that waits for an election runs anyway if none happens within this time. */
const electionMs = 2_000
const pollEveryMs = 100
const repairPollMs = 500

export class ProcessFaults {
  readonly struck: AppliedFault[] = []
  /** The faults of the plan that were skipped, each with the reason. */
  readonly skipped = new Map<FaultName, string>()
  readonly #parts: FaultParts
  readonly #timers = new Set<NodeJS.Timeout>()
  readonly #undos = new Set<() => void>()
  readonly #striking = new Set<Promise<void>>()
  /** Steps that damage files are chained on this promise, so that they run one at a time. */
  #damages: Promise<void> = Promise.resolve()
  #startMs = 0
  #healed = false

  constructor(parts: FaultParts) {
    this.#parts = parts
  }

  /** The number of faults that are in effect now. */
  get active(): number {
    return this.#undos.size
  }

  schedule(steps: readonly Step[]): void {
    this.#startMs = performance.now()
    for (const step of steps) {
      const { fault } = step
      if (!isProcessFault(fault)) this.skipped.set(fault, whyNot(fault))
      else if (fault === 'full-disk' && !this.#parts.disks.any) {
        this.skipped.set(fault, 'no small disks could be mounted')
      } else if (isServerFault(fault) && this.#parts.fabric === undefined) {
        this.skipped.set(fault, 'this fault needs --nats-server')
      } else {
        this.#after(step.atMs, () => {
          const striking = this.#due(fault, step).finally(() => this.#striking.delete(striking))
          this.#striking.add(striking)
        })
      }
    }
  }

  /** Ends every fault, which lets the nodes that are down restart. */
  async heal(): Promise<void> {
    this.#healed = true
    await Promise.all(this.#striking)
    for (const timer of this.#timers) clearTimeout(timer)
    for (const undo of this.#undos) undo()
    this.#undos.clear()
  }

  #after(ms: number, act: () => void): void {
    const timer = setTimeout(() => {
      this.#timers.delete(timer)
      act()
    }, ms)
    this.#timers.add(timer)
  }

  async #due(fault: ProcessFault, step: Step): Promise<void> {
    if (!isFileFault(fault)) {
      await this.#election(step)
      await this.#strike(fault, step)
      return
    }
    const before = this.#damages
    const damage = async () => {
      await before
      while (!this.#healed && !(await this.#parts.files.mayStrike())) await pause(repairPollMs)
      await this.#strike(fault, step)
    }
    this.#damages = damage()
    await this.#damages
  }

  async #election(step: Step): Promise<void> {
    const election = awaited(parseTarget(step.target)!)
    if (election === undefined) return
    const { view } = this.#parts
    const before = view.leaderOf(election.group)
    const untilMs = performance.now() + electionMs
    while (!this.#healed && performance.now() < untilMs) {
      if (view.leaderOf(election.group) !== before) break
      await pause(pollEveryMs)
    }
    await pause(election.lateMs)
  }

  async #strike(fault: ProcessFault, step: Step): Promise<void> {
    const { view, fabric } = this.#parts
    const aimed = aim(parseTarget(step.target)!, view)
    const hit = isServerFault(fault) ? { nodes: fabric?.serversOf(aimed.nodes) ?? [] } : aimed
    if (this.#healed || hit.nodes.length === 0) return
    const undo = await this.#begin(fault, step, hit)
    if (undo === undefined) return
    const atMs = Math.round(performance.now() - this.#startMs)
    const struck = { fault, nodes: hit.nodes, atMs, forMs: step.forMs }
    this.struck.push(struck)
    this.#parts.told(struck)
    this.#undos.add(undo)
    this.#after(step.forMs, () => {
      if (this.#undos.delete(undo)) undo()
    })
  }

  /** Applies the fault. Returns a function that undoes it, or undefined if it had no effect. */
  async #begin(fault: ProcessFault, step: Step, hit: Hit): Promise<(() => void) | undefined> {
    const { keeper, files, links, disks } = this.#parts
    if (isFileFault(fault)) return files.strike(fault, step.detail, hit.nodes[0]!)
    if (isLinkFault(fault)) return links.strike(fault, hit)
    if (fault === 'kill' || fault === 'kill-nats') return keeper.end(hit.nodes, 'SIGKILL')
    if (fault === 'stop') return keeper.end(hit.nodes, 'SIGTERM')
    if (fault === 'pause' || fault === 'pause-nats') return keeper.pause(hit.nodes)
    return disks.strike(hit.nodes)
  }
}

function isFileFault(fault: ProcessFault): fault is FileFault {
  return (fileFaultNames as readonly string[]).includes(fault)
}

function isLinkFault(fault: ProcessFault): fault is LinkFault {
  return (linkFaultNames as readonly string[]).includes(fault)
}
