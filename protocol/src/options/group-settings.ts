// The defaults and syntax of group names and settings, on which the client and the node must agree.
// The types of the settings are in group-bodies.ts.
import type { RetryPolicy } from '../bodies/group-bodies.ts'
import { durationUnits } from './units.ts'

/** The default retry policy, which outlasts an outage of about half an hour. */
export const defaultRetry: RetryPolicy = {
  attempts: 8,
  backoffMs: [1000, 5000, 30_000, 120_000, 600_000],
}

/** Describes a valid group name, for error messages. */
export const groupNameRule: string = '1 to 64 characters from A-Z a-z 0-9 _ -'

export function validGroupName(name: string): boolean {
  return /^[A-Za-z0-9_-]{1,64}$/.test(name)
}

/** Returns the interval between messages at a rate such as `200/s`, or undefined if it is invalid. */
export function rateStepMs(rate: string): number | undefined {
  const found = /^(\d{1,9}(?:\.\d{1,6})?)\/([smh])$/.exec(rate)
  const count = Number(found?.[1])
  return count > 0 ? durationUnits.get(found![2]!)! / count : undefined
}
