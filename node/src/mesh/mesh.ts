// The mesh of one node: three outgoing links to each peer, and the incoming links that the door (the node's NATS
// listener) passes to `accept`. link-changes.ts chooses the channel for a Raft or core message, and peer-book.ts
// decides whether a peer is up. A node sends frames only over links that it dialled. On the write path, this file comes
// after raft-host.ts and before peer-link.ts.

import type { ActorRef, ActorSystem, Clock } from '@quorate/actors'
import { type Chunks, QuorateError } from '@quorate/protocol'
import type { RaftMessage, ReplicaId } from '@quorate/raft'
import type { NodeProbe } from '../observe/probes.ts'
import type { LogEntry, ShardId } from '../storage/log/log-entry.ts'
import { type MeshMessageKind, prepareMessage } from './call-codec.ts'
import type { MeshEvents } from './events.ts'
import { type MeshChannel, type MeshSelf, meshChannels } from './handshake.ts'
import { type AcceptedPeer, Inbox, type RefusedPeer } from './inbox.ts'
import { defaultMeshLimits, type MeshLimits } from './limits.ts'
import {
  coreLink,
  LinkChanges,
  type OutgoingLink,
  type PeerEntry,
  raftChannel,
  spawnLink,
  tellLinks,
} from './link-changes.ts'
import type { MeshMetrics } from './metrics.ts'
import type { Network } from './network.ts'
import type { NodeHeartbeat } from './node-heartbeat.ts'
import { type MeshPeer, PeerState } from './peer-book.ts'
import type { LinkConnection } from './peer-link.ts'
import {
  type MeshRequestDone,
  type RequestCounters,
  RequestTable,
  type RequestTableMessage,
} from './request-table.ts'
import type { MeshTap } from './tap.ts'

export interface MeshOptions {
  readonly network: Network
  readonly system: ActorSystem
  readonly clock: Clock
  readonly self: MeshSelf
  /** All other nodes of the cluster by node id. */
  readonly peers: ReadonlyMap<string, MeshPeer>
  /** Returns 32 unpredictable hex digits. A simulation derives them from its seed instead. */
  readonly nonce: () => string
  readonly probe: NodeProbe
  readonly events: MeshEvents
  readonly limits?: Partial<MeshLimits> | undefined
  /** Returns how much longer than usual a link may be silent, because some node is overloaded. */
  readonly graceMs?: (() => number) | undefined
  readonly tap?: MeshTap | undefined
}

export interface OutgoingConnection extends LinkConnection {
  readonly node: string
  readonly channel: MeshChannel
}

export class Mesh {
  readonly #options: MeshOptions
  readonly #limits: MeshLimits
  readonly #peers = new Map<string, PeerEntry>()
  readonly #changes: LinkChanges
  readonly #inbox: Inbox
  readonly #requests: ActorRef<RequestTableMessage>
  readonly #requestCounters: RequestCounters = { sent: 0, outstanding: 0, timedOut: 0 }
  #closed = false

