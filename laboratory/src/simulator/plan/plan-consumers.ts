// The consumer groups of a fault plan as plain data: their settings, and how their handlers behave. Every
// client has one member in each group, so all client faults affect the groups. plan.ts validates this data,
// group-plans.ts generates it, and group-traffic.ts runs the groups.
import type { OrderBy } from '@quorate/protocol'

export interface PlanGroup extends GroupNumbers {
  readonly orderBy: OrderBy
}

export interface GroupNumbers {
  /** The maximum number of attempts per record. With 0, there is no limit. */
  readonly attempts: number
  readonly backoffMs: number
  readonly concurrency: number
  /** The number of records per call of the handler. */
  readonly batch: number
  /** The maximum duration of a normal handler call. `slowPerMille` of every 1,000 calls take `slowMs` instead. */
  readonly handlerMs: number
  readonly slowMs: number
  readonly slowPerMille: number
  /**
   * How many of every 1,000 handler calls throw an ordinary error. `terminalPerMille` gives the rate of
   * terminal errors.
   */
  readonly failPerMille: number
  readonly terminalPerMille: number
  /** A record whose offset is a positive multiple of this kills the process that handles it. 0 turns that off. */
  readonly killEvery: number
  /** With 1, the group has a filter that excludes a third of the records. With 0, it has no filter. */
  readonly filtered: number
  /** The number of additional members that use plain NATS instead of the client library. */
  readonly plainMembers: number
}

export const groupsMax = 10
export const orders: readonly OrderBy[] = ['key', 'partition', 'none']

export const groupRanges: { readonly [Name in keyof GroupNumbers]: readonly [number, number] } = {
  attempts: [0, 100],
  backoffMs: [0, 10_000],
  concurrency: [1, 1_000],
  batch: [1, 1_000],
  handlerMs: [0, 1_000],
  slowMs: [0, 60_000],
  slowPerMille: [0, 1_000],
  failPerMille: [0, 1_000],
  terminalPerMille: [0, 1_000],
  killEvery: [0, 1_000_000],
  filtered: [0, 1],
  plainMembers: [0, 10],
}

/** The simplest settings of a group. Shrinking a failing fault plan tries to replace its values with these. */
export const tameGroup: GroupNumbers = {
  attempts: 8,
  backoffMs: 50,
  concurrency: 8,
  batch: 1,
  handlerMs: 2,
  slowMs: 0,
  slowPerMille: 0,
  failPerMille: 0,
  terminalPerMille: 0,
  killEvery: 0,
  filtered: 0,
  plainMembers: 0,
}

export function groupNameOf(number: number): string {
  return `g${number + 1}`
}

/** In a plan with groups, every record has this header, and filters accept only `passingValue`. */
export const filterHeader = 'wanted'
export const passingValue = 'yes'
