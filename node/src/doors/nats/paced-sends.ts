// Holds back the publishes and sends of one connection while its user is over the produce rate. They keep their order,
// and the connection's other input passes them, so that acknowledgements and logins are not slowed. A message is charged
// when it is served. The connections of a user take turns.

import {
  chunksOf,
  decodeTransactRequest,
  isReserved,
  joinChunks,
  type NatsMessage,
  parseApiSubject,
  QuorateError,
} from '@quorate/protocol'
import type { Caller } from '../../api/caller.ts'
import { meteredOperations } from '../../api/metered-operations.ts'
import type { DoorContext } from './door-context.ts'

type Context = Pick<
  DoorContext,
  | 'after'
  | 'counts'
  | 'limits'
  | 'monotonicMs'
  | 'quotas'
  | 'shares'
  | 'strangerLog'
  | 'waitingRoom'
>

export interface PacedSendsEvents {
  /** Serves a message whose turn has come. */
  serve(message: NatsMessage): void
  /** Answers a request with an error. Its payload may be gone. */
  refuse(request: NatsMessage, error: QuorateError): void
  /** Returns true while no message can be served for another reason than the rate. `resume` must follow. */
  isBlocked(): boolean
  /** Called when messages have left the queue. */
  madeRoom(): void
  /** Calls `run`, and handles whatever it throws. */
  attempt(run: () => void): void
}

interface Waiting {
  /** A function stands for the answer to a PING. */
  readonly item: NatsMessage | (() => void)
  readonly chargedBytes: number
  readonly memoryBytes: number
  readonly sinceMs: number
  /** True if there was no room for the payload. The request is refused when its turn comes. */
  readonly isDiscarded: boolean
}

/** A connection may keep this much, or a single message, even if its user has no room left. */
const ownBytes = 64 * 1024
/** The memory that a waiting message takes in addition to its bytes. */
const overheadBytes = 256
/** A smaller message is copied, so that it does not keep a whole buffer of the socket alive. */
const copiedBytes = 16 * 1024
/** In one turn, a connection may send at least the bytes of this much time. */
const turnMs = 10
/** One call of `flush` serves at most this many messages. */
const flushedMax = 512

export function overProduceRate(): QuorateError {
  return new QuorateError('QUORATE_OVERLOADED', 'the user has reached its produce rate')
}

export class PacedSends {
  /**
   * True if the client sends a refused request again by itself. A request without room is then discarded and refused
   * later, so that the connection is still read. Otherwise the owner must stop adding messages while `isFull`.
   */
  resends = false
  readonly #context: Context
  readonly #caller: Caller
  readonly #events: PacedSendsEvents
  /** The waiting messages, oldest first. Invariant: with `resends`, all requests after a discarded one are discarded. */
  readonly #queue = new Set<Waiting>()
  /** The user to whom the queue's memory is booked. */
  #user = ''
  #bytes = 0
  #discarded = 0
  /** The number of waiting items whose sender expects no reply from the handlers. */
  #unanswered = 0
  /** Cancels the wait for a turn. It is set exactly while the connection waits for one. */
  #cancel: (() => void) | undefined
  /** The bytes that are left of the current turn. It is 0 between turns. */
  #turnBytes = 0
  #isLingering = false

  constructor(context: Context, caller: Caller, events: PacedSendsEvents) {
    this.#context = context
    this.#caller = caller
    this.#events = events
  }

  get size(): number {
    return this.#queue.size
  }

