// Tracks the leader of each shard as far as this node knows, including the set of shards that it leads itself. It
// learns from the local replicas and from the gossip of peers. It announces its own new leaderships to every peer,
// and every new leader to the clients that have subscribed here.
//
// Gossip to every peer about every partition would grow with the number of nodes times the number of partitions. In a
// large cluster, a node therefore batches its announcements, and its peers take turns to get the periodic reminder.

import type { Clock } from '@quorate/actors'
import { type Chunks, leaderEventSubject } from '@quorate/protocol'
import { sizeLevel } from '../limits/level.ts'
import { ClockWatch } from '../replication/clock-watch.ts'
import { decodeGossip, encodeGossip, type ResourcePressure } from '../replication/leader-gossip.ts'
import { type KnownLeader, LeaderTable } from '../replication/leader-table.ts'
import { type ShardId, type ShardKey, shardKey } from '../storage/log/log-entry.ts'
import type { NodeParts } from './node-parts.ts'

type LeadershipParts = Pick<
  NodeParts,
  | 'nodeId'
  | 'open'
  | 'environment'
  | 'background'
  | 'machine'
  | 'topicIds'
  | 'shared'
  | 'addressOf'
  | 'access'
  | 'changes'
  | 'later'
  | 'storage'
  | 'level'
>

/** A node with at most this many peers never delays an announcement, and reminds all of them in every period. */
const fewPeers = 8
/** Each further peer adds this much to the interval between two announcements. */
const intervalMsPerPeer = 2
/** After a quiet time, this many announcements are sent without waiting for the interval. */
const burstAnnouncements = 4

export class NodeLeadership {
  readonly table = new LeaderTable()
  readonly peersUp = new Set<string>()
  readonly #parts: LeadershipParts
  readonly #clock: Clock
  /** Provides the cluster time, on which the nodes agree. */
  readonly clocks: ClockWatch
  readonly #leading = new Map<ShardKey, KnownLeader>()
  /**
   * The shards that this node has led or, before a restart, may have led, and whose local replica has seen no leader
   * since. Without a quorum no election follows, so nothing else tells the peers that their hint is out of date.
   */
  readonly #ended = new Map<ShardKey, KnownLeader>()
  /**
   * The leaderships that this node has won but not yet announced to its peers. They are batched, because there may
   * be many.
   */
  #news: KnownLeader[] = []
  /** The monotonic time from which the latest announcement was allowed. */
  #announceAtMs = Number.NEGATIVE_INFINITY
  /** The position in `peersUp` of the first peer that gets the next reminder. */
  #nextReminded = 0
  /** This node's resource pressure, which is included in every gossip message. */
  pressure: ResourcePressure | undefined

