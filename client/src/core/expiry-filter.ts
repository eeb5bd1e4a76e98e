// Whether a record that a stream is about to give has expired, by the cluster's clock. That is asked for
// only when a record has an expiry; in a cluster too old to tell it, nothing expires. Used by stream.ts.
import { expiryOf, neverMs, type RecordHeader } from '@quorate/protocol'
import type { ClientCore } from './client-core.ts'
import { ClockGate } from './clock-gate.ts'

export class ExpiryFilter {
  readonly #core: ClientCore
  readonly #gate: ClockGate
  #wasRefused = false

  constructor(core: ClientCore, wake: () => void) {
    this.#core = core
    this.#gate = new ClockGate(core.environment, core.clock, wake)
  }

  /** Undefined: not known before `wake` is called. */
  passes(topic: string, headers: readonly RecordHeader[]): boolean | undefined {
    const expiryMs = headers.length === 0 ? neverMs : expiryOf(headers)
    // Dead letters keep the headers that they had, and wait for a person.
    if (expiryMs === neverMs || topic.startsWith('$')) return true
    if (this.#wasRefused && !this.#core.clock.isSupported) return true
    const nowMs = this.#gate.nowMs()
    if (nowMs === undefined) return undefined
    if (typeof nowMs === 'number') return nowMs < expiryMs
    this.#wasRefused = true
    return true
  }
}
