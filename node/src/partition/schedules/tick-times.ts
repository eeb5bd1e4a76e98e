// Computes the times at which a schedule ticks, and which overdue ticks are written or skipped. Only leaders call it, and
// the log stores the results, so replicas with different time zone data cannot diverge.
import { lastTimeMs, type Recurrence, recurrenceOf } from '@quorate/protocol/private'
import { oldestKey } from '../../observe/invariants.ts'
import { type CronTimes, cronTimes } from './croner.io.ts'

/** The maximum number of overdue ticks that a schedule writes. Older ones are skipped. */
const overdueTicksMax = 1000
/** The skipped ticks of a cron schedule must be counted one by one, so the count stops here. */
const countedTicksMax = 2000
/**
 * The number of expressions that are kept parsed. Each takes about 100 KB, plus up to 300 KB for its cached results.
 */
const cachedExpressionsMax = 32
const cachedResultsMax = 4096

/** What a schedule must do to catch up with the present. */
export interface DueTicks {
  /** The number of skipped ticks, all of which precede `ticks`. For `cron`, it is at most `countedTicksMax`. */
  readonly skipped: number
  /** The times of the ticks to write, oldest first. */
  readonly ticks: number[]
  /** The time of the first tick that is not due yet. */
  readonly nextMs: number
}

/** The first tick after `afterMs` of each valid cron recurrence that `prepareRecurrence` has been given. */
const prepared = new WeakMap<Recurrence, { readonly afterMs: number; readonly tickMs: number }>()

/**
 * Validates a recurrence and finds its first tick ahead of time. That takes up to a millisecond, and a leader must admit
 * a whole bundle of schedules without a pause. The functions below give the same results with or without this call.
 */
export function prepareRecurrence(recurrence: Recurrence, nowMs: number): void {
  if ('cron' in recurrence && isValidRecurrence(recurrence, nowMs))
    prepared.set(recurrence, { afterMs: nowMs, tickMs: nextTickMs(recurrence, nowMs) })
}

function preparedTickMs(recurrence: Recurrence, afterMs: number): number | undefined {
  const known = prepared.get(recurrence)
  return known !== undefined && known.afterMs <= afterMs && afterMs < known.tickMs
    ? known.tickMs
    : undefined
}

/** Returns whether the recurrence is valid and in normalised form, and this node knows its time zone. */
export function isValidRecurrence(recurrence: Recurrence, nowMs: number): boolean {
  if (preparedTickMs(recurrence, nowMs) !== undefined) return true
  const options = 'everyMs' in recurrence ? { every: recurrence.everyMs } : recurrence
  try {
    const valid = recurrenceOf<number>(options, (_name, ms) => ms)
    const isNormalised = !('cron' in valid) || ('cron' in options && options.cron === valid.cron)
    return isNormalised && nextTickMs(recurrence, nowMs) < lastTimeMs
  } catch {
    return false
  }
}

/**
 * Returns the time of the first tick after `afterMs`, or `lastTimeMs` if there is none. Throws if this node does not
 * know the time zone.
 */
export function nextTickMs(recurrence: Recurrence, afterMs: number): number {
  if ('everyMs' in recurrence)
    return (Math.floor(afterMs / recurrence.everyMs) + 1) * recurrence.everyMs
  const knownMs = preparedTickMs(recurrence, afterMs)
  if (knownMs !== undefined) return knownMs
  // Ticks fall on whole seconds. Rounding lets schedules that are set together share a cached result.
  return cached(recurrence).after(Math.floor(afterMs / 1000) * 1000) ?? lastTimeMs
}

/**
 * A computation that yields after each search for a time that a cron expression matches. Thousands of searches in a
 * time zone would block the event loop for long enough to cause an election, so the caller spreads them out.
 */
export type Searches<Result> = Generator<void, Result, void>

/**
 * Computes the ticks from `dueMs`, the schedule's next tick, up to `nowMs`. The number of searches is bounded however
 * long ago `dueMs` is. Throws if this node does not know the time zone.
 */
export function* dueTicks(
  recurrence: Recurrence,
  dueMs: number,
  nowMs: number,
): Searches<DueTicks> {
  const expiredThroughMs = nowMs - (recurrence.ttlMs ?? Number.POSITIVE_INFINITY)
  const liveMs = dueMs > expiredThroughMs ? dueMs : nextTickMs(recurrence, expiredThroughMs)
  const firstMs = yield* oldestKeptMs(recurrence, liveMs, nowMs)
  const ticks: number[] = []
  let nextMs = firstMs
  while (nextMs <= nowMs) {
    ticks.push(nextMs)
    nextMs = nextTickMs(recurrence, nextMs)
    if ('cron' in recurrence) yield
  }
  return { skipped: yield* countTicks(recurrence, dueMs, firstMs), ticks, nextMs }
}

/** Finds the oldest of the latest `overdueTicksMax` ticks up to `nowMs`, or `fromMs` if that is later. */
function* oldestKeptMs(recurrence: Recurrence, fromMs: number, nowMs: number): Searches<number> {
  if ('everyMs' in recurrence)
    return Math.max(fromMs, nextTickMs(recurrence, nowMs) - overdueTicksMax * recurrence.everyMs)
  // A cron expression matches at most once a minute.
  if (nowMs - fromMs < overdueTicksMax * 60_000) return fromMs
  const times = cached(recurrence)
  let tickMs = nextTickMs(recurrence, nowMs)
  for (let left = overdueTicksMax; left > 0 && tickMs > fromMs; left -= 1) {
    tickMs = times.before(tickMs) ?? fromMs
    yield
  }
  return Math.max(tickMs, fromMs)
}

/** Counts the tick at `fromMs` and those after it that precede `untilMs`. */
function* countTicks(recurrence: Recurrence, fromMs: number, untilMs: number): Searches<number> {
  if ('everyMs' in recurrence) return Math.ceil((untilMs - fromMs) / recurrence.everyMs)
  let count = 0
  for (let tickMs = fromMs; tickMs < untilMs && count < countedTicksMax; count += 1) {
    tickMs = nextTickMs(recurrence, tickMs)
    yield
  }
  return count
}

/** The most recently used expressions, oldest first. Many schedules usually share an expression and tick together. */
const expressions = new Map<string, CronTimes>()

function cached({ cron, timeZone }: Extract<Recurrence, { cron: string }>): CronTimes {
  const key = `${timeZone} ${cron}`
  let times = expressions.get(key)
  if (times === undefined) {
    const { after, before } = cronTimes(cron, timeZone)
    times = { after: remembering(after), before: remembering(before) }
  }
  expressions.delete(key)
  expressions.set(key, times)
  if (expressions.size > cachedExpressionsMax) expressions.delete(oldestKey(expressions))
  return times
}

function remembering(find: CronTimes['after']): CronTimes['after'] {
  const results = new Map<number, number | undefined>()
  return (timeMs) => {
    if (results.size >= cachedResultsMax) results.clear()
    if (!results.has(timeMs)) results.set(timeMs, find(timeMs))
    return results.get(timeMs)
  }
}
