// The actor of one outgoing link, for one peer and channel. It dials, authenticates, keeps the link
// alive, redials, and batches outgoing messages into frames. It also reports when the peer is lost,
// by the rule in redial.ts, or silent, by the rule in silence-detector.ts. Each node dials its own
// links, because only the dialling side learns immediately that the other process is gone.
// Invariant: at most one connection (`NetworkLink`) carries frames. On the write path, it comes after
// mesh.ts and before outbox.ts.
//
// A link can be renewed, to move it to TLS or to another cluster secret. It then dials a second
// connection, holds its frames back, and waits until the peer has handled all earlier ones. Only
// then does the new connection send its proof and take over. Nothing is lost or reordered, so
// neither node reports the other as down. If the new connection fails, the old one goes on.
import type { Actor, ActorContext } from '@quorate/actors'
import { QuorateError } from '@quorate/protocol'
import type { RaftMessage, ReplicaId } from '@quorate/raft'
import type { NodeProbe } from '../observe/probes.ts'
import type { LogEntry, ShardId } from '../storage/log/log-entry.ts'
import { type PreparedItem, prepareReply } from './call-codec.ts'
import type { MeshLogRecord } from './events.ts'
import type { MeshAnswer, MeshChannel, MeshSelf, PeerLinkSecurity } from './handshake.ts'
import { ItemKind } from './item-kind.ts'
import { type ChannelLimits, limitsOfChannel, type MeshLimits } from './limits.ts'
import { LinkOpening, type PeerDoor } from './link-opening.ts'
import type { LinkCounters } from './metrics.ts'
import type { Network, NetworkLink, TlsSession } from './network.ts'
import type { NodeHeartbeat } from './node-heartbeat.ts'
import type { MessageQueue } from './outbox.ts'
import { Outbox, type QueueOutcome, requestError } from './outbox.ts'
import { type DialEnd, Redial } from './redial.ts'
import { SilenceDetector } from './silence-detector.ts'

/** The time for which a link must have been up before a simulation is allowed to reset it. */
const resetAfterMs = 5_000

export type PeerLinkMessage =
  /** Sends a request or a reply with this `id`. For a reply, `bootId` identifies the requester's process. */
  | {
      readonly type: 'item'
      readonly item: PreparedItem
      readonly id?: number
      readonly bootId?: number
    }
  /** Signals that messages are waiting in the link's `MessageQueue`. */
  | { readonly type: 'messages' }
  /** Closes the connection and redials, for example after an essential message was lost or the peer was replaced. */
  | { readonly type: 'drop'; readonly error: QuorateError }
  /** Restarts the actor, because `sendNow` has thrown outside its turn. */
  | { readonly type: 'fail'; readonly error: unknown }
  /** Sends the current frame, which holds the items queued since the last flush. */
  | { readonly type: 'flush' }
  /** Dials now, because the backoff has ended, the peer has connected or its address changed. */
  | { readonly type: 'dial' }
  /** Moves the link to a new connection, if it is up. */
  | { readonly type: 'renew' }
  | { readonly type: 'close' }
  | { readonly type: 'handshake-late'; readonly attempt: Attempt }
  | { readonly type: 'keep-alive' }
  | { readonly type: 'check-silence' }
  | { readonly type: 'opened'; readonly attempt: Attempt; readonly link: NetworkLink }
  | { readonly type: 'secured'; readonly attempt: Attempt; readonly session: TlsSession }
  | { readonly type: 'bytes'; readonly attempt: Attempt; readonly chunk: Uint8Array }
  | { readonly type: 'closed'; readonly attempt: Attempt; readonly error: Error | undefined }

const flush: PeerLinkMessage = { type: 'flush' }

/**
 * One connection attempt. Attempts are compared by object identity, so a late event is never
 * mistaken for one of a newer attempt, even after the actor restarts.
 */
interface Attempt {
  readonly address: string
  link?: NetworkLink
  opening?: LinkOpening
  /** How the connection was authenticated. It is absent until the handshake has succeeded. */
  security?: PeerLinkSecurity
}

/** A second connection that is to replace the one that is up. */
interface Renewal {
  readonly attempt: Attempt
  /** True once the new connection has sent its proof. */
  isProving: boolean
  /** How the old connection has ended since then, if it has. */
  oldEnd?: readonly [DialEnd, Error | undefined]
}

export interface LinkConnection extends PeerLinkSecurity {
  /** The `host:port` that was dialled. On a fabric, it is only a name. */
  readonly address: string
  readonly isOverFabric: boolean
}

