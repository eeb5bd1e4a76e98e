// Backpressure for a producer: the limit on buffered bytes, and the sends that wait for space.
import type { Host } from '@quorate/actors'
import { Alarm } from '../base/alarm.ts'
import { Queue } from '../base/queue.ts'
import type { Entry } from './batch.ts'

/** Counts the bytes of a producer's unsettled records, including a fixed overhead for each. */
export class BufferSpace {
  readonly #mostBytes: number
  readonly #overheadBytes: number
  /** The bytes of the records that are admitted and not yet settled. */
  usedBytes = 0

  constructor(mostBytes: number, overheadBytes: number) {
    this.#mostBytes = mostBytes
    this.#overheadBytes = overheadBytes
  }

  /** Whether a record fits now. A record larger than the whole buffer fits when the buffer is empty. */
  fits(sizeBytes: number): boolean {
    return (
      this.usedBytes === 0 || this.usedBytes + sizeBytes + this.#overheadBytes <= this.#mostBytes
    )
  }

  take(sizeBytes: number): void {
    this.usedBytes += sizeBytes + this.#overheadBytes
  }

  release(sizeBytes: number): void {
    this.usedBytes -= sizeBytes + this.#overheadBytes
  }
}

/** A FIFO queue of the sends that are waiting for buffer space. Each waits for at most `timeoutMs`. */
export class WaitingSends {
  readonly #host: Host
  readonly #timeoutMs: number
  readonly #late: (entries: readonly Entry[]) => void
  readonly #entries = new Queue<Entry>()
  /** The timer for the deadline of the first waiting send. */
  readonly #alarm: Alarm
  /** The total size of the waiting records. */
  bytes = 0

  /** `late` is called with the sends that have waited for `timeoutMs`, which may be infinite. */
  constructor(host: Host, timeoutMs: number, late: (entries: readonly Entry[]) => void) {
    this.#host = host
    this.#timeoutMs = timeoutMs
    this.#late = late
    this.#alarm = new Alarm(host, () => this.#expire())
  }

  get length(): number {
    return this.#entries.length
  }

  get first(): Entry | undefined {
    return this.#entries.peek()
  }

  push(entry: Entry): void {
    this.#entries.push(entry)
    this.bytes += entry.sizeBytes
    if (this.#timeoutMs === Number.POSITIVE_INFINITY) return
    entry.deadlineMs = this.#host.monotonicMs() + this.#timeoutMs
    this.#alarm.at(this.first!.deadlineMs)
  }

  take(): Entry | undefined {
    const entry = this.#entries.take()
    this.bytes -= entry?.sizeBytes ?? 0
    return entry
  }

  remove(entry: Entry): void {
    const before = this.length
    this.#entries.filter((each) => each !== entry)
    if (this.length < before) this.bytes -= entry.sizeBytes
  }

  /** Removes and returns all waiting sends. */
  clear(): Entry[] {
    this.#alarm.clear()
    const all = [...this.#entries]
    this.#entries.filter(() => false)
    this.bytes = 0
    return all
  }

  #expire(): void {
    const late: Entry[] = []
    const nowMs = this.#host.monotonicMs()
    while (this.first !== undefined && this.first.deadlineMs <= nowMs) late.push(this.take()!)
    if (late.length > 0) this.#late(late)
    if (this.first !== undefined) this.#alarm.at(this.first.deadlineMs)
  }
}
