// Judges the ticks of the schedules that one name has had. Each tick implies that the next one must follow, and the
// acknowledgement of a definition names its first tick. These expected ticks are called promised. A promised tick may
// be absent only if it may be skipped, or if the schedule may have ended or paused before it. timer-rules.ts checks that ticks
// are not early, and that they stop when their schedule ends.
import { pausedDueMs } from '@quorate/protocol/private'
import {
  mayTakeEffect,
  type NameHistory,
  type Setting,
  type Sighting,
  type TickTimes,
  type TimerTerms,
} from '../../simulator/checkers/timer-history.ts'
import { between, checkPauses, type EventSpan, possiblePauses } from './pause-rules.ts'

/** After an outage, only this many of a schedule's overdue ticks are written. */
const overdueTicksMax = 1_000

interface PromisedTick {
  readonly mark: string
  readonly timeMs: number
  /** The schedule was in effect at this event or after it. */
  readonly sinceAt: number
}

/** A call that may have ended a schedule at some moment between two events. */
interface Ending extends EventSpan {
  /** The setting that replaces the schedule. It is absent for a cancel or a pause. */
  readonly by?: Setting
}

export function* checkTicks(history: NameHistory, terms: TimerTerms): Generator<string> {
  const { name, settings, sightings } = history
  const timesOf = new Map(settings.flatMap(({ mark, ticks }) => (ticks ? [[mark, ticks]] : [])))
  const seen = sightings.filter(({ mark }) => timesOf.has(mark))
  const ticks = seen.filter(({ kind }) => kind === 'readable')
  const endings = endingsOf(history)
  const isOnSchedule = ({ mark, timeMs }: Sighting): boolean =>
    tickFrom(timeMs, timesOf.get(mark)!) === timeMs
  yield* checkPauses(
    history,
    ticks,
    isOnSchedule,
    endings.filter(({ by }) => !by?.ticks),
  )
  const promised: PromisedTick[] = []
  for (const [position, { mark, timeMs, seenAt }] of ticks.entries()) {
    const before = ticks[position - 1]
    promised.push({ mark, timeMs: tickFrom(timeMs + 1, timesOf.get(mark)!), sinceAt: seenAt })
    if (before === undefined || timeMs > before.timeMs) continue
    // A schedule that is removed and set again starts from the current time, which a wrong clock can set back.
    const mayHaveRestarted = between(endings, before.seenAt, seenAt).some(({ by }) => !by?.ticks)
    if (mayHaveRestarted && !terms.hasRightClocks) continue
    const how = timeMs === before.timeMs ? 'is doubled' : `comes after that of ${before.timeMs}`
    yield `the tick of ${name} at ${timeMs} ${how}`
  }
  for (const { mark, call, receipt, ticks: times } of settings) {
    if (times === undefined || receipt === undefined || receipt.dueMs === pausedDueMs) continue
    promised.push({ mark, timeMs: tickFrom(receipt.dueMs, times), sinceAt: call.beganAt })
    if (terms.hasRightClocks && receipt.dueMs > receipt.arrivedMs + times.periodMs)
      yield `the tick of ${name} at ${receipt.dueMs - times.periodMs} is missing`
  }
  for (const { kind, mark, timeMs, trueMs } of terms.hasRightClocks ? seen : []) {
    const latestMs = tickFrom(trueMs + 1, timesOf.get(mark)!)
    if (kind === 'pending' && timeMs > latestMs && timeMs !== pausedDueMs)
      yield `the tick of ${name} at ${latestMs} is missing`
  }
  const written = new Set(ticks.map(({ mark, timeMs }) => `${mark} ${timeMs}`))
  const breaks = [...endings, ...possiblePauses(history)]
  for (const promise of promised) {
    if (written.has(`${promise.mark} ${promise.timeMs}`)) continue
    const missingMs = missingTick(promise, timesOf.get(promise.mark)!, seen, breaks, terms)
    if (missingMs !== undefined) yield `the tick of ${name} at ${missingMs} is missing`
  }
}

/** Returns the time of a tick that must exist, given that the promised one was not written. */
function missingTick(
  { mark, timeMs, sinceAt }: PromisedTick,
  times: TickTimes,
  seen: readonly Sighting[],
  endings: readonly Ending[],
  { hasRightClocks, aheadMs }: TimerTerms,
): number | undefined {
  const next = seen.find((each) => each.knownAt > sinceAt && each.timeMs > timeMs)
  if (next === undefined) return undefined
  const possible = between(endings, sinceAt, next.knownAt).filter(({ by }) => by?.mark !== mark)
  if (possible.some(({ by }) => !by?.ticks)) return undefined
  if (possible.length > 0 && !hasRightClocks) return undefined
  // A changed definition applies only after the ticks that were due when the change was requested.
  const untilMs = Math.min(next.timeMs, ...possible.map(({ by }) => by!.call.beganMs))
  if (untilMs <= timeMs) return undefined
  // Older ticks are skipped first, so it is enough to judge the latest absent one.
  const { periodMs, ttlMs = Number.POSITIVE_INFINITY } = times
  const lastMs = timeMs + Math.floor((untilMs - 1 - timeMs) / periodMs) * periodMs
  const ageMs = next.trueMs + aheadMs - lastMs
  return ageMs >= Math.min(ttlMs, overdueTicksMax * periodMs) ? undefined : lastMs
}

function endingsOf({ settings, cancels }: NameHistory): Ending[] {
  return [
    ...cancels
      .filter(mayTakeEffect)
      .map(({ beganAt, endedAt }) => ({ fromAt: beganAt, toAt: endedAt })),
    ...settings
      .filter(({ call }) => !call.isRefused)
      .map((by) => ({ fromAt: by.call.beganAt, toAt: by.call.storedAt, by })),
  ]
}

/** Returns the first regular tick at or after this time. */
function tickFrom(timeMs: number, { periodMs, phaseMs }: TickTimes): number {
  return Math.ceil((timeMs - phaseMs) / periodMs) * periodMs + phaseMs
}
