// Tells the resend of a transactional batch from other records with the same sequence numbers. Some clients, such as
// kafkajs, reuse the numbers of a batch that they have given up. If a late copy of that batch joins their next
// transaction, the partition takes the new batch for a resend, and the client would commit the wrong records.

import {
  batchHeaderBytes,
  type Chunks,
  crc32c,
  readBatchHeader,
  sliceChunks,
} from '@quorate/protocol'
import { RecentValues } from '@quorate/protocol/private'
import { type ShardId, shardKey } from '../../storage/log/log-entry.ts'

/** A node remembers at least this many batches, and at most twice as many. The new batch soon follows a late copy. */
const generationBatches = 8192

export class HeldContents {
  /** The checksum of each batch's records, by transaction, partition and sequence number. */
  readonly #checksums = new RecentValues<number>(generationBatches)

  /**
   * Notes a batch that its partition has held, or has taken for a resend. Returns false if the transaction has other
   * records under its sequence number.
   */
  note(transactionId: string, shard: ShardId, batch: Chunks): boolean {
    const key = `${transactionId} ${shardKey(shard)} ${readBatchHeader(batch).baseSequence}`
    // The header is left out, because kafkajs gives each attempt a new timestamp.
    const checksum = crc32c(sliceChunks(batch, batchHeaderBytes))
    return this.#checksums.see(key, checksum) === checksum
  }
}
