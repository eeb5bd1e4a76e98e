// Sends one heartbeat to each peer on behalf of all shards that this node leads there, and answers those of the peers.
// While that exchange goes on, the replicas need no heartbeats or timers of their own. peer-watch.ts keeps the state for
// one peer, and README.md has the invariants. Nothing here waits in a mailbox, because a busy node must still show that
// it is alive.
import type { Host } from '@quorate/actors'
import type { NodeHeartbeat } from '../mesh/node-heartbeat.ts'
import { RecentDelay } from '../mesh/recent-delay.ts'
import type { NodeProbe } from '../observe/probes.ts'
import {
  delayFactor,
  type OwnClaim,
  PeerWatch,
  type WatchContext,
  type WatchSide,
} from './peer-watch.ts'
import type { RaftTiming } from './raft-owner.ts'

export interface LivenessOptions {
  readonly host: Pick<Host, 'monotonicMs' | 'setTimer'>
  readonly bootId: number
  readonly timing: RaftTiming
  readonly probe: NodeProbe
  /** Returns true once every node of the cluster can read node heartbeats. */
  isEnabled(): boolean
  /** Calls `run` after the actors that are ready now have run. Returns false, and does not call it, if none is ready. */
  afterActors(run: () => void): boolean
  send(toNode: string, message: NodeHeartbeat): void
}

/** A backlog is measured continually while it lasts, so it can be forgotten soon. */
const backlogHalfLifeMs = 5000
/** Overload extends a timeout by at most this many minimum election timeouts. */
const graceTimeoutsMax = 10

export class NodeLiveness {
  readonly #options: LivenessOptions
  readonly #context: WatchContext
  /** The watches by peer. A watch is dropped once it has no claims and its peer is silent. */
  readonly #watches: Record<WatchSide, Map<string, PeerWatch>> = {
    leading: new Map(),
    following: new Map(),
  }
  /** How long messages have waited for the actors of this node, and for those of the slowest peer. */
  readonly #ownBacklog = new RecentDelay(Number.POSITIVE_INFINITY, backlogHalfLifeMs)
  readonly #peerBacklog = new RecentDelay(Number.POSITIVE_INFINITY, backlogHalfLifeMs)
  /** When the current measurement of the backlog began, if one is under way. */
  #measuringSinceMs: number | undefined
  #counter = 0
  /** When the next heartbeats are due, or undefined while no timer is set. */
  #dueMs: number | undefined
  #resumedMs = Number.NEGATIVE_INFINITY

  constructor(options: LivenessOptions) {
    const { host, bootId, timing, probe } = options
    const { heartbeatMs, electionTimeoutMinMs } = timing
    this.#options = options
    this.#context = {
      host,
      bootId,
      timing,
      probe,
      // This is the interval of a quiet shard's own heartbeats (beat.ts in the raft package).
      intervalMs: heartbeatMs * Math.floor(electionTimeoutMinMs / 3 / heartbeatMs),
      nextNumber: () => ++this.#counter,
      resumedMs: () => this.#noticePause(),
      backlogMs: () => this.#backlogMs(),
      graceMs: () => this.graceMs(),
    }
  }

  /** Registers a claim about a replica on `node`. The caller must `remove` it from the result once it no longer holds. */
  add(side: WatchSide, node: string, claim: OwnClaim): PeerWatch {
    const watch = this.#watchOf(side, node)
    watch.add(claim)
    return watch
  }

  /**
   * Returns the time by which timeouts must be extended, because messages wait in the mailboxes of this node or a peer.
   * It is 0 until that wait comes close to causing elections. A frozen node reports no backlog, so it gets no such time.
   */
  graceMs(): number {
    const { host, timing, intervalMs } = this.#context
    const backlogMs = Math.max(this.#backlogMs(), this.#peerBacklog.at(host.monotonicMs()))
    const graceMs = Math.ceil(intervalMs + delayFactor * backlogMs - timing.electionTimeoutMinMs)
    return Math.max(0, Math.min(graceMs, graceTimeoutsMax * timing.electionTimeoutMinMs))
  }

  /**
   * Returns how long the shards' own heartbeats may be delayed, so that they do not add to an overload. It is 0 without
   * node heartbeats, because only those tell the followers to wait longer.
   */
  heartbeatSlackMs(): number {
    return this.#options.isEnabled() ? this.graceMs() / 4 : 0
  }

  #backlogMs(): number {
    const nowMs = this.#context.host.monotonicMs()
    return Math.max(this.#ownBacklog.at(nowMs), nowMs - (this.#measuringSinceMs ?? nowMs))
  }

  #measureBacklog(): void {
    if (this.#measuringSinceMs !== undefined) return
    const { host, afterActors } = this.#options
    const sinceMs = host.monotonicMs()
    const measured = (): void => {
      const nowMs = host.monotonicMs()
      this.#measuringSinceMs = undefined
      this.#ownBacklog.add(Math.min(nowMs - sinceMs, this.#backlogMsMax), nowMs)
    }
    if (afterActors(measured)) this.#measuringSinceMs = sinceMs
  }

  /** A longer backlog would add no grace, and would only take longer to be forgotten. */
  get #backlogMsMax(): number {
    return ((graceTimeoutsMax + 1) * this.#context.timing.electionTimeoutMinMs) / delayFactor
  }

  receive(fromNode: string, message: NodeHeartbeat): void {
    const backlogMs = Math.min(message.backlogMs, this.#backlogMsMax)
    this.#peerBacklog.add(backlogMs, this.#context.host.monotonicMs())
    if (message.type === 'node-heartbeat-reply') {
      this.#watches.leading.get(fromNode)?.receive(message)
      return
    }
    const watch = this.#watchOf('following', fromNode)
    if (watch.receive(message)) this.#options.send(fromNode, watch.nextMessage())
  }

  #watchOf(side: WatchSide, node: string): PeerWatch {
    const watches = this.#watches[side]
    const watch = watches.get(node) ?? new PeerWatch(side, this.#context)
    watches.set(node, watch)
    if (this.#dueMs === undefined) this.#schedule()
    return watch
  }

  #schedule(): void {
    const { host, intervalMs } = this.#context
    this.#dueMs = host.monotonicMs() + intervalMs
    host.setTimer(() => this.#tick(), intervalMs)
  }

  /** Returns when this process last continued after a pause, which shows as an overdue timer. */
  #noticePause(): number {
    const { host, intervalMs } = this.#context
    const nowMs = host.monotonicMs()
    if (nowMs - (this.#dueMs ?? nowMs) > intervalMs / 2) this.#resumedMs = nowMs
    return this.#resumedMs
  }

  #tick(): void {
    const { leading, following } = this.#watches
    this.#noticePause()
    this.#measureBacklog()
    this.#dueMs = undefined
    if (leading.size + following.size > 0) this.#schedule()
    for (const watches of [leading, following]) {
      for (const [node, watch] of watches) {
        if (watch.isUnused) watches.delete(node)
        else watch.check()
      }
    }
    this.beat()
  }

  /**
   * Sends a heartbeat to each peer that follows a leader of this node. Returns a number that is below the sequence
   * numbers of these heartbeats, and not below that of any earlier one.
   */
  beat(): number {
    const { isEnabled, send } = this.#options
    const before = this.#counter
    if (!isEnabled()) return before
    for (const [node, watch] of this.#watches.leading) {
      watch.expectReply()
      send(node, watch.nextMessage())
    }
    return before
  }
}
