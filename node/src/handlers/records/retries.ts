// Paces the attempts of `send`, `cancel` and `delayed` while a partition has no leader or changes it.

import type { ErrorCode } from '@quorate/protocol'
import type { AnyRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { Needs } from '../common/context.ts'

const retryMs = 50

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

export class Retries {
  readonly #host: Needs<'host'>['host']
  readonly #request: AnyRequest
  readonly #untilMs: number

  constructor(
    { host }: Needs<'host'>,
    request: AnyRequest,
    timeoutMs: number = limits.plainRequestTimeoutMs,
  ) {
    const longestMs = host.monotonicMs() + timeoutMs
    this.#host = host
    this.#request = request
    this.#untilMs = Math.min(request.deadlineMs ?? longestMs, longestMs)
  }

  /** The time until the request's deadline. It is 0 once the deadline has passed. */
  get leftMs(): number {
    return Math.max(0, this.#untilMs - this.#host.monotonicMs())
  }

  /** Runs the attempt after a short pause. Returns false, and does nothing, if the request has no time left for that. */
  again(attempt: () => void): boolean {
    if (this.leftMs <= retryMs) return false
    this.#host.after(retryMs, this.#request.guard(attempt))
    return true
  }
}
