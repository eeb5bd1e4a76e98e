// A summary describes one group in some partitions of one topic. Summaries can be added: each node sums up the
// partitions that it leads, and facts.ts adds the summaries of all nodes. Everything here is pure.

import type { GroupPartition, Rates } from '@quorate/protocol'
import { type Schema, s, type ValueOf } from '@quorate/protocol/private'
import { type Obstacles, suspicionOf } from '../../partition/inspection/inspection.ts'
import type { FlowFacts } from '../../partition/leases/flow.ts'

const numbersNamed = <Name extends string>(names: readonly Name[]) =>
  s.inline(
    Object.fromEntries(names.map((name) => [name, s.number])) as Record<Name, Schema<number>>,
  )
const rates = s.inline({ arrival: s.number, settle: s.number, failure: s.number })
const place = { partition: s.integer, offset: s.integer }
/** The schema of `FailingRecord`, plus its partition. Nodes of older versions leave out the optional fields. */
const failingRecordFields = {
  ...place,
  attempts: s.integer,
  error: s.text,
  failingMs: s.optionalOrUndefined(s.number),
  failedAgoMs: s.optionalOrUndefined(s.list(s.number)),
  failsAlone: s.optionalOrUndefined(s.flag),
}
const sums = [
  ...['lag', 'leased', 'waiting', 'parked', 'heldBytes', 'work', 'peak', 'excess'],
  ...['behindFailing', 'behindStuck', 'failing', 'stuckCount'],
] as const

const counts = [
  ...['attemptRate', 'acknowledged', 'dead', 'expired', 'filtered'],
  ...['keys', 'keyedRecords', 'everExpired', 'everLost', 'everAcknowledged', 'everFiltered'],
  ...['repeated', 'failingAlone', 'parkedHolding', 'parkedHeldBytes'],
] as const
/**
 * Describes a group's recent progress. `FlowFacts` and `Obstacles` explain the fields. `sinceFailureMs` is `neverMs` if
 * no attempt has failed, and `nextAttemptMs` is `neverMs` if no retry is scheduled. Before the first acknowledgement,
 * `sinceAckMs` is the time since the leader began, or `neverMs` if there is no lag.
 */
const progressSchema = s.inline({
  counts: numbersNamed(counts),
  sinceAckMs: s.number,
  nextAttemptMs: s.number,
  sinceFailureMs: s.number,
  acksAgoMs: s.list(s.number),
  sessionEnds: s.number,
  /** Nodes of older versions leave this out. */
  overtaken: s.optionalOrUndefined(s.number),
  crashed: s.list(s.inline({ ...failingRecordFields, crashes: s.integer })),
})

export const summarySchema = s.inline({
  /** A pair of partition number and lag for each partition that the summary covers. */
  lags: s.list(s.tuple(s.integer, s.number)),
  /**
   * Totals over the partitions. `excess` is the number of records that arrived beyond the usual rate, counted only
   * in partitions whose arrival rate reached `burstFactor` times the usual one.
   */
  sums: numbersNamed(sums),
  /**
   * The timestamp of the oldest unsettled record. Like `now` and `usual`, it is null if any partition does not know
   * its value.
   */
  oldestTimestampMs: s.orNull(s.number),
  now: s.orNull(rates),
  usual: s.orNull(rates),
  usualHandlerMs: s.optionalOrUndefined(s.number),
  /** How long the group has been falling behind. This is the maximum over the partitions. */
  behindMs: s.number,
  stopped: s.optionalOrUndefined(s.inline({ partition: s.integer, why: s.text })),
  /** The group's recent progress. Older nodes omit it, so read it through `progressOf`, which supplies an estimate. */
  progress: s.optionalOrUndefined(progressSchema),
  worst: s.optionalOrUndefined(s.inline(failingRecordFields)),
  stuck: s.list(s.inline({ ...place, member: s.text, forMs: s.number })),
  /** The keys with the most unsettled records. `key` is absent unless the key is short and is text. */
  hot: s.list(s.inline({ ...place, records: s.number, key: s.optionalOrUndefined(s.text) })),
})

