// Authenticates incoming mesh connections and passes their items to MeshEvents. Only the newest
// connection for each peer and channel is used. Frames from an older one are ignored, so nothing
// arrives out of order after a reconnect.
import type { Clock } from '@quorate/actors'
import { type Chunks, QuorateError } from '@quorate/protocol'
import { type Caller, ConnectedCaller } from '../api/caller.ts'
import {
  type MeshReply,
  type PreparedItem,
  prepareReply,
  type ReplyItem,
  type RequestItem,
} from './call-codec.ts'
import type { MeshEvents } from './events.ts'
import { decodeFrame, type MeshItem } from './frame-codec.ts'
import {
  isQuestion,
  judgeHello,
  type MeshChannel,
  type MeshHello,
  type MeshSelf,
  makeAnswer,
  meshChannels,
  type PeerLinkSecurity,
  readHello,
  refusalField,
  secretOf,
} from './handshake.ts'
import type { LinkCounters } from './metrics.ts'
import type { MeshTap } from './tap.ts'

/** The mesh's handle for a connection that has authenticated as a peer. */
export interface AcceptedPeer {
  /** The fields of the second INFO line, which carries this node's proof. */
  readonly info: Readonly<Record<string, unknown>>
  /** Names the peer in logs and metrics, e.g. `n2/bulk`. */
  readonly peerLabel: string
  /**
   * The caller whose share of the event loop's time the frames use. Only the core channel has one, because it carries
   * the subscriptions and messages of the peer's clients. The other channels carry Raft, and never wait for a turn.
   */
  readonly payer?: Caller | undefined
  /**
   * Handles a PUB on `$Q.mesh.…`. Frames must be passed in order. An invalid frame throws
   * QUORATE_INVALID_REQUEST without delivering any item, and the NATS listener then closes this
   * connection only.
   */
  frame(payload: Chunks): void
  /** Reports that the connection has closed. Call it exactly once, after the last frame. */
  closed(): void
}

export interface RefusedPeer {
  readonly refused: QuorateError
  /** The fields of an INFO line to send before the error, if the peer has proven the cluster secret. */
  readonly info?: Readonly<Record<string, unknown>>
}

export interface MeshAcceptor {
  /**
   * Authenticates a CONNECT that has a `quorate_mesh` field. `nonce` is the one from this
   * connection's INFO. The mesh may call `close` at any time after `accept` has returned, to end
   * the connection immediately, for example when a newer one from the same peer replaces it.
   * `exporter` is the exporter value of the connection's TLS session, or empty without TLS.
   */
  accept(
    connect: Readonly<Record<string, unknown>>,
    nonce: string,
    close: () => void,
    exporter: string,
  ): RefusedPeer | AcceptedPeer
}

export interface InboxOptions {
  readonly self: MeshSelf
  readonly clock: Clock
  readonly events: MeshEvents
  incarnationOf(node: string): string | undefined
  counters(node: string, channel: MeshChannel): LinkCounters | undefined
  opened(hello: MeshHello): void
  closed(node: string, channel: MeshChannel): void
  reply(fromNode: string, item: ReplyItem): void
  respond(toNode: string, item: PreparedItem, id: number, bootId: number): void
  /** Called after all items of a frame from this node have been delivered. */
  taken(node: string, hasAppend: boolean): void
  readonly tap?: MeshTap | undefined
}

interface Incoming {
  readonly hello: MeshHello
  readonly caller: ConnectedCaller
  readonly security: PeerLinkSecurity
  readonly close: () => void
}

export class Inbox {
  requestsServed = 0
  peersRefused = 0
  readonly #options: InboxOptions
  /** The current connection for each `node/channel`. */
  readonly #current = new Map<string, Incoming>()
  /** The number of connections accepted so far. */
  #accepted = 0
  #closed = false

  constructor(options: InboxOptions) {
    this.#options = options
  }

