// Decides when the frames of one Kafka connection are read and started, and sends their replies in the order of the
// requests. Produce requests run together, so that they share fsyncs. Every other request runs alone, so it sees the
// effects of all earlier ones.
//
// The pipeline also holds Produce requests to the user's rate. A frame that waits for the rate has no reservation and no
// deadline, and the frames after it stay in the socket, so even a producer with `acks=0` is slowed down.

import type { Chunks } from '@quorate/protocol'
import type { QuotaHolder } from '../../access/quotas.ts'
import type { ByteReservation } from './budget.ts'
import type { CloseCause, KafkaDoorContext } from './door-context.ts'
import { KafkaInput, otherProtocol } from './framing.ts'
import type { FrameReply } from './requests.ts'
import { messages } from './wire/messages.ts'

/** What a pipeline needs from its connection. */
export interface PipelineOwner {
  readonly caller: QuotaHolder
  /**
   * Logs the client in by its certificate, if it has skipped SASL. The pipeline calls this before it applies a limit that
   * depends on the user. Returns the reason to disconnect, if there is one.
   */
  identify(): CloseCause | undefined
  /** True while the connection's unsent responses exceed `backlogBytesMax`, because the client reads too slowly. */
  isBacklogged(): boolean
  /** True while the client may send only small frames, because it is logging in. */
  isLoggingIn(): boolean
  /** True if Produce requests may go ahead of the user's rate now, because they would be lost otherwise. */
  mayOverdraw(): boolean
  isProduce(frame: Chunks): boolean
  /**
   * Serves a request and calls `done`, possibly synchronously. If the client disconnects, `done` may never be called,
   * except for a Produce request.
   */
  serve(frame: Chunks, done: (reply: FrameReply) => void): void
  send(frame: Chunks): void
  /** Closes the connection after the replies that are still due. It must call `stopReading`. */
  close(cause: CloseCause): void
  /** Reports that `startNext` may succeed now, or that the pipeline has become idle. */
  changed(): void
}

/** A frame whose length is known, and which has not been started. */
interface Incoming {
  readonly reservation: ByteReservation
  /**
   * True if the frame exceeds `smallFrameBytes`, so that it is read only once its memory is reserved. A small frame is
   * read at once, and charged to the budget when its request starts.
   */
  readonly isLarge: boolean
  /** True once a Produce request has been charged to its user. */
  isPaid: boolean
  /** Cancels the wait for the user's rate. It is set only during that wait. */
  stopWaiting?: (() => void) | undefined
  /** The time at which the reservation of a large frame was granted. */
  grantedMs?: number
  frame?: Chunks | undefined
}

interface Running {
  readonly isProduce: boolean
  readonly reservation: ByteReservation
  reply?: FrameReply
}

export class KafkaPipeline {
  readonly input = new KafkaInput()
  readonly #context: KafkaDoorContext
  readonly #owner: PipelineOwner
  #incoming: Incoming | undefined
  /** The unanswered requests, oldest first. Invariant: there is only one, or all are Produce requests. */
  #running: Running[] = []

  constructor(context: KafkaDoorContext, owner: PipelineOwner) {
    this.#context = context
    this.#owner = owner
  }

  get isIdle(): boolean {
    return this.#running.length === 0
  }

  /** True while the next frame waits because its user is over the produce rate. */
  get isThrottled(): boolean {
    return this.#incoming?.stopWaiting !== undefined
  }

  /** True if bytes or a whole frame have arrived that `startNext` has not handled yet. */
  get hasInput(): boolean {
    return !this.input.isEmpty || this.#incoming?.frame !== undefined
  }

  /** True if a large frame is still incomplete `frameDeadlineMs` after its memory was reserved. */
  isFrameLate(nowMs: number): boolean {
    const { grantedMs = nowMs, frame } = this.#incoming ?? {}
    return frame === undefined && nowMs - grantedMs >= this.#context.limits.frameDeadlineMs
  }

