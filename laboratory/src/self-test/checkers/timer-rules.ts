// Judges a history of timers (timer-history.ts), one name at a time. Calls that overlap may take effect in either order,
// and a call with an unknown outcome may take effect at any later time, or never. A rule therefore reports only what no
// such order explains. tick-rules.ts adds the rules for the ticks of schedules.

import {
  type Cancel,
  mayTakeEffect,
  type NameHistory,
  never,
  type Setting,
  type Sighting,
  type TimerCall,
  type TimerHistory,
  type TimerTerms,
} from '../../simulator/checkers/timer-history.ts'
import { callsOf } from './pause-rules.ts'
import { checkTicks } from './tick-rules.ts'

/** Returns the violations that no later event can undo. */
export function checkTimers({ names }: TimerHistory, terms: TimerTerms): string[] {
  const ofNames = [...names.values()].flatMap((history) => [
    ...checkSightings(history, terms),
    ...history.cancels.flatMap((cancel) => checkCancel(history, cancel, terms) ?? []),
    ...checkTicks(history, terms),
  ])
  return [...ofNames, ...checkInputs([...names.values()])]
}

/**
 * Reports each name whose last setting has neither fired, nor been cancelled, nor been listed as pending. In a healthy
 * cluster, the result must become empty.
 */
export function missingTimers({ names }: TimerHistory): string[] {
  return [...names.values()].flatMap((history) => {
    const committed = history.settings.findLast(({ call }) => call.committedAt < never)
    const isExplained = (setting: Setting): boolean =>
      setting.cancels ||
      history.sightings.some(
        ({ kind, mark }) => mark === setting.mark && (kind === 'pending' || !setting.ticks),
      ) ||
      history.cancels.some((each) => mayTakeEffect(each) && each.endedAt > setting.call.beganAt)
    if (committed === undefined || lastSettings(history, never, never).some(isExplained)) return []
    return [`${committed.mark} of ${history.name} is committed, but neither fires nor is pending`]
  })
}

/** Returns the event at which the setting first became readable as a one-time record. */
function firedAt({ sightings }: NameHistory, { mark, ticks }: Setting): number {
  if (ticks !== undefined) return never
  return sightings.find((each) => each.mark === mark && each.kind === 'readable')?.seenAt ?? never
}

/** Returns the event from which on the setting has certainly taken effect. */
function storedAt(history: NameHistory, setting: Setting): number {
  return Math.min(setting.call.storedAt, firedAt(history, setting))
}

/** Returns the settings that began after `setting` was committed, and that replace it if they commit. */
function successors({ settings }: NameHistory, setting: Setting): Setting[] {
  const { committedAt } = setting.call
  return settings.filter(({ call, mark }) => call.beganAt > committedAt && mark !== setting.mark)
}

/** Returns the settings that may be the name's latest one at some moment between two events. */
function lastSettings(history: NameHistory, fromAt: number, toAt: number): Setting[] {
  return history.settings.filter(
    (setting) =>
      !setting.call.isRefused &&
      setting.call.beganAt < toAt &&
      !successors(history, setting).some(({ call }) => call.committedAt < fromAt),
  )
}

/** Returns the event from which on the setting's record must not be seen, with the reason. */
function endOf(history: NameHistory, setting: Setting): { at: number; why: string } {
  const { isRefused, committedAt } = setting.call
  if (isRefused) return { at: 0, why: 'although its call was refused or aborted' }
  if (setting.cancels) return { at: 0, why: 'although it is a cancellation' }
  const ends = [
    ...successors(history, setting).map((next) => ({
      at: storedAt(history, next),
      why: `after ${next.mark} has ${next.cancels ? 'cancelled' : 'replaced'} it`,
    })),
    ...history.cancels
      .filter(({ beganAt, result }) => beganAt > committedAt && typeof result === 'boolean')
      .map(({ endedAt, result }) => ({
        at: endedAt,
        why: result ? 'after it was cancelled' : 'after a cancel has missed it',
      })),
  ]
  return ends.reduce((first, end) => (end.at < first.at ? end : first), { at: never, why: '' })
}

function* checkSightings(history: NameHistory, terms: TimerTerms): Generator<string> {
  const ends = history.settings.map((setting) => ({ setting, ...endOf(history, setting) }))
  for (const sighting of history.sightings) {
    const { kind, mark, seenAt, knownAt } = sighting
    const own = ends.filter(
      ({ setting }) => setting.mark === mark && setting.call.beganAt < knownAt,
    )
    const last = own.reduce((one, other) => (other.at >= one.at ? other : one))
    const wrong = last.at < seenAt ? last.why : judgeTime(history, last.setting, sighting, terms)
    if (wrong === undefined) continue
    yield `${mark} of ${history.name} ${kind === 'pending' ? 'is pending' : 'fires'} ${wrong}`
  }
}

function judgeTime(
  history: NameHistory,
  setting: Setting,
  { kind, seenAt, timeMs, trueMs }: Sighting,
  { hasRightClocks, aheadMs }: TimerTerms,
): string | undefined {
  const { call, delayMs = 0, receipt, ticks } = setting
  if (kind === 'pending') return undefined
  if (firedAt(history, setting) < seenAt) return 'twice'
  const wasFired = callsOf(history, 'fire').some(
    ({ beganAt, endedAt }) => beganAt < seenAt && endedAt > call.beganAt,
  )
  if (wasFired && ticks === undefined) return undefined
  const dueMs = ticks === undefined ? (receipt?.dueMs ?? 0) : timeMs
  const askedMs = hasRightClocks && ticks === undefined ? call.beganMs + delayMs : 0
  const earlyMs = Math.max(dueMs, askedMs) - (trueMs + aheadMs)
  return earlyMs > 0 ? `${earlyMs} ms early` : undefined
}

function checkCancel(history: NameHistory, cancel: Cancel, terms: TimerTerms): string | undefined {
  const { name, beganAt, endedAt, result } = cancel
  if (typeof result !== 'boolean') return undefined
  const possible = lastSettings(history, beganAt, endedAt)
  if (result) {
    if (possible.some((setting) => firedAt(history, setting) === never)) return undefined
    return `cancel of ${name} returns true, although there was no timer that it could stop`
  }
  const known = history.settings.findLast(({ call }) => call.committedAt < beganAt)
  if (known === undefined) return undefined
  if (possible.some((setting) => setting.cancels || firedAt(history, setting) < endedAt))
    return undefined
  // A cancel also returns false if the timer that it has found is replaced before it can remove it.
  const mayReplace = ({ call, mark }: Setting): boolean =>
    call.committedAt > beganAt && possible.some((other) => other.mark !== mark)
  if (possible.some(mayReplace)) return undefined
  const mayBeForgotten = history.cancels.some(
    (other) =>
      mayTakeEffect(other) &&
      other.beganAt < endedAt &&
      possible.some(({ call }) => call.beganAt < other.endedAt),
  )
  if (mayBeForgotten && !terms.remembersCancels) return undefined
  return `cancel of ${name} returns false, although ${known.mark} was committed and had not fired`
}

/** Checks that only one of the transactions that acknowledge the same message has committed. */
function* checkInputs(histories: readonly NameHistory[]): Generator<string> {
  const committed = new Map<string, TimerCall>()
  for (const { call, mark } of histories.flatMap(({ settings }) => settings)) {
    if (call.input === undefined || call.committedAt === never) continue
    if ((committed.get(call.input) ?? call) !== call)
      yield `${mark} is committed, although another attempt has acknowledged ${call.input}`
    committed.set(call.input, call)
  }
}
