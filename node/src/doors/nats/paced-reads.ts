// Keeps the reads of one connection within its user's consume rate. A read waits before it leases anything, so no lease
// expires because of the rate. The connections of a user take turns, and each turn pays for some bytes in advance.
//
// `take` does not wait here. Its session asks `admits` before each record, so the request stays an ordinary long poll.

import { QuorateError, type Verb } from '@quorate/protocol'
import type { ReplyOf } from '@quorate/protocol/private'
import type { ConnectedCaller } from '../../api/caller.ts'
import { leasedValueDebtMsMax, meteredOperations } from '../../api/metered-operations.ts'
import type { ApiCall, Dispatch } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { DoorContext } from './door-context.ts'

type Context = Pick<DoorContext, 'after' | 'log' | 'monotonicMs' | 'quotas' | 'shares'>

interface WaitingRead {
  /** Dispatches the request. */
  start(): void
  fail(error: QuorateError): void
  /** Answers the request without records. Without this function, it fails instead. */
  giveUp?(): void
}

/** A turn pays for the bytes of this much time, and a reply has at most as many unless it has a single batch or record. */
const turnMs = 200
/** The next waiting read starts when the last one is answered, or after this time if that is a long poll. */
const startGapMs = 10
/** How much longer than its `waitMs` a fetch may wait. Released clients allow two seconds. */
const fetchExtraMs = 1000
/** How long a listing may wait. The client library allows four seconds for an attempt. */
const listingWaitMs = 2000

export class PacedReads {
  /** True if the client is told that its fetches wait, and does not let them time out. */
  isPatient = false
  readonly #context: Context
  readonly #caller: ConnectedCaller
  readonly #throttled: () => void
  /** The reads that wait, oldest first. They count as requests in progress, which bounds them. */
  readonly #queue = new Set<WaitingRead>()
  /** The bytes that a turn has paid for, and that have not been read yet. */
  #creditBytes = 0
  /** The bytes of records that were charged when they were leased, and whose reply has not been sent yet. */
  #admittedBytes = 0
  /** Cancels the wait for a turn. It is set exactly while the connection waits for one. */
  #cancel: (() => void) | undefined
  /** The read that has left the queue last, until the next one may start. */
  #started: WaitingRead | undefined

