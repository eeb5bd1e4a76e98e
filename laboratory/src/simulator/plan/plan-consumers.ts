// The consumer groups of a fault plan as plain data: their settings, and how their handlers behave. Every
// client has one member in each group, so all client faults affect the groups. plan.ts validates this data,
// group-plans.ts generates it, and group-traffic.ts runs the groups.

import type { OrderBy } from '@quorate/protocol'
import { type Schema, type Shape, s } from '@quorate/protocol/private'

export interface PlanGroup extends GroupNumbers {
  readonly orderBy: OrderBy
}

const groupFields = {
  /** The maximum number of attempts per record. With 0, there is no limit. */
  attempts: s.between(0, 100),
  backoffMs: s.between(0, 10_000),
  concurrency: s.between(1, 1_000),
  /** The number of records per call of the handler. */
  batch: s.between(1, 1_000),
  /** The maximum duration of a normal handler call. `slowPerMille` of every 1,000 calls take `slowMs` instead. */
  handlerMs: s.between(0, 1_000),
  slowMs: s.between(0, 60_000),
  slowPerMille: s.between(0, 1_000),
  /**
   * How many of every 1,000 handler calls throw an ordinary error. `terminalPerMille` gives the rate of
   * terminal errors.
   */
  failPerMille: s.between(0, 1_000),
  terminalPerMille: s.between(0, 1_000),
  /** A record whose offset is a positive multiple of this kills the process that handles it. 0 turns that off. */
  killEvery: s.between(0, 1_000_000),
  /** With 1, the group has a filter that excludes a third of the records. With 0, it has no filter. */
  filtered: s.between(0, 1),
  /** The number of additional members that use plain NATS instead of the client library. */
  plainMembers: s.between(0, 10),
}

export interface GroupNumbers extends Shape<typeof groupFields> {}

export const groupsMax = 10
export const orderBySchema: Schema<OrderBy> = s.oneOf('key', 'partition', 'none')
export const groupSchema = s.closed(s.object<PlanGroup>({ orderBy: orderBySchema, ...groupFields }))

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
