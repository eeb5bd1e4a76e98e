// Serves one client's publishes, subscriptions and API requests. It decides whether a PUB is an API request
// (client-requests.ts), a core NATS message (core-messaging/router.ts) or refused. It also ends subscriptions,
// applies backpressure, and detects slow consumers. connection.ts does the parsing. paced-sends.ts and paced-reads.ts
// enforce the user's rates.

import {
  apiSubject,
  isReserved,
  maxPayloadBytes,
  type NatsMessage,
  natsWriter,
  QuorateError,
  validPattern,
  validSubject,
} from '@quorate/protocol'
import { maxFrameBytes } from '@quorate/protocol/private'
import { ConnectedCaller } from '../../api/caller.ts'
import type { ConnectionTraffic } from '../../api/open-connection.ts'
import {
  type CoreMessage,
  noResponders,
  type Publisher,
} from '../../core-messaging/subscription.ts'
import { sizeLevel } from '../../limits/level.ts'
import type { NetworkLink } from '../../mesh/network.ts'
import { invariant } from '../../observe/invariants.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { ClientRequests } from './client-requests.ts'
import { ClientSubscription, type Subscriber } from './client-subscription.ts'
import { defaultConnectOptions, type NatsConnectOptions } from './connect-options.ts'
import type { DoorContext } from './door-context.ts'
import { FanOutQueue } from './fan-out-queue.ts'
import { LargeRequest } from './large-request.ts'
import { PacedReads } from './paced-reads.ts'
import { PacedSends } from './paced-sends.ts'
import { QuotaNotices } from './quota-notices.ts'
import { inboxPrefix, SubjectRights } from './subject-rights.ts'
import { userInfo, userInfoSubject } from './user-info.ts'
import { errorReply, jsonReply, replyMessage, type WireReply } from './wire.ts'
import { WriteDeadline } from './write-deadline.ts'

/** The callbacks through which a conversation controls its connection. */
export interface ConversationEvents {
  /** Called when the client does not read its messages fast enough. */
  tooSlow(): void
  /** Called when a message that was blocked by backpressure may be published again. */
  tryAgain(): void
  /** Called when input that was held back for the produce rate may be parsed again. */
  madeRoom(): void
  /** Sends an INFO with these additional fields. */
  tell(fields: Readonly<Record<string, unknown>>): void
  /** Calls `run`, and closes the connection if it throws. */
  attempt(run: () => void): void
}

/**
 * The name that quorate's own client sends in CONNECT. Unlike standard NATS clients, that client retries until its own
 * timeout, so its requests are not marked `hasShortTimeout`.
 */
const ownClientName = 'quorate-client'
/** What a delivery that waits for its turn counts towards the client's backlog, in addition to its message. */
const waitingBytes = 32
/** A released client repeats a write after 5 s without an answer, so it is refused at the first sweep after this wait. */
const releasedWaitMs = 3000
const meshPrefix = '$Q.mesh.'
const spaceOrControl = /[\s\p{Cc}]/u
/** Matches subjects that no subscription can match: those with an empty token, whitespace or a control character. */
const unheard = /[\s\p{Cc}]|^\.|\.\.|\.$/u

const backupRecentSubject = apiSubject('backup-recent')
const readSubjects: readonly string[] = [
  apiSubject('fetch'),
  apiSubject('backup-read'),
  backupRecentSubject,
]

