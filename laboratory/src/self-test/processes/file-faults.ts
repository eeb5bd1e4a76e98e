// Kills one node at a time and damages one of its files before it restarts. A fault waits until all
// replicas are healthy and the previously damaged node has scrubbed all its files. Every record
// therefore keeps an intact copy on a majority, as ../../../../docs/guarantees.md requires.
import type { Random } from '@quorate/actors'
import type { Step } from '../../simulator/plan/plan.ts'
import { hasCheckedItself } from './cluster-checks.ts'
import { type DamagedRange, damageFile, fileKinds, filesOfKind } from './file-damage.ts'
import type { LocalNode } from './local-node.ts'
import type { NodeKeeper } from './node-keeper.ts'

export const fileFaultNames = ['flip', 'zero', 'truncate', 'delete'] as const
export type FileFault = (typeof fileFaultNames)[number]

/** The part of a cluster that `FileFaults` uses. */
export interface DamageableCluster {
  node(id: string): Pick<LocalNode, 'data' | 'ended' | 'metric'>
  /** Rejects if a node is down, or a replica is lagging or being moved. */
  mustBeWhole(): Promise<void>
  /** Returns how many damaged items the node has not yet repaired, or undefined if the node is not up. */
  damageCount(id: string): Promise<number | undefined>
}

export class FileFaults {
  readonly ranges: (DamagedRange & { readonly node: string })[] = []
  readonly #cluster: DamageableCluster
  readonly #keeper: Pick<NodeKeeper, 'end'>
  readonly #random: Random
  #damaged: { readonly node: string; readonly sinceMs: number } | undefined

  constructor(cluster: DamageableCluster, keeper: Pick<NodeKeeper, 'end'>, random: Random) {
    this.#cluster = cluster
    this.#keeper = keeper
    this.#random = random
  }

  /** Returns true if the previous damage is repaired and all replicas are healthy, so that more can be injected. */
  async mayStrike(): Promise<boolean> {
    try {
      if (!(await this.isRepaired())) return false
      await this.#cluster.mustBeWhole()
      return true
    } catch {
      return false
    }
  }

  /** Returns true if the most recent damage is known to be repaired. */
  async isRepaired(): Promise<boolean> {
    if (this.#damaged === undefined) return true
    const { node, sinceMs } = this.#damaged
    if (!(await hasCheckedItself(this.#cluster.node(node), sinceMs))) return false
    if ((await this.#cluster.damageCount(node)) !== 0) return false
    this.#damaged = undefined
    return true
  }

  /**
   * Kills the node and damages a file. Returns a function that lets the node restart, or undefined
   * if there was nothing to damage.
   */
  async strike(
    fault: FileFault,
    detail: Step['detail'],
    id: string,
  ): Promise<(() => void) | undefined> {
    const node = this.#cluster.node(id)
    const release = this.#keeper.end([id], 'SIGKILL')
    if (release === undefined) return undefined
    await node.ended()
    const file = this.#pick(node.data, detail)
    if (file === undefined) {
      release()
      return undefined
    }
    this.ranges.push({ node: id, ...damageFile(node.data, file, fault, this.#random) })
    this.#damaged = { node: id, sinceMs: Date.now() }
    return release
  }

  #pick(data: string, detail: Step['detail']): string | undefined {
    const wanted = fileKinds.filter((kind) => detail === 'any' || kind === detail)
    const found = wanted.map((kind) => filesOfKind(data, kind)).filter(({ length }) => length > 0)
    if (found.length === 0) return undefined
    const files = found[this.#random.integer('kind', found.length)]!
    return files[this.#random.integer('file', files.length)]
  }
}
