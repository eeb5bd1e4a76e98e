// Tracks what a leader knows about one peer: how far the peer's log matches, which appends are in
// flight, and when the peer last replied. This file decides when the next append may be sent, and
// replication.ts builds and sends it.

import type { Fence } from './fence.ts'
import { takeFirst } from './short-list.ts'
import { SnapshotTransfer } from './snapshot-transfer.ts'
import type { LogPoint, RaftOptions, ReplicaId } from './types.ts'

/**
 * How a leader currently replicates to a peer. In `probe`, it sends one append at a time until it
 * finds where the two logs match. In `replicate`, it pipelines appends up to the in-flight limits.
 * In `snapshot`, it sends a snapshot and no appends.
 */
export type ProgressState = 'probe' | 'replicate' | 'snapshot'

/** The window for entries from disk grows by this fraction of the acknowledged bytes, so it doubles in 11 round trips. */
const windowGrowth = 1 / 16

/**
 * A probe is repeated this much later for every 2 MiB that it has. Copies of a large entry would otherwise fill the link
 * faster than the peer can answer the first.
 */
const [slowStepMs, slowStepBytes] = [200, 2 * 1024 * 1024]

export class Progress {
  readonly id: ReplicaId
  state: ProgressState = 'probe'
  /**
   * The index up to which the peer's log is known to match the leader's, and to be synced and
   * readable. It is 0 if nothing is known.
   */
  match = 0
  /** Like `match`, but includes entries that are unreadable on the peer. Invariant: `reached >= match`. */
  reached = 0
  /** The highest `reached` during this leadership, across restarts of the peer. */
  highest = 0
  /** Set while the peer counts toward no quorum, because it may have lost acknowledged entries (fence.ts). */
  fence: Fence | undefined
  /** Index of the next entry to send. Invariant: reached < next ≤ lastIndex + 1. */
  next: number
  /**
   * The time of the peer's last reply, or of this object's creation if there was none. Replies do
   * not count while `fence` is set.
   */
  heardMs: number
  /** The highest value of the leader's ReadIndex counter that the peer has echoed in a heartbeat reply. */
  read = 0
  /** The boot id of the peer process whose replies the leader accepts, or 0 before the first reply. */
  session = 0
  /** A different boot id seen in a reply. It is accepted once it confirms a later heartbeat. */
  unprovenSession = 0
  /**
   * The ReadIndex counter value that the process `unprovenSession` must echo to prove that it is
   * running. A process that has already exited cannot have seen this value.
   */
  provingPosition = 0
  /** The boot id of the peer process for which the host vouches (rest.ts), or 0 if it vouches for none. */
  vouchedSession = 0
  /** True while the host reports that the peer's node does not answer. */
  isUnreachable = false
  /** True if the peer's last reply had the flag `replaying`. */
  isReplaying = false
  /**
   * The peer knows that the log is committed up to `announcedCommit` once it has echoed the ReadIndex counter value
   * `announcedPosition`.
   */
  announcedCommit = 0
  announcedPosition = 0
  /** True in state `probe` while an append is in flight. Nothing more is sent until the peer answers. */
  paused = false
  /**
   * When replication last made progress: the peer acknowledged more, or the leader sent something
   * while nothing was in flight. It is used to detect lost messages. After a large probe, it lies in the future.
   */
  movedMs: number
  /** The snapshot being sent to the peer. It is set if and only if `state` is `snapshot`. */
  transfer: SnapshotTransfer | undefined = undefined
  /** The first index that the host is reading from disk for this peer, or 0 if no read is pending. */
  readingFrom = 0
  /** The last entry that was read from disk and sent. The leader's log in memory does not have it. */
  lastRead: LogPoint | undefined = undefined
  /** The earliest time at which the leader may repeat a `read-entries` or `read-snapshot` effect. */
  readAgainMs = 0
  /** The total size of the entries in flight to the peer. Invariant: it is the sum of `sizes`. */
  inflightBytes = 0
  /**
   * No further entries are read from disk while this many bytes are in flight. A node that catches up on many shards
   * drops the appends that it has no memory for, so each loss halves this window, as in TCP.
   */
  readBackWindowBytes: number = Infinity
  /** The last index of each append in flight, oldest first. `sizes` has the size of each in bytes. */
  private readonly lastIndexes: number[] = []
  private readonly sizes: number[] = []

  constructor(id: ReplicaId, next: number, nowMs: number) {
    this.id = id
    this.next = next
    this.heardMs = nowMs
    this.movedMs = nowMs
  }

  /** True if the peer counts as heard without replies, because the host vouches for the process that the leader knows. */
  get isVouched(): boolean {
    return this.session !== 0 && this.vouchedSession === this.session && this.fence === undefined
  }

  get inflightMessages(): number {
    return this.sizes.length
  }

