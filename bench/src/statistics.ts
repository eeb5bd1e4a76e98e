// Computes medians and formats figures for reports.
import type { Histogram } from 'hdr-histogram-js'
import { build } from 'hdr-histogram-js'

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((left, right) => left - right)
  const middle = sorted.length >> 1
  if (sorted.length === 0) return Number.NaN
  if (sorted.length % 2 === 1) return sorted[middle]!
  return (sorted[middle - 1]! + sorted[middle]!) / 2
}

/**
 * Returns a 95% confidence interval for the median, or undefined for fewer than six values. The bounds are two of
 * the values, chosen as in the sign test, so the values need not follow any particular distribution.
 */
export function medianInterval(values: readonly number[]): [low: number, high: number] | undefined {
  const sorted = values.toSorted((left, right) => left - right)
  const count = sorted.length
  // `tail` is the probability that at most `rank` values lie below the true median. Its terms are kept as
  // logarithms, because the first ones are too small for a number.
  let rank = 0
  let logTerm = -count * Math.LN2
  let tail = Math.exp(logTerm)
  while (tail <= 0.025) {
    rank += 1
    logTerm += Math.log((count - rank + 1) / rank)
    tail += Math.exp(logTerm)
  }
  return rank === 0 ? undefined : [sorted[rank - 1]!, sorted[count - rank]!]
}

/** Creates a histogram for durations in microseconds, up to one minute. */
export function newHistogram(): Histogram {
  return build({
    lowestDiscernibleValue: 1,
    highestTrackableValue: 60_000_000,
    numberOfSignificantValueDigits: 3,
  })
}

export interface Percentiles {
  readonly p50Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  readonly maxMs: number
  readonly count: number
}

export function percentiles(histogram: Histogram): Percentiles {
  return {
    p50Ms: milliseconds(histogram.getValueAtPercentile(50)),
    p99Ms: milliseconds(histogram.getValueAtPercentile(99)),
    p999Ms: milliseconds(histogram.getValueAtPercentile(99.9)),
    maxMs: milliseconds(histogram.maxValue),
    count: histogram.totalCount,
  }
}

export function rounded(value: number, digits = 2): string {
  return Number.isFinite(value) ? value.toFixed(digits) : '–'
}

export function thousands(value: number): string {
  return Math.round(value).toLocaleString('en-US')
}

function milliseconds(microseconds: number): number {
  return Math.round(microseconds / 10) / 100
}
