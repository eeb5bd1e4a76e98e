// Carries out the faults of processes and machines: crashes, stops, pauses, wrong clocks, and slow
// or full disks. faults.ts chooses the targets and ends the faults, and simulated-node.ts simulates
// the process.
import { eventClass } from '@quorate/actors/testing'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { SimulatedNode } from '../../simulator/cluster/simulated-node.ts'
import {
  interrupt,
  jumpClocks,
  nothingToUndo,
  type Struck,
  strikeEach,
} from '../../simulator/cluster/struck.ts'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Step } from '../../simulator/plan/plan.ts'
import { pathsOfKind } from './storage-strikes.ts'

const machineStrikes = [
  'power',
  'kill',
  'stop',
  'pause',
  'slow-node',
  'rolling-restart',
  'transfer-storm',
  'jump-clock',
  'freeze-clock',
  'drift-clock',
  'stall-disk',
  'stall-file',
  'slow-disk',
  'full-disk',
] as const satisfies readonly FaultName[]

export type MachineStrike = (typeof machineStrikes)[number]

export function isMachineStrike(step: Step): step is Step & { readonly fault: MachineStrike } {
  return machineStrikes.some((fault) => fault === step.fault)
}

const stillMs = 40
const runsMs = 10
const transferAgainMs = 100
const slowDiskMs = 60
const driftPpmMax = 100_000

export class MachineStrikes {
  readonly #cluster: SimulatedCluster
  /** Once set, faults that repeat on a timer stop. */
  #healed = false

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  /** Injects the fault into the named nodes. Returns undefined if nothing changed. */
  strike(
    step: Step & { readonly fault: MachineStrike },
    names: readonly string[],
  ): Struck | undefined {
    const nodes = names.map((name) => this.#cluster.node(name))
    const running = nodes.filter((node) => node.running)
    const { fault, detail = '', forMs } = step
    switch (fault) {
      case 'power':
      case 'kill':
      case 'stop':
      case 'pause':
        return interrupt(running, fault)
      case 'slow-node':
        return this.#slow(running, forMs)
      case 'rolling-restart':
        return this.#roll(running, forMs)
      case 'transfer-storm':
        return this.#transferAgain(nodes, forMs)
      case 'jump-clock':
        return jumpClocks(nodes, detail === '' ? undefined : Number(detail))
      case 'freeze-clock':
        return strikeEach(
          nodes,
          (node) => node.freezeClock(true),
          (node) => node.freezeClock(false),
        )
      case 'drift-clock': {
        const ppm = Math.max(-driftPpmMax, Math.min(driftPpmMax, Number(detail)))
        return strikeEach(
          nodes,
          (node) => node.driftClock(ppm),
          (node) => node.driftClock(0),
        )
      }
      case 'stall-disk':
      case 'stall-file': {
        const paths = fault === 'stall-file' ? pathsOfKind(detail) : undefined
        const stalls = nodes.map(({ disk }) => disk.stall(forMs, paths))
        return { undo: nothingToUndo, met: () => stalls.some(({ held }) => held > 0) }
      }
      case 'slow-disk':
        return slowDisks(nodes)
      case 'full-disk':
        return fill(nodes)
    }
  }

  /** Ends all faults of disks and clocks. Stalled disk operations complete now. */
  healAll(): void {
    this.#healed = true
    for (const node of this.#cluster.nodes) {
      node.disk.quicken()
      node.disk.capacityBytes = Number.POSITIVE_INFINITY
      node.disk.endStalls()
      node.healClock()
    }
  }

  /** Slows the nodes down by pausing them for most of the time. */
  #slow(nodes: readonly SimulatedNode[], forMs: number): Struck | undefined {
    const { simulation } = this.#cluster
    const untilMs = simulation.nowMs + forMs
    let over = false
    const pause = (): void => {
      if (over || simulation.nowMs >= untilMs) return
      for (const node of nodes) node.pause()
      this.#after(stillMs, resume)
    }
    const resume = (): void => {
      for (const node of nodes) node.resume()
      this.#after(runsMs, pause)
    }
    if (nodes.length === 0) return undefined
    pause()
    const undo = (): void => {
      over = true
      for (const node of nodes) node.resume()
    }
    return { undo }
  }

  /** Restarts the nodes one after another. Each is down for an equal share of `forMs`. */
  #roll(nodes: readonly SimulatedNode[], forMs: number): Struck | undefined {
    if (nodes.length === 0) return undefined
    const awayMs = Math.floor(forMs / nodes.length)
    for (const [position, node] of nodes.entries()) {
      this.#after(position * awayMs, () => node.stop())
      this.#after((position + 1) * awayMs, () => node.startAfterStop())
    }
    const undo = (): void => {
      for (const node of nodes) node.startAfterStop()
    }
    return { undo }
  }

  /** Makes the nodes hand over their leaderships repeatedly. */
  #transferAgain(nodes: readonly SimulatedNode[], forMs: number): Struck {
    const { simulation, probes } = this.#cluster
    const untilMs = simulation.nowMs + forMs
    const transfers = (): number => probes.coverage['raft.elected-by-transfer'] ?? 0
    const before = transfers()
    const again = (): void => {
      for (const { broker: started } of nodes) started?.handOver()
      if (simulation.nowMs + transferAgainMs < untilMs) this.#after(transferAgainMs, again)
    }
    again()
    return { undo: nothingToUndo, met: () => transfers() > before }
  }

  #after(delayMs: number, run: () => void): void {
    const { simulation } = this.#cluster
    simulation.at(simulation.nowMs + delayMs, eventClass.fault, () => {
      if (!this.#healed) run()
    })
  }
}

function slowDisks(nodes: readonly SimulatedNode[]): Struck {
  const slow = nodes.map(({ disk }) => disk.slow(slowDiskMs))
  const undo = (): void => {
    for (const { disk } of nodes) disk.quicken()
  }
  return { undo, met: () => slow.some(({ held }) => held > 0) }
}

const termsAndVotes = /hard\.[AB]$/

function fill(nodes: readonly SimulatedNode[]): Struck {
  const disks = nodes.map(({ disk }) => disk)
  const refusals = (): number => disks.reduce((sum, { counters }) => sum + counters.full, 0)
  const before = refusals()
  for (const disk of disks) {
    disk.capacityBytes = disk.usedBytes()
    // Some file systems need free space even to overwrite data, so half of the time, writing a Raft vote fails too.
    const isRewritten = disk.random.integer(`${disk.name}/full`, 2) === 1
    disk.rewritten = isRewritten ? termsAndVotes : undefined
  }
  let atEnd: number | undefined
  const undo = (): void => {
    atEnd = refusals()
    for (const disk of disks) disk.capacityBytes = Number.POSITIVE_INFINITY
  }
  // Writes that are refused after `undo` belong to a later fault.
  return { undo, met: () => (atEnd ?? refusals()) > before }
}
