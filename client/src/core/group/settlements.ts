// Tracks the settlements (acks, failures and give-backs) of one session until the node has answered them.
// They are sent in the order in which they were made, even when they are resent, and are batched while
// earlier requests are in flight.
import type { SettleReply } from '@quorate/protocol'
import type { EndedRuns } from './ended-runs.ts'
import type { Lease } from './lease.ts'

/**
 * Once this many `settle` requests are in flight, the next one waits until it has `worthRecords` settlements
 * or `gatherMs` has passed.
 */
const requestsAtOnce = 2
const worthRecords = 64
const gatherMs = 5
const requestsMax = 32
/**
 * The maximum size of the settlements in one request. It leaves room in the payload for all members' credit
 * updates.
 */
const requestBytes = 512 * 1024
const [plainBytes, failureBytes] = [29, 551]

export class Settlements {
  readonly #endedRuns: EndedRuns
  readonly #out = new Set<readonly Lease[]>()
  #unsent: Lease[] = []
  #serial = 0
  #sentMs = 0
  /**
   * Whether some settlements must be resent. Resending waits until all requests in flight are answered,
   * because later settlements for the same keys may need resending too.
   */
  #isRepeating = false

  constructor(endedRuns: EndedRuns) {
    this.#endedRuns = endedRuns
  }

  get unsent(): number {
    return this.#unsent.length
  }

  /** When the next request may be sent. Infinity means that it must wait for a reply. */
  get dueMs(): number {
    const out = this.#out.size
    if (out >= (this.#isRepeating ? 1 : requestsMax)) return Number.POSITIVE_INFINITY
    const isWorth = out < requestsAtOnce || this.#unsent.length >= worthRecords
    return isWorth && !this.#isRepeating ? Number.NEGATIVE_INFINITY : this.#sentMs + gatherMs
  }

  add(lease: Lease): void {
    this.#serial += 1
    lease.serial = this.#serial
    lease.run.member.unanswered += 1
    this.#unsent.push(lease)
    if (lease.kind !== 'ack') this.#endedRuns.add(lease)
  }

  /** Removes and returns the settlements for the next request. */
  take(nowMs: number): Lease[] {
    const unsent = this.#unsent
    if (this.#isRepeating) unsent.sort((one, other) => one.serial - other.serial)
    this.#isRepeating = false
    let count = 0
    for (let bytes = 0; count < unsent.length && bytes < requestBytes; count += 1) {
      const { kind } = unsent[count]!
      bytes += kind === 'ack' || kind === 'give-back' ? plainBytes : failureBytes
    }
    const request = unsent.splice(0, count)
    this.#out.add(request)
    this.#sentMs = nowMs
    return request
  }

  /** Applies the node's results, and empties `request`. */
  answered(request: Lease[], { answers, results }: SettleReply): void {
    this.#out.delete(request)
    for (let position = 0; position < request.length; position += 1) {
      const lease = request[position]!
      const result = results[position]
      if (result === 'retry') {
        this.#again(lease)
        continue
      }
      if (result === 'lost' || lease.kind !== 'ack') this.#endedRuns.add(lease, answers)
      if (result === 'lost') lease.run.member.loseRun(lease)
      finish(lease, result === 'done')
    }
    // The discarded tables of a Set or Map keep their contents alive until a full garbage collection. That would
    // include these leases, and through them the buffers in which their records arrived.
    request.length = 0
  }

  repeat(request: readonly Lease[]): void {
    this.#out.delete(request)
    for (const lease of request) this.#again(lease)
  }

  repeatAll(): void {
    for (const request of this.#out) this.repeat(request)
  }

  loseAll(): void {
    this.repeatAll()
    for (const lease of this.#unsent.splice(0)) finish(lease, false)
    this.#endedRuns.clear()
  }

  #again(lease: Lease): void {
    this.#unsent.push(lease)
    this.#isRepeating = true
  }
}

function finish(lease: Lease, committed: boolean): void {
  const { member } = lease.run
  member.unanswered -= 1
  if (member.unanswered === 0) member.owner.wake()
  lease.done?.(committed)
}
