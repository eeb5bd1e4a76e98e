// Says which failed attempts of `send`, `read`, `cancel` and `delayed` may be repeated while a leader changes.

import type { ErrorCode } from '@quorate/protocol'

/** The pause between two attempts. */
export const retryMs = 50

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