export type Summary = ValueOf<typeof summarySchema>
export type GroupProgress = ValueOf<typeof progressSchema>

export const neverMs = Number.MAX_SAFE_INTEGER
/** The value of `oldestTimestampMs` for a partition without lag. It is so large that it never affects a minimum. */
export const noOldestMs = Number.MAX_SAFE_INTEGER
export const burstFactor = 2
const namedMax = 3
const acksMax = 32
const still: Rates = { arrival: 0, settle: 0, failure: 0 }

export function summaryOf(state: GroupPartition, flow: FlowFacts, obstacles: Obstacles): Summary {
  const { partition, lag = 0, leased = 0, waiting = 0, parked = 0, heldBytes = 0, stopped } = state
  const { now, work = 0, peak, usualHandlerMs, behindMs } = flow
  const { behindFailing, behindStuck, failing, stuckCount, worst } = obstacles
  const isBurst = flow.usual !== undefined && peak >= burstFactor * flow.usual.arrival
  const excess = isBurst ? Math.max(0, flow.excess!) : 0
  return {
    lags: [[partition, lag]],
    sums: {
      lag,
      leased,
      waiting,
      parked,
      heldBytes,
      work,
      peak,
      excess,
      behindFailing,
      behindStuck,
      failing,
      stuckCount,
    },
    oldestTimestampMs: lag === 0 ? noOldestMs : (state.oldestTimestampMs ?? null),
    now: now ?? null,
    // A partition that has never had a record adds zero to the usual rates, instead of making them unknown.
    usual: flow.usual ?? (peak === 0 && lag === 0 ? still : null),
    usualHandlerMs,
    behindMs,
    progress: progressHere(state, flow, obstacles),
    stopped: stopped === undefined ? undefined : { partition, why: stopped },
    worst: worst && { partition, ...worst },
    stuck: obstacles.stuck.map((each) => ({ partition, ...each })),
    hot: obstacles.hot.map((each) => ({ partition, ...each })),
  }
}

function progressHere(state: GroupPartition, flow: FlowFacts, obstacles: Obstacles): GroupProgress {
  const { partition, lag = 0, heldBytes = 0 } = state
  const { keys, keyedRecords, parkedHolding } = obstacles
  const { outcomes, totals } = flow
  const isHeld = heldBytes > 0 && parkedHolding > 0
  return {
    // This runs for every group in every partition, and spreading objects would be many times slower.
    counts: {
      attemptRate: flow.attemptRate,
      acknowledged: outcomes.acknowledged,
      dead: outcomes.dead,
      expired: outcomes.expired,
      filtered: outcomes.filtered,
      keys,
      keyedRecords,
      everExpired: state.unhandled?.expired ?? 0,
      everLost: state.lost ?? 0,
      everAcknowledged: totals.everAcknowledged,
      everFiltered: totals.everFiltered,
      repeated: obstacles.failures.repeated,
      failingAlone: obstacles.failures.failingAlone,
      parkedHolding: isHeld ? parkedHolding : 0,
      parkedHeldBytes: isHeld ? heldBytes : 0,
    },
    sinceAckMs: flow.hasAck || lag > 0 ? flow.sinceAckMs : neverMs,
    nextAttemptMs: obstacles.nextAttemptMs ?? neverMs,
    sinceFailureMs: flow.sinceFailureMs ?? neverMs,
    acksAgoMs: [...flow.acksAgoMs],
    sessionEnds: flow.sessionEnds,
    overtaken: obstacles.overtaken,
    crashed: obstacles.crashed.map((each) => ({ partition, ...each })),
  }
}

/** The summary of no partitions. Thousands of topics may share it, so nothing may modify it. */
export const emptySummary: Summary = added([])

export function sumOf(all: readonly Summary[]): Summary {
  return all.length === 0 ? emptySummary : added(all)
}

