// Collects what a consumer reports to the nodes for `quorate doctor` and `group stacks`: how long its
// handler takes, its last errors, and the stacks of running handlers. Delivery does not depend on the
// report.
import {
  type HandlerTimes,
  keptError,
  type MemberError,
  type MemberReport,
  type RunningHandler,
  reportLimits,
} from '@quorate/protocol'
import { refusedSendsStep } from '@quorate/protocol/private'
import type { CoreEnvironment } from '../base/environment.ts'
import { jsonBytes } from '../cluster/reply.ts'
import type { ConsumerSettings } from './consumer-settings.ts'
import type { Lease, Work } from './lease.ts'

export class SelfReport {
  readonly #environment: CoreEnvironment
  readonly #settings: ConsumerSettings
  readonly #name: string
  readonly #startStack: string | undefined
  readonly #times: CallTimes
  readonly #occupancy: Occupancy
  /** The recent handler errors by kind, ordered from oldest to newest. */
  readonly #errors = new Map<string, MemberError>()

  constructor(environment: CoreEnvironment, settings: ConsumerSettings, name: string) {
    this.#environment = environment
    this.#settings = settings
    this.#times = new CallTimes(settings.concurrency)
    this.#occupancy = new Occupancy(environment.host.monotonicMs())
    this.#name = name
    this.#startStack = environment.insight?.callStack()()
  }

  /** Records a finished call. Its duration is ignored if it was aborted or never got a store transaction. */
  finished(work: Work, nowMs: number): void {
    const { leases, startedMs, abortedMs, isWaiting } = work
    this.#occupancy.add(work, nowMs)
    if (abortedMs !== undefined || isWaiting) return
    this.#times.add(nowMs - startedMs, leases.length, leases.at(-1)!.kind === 'ack', nowMs)
  }

  /** Records the time that `work` has waited for its store. Called when the store has begun its transaction. */
  proceeds(work: Work, nowMs: number): void {
    if (!work.isOver) this.#occupancy.add(work, nowMs)
  }

