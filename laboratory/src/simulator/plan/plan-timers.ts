// The named timers, schedules and delayed transactional sends of a fault plan, as plain data. Their records go to a
// topic of their own. plan.ts validates this data, timer-plans.ts adds it to random plans, and timer-traffic.ts sends
// the records.

export interface PlanTimers {
  /**
   * The interval at which each of two clients sets or cancels a timer, or 0 for never. With more or fewer clients, the
   * interval is scaled so that the total load stays the same. The next three fields are the intervals for setting or
   * cancelling a schedule, for transactions with timers, and for half messages with timers.
   */
  readonly timerEveryMs: number
  readonly scheduleEveryMs: number
  readonly transactionEveryMs: number
  readonly halfEveryMs: number
  /** With 1, a group consumes the events of transactions, and its handler sets a timer together with each ack. */
  readonly relay: number
  /** The maximum delay of a timer. Like the periods of schedules, it is multiplied by the plan's `calendarSpeed`. */
  readonly delayMs: number
  /** The timeout for a transaction, for storing a half message, and for cancelling a timer. */
  readonly timeoutMs: number
  readonly valueBytes: number
}

export const timerRanges: { readonly [Name in keyof PlanTimers]: readonly [number, number] } = {
  timerEveryMs: [0, 60_000],
  scheduleEveryMs: [0, 60_000],
  transactionEveryMs: [0, 60_000],
  halfEveryMs: [0, 60_000],
  relay: [0, 1],
  delayMs: [0, 30_000],
  timeoutMs: [10, 30_000],
  valueBytes: [1, 10_000],
}

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameTimers: PlanTimers = {
  timerEveryMs: 0,
  scheduleEveryMs: 0,
  transactionEveryMs: 0,
  halfEveryMs: 0,
  relay: 0,
  delayMs: 500,
  timeoutMs: 1_500,
  valueBytes: 32,
}
