// Limits the memory that the cached entries of all shards use together, by evicting the oldest
// first. Only entries that are committed and on disk can be evicted, so a shard without a quorum
// keeps its uncommitted entries in memory.
//
// Most entries are evicted much earlier, so that their buffers die young and a minor garbage
// collection frees them. Only a full collection can free the buffers that have passed through the
// whole cache. A busy log (see `busyShare`) moves its entries to a segment early, and they are
// evicted soon afterwards. The entries of other logs move only when their WAL file is full, so they
// are copied into a ring buffer (entry-ring.ts) when they are evicted.
import type { NodeProbe } from '../../observe/probes.ts'
import { EntryRing } from './entry-ring.ts'
import type { ShardLogState } from './shard-log.ts'

interface Share {
  readonly log: ShardLogState
  bytes: number
}

/** The maximum number of groups of entries (`Share`) that one call of `trim` may fail to evict before it gives up. */
const attemptsMax = 16
/** The fraction of the cache limit that the entries of dropped replicas may occupy before they are purged. */
const droppedShare = 1 / 8
/** Entries are evicted early only while the cache holds more than this fraction of its limit. */
const earlyFromShare = 1 / 4
/** Early eviction leaves each log about this fraction of the limit, for followers and consumers that are slightly behind. */
const recentShare = 1 / 16
/**
 * The factor by which the limit rises while large entries arrive. Two or three of them fill the usual cache, so they
 * would be evicted before they have moved to a segment, and the move would have to read them from the WAL.
 */
const widenedFactor = 3
/**
 * The size of the ring, as a multiple of the limit. By default it then holds as much as a WAL file, so that moves
 * to segments need not read the WAL.
 */
const ringFactor = 2
/** Entries are copied into the ring in rounds. A round ends when this fraction of the limit has been added. */
const roundShare = 1 / 16
/** A log is busy if its cached entries take more than this fraction of the limit. They are not copied, because they move soon. */
const busyShare = 1 / 16
/** The logs drop the tail records of overwritten copies whenever this fraction of the ring has been written. */
const sweepShare = 1 / 8

export class EntryCache {
  readonly ring: EntryRing
  readonly #bytesMax: number
  readonly #probe: NodeProbe
  readonly #evicted: (log: ShardLogState) => void
  #shares: Share[] = []
  #taken = 0
  #bytes = 0
  /** The number of bytes that may still be added before the limit returns to `#bytesMax`. */
  #widenedForBytes = 0
  /** The size of the cached entries that belong to dropped replicas but are still referenced from `#shares`. */
  #droppedBytes = 0
  /**
   * The bytes of each log that were evicted early, but whose shares are still queued. They count against the limit, so
   * that quiet logs lose their old entries too. A small entry can keep a much larger buffer in memory.
   */
  readonly #early = new Map<ShardLogState, number>()
  /** Invariant: this is the sum of `#early`. */
  #earlyBytes = 0
  /**
   * The queued share of each log whose last eviction has failed. It absorbs the log's other shares that fail. A log with a
   * hole can have thousands, which would otherwise use up the attempts of `trim` and keep other logs in memory too.
   */
  readonly #blocked = new Map<ShardLogState, Share>()
  /** The last index of each log that has added entries in the current round. */
  #current = new Map<ShardLogState, number>()
  #currentBytes = 0
  /** The last index of each log in the previous round. The entries up to it are copied when the current round ends. */
  #previous = new Map<ShardLogState, number>()
  /** The position of the newest copy of each log that may still have tail records for copies. */
  readonly #copied = new Map<ShardLogState, number>()
  /** The end of the ring at the last sweep. */
  #sweptAt = 0

  /** `evicted` is called after a log has lost entries, so that others who refer to them can drop them too. */
  constructor(
    bytesMax: number,
    probe: NodeProbe,
    evicted: (log: ShardLogState) => void = () => {},
  ) {
    this.#evicted = evicted
    this.#bytesMax = bytesMax
    this.#probe = probe
    this.ring = new EntryRing(Math.floor(ringFactor * bytesMax))
  }

  get bytes(): number {
    return this.#bytes
  }

  get limitBytes(): number {
    return this.#widenedForBytes > 0 ? widenedFactor * this.#bytesMax : this.#bytesMax
  }

  /** Raises the limit for a large entry, until enough other entries have been added to replace it. */
  widen(): void {
    this.#widenedForBytes = widenedFactor * this.#bytesMax
  }

  /** Accounts for entries that a log has added to memory. */
  added(log: ShardLogState, bytes: number): void {
    if (bytes === 0) return
    this.#bytes += bytes
    this.#widenedForBytes = Math.max(this.#widenedForBytes - bytes, 0)
    this.#shares.push({ log, bytes })
    this.#current.set(log, log.lastIndex)
    this.#currentBytes += bytes
  }

  /** Accounts for entries that left memory other than by eviction, such as by truncation. */
  removed(bytes: number): void {
    this.#bytes -= bytes
  }