export interface PeerLinkEvents {
  up(answer: MeshAnswer, takesCore: boolean): void
  down(): void
  /** Reports that the link broke and the peer refused the reconnect, so its process is gone. */
  lost(): void
  /** Reports that the peer has stopped answering, so it is probably frozen or cut off. */
  silent(): void
  /** Reports that a handshake has ended with an error, such as a refusal by either side. */
  handshakeFailed(error: QuorateError): void
  /** Reports requests that have failed without being sent. */
  refused(ids: readonly number[], error: QuorateError): void
  log(record: MeshLogRecord): void
}

export interface PeerLinkOptions {
  readonly network: Network
  readonly self: MeshSelf
  readonly node: string
  readonly channel: MeshChannel
  /** Returns the peer's current address and incarnation, which may change between attempts. */
  readonly target: () => { readonly address: string; readonly incarnation: string }
  /** Returns false if the peer does not offer this channel. The link then stays idle until it gets a `dial` message. */
  readonly mayDial: () => boolean
  readonly messages: MessageQueue
  readonly nonce: () => string
  readonly probe: NodeProbe
  readonly limits: MeshLimits
  /** Returns how much longer than its limit the link may be silent. */
  readonly graceMs: () => number
  readonly counters: LinkCounters
  readonly events: PeerLinkEvents
}

function meshSubject(node: string): string {
  return `$Q.mesh.${node}`
}

export class PeerLink implements Actor<PeerLinkMessage> {
  readonly #options: PeerLinkOptions
  readonly #limits: ChannelLimits
  readonly #outbox: Outbox
  /** Only a control link has a detector, and only if `suspectAfterMs` is above 0. */
  readonly #silence: SilenceDetector | undefined
  #redial!: Redial
  #context!: ActorContext<PeerLinkMessage>
  /** An `idle` link waits for a `dial` message. The link is then `dialling` until the handshake succeeds or fails. */
  #state: 'idle' | 'dialling' | 'up' | 'closed' = 'idle'
  /** The current attempt. Events from earlier attempts are ignored. */
  #attempt: Attempt | undefined
  /** Invariant: there is a renewal only while the link is up. */
  #renewal: Renewal | undefined
  #flushAsked = false
  #upSinceMs = 0
  /** The number of PINGs sent since bytes last arrived. */
  #unheard = 0
  /** The code of the last failure that was logged, so that a repeated one is logged only once. */
  #loggedFailure: string | undefined

