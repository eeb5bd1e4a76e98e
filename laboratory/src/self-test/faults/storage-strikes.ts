// Carries out storage faults: damaged files, failing disk operations, and power failures at a given
// disk operation or during recovery. faults.ts chooses the targets and ends the faults, and
// damage.ts decides what may be damaged.
import { eventClass } from '@quorate/actors/testing'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { Damages, EntryDamageName } from '../../simulator/cluster/damage.ts'
import type { SimulatedNode } from '../../simulator/cluster/simulated-node.ts'
import { nothingToUndo, type Struck } from '../../simulator/cluster/struck.ts'
import type { DiskOperation } from '../../simulator/devices/simulated-disk.ts'
import type { FaultName } from '../../simulator/plan/fault-table.ts'
import type { Step } from '../../simulator/plan/plan.ts'

const startAgainMs = 50
const restartAfterStaleMs = 200

const storageFaults = [
  'flip',
  'zero',
  'truncate',
  'delete',
  'stale',
  'swap',
  'flip-read',
  'misdirect-read',
  'lose-disk',
  'restore-disk',
  'fail-read',
  'fail-write',
  'fail-sync',
  'power-at',
  'power-loop',
  'spoil-majority',
  'spoil-all',
] as const satisfies readonly FaultName[]
export type StorageStrike = (typeof storageFaults)[number]

export function isStorageStrike(step: Step): step is Step & { readonly fault: StorageStrike } {
  return (storageFaults as readonly string[]).includes(step.fault)
}

export class StorageStrikes {
  readonly #cluster: SimulatedCluster
  readonly #damages: Damages
  /** Once set, faults that repeat on a timer stop. */
  #healed = false

  constructor(cluster: SimulatedCluster, damages: Damages) {
    this.#cluster = cluster
    this.#damages = damages
  }

  /** Stops repeating faults. The caller must clear crash points and failing operations. */
  healAll(): void {
    this.#healed = true
  }

  /** Injects the fault into the nodes. Returns undefined if nothing changed. */
  strike(
    step: Step & { readonly fault: StorageStrike },
    nodes: readonly SimulatedNode[],
  ): Struck | undefined {
    const { fault, ...rest } = step
    if (fault === 'spoil-all' || fault === 'spoil-majority') return this.#spoil(step, fault, nodes)
    const struck = nodes.flatMap((node) => this.#strikeOne({ ...rest, fault }, node) ?? [])
    if (struck.length === 0) return undefined
    const undo = (): void => {
      for (const each of struck) each.undo()
    }
    return { undo, met: () => struck.some(({ met }) => met === undefined || met()) }
  }

  #spoil(step: Step, name: EntryDamageName, nodes: readonly SimulatedNode[]): Struck | undefined {
    for (const node of nodes) node.crash('power')
    const changed = this.#damages.spoilEntry(name, Number(step.detail), `${step.atMs}/${name}`)
    const undo = (): void => {
      for (const node of nodes) node.start()
    }
    return { undo, met: () => changed }
  }