  accept(
    connect: Readonly<Record<string, unknown>>,
    nonce: string,
    close: () => void,
    exporter: string,
  ): RefusedPeer | AcceptedPeer {
    const { self, incarnationOf } = this.#options
    const hello = this.#closed
      ? new QuorateError('QUORATE_SHUTTING_DOWN')
      : this.#prepared(judgeHello(self, incarnationOf, connect['quorate_mesh'], nonce, exporter))
    if (hello instanceof QuorateError)
      return this.#refuse(hello, readHello(connect['quorate_mesh']), nonce, exporter)
    const { nodeId: node, channel } = hello
    const peerLabel = `${node}/${channel}`
    const secret = secretOf(self, hello, nonce, exporter)
    if (secret === undefined) throw new Error('an accepted hello proves a secret')
    this.#accepted += 1
    // A connection that continues the current one has lost nothing, so the link stays up and its requests go on.
    const current = this.#current.get(peerLabel)
    const continued = current?.hello.nonce === hello.continues ? current : undefined
    const incoming: Incoming = {
      hello,
      caller: continued?.caller ?? new ConnectedCaller('mesh', this.#accepted, node),
      security: { secret, isEncrypted: exporter !== '' },
      close,
    }
    if (continued === undefined) this.#close(peerLabel)
    this.#current.set(peerLabel, incoming)
    continued?.close()
    this.#options.opened(hello)
    return {
      info: { quorate_mesh: makeAnswer(self, hello, nonce, exporter) },
      peerLabel,
      payer: channel === 'core' ? incoming.caller : undefined,
      frame: (payload) => {
        if (this.#current.get(peerLabel) === incoming) this.#frame(incoming, payload)
      },
      closed: () => {
        if (this.#current.get(peerLabel) === incoming) this.#leave(peerLabel)
      },
    }
  }

  #refuse(
    refused: QuorateError,
    hello: MeshHello | undefined,
    nonce: string,
    exporter: string,
  ): RefusedPeer {
    const { self, events } = this.#options
    this.peersRefused += 1
    if (hello === undefined) return { refused }
    if (refused.code === 'QUORATE_WRONG_CLUSTER') events.otherClusterRefused?.(hello)
    // `judgeHello` gives this code only to a hello that it has verified.
    if (refused.code !== 'QUORATE_WRONG_NODE') return { refused }
    if (!isQuestion(hello)) {
      events.strangerRefused()
      events.handshakeFailed?.(hello.nodeId, refused)
    }
    if (hello.history === undefined) return { refused }
    return { refused, info: { [refusalField]: makeAnswer(self, hello, nonce, exporter) } }
  }

  /**
   * Returns `hello` unchanged, unless the peer's data directory has a higher feature level than
   * ours. In that case it asks this node to raise its own level, and returns an error. The peer
   * retries shortly.
   */
  #prepared(hello: MeshHello | QuorateError): MeshHello | QuorateError {
    if (hello instanceof QuorateError) return hello
    const { self, events } = this.#options
    if (hello.folderLevel <= self.levels().folderLevel) return hello
    events.levelNeeded(hello.folderLevel)
    const detail = `${self.nodeId} is being raised to level ${hello.folderLevel}`
    return new QuorateError('QUORATE_UNSUPPORTED', detail)
  }

  /** Returns the nodes that have an incoming connection without TLS. */
  plainNodes(): ReadonlySet<string> {
    const plain = [...this.#current.values()].filter(({ security }) => !security.isEncrypted)
    return new Set(plain.map(({ hello }) => hello.nodeId))
  }

  /** Closes the incoming connections that have proven a secret other than these. */
  keepSecrets(secrets: readonly string[]): void {
    for (const [peerLabel, { security }] of [...this.#current]) {
      if (!secrets.includes(security.secret)) this.#close(peerLabel)
    }
  }

  /** Closes all incoming connections from a node. */
  drop(node: string): void {
    for (const channel of meshChannels) this.#close(`${node}/${channel}`)
  }

  /** Closes all incoming connections, and refuses new ones from now on. */
  close(): void {
    this.#closed = true
    for (const peerLabel of [...this.#current.keys()]) this.#close(peerLabel)
  }

  #close(peerLabel: string): void {
    const incoming = this.#current.get(peerLabel)
    this.#leave(peerLabel)
    incoming?.close()
  }

  /** Forgets the current connection with this label, if there is one. */
  #leave(peerLabel: string): void {
    const incoming = this.#current.get(peerLabel)
    if (incoming === undefined) return
    this.#current.delete(peerLabel)
    const { nodeId: node, channel } = incoming.hello
    this.#options.closed(node, channel)
    incoming.caller.close()
  }

  #frame(incoming: Incoming, payload: Chunks): void {
    const { hello } = incoming
    const { nodeId: node, channel } = hello
    const counters = this.#options.counters(node, channel)
    const items = this.#decode(hello, payload, counters)
    if (counters !== undefined) {
      counters.framesIn += 1
      counters.bytesIn += payload.byteLength
      counters.itemsIn += items.length
    }
    const { tap } = this.#options
    for (const item of items) {
      if (tap === undefined) this.#dispatch(incoming, item)
      else tap.received(node, item, this.#dispatch.bind(this, incoming))
    }
    this.#options.taken(node, items.some(isAppend))
  }

  #decode(hello: MeshHello, payload: Chunks, counters: LinkCounters | undefined): MeshItem[] {
    try {
      return decodeFrame(payload)
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      if (counters !== undefined) counters.damagedIn += 1
      const { nodeId: node, channel } = hello
      const { code, message: detail } = error
      this.#options.events.log({ event: 'mesh.damaged-frame', node, channel, code, detail })
      throw error
    }
  }

  #dispatch(incoming: Incoming, item: MeshItem): void {
    const { hello } = incoming
    const { events } = this.#options
    switch (item.type) {
      case 'raft': {
        const { group: shard, from, to, message } = item
        events.raft(shard, from, to, message, hello.nodeId, hello.session)
        return
      }
      case 'node-heartbeat':
      case 'node-heartbeat-reply':
        // A message of an earlier process must not speak for the replicas of the current one.
        if (item.bootId === hello.session) events.nodeHeartbeat?.(hello.nodeId, item)
        return
      case 'request':
        this.#serve(incoming, item)
        return
      case 'reply':
        this.#options.reply(hello.nodeId, item)
        return
      case 'message':
        events.message(hello.nodeId, item.kind, item.bytes)
        return
    }
  }

  #serve({ hello, caller }: Incoming, item: RequestItem): void {
    this.requestsServed += 1
    const { clock, events, respond } = this.#options
    const { id, timeoutMs, subject, headers, payload } = item
    const { nodeId: fromNode, session: bootId } = hello
    let answered = false
    events.request({
      fromNode,
      caller,
      subject,
      headers,
      payload,
      deadlineMs: clock.monotonicMs() + timeoutMs,
      respond: (outcome) => {
        if (answered) return
        answered = true
        respond(fromNode, replyItem(id, bootId, outcome), id, bootId)
      },
    })
  }
}

function isAppend(item: MeshItem): boolean {
  return item.type === 'raft' && item.message.type === 'append'
}

/** Encodes a reply. The requester gets an answer even if the headers cannot be encoded. */
function replyItem(id: number, bootId: number, outcome: MeshReply | QuorateError): PreparedItem {
  try {
    return prepareReply(id, bootId, outcome)
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    const unsendable = new QuorateError(error.code, error.detail, { outcome: 'unknown' })
    return prepareReply(id, bootId, unsendable)
  }
}
