// Decides whether a rate-limited group may deliver its next record in one partition. From feature level 6 on,
// the gate asks the node's pool for that limit, and contributes the partition's slots to it. Below that
// level, it keeps to the partition's fixed share of the rate. node-rates.ts creates and updates gates, and
// ../leases/hand-out.ts asks them.

import type { Clock } from '@quorate/actors'
import { rateStepMs, replayPartition } from '@quorate/protocol'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { type Cursor, openBelow } from '../cursors/cursor.ts'
import type { RatePool, Waiter } from './rate-pool.ts'

/** What a gate needs to know about a group's delivery in one partition. */
export interface RatedDelivery {
  readonly group: GroupRecord
  readonly partition: number
  readonly partitions: number
  readonly cursor: Cursor
  readonly endOffset: number
  readonly clock: Clock
  /** The number of records that members have in flight. */
  readonly leased: number
  readonly isPolled: Waiter['isPolled']
  /** Returns false while this node cannot be sure that it still leads the partition. */
  leads(): boolean
  wake(): void
  wakeAt(monotonicMs: number): void
}

/**
 * What preceded a new gate: `nothing` if no leader has delivered or lent slots under its limit, `no-rate` if
 * this leader has delivered without a limit, and otherwise `other-leader`.
 */
export type Past = 'nothing' | 'no-rate' | 'other-leader'

export class RateGate implements Waiter {
  readonly delivery: RatedDelivery
  #pool: RatePool | undefined
  #fixed: { readonly key: string; readonly pace: Pace } | undefined
  /**
   * The time between deliveries under the previous rate limit. It is infinite if unknown, 0 if the group had
   * no limit, and undefined if nothing was delivered before.
   */
  #earlierStepMs: number | undefined

  constructor(delivery: RatedDelivery, past: Past) {
    this.delivery = delivery
    if (past !== 'nothing') this.#earlierStepMs = past === 'no-rate' ? 0 : Number.POSITIVE_INFINITY
  }

  get pool(): RatePool | undefined {
    return this.#pool
  }

  get isPolled(): boolean {
    return this.delivery.isPolled
  }

  /** Returns true if this node holds no rate-limit slot that allows a delivery within `withinMs`. */
  isClosedFor(withinMs: number): boolean {
    return (this.#pool?.slots.waitMs(this.delivery.clock.wallMs()) ?? 0) > withinMs
  }

  /** Returns whether one record may be delivered now. If not, `delivery` is woken when the rate limit allows it. */
  admits(): boolean {
    if (this.#pool !== undefined) return this.#pool.admits(this)
    if (this.#fixed === undefined) return false
    const { clock } = this.delivery
    const waitMs = this.#fixed.pace.waitMs(clock.wallMs())
    if (waitMs > 0) this.delivery.wakeAt(clock.monotonicMs() + Math.ceil(waitMs))
    return waitMs <= 0
  }

  /** Counts the delivery that `admits` has just allowed. */
  use(): void {
    this.#pool?.use()
    this.#fixed?.pace.use()
  }

  /**
   * Limits the partition to an equal, fixed share of the group's rate. Replayed dead letters count as one
   * more partition.
   */
  keepShare({ rate, sharesRate }: GroupRecord): void {
    const key = `${rate} ${sharesRate}`
    const stepMs = rate && rateStepMs(rate)
    if (this.#fixed?.key === key || stepMs === undefined) return
    const { partition, partitions } = this.delivery
    const shares = partitions + (sharesRate ? 1 : 0)
    this.#fixed = { key, pace: new Pace(stepMs, Math.min(partition, partitions), shares) }
    this.#earlierStepMs = stepMs
  }

  enter(pool: RatePool): void {
    if (pool === this.#pool) return
    this.leave()
    const { delivery } = this
    const earlierMs = this.#earlierStepMs
    this.#pool = pool
    this.#earlierStepMs = pool.slots.stepMs
    if (this.#ownsSlotsOf(pool)) {
      pool.slots.own(delivery.partition, () => delivery.leads(), delivery.clock.wallMs(), earlierMs)
    }
    delivery.wake()
  }

  leave(): void {
    const pool = this.#pool
    this.#pool = undefined
    this.#fixed = undefined
    pool?.forget(this)
    if (pool !== undefined && this.#ownsSlotsOf(pool)) pool.slots.disown(this.delivery.partition)
  }

  /**
   * Returns true if this gate contributes its partition's slots to the pool. It compares group ids, because a removed group
   * can briefly share the pool with a new group of the same name, and must not take the slots away when it closes.
   */
  #ownsSlotsOf({ limit }: RatePool): boolean {
    const { group, partition } = this.delivery
    return (
      group.id === limit.groupId && partition !== replayPartition && partition < limit.partitions
    )
  }

  backlog(): number {
    const { cursor, endOffset, leased } = this.delivery
    // Failed records are not counted, because most of them wait for their backoff rather than for a slot.
    return openBelow(cursor, endOffset) - leased - cursor.failures.all.length
  }

  wake(): void {
    this.delivery.wake()
  }
}

/** A slot may be used this long after its end, because timers fire late. */
const lateMs = 50
/** The minimum length of a slot. It keeps slot numbers within the range of safe integers. */
const stepMsMin = 0.001

/**
 * One partition's fixed share of a group's rate, which applies below feature level 6. Wall-clock time
 * is divided into slots of one message each, and the partitions take turns, so their leaders keep the
 * rate without talking to each other. An unused slot expires.
 */
export class Pace {
  readonly #stepMs: number
  readonly #partition: number
  readonly #partitions: number
  /** The partition's first unused slot. */
  #slot = 0

  constructor(stepMs: number, partition: number, partitions: number) {
    this.#stepMs = Math.max(stepMs, stepMsMin)
    this.#partition = partition
    this.#partitions = partitions
  }

  /** Returns the time until the next delivery is allowed, which is 0 or less if it is allowed now. */
  waitMs(wallMs: number): number {
    if (this.#slot < this.#firstFrom(wallMs - lateMs)) this.#slot = this.#firstFrom(wallMs)
    // The next slot can be later than `latest` only if the clock was set back.
    const latest = this.#firstFrom(wallMs + lateMs) + this.#partitions
    this.#slot = Math.min(this.#slot, latest)
    return this.#slot * this.#stepMs - wallMs
  }

  use(): void {
    this.#slot += this.#partitions
  }

  #firstFrom(wallMs: number): number {
    const turn = Math.ceil((Math.floor(wallMs / this.#stepMs) - this.#partition) / this.#partitions)
    return turn * this.#partitions + this.#partition
  }
}
