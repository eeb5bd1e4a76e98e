// Applies backpressure to the non-idempotent Kafka producers of one partition. A busy partition must not refuse their
// batches: later batches would overtake the retry, and with `acks=0` there is no retry. The batches wait in this queue
// instead. Only a limited amount, the window, is in flight at a time, so the partition has room for other writes.

import { limits } from '../../limits/limits.ts'
import type { TaskHost } from '../../scheduling/task.ts'

/** Bounds the number of small batches in the window, so that they cannot fill the partition's mailbox. */
const batchesMax = 1024

interface WindowedWrite {
  readonly bytes: number
  /** Sends the batch to the partition. It must call `answered` exactly once. */
  start(answered: () => void): void
}

export class WriteWindow {
  readonly #host: TaskHost
  /** The writes that have not been started, oldest first. */
  readonly #waiting = new Set<WindowedWrite>()
  #waitingBytes = 0
  readonly #inFlight = { batches: 0, bytes: 0 }
  #isScheduled = false

  constructor(host: TaskHost) {
    this.#host = host
  }

  /** Starts a write after all earlier ones, once the window has room. Returns false if too many bytes are waiting. */
  add(write: WindowedWrite): boolean {
    if (this.#waitingBytes >= limits.kafkaWaitingBytesMax) return false
    this.#waiting.add(write)
    this.#waitingBytes += write.bytes
    this.#startWaiting()
    return true
  }

  #startWaiting(): void {
    const inFlight = this.#inFlight
    for (const write of this.#waiting) {
      if (inFlight.batches >= batchesMax || inFlight.bytes >= limits.kafkaWindowBytes) return
      this.#waiting.delete(write)
      this.#waitingBytes -= write.bytes
      inFlight.batches += 1
      inFlight.bytes += write.bytes
      write.start(() => this.#answered(write))
    }
  }

  #answered({ bytes }: WindowedWrite): void {
    this.#inFlight.batches -= 1
    this.#inFlight.bytes -= bytes
    if (this.#isScheduled || this.#waiting.size === 0) return
    // Start the next writes from a timer, because this method runs inside the partition's actor. If the actor is
    // stopping, it would drop a write that is sent now without answering it.
    this.#isScheduled = true
    this.#host.after(0, () => {
      this.#isScheduled = false
      this.#startWaiting()
    })
  }
}
