// Lowers the option `maxMessageBytes` of the topic with large records during the faults, and raises it again. One large
// record races with each lowering, and another one meets the lowered limit.
import { limits } from '@quorate/node/limits/limits'
import { maxKafkaBatchBytes, maxLargeBatchBytes } from '@quorate/protocol/private'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { largeTopic, mebibyte } from '../../simulator/plan/plan-large.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'

/** These are a limit that only small batches meet, the default, and one that some large records still meet. */
const loweredLimits = [2_000, maxKafkaBatchBytes, maxKafkaBatchBytes, 1.25 * mebibyte]
const callOptions = { deadlineMs: 2_000, repeatable: false }
const askAgainMs = 500
const raceMsMax = 200

interface LimitListener {
  sendLarge(): void
  changed(direction: 'lowered' | 'raised'): void
}

export class SizeLimitChanges {
  /** True from the first request to lower the limit. A node that lags may apply a lowered limit at any later time. */
  hasBegun = false
  /** True from a request to lower the limit until the cluster has confirmed that it is raised again. */
  isChanging = false
  /** True from the confirmation of a lowering until the request to raise the limit. */
  isLowered = false
  readonly #cluster: SimulatedCluster
  readonly #client: SimulatedClient
  readonly #listener: LimitListener
  #isStopped = false
  /** The simulated time until which a request to lower the limit can still take effect after it has timed out. */
  #lateUntilMs = 0

  constructor(cluster: SimulatedCluster, client: SimulatedClient, listener: LimitListener) {
    this.#cluster = cluster
    this.#client = client
    this.#listener = listener
  }

  /** Lowers and raises the limit `times` times, unless the faults end first. It is low for half of their duration. */
  start(times: number): void {
    const loweredMs = Math.ceil(this.#cluster.plan.workload.durationMs / (2 * times))
    const cycle = (left: number): void => {
      if (left === 0) return
      this.#within(loweredMs, () => {
        if (this.#isStopped) return
        this.isChanging = true
        this.#listener.sendLarge()
        this.#within(raceMsMax, () => this.#lowerAndRaise(loweredMs, () => cycle(left - 1)))
      })
    }
    cycle(times)
  }

  /** Begins no further lowering. One that has begun is still completed and undone. */
  stop(): void {
    this.#isStopped = true
  }

  #lowerAndRaise(loweredMs: number, done: () => void): void {
    const raise = (): void => {
      this.isLowered = false
      const lateMs = this.#lateUntilMs - this.#cluster.simulation.nowMs
      this.#alter(maxLargeBatchBytes, () => {
        // A timed-out request to lower the limit can still take effect, so raise the limit again after `#lateUntilMs`.
        if (lateMs > 0) {
          this.#client.host.setTimer(raise, lateMs)
          return
        }
        this.isChanging = false
        this.#listener.changed('raised')
        done()
      })
    }
    this.hasBegun = true
    this.#alter(loweredLimits[this.#below('limit', loweredLimits.length)]!, () => {
      this.isLowered = true
      this.#listener.changed('lowered')
      this.#listener.sendLarge()
      this.#client.host.setTimer(raise, loweredMs)
    })
  }

  #alter(maxMessageBytes: number, done: () => void): void {
    this.#client.call(
      'alter',
      largeTopic.name,
      { maxMessageBytes },
      callOptions,
      (_reply, error) => {
        if (error === undefined) {
          done()
          return
        }
        if (maxMessageBytes < maxLargeBatchBytes && error.outcome !== 'not-applied')
          this.#lateUntilMs = this.#cluster.simulation.nowMs + limits.adminTimeoutMs
        this.#client.host.setTimer(() => this.#alter(maxMessageBytes, done), askAgainMs)
      },
    )
  }

  #within(delayMsMax: number, run: () => void): void {
    this.#client.host.setTimer(run, this.#below('delay', delayMsMax))
  }

  #below(purpose: string, bound: number): number {
    return this.#cluster.simulation.random.integer(`size-limit/${purpose}`, bound)
  }
}
