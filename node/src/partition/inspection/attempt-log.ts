// Remembers the most recent failed attempts at this node, for traces and listings. The replicated cursor
// keeps only the number of attempts and the last error. The records that failed longest ago are evicted
// first.
import type { FailedAttempt } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { oldestKey } from '../../observe/invariants.ts'

export interface RecordOfGroup {
  readonly groupId: number
  readonly partition: number
  readonly offset: number
}

export interface AttemptHistory {
  /** The monotonic time at which the record's first attempt began, if this node saw it. */
  readonly firstMs: number | undefined
  readonly failures: readonly FailedAttempt[]
  /** The monotonic times of the first, the second and the latest failure that this node has seen. */
  readonly failedMs: readonly number[]
  /**
   * True if another record of the partition was acknowledged between two failures of this one. The first
   * backoff does not count, because calls that began before an outage may still succeed during it.
   */
  readonly failsAlone: boolean
}

/**
 * When an attempt began and ended, in monotonic time, and how long before its end the group last acknowledged
 * a record.
 */
export interface AttemptTimes {
  readonly startedMs: number
  readonly endedMs: number
  readonly sinceAckMs: number | undefined
}

const ofRecordMax = 10

export class AttemptLog {
  readonly #byRecord = new Map<string, AttemptHistory>()
  #size = 0

  add(record: RecordOfGroup, failure: FailedAttempt, times: AttemptTimes): void {
    const { startedMs, endedMs, sinceAckMs = Number.POSITIVE_INFINITY } = times
    const key = keyOf(record)
    const before = this.#byRecord.get(key)
    const failures = [...(before?.failures ?? []), failure].slice(-ofRecordMax)
    const earlier = failure.attempt === 1 ? undefined : before
    const earlierMs = earlier?.failedMs ?? []
    const followsAck = failure.attempt > 2 && endedMs - sinceAckMs > (earlierMs.at(-1) ?? endedMs)
    this.#delete(key)
    this.#byRecord.set(key, {
      firstMs: failure.attempt === 1 ? startedMs : before?.firstMs,
      failures,
      failedMs: [...earlierMs.slice(0, 2), endedMs],
      failsAlone: followsAck || (earlier?.failsAlone ?? false),
    })
    this.#size += failures.length
    while (this.#size > limits.failedAttemptsMax) this.#delete(oldestKey(this.#byRecord))
  }

  of(record: RecordOfGroup): AttemptHistory | undefined {
    return this.#byRecord.get(keyOf(record))
  }

  #delete(key: string): void {
    this.#size -= this.#byRecord.get(key)?.failures.length ?? 0
    this.#byRecord.delete(key)
  }
}

function keyOf({ groupId, partition, offset }: RecordOfGroup): string {
  return `${groupId}/${partition}/${offset}`
}
