// Lets the partitions of a stream take turns at fetching large records. A fetch returns at least one whole batch, so
// fetching all partitions at once could buffer 17 MiB for each, and would make the node read batches that it cannot send.

import type { FetchReply } from '@quorate/protocol'
import { maxFrameBytes } from '@quorate/protocol/private'
import type { PartitionReader } from './partition-reader.ts'

const fetchesMax = 2

export class LargeTurns {
  /** The partitions whose next batch is probably large, starting with the one that has waited longest. */
  readonly #readers = new Set<PartitionReader>()

  get readers(): readonly PartitionReader[] {
    return [...this.#readers]
  }

  has(reader: PartitionReader): boolean {
    return this.#readers.has(reader)
  }

  mayFetch(reader: PartitionReader): boolean {
    if (!this.#readers.has(reader)) return true
    return this.readers.filter(({ attempt }) => attempt !== undefined).length < fetchesMax
  }

  /** Notes the answer to a fetch. Returns true if that fetch had a turn, which another partition may now take. */
  answered(reader: PartitionReader, reply: FetchReply | undefined): boolean {
    // A node refuses a large reply while it is still sending others.
    const isRefused = reply?.error === 'QUORATE_OVERLOADED' && this.#readers.size > 0
    const isLarge = isRefused || (reply?.batches.byteLength ?? 0) > maxFrameBytes
    const hadTurn = this.#readers.delete(reader)
    if (isLarge) this.#readers.add(reader)
    return hadTurn
  }
}