function added(all: readonly Summary[]): Summary {
  const oldest = all.map(({ oldestTimestampMs }) => oldestTimestampMs)
  const handlerMs = all.flatMap(({ usualHandlerMs }) => usualHandlerMs ?? [])
  return {
    lags: all.flatMap(({ lags }) => lags),
    sums: totalsOf(
      sums,
      all.map((each) => each.sums),
    ),
    oldestTimestampMs: oldest.every((ms) => ms !== null) ? Math.min(noOldestMs, ...oldest) : null,
    now: sumOfRates(all.map(({ now }) => now)),
    usual: sumOfRates(all.map(({ usual }) => usual)),
    usualHandlerMs: handlerMs.length === 0 ? undefined : sum(handlerMs) / handlerMs.length,
    behindMs: Math.max(0, ...all.map(({ behindMs }) => behindMs)),
    progress: sumOfProgress(all.map(progressOf)),
    stopped: all.find(({ stopped }) => stopped !== undefined)?.stopped,
    worst: most(
      all.flatMap(({ worst }) => worst ?? []),
      suspicionOf,
    )[0],
    stuck: most(
      all.flatMap(({ stuck }) => stuck),
      ({ forMs }) => forMs,
    ),
    hot: most(
      all.flatMap(({ hot }) => hot),
      ({ records }) => records,
    ),
  }
}

/**
 * Returns the summary's `progress`. Older nodes do not send that field, so for them it is estimated from the rates of
 * the last 10 seconds.
 */
export function progressOf({ progress, now }: Summary): GroupProgress {
  const { settle, failure } = now ?? still
  return (
    progress ?? {
      counts: { ...totalsOf(counts, []), attemptRate: settle + failure },
      sinceAckMs: settle > 0 ? 0 : neverMs,
      sinceFailureMs: failure > 0 ? 0 : neverMs,
      acksAgoMs: [],
      sessionEnds: 0,
      crashed: [],
      nextAttemptMs: neverMs,
    }
  )
}

function sumOfProgress(all: readonly GroupProgress[]): GroupProgress {
  // Keep one acknowledgement time per second. That is enough to tell whether other records succeeded while one kept
  // failing.
  const acks = all.flatMap(({ acksAgoMs }) => acksAgoMs).sort((one, other) => one - other)
  const bySecond = new Map(acks.map((ms) => [Math.floor(ms / 1000), ms]))
  return {
    acksAgoMs: [...bySecond.values()].slice(0, acksMax),
    sinceFailureMs: Math.min(neverMs, ...all.map(({ sinceFailureMs }) => sinceFailureMs)),
    sessionEnds: Math.max(0, ...all.map(({ sessionEnds }) => sessionEnds)),
    overtaken: sum(all.map(({ overtaken = 0 }) => overtaken)),
    crashed: most(
      all.flatMap(({ crashed }) => crashed),
      ({ crashes }) => crashes,
    ),
    counts: totalsOf(
      counts,
      all.map((each) => each.counts),
    ),
    sinceAckMs: Math.min(neverMs, ...all.map(({ sinceAckMs }) => sinceAckMs)),
    nextAttemptMs: Math.min(neverMs, ...all.map(({ nextAttemptMs }) => nextAttemptMs)),
  }
}

/** Adds up each of the named fields over the rows. */
function totalsOf<Name extends string>(
  names: readonly Name[],
  rows: readonly Readonly<Record<Name, number>>[],
): Record<Name, number> {
  const totals = {} as Record<Name, number>
  for (const name of names) {
    let total = 0
    for (const row of rows) total += row[name]
    totals[name] = total
  }
  return totals
}

function sumOfRates(all: readonly (Rates | null)[]): Rates | null {
  if (!all.every((each) => each !== null)) return null
  const total = (name: keyof Rates): number => sum(all.map((each) => each[name]))
  return { arrival: total('arrival'), settle: total('settle'), failure: total('failure') }
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0)
}

/** Returns the `namedMax` items with the highest weights, highest first. */
export function most<Item>(items: readonly Item[], weightOf: (item: Item) => number): Item[] {
  return items.toSorted((one, other) => weightOf(other) - weightOf(one)).slice(0, namedMax)
}
