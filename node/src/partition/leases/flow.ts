// Measures how fast records arrive and are settled for one group in one partition, both now and usually. The
// usual rates cover the last hour during which the group kept up, so a long backlog never becomes the
// baseline. The figures exist only in the leader's memory, and ../inspection/inspection.ts reads them.
import type { Rates } from '@quorate/protocol'
import { required } from '../../observe/invariants.ts'

interface Sample {
  readonly atMs: number
  readonly arrived: number
  readonly handled: number
  readonly passedOver: number
  readonly failed: number
  readonly dead: number
  readonly expired: number
  readonly acknowledgedMs: number
}

/** How many records ended in each way during the last few seconds. */
export interface Outcomes {
  readonly acknowledged: number
  readonly dead: number
  readonly expired: number
  readonly filtered: number
}

export interface FlowFacts {
  readonly now?: Rates | undefined
  /** The arrivals per second that reach a handler, that is, without filtered and expired records. */
  readonly work?: number | undefined
  readonly usual?: Rates | undefined
  readonly usualHandlerMs?: number | undefined
  /** The highest arrival rate since the group last kept up. */
  readonly peak: number
  /** How long the group has been behind, as of the last tick. */
  readonly behindMs: number
  /** How many more records than usual have arrived since the group last kept up. */
  readonly excess?: number | undefined
  /** The number of attempts per second, successful or failed. This is what a rate limit counts. */
  readonly attemptRate: number
  readonly outcomes: Outcomes
  /** The time since the last acknowledgement or, if there was none, since this leader began. */
  readonly sinceAckMs: number
  readonly hasAck: boolean
  /** The ages of a few recent acknowledgements, for comparison with the times of failures. */
  readonly acksAgoMs: readonly number[]
  readonly sinceFailureMs: number | undefined
  /** The numbers of records that were acknowledged and filtered under this leader. */
  readonly totals: { readonly everAcknowledged: number; readonly everFiltered: number }
  /** How many sessions ended during an attempt in the last 5 minutes, or 0 if none did in the last minute. */
  readonly sessionEnds: number
}

const nowSpanMs = 10_000
const usualSpanMs = 3_600_000
/** The minimum interval over which a rate is measured. */
const spanMsMin = 1000
const [sessionEndsMax, sessionEndsSpanMs, lastSessionEndMs] = [10, 300_000, 60_000]

export class Flow {
  /** The number of records that were acknowledged or became dead letters. */
  handled = 0
  /** The number of records that ended unhandled because they were filtered, expired or unreadable. */
  passedOver = 0
  failed = 0
  /** The number of records counted in `handled` that became dead letters. */
  dead = 0
  /** The number of records counted in `passedOver` that expired. */
  expired = 0
  /** The monotonic time of the last acknowledgement or, if there was none, of construction. */
  acknowledgedMs: number
  /** The most recent samples, oldest first. Invariant: there is at least one. */
  #samples: readonly Sample[]
  /** The last sample at which the group was keeping up. */
  #calm: Sample
  readonly #arrivedAtStart: number
  #failedMs: number | undefined
  #sessionEndsMs: readonly number[] = []
  #peak = 0
  #behindMs = 0
  readonly #usual = { ms: 0, arrived: 0, settled: 0, failed: 0, timed: 0, handlerMs: 0 }

  constructor(nowMs: number, arrived: number) {
    this.acknowledgedMs = nowMs
    this.#arrivedAtStart = arrived
    this.#calm = this.#sample(nowMs, arrived)
    this.#samples = [this.#calm]
  }

  /** Returns the time since the last acknowledgement, if this leader has seen one. */
  sinceAckMs(nowMs: number): number | undefined {
    return this.handled > this.dead ? nowMs - this.acknowledgedMs : undefined
  }

  /** Counts a failed attempt. Sessions that end within one second of each other count as a single session failure. */
  attemptFailed(nowMs: number, endedWithSession: boolean): void {
    this.failed += 1
    this.#failedMs = nowMs
    const lastMs = this.#sessionEndsMs.at(-1)
    if (endedWithSession && (lastMs === undefined || nowMs - lastMs >= spanMsMin))
      this.#sessionEndsMs = [...this.#sessionEndsMs, nowMs].slice(-sessionEndsMax)
  }

