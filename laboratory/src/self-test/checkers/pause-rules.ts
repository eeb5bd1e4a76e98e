// Judges what pausing, resuming and firing have done to the schedules of one name. A tick that is off schedule, or that is
// written during a pause, needs a `fire` of its own. tick-rules.ts demands the regular ticks outside of pauses.
import { pausedDueMs } from '@quorate/protocol/private'
import {
  mayTakeEffect,
  type NameHistory,
  never,
  type OperatorCall,
  type Sighting,
} from '../../simulator/checkers/timer-history.ts'

/** The events between which something may have happened. */
export interface EventSpan {
  readonly fromAt: number
  readonly toAt: number
}

export function between<Span extends EventSpan>(
  spans: readonly Span[],
  fromAt: number,
  toAt: number,
): Span[] {
  return spans.filter((span) => span.fromAt < toAt && span.toAt > fromAt)
}

/** Returns the calls with this action that may have taken effect. */
export function callsOf({ operated }: NameHistory, action: OperatorCall['action']): OperatorCall[] {
  return operated.filter((call) => call.action === action && mayTakeEffect(call))
}

/** Returns the spans in which the schedule may have been paused. */
export function possiblePauses(history: NameHistory): EventSpan[] {
  const resumes = callsOf(history, 'schedule-resume')
  return callsOf(history, 'schedule-pause').map((pause) => {
    const later = resumes.filter(({ beganAt }) => beganAt > pause.endedAt)
    return { fromAt: pause.beganAt, toAt: Math.min(never, ...later.map(({ endedAt }) => endedAt)) }
  })
}

/** `removals` are the calls that may have removed the schedule, and so have ended its pause. */
export function* checkPauses(
  history: NameHistory,
  ticks: readonly Sighting[],
  isOnSchedule: (tick: Sighting) => boolean,
  removals: readonly EventSpan[],
): Generator<string> {
  const { name, settings, sightings } = history
  const [pauses, fires] = [callsOf(history, 'schedule-pause'), callsOf(history, 'fire')]
  const ends = callsOf(history, 'schedule-resume')
    .map(({ beganAt, endedAt }) => ({ fromAt: beganAt, toAt: endedAt }))
    .concat(removals)
  const isInPause = ({ seenAt }: Sighting): boolean =>
    pauses.some(
      ({ beganAt, endedAt }) => endedAt < seenAt && between(ends, beganAt, seenAt).length === 0,
    )
  const extra = ticks.filter((tick) => !isOnSchedule(tick) || isInPause(tick))
  for (const [position, tick] of extra.entries()) {
    if ((fires[position]?.beganAt ?? never) < tick.seenAt) continue
    const how = isOnSchedule(tick) ? 'while it is paused' : 'off schedule'
    yield `${tick.mark} of ${name} ticks ${how} at ${tick.timeMs}`
  }
  const shownAsPaused = [
    ...sightings.flatMap(({ timeMs, seenAt, knownAt }) =>
      timeMs === pausedDueMs ? [{ fromAt: seenAt, toAt: knownAt }] : [],
    ),
    ...settings.flatMap(({ receipt, call }) =>
      receipt?.dueMs === pausedDueMs ? [{ fromAt: call.beganAt, toAt: call.storedAt }] : [],
    ),
  ]
  const possible = possiblePauses(history)
  if (shownAsPaused.some(({ fromAt, toAt }) => between(possible, fromAt, toAt).length === 0))
    yield `${name} is paused, although it was resumed or never paused`
}
