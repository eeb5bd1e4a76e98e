// Keeps what the nodes say about the quota of this client's user. A node gives the user's produce rate in its INFO, and
// sends an INFO every second while it makes requests wait for a rate. Such requests do not time out, because the node
// is alive and sending them again would only lengthen the wait.
import { apiSubject, heldLimits } from '@quorate/protocol'
import type { Link } from '../../transport/link.ts'
import type { CoreEnvironment } from '../base/environment.ts'

type RateDirection = 'produce' | 'consume'

const directions: Record<RateDirection, { subjects: readonly string[]; slowed: string }> = {
  produce: { subjects: [apiSubject('write'), apiSubject('transact')], slowed: 'sends' },
  consume: { subjects: [apiSubject('fetch')], slowed: 'reads' },
}

/** A node counts as slowing the client for this long after it has said so. */
export const slowedForMs = 2_500
/** A producer may have the bytes of this much time in flight at a node, so that few of its requests wait there. */
const windowMs = 500
/** The largest window. It is half of what a node keeps waiting for one user. */
const windowBytesMax = 2 * 1024 * 1024
/** The time that a transaction allows for the other sends of its user, while a node is slowing them. */
const othersMs = 30_000

export class NodeQuotas {
  readonly #environment: CoreEnvironment
  /** The produce rate in bytes per second, for each address whose node has one. */
  readonly #rates = new Map<string, number>()
  /** When each node last said that requests wait, by address. */
  readonly #slowedMs = { produce: new Map<string, number>(), consume: new Map<string, number>() }

  constructor(environment: CoreEnvironment) {
    this.#environment = environment
  }

  /** True if a node has given a produce rate. */
  get limitsSends(): boolean {
    return this.#rates.size > 0
  }

  /**
   * Returns the timeout of a transaction, with the time added for which the produce rate may make it wait. `bytes` is the
   * size of its records and of those ahead of it. The time is added in advance, because a transaction's id has its deadline.
   */
  transactionTimeoutMs(timeoutMs: number, bytes: number): number {
    if (!this.limitsSends) return timeoutMs
    const ownMs = Math.ceil((2000 * bytes) / Math.min(...this.#rates.values()))
    const extraMs = ownMs + (this.isSlowing('produce') ? othersMs : 0)
    return Math.min(timeoutMs + extraMs, heldLimits.timeoutMs)
  }

  /** Reads an INFO. `link` is undefined if it has not opened yet. */
  informed(address: string, info: Readonly<Record<string, unknown>>, link: Link | undefined): void {
    const { quorate_produce_rate: rate, quorate_throttled: throttled } = info
    if (typeof rate === 'number' && rate > 0) this.#rates.set(address, rate)
    else this.#rates.delete(address)
    if (!Array.isArray(throttled)) return
    for (const direction of ['produce', 'consume'] as const) {
      if (!throttled.includes(direction)) continue
      link?.restartTimeouts?.(directions[direction].subjects)
      if (this.#slowedMs[direction].size === 0) this.#warn(address, direction)
      this.#slowedMs[direction].set(address, this.#environment.host.monotonicMs())
    }
  }

  /** Returns true if the node at this address, or any node if there is no address, is making requests wait. */
  isSlowing(direction: RateDirection, address?: string): boolean {
    const slowedMs = this.#slowedMs[direction]
    if (slowedMs.size === 0) return false
    const lastMs = address === undefined ? Math.max(...slowedMs.values()) : slowedMs.get(address)
    return lastMs !== undefined && this.#environment.host.monotonicMs() - lastMs < slowedForMs
  }

  /** Returns the bytes that a producer may have in flight at this address. One batch is always allowed. */
  windowBytes(address: string): number {
    const rate = this.#rates.get(address)
    if (rate === undefined) return Number.POSITIVE_INFINITY
    // A high rate needs a larger window to be reached, and the limit matters only once requests wait.
    const bytes = (rate * windowMs) / 1000
    return this.isSlowing('produce', address) ? Math.min(bytes, windowBytesMax) : bytes
  }

  #warn(address: string, direction: RateDirection): void {
    this.#environment.warn?.(
      'QUORATE_OVERLOADED',
      `${address} is slowing this client's ${directions[direction].slowed}, because its user has reached its ` +
        `${direction} rate. Nothing is lost. An administrator can raise the rate with \`quorate user quota\``,
    )
  }
}
