// Reads a leader's log forwards for one task, many batches at a time, and walks each only when it is asked
// for. It keeps one read and one walked batch. Used by the walks of selections, and by traces.
import { QuorateError } from '@quorate/protocol'
import { batchesOf, type ReadableBatch } from '../../storage/log/compound-entry.ts'
import { type ReadyBatch, walked } from '../delivery/partition-batches.ts'
import type { Leadership } from '../leader-service.ts'
import { readFailure } from '../read-failure.ts'
import { firstThat } from '../tables/first-that.ts'

const readBytes = 512 * 1024
/** Inflating holds the event loop, and what is taken from a batch keeps all of it. */
const walkedBytesMax = 4 * 1024 * 1024

export class LogReading {
  readonly #leadership: Leadership
  #batches: readonly ReadableBatch[] = []
  #last: ReadyBatch | undefined
  /** Since `read`. */
  #walkedBytes = 0

  constructor(leadership: Leadership) {
    this.#leadership = leadership
  }

  /** Undefined: `read` comes first. */
  at(offset: number): ReadyBatch | undefined {
    const last = this.#last
    if (last !== undefined && offset >= last.from && offset < last.to) return last
    const stored = this.#storedAt(offset)
    if (stored === undefined || this.#walkedBytes >= walkedBytesMax) return undefined
    const records = walked(stored)
    this.#walkedBytes += records?.bytes.byteLength ?? walkedBytesMax
    this.#last = { from: stored.baseOffset, to: stored.nextOffset, records }
    return this.#last
  }

  /** After it, in a turn of the partition, `at` gives the batch of this offset. */
  read(offset: number, done: (error?: QuorateError) => void): void {
    const { host, runLater } = this.#leadership
    this.#walkedBytes = 0
    if (this.#storedAt(offset) !== undefined) {
      runLater(done)
      return
    }
    host.log.read(
      { offset },
      { index: host.applied, bytes: readBytes },
      (error, _before, entries) => {
        runLater(() => {
          this.#batches = error === undefined ? entries.flatMap(batchesOf) : []
          if (error !== undefined) done(new QuorateError(readFailure(error, host), error.message))
          else if (this.#storedAt(offset) !== undefined) done()
          else done(new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', `${offset}`))
        })
      },
    )
  }

  forget(): void {
    this.#batches = []
    this.#last = undefined
  }

  #storedAt(offset: number): ReadableBatch | undefined {
    const found = this.#batches[firstThat(this.#batches, ({ nextOffset }) => nextOffset > offset)]
    return found !== undefined && found.baseOffset <= offset ? found : undefined
  }
}
