// Finds the undecided half messages of a partition at its leader, so that their producers can be asked about
// them. node-checks.ts calls `tick`, which scans the holds. A scan creates a `WatchedHalf` only for a half
// message that the previous scan saw too, so one that is decided quickly never gets one.
import type { TellEvent } from '../../replication/replica-events.ts'
import { EntryType, type LogEntry, shardKey } from '../../storage/log/log-entry.ts'
import type { LedHolds } from '../held/node-holds.ts'
import type { Hold } from '../parts/held-change.ts'
import type { LeaderService } from '../service/leader-service.ts'
import type { LedChecks, NodeChecks } from './node-checks.ts'
import { type WatchDependencies, WatchedHalf } from './watched-half.ts'

/** The pause between two scans is 1 ms for every 10 holds, so that scanning takes little of the node's time. */
const holdsPerMs = 10

export class CheckService implements LeaderService, LedChecks {
  readonly held: LedHolds
  watched = new Map<string, WatchedHalf>()
  unanswered = 0
  readonly #node: NodeChecks
  readonly #event: TellEvent
  readonly #shard: string
  #dependencies: WatchDependencies | undefined
  #ledSinceMs = 0
  #nextTickMs = 0
  /** The highest `Hold.order` that the last tick saw. A half message with a higher one has arrived since then. */
  #seenOrder = -1

  constructor(held: LedHolds, node: NodeChecks, event: TellEvent) {
    this.held = held
    this.#node = node
    this.#event = event
    this.#shard = shardKey(held.leadership.host.shard)
  }

  begun(): void {
    this.#ledSinceMs = this.#node.members.nowMs()
    this.#node.led.set(this.#shard, this)
    const [first] = this.held.holds()
    if (first !== undefined) this.#node.wake(this)
  }

  applied(entries: readonly LogEntry[]): void {
    if (this.held.leadership.admission === undefined) return
    if (entries.some(({ type }) => type === EntryType.compound)) this.#node.wake(this)
  }

  close(): void {
    this.#node.forget(this.#shard, this)
    for (const half of this.watched.values()) half.end()
  }

  tick(nowMs: number): boolean {
    if (nowMs < this.#nextTickMs || this.held.leadership.handingOver) return true
    const holds = [...this.held.holds()]
    const seenOrder = this.#seenOrder
    const watched = new Map<string, WatchedHalf>()
    let goesOn = false
    this.unanswered = 0
    for (const hold of holds) {
      if (hold.committed || !('sender' in hold.owner)) continue
      this.#seenOrder = Math.max(this.#seenOrder, hold.order)
      if (hold.checks.unanswered) this.unanswered += 1
      const half = hold.order > seenOrder ? this.watched.get(hold.id) : this.watch(hold)
      if (half !== undefined) watched.set(hold.id, half)
      if (half?.tick(hold, nowMs) !== false) goesOn = true
    }
    for (const [id, half] of this.watched) if (!watched.has(id)) half.end()
    this.watched = watched
    this.#nextTickMs = nowMs + holds.length / holdsPerMs
    return goesOn
  }

  watch(hold: Hold): WatchedHalf | undefined {
    const known = this.watched.get(hold.id)
    this.#dependencies ??= this.#loadDependencies()
    if (known !== undefined || this.#dependencies === undefined || !('sender' in hold.owner))
      return known
    const half = new WatchedHalf(this.#dependencies, hold, hold.owner)
    this.watched.set(hold.id, half)
    return half
  }

  /**
   * Builds what a `WatchedHalf` needs. Returns undefined while this node's metadata lacks the topic, which can
   * happen after a restart.
   */
  #loadDependencies(): WatchDependencies | undefined {
    const { held } = this
    const { members, topicOf } = this.#node
    const { topicId, partition } = held.leadership.host.shard
    const topic = topicOf(topicId)
    if (topic === undefined) return undefined
    return {
      held,
      members,
      topic,
      partition,
      shard: this.#shard,
      ledSinceMs: this.#ledSinceMs,
      event: this.#event,
    }
  }
}
