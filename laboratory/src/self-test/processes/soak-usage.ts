// Samples each node's memory, open files, disk usage and latency during a soak test, and decides whether they grow.
import type { UsagePlot } from '../../simulator/report/model.ts'
import type { LocalNode } from './local-node.ts'
import { bytesBelow, scrape } from './node-metrics.ts'
import { type Level, levelsOf, risen, type UsageSample } from './usage-levels.ts'

const mebibyte = 1024 * 1024

/** What is measured. A level may rise by `share` of its earlier value plus `step`, which allows for noise. */
const measures = {
  memoryMiB: { title: 'Resident memory', unit: 'MiB', share: 0.1, step: 0 },
  openFiles: { title: 'Open files and sockets', unit: '', share: 0, step: 20 },
  // The step is the size of one WAL file.
  diskMiB: { title: 'Disk usage', unit: 'MiB', share: 0.1, step: 64 },
  latencyMs: { title: 'Mean commit latency', unit: 'ms', share: 1, step: 5 },
} as const

/** The shortest run whose growth is judged. Caches and WAL files need up to a quarter of it to fill. */
export const judgedMinutesMin = 60
const samplesMax = 720
const sampleEveryMsMin = 2_000

export interface SoakUsage {
  /** False if the run was too short to tell growth from warming up. */
  readonly isGrowthChecked: boolean
  readonly levels: readonly Level[]
  readonly samples: readonly UsageSample[]
}

export class UsageSampler {
  readonly #samples: UsageSample[] = []
  /** The totals of each process's commit histogram at its previous sample, by process id. */
  readonly #commits = new Map<number | undefined, { seconds: number; count: number }>()
  readonly #startedMs = performance.now()
  readonly #timer: NodeJS.Timeout

  /** Starts sampling. A node that is down or paused gets no sample. */
  constructor(nodes: readonly LocalNode[], credentials: string, plannedMs: number) {
    const sampleAll = (): void => {
      for (const node of nodes) this.#sample(node, credentials).catch(() => {})
    }
    this.#timer = setInterval(sampleAll, Math.max(sampleEveryMsMin, plannedMs / samplesMax)).unref()
  }

  stop(): SoakUsage {
    clearInterval(this.#timer)
    return soakUsageOf([...this.#samples], performance.now() - this.#startedMs)
  }

  async #sample({ id, http, data, pid }: LocalNode, credentials: string): Promise<void> {
    const metric = await scrape(http, credentials)
    const seconds = metric('quorate_commit_duration_seconds_sum') ?? 0
    const count = metric('quorate_commit_duration_seconds_count') ?? 0
    const before = this.#commits.get(pid) ?? { seconds: 0, count: 0 }
    this.#commits.set(pid, { seconds, count })
    // A value is not a number if the system does not report it, or if the node has led no partition.
    const measured: Record<keyof typeof measures, number> = {
      memoryMiB: Number(metric('process_resident_memory_bytes')) / mebibyte,
      openFiles: Number(metric('process_open_fds')),
      diskMiB: bytesBelow(data) / mebibyte,
      latencyMs: (1000 * (seconds - before.seconds)) / (count - before.count),
    }
    const values = Object.entries(measured)
      .filter(([, value]) => Number.isFinite(value))
      .map(([name, value]) => [name, Number(value.toFixed(1))])
    const atMs = Math.round(performance.now() - this.#startedMs)
    this.#samples.push({ node: id, atMs, values: Object.fromEntries(values) })
  }
}

export function soakUsageOf(samples: readonly UsageSample[], durationMs: number): SoakUsage {
  const isGrowthChecked = Math.round(durationMs / 60_000) >= judgedMinutesMin
  return { isGrowthChecked, levels: levelsOf(samples, durationMs), samples }
}

/**
 * Describes each level that has grown or that lacks samples. The memory of a restarted node is not judged,
 * because it depends on the time since the last restart.
 */
export function growthOf(
  { isGrowthChecked, levels }: SoakUsage,
  nodes: readonly string[],
  restarted: readonly string[],
): string[] {
  if (!isGrowthChecked) return []
  const required = Object.keys(measures).filter(
    (name) => name !== 'openFiles' || process.platform === 'linux',
  )
  const measured = levels.filter(({ before, after }) => !Number.isNaN(before + after))
  const unmeasured = nodes.flatMap((node) =>
    required
      .filter((name) => !measured.some((level) => level.node === node && level.name === name))
      .map((name) => `${node}: ${name} could not be measured for a quarter of the run`),
  )
  const judged = measured.filter(
    ({ node, name }) => name !== 'memoryMiB' || !restarted.includes(node),
  )
  return [...unmeasured, ...risen(judged, measures)]
}

export function usagePlots({ levels, samples }: SoakUsage): UsagePlot[] {
  return Object.entries(measures).flatMap(([name, { title, unit }]) => {
    const series = levels
      .filter((level) => level.name === name)
      .map(({ node, before, after }) => {
        const points = samples.flatMap(({ node: id, atMs, values: { [name]: value } }) =>
          id === node && value !== undefined ? [{ atMs, value }] : [],
        )
        return { node, before, after, points }
      })
    return series.length === 0 ? [] : [{ title, unit, series }]
  })
}
