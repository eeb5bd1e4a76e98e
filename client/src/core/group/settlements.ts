// Tracks the settlements (acks, failures and give-backs) of one session until the node has answered them.
// They are sent in the order in which they were made, even when they are resent, and are batched while
// earlier requests are in flight.
import type { Settlement, SettlementResult, SettleReply } from '@quorate/protocol'
import type { EndedRuns } from './ended-runs.ts'
import type { Lease, Settled, TopicMember } from './lease.ts'

/**
 * Once this many `settle` requests are in flight, the next one waits until it has `worthRecords` settlements
 * or `gatherMs` has passed.
 */
const requestsAtOnce = 2
const worthRecords = 64
const gatherMs = 5
const requestsMax = 32
const rangeRecordsMax = 256
/**
 * The maximum size of the settlements in one request. It leaves room in the payload for all members' credit
 * updates.
 */
const requestBytes = 512 * 1024
const [plainBytes, failureBytes] = [29, 551]

/**
 * The settlements of `count` records with consecutive tokens and offsets. It does not refer to their leases, so that the
 * records can be garbage collected while the node commits.
 */
export interface SettlementRange extends Settlement {
  readonly of: TopicMember
  /** The sequence number of the first settlement in its session, which keeps resent settlements in order. */
  readonly serial: number
  readonly done: Settled | undefined
  /** Invariant: it is 1, unless these are acks without `done`. */
  count: number
}

export class Settlements {
  readonly #endedRuns: EndedRuns
  readonly #out = new Set<readonly SettlementRange[]>()
  readonly #unsent: SettlementRange[] = []
  #unsentRecords = 0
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
    return this.#unsentRecords
  }

  /** When the next request may be sent. Infinity means that it must wait for a reply. */
  get dueMs(): number {
    const out = this.#out.size
    if (out >= (this.#isRepeating ? 1 : requestsMax)) return Number.POSITIVE_INFINITY
    const isWorth = out < requestsAtOnce || this.#unsentRecords >= worthRecords
    return isWorth && !this.#isRepeating ? Number.NEGATIVE_INFINITY : this.#sentMs + gatherMs
  }

  add(lease: Lease): void {
    this.#serial += 1
    this.#unsentRecords += 1
    const { member, partition, term, token, offset, kind, abandoned, afterMs, error, done } = lease
    const of = lease.run.member
    const serial = this.#serial
    of.unanswered += 1
    const last = this.#unsent.at(-1)
    if (last !== undefined && !this.#isRepeating && continues(last, lease)) last.count += 1
    else
      this.#unsent.push({
        member,
        partition,
        term,
        token,
        offset,
        kind,
        abandoned,
        afterMs,
        error,
        done,
        of,
        serial,
        count: 1,
      })
    if (lease.kind !== 'ack') this.#endedRuns.add(lease)
  }

  /** Removes and returns the settlements for the next request. */
  take(nowMs: number): SettlementRange[] {
    const unsent = this.#unsent
    if (this.#isRepeating) unsent.sort((one, other) => one.serial - other.serial)
    this.#isRepeating = false
    let count = 0
    for (let bytes = 0; count < unsent.length && bytes < requestBytes; count += 1) {
      const { kind, count: records } = unsent[count]!
      bytes += kind === 'ack' || kind === 'give-back' ? records * plainBytes : failureBytes
      this.#unsentRecords -= records
    }
    const request = unsent.splice(0, count)
    this.#out.add(request)
    this.#sentMs = nowMs
    return request
  }

  /** Applies the node's results, and empties `request`. */
  answered(request: SettlementRange[], { answers, results }: SettleReply): void {
    this.#out.delete(request)
    let position = 0
    for (const range of request) {
      let committed = 0
      while (committed < range.count && results[position + committed] === 'done') committed += 1
      if (committed === range.count) this.#apply(range, 'done', answers)
      else {
        for (let at = 0; at < range.count; at += 1)
          this.#apply(singleOf(range, at), results[position + at]!, answers)
      }
      position += range.count
    }
    // The discarded tables of a Set or Map keep their contents alive until a full garbage collection. That would
    // include the `done` callbacks, and through them the buffers in which their records arrived.
    request.length = 0
  }

  #apply(range: SettlementRange, result: SettlementResult, answers: number): void {
    if (result === 'retry') {
      this.#again(range)
      return
    }
    if (result === 'lost' || range.kind !== 'ack') this.#endedRuns.add(range, answers)
    if (result === 'lost') range.of.loseRun(range)
    finish(range, result === 'done')
  }

  repeat(request: readonly SettlementRange[]): void {
    this.#out.delete(request)
    for (const range of request) this.#again(range)
  }

  repeatAll(): void {
    for (const request of this.#out) this.repeat(request)
  }

  loseAll(): void {
    this.repeatAll()
    this.#unsentRecords = 0
    for (const range of this.#unsent.splice(0)) finish(range, false)
    this.#endedRuns.clear()
  }

  #again(range: SettlementRange): void {
    this.#unsent.push(range)
    this.#unsentRecords += range.count
    this.#isRepeating = true
  }
}

/** Whether the lease's settlement can be appended to the range. */
function continues(range: SettlementRange, lease: Lease): boolean {
  const { token, offset, count } = range
  if (lease.token !== token + count || lease.offset !== offset + count) return false
  if (range.kind !== 'ack' || lease.kind !== 'ack' || range.done || lease.done) return false
  const isSameLeader = range.partition === lease.partition && range.term === lease.term
  return isSameLeader && range.of === lease.run.member && count < rangeRecordsMax
}

function singleOf(range: SettlementRange, at: number): SettlementRange {
  const { token, offset, serial } = range
  return { ...range, token: token + at, offset: offset + at, serial: serial + at, count: 1 }
}

function finish({ of: member, count, done }: SettlementRange, committed: boolean): void {
  member.unanswered -= count
  if (member.unanswered === 0) member.owner.wake()
  done?.(committed)
}