  /** Called periodically. `queued` is the number of records that wait for a handler. */
  tick(nowMs: number, arrived: number, queued: number, handlerMs: number | undefined): void {
    const last = required(this.#samples.at(-1), 'a flow has at least one sample')
    const sample = this.#sample(nowMs, arrived)
    if (nowMs - last.atMs < spanMsMin) return
    const { arrival } = ratesBetween(last, sample)
    const isCalm = queued <= Math.max(1, arrival)
    if (isCalm && this.#calm === last) this.#learn(last, sample, handlerMs)
    if (isCalm) this.#calm = sample
    // The interval is capped, because an idle group is ticked rarely and was not behind for most of it.
    this.#behindMs = isCalm ? 0 : this.#behindMs + Math.min(nowMs - last.atMs, nowSpanMs / 2)
    this.#peak = isCalm ? 0 : Math.max(this.#peak, arrival)
    this.#samples = [...this.#samples.slice(-2), sample]
  }

  facts(nowMs: number, arrived: number): FlowFacts {
    const sample = this.#sample(nowMs, arrived)
    const old = this.#samples.filter(({ atMs }) => nowMs - atMs >= spanMsMin)
    const from = old.find(({ atMs }) => nowMs - atMs <= nowSpanMs) ?? old.at(-1) ?? sample
    const now = from === sample ? undefined : ratesBetween(from, sample)
    const [handled, passedOver] = [
      sample.handled - from.handled,
      sample.passedOver - from.passedOver,
    ]
    const work = now && now.arrival * (passedOver === 0 ? 1 : handled / (handled + passedOver))
    const peak = Math.max(this.#peak, now?.arrival ?? 0)
    const sums = this.#usual
    const { ms, timed, handlerMs } = sums
    const usual = ms === 0 ? undefined : ratesOf(sums.arrived, sums.settled, sums.failed, ms)
    const calm = this.#calm
    const [dead, expired] = [sample.dead - from.dead, sample.expired - from.expired]
    const acknowledged = handled - dead
    const spanMs = Math.max(spanMsMin, Math.min(nowMs - from.atMs, nowSpanMs))
    return {
      now,
      work,
      usual,
      usualHandlerMs: timed > 0 ? handlerMs / timed : undefined,
      peak,
      behindMs: this.#behindMs,
      excess: usual && arrived - calm.arrived - (usual.arrival * (nowMs - calm.atMs)) / 1000,
      attemptRate: (1000 * (acknowledged + sample.failed - from.failed)) / spanMs,
      outcomes: { acknowledged, dead, expired, filtered: passedOver - expired },
      sinceAckMs: nowMs - this.acknowledgedMs,
      hasAck: sample.handled > sample.dead,
      acksAgoMs: [...this.#samples, sample]
        .filter((each) => each.handled > each.dead)
        .map(({ acknowledgedMs }) => nowMs - acknowledgedMs),
      sinceFailureMs: this.#failedMs === undefined ? undefined : nowMs - this.#failedMs,
      totals: {
        everAcknowledged: sample.handled - sample.dead,
        everFiltered: sample.passedOver - sample.expired,
      },
      sessionEnds: this.#recentSessionEnds(nowMs),
    }
  }

  #recentSessionEnds(nowMs: number): number {
    const endsAgoMs = this.#sessionEndsMs.map((ms) => nowMs - ms)
    const isRecent = endsAgoMs.some((ms) => ms <= lastSessionEndMs)
    return isRecent ? endsAgoMs.filter((ms) => ms <= sessionEndsSpanMs).length : 0
  }

  #learn(from: Sample, to: Sample, handlerMs: number | undefined): void {
    const usual = this.#usual
    // Skip the interval in which the first record arrived. It was partly idle, so it would lower the usual rate
    // and make a steady load look like a burst.
    if (from.arrived === this.#arrivedAtStart) return
    const handled = to.handled - from.handled
    const ms = Math.min(to.atMs - from.atMs, usualSpanMs)
    const kept = Math.min(1, (usualSpanMs - ms) / (usual.ms || 1))
    usual.ms = kept * usual.ms + ms
    usual.arrived = kept * usual.arrived + to.arrived - from.arrived
    usual.settled = kept * usual.settled + handled + to.passedOver - from.passedOver
    usual.failed = kept * usual.failed + to.failed - from.failed
    if (handlerMs === undefined) return
    usual.timed = kept * usual.timed + handled
    usual.handlerMs = kept * usual.handlerMs + handled * handlerMs
  }

  #sample(atMs: number, arrived: number): Sample {
    return {
      atMs,
      arrived,
      handled: this.handled,
      passedOver: this.passedOver,
      failed: this.failed,
      dead: this.dead,
      expired: this.expired,
      acknowledgedMs: this.acknowledgedMs,
    }
  }
}

/**
 * Returns the rates between two samples. The interval is capped: an idle group is sampled rarely until a
 * record arrives, so everything that happened in a long interval happened at its end.
 */
function ratesBetween(from: Sample, to: Sample): Rates {
  const settled = to.handled + to.passedOver - from.handled - from.passedOver
  const ms = Math.min(to.atMs - from.atMs, nowSpanMs)
  return ratesOf(to.arrived - from.arrived, settled, to.failed - from.failed, ms)
}

function ratesOf(arrived: number, settled: number, failed: number, ms: number): Rates {
  return {
    arrival: (1000 * arrived) / ms,
    settle: (1000 * settled) / ms,
    failure: (1000 * failed) / ms,
  }
}
