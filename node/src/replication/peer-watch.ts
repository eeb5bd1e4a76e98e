// Matches this node's claims with those of one peer, and tells each replica whether its counterpart there is alive. A
// node has two watches for each peer: one for the shards that it leads, which sends heartbeats and receives replies, and
// one for the shards that it follows. README.md has the invariants.
import type { Host } from '@quorate/actors'
import type { LeaderClaim, NodeHeartbeat } from '../mesh/node-heartbeat.ts'
import { RecentDelay } from '../mesh/recent-delay.ts'
import { required } from '../observe/invariants.ts'
import type { NodeProbe } from '../observe/probes.ts'
import { claimKey, OwnClaimList, PeerClaimList } from './claim-list.ts'
import type { RaftTiming } from './raft-owner.ts'

export type WatchSide = 'leading' | 'following'
export type ClaimStatus = 'vouched' | 'withdrawn' | 'unreachable'

/** A claim of a local replica. */
export interface OwnClaim extends LeaderClaim {
  /** Returns true if the shard has had writes recently, so that its failover is urgent. */
  isActive(): boolean
  /** Reports a new status, with the fields of the Raft input `liveness`. It must not throw. */
  changed(status: ClaimStatus, session: number, heardMs: number): void
}

export interface WatchContext {
  readonly host: Pick<Host, 'monotonicMs' | 'setTimer'>
  readonly bootId: number
  readonly timing: RaftTiming
  readonly probe: NodeProbe
  /** The time between two node heartbeats. */
  readonly intervalMs: number
  /** Returns a number above all earlier ones of this process, for a sequence number or a version. */
  nextNumber(): number
  /** Returns when this process last continued after it had not run for a while. */
  resumedMs(): number
  /** Returns how long messages have recently waited for this node's actors. */
  backlogMs(): number
  /** Returns the time by which all timeouts are extended, because this node or a peer is overloaded. */
  graceMs(): number
}

interface Tracked {
  readonly claim: OwnClaim
  readonly key: string
  status: ClaimStatus
  /** The boot id of the peer's replica while the status is `vouched`, and otherwise 0. */
  session: number
}

/**
 * The number of idle shards that are given up per heartbeat interval when a peer falls silent. Their elections then
 * start about as fast as they can finish, and a peer that was only busy keeps most of its leaderships.
 */
export const idleShardsPerWave = 128
/** A message may be late by the longest recent delay multiplied by this factor. */
export const delayFactor = 3

export class PeerWatch {
  readonly #side: WatchSide
  readonly #context: WatchContext
  /** The claims of the local replicas, by `claimKey`. */
  readonly #own = new Map<string, Tracked>()
  /** A follower lists only the claims that a heartbeat has renewed, because the leader counts them as replies. */
  readonly #listed: OwnClaimList
  readonly #peerClaims = new PeerClaimList()
  /** The sequence number of the peer's latest message. */
  #sequence = 0
  /** The sequence number of the message of this process that the peer's latest message has answered, or 0. */
  #answered = 0
  /** The keys of the claims that were added since the claims were last matched. */
  readonly #added = new Set<string>()
  #heardMs = Number.NEGATIVE_INFINITY
  readonly #delay: RecentDelay
  /** The peer is `watched` while its next message is awaited, and `silent` once that wait has ended in vain. */
  #state: 'new' | 'watched' | 'silent' = 'new'
  /** The time from which the current silence is measured. */
  #sinceMs = 0
  /** The time to which the current wait was extended because this process had not run. That happens once per silence. */
  #extendedUntilMs: number | undefined
  /** The claims that a silent peer has not lost yet, next one last. */
  #waves: Tracked[] = []

  constructor(side: WatchSide, context: WatchContext) {
    this.#side = side
    this.#context = context
    this.#listed = new OwnClaimList(context.nextNumber)
    this.#delay = new RecentDelay(context.timing.electionTimeoutMinMs)
  }

  /** When the latest message arrived. It has renewed every claim whose status is `vouched`. */
  get heardMs(): number {
    return this.#heardMs
  }

  /** Returns true if the peer has vouched for the claim in its answer to a message with a number above `sequence`. */
  isVouchedAfter(claim: OwnClaim, sequence: number): boolean {
    const tracked = this.#own.get(claimKey(claim))
    return this.#answered > sequence && tracked?.claim === claim && tracked.status === 'vouched'
  }

  get isUnused(): boolean {
    return this.#own.size === 0 && this.#state !== 'watched'
  }

