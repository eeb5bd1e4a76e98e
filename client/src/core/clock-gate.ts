// The cluster's clock for those who cannot wait in a callback, producers and streams: they ask, get
// nothing while it is not known, and are woken to ask again. Next stop: transact/cluster-clock.ts.
import type { QuorateError } from '@quorate/protocol'
import type { Environment } from './environment.ts'
import type { ClusterClock } from './transact/cluster-clock.ts'

/** A refusal answers all that has waited for it; then the cluster is asked again. */
const refusalMs = 1_000

export class ClockGate {
  readonly #environment: Environment
  readonly #clock: ClusterClock
  readonly #wake: () => void
  #isWaiting = false
  #refusal: { readonly error: QuorateError; readonly untilMs: number } | undefined

  constructor(environment: Environment, clock: ClusterClock, wake: () => void) {
    this.#environment = environment
    this.#clock = clock
    this.#wake = wake
  }

  /** Any reading will do, however old. */
  roughMs(): number | QuorateError | undefined {
    return this.#clock.isSupported ? this.#clock.nowMs() : this.nowMs()
  }

  /** Undefined: `wake` follows. */
  nowMs(): number | QuorateError | undefined {
    if (this.#isWaiting) return undefined
    const { host, limits } = this.#environment
    const askedMs = host.monotonicMs()
    if (this.#refusal !== undefined && askedMs < this.#refusal.untilMs) return this.#refusal.error
    let isLater = false
    this.#isWaiting = true
    this.#clock.doubtIfOld()
    this.#clock.whenKnown(askedMs + limits.callDeadlineMs, (error) => {
      this.#isWaiting = false
      if (error?.retriable === false)
        this.#refusal = { error, untilMs: host.monotonicMs() + refusalMs }
      if (isLater) this.#wake()
    })
    isLater = true
    return this.#isWaiting ? undefined : this.#clock.nowMs()
  }
}
