// The time series of one topic or group, by name. A series is allocated when it first gets a value other than 0, so
// idle topics cost no memory. All sets of a node share one limit on the number of series.

import { latencyBoundsSeconds } from '../../observe/histogram.ts'
import { type SampleInterval, TimeSeries } from '../../observe/time-series.ts'

export type SeriesName =
  /** Counts of a topic. */
  | 'records'
  | 'bytes'
  /** Counts of a group. */
  | 'acknowledged'
  | 'failed'
  /** Gauges of a group. `Lag` in replica-meter.ts describes them. */
  | 'lag'
  | 'partitions'
  | 'ageMs'
  | 'old'
  | 'oldKnown'
  /** The count of one bucket of the commit latency. */
  | `commit${number}`

/** The series names of the commit latency histogram, one for each bucket. The last bucket has no upper bound. */
export const commitNames: readonly SeriesName[] = Array.from(
  { length: latencyBoundsSeconds.length + 1 },
  (_, bucket) => `commit${bucket}` as const,
)

/** The values of some series in a list of intervals. A series that is absent has only zeros, and null is unknown. */
export type SeriesValues = Partial<Record<SeriesName, (number | null)[]>>

export interface SeriesBudget {
  /** The number of series that may still be allocated. */
  left: number
}

export class SeriesSet {
  readonly #budget: SeriesBudget
  readonly #series = new Map<SeriesName, TimeSeries>()
  /** The last step in which a value was dropped because the budget was used up. The set is unknown up to this step. */
  #droppedStep = Number.NEGATIVE_INFINITY

  constructor(budget: SeriesBudget) {
    this.#budget = budget
  }

  add(name: SeriesName, step: number, amount: number): void {
    if (amount !== 0) this.#open(name, step)?.add(step, amount)
  }

  set(name: SeriesName, step: number, value: number): void {
    if (value !== 0) this.#open(name, step)?.set(step, value)
  }

  /** Adds this set's values to `sums`. The age of a lag is not summed: the highest one is kept. */
  readInto(
    sums: SeriesValues,
    names: readonly SeriesName[],
    intervals: readonly SampleInterval[],
  ): void {
    for (const name of names) {
      const series = this.#series.get(name)
      if (series === undefined && this.#droppedStep === Number.NEGATIVE_INFINITY) continue
      sums[name] = intervals.map((interval, at) => {
        const sum = sums[name]?.[at]
        if (sum === null || interval.lastStep - interval.steps < this.#droppedStep) return null
        const value = series?.in(interval) ?? 0
        return name === 'ageMs' ? Math.max(sum ?? 0, value) : (sum ?? 0) + value
      })
    }
  }

  /** Frees the series that have had no value for an hour before `step`. */
  sweep(step: number): void {
    for (const [name, series] of this.#series) {
      if (!series.isEmptyAt(step)) continue
      this.#series.delete(name)
      this.#budget.left += 1
    }
  }

  clear(): void {
    this.sweep(Number.POSITIVE_INFINITY)
    this.#droppedStep = Number.NEGATIVE_INFINITY
  }

  #open(name: SeriesName, step: number): TimeSeries | undefined {
    const known = this.#series.get(name)
    if (known !== undefined) return known
    if (this.#budget.left === 0) {
      this.#droppedStep = Math.max(this.#droppedStep, step)
      return undefined
    }
    this.#budget.left -= 1
    const series = new TimeSeries(step)
    this.#series.set(name, series)
    return series
  }
}