  /** Adds a claim with the status `withdrawn`. It replaces any earlier claim about the same replica. */
  add(claim: OwnClaim): void {
    const key = claimKey(claim)
    const earlier = this.#own.get(key)
    if (earlier !== undefined) this.remove(earlier.claim)
    this.#own.set(key, { claim, key, status: 'withdrawn', session: 0 })
    this.#added.add(key)
    if (this.#side === 'leading') this.#listed.set(key, claim)
  }

  /** Removes a claim. If the peer was vouched for, the claim is told a last time that it no longer is. */
  remove(claim: OwnClaim): void {
    const tracked = this.#own.get(claimKey(claim))
    if (tracked?.claim !== claim) return
    this.#set(tracked, 'withdrawn', 0)
    this.#own.delete(tracked.key)
    this.#added.delete(tracked.key)
    this.#listed.delete(tracked.key)
  }

  /** Called on the leading side before each heartbeat. */
  expectReply(): void {
    if (this.#state === 'new') this.#watch()
    if (this.#state !== 'silent') return
    for (const key of this.#added)
      this.#set(required(this.#own.get(key), 'an added claim is tracked'), 'unreachable', 0)
    this.#added.clear()
  }

  /** Returns the next heartbeat, or on the following side the reply to the one that was just received. */
  nextMessage(): NodeHeartbeat {
    return {
      type: this.#side === 'leading' ? 'node-heartbeat' : 'node-heartbeat-reply',
      bootId: this.#context.bootId,
      sequence: this.#context.nextNumber(),
      version: this.#listed.version,
      knownBootId: this.#peerClaims.bootId,
      knownVersion: this.#peerClaims.version,
      knownSequence: this.#sequence,
      backlogMs: Math.round(this.#context.backlogMs()),
      // A silent peer gets the list only after it has answered, so that a dead node costs no work for each shard.
      update: this.#state === 'silent' ? undefined : this.#listed.update(),
    }
  }

  /** Handles a message from the peer. Returns false if it was ignored, because a later one has arrived already. */
  receive(message: NodeHeartbeat): boolean {
    const { host, intervalMs, bootId } = this.#context
    const isSameProcess = message.bootId === this.#peerClaims.bootId
    if (isSameProcess && message.sequence <= this.#sequence) return false
    this.#sequence = message.sequence
    const knowsThisProcess = message.knownBootId === bootId
    this.#answered = knowsThisProcess ? message.knownSequence : 0
    this.#listed.acknowledged(knowsThisProcess ? message.knownVersion : 0)
    const changed = this.#peerClaims.follow(message)
    const keys =
      changed === 'all' || this.#state === 'silent'
        ? this.#own.keys()
        : [...this.#added, ...changed]
    this.#added.clear()
    this.#waves = []
    for (const key of keys) this.#match(key)
    const nowMs = host.monotonicMs()
    if (isSameProcess) this.#delay.add(nowMs - this.#heardMs - intervalMs, nowMs)
    this.#heardMs = nowMs
    this.#watch()
    return true
  }

  #match(key: string): void {
    const tracked = this.#own.get(key)
    if (tracked === undefined) return
    const counterpart = this.#peerClaims.get(key)
    if (counterpart?.term === tracked.claim.term) {
      this.#set(tracked, 'vouched', counterpart.session)
      return
    }
    if (tracked.status === 'vouched') this.#context.probe.reached('liveness.claim-withdrawn')
    this.#set(tracked, 'withdrawn', 0)
  }

  #set(tracked: Tracked, status: ClaimStatus, session: number): void {
    if (tracked.status === status && tracked.session === session) return
    tracked.status = status
    tracked.session = session
    let heardMs = this.#heardMs
    if (this.#side === 'following') {
      if (status === 'vouched') this.#listed.set(tracked.key, tracked.claim)
      else this.#listed.delete(tracked.key)
      // After a longer wait, all election timeouts would have passed, and both followers would campaign at once.
      const { host, timing } = this.#context
      heardMs = Math.max(heardMs, host.monotonicMs() - timing.electionTimeoutMinMs)
    }
    tracked.claim.changed(status, session, heardMs)
  }

  /** Starts to measure the peer's silence from now. */
  #watch(): void {
    this.#sinceMs = this.#context.host.monotonicMs()
    this.#extendedUntilMs = undefined
    this.#state = 'watched'
  }

  /** Checks whether the peer has been silent for too long. Call it once per interval. */
  check(): void {
    if (this.#state !== 'watched') return
    const { host, timing, intervalMs, resumedMs, graceMs } = this.#context
    const nowMs = host.monotonicMs()
    const lateMs = delayFactor * this.#delay.at(nowMs)
    const dueMs =
      this.#sinceMs + Math.max(timing.electionTimeoutMinMs + graceMs(), intervalMs + lateMs)
    // If this process has not run, the peer's messages may be waiting in the socket, or it had nothing to answer.
    if (resumedMs() > this.#sinceMs && dueMs < nowMs + intervalMs)
      this.#extendedUntilMs ??= resumedMs() + intervalMs
    const leftMs = Math.max(dueMs, this.#extendedUntilMs ?? 0) - nowMs
    if (leftMs <= 0) this.#giveUp()
    else if (leftMs < intervalMs) host.setTimer(() => this.check(), Math.ceil(leftMs))
  }

  #giveUp(): void {
    this.#context.probe.reached('liveness.peer-silent')
    this.#state = 'silent'
    const idle: Tracked[] = []
    for (const tracked of this.#own.values()) {
      if (tracked.status === 'vouched' && !tracked.claim.isActive()) idle.push(tracked)
      else this.#set(tracked, 'unreachable', 0)
    }
    // All nodes use the same order, because an election needs a majority that has given the leader up.
    this.#waves = idle.sort(
      ({ claim: one }, { claim: other }) =>
        other.shard.topicId - one.shard.topicId || other.shard.partition - one.shard.partition,
    )
    this.#giveUpWave(this.#waves)
  }

  #giveUpWave(waves: Tracked[]): void {
    if (waves !== this.#waves) return
    const { host, timing, probe } = this.#context
    const size = probe.provoke('liveness.wave-small') ? 1 : idleShardsPerWave
    for (const tracked of waves.splice(-size)) {
      if (this.#own.get(tracked.key) === tracked) this.#set(tracked, 'unreachable', 0)
    }
    if (waves.length > 0) host.setTimer(() => this.#giveUpWave(waves), timing.heartbeatMs)
  }
}
