// Decides whether a consumer with `untilEnd` has reached the end, which means that no record can be delivered
// now. Records that the cluster counts as leased may still be in transit to this consumer. In that case, the
// consumer sends each node one more request and waits for the reply, which arrives after any such records.
import type { GroupDescribeReply, GroupDescription, GroupPartition } from '@quorate/protocol'
import { Alarm } from '../base/alarm.ts'
import { RetryBackoff } from '../base/backoff.ts'
import { callApi } from '../cluster/calls.ts'
import type { GroupMembership } from './membership.ts'
import type { SharedParts } from './shared-parts.ts'

export class EndWatch {
  readonly #parts: SharedParts
  readonly #group: string
  readonly #membership: GroupMembership
  readonly #wake: () => void
  readonly #alarm: Alarm
  readonly #backoff: RetryBackoff
  #state: 'idle' | 'asking' | 'confirming' | 'reached' = 'idle'
  /**
   * Whether the program's `for await` loop has unsettled messages. If so, records that are blocked behind an
   * earlier record with the same key still count as deliverable, because the next ack may unblock them.
   */
  #holdsRecords = false
  #giveUp = (): void => {}

  constructor(parts: SharedParts, group: string, membership: GroupMembership, wake: () => void) {
    const { host, random, limits } = parts.environment
    this.#parts = parts
    this.#group = group
    this.#membership = membership
    this.#wake = wake
    this.#alarm = new Alarm(host, () => this.#ask())
    this.#backoff = new RetryBackoff(random, 'client/end', limits.retryMs)
  }

  /** Whether the end is reached. Call it only while no record is waiting and no settlement is unanswered. */
  isReached(holdsRecords: boolean, nowMs: number): boolean {
    if (this.#membership.topics.length === 0) return true
    if (this.#state === 'idle') {
      this.#state = 'asking'
      this.#holdsRecords = holdsRecords
      this.#alarm.at(nowMs + this.#backoff.next())
    }
    return (
      this.#state === 'reached' || (this.#state === 'confirming' && this.#membership.isConfirmed)
    )
  }

  /** Cancels the current check for the end, so that the next `isReached` starts a new one. */
  reset(): void {
    this.#state = 'idle'
    this.#giveUp()
    this.#alarm.clear()
    this.#backoff.reset()
  }

  /** Fetches the group's description page by page, and then evaluates it. */
  #ask(before: readonly GroupDescription[] = [], after?: GroupDescribeReply['next']): void {
    const { calls, environment } = this.#parts
    const request = { verb: 'group-describe', group: this.#group, body: { after } } as const
    this.#giveUp = callApi(calls, request, environment.limits.callDeadlineMs, (error, page) => {
      if (error?.retriable === false) {
        this.#membership.fail(error)
        return
      }
      const topics = Array.isArray(page?.topics) ? [...before, ...page.topics] : []
      if (page?.next !== undefined) {
        this.#ask(topics, page.next)
        return
      }
      this.#judge(this.#partitionsOf(topics))
      this.#wake()
    })
  }

  #judge(partitions: readonly (Partial<GroupPartition> | undefined)[]): void {
    if (!partitions.every((each) => isDrained(each, this.#holdsRecords))) {
      this.#state = 'idle'
      return
    }
    this.#state = partitions.every((each) => each?.leased === 0) ? 'reached' : 'confirming'
    if (this.#state === 'confirming') this.#membership.announce()
    const held = partitions.find((each) => each?.stopped !== undefined && each.lag !== 0)
    if (held === undefined) return
    const text = `${this.#group}: the loop ends although records are left: ${held.stopped}`
    this.#parts.environment.warn?.('QUORATE_CONSUMER_STALLED', text)
  }

  /** Returns the partitions of the consumed topics, with undefined for a topic that the description lacks. */
  #partitionsOf(topics: readonly GroupDescription[]): (Partial<GroupPartition> | undefined)[] {
    const byName = new Map(topics.map((each) => [each.topic, each]))
    return this.#membership.topics.flatMap((name) => {
      const described = byName.get(name)
      if (described === undefined) return undefined
      const all = [...described.partitions, ...(described.replayed ? [described.replayed] : [])]
      if (!described.paused) return all
      return all.map((each) => ({ ...each, stopped: 'the group is paused' }))
    })
  }
}

function isDrained(partition: Partial<GroupPartition> | undefined, holdsRecords: boolean): boolean {
  if (partition?.stopped !== undefined) return true
  if (partition?.lag === undefined) return false
  const { lag, leased = 0, waiting = 0, blocked = 0 } = partition
  return lag <= leased + waiting + (holdsRecords ? 0 : blocked)
}
