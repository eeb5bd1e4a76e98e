// The topic options for load shedding and backlog limits, and the encoding of their errors. The
// oldest clients do not know these error codes, so a node sends QUORATE_OVERLOADED and puts the
// real code at the start of the detail. Old clients then wait and retry, and newer ones report the
// real code.
import type { ErrorCode } from '../errors/error.ts'

/** The levels of importance, from lowest to highest. */
export const importances = ['low', 'normal', 'high'] as const
export type Importance = (typeof importances)[number]

export interface Intake {
  /** The topic's priority for load shedding. A degraded cluster refuses sends to the less important topics. */
  readonly importance?: Importance
  /**
   * The maximum number of unsettled records that the slowest group can have, split evenly over the partitions. -1
   * means no limit.
   */
  readonly maxBacklog?: number
  /** What happens when the backlog reaches `maxBacklog`: `refuse` makes sends fail, and `slow` makes producers wait. */
  readonly whenFull?: 'refuse' | 'slow'
}

/** Begins the detail of a QUORATE_OVERLOADED error if the cause is a full topic with `whenFull: 'slow'`. */
export const slowedDetail = 'slowed: '

const carriedCodes = [
  'QUORATE_DEGRADED',
  'QUORATE_BACKLOG_FULL',
  'QUORATE_DISK_QUOTA_EXCEEDED',
] as const
export type CarriedCode = (typeof carriedCodes)[number]

export function isCarried(code: ErrorCode): code is CarriedCode {
  return carriedCodes.includes(code as CarriedCode)
}

/** Returns the detail for a QUORATE_OVERLOADED error that wraps `code`, which older clients do not know. */
export function carrying(code: CarriedCode, detail: string): string {
  return `${code}: ${detail}`
}

/** Unwraps the code and detail that a QUORATE_OVERLOADED carries. Other errors are returned as is. */
export function carriedBy(
  code: ErrorCode,
  detail: string | undefined,
): { readonly code: ErrorCode; readonly detail: string | undefined } {
  const carried = carriedCodes.find(
    (each) => code === 'QUORATE_OVERLOADED' && detail?.startsWith(`${each}: `),
  )
  return carried ? { code: carried, detail: detail!.slice(carried.length + 2) } : { code, detail }
}