export class ClientConversation {
  readonly #context: DoorContext
  readonly #link: NetworkLink
  readonly #clientId: number
  readonly #caller: ConnectedCaller
  readonly #requests: ClientRequests
  readonly #rights: SubjectRights
  readonly #events: ConversationEvents
  readonly #subscriptions = new Map<string, ClientSubscription>()
  readonly #subscriber: Subscriber
  readonly #fanOut: FanOutQueue
  readonly #writeQueued = (id: string, message: CoreMessage): void => this.#write(id, message)
  readonly #deadline: WriteDeadline
  readonly #reads: PacedReads
  /** It is set if the client is a version of quorate's own that understands the notices. */
  #notices: QuotaNotices | undefined
  /** True while the node's reply to a request of this client is being delivered. */
  #isReplying = false
  /** Whether `sends` was full when it last changed. Other connections must not change this, because nothing would resume the parser. */
  #areSendsFull = false
  /** True if the input was ended while the produce rate kept it from being read. */
  #hasUnreadInput = false
  readonly sends: PacedSends
  readonly largeRequest: LargeRequest
  readonly traffic: ConnectionTraffic = { messagesIn: 0, bytesIn: 0, messagesOut: 0, bytesOut: 0 }
  #options: NatsConnectOptions = defaultConnectOptions
  #publisher: Publisher
  #open = true
  #paused = false
  /** True while backpressure or a limit keeps the client from being read. */
  #isFull = false
  /** True while the client's input waits for its user's share of the node's time. The connection sets it. */
  awaitsTurn = false
  /** True while the router has paused this client, because its messages are queueing up for a receiver. */
  #held = false
  /** The message that is blocked by backpressure. Invariant: no later message is processed until it has been routed. */
  #waiting: CoreMessage | undefined
  /** True if the client has subscribed since its last PING. */
  #subscribed = false
  /**
   * The number of the client's PINGs that are not answered yet, because its new subscriptions must first reach the
   * other nodes.
   */
  #pingsWaiting = 0
  /** True once a permission violation has been logged. Only a client's first violation is logged. */
  #violationLogged = false

