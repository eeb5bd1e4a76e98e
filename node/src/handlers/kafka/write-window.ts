// Applies backpressure to the Kafka batches without idempotence that go to one partition. A busy partition must not
// refuse such a batch: the producer's later batches would overtake it, and with `acks=0` it would be lost. The batches
// wait here instead, and only a window of them is at the partition, which therefore has room for other writes.

import type { TaskHost } from '../../api/task.ts'
import { limits } from '../../limits/limits.ts'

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
    // This runs inside the partition's actor. If that is stopping, it would drop a new write without an answer.
    this.#isScheduled = true
    this.#host.after(0, () => {
      this.#isScheduled = false
      this.#startWaiting()
    })
  }
}
