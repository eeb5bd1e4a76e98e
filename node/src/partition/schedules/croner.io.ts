// Adapts croner, which finds the times that a cron expression matches. It is loaded on first use, so that nodes
// without cron schedules start without it. Its results depend only on the arguments and on Node's time zone data.
import { createRequire } from 'node:module'
import type * as Croner from 'croner'

/** The times that one expression matches in one zone. Both methods return undefined if there is no such time. */
export interface CronTimes {
  after(timeMs: number): number | undefined
  before(timeMs: number): number | undefined
}

/**
 * The methods behind croner's `nextRun` and `previousRuns`. The public ones call `new Date()` even when they are given
 * a time, which the simulator forbids. The version of croner is pinned, and tests compare both with the public ones.
 */
interface CronTargets {
  _nextTarget(after: Date, now: Date): Date | null
  _previousTarget(before: Date, now: Date): Date | null
}

let croner: typeof Croner | undefined

/** `cron` must be valid. The methods of the result throw if this version of Node.js does not know the zone. */
export function cronTimes(cron: string, timeZone: string): CronTimes {
  croner ??= createRequire(import.meta.url)('croner') as typeof Croner
  // croner caches a formatter for each spelling of a zone and never frees it, so always pass the name in lower case.
  const timezone = timeZone.toLowerCase()
  // A fixed offset needs no time zone data, and is much faster.
  const zone = timezone === 'utc' ? { utcOffset: 0 } : { timezone }
  const options = { ...zone, mode: '5-part', fixedTimeRule: 'no-wildcard' } as const
  const targets = new croner.Cron(cron, options) as unknown as CronTargets
  return {
    after: (timeMs) => targets._nextTarget(new Date(timeMs), new Date(timeMs))?.getTime(),
    before: (timeMs) => targets._previousTarget(new Date(timeMs), new Date(timeMs))?.getTime(),
  }
}
