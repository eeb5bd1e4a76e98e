// Measures what the steps of one workload cost the nodes, and divides each cost by the amount of work.
import { readFileSync, rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { type LocalNode, PlannedCluster } from '@quorate/cluster-tests'
import { cpuSeconds, pidsOf } from '../process-usage.ts'

const memoryFileOf = (data: string): string => `${data}.memory`

/** Starts three nodes whose live memory a `Meter` can read. */
export function startMeteredCluster(): Promise<PlannedCluster> {
  return PlannedCluster.start({
    runtimeArguments: [
      '--expose-gc',
      '--import',
      new URL('./memory-preload.ts', import.meta.url).href,
    ],
    environment: (data) => ({ LIVE_MEMORY_FILE: memoryFileOf(data) }),
  })
}

export class Meter {
  /** The costs by their titles, each of which names its unit. */
  costs: Record<string, number> = {}
  readonly #cluster: PlannedCluster
  readonly #idleMs: number
  #startBytes = 0

  private constructor(cluster: PlannedCluster, idleMs: number) {
    this.#cluster = cluster
    this.#idleMs = idleMs
  }

  static async start(cluster: PlannedCluster, idleMs: number): Promise<Meter> {
    const meter = new Meter(cluster, idleMs)
    // The nodes may still be deleting the topics of the previous workload.
    await sleep(idleMs / 2)
    meter.#startBytes = await meter.#liveBytes()
    return meter
  }

  /** Runs `work`, and records the CPU time of all nodes for each of its `count` units. */
  async cpu<Result>(unit: string, count: number, work: () => Promise<Result>): Promise<Result> {
    const used = cpuSeconds(pidsOf(this.#cluster.nodes))
    const result = await work()
    this.costs[`CPU per ${unit}, in µs`] = (1e6 * used()) / count
    return result
  }

  /** Runs `work`, and records the elapsed time for each of its `count` units. */
  async time(unit: string, count: number, work: () => Promise<unknown>): Promise<void> {
    const startMs = performance.now()
    await work()
    this.costs[`Time per ${unit}, in µs`] = (1000 * (performance.now() - startMs)) / count
  }

  /** Records the CPU time of the idle nodes. */
  async idle(unit: string, count: number): Promise<void> {
    await sleep(this.#idleMs / 2)
    const unitSeconds = (count * this.#idleMs) / 1000
    await this.cpu(`${unit} and idle second`, unitSeconds, () => sleep(this.#idleMs))
  }

  /**
   * Records how much the live memory has grown since `start`. With many partitions, call it last, because the
   * garbage collection may pause a node for long enough to cause elections.
   */
  async memory(unit: string, count: number): Promise<void> {
    const addedBytes = (await this.#liveBytes()) - this.#startBytes
    this.costs[`Memory per ${unit}, in bytes`] = addedBytes / count
  }

  /** Returns the live memory of all nodes together. */
  async #liveBytes(): Promise<number> {
    const bytesOf = (node: LocalNode): Promise<number> => {
      const file = memoryFileOf(node.data)
      rmSync(file, { force: true })
      node.signal('SIGWINCH')
      const read = (): number | undefined => Number(readFileSync(file, 'utf8')) || undefined
      return this.#cluster.waitUntil(`${node.id} reports its memory`, read)
    }
    const bytes = await Promise.all(this.#cluster.nodes.map(bytesOf))
    return bytes.reduce((sum, each) => sum + each)
  }
}