  constructor(parts: LeadershipParts) {
    const { calendar, host, log } = parts.environment
    this.#parts = parts
    this.#clock = calendar ?? host
    let loggedMs = 0
    for (const shard of parts.storage.shards.values())
      loggedMs = Math.max(loggedMs, shard.log.lastAppendTimeMs)
    this.clocks = new ClockWatch(this.#clock, {
      changed: (trusted, skewMs) =>
        log.warn(trusted ? 'clock.trusted-again' : 'clock.skewed', { skewMs }),
      jumped: () => this.#tell(this.peersUp, []),
      expectsPeers: () =>
        parts.machine.state.metadataPlaces.voters.some(({ nodeId }) => nodeId !== parts.nodeId),
      loggedMs,
    })
  }

  /** The number of partitions that this node leads. */
  get leading(): number {
    return this.#leading.size
  }

  /** The partitions that this node leads and that have another replica that could take over. */
  get handable(): KnownLeader[] {
    const machine = this.#parts.machine
    return [...this.#leading.values()].filter((hint) => (machine.membersOf(hint)?.length ?? 0) > 1)
  }

  /** Records a change of leader that a local replica has reported. */
  observe(hint: KnownLeader): void {
    const key = shardKey(hint)
    const isHere = hint.node === this.#parts.nodeId
    this.#noteEnd(key, hint)
    if (isHere) this.#leading.set(key, hint)
    else if (hint.term >= (this.#leading.get(key)?.term ?? 0)) this.#leading.delete(key)
    if (this.#learn(hint) && isHere) this.#tellSoon(hint)
  }

  #noteEnd(key: ShardKey, hint: KnownLeader): void {
    // A replica starts as a follower, so it can never lead in the term of its first report.
    const isFirst = this.table.get(hint) === undefined
    const term = this.#leading.get(key)?.term ?? (isFirst ? hint.term : 0)
    if (hint.node !== undefined) this.#ended.delete(key)
    else if (term > 0 && term <= hint.term) {
      const ended = { ...hint, term }
      this.#ended.set(key, ended)
      this.table.end(this.#parts.nodeId, ended)
    }
  }

  #tellSoon(hint: KnownLeader): void {
    this.#news.push(hint)
    if (this.#news.length > 1) return
    const { environment, background, later } = this.#parts
    const run = (): void => background.once('gossip', () => this.#tellNews())
    const delayMs = this.#reserveAnnouncement()
    if (delayMs > 0) later.reply({ delayMs, run })
    else environment.host.nextTurn(run)
  }

  /**
   * Applies the rate limit to one announcement, and returns how long it must wait. The wait delays only peers without
   * a replica of the shard, because the others learn the leader from Raft.
   */
  #reserveAnnouncement(): number {
    const nowMs = this.#parts.environment.host.monotonicMs()
    const intervalMs = intervalMsPerPeer * Math.max(0, this.peersUp.size - fewPeers)
    const burstStartMs = nowMs - (burstAnnouncements - 1) * intervalMs
    this.#announceAtMs = Math.max(this.#announceAtMs + intervalMs, burstStartMs)
    return Math.ceil(this.#announceAtMs - nowMs)
  }

  #tellNews(): void {
    this.#tell(this.peersUp, this.#news)
    this.#news = []
  }

  /** Handles a gossip message from a peer. */
  heard(fromNode: string, bytes: Chunks): void {
    const gossip = decodeGossip(bytes, fromNode)
    if (gossip === undefined) return
    if (this.clocks.heard(fromNode, gossip.wallMs, gossip.reachedMs)) this.#tell([fromNode], [])
    this.#parts.shared.degrading.told(fromNode, gossip.strain)
    this.#parts.shared.fullDisks.told(fromNode, gossip.diskFull === true)
    this.#parts.shared.keyCapacity.told(fromNode, gossip.keysFull === true)
    this.#parts.shared.shortages.told(fromNode, gossip.memory)
    if (gossip.accessIndex !== undefined) this.#parts.access.heard(fromNode, gossip.accessIndex)
    const machine = this.#parts.machine
    for (const hint of gossip.hints) {
      const isGone =
        hint.topicId <= machine.applied.index && machine.topicById(hint.topicId) === undefined
      if (!isGone) this.#learn(hint)
    }
    for (const ended of gossip.ended ?? []) this.table.end(fromNode, ended)
  }

  peerUp(node: string): void {
    this.peersUp.add(node)
    this.#parts.changes.link(node, true)
    this.#tell([node], [...this.#leading.values()])
  }

  peerDown(node: string): void {
    if (this.peersUp.delete(node)) this.#parts.changes.link(node, false)
    this.#parts.shared.shortages.told(node, undefined)
    this.#parts.shared.degrading.told(node, undefined)
    this.#parts.shared.fullDisks.told(node, undefined)
    this.#parts.shared.keyCapacity.told(node, false)
  }

  /**
   * Sends each peer this node's time. It is called periodically, and because gossip may be lost, it also reminds the
   * next `fewPeers` peers of the shards that this node leads and that have no replica on that peer. Peers with a
   * replica need no reminder, because they learn the leader from Raft. A reminder also lists the leaderships that have
   * ended without a successor.
   */
  tellTime(): void {
    const machine = this.#parts.machine
    const peers = [...this.peersUp]
    const first = this.#nextReminded < peers.length ? this.#nextReminded : 0
    const reminded = new Set([...peers.slice(first), ...peers.slice(0, first)].slice(0, fewPeers))
    this.#nextReminded = peers.length > fewPeers ? (first + fewPeers) % peers.length : 0
    const tellsEnds = this.#ended.size > 0 && this.#parts.level.has(sizeLevel)
    const ended = tellsEnds ? [...this.#ended.values()] : undefined
    for (const peer of peers) {
      const lacksReplica = (hint: KnownLeader): boolean =>
        machine.membersOf(hint)?.every(({ nodeId }) => nodeId !== peer) ?? false
      const reminders = reminded.has(peer) ? [...this.#leading.values()].filter(lacksReplica) : []
      this.#tell([peer], [...this.#news, ...reminders], reminded.has(peer) ? ended : undefined)
    }
    this.#news = []
  }

  /** Forgets the leadership of a shard whose local replica has stopped permanently. */
  dropped(shard: ShardId): void {
    this.#leading.delete(shardKey(shard))
    this.#ended.delete(shardKey(shard))
    this.table.forgetElection(shard)
  }

  /** Forgets the leaders of deleted topics and the clocks of removed nodes. */
  topicsChanged(): void {
    const machine = this.#parts.machine
    this.clocks.keep((node) => this.peersUp.has(node) || machine.nodeById(node) !== undefined)
    for (const topicId of [...this.table.topicIds()]) {
      const isKnown = topicId > machine.applied.index || machine.topicById(topicId) !== undefined
      if (!isKnown) this.table.forget(topicId)
    }
  }

  /**
   * Records a shard's leader in the table and notifies subscribed clients. Returns true if the hint is new and
   * names a leader.
   */
  #learn(hint: KnownLeader): boolean {
    if (!this.table.observe(hint) || hint.node === undefined) return false
    this.#parts.changes.partitionLeader(hint, hint.node)
    const address = this.#parts.addressOf(hint.node)
    if (address === undefined) return true
    const topicId = this.#parts.topicIds.toClient(hint.topicId)
    this.#parts.open.door().pushEvent(leaderEventSubject, { ...hint, address, topicId })
    return true
  }

  #tell(peers: Iterable<string>, hints: readonly KnownLeader[], ended?: KnownLeader[]): void {
    const { level, nodeId, shared } = this.#parts
    const accessIndex = this.#parts.access.announcedIndex
    const bytes = encodeGossip({
      hints,
      ended,
      wallMs: this.#clock.wallMs(),
      reachedMs: this.clocks.reachedMs(),
      diskFull: this.#parts.shared.fullDisks.isFull(this.#parts.nodeId) || undefined,
      keysFull: this.#parts.shared.keyCapacity.isFull || undefined,
      strain: this.pressure,
      memory: level.has(sizeLevel) ? shared.shortages.ofNode(nodeId) : undefined,
      accessIndex,
    })
    for (const peer of peers) this.#parts.open.mesh().send(peer, 'leaders', [bytes])
  }
}
