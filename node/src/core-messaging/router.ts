// Routes core NATS messages, which are all messages other than quorate requests, across the
// cluster. A message goes to every plain subscriber and to one member of each queue group, and
// every member has the same chance whichever node it is on. Delivery is at most once. If the chosen
// member has left in the meantime, its node returns the message and this node routes it again. The
// router knows nothing about connections or frames.

import type { Random } from '@quorate/actors'
import type { Chunks } from '@quorate/protocol'
import { shortList } from '@quorate/protocol/private'
import { type ArrivedCore, CoreAssembler, type CoreCopy, encodeCore } from './core-codec.ts'
import { Interest } from './interest.ts'
import { type CoreFormat, decodeInterest, encodeInterest } from './interest-codec.ts'
import { LocalSubscriptions } from './local-subscriptions.ts'
import type { PeerEvents, PeerKind, PeerTransport } from './peer-transport.ts'
import { type Destination, PublisherGate } from './publisher-gate.ts'
import { RemoteInterest, type RemoteWish } from './remote-interest.ts'
import {
  type CoreMessage,
  noResponders,
  type Publisher,
  type Subscription,
} from './subscription.ts'

export interface RouterOptions {
  readonly nodeId: string
  readonly random: Random
  readonly transport: PeerTransport
  readonly after: (delayMs: number, run: () => void) => void
  /**
   * The maximum number of (pattern, queue) pairs stored per peer. Further pairs are counted but ignored. The default is
   * 1,000,000.
   */
  readonly wishesPerPeerMax?: number
}

export interface RouterCounts {
  published: number
  /** Deliveries to clients of this node. */
  delivered: number
  /** Messages passed to the mesh, counted once for each target node. */
  sentToPeers: number
  receivedFromPeers: number
  /** Published messages that had no subscriber. */
  withoutInterest: number
  /** Messages from peers that could not be decoded. */
  malformed: number
  /** Messages from peers that this node returned because their subscriber had left. */
  returned: number
}

/**
 * The maximum number of times that a message is routed again after a peer has returned it because its subscriber
 * had left. A node announces that the subscriber has left before it returns a message, so each node normally
 * returns it at most once. More attempts are needed only while subscribers keep joining and leaving.
 */
const returnsMax = 16

/** A message that matches more subscriptions than this is not written to all of them at once. */
const narrowMax = 64

/** The local and remote members of one queue group that match a message. */
interface Group {
  members: readonly Subscription[]
  readonly wishes: RemoteWish[]
}

type Journey = Pick<CoreCopy, 'message' | 'publisher' | 'returns'>

interface Peer extends Destination {
  readonly format: CoreFormat
}

/**
 * The result of a publish: whether the message had a subscriber, or `full` if backpressure kept it from being sent
 * at all.
 */
export type Published = boolean | 'full'

export class CoreRouter implements PeerEvents {
  readonly counts: RouterCounts = {
    published: 0,
    delivered: 0,
    sentToPeers: 0,
    receivedFromPeers: 0,
    withoutInterest: 0,
    malformed: 0,
    returned: 0,
  }
  readonly #local = new LocalSubscriptions()
  readonly #own: Interest
  readonly #remote: RemoteInterest
  readonly #peers = new Map<string, Peer>()
  readonly #assemblers = new Map<string, CoreAssembler>()
  /** For each peer, the sequence number of the `sync` request that this node has not answered yet. */
  readonly #questions = new Map<string, number>()
  readonly #transport: PeerTransport
  readonly #gate: PublisherGate
  readonly #random: Random
  readonly #purpose: string

  constructor(options: RouterOptions) {
    this.#transport = options.transport
    this.#random = options.random
    this.#purpose = `${options.nodeId}/core/queue-member`
    this.#gate = new PublisherGate(options.after)
    this.#own = new Interest(options.transport, options.after)
    this.#remote = new RemoteInterest(options.wishesPerPeerMax ?? 1_000_000)
  }

  get subscriptions(): number {
    return this.#local.size
  }

  /** The number of (pattern, queue) pairs that all peers together subscribe to. */
  get remoteWishes(): number {
    return this.#remote.size
  }

  get droppedWishes(): number {
    return this.#remote.dropped
  }

  /** How many times publishers had to wait for a slow peer or subscriber. */
  get held(): number {
    return this.#gate.held
  }

  /** Adds a subscription. The caller must ensure that its pattern is valid and not reserved. */
  subscribe(subscription: Subscription): void {
    this.#local.add(subscription)
    this.#own.add(subscription.pattern, subscription.queue)
  }

