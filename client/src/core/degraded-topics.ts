// Topics whose leaders have just said that the cluster is degraded. Until trying again is of use, further
// sends to them are refused here: a refusal that costs the nodes nothing is what gives them room. Told by
// delivery.ts, asked by producer-core.ts.
import type { Clock } from '@quorate/actors'
import { QuorateError } from '@quorate/protocol'

interface Refusal {
  readonly error: QuorateError
  untilMs: number
  /** Refused here meanwhile. */
  bytes: number
  /** One record is on its way to ask. */
  isProbed: boolean
}

/** Of a producer that sends more, one record asks first: all that come in a round trip would load the nodes. */
const floodBytes = 1024 * 1024
const probeMs = 100

export class DegradedTopics {
  readonly #clock: Clock
  readonly #refused = new Map<string, Refusal>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(topic: string, detail: string | undefined): void {
    const error = new QuorateError('QUORATE_DEGRADED', detail)
    const untilMs = this.#clock.monotonicMs() + error.retryAfterMs!
    this.#refused.set(topic, { error, untilMs, bytes: 0, isProbed: false })
  }

  refusalOf(topic: string, sizeBytes: number): QuorateError | undefined {
    const refusal = this.#refused.size === 0 ? undefined : this.#refused.get(topic)
    if (refusal === undefined) return undefined
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < refusal.untilMs) {
      refusal.bytes += sizeBytes
      return refusal.error
    }
    const floods = refusal.bytes >= floodBytes && nowMs < refusal.untilMs + probeMs
    if (refusal.isProbed || !floods) this.#refused.delete(topic)
    else Object.assign(refusal, { untilMs: nowMs + probeMs, isProbed: true })
    return undefined
  }
}