  /** Starts the next request. Returns false if it has not arrived completely, or has to wait. */
  startNext(): boolean {
    this.#incoming ??= this.#mayRead() ? this.#readLength() : undefined
    const incoming = this.#incoming
    if (incoming === undefined || this.isThrottled) return false
    const { reservation, isLarge, grantedMs } = incoming
    if (isLarge && grantedMs === undefined) return false
    incoming.frame ??= this.input.take(reservation.bytes)
    if (incoming.frame === undefined) return false
    const isProduce = this.#owner.isProduce(incoming.frame)
    if (!isProduce && !this.isIdle) return false
    if (isProduce && !incoming.isPaid && !(this.#identify() && this.#pay(incoming))) return false
    this.#incoming = undefined
    if (!isLarge) this.#context.budget.charge(reservation)
    const request = { isProduce, reservation }
    this.#running.push(request)
    this.#owner.serve(incoming.frame, (reply) => this.#finish(request, reply))
    return true
  }

  /** Ends the wait for the user's rate if `mayOverdraw` has become true. */
  reviewThrottle(): void {
    const incoming = this.#incoming
    if (incoming?.stopWaiting === undefined || !this.#owner.mayOverdraw()) return
    incoming.stopWaiting()
    this.#charge(incoming)
  }

  /** Discards the input that has not been started. */
  stopReading(): void {
    this.#incoming?.stopWaiting?.()
    if (this.#incoming) this.#context.budget.release(this.#incoming.reservation)
    this.#incoming = undefined
    this.input.clear()
  }

  /**
   * Discards the input and all pending replies. A Produce request keeps its reservation until it ends, because its
   * batches stay in memory until then.
   */
  abandon(): void {
    this.stopReading()
    for (const { isProduce, reservation } of this.#running.splice(0))
      if (!isProduce) this.#context.budget.release(reservation)
  }

  /**
   * Returns true if the next frame may be read. That is not allowed while a request other than Produce runs, because a
   * JoinGroup can wait for minutes, and the next frame would hold its reservation for all that time.
   */
  #mayRead(): boolean {
    const { limits, budget } = this.#context
    const [oldest] = this.#running
    if (this.#owner.isBacklogged()) return false
    if (oldest === undefined) return true
    if (!oldest.isProduce || budget.isFull) return false
    const bytes = this.#running.reduce((sum, { reservation }) => sum + reservation.bytes, 0)
    return this.#running.length < limits.producesMax && bytes < limits.produceBytesMax
  }

  #readLength(): Incoming | undefined {
    const { limits } = this.#context
    const length = this.input.takeLength()
    if (length === undefined) return undefined
    const isLarge = length > limits.smallFrameBytes
    if (isLarge && !this.#identify()) return undefined
    const reservation = { bytes: length, user: this.#owner.caller.login?.user }
    const incoming: Incoming = { reservation, isLarge, isPaid: false }
    if (!isLarge) return incoming
    if (this.#owner.isLoggingIn() || length > limits.frameBytesMax) {
      this.#owner.close(this.#lengthRefusal(length))
      return undefined
    }
    // A large frame whose key has not arrived yet counts as a Produce request, which nearly all large frames are.
    const isProduce = (this.input.peekApiKey() ?? messages.Produce.key) === messages.Produce.key
    if (!isProduce || this.#pay(incoming)) this.#reserve(incoming)
    return incoming
  }

  /** Returns false if the client's certificate is refused, in which case the connection is closing. */
  #identify(): boolean {
    const refusal = this.#owner.identify()
    if (refusal !== undefined) this.#owner.close(refusal)
    return refusal === undefined
  }

  /**
   * Charges a Produce request to its user. If the user is over its rate, it returns false, and the request is charged and
   * continues when it is this connection's turn.
   */
  #pay(incoming: Incoming): boolean {
    const charge = (): void => this.#charge(incoming)
    if (this.#owner.mayOverdraw()) charge()
    else {
      const stopWaiting = this.#context.quotas.whenAllowed(this.#owner.caller, 'produce', charge)
      if (!incoming.isPaid) incoming.stopWaiting = stopWaiting
    }
    return incoming.isPaid
  }

  /** Charges a Produce request, and continues it if it has been waiting. */
  #charge(incoming: Incoming): void {
    this.#context.quotas.charge(this.#owner.caller, 'produce', incoming.reservation.bytes)
    incoming.isPaid = true
    if (incoming.stopWaiting === undefined) return
    incoming.stopWaiting = undefined
    if (incoming.isLarge) this.#reserve(incoming)
    else this.#owner.changed()
  }

  #reserve(incoming: Incoming): void {
    const { budget, host } = this.#context
    budget.reserve(incoming.reservation, () => {
      incoming.grantedMs = host.monotonicMs()
      // If the reservation is granted at once, `startNext` is still running and needs no notification.
      if (this.#incoming === incoming) this.#owner.changed()
    })
  }

  #lengthRefusal(length: number): CloseCause {
    const { smallFrameBytes, frameBytesMax } = this.#context.limits
    const text = otherProtocol(length)
    if (text !== undefined) return { reason: 'protocol-error', text }
    const limit = this.#owner.isLoggingIn() ? `${smallFrameBytes} before the login` : frameBytesMax
    return {
      reason: 'frame-too-large',
      text: `the request has ${length} bytes, but the limit is ${limit}`,
    }
  }

  #finish(request: Running, reply: FrameReply): void {
    this.#context.budget.release(request.reservation)
    if (reply.close !== undefined) this.#owner.close(reply.close)
    request.reply = reply
    for (let due = this.#running[0]?.reply; due !== undefined; due = this.#running[0]?.reply) {
      this.#running.shift()
      if (due.frame !== undefined) this.#owner.send(due.frame)
      // Send no further responses, because the client would match the next one to the failed request.
      if (due.close !== undefined) this.abandon()
    }
    this.#owner.changed()
  }
}
