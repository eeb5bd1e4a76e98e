// The latest attempts that have failed at this node, for traces and lists: the log keeps only their number
// and the last error. The records that failed longest ago go first. Told by group-delivery.ts.
import type { FailedAttempt } from '@quorate/protocol'
import { limits } from '../../limits.ts'

export interface RecordOfGroup {
  readonly groupId: number
  readonly partition: number
  readonly offset: number
}

export interface Attempts {
  /** Monotonic time at which its first attempt began, if that was here. */
  readonly firstMs: number | undefined
  readonly failures: readonly FailedAttempt[]
}

const ofRecordMax = 10

export class AttemptLog {
  readonly #byRecord = new Map<string, Attempts>()
  #size = 0

  /** `startedMs`: monotonic. */
  add(record: RecordOfGroup, failure: FailedAttempt, startedMs: number): void {
    const key = keyOf(record)
    const before = this.#byRecord.get(key)
    const failures = [...(before?.failures ?? []), failure].slice(-ofRecordMax)
    this.#delete(key)
    this.#byRecord.set(key, {
      firstMs: failure.attempt === 1 ? startedMs : before?.firstMs,
      failures,
    })
    this.#size += failures.length
    while (this.#size > limits.failedAttemptsMax) this.#delete(this.#byRecord.keys().next().value!)
  }

  of(record: RecordOfGroup): Attempts | undefined {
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
