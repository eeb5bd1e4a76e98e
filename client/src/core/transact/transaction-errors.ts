// What a program is told of a transaction that is not known to be committed. Only `undecided` leaves the
// outcome open. Used by transaction.ts.
import { type ErrorCode, QuorateError } from '@quorate/protocol'
import type { Target } from './submission.ts'

/** Somebody has to make room, so a program should tell them from bad luck. */
const full: readonly ErrorCode[] = [
  'QUORATE_HELD_FULL',
  'QUORATE_DISK_FULL',
  'QUORATE_DEGRADED',
  'QUORATE_BACKLOG_FULL',
]

export function aborted(detail: string, cause?: unknown): QuorateError {
  return new QuorateError('QUORATE_TRANSACTION_ABORTED', detail, { cause })
}

export function notCommitted(cause: QuorateError): QuorateError {
  if (cause.retriable && !full.includes(cause.code)) {
    return aborted(`its time is over; at last: ${cause.message}`, cause)
  }
  return new QuorateError(cause.code, cause.detail, { cause: cause.cause, outcome: 'not-applied' })
}

/** `isEarly`: by the cluster's clock it has time left. */
export function refusedDeadline({ topic, partition }: Target, isEarly: boolean): QuorateError {
  const name = `${topic}/${partition}`
  if (!isEarly) return aborted(`it came to ${name} after its deadline`)
  return aborted(
    `${name} refused it before its deadline: its topic is being deleted, or a clock is wrong; see: quorate cluster status`,
  )
}

export function undecided(
  id: string,
  home: Target,
  result: QuorateError | 'unknown',
): QuorateError {
  const cause = result === 'unknown' ? undefined : result
  const why = cause?.message ?? 'it remembers no more'
  const unheard = `${home.topic}/${home.partition} has not said whether it committed ${id}`
  const detail = `${unheard}, so all its records appear or none; at last: ${why}`
  return new QuorateError('QUORATE_UNDECIDED', detail, { cause })
}