  constructor(options: PeerLinkOptions) {
    this.#options = options
    const { limits, channel, node, counters, probe } = options
    this.#limits = limitsOfChannel(limits, channel)
    const detects = channel === 'control' && limits.suspectAfterMs > 0
    this.#silence = detects ? new SilenceDetector(limits.suspectAfterMs) : undefined
    this.#outbox = new Outbox({
      subject: meshSubject(node),
      queueBytesMax: this.#limits.queueBytesMax,
      frameBytesMax: limits.frameBytesMax,
      counters,
      probe,
    })
  }

  get queuedBytes(): number {
    return this.#outbox.queuedBytes
  }

  /** The address and the security of the link's connection, or undefined unless the link is up. */
  get connection(): LinkConnection | undefined {
    if (this.#attempt?.security === undefined) return undefined
    const { security, address, link } = this.#attempt
    return { ...security, address, isOverFabric: link?.overFabric !== undefined }
  }

  started(context: ActorContext<PeerLinkMessage>): void {
    this.#context = context
    const { self, node, channel, limits } = this.#options
    const purpose = `${self.nodeId}/mesh/${node}/${channel}/redial`
    this.#redial = new Redial(limits, (bound) => context.random.integer(purpose, bound))
    this.#dial()
  }

  stopped(): void {
    const wasUp = this.#state === 'up'
    this.#state = 'closed'
    this.#disconnect()
    this.#dropUnsent()
    if (wasUp) this.#options.events.down()
  }

  receive(message: PeerLinkMessage, context: ActorContext<PeerLinkMessage>): void {
    switch (message.type) {
      case 'item':
        this.#add(message.item, message.id, message.bootId)
        return
      case 'messages':
        for (const item of this.#options.messages.take()) {
          this.#placed(this.#outbox.addMessage(item), 'message')
        }
        return
      case 'drop':
        this.#ended('failed', message.error)
        return
      case 'fail':
        throw message.error
      case 'flush':
        this.#flushAsked = false
        this.#outbox.flush()
        return
      case 'dial':
        if (this.#state === 'idle') this.#dial()
        return
      case 'renew':
        if (this.#state === 'up') this.#renewal ??= { attempt: this.#connect(), isProving: false }
        return
      case 'close':
        this.#outbox.release()
        this.#outbox.flush()
        this.#attempt?.link?.end()
        this.#attempt = undefined
        context.stop()
        return
      case 'handshake-late':
        this.#handshakeLate(message.attempt)
        return
      case 'keep-alive':
        this.#keepAlive()
        return
      case 'check-silence':
        this.#checkSilence()
        return
      case 'opened':
        this.#opened(message.attempt, message.link)
        return
      case 'secured':
        if (this.#isWanted(message.attempt)) message.attempt.opening?.secured(message.session)
        return
      case 'bytes':
        if (message.attempt === this.#attempt) this.#answered()
        if (this.#isWanted(message.attempt)) message.attempt.opening?.push(message.chunk)
        return
      case 'closed':
        this.#broken(message.attempt, endOf(message.error), message.error)
        return
    }
  }

  // ── Connecting ────────────────────────────────────────────────────────────────────────────────

  #dial(): void {
    if (!this.#options.mayDial()) {
      this.#state = 'idle'
      return
    }
    this.#state = 'dialling'
    this.#context.cancelTimer('dial')
    this.#attempt = this.#connect()
  }

  #connect(): Attempt {
    const { network, limits, target, channel } = this.#options
    const { self } = this.#context
    const attempt: Attempt = { address: target().address }
    // `reply` bypasses the mailbox's capacity, so that no connection event can be lost.
    const handlers = {
      data: (chunk: Uint8Array): void => void self.reply({ type: 'bytes', attempt, chunk }),
      closed: (error?: Error): void => void self.reply({ type: 'closed', attempt, error }),
    }
    const opened = (link: NetworkLink): void => {
      // If the actor has stopped, close the link here, because nothing else refers to it.
      if (!self.reply({ type: 'opened', attempt, link })) link.destroy()
    }
    const options = { timeoutMs: limits.handshakeMs, isControl: channel === 'control' }
    network.connect(attempt.address, handlers, opened, options)
    return attempt
  }

  #isWanted(attempt: Attempt): boolean {
    return attempt === this.#attempt || attempt === this.#renewal?.attempt
  }

  #opened(attempt: Attempt, link: NetworkLink): void {
    if (!this.#isWanted(attempt)) {
      link.destroy()
      return
    }
    const { self, node, channel, target, nonce, limits } = this.#options
    const registeredIncarnation = target().incarnation
    const opening: LinkOpening = new LinkOpening(
      link,
      { self, node, registeredIncarnation, channel, nonce: nonce() },
      {
        secured: (session) => this.#context.self.reply({ type: 'secured', attempt, session }),
        ready: () => (attempt === this.#attempt ? opening.prove() : this.#takeOver(opening)),
        proven: (answer, door, security) => {
          attempt.security = security
          this.#proven(attempt, link, answer, door)
        },
        failed: (error) => {
          if (attempt.security === undefined) this.#options.events.handshakeFailed(error)
          this.#broken(attempt, 'failed', error)
        },
      },
    )
    attempt.link = link
    attempt.opening = opening
    const late = { type: 'handshake-late', attempt } as const
    this.#context.setTimer('handshake', limits.handshakeMs, late)
  }

  #proven(attempt: Attempt, link: NetworkLink, answer: MeshAnswer, door: PeerDoor): void {
    const { events, counters } = this.#options
    if (attempt !== this.#attempt) this.#attempt?.link?.destroy()
    this.#attempt = attempt
    this.#renewal = undefined
    this.#state = 'up'
    this.#unheard = 0
    this.#upSinceMs = this.#context.clock.monotonicMs()
    this.#silence?.connected(this.#upSinceMs)
    this.#loggedFailure = undefined
    counters.connects += 1
    this.#context.cancelTimer('handshake')
    this.#outbox.open(link, door.payloadBytesMax)
    this.#outbox.release()
    this.#armKeepAlive()
    const ways = [attempt.security?.isEncrypted && 'TLS', link.overFabric && 'the fabric']
    const over = ways.filter(Boolean).join(' and ')
    this.#log('mesh.link-up', over === '' ? {} : { detail: `over ${over}` })
    events.up(answer, door.takesCore)
  }

  #handshakeLate(attempt: Attempt): void {
    if (attempt.security !== undefined) return
    const detail = `no handshake within ${this.#options.limits.handshakeMs} ms`
    this.#broken(attempt, 'failed', new QuorateError('QUORATE_TIMEOUT', detail))
  }

  /** Handles the end of one connection. */
  #broken(attempt: Attempt, end: DialEnd, error: Error | undefined): void {
    const renewal = this.#renewal
    if (attempt === renewal?.attempt) {
      this.#abandonRenewal()
      this.#logEnd(false, error)
      if (renewal.oldEnd === undefined) this.#outbox.release()
      else this.#ended(...renewal.oldEnd)
    } else if (attempt === this.#attempt) {
      // The peer closes the old connection when it accepts the new one, and that may arrive before its answer.
      if (renewal?.isProving) renewal.oldEnd ??= [end, error]
      else this.#ended(end, error)
    }
  }

  /** Moves the link from its current connection to `opening`, which is ready to send its proof. */
  #takeOver(opening: LinkOpening): void {
    const renewal = this.#renewal
    const old = this.#attempt?.opening
    if (renewal === undefined || old === undefined) return
    this.#outbox.flush()
    this.#outbox.hold()
    old.drain(() => {
      if (renewal !== this.#renewal) return
      renewal.isProving = true
      opening.prove(old.nonce)
    })
  }

  #abandonRenewal(): void {
    this.#renewal?.attempt.link?.destroy()
    this.#renewal = undefined
  }

  /** Cleans up after a failed attempt or a broken link, and schedules the next attempt. */
  #ended(end: DialEnd, error: Error | undefined): void {
    const wasUp = this.#state === 'up'
    if (this.#state === 'idle' || this.#state === 'closed') return
    this.#disconnect()
    this.#state = 'idle'
    for (const timer of ['handshake', 'keep-alive']) this.#context.cancelTimer(timer)
    this.#dropUnsent()
    const upForMs = this.#context.clock.monotonicMs() - this.#upSinceMs
    const { delayMs, lost } = wasUp ? this.#redial.afterUp(upForMs) : this.#redial.after(end)
    this.#logEnd(wasUp, error)
    if (wasUp) this.#options.events.down()
    if (lost) this.#options.events.lost()
    if (delayMs === 0) this.#dial()
    else this.#context.setTimer('dial', delayMs, { type: 'dial' })
  }

  /** Closes the link's connections. Any further events from them are ignored. */
  #disconnect(): void {
    this.#abandonRenewal()
    this.#attempt?.link?.destroy()
    this.#attempt = undefined
  }

  #dropUnsent(): void {
    const unsent = this.#outbox.close()
    if (unsent.length === 0) return
    this.#options.events.refused(unsent, requestError('down', this.#options.node))
  }

  // ── Keeping alive ─────────────────────────────────────────────────────────────────────────────

  #armKeepAlive(): void {
    this.#context.setTimer('keep-alive', this.#limits.pingMs, { type: 'keep-alive' })
  }

  /**
   * Sends the next PING, or closes the link if the peer has been silent for too long. Silence is
   * measured in unanswered PINGs rather than time, because after a pause of this process the
   * answers may already be waiting in the socket.
   */
  #keepAlive(): void {
    if (this.#state !== 'up') return
    const { pingMs, silentMs } = this.#limits
    if (this.#unheard * pingMs >= silentMs + this.#options.graceMs()) {
      this.#ended('failed', new QuorateError('QUORATE_TIMEOUT', `silent for ${silentMs} ms`))
      return
    }
    if (this.#isReset()) {
      this.#ended('failed', new QuorateError('QUORATE_TIMEOUT', 'reset'))
      return
    }
    this.#unheard += 1
    this.#ping()
    this.#armKeepAlive()
  }

  #ping(): void {
    this.#silence?.pinged(this.#context.clock.monotonicMs())
    this.#attempt?.opening?.ping()
  }

  #answered(): void {
    this.#unheard = 0
    this.#silence?.answered(this.#context.clock.monotonicMs())
  }

  /** Records that a frame has arrived from the peer on any incoming link. */
  heard(hasAppend: boolean): void {
    const silence = this.#silence
    // The context is missing until the actor has started.
    if (silence === undefined || this.#context === undefined) return
    const nowMs = this.#context.clock.monotonicMs()
    if (!hasAppend) silence.heard(nowMs)
    else if (silence.appended(nowMs)) this.#context.self.reply({ type: 'check-silence' })
  }

  #checkSilence(): void {
    if (this.#silence === undefined) return
    const { action, againMs } = this.#silence.check(this.#context.clock.monotonicMs())
    if (againMs !== undefined) this.#context.setTimer('silence', againMs, { type: 'check-silence' })
    if (action === 'report') this.#options.events.silent()
    else if (action === 'ping' && this.#state === 'up') this.#ping()
  }

  #isReset(): boolean {
    const upForMs = this.#context.clock.monotonicMs() - this.#upSinceMs
    return upForMs >= resetAfterMs && this.#options.probe.provoke('mesh.link-reset')
  }

  // ── Sending ───────────────────────────────────────────────────────────────────────────────────

  /** Adds a Raft message to the current frame. It bypasses the mailbox, because it needs no order with other items. */
  sendNow(shard: ShardId, from: ReplicaId, to: ReplicaId, message: RaftMessage<LogEntry>): void {
    try {
      this.#placed(this.#outbox.addRaft(shard, from, to, message), 'raft')
    } catch (error) {
      this.#failedOutside(error)
    }
  }

  /** Sends a node heartbeat or its reply at once, so that it waits for no actor. */
  sendNodeHeartbeat(message: NodeHeartbeat): void {
    try {
      const placement = this.#outbox.addNodeHeartbeat(message)
      if (placement === 'queued') this.#outbox.flush()
      else this.#placed(placement, message.type)
    } catch (error) {
      this.#failedOutside(error)
    }
  }

  #failedOutside(error: unknown): void {
    // The frame may hold half an item, so it must not be sent.
    this.#dropUnsent()
    this.#context.self.reply({ type: 'fail', error })
  }

  flushNow(): void {
    this.#outbox.flush()
  }

  #add(item: PreparedItem, id: number | undefined, bootId: number | undefined): void {
    const request = item.kind === ItemKind.request
    const placement = this.#outbox.add(item, request ? id : undefined)
    if (placement === 'queued' || placement === 'down') {
      if (request && placement === 'down') this.#refuse(id, placement)
      this.#placed(placement, 'item')
      return
    }
    if (request) this.#refuse(id, placement)
    else if (item.kind === ItemKind.reply && placement === 'too-large') {
      // The request was executed but its reply is too large, so send an error instead.
      const error = new QuorateError(
        'QUORATE_PAYLOAD_TOO_LARGE',
        'the reply does not fit into a frame',
        {
          outcome: 'unknown',
        },
      )
      this.#placed(this.#outbox.add(prepareReply(id ?? 0, bootId ?? 0, error)), 'reply')
    } else this.#placed(placement, 'item')
  }

  #refuse(id: number | undefined, placement: Exclude<QueueOutcome, 'queued'>): void {
    if (id === undefined) throw new Error('a request without id')
    this.#options.events.refused([id], requestError(placement, this.#options.node))
  }

  #placed(placement: QueueOutcome, what: string): void {
    if (placement === 'too-large') this.#log('mesh.item-too-large', { detail: what })
    if (placement !== 'queued' || this.#flushAsked) return
    this.#flushAsked = true
    // Flush after all ready actors have run, so that their messages join this frame.
    this.#context.self.reply(flush)
  }

  // ── Logging ───────────────────────────────────────────────────────────────────────────────────

  #logEnd(wasUp: boolean, error: Error | undefined): void {
    const failure = error instanceof QuorateError ? error.code : (codeOf(error) ?? 'ended')
    if (!wasUp && failure === this.#loggedFailure) return
    this.#loggedFailure = wasUp ? undefined : failure
    const code = error instanceof QuorateError ? { code: error.code } : {}
    const detail = error?.message ?? 'ended by the peer'
    this.#log(wasUp ? 'mesh.link-down' : 'mesh.link-failed', { ...code, detail })
  }

  #log(event: MeshLogRecord['event'], more: Partial<MeshLogRecord> = {}): void {
    const { events, node, channel } = this.#options
    events.log({ event, node, channel, ...more })
  }
}

function codeOf(error: Error | undefined): string | undefined {
  const code = (error as { code?: unknown } | undefined)?.code
  return typeof code === 'string' ? code : undefined
}

function endOf(error: Error | undefined): DialEnd {
  const code = codeOf(error)
  if (code === 'ECONNREFUSED') return 'refused'
  return error === undefined || code === 'ECONNRESET' || code === 'EPIPE' ? 'broken-off' : 'failed'
}