  /**
   * Accounts for a dropped replica, and purges dropped logs from `#shares` once they hold too much
   * memory. Eviction would do that only when the cache is full, which may never happen if topics
   * are short-lived.
   */
  dropped(log: ShardLogState): void {
    const { cachedBytes } = log
    this.removed(cachedBytes)
    for (const table of [this.#blocked, this.#current, this.#previous, this.#copied])
      table.delete(log)
    this.#droppedBytes += cachedBytes + this.#takeEarly(log, Number.POSITIVE_INFINITY)
    if (this.#droppedBytes <= this.#bytesMax * droppedShare) return
    this.#droppedBytes = 0
    this.#shares = this.#shares.slice(this.#taken).filter((share) => !share.log.dropped)
    this.#taken = 0
  }

  /** Evicts the entries of a busy log that have moved to a segment, except for the most recent ones. */
  evictMoved(log: ShardLogState): void {
    const { cachedFrom } = log
    while (
      this.#bytes > this.#bytesMax * earlyFromShare &&
      log.cachedBytes > this.#bytesMax * recentShare &&
      log.cachedFrom <= log.settled.index
    ) {
      if (!this.#evictEarly(log)) break
    }
    if (log.cachedFrom > cachedFrom) this.#evicted(log)
  }

  trim(): void {
    const copiesAll = this.#probe.provoke('storage.cache-copied')
    if (copiesAll || this.#currentBytes > this.#bytesMax * roundShare)
      this.#endRound(copiesAll ? Number.POSITIVE_INFINITY : this.#bytesMax * busyShare)
    let attempts = 0
    const bytesMax = this.#probe.provoke('storage.cache-emptied') ? 0 : this.limitBytes
    while (this.#bytes + this.#earlyBytes > bytesMax && attempts < attemptsMax) {
      const share = this.#shares[this.#taken]
      if (share === undefined) return
      this.#taken += 1
      const { cachedFrom } = share.log
      if (this.#blocked.get(share.log) === share) this.#blocked.delete(share.log)
      if (!this.#evict(share) && this.#requeue(share)) attempts += 1
      if (share.log.cachedFrom > cachedFrom) this.#evicted(share.log)
      this.#compact()
    }
  }

  /** Evicts a log's oldest entry before its share is due. Returns false if the entry cannot be evicted yet. */
  #evictEarly(log: ShardLogState, ring?: EntryRing): boolean {
    const freed = log.evictOldest(ring)
    if (freed === 0) return false
    this.#bytes -= freed
    this.#earlyBytes += freed
    this.#early.set(log, (this.#early.get(log) ?? 0) + freed)
    return true
  }

  /** Evicts the previous round's entries into the ring, except those of logs that append or have cached more than `busyBytes`. */
  #endRound(busyBytes: number): void {
    const due = this.#previous
    this.#previous = this.#current
    this.#current = new Map()
    this.#currentBytes = 0
    for (const [log, index] of due) {
      if (log.cachedBytes > busyBytes || log.appendingFrom !== undefined) continue
      const { cachedFrom } = log
      while (log.cachedFrom <= index && this.#evictEarly(log, this.ring));
      // Entries that are not committed yet get another chance in the next round.
      const isLeft = log.cachedFrom <= Math.min(index, log.lastIndex)
      if (isLeft && !this.#previous.has(log)) this.#previous.set(log, index)
      if (log.cachedFrom === cachedFrom) continue
      this.#copied.set(log, this.ring.end - 1)
      this.#evicted(log)
    }
    if (this.ring.end - this.#sweptAt >= this.ring.sizeBytes * sweepShare) this.#sweep()
  }

  /** Drops the tail records of overwritten copies. A log that has become idle would otherwise keep them forever. */
  #sweep(): void {
    this.#sweptAt = this.ring.end
    for (const [log, position] of this.#copied) {
      log.trimTail()
      if (!this.ring.has(position)) this.#copied.delete(log)
    }
  }

  /** Puts a share back that could not be evicted. Returns false if another share of its log has absorbed it instead. */
  #requeue(share: Share): boolean {
    const blocked = this.#blocked.get(share.log)
    if (blocked === undefined) {
      this.#blocked.set(share.log, share)
      this.#shares.push(share)
    } else blocked.bytes += share.bytes
    return blocked === undefined
  }

  /** Evicts a log's oldest entries to free `share.bytes` bytes. Returns false if an entry cannot be evicted yet. */
  #evict(share: Share): boolean {
    const { log } = share
    share.bytes -= this.#takeEarly(log, share.bytes)
    while (share.bytes > 0 && log.cachedBytes > 0) {
      const freed = log.evictOldest()
      if (freed === 0) return false
      share.bytes -= freed
      this.#bytes -= freed
    }
    return true
  }

  /** Stops counting up to `bytesMax` of the bytes that a log has lost early, and returns their number. */
  #takeEarly(log: ShardLogState, bytesMax: number): number {
    const bytes = this.#early.get(log)
    if (bytes === undefined) return 0
    const taken = Math.min(bytes, bytesMax)
    if (taken === bytes) this.#early.delete(log)
    else this.#early.set(log, bytes - taken)
    this.#earlyBytes -= taken
    return taken
  }

  #compact(): void {
    if (this.#taken < 1024 || this.#taken * 2 < this.#shares.length) return
    this.#shares = this.#shares.slice(this.#taken)
    this.#taken = 0
  }
}