  /** True if no further input may be read from the client. */
  get isFull(): boolean {
    if (this.#queue.size === 0) return false
    if (this.#queue.size >= this.#context.limits.requestsPerClientMax) return true
    const mayDiscard = this.resends && this.#unanswered === 0
    return !this.#hasRoom && (!mayDiscard || this.#context.waitingRoom.isOverrun)
  }

  get #hasRoom(): boolean {
    return this.#bytes < ownBytes || this.#context.waitingRoom.hasRoom(this.#user)
  }

  /** Returns true if the message may be served now, and has then charged it. Otherwise it must be passed to `add`. */
  admits(message: NatsMessage): boolean {
    if (this.#caller.login === undefined || (isReserved(message.subject) && !isSend(message)))
      return true
    const { quotas } = this.#context
    const hasTurn = this.#turnBytes > 0 || quotas.allows(this.#caller, 'produce')
    const mayPass = hasTurn && this.#queue.size === 0 && !this.#events.isBlocked()
    if (!mayPass && !onlyDecides(message)) return false
    this.#charge(chargedBytesOf(message))
    return true
  }

  add(message: NatsMessage): void {
    const chargedBytes = chargedBytesOf(message)
    if (this.#queue.size === 0 && !this.#isLingering) this.#user = this.#caller.login?.user ?? ''
    const isLarge = chargedBytes > this.#context.limits.maxPayloadBytes
    const hasRoom = isLarge ? this.#context.waitingRoom.hasRoom(this.#user) : this.#hasRoom
    // A batch that overtook a discarded one would be refused for its sequence number, after it had been charged.
    const mustResend = this.resends && (this.#discarded > 0 || !hasRoom)
    const isDiscarded = isAwaited(message) && (mustResend || this.#context.waitingRoom.isOverrun)
    const kept = isDiscarded ? { ...withoutContent(message), payload: chunksOf() } : message
    const keptBytes = chargedBytesOf(kept) + kept.subject.length + (kept.reply?.length ?? 0)
    const item = keptBytes < copiedBytes ? copyOf(kept) : kept
    this.#push(item, chargedBytes, keptBytes, isDiscarded)
  }

  /** Calls `pong` once all earlier messages that get no reply have been served, because a PONG confirms them. */
  afterPublishes(pong: () => void): void {
    if (this.#unanswered === 0) pong()
    else this.#push(pong, 0, 0, false)
  }

  /** Goes on after `isBlocked` has become false. */
  resume(): void {
    if (this.#cancel !== undefined || this.#queue.size === 0 || this.#events.isBlocked()) return
    let isSynchronous = true
    this.#cancel = this.#context.quotas.whenAllowed(this.#caller, 'produce', () => {
      // The caller may be in the middle of parsing, which a turn would enter again.
      if (isSynchronous) this.#context.after(0, this.#takeTurn)
      else this.#takeTurn()
    })
    isSynchronous = false
  }

  /** Refuses all waiting requests if the oldest has waited for `waitMs`. The connection keeps its place among the user's. */
  refuseAfter(waitMs: number): void {
    const [first] = this.#queue
    if (first === undefined || this.#context.monotonicMs() - first.sinceMs < waitMs) return
    this.#refuse(() => true)
    this.#events.madeRoom()
  }

  /** Called when the client has disconnected. Returns true if messages are still to be served. */
  lingers(): boolean {
    if (this.#queue.size === 0 || this.resends) return false
    const { waitingRoom } = this.#context
    if (!this.#isLingering && waitingRoom.mayLinger(this.#user)) {
      this.#isLingering = true
      waitingRoom.change(this.#user, 0, 1)
    }
    return this.#isLingering
  }

  /**
   * Empties the queue of a connection that the node is about to end, and must be repeated until `size` is 0. Requests are
   * refused. The other messages are served ahead of the rate, because their sender could not learn of their loss.
   */
  flush(): void {
    if (this.#queue.size === 0) return
    this.#events.attempt(() => {
      this.#refuse(() => true)
      const keptCount = this.#queue.size - flushedMax
      for (const waiting of this.#queue) {
        if (this.#queue.size <= keptCount || this.#events.isBlocked()) break
        if (!this.#context.quotas.mayOverdraw(this.#caller)) break
        this.#serve(waiting)
      }
      this.#events.madeRoom()
    })
  }

  /**
   * Refuses the waiting requests, and drops the other messages. `hasUnreadInput` is true if the rate has kept the
   * connection from being read, so that further messages may be lost.
   */
  clear(hasUnreadInput = false): void {
    this.#cancel?.()
    this.#cancel = undefined
    if (this.#isLingering) this.#context.waitingRoom.change(this.#user, 0, -1)
    this.#isLingering = false
    this.#refuse(() => true)
    const messages = [...this.#queue].filter(({ item }) => typeof item !== 'function').length
    for (const waiting of this.#queue) this.#remove(waiting)
    if (messages === 0 && (!hasUnreadInput || this.resends)) return
    const { counts, strangerLog } = this.#context
    counts.throttledDrops += 1
    strangerLog.warn('door.throttled-dropped', { user: this.#user, messages, hasUnreadInput })
  }

  #push(
    item: Waiting['item'],
    chargedBytes: number,
    keptBytes: number,
    isDiscarded: boolean,
  ): void {
    const sinceMs = this.#context.monotonicMs()
    const memoryBytes = keptBytes + overheadBytes
    const waiting = { item, chargedBytes, memoryBytes, sinceMs, isDiscarded }
    this.#queue.add(waiting)
    this.#count(waiting, 1)
    this.resume()
  }

  #remove(waiting: Waiting): void {
    this.#queue.delete(waiting)
    this.#count(waiting, -1)
  }

  #count({ item, memoryBytes, isDiscarded }: Waiting, sign: 1 | -1): void {
    this.#bytes += sign * memoryBytes
    this.#context.waitingRoom.change(this.#user, sign * memoryBytes)
    if (isDiscarded) this.#discarded += sign
    if (!isAwaited(item)) this.#unanswered += sign
  }

  readonly #takeTurn = (): void => {
    const rate = this.#context.quotas.limitOf(this.#caller, 'produceRate')
    this.#turnBytes = (rate * turnMs) / 1000
    this.#events.attempt(() => {
      this.#serveTurn()
      this.#events.madeRoom()
    })
    this.#turnBytes = 0
    this.#cancel = undefined
    this.resume()
  }

  #serveTurn(): void {
    const { quotas, shares } = this.#context
    for (const waiting of this.#queue) {
      // On a busy node a turn comes late, and must then use what the user has saved up meanwhile.
      const isOver = this.#turnBytes <= 0 && quotas.delayMs(this.#caller, 'produce') > 0
      if (this.#events.isBlocked() || (isOver && waiting.chargedBytes > 0)) return
      if (waiting.isDiscarded) {
        this.#refuse(({ isDiscarded }) => isDiscarded)
        continue
      }
      this.#serve(waiting)
      if (shares.isSpent) return
    }
  }

  #serve(waiting: Waiting): void {
    const { item } = waiting
    this.#remove(waiting)
    this.#charge(waiting.chargedBytes)
    if (typeof item === 'function') item()
    else this.#events.serve(item)
  }

  #refuse(isRefused: (waiting: Waiting) => boolean): void {
    let error: QuorateError | undefined
    for (const waiting of this.#queue) {
      if (!isAwaited(waiting.item) || !isRefused(waiting)) continue
      this.#remove(waiting)
      error ??= overProduceRate()
      this.#events.refuse(waiting.item, error)
    }
  }

  #charge(bytes: number): void {
    this.#turnBytes = Math.max(0, this.#turnBytes - bytes)
    this.#context.quotas.charge(this.#caller, 'produce', bytes)
  }
}

function isSend({ subject }: NatsMessage): boolean {
  const verb = parseApiSubject(subject)?.verb
  return verb !== undefined && meteredOperations[verb]?.direction === 'produce'
}

/** Returns true for a request whose sender waits for the reply of a handler. */
function isAwaited(item: Waiting['item']): item is NatsMessage {
  return typeof item !== 'function' && item.reply !== undefined && isSend(item)
}

/** Returns true for a `transact` request without records, which completes a transaction that has been charged already. */
function onlyDecides({ subject, payload }: NatsMessage): boolean {
  if (parseApiSubject(subject)?.verb !== 'transact' || payload.byteLength > ownBytes) return false
  try {
    const { operations } = decodeTransactRequest(payload)
    return operations.every((each) => !('batch' in each) || each.batch.byteLength === 0)
  } catch {
    return false
  }
}

/** The subject of a core message counts too, because subscribers receive it. */
function chargedBytesOf({ subject, headers, payload }: NatsMessage): number {
  return (
    payload.byteLength + (headers?.byteLength ?? 0) + (isReserved(subject) ? 0 : subject.length)
  )
}

function withoutContent({ subject, reply }: NatsMessage): Pick<NatsMessage, 'subject' | 'reply'> {
  return reply === undefined ? { subject } : { subject, reply }
}

function copyOf(message: NatsMessage): NatsMessage {
  const { headers } = message
  const payload = chunksOf(new Uint8Array(joinChunks(message.payload)))
  return {
    ...withoutContent(message),
    ...(headers && { headers: new Uint8Array(headers) }),
    payload,
  }
}