  constructor(options: MeshOptions) {
    this.#options = options
    this.#limits = { ...defaultMeshLimits, ...options.limits }
    const { system, self, clock, events, probe } = options
    this.#requests = system.spawn('mesh/requests', () => this.#requestTable(), {
      capacity: this.#limits.linkMailboxMessages,
    })
    this.#changes = new LinkChanges({ peers: this.#peers, requests: this.#requests, events, probe })
    this.#inbox = new Inbox({
      self,
      clock,
      events,
      incarnationOf: (node) => this.#peers.get(node)?.state.peer.incarnation,
      counters: (node, channel) => this.#peers.get(node)?.links[channel].counters,
      opened: (hello) =>
        this.#changes.linkUp(hello.nodeId, `in/${hello.channel}`, hello, hello.address),
      closed: (node, channel) => this.#changes.linkDown(node, `in/${channel}`),
      reply: (fromNode, item) => this.#requests.reply({ type: 'reply', fromNode, item }),
      respond: (toNode, item, id, bootId) =>
        this.#peers.get(toNode)?.links.bulk.ref.reply({ type: 'item', item, id, bootId }),
      taken: (node, hasAppend) => {
        const control = this.#peers.get(node)?.links.control.actor
        control?.heard(hasAppend)
        control?.flushNow()
      },
      tap: options.tap,
    })
    for (const [node, peer] of options.peers) this.setPeer(node, peer)
  }

  /** Sends a Raft message at most once. It is dropped and counted if the link is down or full. */
  sendRaft(
    toNode: string,
    shard: ShardId,
    from: ReplicaId,
    to: ReplicaId,
    message: RaftMessage<LogEntry>,
  ): void {
    const entry = this.#peers.get(toNode)
    if (entry === undefined) return
    const link = entry.links[raftChannel(shard, message)]
    if (link.actor === undefined) link.counters.droppedDown += 1
    else link.actor.sendNow(shard, from, to, message)
  }

  /** Sends a node heartbeat or its reply at most once, on the control link. The cluster must have feature level 8. */
  sendNodeHeartbeat(toNode: string, message: NodeHeartbeat): void {
    this.#peers.get(toNode)?.links.control.actor?.sendNodeHeartbeat(message)
  }

  /** Sends pending heartbeats now, instead of after all other ready actors have run. */
  flushSigns(): void {
    for (const { links } of this.#peers.values()) links.control.actor?.flushNow()
  }

  /** Sends a request, and calls `done` exactly once. That call is asynchronous unless the mesh is already closed. */
  request(
    toNode: string,
    subject: string,
    headers: Iterable<readonly [name: string, value: string]> | undefined,
    payload: Chunks,
    timeoutMs: number,
    done: MeshRequestDone,
  ): void {
    const command = { toNode, subject, headers: headers ?? [], payload, timeoutMs, done }
    // `reply` bypasses the mailbox's capacity, because the request table enforces its own limit.
    if (this.#requests.reply({ type: 'request', ...command })) return
    done(new QuorateError('QUORATE_SHUTTING_DOWN', 'the mesh is closed'), undefined)
  }

  /**
   * Sends all parts of a message, or none. `interest` and `core` messages stay in order with each
   * other. If the queue is full, the message is dropped. Unless it is a `core` message, the link is
   * then reconnected, so that the loss is noticed.
   */
  send(toNode: string, kind: MeshMessageKind, parts: readonly Chunks[]): void {
    const entry = this.#peers.get(toNode)
    if (entry === undefined) return
    const { ref, messages } = kind === 'leaders' ? entry.links.bulk : coreLink(entry)
    const sleeps = messages.empty
    if (messages.add(parts.map((bytes) => prepareMessage(kind, bytes)))) {
      if (sleeps) ref.reply({ type: 'messages' })
    } else if (kind !== 'core') {
      const error = new QuorateError('QUORATE_OVERLOADED', 'a message was lost')
      ref.reply({ type: 'drop', error })
    }
  }

  /** Returns how full the send queue for core messages to this peer is, from 0 (empty) to 1 (full). */
  coreFill(toNode: string): number {
    const entry = this.#peers.get(toNode)
    return entry === undefined ? 0 : coreLink(entry).messages.fill
  }

  /** Returns the number of bytes that wait to be sent on the link that carries the appends of partitions. */
  bulkQueuedBytes(toNode: string): number {
    return this.#peers.get(toNode)?.links.bulk.actor?.queuedBytes ?? 0
  }

  peerState(nodeId: string): 'up' | 'down' {
    return this.#peers.get(nodeId)?.state.up === true ? 'up' : 'down'
  }

  /** Returns true if any control or bulk link with the node is up, even if `peerState` is still `down`. */
  isLinked(nodeId: string): boolean {
    return this.#peers.get(nodeId)?.state.linked === true
  }

  /** Returns the highest feature level that the peer can read, or undefined if the peer is down. */
  peerLevel(nodeId: string): number | undefined {
    const state = this.#peers.get(nodeId)?.state
    return state?.up === true ? state.level : undefined
  }

  /**
   * Disconnects the peers that cannot read this feature level, because this node may send that
   * level's formats from now on.
   */
  requireLevel(level: number): void {
    for (const [nodeId, entry] of this.#peers) {
      const { state } = entry
      if (!state.linked || state.level >= level) continue
      const detail = `${nodeId} knows level ${state.level}, the cluster is at ${level}`
      this.#dropLinks(nodeId, entry, new QuorateError('QUORATE_UNSUPPORTED', detail))
    }
  }

  /** Adds a node, or changes its address or incarnation. */
  setPeer(nodeId: string, peer: MeshPeer): void {
    if (nodeId === this.#options.self.nodeId) throw new Error(`${nodeId} is this node`)
    const known = this.#peers.get(nodeId)
    if (known === undefined) {
      const state = new PeerState(peer)
      const links = {
        control: this.#spawnLink(nodeId, state, 'control'),
        bulk: this.#spawnLink(nodeId, state, 'bulk'),
        core: this.#spawnLink(nodeId, state, 'core'),
      }
      this.#peers.set(nodeId, { state, links })
      return
    }
    const replaced = known.state.peer.incarnation !== peer.incarnation
    known.state.peer = peer
    if (replaced) {
      const error = new QuorateError('QUORATE_WRONG_NODE', `${nodeId} was replaced`)
      this.#dropLinks(nodeId, known, error)
    } else tellLinks(known, { type: 'dial' })
  }

  /** Removes a node that has left the cluster. Its connections are refused from now on. */
  removePeer(nodeId: string): void {
    const entry = this.#peers.get(nodeId)
    if (entry === undefined) return
    const { system } = this.#options
    this.#inbox.drop(nodeId)
    this.#changes.peerLost(nodeId)
    this.#peers.delete(nodeId)
    for (const channel of meshChannels) system.stop(entry.links[channel].ref)
  }

  /**
   * Authenticates an incoming connection from a peer. The NATS listener calls it for each CONNECT
   * that has a `quorate_mesh` field.
   */
  accept(
    connect: Readonly<Record<string, unknown>>,
    nonce: string,
    close: () => void,
    exporter: string,
  ): RefusedPeer | AcceptedPeer {
    return this.#inbox.accept(connect, nonce, close, exporter)
  }

  /** Returns the outgoing links that are up. */
  connections(): OutgoingConnection[] {
    return [...this.#peers].flatMap(([node, { links }]) =>
      meshChannels.flatMap((channel) => {
        const connection = links[channel].actor?.connection
        return connection === undefined ? [] : [{ node, channel, ...connection }]
      }),
    )
  }

  /**
   * Starts to move outgoing links to new connections, without losing a message. A link whose new connection fails stays
   * as it is, so the caller must check the result and ask again.
   */
  renew(connections: readonly OutgoingConnection[]): void {
    for (const { node, channel } of connections) {
      this.#peers.get(node)?.links[channel].ref.reply({ type: 'renew' })
    }
  }

  /** Returns the peers that have a link to this node without TLS. */
  plainDiallers(): ReadonlySet<string> {
    return this.#inbox.plainNodes()
  }

  /** Closes the links, in both directions, that were proven with a secret which this node no longer accepts. */
  secretsChanged(): void {
    const accepted = this.#options.self.secrets.accepted()
    this.#inbox.keepSecrets(accepted)
    for (const { node, channel, secret } of this.connections()) {
      if (accepted.includes(secret)) continue
      const error = new QuorateError('QUORATE_PERMISSION', 'the cluster secret has changed')
      this.#peers.get(node)?.links[channel].ref.reply({ type: 'drop', error })
    }
  }

  metrics(): MeshMetrics {
    const links: MeshMetrics['links'][number][] = []
    for (const [node, entry] of this.#peers) {
      for (const channel of meshChannels) {
        const { counters, up, actor } = entry.links[channel]
        links.push({ node, channel, up, queuedBytes: actor?.queuedBytes ?? 0, ...counters })
      }
    }
    return {
      links,
      requestsSent: this.#requestCounters.sent,
      requestsOutstanding: this.#requestCounters.outstanding,
      requestsTimedOut: this.#requestCounters.timedOut,
      requestsServed: this.#inbox.requestsServed,
      peersRefused: this.#inbox.peersRefused,
    }
  }

  /** Sends the queued items and closes all links. Outstanding requests fail. */
  close(): void {
    if (this.#closed) return
    this.#closed = true
    for (const entry of this.#peers.values()) tellLinks(entry, { type: 'close' })
    this.#inbox.close()
    this.#options.system.stop(this.#requests)
  }

  #requestTable(): RequestTable {
    return new RequestTable({
      bootId: this.#options.self.session,
      outstandingMax: this.#limits.outstandingRequestsMax,
      counters: this.#requestCounters,
      link: (node) => this.#peers.get(node)?.links.bulk.ref,
    })
  }

  #spawnLink(node: string, state: PeerState, channel: MeshChannel): OutgoingLink {
    const events = this.#changes.linkEvents(node, channel)
    return spawnLink(this.#options, this.#limits, node, state, channel, events)
  }

  #dropLinks(nodeId: string, entry: PeerEntry, error: QuorateError): void {
    tellLinks(entry, { type: 'drop', error })
    this.#inbox.drop(nodeId)
  }
}