  failed(lease: Lease): void {
    const errors = this.#errors
    const error = keptError(lease.error!)
    const kind = kindOf(error)
    const count = (errors.get(kind)?.count ?? 0) + 1
    errors.delete(kind)
    errors.set(kind, { error, count, id: lease.id, timestampMs: this.#environment.host.wallMs() })
    if (errors.size > reportLimits.errors) errors.delete(errors.keys().next().value!)
  }

  /** Returns the report for the nodes, or undefined if there is nothing to report. */
  report(works: Iterable<Work>, isAsking: boolean, nowMs: number): MemberReport | undefined {
    const handler = this.#times.times()
    const load = this.#load(works, isAsking, nowMs)
    const errors = [...this.#errors.values()].reverse()
    const running: RunningHandler[] = []
    for (const work of works) {
      if (running.push(runningOf(work, nowMs)) === reportLimits.running) break
    }
    if (handler === undefined && errors.length + running.length === 0) return undefined
    return {
      name: this.#name,
      ...(handler && { handler }),
      load,
      ...(errors.length > 0 && { errors }),
      ...(running.length > 0 && { running }),
      ...(running.length > 0 && this.#startStack && { startStack: this.#startStack }),
    }
  }

  #load(works: Iterable<Work>, isAsking: boolean, nowMs: number): Load {
    const { isLoop, marks } = this.#settings
    const { busy, waiting } = this.#occupancy.averages(works, nowMs)
    return {
      busy,
      ...this.#times.queueSigns(),
      ...(isLoop && { iterator: isAsking ? 'asking' : 'working' }),
      ...(marks && { store: { waiting, ...storeWaitOf(works, nowMs) } }),
    }
  }
}

/**
 * Returns the longest current wait for the store, and a store error if there is one. `works` must be
 * ordered oldest first.
 */
function storeWaitOf(works: Iterable<Work>, nowMs: number): { longestMs: number; error?: string } {
  const waiting = [...works].filter(({ isWaiting }) => isWaiting)
  const error = waiting.find(({ storeError }) => storeError !== undefined)?.storeError
  return {
    longestMs: nowMs - (waiting[0]?.startedMs ?? nowMs),
    ...(error !== undefined && { error: keptError(error) }),
  }
}

function runningOf(work: Work, nowMs: number): RunningHandler {
  const { leases, startedMs, abortedMs, step, isWaiting, refusal } = work
  const { id, taken } = leases[0]!
  const running = {
    id,
    attempt: taken.attempt,
    runningMs: nowMs - startedMs,
    ...(abortedMs !== undefined && { aborted: true as const }),
  }
  if (refusal !== undefined)
    return { ...running, step: (refusedSendsStep + refusal).slice(0, reportLimits.stepLength) }
  if (isWaiting) return { ...running, step: 'waiting for a connection or a lock of its store' }
  if (step === undefined) return running
  const stepStack = step.stack?.()
  return {
    ...running,
    step: step.label,
    stepMs: nowMs - step.sinceMs,
    ...(stepStack && { stepStack }),
  }
}

/** Trims the reports to fit into one request. Details are dropped first, and then whole reports. */
export function withinBudget(reports: readonly MemberReport[]): MemberReport[] {
  const brief = reports.map(({ name, handler }) => ({ name, ...(handler && { handler }) }))
  let leftBytes = reportLimits.bytes
  const fits = (report: MemberReport): boolean => {
    leftBytes -= leftBytes < 0 ? 0 : jsonBytes(report).byteLength
    return leftBytes >= 0
  }
  return brief.filter(fits).map((each, at) => (fits(reports[at]!) ? reports[at]! : each))
}

/**
 * Returns a key that is the same for all errors of one kind. It is the error text without numbers that
 * identify a record, such as an offset or the position in a message id. Error codes and other numbers are
 * kept.
 */
function kindOf(error: string): string {
  // Ignore the stack trace. It is truncated at a byte limit, so it can differ between
  // errors of the same kind.
  const [text = ''] = error.split('\n    at ', 1)
  return text.replace(/\/\d+\/\d+\b|\b(?:offset|partition|position)[ :=]+\d+/gi, '#')
}

type Load = NonNullable<MemberReport['load']>

class Period {
  /** The number of calls in each bucket. */
  readonly buckets: number[] = [0]
  calls = 0
  records = 0
  /** The minimum duration of a successful handler call, divided by its number of records. */
  fastestMs = Number.POSITIVE_INFINITY
}

const growth = 1.1
const periodMs = 5000
/** The minimum number of handler calls in a measuring period. A period with fewer lasts longer than `periodMs`. */
const callsMin = 4

/**
 * A histogram of a handler's recent durations, in which each bucket is 10% wider than the previous one. Old
 * measurements are kept until new ones replace them, so a handler that takes minutes still has percentiles.
 */
class CallTimes {
  #before = new Period()
  #now = new Period()
  #sinceMs = 0
  #fastestMs = Number.POSITIVE_INFINITY
  /**
   * The shortest and longest duration among the first `concurrency` successful calls. `left` counts how many
   * of those calls have not ended yet.
   */
  readonly #first: { left: number; leastMs: number; mostMs: number }

  constructor(concurrency: number) {
    this.#first = { left: concurrency, leastMs: Number.POSITIVE_INFINITY, mostMs: 0 }
  }

  add(durationMs: number, records: number, succeeded: boolean, nowMs: number): void {
    if (nowMs - this.#sinceMs >= periodMs && this.#now.calls >= callsMin) {
      this.#before = this.#now
      this.#now = new Period()
      this.#sinceMs = nowMs
    }
    const period = this.#now
    const bucket = durationMs > 0 ? Math.round(Math.log1p(durationMs) / Math.log(growth)) : 0
    while (period.buckets.length <= bucket) period.buckets.push(0)
    period.buckets[bucket]! += 1
    period.calls += 1
    period.records += records
    if (!succeeded) return
    period.fastestMs = Math.min(period.fastestMs, durationMs / records)
    this.#fastestMs = Math.min(this.#fastestMs, period.fastestMs)
    const first = this.#first
    if (first.left === 0) return
    first.left -= 1
    first.leastMs = Math.min(first.leastMs, durationMs)
    first.mostMs = Math.max(first.mostMs, durationMs)
  }

  /**
   * Returns the figures that show whether handlers are queuing for a shared resource, such as a connection
   * pool. If they are, recent calls are all slower than the fastest call ever, and the first calls, which
   * started together, end one after another.
   */
  queueSigns(): Pick<Load, 'fastestMs' | 'recentFastestMs' | 'firstSpreadMs'> {
    if (!Number.isFinite(this.#fastestMs)) return {}
    const recentMs = Math.min(this.#before.fastestMs, this.#now.fastestMs)
    const { left, leastMs, mostMs } = this.#first
    const inTenths = (ms: number): number => Math.round(10 * ms) / 10
    return {
      fastestMs: inTenths(this.#fastestMs),
      ...(Number.isFinite(recentMs) && { recentFastestMs: inTenths(recentMs) }),
      ...(left === 0 && { firstSpreadMs: inTenths(mostMs - leastMs) }),
    }
  }

  times(): HandlerTimes | undefined {
    const [before, now] = [this.#before, this.#now]
    const calls = before.calls + now.calls
    if (calls === 0) return undefined
    const buckets = [...before.buckets.entries(), ...now.buckets.entries()].sort(
      ([one], [other]) => one - other,
    )
    const percentile = (share: number): number => {
      let below = 0
      for (const [bucket, count] of buckets) {
        below += count
        if (below >= share * calls) return Math.round(growth ** bucket - 1)
      }
      return 0
    }
    const recordsPerCall = Math.round((10 * (before.records + now.records)) / calls) / 10
    return { p50Ms: percentile(0.5), p99Ms: percentile(0.99), recordsPerCall }
  }
}

/** The total time that all handlers have spent running, and waiting for the store, up to the time `atMs`. */
interface Totals {
  readonly atMs: number
  readonly busyMs: number
  readonly waitingMs: number
}

/** The minimum period over which handler usage is averaged, once the consumer has run for that long. */
const spanMsMin = 2000

/**
 * Measures how many handlers were in use on average during the last few seconds, and how many of those
 * were only waiting for the store. A count taken at one instant would miss short calls.
 */
class Occupancy {
  #busyMs = 0
  #waitingMs = 0
  #older: Totals
  #newer: Totals

  constructor(nowMs: number) {
    this.#older = { atMs: nowMs, busyMs: 0, waitingMs: 0 }
    this.#newer = this.#older
  }

  /**
   * Adds the time since the call's `startedMs` to the totals. Called when a handler call ends, and when it
   * stops waiting for the store.
   */
  add({ startedMs, isWaiting }: Work, nowMs: number): void {
    this.#busyMs += nowMs - startedMs
    if (isWaiting) this.#waitingMs += nowMs - startedMs
  }

  averages(running: Iterable<Work>, nowMs: number): { busy: number; waiting: number } {
    const totals = { atMs: nowMs, busyMs: this.#busyMs, waitingMs: this.#waitingMs }
    for (const { startedMs, isWaiting } of running) {
      totals.busyMs += nowMs - startedMs
      if (isWaiting) totals.waitingMs += nowMs - startedMs
    }
    if (nowMs - this.#newer.atMs >= spanMsMin) {
      this.#older = this.#newer
      this.#newer = totals
    }
    const from = this.#older
    const average = (ms: number): number =>
      Math.max(0, Math.round((100 * ms) / Math.max(1, nowMs - from.atMs)) / 100)
    return {
      busy: average(totals.busyMs - from.busyMs),
      waiting: average(totals.waitingMs - from.waitingMs),
    }
  }
}
