// Checks the times at which a group's records were delivered against its rate limit. One limit
// covers all topics of a pattern, including retries and replays. combined-ending.ts calls these
// pure functions.

export interface LimitedPeriod {
  readonly fromMs: number
  readonly toMs: number
  /** The rate limit in deliveries per second. */
  readonly rate: number
}

/** The tolerance when deliveries are counted: 50 ms for a late timer, and 1 ms for clock granularity. */
const timerSlackMs = 51
/** The time that a group with a backlog may take to reach the fraction `reachedShare` of its rate limit. */
export const rampUpMs = 2_000
const reachedShare = 0.95

/**
 * Returns a violation for the first interval in the period that has more deliveries than the rate allows.
 * `timesMs` holds the delivery times in ascending order.
 */
export function exceededRate(
  timesMs: readonly number[],
  period: LimitedPeriod,
): string | undefined {
  const { fromMs, toMs, rate } = period
  const within = timesMs.filter((timeMs) => timeMs > fromMs && timeMs < toMs)
  for (const [first, firstMs] of within.entries()) {
    for (let last = first + 1; last < within.length; last += 1) {
      const lengthMs = within[last]! - firstMs
      const count = last - first + 1
      if (count > Math.floor((rate * (lengthMs + timerSlackMs)) / 1000) + 1)
        return `exceeds its rate of ${rate}/s: ${count} deliveries in ${lengthMs} ms from ${firstMs} ms`
    }
  }
  return undefined
}

/** Describes a period with a backlog in which too few records were delivered. */
export function missedRate(timesMs: readonly number[], period: LimitedPeriod): string | undefined {
  const { fromMs, toMs, rate } = period
  const { length } = timesMs.filter((timeMs) => timeMs >= fromMs && timeMs <= toMs)
  if (length >= Math.floor((reachedShare * rate * (toMs - fromMs)) / 1000)) return undefined
  return `stays below its rate of ${rate}/s: ${length} deliveries in ${toMs - fromMs} ms from ${fromMs} ms`
}
