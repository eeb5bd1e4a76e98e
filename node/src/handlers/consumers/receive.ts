// `receive` leases a batch of messages to a client without the quorate library, at any node. Like `next`, it first asks
// the leaders one after the other for what they have ready. If none has anything, it waits at all nodes at once, because
// any of them may get a record or become a leader. Messages that are leased but not sent are given back.

import { QuorateError } from '@quorate/protocol'
import { parseLease } from '@quorate/protocol/private'
import type { ApiRequest, CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import type { Authorizing } from '../common/authorize.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { endWaitMethod, waitSliceMs } from '../common/long-polls.ts'
import { ifStillAllowed, recordsBytesMax } from '../common/record-replies.ts'
import { giveBack, leadersOf, silenceMs, withPlainGroup } from './plain.ts'
import { type Leased, leaseMethod } from './receive-leader.ts'

type Context = Authorizing & Needs<'host' | 'metadataLog' | 'peers' | 'longPolls'>

/** The pause before a node is asked again after it was unreachable or could not wait. */
const retryMs = 200
/** If no leader has answered, the request fails only after this time, so that a slow leader is not taken for none. */
const patienceMs = 400
/** A door adds at most this many bytes to each message of a reply, such as its ack subject. */
const addedBytes = 192

function handleReceive(context: Context, request: ApiRequest<'receive'>): void {
  const untilMs = context.host.monotonicMs() + (request.body.waitMs ?? limits.plainWaitMs)
  withPlainGroup(context, request, (group) => new Batch(context, request, group, untilMs).begin())
}

/** Collects the messages for one `receive` request. */
class Batch {
  readonly #context: Context
  readonly #request: ApiRequest<'receive'>
  readonly #group: GroupRecord
  readonly #id: string
  readonly #untilMs: number
  readonly #failAtMs: number
  readonly #messages: Leased['messages'][number][] = []
  /** The nodes whose answer is outstanding. */
  readonly #asked = new Set<string>()
  /** True once a leader has answered, so that running out of time means "no message" instead of "no leader". */
  #heard = false
  #phase: 'gathering' | 'waiting' | 'over' = 'gathering'
  /** The functions to call when the request is over. */
  readonly #releases: (() => void)[] = []

  constructor(
    context: Context,
    request: ApiRequest<'receive'>,
    group: GroupRecord,
    untilMs: number,
  ) {
    const { deadlineMs = Number.POSITIVE_INFINITY } = request
    this.#context = context
    this.#group = group
    this.#id = context.metadataLog.requestId()
    this.#untilMs = Math.min(untilMs, deadlineMs)
    this.#failAtMs = Math.min(context.host.monotonicMs() + patienceMs, deadlineMs)
    const fail = (error: QuorateError): void => {
      this.#end()
      this.#giveBack(this.#messages.splice(0))
      request.fail(error)
    }
    const guard: ApiRequest<'receive'>['guard'] = (callback) =>
      request.guard((...args) => {
        try {
          callback(...args)
        } catch (error) {
          this.#end()
          this.#giveBack(this.#messages.splice(0))
          throw error
        }
      })
    this.#request = { ...request, fail, guard }
  }

  begin(): void {
    const leaders = leadersOf(this.#context, this.#group)
    const closed = (): void => this.#after(0, () => this.#finish())
    this.#releases.push(this.#request.caller.whenClosed(closed))
    this.#request.guard(() => this.#gather(leaders))()
  }

  get #roomRecords(): number {
    return (this.#request.body.max ?? 1) - this.#messages.length
  }

  get #roomBytes(): number {
    return this.#messages.reduce((room, { bytes }) => room - bytes, recordsBytesMax)
  }

  /** The first message always counts as fitting, so that a door can fail one that is too large for its caller. */
  #fitsCaller(bytes: number): boolean {
    const { replyBytesMax } = this.#request.caller
    if (replyBytesMax === undefined || this.#messages.length === 0) return true
    const usedBytes = recordsBytesMax - this.#roomBytes
    return usedBytes + bytes + (this.#messages.length + 1) * addedBytes <= replyBytesMax
  }

  /** Asks the first of these nodes for what it has ready, and then the others while the batch has room. */
  #gather([node, ...others]: readonly string[]): void {
    if (this.#phase !== 'gathering') return
    if (node === undefined) {
      if (this.#messages.length > 0) this.#finish()
      else this.#beginWaiting()
      return
    }
    let isPassed = false
    const pass = (): void => {
      if (isPassed) return
      isPassed = true
      this.#gather(others)
    }
    this.#after(silenceMs, pass)
    this.#ask(node, 0, pass)
  }

  #beginWaiting(): void {
    const { cluster, longPolls } = this.#context
    this.#phase = 'waiting'
    if (this.#leftMs() > 0) this.#releases.push(longPolls.admit(cluster.nodeIds().length))
    this.#tick()
  }

  #leftMs(): number {
    return Math.ceil(this.#untilMs - this.#context.host.monotonicMs())
  }

  /** Ends the request if its time is up, and otherwise makes sure that it waits at every node that is up. */
  #tick(): void {
    if (this.#phase === 'over') return
    const { cluster, host } = this.#context
    const leftMs = this.#leftMs()
    const graceMs = this.#heard ? 0 : Math.ceil(this.#failAtMs - host.monotonicMs())
    if (this.#context.metadata().topicById(this.#group.topicId) === undefined)
      throw new QuorateError('QUORATE_UNKNOWN_TOPIC', 'it was deleted')
    if (leftMs <= 0 && graceMs <= 0) {
      if (!this.#heard) throw new QuorateError('QUORATE_NO_LEADER', this.#request.topic)
      this.#finish()
      return
    }
    this.#after(Math.min(retryMs, leftMs > 0 ? leftMs : Math.min(graceMs, silenceMs)), () =>
      this.#tick(),
    )
    for (const node of cluster.nodeIds()) this.#waitAt(node)
  }

  #waitAt(node: string): void {
    const { cluster, host } = this.#context
    if (this.#phase !== 'waiting' || this.#asked.has(node) || !cluster.isUp(node)) return
    const askedMs = host.monotonicMs()
    // Each wait ends a little before the request does, so that its answer says in time whether the node leads.
    const leftMs = this.#leftMs() - (this.#heard ? 0 : silenceMs)
    this.#ask(node, Math.max(0, Math.min(leftMs, waitSliceMs)), () => {
      // A node that has answered at once is asked again at the next tick.
      if (host.monotonicMs() - askedMs >= retryMs && this.#leftMs() > 0) this.#waitAt(node)
    })
  }

  #ask(node: string, waitMs: number, then: () => void): void {
    const { topic, body, guard } = this.#request
    const { cluster, peers } = this.#context
    const asker = { id: this.#id, node: cluster.self, groupId: this.#group.id, topic }
    const room = { max: this.#roomRecords, bytesMax: this.#roomBytes }
    const answered = (outcome: CallResult<Leased>): void => {
      this.#asked.delete(node)
      if ('value' in outcome) this.#add(outcome.value)
      then()
    }
    this.#asked.add(node)
    peers.call(
      node,
      leaseMethod,
      { ...asker, ...room, member: body.member, waitMs },
      guard(answered),
    )
  }

  #add({ messages, isIsolated, leads }: Leased): void {
    this.#heard ||= leads || messages.length > 0
    if (this.#phase === 'over') {
      this.#giveBack(messages)
      return
    }
    if (isIsolated) this.#giveBack(this.#messages.splice(0))
    const extra = messages.filter((each) => {
      const fits =
        this.#roomRecords > 0 && each.bytes <= this.#roomBytes && this.#fitsCaller(each.bytes)
      if (fits) this.#messages.push(each)
      return !fits
    })
    this.#giveBack(extra)
    const isFull = isIsolated || extra.length > 0 || this.#roomRecords === 0
    if (isFull || (this.#phase === 'waiting' && messages.length > 0)) this.#finish()
  }

  #finish(): void {
    if (this.#phase === 'over') return
    const request = this.#request
    this.#end()
    ifStillAllowed(this.#context, request, () => {
      if (request.caller.closed) this.#giveBack(this.#messages.splice(0))
      request.respond({ messages: this.#messages.splice(0).map(({ message }) => message) })
    })
  }

  #end(): void {
    if (this.#phase === 'over') return
    this.#phase = 'over'
    for (const release of this.#releases) release()
    for (const node of [...this.#asked])
      this.#context.peers.call(node, endWaitMethod, { id: this.#id }, () => {})
  }

  #giveBack(messages: Leased['messages']): void {
    for (const { message } of messages) giveBack(this.#context, parseLease(message.lease)!)
  }

  #after(delayMs: number, run: () => void): void {
    this.#context.host.after(delayMs, this.#request.guard(run))
  }
}

export const receiveModule = handlerModule({ receive: handleReceive }, [leaseMethod])