  #strikeOne(
    step: Step & { readonly fault: Exclude<StorageStrike, EntryDamageName> },
    node: SimulatedNode,
  ): Struck | undefined {
    const { fault, atMs, target, detail = 'any' } = step
    // `purpose` selects this step's own random sequence, so that removing a step does not affect the others.
    const purpose = `${atMs}/${fault}/${target}/${node.name}`
    switch (fault) {
      case 'flip':
      case 'zero':
      case 'truncate':
      case 'delete':
      case 'swap':
        return this.#damage(step, node, purpose, () =>
          this.#damages.strike(node, fault, detail, purpose),
        )
      case 'lose-disk':
        return this.#damage(step, node, purpose, () =>
          this.#damages.strike(node, fault, detail, purpose),
        )
      case 'restore-disk':
        return this.#restore(node)
      case 'flip-read':
      case 'misdirect-read':
        return this.#damage(step, node, purpose, () => {
          const path = this.#damages.spoilRead(node, fault, detail, purpose)
          if (path !== undefined) node.disk.damage.apply({ kind: fault, path })
          return path !== undefined
        })
      case 'stale':
        return this.#putBack(node, detail, purpose)
      case 'fail-read': {
        const path = this.#damages.spoilRead(node, fault, detail, purpose)
        return path === undefined ? undefined : fail(node, 'read', exactly(path))
      }
      case 'fail-write':
      case 'fail-sync':
        return fail(node, fault.slice('fail-'.length) as DiskOperation, pathsOfKind(detail))
      case 'power-at':
        return this.#powerAt(node, Number(detail), purpose)
      case 'power-loop':
        return this.#powerLoop(node, Number(detail), purpose)
    }
  }

  /**
   * Damages a node's disk. If the step has a duration, the node crashes first and restarts when the
   * step ends. Otherwise it keeps running.
   */
  #damage(
    step: Step,
    node: SimulatedNode,
    purpose: string,
    damage: () => boolean,
  ): Struck | undefined {
    const dies = step.forMs > 0 && node.running
    if (dies) node.crash(this.#integer(`${purpose}/how`, 2) === 0 ? 'power' : 'kill')
    const changed = damage()
    if (!dies) return changed ? { undo: nothingToUndo } : undefined
    return { undo: () => node.start(), met: () => changed }
  }

  #putBack(node: SimulatedNode, kind: string, purpose: string): Struck | undefined {
    const path = this.#damages.remember(node, kind, purpose)
    if (path === undefined) return undefined
    let changed = false
    const undo = (): void => {
      const { running } = node
      if (running) node.crash('power')
      changed = this.#damages.strike(node, 'stale', kind, purpose, path)
      if (running) this.#after(restartAfterStaleMs, () => node.start())
    }
    return { undo, met: () => changed }
  }

  #restore(node: SimulatedNode): Struck | undefined {
    const image = this.#damages.image(node)
    if (image === undefined) return undefined
    let changed = false
    const undo = (): void => {
      const { running } = node
      if (running) node.crash('power')
      changed = this.#damages.restore(node, image)
      if (running) this.#after(restartAfterStaleMs, () => node.start())
    }
    return { undo, met: () => changed }
  }

  #powerAt(node: SimulatedNode, operations: number, purpose: string): Struck | undefined {
    if (!node.running) return undefined
    let died = false
    this.#setPoint(node, operations, purpose, () => {
      died = true
    })
    const undo = (): void => {
      node.disk.crashPoints.clear()
      node.start()
    }
    return { undo, met: () => died }
  }

  #powerLoop(node: SimulatedNode, operations: number, purpose: string): Struck | undefined {
    if (!node.running) return undefined
    let over = false
    const again = (): void => {
      if (over || this.#healed) return
      const operation = 1 + this.#integer(`${purpose}/operation`, operations)
      this.#setPoint(node, operation, purpose, () => this.#after(startAgainMs, again))
      node.start()
    }
    node.crash('power')
    this.#after(startAgainMs, again)
    const undo = (): void => {
      over = true
      node.disk.crashPoints.clear()
      node.start()
    }
    return { undo }
  }

  #setPoint(node: SimulatedNode, operation: number, purpose: string, then: () => void): void {
    const when = this.#integer(`${purpose}/when`, 2) === 0 ? 'before' : 'after'
    node.disk.crashPoints.set({ operation, when }, () => {
      node.crash('power')
      this.#cluster.trace('fault.power-lost', { node: node.name, operation, when })
      then()
    })
  }

  #after(delayMs: number, run: () => void): void {
    const { simulation } = this.#cluster
    simulation.at(simulation.nowMs + delayMs, eventClass.fault, run)
  }

  #integer(purpose: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`fault/${purpose}`, bound)
  }
}

const patterns: Readonly<Record<string, RegExp>> = {
  any: /^/,
  wal: /\/wal\/wal-/,
  segment: /\/seg-/,
  checkpoint: /\/checkpoint-/,
}

function fail(node: SimulatedNode, operation: DiskOperation, path: RegExp): Struck {
  const failing = node.disk.fail({ operation, path, code: 'EIO' })
  return { undo: () => node.disk.clearFaults(), met: () => failing.left === 0 }
}

/** Returns a pattern for the paths of the kind of file that a step's `detail` names. */
export function pathsOfKind(kind: string): RegExp {
  return patterns[kind] ?? new RegExp(`/${kind.replace('.', '\\.')}$`)
}

function exactly(path: string): RegExp {
  return new RegExp(`^${path.replaceAll('.', '\\.')}$`)
}
