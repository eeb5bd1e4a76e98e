// Estimates cluster time, the wall-clock time that the nodes agree on. Peers gossip their wall clocks periodically and
// when a link comes up. Their readings are advanced with the local monotonic clock, so a jump of the local wall clock
// is noticed immediately.
//
// A node whose clock is far from the median uses the median instead, because time that a log has recorded cannot be
// taken back. With an even number of clocks, the two in the middle may disagree. The time is then *disputed*, and all
// nodes choose the same one of those two. docs/design/decisions.md gives the reasons.
import type { Clock } from '@quorate/actors'
import { limits } from '../limits/limits.ts'
import { outOfBounds } from '../observe/invariants.ts'

export interface ClockDependencies {
  /** Called when the local clock stops being trusted, and when it is trusted again. */
  changed(trusted: boolean, skewMs: number): void
  /** Called when the local clock has jumped, for example because an operator has corrected it. */
  jumped(): void
  /** Returns whether the cluster needs other nodes to work, so that their clocks will become known. */
  expectsPeers(): boolean
  /** The latest append time in this node's logs when the node started, or 0 if they are empty. */
  readonly loggedMs: number
}

/** Describes a local clock that is not trusted. */
export interface ClockSkew {
  /** How far the local clock is ahead of the median, or in a dispute, of the clocks on the other side. */
  readonly skewMs: number
  /** True if no majority of the known clocks agrees on the time. */
  readonly disputed: boolean
}

/** The private fields whose names end in `Offset` hold a wall-clock time minus the local monotonic time. */
export class ClockWatch implements Clock {
  readonly #clock: Clock
  readonly #dependencies: ClockDependencies
  /** The offset of each peer's wall clock, and that of the `reachedMs` in its latest gossip. */
  readonly #peers = new Map<string, { readonly offset: number; readonly reachedOffset: number }>()
  /** The offsets of the peers' clocks in ascending order. */
  #sorted: number[] = []
  /** The time that the cluster is known to have reached: the last agreed time, or before that, the time in the logs. */
  #reachedOffset: number
  /** The local wall clock at the previous tick. */
  #ownOffset: number
  #trusted = true

  constructor(clock: Clock, dependencies: ClockDependencies) {
    this.#clock = clock
    this.#dependencies = dependencies
    const nowMs = clock.monotonicMs()
    this.#reachedOffset = dependencies.loggedMs - nowMs
    this.#ownOffset = clock.wallMs() - nowMs
  }

