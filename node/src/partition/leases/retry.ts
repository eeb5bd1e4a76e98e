// Pure functions that decide what follows a failed attempt under a group's retry policy: a backoff, delivery
// in isolation, or a dead letter.
import type { RetryPolicy } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { invariant } from '../../observe/invariants.ts'
import type { Failure } from '../cursors/failures.ts'
import { mix } from './preference.ts'

export function isLastAttempt({ attempts }: RetryPolicy, attempt: number): boolean {
  return attempts !== 'unlimited' && attempt >= attempts
}

/**
 * Returns the pause before the next attempt. If the member has requested a delay, that replaces the backoff, up
 * to `limits.backoffMsMax`.
 */
export function retryPauseMs(
  policy: RetryPolicy,
  attempt: number,
  salt: number,
  askedMs: number | undefined,
): number {
  if (askedMs === undefined) return backoffMs(policy, attempt, salt)
  return Math.min(askedMs, limits.backoffMsMax)
}

/** Returns the backoff plus up to 20% of jitter, so that records that failed together are not retried together. */
export function backoffMs(policy: RetryPolicy, attempt: number, salt: number): number {
  const pauseMs = policy.backoffMs[attempt - 1] ?? policy.backoffMs.at(-1)
  invariant(pauseMs !== undefined, 'a retry policy has at least one backoff')
  return Math.floor(pauseMs * (1 + mix(salt, attempt) / 2 ** 30 / 5))
}

/**
 * Returns whether the record must be delivered alone, because it may be what crashes consumers. Otherwise
 * each crash would also use up an attempt of the other records that the member is handling.
 */
export function needsIsolation(policy: RetryPolicy, { attempts, crashes }: Failure): boolean {
  return crashes > 1 || (crashes === 1 && isLastAttempt(policy, attempts + 1))
}
