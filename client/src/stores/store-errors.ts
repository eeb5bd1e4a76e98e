// Creates the errors of stores, and interprets the errors that drivers throw.
import { QuorateError } from '@quorate/protocol'
import { shown } from '../common/arguments.ts'

/** The fields in which drivers and ORMs say what has failed. */
interface WrappedError {
  readonly code?: unknown
  readonly cause?: unknown
  /** TypeORM keeps the driver's error here. */
  readonly driverError?: unknown
  /** Prisma 7 replaces the driver's error by a description, whose `originalCode` is the SQLSTATE. */
  readonly meta?: { readonly driverAdapterError?: { readonly cause?: unknown } }
  readonly originalCode?: unknown
  /** For a broken socket, that description has only a `kind`. */
  readonly kind?: unknown
}

function causeOf(error: unknown): unknown {
  const { cause, driverError, meta } = (error ?? {}) as WrappedError
  return cause ?? driverError ?? meta?.driverAdapterError?.cause
}

/** Returns the code of a driver's error, such as an SQLSTATE or `ECONNREFUSED`, or an empty string. */
export function codeOf(error: unknown): string {
  const { originalCode, code: ownCode } = (error ?? {}) as WrappedError
  const code = originalCode ?? ownCode
  return typeof code === 'string' ? code : ''
}

export function textOf(error: unknown): string {
  if (error instanceof QuorateError) return error.detail ?? error.message
  // When connecting to several addresses fails, the error has an empty message, so fall back to its code.
  return error instanceof Error ? error.message || codeOf(error) : shown(error)
}

/** Returns the error for a transaction that certainly did not commit. */
export function aborted(what: string, cause?: unknown): QuorateError {
  const detail = cause === undefined ? what : `${what}: ${textOf(cause)}`
  return new QuorateError('QUORATE_TRANSACTION_ABORTED', detail, { cause })
}

/**
 * An error in a store's configuration, which recurs until a person fixes it. A consumer waits for the fix
 * instead of failing the message, because the message did not cause the error.
 */
export class LastingFault extends QuorateError {
  override readonly retriable: boolean = false
}

/** Returns a non-retriable error for a transaction that did not commit. `remedy` tells the user what to fix. */
export function lasting(what: string, cause: unknown, remedy: string): QuorateError {
  const detail = `${what}: ${textOf(cause)}; ${remedy}`
  return new LastingFault('QUORATE_TRANSACTION_ABORTED', detail, { cause })
}

/** The store's table is gone, or the database id differs from the expected one. No work has run. */
export class DatabaseChanged extends QuorateError {
  constructor(cause?: unknown) {
    const detail = "the store's table was dropped, emptied or replaced"
    super('QUORATE_TRANSACTION_ABORTED', detail, { cause })
  }
}

export function noTurn(
  waitMs: number,
  why = 'all connections of the store are in use',
): QuorateError {
  const detail = `the transaction could not begin within ${waitMs} ms: ${why}`
  return new QuorateError('QUORATE_TIMEOUT', detail, { outcome: 'not-applied' })
}

export function ended(): QuorateError {
  const detail = 'tx was used after its work had ended: is an `await` missing?'
  return new QuorateError('QUORATE_TRANSACTION_ENDED', detail)
}

/** Returns the error and its causes, the outermost first. */
export function causesOf(error: unknown, depth = 0): unknown[] {
  const cause = depth < 4 ? causeOf(error) : undefined
  return cause === undefined ? [error] : [error, ...causesOf(cause, depth + 1)]
}

/** Whether `error` reports the driver's error `cause`, as it is or wrapped by a query builder or an ORM. */
export function isCausedBy(error: unknown, cause: unknown): boolean {
  return causesOf(error).some((each) => {
    const { originalCode, kind } = (each ?? {}) as WrappedError
    const isSocketError = kind === 'ConnectionClosed' || kind === 'SocketTimeout'
    return each === cause || originalCode === codeOf(cause) || isSocketError
  })
}

/** Whether the error is a serialisation failure or a deadlock, even if a query builder has wrapped it. */
export function isConflict(error: unknown, depth = 0): boolean {
  if (error === undefined || depth > 4) return false
  if (error instanceof QuorateError && error.code !== 'QUORATE_TRANSACTION_ABORTED') return false
  return ['40001', '40P01'].includes(codeOf(error)) || isConflict(causeOf(error), depth + 1)
}

/**
 * Runs `check`, which validates the result of work that the store cannot roll back. If it throws, the error
 * gets the outcome `unknown`, because `not-applied` would tell the caller that the work had no effect.
 */
export function afterWork<Result>(check: () => Result): Result {
  try {
    return check()
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    const detail = `${textOf(error)}; the work has already run, and only a database store rolls it back`
    throw new QuorateError(error.code, detail, { cause: error.cause, outcome: 'unknown' })
  }
}