  /** `throttled` is called whenever a read has to wait. */
  constructor(context: Context, caller: ConnectedCaller, throttled: () => void) {
    this.#context = context
    this.#caller = caller
    this.#throttled = throttled
    caller.whenClosed(() => {
      this.#cancel?.()
      for (const read of this.#queue) this.#giveUp(read)
    })
  }

  get isWaiting(): boolean {
    return this.#queue.size > 0 || this.#cancel !== undefined
  }

  /** Dispatches a request, at once unless it is a read that must wait. */
  serve<Each extends Verb>(call: ApiCall<Each>, dispatch: Dispatch): void {
    const metering = meteredOperations[call.verb]
    const readsValue = isCallOf('ack', call) && (call as ApiCall<'ack'>).body.kind === 'value'
    if (readsValue && this.#context.quotas.delayMs(this.#caller, 'consume') > leasedValueDebtMsMax)
      throw overConsumeRate()
    if (metering?.direction !== 'consume' || !metering.mayWait) {
      dispatch(call)
      return
    }
    const isLimited = this.#turnBytes !== Number.POSITIVE_INFINITY
    this.#caller.admitsRecord = isLimited ? this.#admits : undefined
    if (!isLimited || call.verb === 'take') dispatch(call)
    else if (isCallOf('fetch', call)) this.#fetch(call, dispatch)
    else if (isCallOf('next', call))
      this.#lease<'next'>(call, dispatch, limits.plainWaitMs, undefined)
    else if (isCallOf('receive', call)) {
      const waitMs = Math.max(call.body.waitMs ?? limits.plainWaitMs, turnMs)
      this.#lease<'receive'>(call, dispatch, waitMs, { messages: [] })
    } else {
      const start = (): void => dispatch(this.#inTurn(call, read))
      const read: WaitingRead = { start, fail: call.fail }
      this.#begin(read, listingWaitMs)
    }
  }

  /** Charges the reply to a read. */
  replied(verb: Verb, bytes: number): void {
    const paidBytes = verb === 'take' ? Math.min(bytes, this.#admittedBytes) : 0
    this.#admittedBytes -= paidBytes
    this.#spend(bytes - paidBytes)
  }

  get #turnBytes(): number {
    return Math.ceil((this.#context.quotas.limitOf(this.#caller, 'consumeRate') * turnMs) / 1000)
  }

  get #mayRead(): boolean {
    return this.#creditBytes > 0 || this.#context.quotas.allows(this.#caller, 'consume')
  }

  readonly #admits = (bytes: number): boolean => {
    if (!this.#mayRead) {
      this.#awaitTurn()
      return false
    }
    this.#spend(bytes)
    this.#admittedBytes += bytes
    return true
  }

  #spend(bytes: number): void {
    const creditBytes = Math.min(this.#creditBytes, bytes)
    this.#creditBytes -= creditBytes
    this.#context.quotas.charge(this.#caller, 'consume', bytes - creditBytes)
  }

  /** Many fetches may be open when records arrive. Those that find the user over its rate drop their reply and wait. */
  #fetch(call: ApiCall<'fetch'>, dispatch: Dispatch): void {
    const { monotonicMs } = this.#context
    const untilMs = monotonicMs() + Math.min(call.body.waitMs, limits.fetchWaitMsMax)
    const patienceMs = (): number | undefined =>
      this.isPatient ? undefined : Math.max(0, untilMs + fetchExtraMs - monotonicMs())
    const respond = (reply: ReplyOf<'fetch'>): void => {
      if (reply.batches.byteLength === 0 || this.#mayRead) call.respond(reply)
      else this.#wait(read, patienceMs())
    }
    const start = (): void => {
      const maxBytes = Math.min(call.body.maxBytes, this.#turnBytes)
      const waitMs = Math.max(0, Math.round(untilMs - monotonicMs()))
      dispatch(this.#inTurn({ ...call, body: { ...call.body, maxBytes, waitMs }, respond }, read))
    }
    const read: WaitingRead = { start, fail: call.fail }
    this.#begin(read, patienceMs())
  }

  /** The wait counts as part of the long poll. A client that had given up would leave its messages leased. */
  #lease<Each extends 'next' | 'receive'>(
    call: ApiCall<Each>,
    dispatch: Dispatch,
    waitMs: number,
    nothing: ReplyOf<Each>,
  ): void {
    const { monotonicMs } = this.#context
    const sinceMs = monotonicMs()
    const start = (): void => {
      const pacing = { waitedMs: monotonicMs() - sinceMs, replyBytesMax: this.#turnBytes }
      dispatch(this.#inTurn({ ...call, pacing }, read))
    }
    const read: WaitingRead = { start, fail: call.fail, giveUp: () => call.respond(nothing) }
    this.#begin(read, waitMs)
  }

  /** Returns the call with a reply that lets the next waiting read start. */
  #inTurn<Each extends Verb>(call: ApiCall<Each>, read: WaitingRead): ApiCall<Each> {
    const respond = (reply: ReplyOf<Each>): void => {
      call.respond(reply)
      // The reply is made inside an actor, which must not be given a new request now.
      if (this.#started === read) this.#context.after(0, () => this.#startAfter(read))
    }
    return { ...call, respond }
  }

  #begin(read: WaitingRead, waitMs: number | undefined): void {
    if (this.#queue.size === 0 && this.#mayRead) read.start()
    else this.#wait(read, waitMs)
  }

  /** Queues a read for at most `waitMs`, or without a limit if that is undefined. */
  #wait(read: WaitingRead, waitMs: number | undefined): void {
    this.#queue.add(read)
    if (this.#caller.closed) this.#giveUp(read)
    else {
      if (waitMs !== undefined) this.#context.after(waitMs, () => this.#giveUp(read))
      // The debt may have been paid since the caller looked, and the read must be woken then too.
      if (this.#started === undefined || !this.#mayRead) this.#awaitTurn()
    }
  }

  #giveUp(read: WaitingRead): void {
    if (!this.#queue.delete(read)) return
    if (read.giveUp === undefined) read.fail(overConsumeRate())
    else read.giveUp()
  }

  /** The connection keeps its place even if its reads give up, so that a client with short polls gets its turn too. */
  #awaitTurn(): void {
    const { after, quotas } = this.#context
    this.#throttled()
    if (this.#cancel !== undefined || this.#caller.closed) return
    let isSynchronous = true
    this.#cancel = quotas.whenAllowed(this.#caller, 'consume', () => {
      // The debt may have been paid just now. The caller may be inside an actor, which must not be given a new request.
      if (isSynchronous) after(0, this.#takeTurn)
      else this.#takeTurn()
    })
    isSynchronous = false
  }

  readonly #takeTurn = (): void => {
    this.#cancel = undefined
    const bytes = Math.max(0, this.#turnBytes - this.#creditBytes)
    if (bytes !== Number.POSITIVE_INFINITY) {
      this.#context.quotas.charge(this.#caller, 'consume', bytes)
      this.#creditBytes += bytes
    }
    this.#startAfter(undefined)
  }

  /** Starts the oldest waiting read, unless another one than `previous` has just started. */
  #startAfter(previous: WaitingRead | undefined): void {
    if (this.#started !== previous) return
    this.#started = undefined
    const [read] = this.#queue
    if (read === undefined) return
    if (!this.#mayRead) {
      this.#awaitTurn()
      return
    }
    const { after, log, shares } = this.#context
    this.#queue.delete(read)
    this.#started = read
    after(startGapMs, () => this.#startAfter(read))
    try {
      shares.measure(read.start)
    } catch (error) {
      read.fail(error instanceof QuorateError ? error : new QuorateError('QUORATE_INTERNAL'))
      if (!(error instanceof QuorateError)) log.error('door.handler-failed', { error })
    }
  }
}

function isCallOf<Each extends Verb>(verb: Each, call: { verb: Verb }): call is ApiCall<Each> {
  return call.verb === verb
}

function overConsumeRate(): QuorateError {
  return new QuorateError('QUORATE_OVERLOADED', 'the user has reached its consume rate')
}
