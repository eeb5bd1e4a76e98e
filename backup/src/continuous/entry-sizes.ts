// Estimates how large the entries are that each log has received lately, from how it has grown between two listings.
import { limits } from '@quorate/node/limits/limits'
import { type ShardId, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { committedIn, type Listing, sizeOfLog } from '../online/listing.ts'

export class EntrySizes {
  /** Invariant: only the logs of the newest listing are here. */
  #bytes = new Map<ShardKey, number>()

  /** A log that has not grown, or has shrunk through retention, keeps its earlier estimate. */
  update(before: Listing, after: Listing): void {
    const known = this.#bytes
    this.#bytes = new Map()
    for (const [key, log] of after.logs) {
      const old = before.logs.get(key) ?? log
      const grownBytes = sizeOfLog(log) - sizeOfLog(old)
      const entries = Math.max(1, committedIn(log) - committedIn(old))
      const bytes = grownBytes > 0 ? grownBytes / entries : known.get(key)
      if (bytes !== undefined) this.#bytes.set(key, bytes)
    }
  }

  /** Returns the estimated size of one entry. An entry of an unknown size counts as a whole reply. */
  of(shard: ShardId): number {
    return this.#bytes.get(shardKey(shard)) ?? limits.backupPieceBytes
  }
}
