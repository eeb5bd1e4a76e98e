// The errors that commands throw in addition to `QuorateError`. failure.ts prints them.

/** The command was used incorrectly. The process prints a hint about `--help` and exits with 2. */
export class UsageError extends Error {
  override readonly name: string = 'UsageError'
}

/** The user interrupted the command, for example with Ctrl-C. The message says what was left undone. */
export class InterruptedError extends Error {
  override readonly name: string = 'InterruptedError'
}

/** Wraps an error with advice that is specific to the command that failed. */
export class GuidedError extends Error {
  override readonly name: string = 'GuidedError'
  /** If set, this text is printed instead of the wrapped error's message, which begins with a general text for its code. */
  readonly headline: string | undefined
  /** If set, this text is printed as the cause instead of the wrapped error's own cause. */
  readonly reason: string | undefined
  /** Replaces the usual advice for the error's code. */
  readonly next: string | undefined
  /** Further steps, which are printed in order after `next`. */
  readonly later: readonly string[]
  /** If true, the command exits with 2, as for a usage error, regardless of the wrapped error's code. */
  readonly isUsage: boolean

  constructor(cause: unknown, { headline, reason, next, later = [], isUsage = false }: Guide) {
    super(cause instanceof Error ? cause.message : String(cause), { cause })
    this.headline = headline
    this.reason = reason
    this.next = next
    this.later = later
    this.isUsage = isUsage
  }
}

interface Guide {
  readonly headline?: string
  readonly reason?: string
  readonly next?: string
  readonly later?: readonly string[]
  readonly isUsage?: boolean
}
