// Computes how many handlers and members a flow of records needs, by Little's law. The verdicts of
// handlers/doctor/ and the metric for autoscalers both use these pure functions.
import {
  type GroupSettings,
  type HandlerTimes,
  type MemberDescription,
  rateStepMs,
  replayPartition,
} from '@quorate/protocol'
import { required } from '../../observe/invariants.ts'
import type { LedGroup } from './local-groups.ts'

/** The target fraction of time for which a handler is busy. Above it, queues grow steeply. */
export const targetUtilization = 0.7
/** The time within which a backlog should be cleared. */
const catchUpSeconds = 300

/** Returns the handler time per record, as the mean of the members' medians. */
export function handlerMsOf(all: readonly (HandlerTimes | undefined)[]): number | undefined {
  const times = all.flatMap((each) => (each ? each.p50Ms / each.recordsPerCall : []))
  return times.length === 0 ? undefined : times.reduce((sum, ms) => sum + ms, 0) / times.length
}

/** Returns the handlers needed for `rate` records per second. It does not round, so results can be summed. */
export function handlersFor(rate: number, handlerMs: number): number {
  return (rate * handlerMs) / 1000 / targetUtilization
}

/** Returns the handlers needed to keep up and clear the lag, but no more than the rate limit can keep busy. */
export function handlersToCatchUp(
  { rate: limit }: Pick<GroupSettings, 'rate'>,
  rate: number,
  lag: number,
  handlerMs: number,
): number {
  const allowed =
    limit === undefined
      ? Number.POSITIVE_INFINITY
      : 1000 / required(rateStepMs(limit), "a group's rate limit was validated")
  return handlersFor(Math.min(allowed, rate + lag / catchUpSeconds), handlerMs)
}

export interface Team {
  readonly handlerMs: number | undefined
  /** The mean concurrency of a member. */
  readonly concurrency: number
}

export function teamOf(members: readonly MemberDescription[]): Team {
  const handlers = members.reduce((sum, { concurrency }) => sum + concurrency, 0)
  const handlerMs = handlerMsOf(members.map(({ handler }) => handler))
  return { handlerMs, concurrency: handlers / (members.length || 1) }
}

/**
 * Returns the number of members that one partition needs, as a fraction. It is above 0 if the group has work
 * and is not paused, so that the sum over all partitions rounds up to at least one member. It is undefined
 * while there are members but none has reported a handler time, so that an autoscaler keeps its current size.
 */
export function memberShareOf(
  led: LedGroup,
  lag: number,
  team: Team,
  partitions: number,
): number | undefined {
  // There is no estimate for a Kafka group, because its consumers do not report how long a record takes.
  if (led.group.protocol === 'kafka') return undefined
  if (team.handlerMs === undefined && team.concurrency > 0) return undefined
  const { paused, orderBy } = led.group
  const rate = led.partition === replayPartition ? 0 : (led.inspect().flow().work ?? 0)
  if (paused || rate + lag === 0) return 0
  const handlers = handlersToCatchUp(led.group, rate, lag, team.handlerMs ?? 0)
  const usable = orderBy === 'partition' ? Math.min(1, handlers) : handlers
  return Math.max(usable / (team.concurrency || 1), 1 / (2 * (partitions + 1)))
}