  unsubscribe(subscription: Subscription): void {
    if (!this.#local.remove(subscription)) return
    this.#own.remove(subscription.pattern, subscription.queue)
    this.#gate.forget(subscription)
  }

  /**
   * Calls `done` once the connected peers know this node's current subscriptions, so that a message published on any
   * node reaches them. If a peer does not answer, `done` is called after a short timeout.
   */
  whenKnown(done: () => void): void {
    this.#own.whenKnown(done)
  }

  /**
   * Publishes a message, and returns false if this node knows of no subscriber in the cluster. If backpressure blocks
   * the message and the publisher has a `tryAgain` callback, it returns `full` and calls `tryAgain` when a retry is
   * possible.
   */
  publish(message: CoreMessage, publisher?: Publisher): Published {
    const wanted = this.#route({ message, publisher, returns: 0 })
    if (wanted === 'full') return wanted
    this.counts.published += 1
    if (!wanted) this.counts.withoutInterest += 1
    return wanted
  }

  /** Delivers a message only to the subscriptions of one client of this node. */
  publishTo(owner: number, message: CoreMessage): void {
    this.counts.published += 1
    const { plain, queues } = this.#local.match(message.subject)
    const matches = plain.length + queues.size
    for (const each of plain) if (each.owner === owner) this.#deliver(each, message, matches)
    for (const members of queues.values()) {
      const own = members.find((each) => each.owner === owner)
      if (own !== undefined) this.#deliver(own, message, matches)
    }
  }

  /** Returns true if a message to this subject would reach nobody except one client of this node. */
  reachesOnly(owner: number, subject: string): boolean {
    const { plain, queues } = this.#local.match(subject)
    let hasOthers = queues.size > 0 || plain.some((each) => each.owner !== owner)
    this.#remote.match(subject, () => {
      hasOthers = true
    })
    return !hasOthers
  }

  /** Finds a client's own subscription, in order to send a status message to that client only. */
  find(subject: string, owner: number): Subscription | undefined {
    return this.#local.find(subject, owner)
  }

  peerUp(node: string, format: CoreFormat): void {
    this.#forgetWay(node)
    const fill = (): number => this.#transport.fill(node)
    this.#peers.set(node, {
      format,
      get fill() {
        return fill()
      },
    })
    this.#assemblers.delete(node)
    this.#remote.peerUp(node)
    this.#own.peerUp(node, format)
    // Request the peer's subscriptions. If the peer saw the link come up first, it may have sent them while this node
    // still considered it down and ignored them.
    this.#ask(node)
  }

  peerDown(node: string): void {
    this.#forgetWay(node)
    this.#peers.delete(node)
    this.#assemblers.delete(node)
    this.#questions.delete(node)
    this.#own.peerDown(node)
    this.#remote.peerDown(node)
  }

  receive(fromNode: string, kind: PeerKind, bytes: Chunks): void {
    if (kind === 'interest') this.#receiveInterest(fromNode, bytes)
    else this.#receiveCore(fromNode, bytes)
  }

  #forgetWay(node: string): void {
    const peer = this.#peers.get(node)
    if (peer !== undefined) this.#gate.forget(peer)
  }

  // ── Interest ──────────────────────────────────────────────────────────────────────────────────

  #receiveInterest(fromNode: string, bytes: Chunks): void {
    const message = decodeInterest(bytes)
    if (message === undefined) {
      this.counts.malformed += 1
      return
    }
    const { kind, sequence } = message
    if (kind === 'ask') this.#own.sendAll(fromNode)
    else if (kind === 'synced') this.#own.receipts.answered(fromNode, sequence)
    else if (kind === 'sync') this.#questions.set(fromNode, sequence)
    else if (this.#remote.apply(fromNode, message) === 'ask') this.#ask(fromNode)
    this.#answer(fromNode)
  }

  /**
   * Answers a peer's `sync` once its subscription changes have been applied. If a change was missed, the answer waits
   * until the peer has sent all its subscriptions again.
   */
  #answer(node: string): void {
    const sequence = this.#questions.get(node)
    const format = this.#peers.get(node)?.format
    if (sequence === undefined || format === undefined) return
    if (!this.#remote.knows(node, sequence)) return
    this.#questions.delete(node)
    const bytes = encodeInterest({ kind: 'synced', sequence, changes: [] }, format)
    this.#transport.send(node, 'interest', [bytes])
  }

  #ask(node: string): void {
    const format = this.#peers.get(node)?.format
    if (format === undefined) return
    const bytes = encodeInterest({ kind: 'ask', sequence: 0, changes: [] }, format)
    this.#transport.send(node, 'interest', [bytes])
  }

  // ── Messages from peers ───────────────────────────────────────────────────────────────────────

  #receiveCore(fromNode: string, bytes: Chunks): void {
    let assembler = this.#assemblers.get(fromNode)
    if (assembler === undefined) {
      assembler = new CoreAssembler()
      this.#assemblers.set(fromNode, assembler)
    }
    const arrived = assembler.push(bytes)
    if (arrived === 'incomplete') return
    if (arrived === 'malformed') {
      this.counts.malformed += 1
      return
    }
    this.counts.receivedFromPeers += 1
    if (arrived.returned) this.#again(arrived)
    else this.#serve(fromNode, arrived)
  }

  #serve(fromNode: string, copy: ArrivedCore): void {
    const { message } = copy
    const { plain, queues } = this.#local.match(message.subject)
    const matches = plain.length + queues.size
    let served = 0
    if (!copy.queuesAlone) {
      for (const subscription of plain) this.#deliver(subscription, message, matches)
      served = plain.length
    }
    const left: string[] = []
    for (const name of new Set(copy.queues)) {
      const members = queues.get(name)
      if (members === undefined) {
        left.push(name)
        continue
      }
      this.#deliver(members[this.#draw(members.length)]!, message, matches)
      served += 1
    }
    if (served === 0 && copy.sole) this.#giveBack(fromNode, copy)
    else if (left.length > 0) {
      this.#giveBack(fromNode, { ...copy, queues: left, queuesAlone: true, sole: false })
    }
  }

  /**
   * Returns a message to the publisher's node because its subscriber has left. That node chooses another subscriber. If
   * this node did so, a request could reach a third node before the publisher's reply subscription does, and the reply
   * would be lost.
   */
  #giveBack(toNode: string, copy: ArrivedCore): void {
    this.counts.returned += 1
    const back = { ...copy, returned: true, returns: copy.returns + 1 }
    // A peer with format 1 cannot accept returned messages, so this node routes the message itself.
    if (copy.format === 1) this.#again(back)
    else this.#transport.send(toNode, 'core', encodeCore(back, copy.format))
  }

  #again(copy: CoreCopy): void {
    const { message, publisher, returns, sole } = copy
    if (returns <= returnsMax && this.#route(copy, sole ? undefined : new Set(copy.queues))) return
    if (!sole || message.reply === undefined || publisher === undefined) return
    const answer = noResponders(message.subject, message.reply)
    this.#local.find(message.reply, publisher.owner)?.deliver(answer)
  }

  // ── Routing ───────────────────────────────────────────────────────────────────────────────────

  /** Routes to all subscribers, or just to the queue groups in `only`. Returns false if none match. */
  #route({ message, publisher, returns }: Journey, only?: ReadonlySet<string>): Published {
    const { plain, queues } = this.#local.match(message.subject, publisher)
    const wishes = shortList<RemoteWish>()
    if (this.#remote.size > 0) this.#remote.match(message.subject, (wish) => wishes.push(wish))
    // The node's reply to a request usually has only one subscriber, which is the client's inbox.
    if (publisher === undefined && only === undefined && queues.size + wishes.length === 0) {
      for (const subscription of plain) this.#deliver(subscription, message, plain.length)
      return plain.length > 0
    }
    const subscribers = only === undefined ? [...plain] : []
    /** The peers that get a copy, each with the queue groups that it must deliver to. */
    const targets = new Map<string, string[]>()
    const groups = new Map<string, Group>()
    for (const [name, members] of queues) groups.set(name, { members, wishes: [] })
    for (const wish of wishes) {
      if (wish.queue === undefined) {
        if (only === undefined && !targets.has(wish.node)) targets.set(wish.node, [])
        continue
      }
      const group = groups.get(wish.queue)
      if (group === undefined) groups.set(wish.queue, { members: [], wishes: [wish] })
      else group.wishes.push(wish)
    }
    for (const [name, group] of groups) {
      if (only?.has(name) === false) continue
      const picked = this.#pick(group)
      if ('deliver' in picked) subscribers.push(picked)
      else {
        const names = targets.get(picked.node)
        if (names === undefined) targets.set(picked.node, [name])
        else names.push(name)
      }
    }
    if (publisher !== undefined && !this.#hasRoom(publisher, subscribers, targets)) return 'full'
    const isAsked = publisher?.noResponders === true && message.reply !== undefined
    const sole = isAsked && only === undefined && subscribers.length === 0 && targets.size === 1
    const copy = { message, publisher, returns, sole, queuesAlone: only !== undefined }
    for (const [node, names] of targets)
      this.#send(node, { ...copy, queues: names, returned: false })
    for (const subscription of subscribers) this.#deliver(subscription, message, subscribers.length)
    return subscribers.length + targets.size > 0
  }

  /** Picks a member of a queue group at random. Local and remote members have the same chance. */
  #pick({ members, wishes }: Group): Subscription | RemoteWish {
    let total = members.length
    for (const wish of wishes) total += wish.members
    let drawn = this.#draw(total)
    if (drawn < members.length) return members[drawn]!
    drawn -= members.length
    for (const wish of wishes) {
      if (drawn < wish.members) return wish
      drawn -= wish.members
    }
    throw new Error('drew a member that is not there')
  }

  #draw(bound: number): number {
    return bound === 1 ? 0 : this.#random.integer(this.#purpose, bound)
  }

  #hasRoom(
    publisher: Publisher,
    subscribers: readonly Subscription[],
    targets: ReadonlyMap<string, unknown>,
  ): boolean {
    const peers = Array.from(targets.keys(), (node) => this.#peers.get(node)!)
    return this.#gate.admits(publisher, peers) && this.#gate.admits(publisher, subscribers)
  }

  #send(node: string, copy: CoreCopy): void {
    this.counts.sentToPeers += 1
    this.#transport.send(node, 'core', encodeCore(copy, this.#peers.get(node)!.format))
  }

  #deliver(subscription: Subscription, message: CoreMessage, matches: number): void {
    this.counts.delivered += 1
    subscription.deliver(message, matches > narrowMax)
  }
}
