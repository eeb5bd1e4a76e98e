// Builds the error for an invalid argument. The client and the nodes word it alike.
import { QuorateError } from './error.ts'

export function invalid(detail: string, cause?: unknown): QuorateError {
  return new QuorateError('QUORATE_INVALID_ARGUMENT', detail, { cause })
}

const shownLength = 60

/** Formats a value for an error message. Long strings are truncated, and an object is shown only by its type. */
export function shown(value: unknown): string {
  if (typeof value === 'string') {
    const cut = value.length > shownLength
    return cut ? `${JSON.stringify(value.slice(0, shownLength))}…` : JSON.stringify(value)
  }
  if (typeof value === 'function') return 'a function'
  if (typeof value === 'symbol') return 'a symbol'
  if (typeof value === 'bigint') return `${value}n`
  if (typeof value !== 'object' || value === null) return String(value)
  if (Array.isArray(value)) return value.length === 0 ? 'an empty array' : 'an array'
  const kind = Object.prototype.toString.call(value).slice(8, -1)
  return kind === 'Object' ? 'an object' : `a ${kind}`
}

/** The latest time that a Date can hold. */
export const lastTimeMs: number = 8.64e15
