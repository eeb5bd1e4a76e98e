// Packs the batches that are ready to send into as few requests per node as possible, keeping each partition's
// order. Partitions that resend a batch do not share a request with those that send only new batches. A request
// is answered as a whole, so a failing partition would otherwise delay healthy ones.
import { maxWriteItems } from '@quorate/protocol'
import { shortList } from '@quorate/protocol/private'
import type { Batch } from './batch.ts'

/** An upper bound on the bytes that a request item needs in addition to its batch. */
const itemOverheadBytes = 64

export interface OutgoingRequest {
  readonly address: string
  readonly batches: readonly Batch[]
}

export class BatchOutbox {
  readonly #fresh = new Map<string, Batch[]>()
  #again: Map<string, Batch[]> | undefined

  /** Adds batches for one partition. Pass all that are ready in a single call, so that they stay in order. */
  add(address: string, batches: readonly Batch[]): void {
    if (batches.length === 0) return
    const again = batches.some((batch) => batch.last !== undefined)
    if (again) this.#again ??= new Map()
    const byAddress = again ? this.#again! : this.#fresh
    const waiting = byAddress.get(address)
    if (waiting === undefined) byAddress.set(address, [...batches])
    else waiting.push(...batches)
  }

  /** Returns requests of at most `maxBytes`. A larger batch gets a request of its own. */
  requests(maxBytes: number): OutgoingRequest[] {
    const requests = shortList<OutgoingRequest>()
    this.#again?.forEach((batches, address) => void pack(requests, address, batches, maxBytes))
    this.#fresh.forEach((batches, address) => void pack(requests, address, batches, maxBytes))
    return requests
  }
}

/** Adds the requests that carry one node's batches. */
function pack(
  requests: OutgoingRequest[],
  address: string,
  batches: readonly Batch[],
  maxBytes: number,
): void {
  let last: Batch[] | undefined
  let sizeBytes = 0
  for (const batch of batches) {
    const itemBytes = batch.bytes.byteLength + itemOverheadBytes
    if (last === undefined || sizeBytes + itemBytes > maxBytes || last.length === maxWriteItems) {
      last = [batch]
      sizeBytes = 0
      requests.push({ address, batches: last })
    } else last.push(batch)
    sizeBytes += itemBytes
  }
}
