// Says which failed attempts of `send`, `read`, `cancel` and `delayed` may be repeated while a leader changes.

import { type ErrorCode, QuorateError } from '@quorate/protocol'
import { type Deadline, deadlineIn, type Task } from '../../scheduling/task.ts'

/** The pause between two attempts. */
export const retryMs = 50

/** How long a read keeps trying while a partition has no leader. It is long enough for an election. */
export const failoverMs = 3000

/** The errors that mean that an attempt did nothing, and that another node may be able to serve the next one. */
export const unreached: ReadonlySet<ErrorCode> = new Set([
  'QUORATE_NOT_LEADER',
  'QUORATE_NO_LEADER',
  'QUORATE_SHUTTING_DOWN',
  'QUORATE_CONNECTION_FAILED',
])

/** The errors that mean that the answer to an attempt is missing. */
export const unanswered: ReadonlySet<ErrorCode> = new Set([
  'QUORATE_UNKNOWN_OUTCOME',
  'QUORATE_TIMEOUT',
])

/** Runs a read, and repeats it for up to `failoverMs` while it throws QUORATE_NO_LEADER. */
export function* throughFailover<Result>(attempt: () => Task<Result>): Task<Result> {
  let deadline: Deadline | undefined
  for (;;) {
    try {
      return yield* attempt()
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'QUORATE_NO_LEADER') throw error
      deadline ??= yield* deadlineIn(failoverMs)
      if (!(yield* deadline.backOff(retryMs))) throw error
    }
  }
}
