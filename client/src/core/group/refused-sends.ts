// Makes messages wait while the cluster refuses the records that their handlers have sent. A missing grant, a full
// disk or an unavailable partition is not the fault of the message. Counting it as a failed attempt would turn every
// message into a dead letter, so the consumer keeps the lease and tries the records again.
import type { QuorateError } from '@quorate/protocol'
import { RetryBackoff } from '../base/backoff.ts'
import type { CoreEnvironment } from '../base/environment.ts'
import { Waiters } from '../base/waiters.ts'
import { groupLimits } from './group-limits.ts'
import type { Lease, Work } from './lease.ts'

/**
 * Reports whether an operator or the passing of time can remove the cause of a refusal. An unknown topic does not
 * count, because its name may come from the message, and waiting would then block the message's key for ever.
 */
export function isDeploymentFault({ code, retriable }: QuorateError): boolean {
  return retriable || code === 'QUORATE_PERMISSION' || code === 'QUORATE_UNSUPPORTED'
}

export interface RefusalListener {
  /** Whether the consumer is paused or closing. It then gives a refused message back instead of waiting. */
  isPaused(): boolean
  giveBack(lease: Lease, why: string): void
  /** Called when none of the messages of a handler call is waiting any longer. */
  resumed(work: Work): void
}

interface Wait {
  readonly lease: Lease
  readonly backoff: RetryBackoff
  readonly why: string
  readonly untilMs: number
  readonly retry: () => void
}

export class RefusedSends {
  readonly #environment: CoreEnvironment
  readonly #group: string
  readonly #listener: RefusalListener
  /** The messages that have been refused and are not settled yet. There is at most one entry for each started lease. */
  readonly #waits = new Map<Lease, Wait>()
  /** The entries of `#waits` whose next try has not begun. */
  readonly #pausing: Waiters<Wait>
  #warnedMs = Number.NEGATIVE_INFINITY

  constructor(environment: CoreEnvironment, group: string, listener: RefusalListener) {
    this.#environment = environment
    this.#group = group
    this.#listener = listener
    this.#pausing = new Waiters(environment.host, ({ retry }) => retry())
  }

  /** Calls `retry` after a pause, unless the lease ends first. The caller must call `end` once it stops retrying. */
  wait(lease: Lease, error: QuorateError, retry: () => void): void {
    const why = `${error.code}: ${error.message}`
    if (this.#listener.isPaused()) {
      this.#listener.giveBack(lease, why)
      return
    }
    const { host, random } = this.#environment
    const backoff =
      this.#waits.get(lease)?.backoff ??
      new RetryBackoff(random, 'refused sends', groupLimits.refusedPauseMs)
    const wait: Wait = { lease, backoff, why, untilMs: host.monotonicMs() + backoff.next(), retry }
    this.#waits.set(lease, wait)
    this.#pausing.add(wait)
    lease.work!.refusal = why
    this.#warn(wait)
  }

  end(lease: Lease): void {
    const wait = this.#waits.get(lease)
    if (wait === undefined) return
    this.#waits.delete(lease)
    this.#pausing.delete(wait)
    const work = lease.work!
    if (work.leases.some((each) => this.#waits.has(each))) return
    work.refusal = undefined
    this.#listener.resumed(work)
  }

  /** Gives back the messages that are between two tries, so that closing the consumer does not wait for them. */
  giveBackAll(): void {
    for (const { lease, why } of this.#pausing.list()) {
      // Giving back one message also ends the leases of later messages with its key.
      if (this.#waits.has(lease)) this.#listener.giveBack(lease, why)
    }
  }

  #warn({ lease, why }: Wait): void {
    const { host, warn } = this.#environment
    if (host.monotonicMs() - this.#warnedMs < groupLimits.storeWarningMs) return
    this.#warnedMs = host.monotonicMs()
    warn?.(
      'QUORATE_CONSUMER_STALLED',
      `${this.#group}: ${lease.id} waits until the cluster accepts the records that its handler sent: ${why}`,
    )
  }
}