  constructor(
    context: DoorContext,
    link: NetworkLink,
    clientId: number,
    events: ConversationEvents,
  ) {
    this.#context = context
    this.#link = link
    this.#clientId = clientId
    this.#events = events
    this.#caller = new ConnectedCaller('nats', clientId, link.peer)
    // Over a fabric, an empty backlog does not mean that a reply was sent, because the NATS connection has its own queue.
    if (link.overFabric === undefined) {
      this.#caller.hasSentAll = () => this.backlogBytes === 0
      this.#caller.allocateReply = context.fetchBuffers.allocate
    }
    this.#rights = new SubjectRights(context.guard, this.#caller, context.monotonicMs)
    this.#reads = new PacedReads(context, this.#caller, () => this.#notices?.throttled('consume'))
    this.#requests = new ClientRequests(context, this.#caller, this.#reads, () => this.checkFlow())
    this.sends = new PacedSends(context, this.#caller, {
      serve: (message) => this.#serve(message),
      refuse: ({ reply = '' }, error) => {
        if (!unheard.test(reply)) this.#reply(replyMessage(reply, errorReply(error)))
      },
      isBlocked: () => this.waits,
      madeRoom: () => {
        this.#areSendsFull = this.sends.isFull
        events.madeRoom()
      },
      attempt: (run) => events.attempt(run),
    })
    this.largeRequest = new LargeRequest(context)
    this.#deadline = new WriteDeadline(context.limits.writeDeadlineMs)
    this.#fanOut = new FanOutQueue(context.shares, this.#caller)
    this.#subscriber = {
      clientId,
      fill: () => this.backlogBytes / context.limits.backlogBytesMax,
      hears: (pattern, subject) =>
        !subject.startsWith(inboxPrefix) || this.#rights.hearsInboxes(pattern),
      deliver: (subscription, message, isWide) => this.#deliver(subscription, message, isWide),
    }
    this.#publisher = this.#asPublisher()
  }

  /** The bytes that wait to be sent to the client. */
  get backlogBytes(): number {
    return this.#link.backlogBytes + this.#fanOut.bytes
  }

  /** The caller of this client's requests. The connection sets its `login`. */
  get caller(): ConnectedCaller {
    return this.#caller
  }

  get options(): NatsConnectOptions {
    return this.#options
  }

  get subscriptions(): Iterable<ClientSubscription> {
    return this.#subscriptions.values()
  }

  get subscriptionCount(): number {
    return this.#subscriptions.size
  }

  get requestsInWork(): number {
    return this.#requests.inWork
  }

  get readsInWork(): number {
    return this.#requests.readsInWork
  }

  /** True while the connection must not parse further input. */
  get blocksInput(): boolean {
    return this.waits || this.#areSendsFull
  }

  /** True while the client is not read because its user is over the produce rate. */
  get isHeldForRate(): boolean {
    return this.#areSendsFull
  }

  /** Returns the fields of an INFO that concern the user's quota. */
  quotaFields(): Readonly<Record<string, unknown>> | undefined {
    return this.#notices?.rateFields(this.#produceRate)
  }

  get #produceRate(): number {
    return this.#context.quotas.limitOf(this.#caller, 'produceRate')
  }

  /** True while a message is blocked. The connection must hold back input until `publishWaiting` has routed it. */
  get waits(): boolean {
    return this.#waiting !== undefined
  }

  /** Applies the options of a CONNECT. A repeated CONNECT removes all subscriptions. */
  configure(options: NatsConnectOptions): void {
    this.#removeAll()
    this.#options = options
    this.#caller.clientLevel = options.quorate_level
    const isOwn = options.name === ownClientName
    const isPatient = isOwn && (options.quorate_level ?? 0) >= sizeLevel
    this.sends.resends = isOwn
    this.#reads.isPatient = isPatient
    this.#notices =
      isPatient && this.#caller.login !== undefined
        ? new QuotaNotices(this.#context.monotonicMs, (fields) => this.#events.tell(fields))
        : undefined
    this.#publisher = this.#asPublisher()
    this.acknowledge()
  }

  publish(message: NatsMessage): void {
    const { counts } = this.#context
    const { subject, reply } = message
    const isDiscarded = this.largeRequest.end()
    const bytes = message.payload.byteLength + (message.headers?.byteLength ?? 0)
    counts.messagesIn += 1
    counts.messageBytesIn += bytes
    this.traffic.messagesIn += 1
    this.traffic.bytesIn += bytes
    if (this.#options.pedantic && !validSubject(subject)) {
      this.#link.write(natsWriter.error('Invalid Publish Subject'))
    }
    const violation = this.#publishViolation(subject, reply)
    if (violation !== undefined) {
      this.#refuse('Publish', violation.subject, violation.text)
      return
    }
    this.acknowledge()
    if (isDiscarded) this.#ask(message, true)
    else if (this.sends.admits(message)) this.#serve(message)
    else {
      this.sends.add(message)
      this.#notices?.throttled('produce')
      this.#sendsGrew()
    }
  }

  #sendsGrew(): void {
    this.#areSendsFull = this.sends.isFull
    this.checkFlow()
  }

  #serve(message: NatsMessage): void {
    if (isReserved(message.subject)) this.#ask(message, false)
    else this.#publishCore(message)
  }

  /** Returns the subject that the client may not use in a publish, and the end of the `-ERR` if it is unusual. */
  #publishViolation(
    subject: string,
    reply: string | undefined,
  ): { readonly subject: string; readonly text?: string } | undefined {
    if (reply !== undefined && isReserved(reply)) return { subject: reply }
    if (subject.startsWith(meshPrefix)) return { subject }
    // The dispatcher authorizes API requests, and every client may ask who it is.
    const isForNode = isReserved(subject) || (subject === userInfoSubject && reply !== undefined)
    if (!isForNode && !this.#rights.mayPublish(subject)) return { subject }
    if (reply === undefined || this.#rights.mayAskForReply(reply)) return undefined
    return { subject: reply, text: `with Reply of ${JSON.stringify(reply)}` }
  }

  /**
   * Retries the message that was blocked by backpressure. If `insists` is true, backpressure is ignored. That is used
   * when the client has disconnected and cannot wait.
   */
  publishWaiting(insists = false): void {
    const message = this.#waiting
    if (message === undefined) return
    this.#waiting = undefined
    if (insists) this.#publisher = { ...this.#publisher, hold: undefined, tryAgain: undefined }
    this.#route(message)
    this.sends.resume()
    this.checkFlow()
  }

  subscribe(pattern: string, queue: string | undefined, id: string): void {
    const { limits, events, router } = this.#context
    if (!validPattern(pattern) || spaceOrControl.test(`${pattern}${queue ?? ''}${id}`)) {
      this.#link.write(natsWriter.error('Invalid Subject'))
      return
    }
    if (
      pattern.startsWith(meshPrefix) ||
      !(isReserved(pattern) || this.#rights.maySubscribe(pattern))
    ) {
      this.#refuseSubscription(pattern, queue)
      return
    }
    if (this.#subscriptions.size >= limits.subscriptionsMax) {
      this.#link.write(natsWriter.error('maximum subscriptions exceeded'))
      return
    }
    if (!this.#subscriptions.has(id)) {
      const subscription = new ClientSubscription(this.#subscriber, pattern, queue, id)
      this.#subscriptions.set(id, subscription)
      if (isReserved(pattern)) events.add(subscription)
      else router.subscribe(subscription)
      this.#subscribed ||= !isReserved(pattern)
    }
    this.acknowledge()
  }

  unsubscribe(id: string, max: number | undefined): void {
    const subscription = this.#subscriptions.get(id)
    if (subscription !== undefined) {
      if (max === undefined || max <= subscription.delivered) this.#remove(subscription)
      else subscription.deliveriesMax = max
    }
    this.acknowledge()
  }

  /** Calls `pong` once the client's earlier publishes have been routed and its subscriptions are known. */
  ping(pong: () => void): void {
    this.sends.afterPublishes(() => this.#whenKnown(pong))
    if (this.sends.size > 0) this.#sendsGrew()
  }

  /** Calls `pong` once the connected nodes know this client's subscriptions, or after a short timeout. */
  #whenKnown(pong: () => void): void {
    // A client relies on having received all earlier messages when it gets the answer.
    const answer = (): void => (this.#fanOut.isEmpty ? pong() : this.#fanOut.add(pong, 0))
    if (!this.#subscribed && this.#pingsWaiting === 0) {
      answer()
      return
    }
    this.#subscribed = false
    this.#pingsWaiting += 1
    this.#context.router.whenKnown(() => {
      this.#pingsWaiting -= 1
      if (this.#open) answer()
    })
  }

  /**
   * Pauses or resumes reading from the client. Reading pauses while the router applies backpressure, while input waits for
   * its turn or for the produce rate, while too many of the client's requests are unanswered, or while too much data is queued for the client.
   */
  checkFlow(): void {
    const { limits } = this.#context
    // Once paused, resume reading only when usage is below half of each limit, to avoid rapid pausing and resuming.
    const share = this.#isFull ? 0.5 : 1
    this.#isFull =
      this.#held ||
      this.waits ||
      this.#requests.isFull(share) ||
      this.#link.backlogBytes >= (limits.backlogBytesMax / 2) * share
    const pause = this.#isFull || this.awaitsTurn || this.#areSendsFull
    if (pause === this.#paused || !this.#open) return
    this.#paused = pause
    if (pause) this.#link.pause()
    else this.#link.resume()
  }

  /** Disconnects the client if it has missed its write deadline. Called about once a second. */
  checkDeadline(nowMs: number): void {
    if (this.#deadline.isOver(this.#link.backlogBytes, nowMs)) this.endSlow()
  }

  /** Keeps quorate's own client from timing out while its requests wait for a rate. Called about once a second. */
  checkQuota(): void {
    const notices = this.#notices
    if (notices === undefined) {
      if (this.sends.resends) this.sends.refuseAfter(releasedWaitMs)
      return
    }
    if (this.sends.size > 0) notices.throttled('produce')
    if (this.#reads.isWaiting) notices.throttled('consume')
    notices.sweep(this.#produceRate)
  }

  /** Called when no further input will be parsed, although the connection is still open. */
  endInput(): void {
    this.#hasUnreadInput = this.#areSendsFull
  }

  close(): void {
    this.#open = false
    this.sends.clear(this.#hasUnreadInput || this.#areSendsFull)
    this.largeRequest.end()
    this.stopDelivering()
  }

  /** Ends the subscriptions and long polls of a client that has disconnected, so that no message is sent to it. */
  stopDelivering(): void {
    this.#fanOut.clear()
    this.#removeAll()
    this.#caller.close()
  }

  #asPublisher(): Publisher {
    const { echo, no_responders: noResponders } = this.#options
    return {
      owner: this.#clientId,
      echo,
      noResponders,
      hold: (forMs) => this.#hold(forMs),
      tryAgain: () => this.#events.tryAgain(),
    }
  }

  #hold(forMs: number): void {
    if (this.#held) return
    this.#held = true
    this.checkFlow()
    this.#context.after(forMs, () => {
      this.#held = false
      this.checkFlow()
    })
  }

  #ask(message: NatsMessage, isDiscarded: boolean): void {
    const { subject, reply, headers, payload } = message
    if (reply !== undefined && unheard.test(reply)) return
    const hasShortTimeout = this.#options.name !== ownClientName
    this.#requests.take(
      { subject, reply, headers, payload },
      { hasShortTimeout, isDiscarded },
      (answer) => {
        if (reply === undefined) return
        const answered = replyMessage(reply, this.#withinBacklog(subject, answer))
        const isSent = this.#sentWatch(answered)
        // This reply may borrow memory, which is protected only until this connection has sent it.
        this.#reply(answered, subject === backupRecentSubject)
        if (isSent) this.#context.fetchBuffers.recycleWhen(answered.payload, isSent)
      },
    )
  }

  /**
   * Returns the function that tells when the buffers of a reply can be reused. There is none if the reply has no such
   * buffers, or if other connections may get it too. Call it before the delivery, which can end their subscriptions.
   */
  #sentWatch({ subject, payload }: CoreMessage): (() => boolean) | undefined {
    const { fetchBuffers, router } = this.#context
    if (!fetchBuffers.hasLentTo(payload)) return undefined
    return router.reachesOnly(this.#clientId, subject) ? this.#caller.hasSentAll : undefined
  }

  /**
   * Replaces a large reply to a read of records with a retriable error if much data is already queued. A client that
   * reads many partitions could otherwise exceed its backlog, however fast it reads.
   */
  #withinBacklog(subject: string, answer: WireReply): WireReply {
    const { byteLength } = answer.payload
    const queuedBytes = this.backlogBytes
    if (byteLength <= maxFrameBytes || queuedBytes === 0) return answer
    if (!readSubjects.includes(subject)) return answer
    if (queuedBytes + byteLength <= this.#context.limits.backlogBytesMax / 2) return answer
    const detail = 'the connection is still sending other large records'
    return errorReply(new QuorateError('QUORATE_OVERLOADED', detail))
  }

  #publishCore({ subject, reply, headers, payload }: NatsMessage): void {
    invariant(!this.waits, 'no message overtakes one that is blocked')
    if (reply !== undefined && spaceOrControl.test(reply)) return
    if (reply !== undefined && subject === userInfoSubject) {
      const { payload: answer } = jsonReply(userInfo(this.#context.info, this.#caller.login?.user))
      this.#reply({ subject: reply, reply: undefined, headers: undefined, payload: answer })
      return
    }
    this.#route({ subject, reply, headers, payload })
  }

  /**
   * Publishes the node's reply to a request of this client. On an open node, any subscriber in the cluster may receive
   * it. On a locked node it goes only to this connection, because it may contain records that others must not read.
   * A reply above `max_payload` also goes only to this connection, because other clients would disconnect on it.
   */
  #reply(message: CoreMessage, isPrivate = false): void {
    const { router } = this.#context
    const isLarge = message.payload.byteLength > maxPayloadBytes
    this.#isReplying = true
    if (this.#rights.areEnforced || isLarge || isPrivate) router.publishTo(this.#clientId, message)
    else router.publish(message)
    this.#isReplying = false
  }

  #route(message: CoreMessage): void {
    const { router } = this.#context
    const { subject, reply } = message
    const wanted = !unheard.test(subject) && router.publish(message, this.#publisher)
    if (wanted === 'full') {
      this.#waiting = message
      this.checkFlow()
      return
    }
    if (wanted || reply === undefined || !this.#options.no_responders) return
    router.find(reply, this.#clientId)?.deliver(noResponders(subject, reply))
  }

  /**
   * Writes a message to the client. It is called synchronously while another client's publish is processed, so it
   * must never throw.
   */
  #deliver(subscription: ClientSubscription, message: CoreMessage, isWide: boolean): void {
    if (subscription.hasEnded) return
    if (!this.#isStillAllowed(subscription)) return
    subscription.delivered += 1
    if (subscription.delivered >= subscription.deliveriesMax) this.#remove(subscription)
    const bytes = message.payload.byteLength + (message.headers?.byteLength ?? 0)
    // A core message cannot be slowed without losing it, so it is counted but does not use up the consume rate.
    if (this.#caller.login !== undefined && !this.#isReplying && !isReserved(message.subject))
      this.#context.quotas.count(this.#caller, 'consume', bytes)
    if (isWide || !this.#fanOut.isEmpty)
      this.#fanOut.addDelivery(this.#writeQueued, subscription.id, message, bytes + waitingBytes)
    else this.#write(subscription.id, message)
    if (this.backlogBytes > this.#context.limits.backlogBytesMax) this.endSlow()
  }

  #write(id: string, message: CoreMessage): void {
    const { counts, log } = this.#context
    const { subject, reply, payload } = message
    const hasHeaders = this.#options.headers && message.headers?.byteLength !== 0
    const headers = hasHeaders ? message.headers : undefined
    try {
      const line = natsWriter.msg(subject, id, reply, headers, payload)
      this.#link.write(line)
      this.#deadline.wrote(line.byteLength)
    } catch (error) {
      log.error('door.delivery-failed', { subject, error })
      return
    }
    if (reply !== undefined && !isReserved(reply)) this.#rights.received(reply)
    const bytes = payload.byteLength + (headers?.byteLength ?? 0)
    counts.messagesOut += 1
    counts.messageBytesOut += bytes
    this.traffic.messagesOut += 1
    this.traffic.bytesOut += bytes
  }

  /**
   * Authorizes a subscription again if the access table has changed, and ends it if it is no longer allowed. That happens
   * when the cluster is locked after the client has subscribed without the right.
   */
  #isStillAllowed(subscription: ClientSubscription): boolean {
    const { guard } = this.#context
    const { pattern, queue, allowedIn } = subscription
    if (!guard.auditsRights(this.#caller) || isReserved(pattern)) return true
    if (allowedIn !== undefined && allowedIn === guard.current.table) return true
    if (this.#rights.holdsSubscription(pattern)) subscription.allowedIn = guard.current.table
    if (this.#rights.maySubscribe(pattern)) return true
    this.#remove(subscription)
    this.#refuseSubscription(pattern, queue)
    return false
  }

  /** Disconnects the client as a slow consumer. */
  endSlow(): void {
    const { backlogBytes, peer } = this.#link
    this.#context.log.warn('door.slow-consumer', {
      client: this.#clientId,
      from: peer,
      backlogBytes,
    })
    this.#events.tooSlow()
  }

  #remove(subscription: ClientSubscription): void {
    subscription.hasEnded = true
    this.#subscriptions.delete(subscription.id)
    this.#withdraw(subscription)
  }

  /** Ends all subscriptions at once, but takes them out of the router in steps, because there may be 100,000. */
  #removeAll(): void {
    const { shares, log } = this.#context
    const ended = [...this.#subscriptions.values()]
    for (const subscription of ended) subscription.hasEnded = true
    this.#subscriptions.clear()
    shares.begin(this.#caller, this.#withdrawing(ended), (error) =>
      log.error('door.connection-failed', { from: this.#link.peer, error }),
    )
  }

  *#withdrawing(subscriptions: readonly ClientSubscription[]): Steps {
    for (const [at, subscription] of subscriptions.entries()) {
      if (at % 64 === 63) yield
      this.#withdraw(subscription)
    }
  }

  #withdraw(subscription: ClientSubscription): void {
    const { events, router } = this.#context
    if (isReserved(subscription.pattern)) events.remove(subscription)
    else router.unsubscribe(subscription)
  }

  #refuseSubscription(pattern: string, queue: string | undefined): void {
    const inQueue = queue === undefined ? '' : ` using queue ${JSON.stringify(queue)}`
    this.#refuse('Subscription', pattern, `to ${JSON.stringify(pattern)}${inQueue}`)
  }

  /** Sends the `-ERR` that nats-server sends, which clients parse. The connection stays open. */
  #refuse(
    operation: 'Publish' | 'Subscription',
    subject: string,
    text = `to ${JSON.stringify(subject)}`,
  ): void {
    const { counts, log } = this.#context
    counts.permissionViolations += 1
    if (!this.#violationLogged) {
      this.#violationLogged = true
      log.warn('door.permission-violation', { from: this.#link.peer, operation, subject })
    }
    this.#link.write(natsWriter.error(`Permissions Violation for ${operation} ${text}`))
  }

  /** Sends `+OK` to a client that has asked for it. */
  acknowledge(): void {
    if (this.#options.verbose) this.#link.write(natsWriter.ok())
  }
}