  /**
   * Records a peer's wall clock and its `reachedMs`. Returns true if that clock has just begun to disagree with the
   * local one, so that the peer needs this node's `reachedMs`. It is called for every gossip message, so it moves one
   * value instead of sorting.
   */
  heard(node: string, wallMs: number, reachedMs = 0): boolean {
    const sorted = this.#sorted
    const before = this.#peers.get(node)?.offset
    if (before !== undefined) sorted.splice(sorted.indexOf(before), 1)
    const nowMs = this.#clock.monotonicMs()
    const offset = wallMs - nowMs
    this.#peers.set(node, { offset, reachedOffset: reachedMs - nowMs })
    sorted.splice(sorted.findLastIndex((each) => each < offset) + 1, 0, offset)
    const isNew = before === undefined || !isNear(before, offset)
    return isNew && !isNear(wallMs, this.#clock.wallMs())
  }

  /**
   * Forgets the clocks of peers that have left the cluster. The clock of a peer that is merely down is kept, because it
   * can still outvote a wrong clock.
   */
  keep(isNode: (node: string) => boolean): void {
    for (const node of this.#peers.keys()) if (!isNode(node)) this.#peers.delete(node)
    const offsets = [...this.#peers.values()].map(({ offset }) => offset)
    this.#sorted = offsets.sort((one, other) => one - other)
  }

  /** Returns the local monotonic time. It advances at the same rate as the nodes' wall clocks, but never jumps. */
  monotonicMs(): number {
    return this.#clock.monotonicMs()
  }

  /** Returns true while this node has started but has not yet heard a clock with which to compare its own. */
  isUnchecked(): boolean {
    return this.#sorted.length === 0 && this.#dependencies.expectsPeers()
  }

  /**
   * Returns cluster time: the local wall clock, or the median of all nodes' clocks if the local one is far from it. In
   * a dispute it is the earlier of the middle clocks, unless the cluster has already reached a later time. It is called
   * for every batch, so it must be fast.
   */
  wallMs(): number {
    const wallMs = this.#clock.wallMs()
    if (this.#sorted.length === 0) return wallMs
    const earlyMs = this.#middleMs(wallMs, 0)
    const lateMs = this.#middleMs(wallMs, 1)
    const medianMs = Math.round((earlyMs + lateMs) / 2)
    const isAgreed = isNear(earlyMs, lateMs)
    const chosenMs = isAgreed ? medianMs : this.#choose(earlyMs, lateMs)
    return isNear(wallMs, chosenMs) ? wallMs : chosenMs
  }

  /** Returns cluster time, or undefined while it is unchecked or disputed. Retention by age uses it. */
  trustedWallMs(): number | undefined {
    return this.isUnchecked() || this.#isDisputed() ? undefined : this.wallMs()
  }

  /** Returns a time that has passed whichever side of a dispute is right. Delayed records and ticks are due by it. */
  earliestMs(): number {
    if (this.isUnchecked()) return 0
    return this.#isDisputed() ? this.#middleMs(this.#clock.wallMs(), 0) : this.wallMs()
  }

  /** Returns the time that the cluster is known to have reached, if a peer's clock disagrees with the local one. */
  reachedMs(): number | undefined {
    const nowMs = this.#clock.monotonicMs()
    const own = this.#clock.wallMs() - nowMs
    const isAlike = isNear(own, this.#sorted[0] ?? own) && isNear(own, this.#sorted.at(-1) ?? own)
    return isAlike ? undefined : Math.round(nowMs + this.#reachedOffset)
  }

  /** Describes the local clock, or returns undefined if it is trusted. */
  skew(): ClockSkew | undefined {
    const skewMs = this.skewMs()
    return isNear(skewMs, 0) ? undefined : { skewMs, disputed: this.#isDisputed() }
  }

  /** Returns `ClockSkew.skewMs`, however small it is. */
  skewMs(): number {
    const wallMs = this.#clock.wallMs()
    const earlyMs = this.#middleMs(wallMs, 0)
    const lateMs = this.#middleMs(wallMs, 1)
    if (!isNear(earlyMs, lateMs)) return wallMs - (wallMs >= lateMs ? earlyMs : lateMs)
    return wallMs - Math.round((earlyMs + lateMs) / 2)
  }

  /** Remembers the agreed time, and reports when the local clock jumps, or stops or starts being trusted. */
  tick(): void {
    const nowMs = this.#clock.monotonicMs()
    const agreedMs = this.trustedWallMs()
    if (agreedMs !== undefined) this.#reachedOffset = agreedMs - nowMs
    const skewMs = this.skewMs()
    if (isNear(skewMs, 0) !== this.#trusted) {
      this.#trusted = !this.#trusted
      this.#dependencies.changed(this.#trusted, skewMs)
    }
    const before = this.#ownOffset
    this.#ownOffset = this.#clock.wallMs() - nowMs
    if (!isNear(before, this.#ownOffset)) this.#dependencies.jumped()
  }

  #isDisputed(): boolean {
    const wallMs = this.#clock.wallMs()
    return !isNear(this.#middleMs(wallMs, 0), this.#middleMs(wallMs, 1))
  }

  /**
   * Chooses between two disputed times. The earlier one loses if some node knows that the cluster has passed it. A time
   * beyond both clocks proves nothing, because it comes from a log that was stamped by a wrong clock.
   */
  #choose(earlyMs: number, lateMs: number): number {
    const nowMs = this.#clock.monotonicMs()
    const toleranceMs = limits.retentionClockSkewMsMax
    const rulesOutEarly = (offset: number): boolean =>
      nowMs + offset > earlyMs + toleranceMs && nowMs + offset <= lateMs + toleranceMs
    if (rulesOutEarly(this.#reachedOffset)) return lateMs
    for (const { reachedOffset } of this.#peers.values())
      if (rulesOutEarly(reachedOffset)) return lateMs
    return earlyMs
  }

  /**
   * Returns the earlier (`side` 0) or later (`side` 1) of the two middle clocks, counting the local one. They are the
   * same clock if the number of clocks is odd.
   */
  #middleMs(wallMs: number, side: 0 | 1): number {
    const nowMs = this.#clock.monotonicMs()
    const peers = this.#sorted
    const rank = (peers.length + side) >> 1
    const low = rank === 0 ? Number.NEGATIVE_INFINITY : (peers[rank - 1] ?? outOfBounds())
    const high = rank === peers.length ? Number.POSITIVE_INFINITY : (peers[rank] ?? outOfBounds())
    return Math.min(Math.max(wallMs, Math.round(nowMs + low)), Math.round(nowMs + high))
  }
}

function isNear(oneMs: number, otherMs: number): boolean {
  return Math.abs(oneMs - otherMs) <= limits.retentionClockSkewMsMax
}
