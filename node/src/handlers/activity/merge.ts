// Combines the histories of several nodes. The nodes of a section (partition/activity/section.ts) count the same
// entries, and one that was down or behind has counted fewer. So the highest count of each section is the right one,
// and the sections are summed.

import { type JsonSchema, type Schema, s } from '@quorate/protocol/private'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { latencyBoundsSeconds } from '../../observe/histogram.ts'
import type { ValuesByNodes } from '../../partition/activity/node-history.ts'
import { nodesKey } from '../../partition/activity/section.ts'
import {
  commitNames,
  type SeriesName,
  type SeriesValues,
} from '../../partition/activity/series-set.ts'

/** What one node has measured in a list of intervals. */
export interface NodeValues {
  /** False for the intervals in which the node did not run or was cut off. */
  readonly measured: readonly boolean[]
  readonly sections: ValuesByNodes
}

export const seriesSchema: Schema<SeriesValues> = s.dictionary(
  s.list(s.orNull(s.number)),
) as JsonSchema
export const sectionsSchema = s.dictionary(seriesSchema)

/** Returns the keys of the sections that these topics have now. */
export function sectionKeys(topics: readonly TopicMetadata[]): string[] {
  const keys = topics.flatMap(({ partitions }) => partitions.map((at) => nodesKey(at.replicas)))
  return [...new Set(keys)]
}

export class MergedHistory {
  readonly #nodes: readonly NodeValues[]
  readonly #required: readonly string[]
  /** The keys of all sections, including those that partitions have moved away from. */
  readonly #keys: readonly string[]

  /** A sum is unknown unless each of the `required` sections is known. */
  constructor(nodes: readonly NodeValues[], required: readonly string[]) {
    this.#nodes = nodes
    this.#required = required
    this.#keys = [...new Set([...required, ...nodes.flatMap((node) => Object.keys(node.sections))])]
  }

  /** Returns a count in the interval with the index `at`, or null if it is unknown. */
  count(name: SeriesName, at: number): number | null {
    if (!this.#nodes.some(({ measured }) => measured[at])) return null
    let sum = 0
    for (const key of this.#keys) {
      const reports = this.#reports(key, name, at)
      if (reports.length === 0 && this.#required.includes(key)) return null
      sum += Math.max(0, ...reports.map((report) => valueAt(report, name, at)))
    }
    return sum
  }

  /** Returns a group's lag and its age. They are null unless each of the `partitions` was measured exactly once. */
  lag(partitions: number, at: number): { lag: number | null; ageMs: number | null } {
    const sum = { partitions: 0, lag: 0, ageMs: 0, isAgeKnown: true }
    for (const key of this.#keys) {
      const reports = this.#reports(key, 'lag', at)
      const of = (report: SeriesValues, name: SeriesName): number => valueAt(report, name, at)
      const [best] = reports.toSorted(
        (one, other) =>
          of(other, 'partitions') - of(one, 'partitions') || of(other, 'lag') - of(one, 'lag'),
      )
      if (best === undefined) continue
      sum.partitions += of(best, 'partitions')
      sum.lag += of(best, 'lag')
      sum.ageMs = Math.max(sum.ageMs, ...reports.map((report) => of(report, 'ageMs')))
      const oldKnown = reports.reduce((count, report) => count + of(report, 'oldKnown'), 0)
      if (oldKnown < of(best, 'old')) sum.isAgeKnown = false
    }
    if (partitions === 0 || sum.partitions !== partitions) return { lag: null, ageMs: null }
    return { lag: sum.lag, ageMs: sum.isAgeKnown ? Math.round(sum.ageMs) : null }
  }

  /** Returns the values of a section from the nodes that know the series `name` in one interval. */
  #reports(key: string, name: SeriesName, at: number): SeriesValues[] {
    return this.#nodes.flatMap(({ measured, sections }) => {
      const report = sections[key]
      return report !== undefined && measured[at] && report[name]?.[at] !== null ? [report] : []
    })
  }
}

function valueAt(values: SeriesValues, name: SeriesName, at: number): number {
  return values[name]?.[at] ?? 0
}

/**
 * Returns a quantile of the commit latency of all nodes in one interval, or null if nothing was committed. Like
 * Prometheus, it assumes that the values in a bucket are spread evenly.
 */
export function commitQuantileMs(
  nodes: readonly SeriesValues[],
  quantile: number,
  at: number,
): number | null {
  const bounds = latencyBoundsSeconds
  const counts = commitNames.map((name) =>
    nodes.reduce((sum, values) => sum + valueAt(values, name, at), 0),
  )
  if (counts.every((count) => count === 0)) return null
  let rank = quantile * counts.reduce((sum, count) => sum + count, 0)
  for (const [bucket, count] of counts.entries()) {
    if (count > 0 && rank <= count) {
      const low = bounds[bucket - 1] ?? 0
      return rounded(1000 * (low + (((bounds[bucket] ?? low) - low) * rank) / count))
    }
    rank -= count
  }
  return null
}

/** Rounds to two decimal places, which keeps replies short. */
export function rounded(value: number): number {
  return Math.round(100 * value) / 100
}
