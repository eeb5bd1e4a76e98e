// Decides the importance below which topics refuse new records, either on an operator's order or
// because a node is under resource pressure. Nodes gossip their pressure, so all leaders decide
// alike. The cluster refuses `normal` topics on its own only if a `high` topic exists, so users who
// set no importance are not affected. duties/node-pressure.ts feeds this class.
import { type Degradation, type Importance, importances } from '@quorate/protocol'
import type { MetadataMachine } from '../../metadata/machine.ts'
import type { ResourcePressure } from '../../replication/leader-gossip.ts'

export class Degrading {
  /** Counts batches and transactions refused because of degradation or a full backlog. */
  refusals = 0
  readonly #metadata: () => MetadataMachine
  /**
   * The nodes that are under resource pressure, which may include this one. A node without an entry has
   * reported no pressure.
   */
  readonly #pressures = new Map<string, ResourcePressure>()
  #given: { readonly index: number; readonly all: ReadonlySet<Importance | undefined> } | undefined

  constructor(metadata: () => MetadataMachine) {
    this.#metadata = metadata
  }

  told(node: string, pressure: ResourcePressure | undefined): void {
    if (pressure === undefined) this.#pressures.delete(node)
    else this.#pressures.set(node, pressure)
  }

  /** Returns whether any topic has this importance. */
  isGiven(importance: Importance): boolean {
    const metadata = this.#metadata()
    const { index } = metadata.applied
    if (this.#given?.index !== index)
      this.#given = {
        index,
        all: new Set(metadata.topics().map(({ config }) => config.importance)),
      }
    return this.#given.all.has(importance)
  }

  now(): Degradation | undefined {
    const ordered = this.#metadata().state.degradedBelow
    if (ordered === undefined && this.#pressures.size === 0) return undefined
    const isSevere =
      [...this.#pressures.values()].some(({ severe }) => severe) && this.isGiven('high')
    const pressures = [...this.#pressures].map(([node, { cause }]) => `${node}: ${cause}`)
    const causes = [...(ordered ? ['quorate cluster degrade'] : []), ...pressures.sort()]
    return { below: isSevere ? 'high' : (ordered ?? 'normal'), causes }
  }
}

export function isBelow(importance: Importance, { below }: Degradation): boolean {
  return importances.indexOf(importance) < importances.indexOf(below)
}
