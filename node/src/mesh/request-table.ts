// The actor that tracks requests to peers and gives each caller exactly one result: the reply or an
// error. The error's outcome is `not-applied` if the request was never sent, and `unknown` if it
// was sent but not answered.
import type { Actor, ActorContext, ActorRef } from '@quorate/actors'
import { type Chunks, QuorateError } from '@quorate/protocol'
import { type MeshReply, prepareRequest, type ReplyItem } from './call-codec.ts'
import type { PeerLinkMessage } from './peer-link.ts'

export type MeshRequestDone = (
  error: QuorateError | undefined,
  reply: MeshReply | undefined,
) => void

export interface RequestCommand {
  readonly type: 'request'
  readonly toNode: string
  readonly subject: string
  readonly headers: Iterable<readonly [name: string, value: string]>
  readonly payload: Chunks
  readonly timeoutMs: number
  readonly done: MeshRequestDone
}

export type RequestTableMessage =
  | RequestCommand
  | { readonly type: 'reply'; readonly fromNode: string; readonly item: ReplyItem }
  /** Reports requests that have failed without being sent. */
  | { readonly type: 'refused'; readonly ids: readonly number[]; readonly error: QuorateError }
  /** Reports that the peer's process is gone, so its outstanding requests get no reply. */
  | { readonly type: 'lost'; readonly node: string }
  | { readonly type: 'expire' }

export interface RequestTableOptions {
  /** The boot id of this process. Replies with another boot id are ignored. */
  readonly bootId: number
  readonly outstandingMax: number
  readonly counters: RequestCounters
  /** Returns the bulk link to a node, or undefined if the node is unknown. */
  link(node: string): ActorRef<PeerLinkMessage> | undefined
}

export interface RequestCounters {
  sent: number
  outstanding: number
  timedOut: number
}

interface Outstanding {
  readonly node: string
  readonly done: MeshRequestDone
}

/**
 * Request deadlines are rounded up to a multiple of this, so that requests that expire at about the
 * same time share a timer.
 */
const deadlineStepMs = 20

export class RequestTable implements Actor<RequestTableMessage> {
  readonly #options: RequestTableOptions
  readonly #outstanding = new Map<number, Outstanding>()
  /**
   * The request ids, grouped by deadline in units of `deadlineStepMs`. A group is removed once its
   * deadline has passed.
   */
  readonly #deadlines = new Map<number, number[]>()
  /** The key in `#deadlines` that the timer is set for, or Infinity if it is not set. Invariant: no key is lower. */
  #armedStep = Number.POSITIVE_INFINITY
  #lastId = 0
  #context!: ActorContext<RequestTableMessage>

  constructor(options: RequestTableOptions) {
    this.#options = options
  }

  started(context: ActorContext<RequestTableMessage>): void {
    this.#context = context
  }

  /** Fails all outstanding requests, because no reply can be delivered once this actor has stopped. */
  stopped(): void {
    for (const id of [...this.#outstanding.keys()]) {
      this.#settle(id, new QuorateError('QUORATE_UNKNOWN_OUTCOME', 'the mesh has stopped'))
    }
  }

  receive(message: RequestTableMessage): void {
    switch (message.type) {
      case 'request':
        this.#request(message)
        return
      case 'reply':
        this.#reply(message.fromNode, message.item)
        return
      case 'refused':
        for (const id of message.ids) this.#settle(id, message.error)
        return
      case 'lost':
        this.#lost(message.node)
        return
      case 'expire':
        this.#expire()
        return
    }
  }

  #request(command: RequestCommand): void {
    const { toNode, subject, headers, payload, timeoutMs, done } = command
    const { link, outstandingMax, counters } = this.#options
    const ref = link(toNode)
    if (ref === undefined) {
      done(new QuorateError('QUORATE_CONNECTION_FAILED', `no node ${toNode} is known`), undefined)
      return
    }
    if (this.#outstanding.size >= outstandingMax) {
      done(
        new QuorateError('QUORATE_OVERLOADED', 'too many requests to other nodes are waiting'),
        undefined,
      )
      return
    }
    this.#lastId += 1
    const id = this.#lastId
    let item: ReturnType<typeof prepareRequest>
    try {
      item = prepareRequest(id, timeoutMs, subject, headers, payload)
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      done(error, undefined)
      return
    }
    this.#outstanding.set(id, { node: toNode, done })
    counters.outstanding = this.#outstanding.size
    counters.sent += 1
    this.#arm(id, timeoutMs)
    if (!ref.send({ type: 'item', item, id })) {
      this.#settle(
        id,
        new QuorateError('QUORATE_OVERLOADED', `the send queue for node ${toNode} is full`),
      )
    }
  }

  #reply(fromNode: string, { id, session: bootId, outcome }: ReplyItem): void {
    if (bootId !== this.#options.bootId) return
    if (this.#outstanding.get(id)?.node !== fromNode) return
    this.#settle(id, outcome)
  }

  #lost(node: string): void {
    for (const [id, request] of [...this.#outstanding]) {
      if (request.node !== node) continue
      this.#settle(
        id,
        new QuorateError('QUORATE_UNKNOWN_OUTCOME', `node ${node} stopped before it answered`),
      )
    }
  }

  #settle(id: number, outcome: QuorateError | MeshReply): void {
    const request = this.#outstanding.get(id)
    if (request === undefined) return
    this.#outstanding.delete(id)
    this.#options.counters.outstanding = this.#outstanding.size
    if (outcome instanceof QuorateError) request.done(outcome, undefined)
    else request.done(undefined, outcome)
  }

  #arm(id: number, timeoutMs: number): void {
    const deadlineMs = this.#context.clock.monotonicMs() + Math.max(0, timeoutMs)
    const step = Math.ceil(deadlineMs / deadlineStepMs)
    const ids = this.#deadlines.get(step)
    if (ids === undefined) this.#deadlines.set(step, [id])
    else ids.push(id)
    if (step < this.#armedStep) this.#armTimer(step)
  }

  #armTimer(step: number): void {
    this.#armedStep = step
    const delayMs = step * deadlineStepMs - this.#context.clock.monotonicMs()
    this.#context.setTimer('expire', Math.max(0, delayMs), { type: 'expire' })
  }

  #expire(): void {
    this.#armedStep = Number.POSITIVE_INFINITY
    const nowStep = Math.floor(this.#context.clock.monotonicMs() / deadlineStepMs)
    let earliest = Number.POSITIVE_INFINITY
    for (const [step, ids] of [...this.#deadlines]) {
      if (step > nowStep) {
        earliest = Math.min(earliest, step)
        continue
      }
      this.#deadlines.delete(step)
      for (const id of ids) this.#timeOut(id)
    }
    if (earliest < this.#armedStep) this.#armTimer(earliest)
  }

  #timeOut(id: number): void {
    if (!this.#outstanding.has(id)) return
    this.#options.counters.timedOut += 1
    this.#settle(id, new QuorateError('QUORATE_TIMEOUT', 'no reply from the other node'))
  }
}