  /** Returns true if the state and the in-flight limits allow another append to be sent now. */
  maySend(options: RaftOptions): boolean {
    if (this.state !== 'replicate') return this.state === 'probe' && !this.paused
    return (
      this.sizes.length < options.inflightMessagesMax &&
      this.inflightBytes < options.inflightBytesMax
    )
  }

  /** Returns the size limit of the next append. Its first entry is sent even if it exceeds the limit. */
  roomBytes(options: RaftOptions): number {
    return Math.min(options.appendBytesMax, options.inflightBytesMax - this.inflightBytes)
  }

  /** Records that an append ending at `lastIndex` has been sent. */
  sent(lastIndex: number, sizeBytes: number, nowMs: number): void {
    if (this.state === 'probe') {
      this.paused = true
      this.movedMs = nowMs + slowStepMs * Math.floor(sizeBytes / slowStepBytes)
      return
    }
    if (this.sizes.length === 0) this.movedMs = nowMs
    this.lastIndexes.push(lastIndex)
    this.sizes.push(sizeBytes)
    this.inflightBytes += sizeBytes
    this.next = lastIndex + 1
  }

  /**
   * Records that the peer has synced the log up to `reached` and can read it up to `match`. Returns
   * true if either index advanced.
   */
  acked(match: number, reached: number, nowMs: number): boolean {
    if (reached < this.reached && match <= this.match) return false
    const advanced = match > this.match || reached > this.reached
    if (advanced) this.movedMs = nowMs
    this.match = Math.max(this.match, match)
    this.reached = Math.max(this.reached, reached)
    this.highest = Math.max(this.highest, this.reached)
    if (this.state !== 'replicate') {
      // Keep sending the snapshot until the peer's log reaches the snapshot's index. While that
      // index is unknown, use `next`, the deleted entry that the peer needed.
      if (reached < (this.transfer?.point?.index ?? this.next) && this.state === 'snapshot') {
        this.next = Math.max(this.next, this.reached + 1)
        return advanced
      }
      this.state = 'replicate'
      this.paused = false
      this.transfer = undefined
      this.next = this.reached + 1
      return advanced
    }
    this.next = Math.max(this.next, this.reached + 1)
    while (this.sizes.length > 0 && (this.lastIndexes[0] as number) <= this.reached) {
      takeFirst(this.lastIndexes)
      const sizeBytes = takeFirst(this.sizes) as number
      this.inflightBytes -= sizeBytes
      this.readBackWindowBytes += windowGrowth * sizeBytes
    }
    return advanced
  }

  /**
   * Handles the peer's rejection of the append that followed index `rejected`. The peer's log may
   * match up to `agreed`. Returns false, and changes nothing, if the rejection is out of date.
   */
  refused(rejected: number, agreed: number): boolean {
    if (this.state === 'snapshot' || rejected <= this.reached || rejected >= this.next) return false
    if (this.state === 'probe' && rejected !== this.next - 1) return false
    this.probeFrom(Math.min(rejected, agreed + 1))
    return true
  }

  /** Returns to sending one append at a time, and forgets the appends in flight. */
  probeFrom(next: number): void {
    if (this.inflightBytes > 0) this.readBackWindowBytes = this.inflightBytes / 2
    this.state = 'probe'
    this.next = Math.max(next, this.reached + 1)
    this.paused = false
    this.transfer = undefined
    this.lastIndexes.length = 0
    this.sizes.length = 0
    this.inflightBytes = 0
  }

  /** Starts a snapshot transfer, because the peer's next entry has been deleted. */
  needsSnapshot(nowMs: number): SnapshotTransfer {
    this.probeFrom(this.next)
    this.state = 'snapshot'
    this.movedMs = nowMs
    this.transfer = new SnapshotTransfer()
    return this.transfer
  }

  /** Resets the progress after the peer has restarted with `bootId` and a log that ends at `extentIndex`. */
  restarted(bootId: number, extentIndex: number): void {
    const next = Math.min(this.reached, extentIndex) + 1
    this.session = bootId
    this.unprovenSession = 0
    this.match = 0
    this.reached = 0
    this.read = 0
    this.announcedCommit = 0
    this.probeFrom(next)
  }

  /** Throws when the bookkeeping contradicts itself. */
  assertConsistent(lastIndex: number): void {
    const total = this.sizes.reduce((sum, size) => sum + size, 0)
    const window = this.state === 'replicate' ? !this.paused : this.sizes.length === 0
    const isTransferred = (this.transfer !== undefined) === (this.state === 'snapshot')
    if (
      this.match > this.reached ||
      this.reached >= this.next ||
      this.next > lastIndex + 1 ||
      total !== this.inflightBytes ||
      !window ||
      !isTransferred
    ) {
      throw new Error(
        `progress of ${this.id}: ${this.state} match ${this.match}/${this.reached} next ${this.next} last ${lastIndex} bytes ${this.inflightBytes}/${total}`,
      )
    }
  }
}
