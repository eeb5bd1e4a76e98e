// Packs the batches that are ready to send into as few requests per node as possible, keeping each partition's
// order. Partitions that resend a batch do not share a request with those that send only new batches. A request
// is answered as a whole, so a failing partition would otherwise delay healthy ones.
import { maxWriteItems } from '@quorate/protocol'
import type { Batch } from './batch.ts'

/** An upper bound on the bytes that a request item needs in addition to its batch. */
const itemOverheadBytes = 64

export interface OutgoingRequest {
  readonly address: string
  readonly batches: readonly Batch[]
}

export class BatchOutbox {
  readonly #fresh = new Map<string, Batch[]>()
  readonly #again = new Map<string, Batch[]>()

  /** Adds batches for one partition. Pass all that are ready in a single call, so that they stay in order. */
  add(address: string, batches: readonly Batch[]): void {
    if (batches.length === 0) return
    const again = batches.some((batch) => batch.last !== undefined)
    const byAddress = again ? this.#again : this.#fresh
    const waiting = byAddress.get(address)
    if (waiting === undefined) byAddress.set(address, [...batches])
    else waiting.push(...batches)
  }

  /** Yields requests of at most `maxBytes`. A larger batch gets a request of its own. */
  *requests(maxBytes: number): Iterable<OutgoingRequest> {
    for (const byAddress of [this.#again, this.#fresh]) {
      for (const [address, batches] of byAddress) {
        for (const packed of pack(batches, maxBytes)) yield { address, batches: packed }
      }
    }
  }
}

function pack(batches: readonly Batch[], maxBytes: number): Batch[][] {
  const requests: Batch[][] = []
  let last: Batch[] = []
  let sizeBytes = 0
  for (const batch of batches) {
    const itemBytes = batch.bytes.byteLength + itemOverheadBytes
    const full = sizeBytes + itemBytes > maxBytes || last.length === maxWriteItems
    if (requests.length === 0 || full) {
      last = []
      sizeBytes = 0
      requests.push(last)
    }
    last.push(batch)
    sizeBytes += itemBytes
  }
  return requests
}
