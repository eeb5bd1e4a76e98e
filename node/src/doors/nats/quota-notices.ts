// Decides what quorate's own client is told about its user's quota. The client needs the produce rate to limit what it
// has in flight. It also needs to hear every second that its requests wait for a rate, or it would send them again.

import type { Direction } from '../../access/quotas.ts'

/**
 * The node tells a client at once that its sends or reads are throttled, unless it has said so within this time. The next
 * periodic sweep then tells it. The client pauses its delivery timeout for 2.5 s after each notice, which covers that delay.
 */
const quietMs = 1000

export class QuotaNotices {
  readonly #monotonicMs: () => number
  readonly #tell: (fields: Readonly<Record<string, unknown>>) => void
  /** The directions in which a request has waited since the last notice. */
  readonly #throttled = new Set<Direction>()
  readonly #toldMs = { produce: Number.NEGATIVE_INFINITY, consume: Number.NEGATIVE_INFINITY }
  #toldRate = Number.POSITIVE_INFINITY

  /** `tell` sends an INFO with these fields, and with those of `rateFields`. */
  constructor(
    monotonicMs: () => number,
    tell: (fields: Readonly<Record<string, unknown>>) => void,
  ) {
    this.#monotonicMs = monotonicMs
    this.#tell = tell
  }

  /** Returns the fields that every INFO has if the user has this produce rate. */
  rateFields(rate: number): Readonly<Record<string, unknown>> {
    this.#toldRate = rate
    return rate === Number.POSITIVE_INFINITY ? {} : { quorate_produce_rate: rate }
  }

  throttled(direction: Direction): void {
    this.#throttled.add(direction)
    if (this.#monotonicMs() - this.#toldMs[direction] >= quietMs) this.#send()
  }

  /** Called about once a second, with the current produce rate. */
  sweep(rate: number): void {
    if (this.#throttled.size > 0) this.#send()
    else if (rate !== this.#toldRate) this.#tell({})
  }

  #send(): void {
    for (const direction of this.#throttled) this.#toldMs[direction] = this.#monotonicMs()
    this.#tell({ quorate_throttled: [...this.#throttled] })
    this.#throttled.clear()
  }
}
