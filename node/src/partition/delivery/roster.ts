// A roster matches the members of one group and topic with the partitions of that topic that this node leads.
// It asks only partitions that have offered records, so an idle group costs nothing. A partition that has
// delivered moves to the back of the queue, so that none is starved.
import { replayPartition } from '@quorate/protocol'
import type { Caller } from '../../api/caller.ts'
import { type Member, Takers } from '../leases/member.ts'
import { owners } from '../leases/preference.ts'
import type { GroupDelivery } from './group-delivery.ts'
import { handlerMsOf } from './scale.ts'

const asks = (member: Member): boolean => member.asks

export class Roster {
  readonly members = new Set<Member>()
  /** The deliveries by partition. Replayed dead letters count as one more partition, `replayPartition`. */
  readonly led = new Map<number, GroupDelivery>()
  /** The monotonic time at which a member last left. */
  leftMs: number = Number.NEGATIVE_INFINITY
  /** The monotonic time at which a plain consumer last asked for a record or settled one. */
  plainMs: number | undefined
  /** The same time for each name that plain consumers have given. Invariant: the oldest comes first. */
  readonly plainNames = new Map<string, number>()
  /**
   * The node's count of delivered records when this group was last served. The group with the lowest value
   * goes first.
   */
  servedAt = 0
  /** The last session that timed out while its connection was open. Its process may be blocked. */
  silent:
    | { readonly process: string; readonly caller: Caller; readonly sinceMs: number }
    | undefined
  #timed: { readonly atMs: number; readonly handlerMs: number | undefined } | undefined
  readonly #due: (roster: Roster) => void
  /** The partitions that may have records to hand out, in the order in which they are asked. */
  readonly #offering = new Set<GroupDelivery>()
  #owners:
    | {
        readonly among: readonly Member[]
        readonly partitions: number
        readonly all: readonly Member[]
      }
    | undefined

  constructor(due: (roster: Roster) => void) {
    this.#due = due
  }

  /** Returns whether a partition may have a record that the group's rate limit allows within `timeMs`. */
  offersWithin(timeMs: number): boolean {
    const [first] = this.#offering
    return first !== undefined && !first.isRateLimitedFor(timeMs)
  }

  /**
   * Returns the handler time per record, as reported by the members. It is cached for 1 s, because every
   * partition asks for it.
   */
  handlerMs(nowMs: number): number | undefined {
    if (this.members.size === 0) return undefined
    if (this.#timed === undefined || nowMs - this.#timed.atMs >= 1000) {
      const admitted = [...this.members].filter((member) => member.isAdmitted())
      const times = admitted.map(
        ({ recipient, told }) => recipient.reports?.byName.get(told.name)?.handler,
      )
      this.#timed = { atMs: nowMs, handlerMs: handlerMsOf(times) }
    }
    return this.#timed.handlerMs
  }

  offer(delivery: GroupDelivery): void {
    this.#offering.add(delivery)
    this.wake()
  }

  withdraw(delivery: GroupDelivery): void {
    this.#offering.delete(delivery)
    if (this.led.get(delivery.partition) === delivery) this.led.delete(delivery.partition)
  }

  /**
   * Schedules delivery if the group has members and a partition may have records. Call it when a member may
   * have gained room.
   */
  wake(): void {
    if (this.#offering.size > 0 && this.members.size > 0) this.#due(this)
  }

  dispatch(nowMs: number): void {
    const [first] = this.#offering
    if (first === undefined) return
    const { group, counts } = first
    const present = [...this.members].filter((member) => member.isPresent(group, nowMs))
    if (!present.some(asks)) return
    const all = new Takers(present, nowMs)
    const owning = group.orderBy === 'partition' ? this.#ownersOf(first, present) : []
    for (const delivery of [...this.#offering]) {
      const owner = owning[delivery.partition]
      const before = counts.delivered
      const hasMore =
        delivery.partition === replayPartition
          ? replay(delivery, present, all)
          : delivery.fill(owner === undefined ? all : new Takers([owner], nowMs, owner))
      if (counts.delivered > before) this.servedAt = counts.delivered
      if (!hasMore || counts.delivered > before) this.#offering.delete(delivery)
      if (hasMore) this.#offering.add(delivery)
      if (counts.delivered > before && !present.some(asks)) return
    }
  }

  ownerOf(delivery: GroupDelivery, nowMs: number): Member | undefined {
    const present = [...this.members].filter((member) => member.isPresent(delivery.group, nowMs))
    return this.#ownersOf(delivery, present)[delivery.partition]
  }

  #ownersOf({ group, partitions }: GroupDelivery, present: readonly Member[]): readonly Member[] {
    const among = present.filter(({ recipient }) => recipient.process !== undefined)
    if (
      this.#owners?.partitions !== partitions ||
      this.#owners.among.length !== among.length ||
      this.#owners.among.some((member, at) => member !== among[at])
    ) {
      this.#owners = { among, partitions, all: owners(among, group.topicId, partitions) }
    }
    return this.#owners.all
  }

  /**
   * Removes a member, and takes back its records for redelivery. If its session has ended, a failed attempt
   * is counted for each record that it may have started. Those are the first leased record of each key,
   * oldest lease first, up to as many as the member can handle at once.
   */
  remove(member: Member, nowMs: number, endedSession?: string): void {
    this.members.delete(member)
    this.leftMs = nowMs
    this.wake()
    const { concurrency, batch = 1 } = member.told
    member.credit = { records: 0, bytes: 0, run: 1 }
    if (member.inFlight === 0) return
    const runs = [...this.led.values()]
      .flatMap((delivery) => delivery.runs())
      .filter((run) => run.member === member && run.leased > 0)
      .sort((one, other) => one.token - other.token)
    for (const [at, run] of runs.entries()) {
      if (endedSession !== undefined && at < concurrency * batch)
        run.leases.crashed(run, endedSession)
      else run.leases.giveBack(run, 0)
    }
  }
}

/**
 * Hands out replayed dead letters, but only to clients that support replays. Any other client would pass the
 * dead-letter copy to its handler as if it were the original record.
 */
function replay(delivery: GroupDelivery, present: readonly Member[], all: Takers): boolean {
  const able = present.filter(({ told }) => told.replays === true)
  const hasMore = delivery.fill(new Takers(able, all.nowMs))
  for (const member of able) all.check(member)
  return hasMore
}
