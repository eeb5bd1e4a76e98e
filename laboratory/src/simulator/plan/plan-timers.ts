// The named timers, schedules and delayed transactional sends of a fault plan, as plain data. Their records go to a
// topic of their own. plan.ts validates this data, timer-plans.ts adds it to random plans, and timer-traffic.ts sends
// the records.
import { type Shape, s } from '@quorate/protocol/private'

export const timerFields = {
  /**
   * The interval at which each of two clients sets or cancels a timer, or 0 for never. With more or fewer clients, the
   * interval is scaled so that the total load stays the same. The next three fields are the intervals for setting or
   * cancelling a schedule, for transactions with timers, and for half messages with timers.
   */
  timerEveryMs: s.between(0, 60_000),
  scheduleEveryMs: s.between(0, 60_000),
  transactionEveryMs: s.between(0, 60_000),
  halfEveryMs: s.between(0, 60_000),
  /**
   * The interval for pausing, resuming or firing. If it is given and not 0, some timers are also set years ahead, and
   * some transactions cancel a timer.
   */
  operateEveryMs: s.optional(s.between(0, 60_000)),
  /** With 1, a group consumes the events of transactions, and its handler sets a timer together with each ack. */
  relay: s.between(0, 1),
  /** The maximum delay of a timer. Like the periods of schedules, it is multiplied by the plan's `calendarSpeed`. */
  delayMs: s.between(0, 30_000),
  /** The timeout for a transaction, for storing a half message, and for cancelling a timer. */
  timeoutMs: s.between(10, 30_000),
  valueBytes: s.between(1, 10_000),
}

export interface PlanTimers extends Shape<typeof timerFields> {}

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

/**
 * The size of a WAL file in fault plans in which a schedule can have many overdue ticks. The log entries of those ticks
 * would not fit into the small WAL files that most fault plans use.
 */
export const tickWalFileBytes: number = 2 * 1024 * 1024
