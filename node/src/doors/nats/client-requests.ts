// Serves one client's requests on `$Q.` subjects. It enforces the limits on requests in flight, passes each request
// to the handlers through wire.ts, and returns the reply. In the write path, it comes between
// client-conversation.ts and wire.ts.

import { decodeHeaders, parseApiSubject, QuorateError } from '@quorate/protocol'
import { operationOf } from '@quorate/protocol/private'
import type { Caller } from '../../api/caller.ts'
import { meteredOperations } from '../../api/metered-operations.ts'
import type { CoreMessage } from '../../core-messaging/subscription.ts'
import type { DoorContext } from './door-context.ts'
import { receivableReply } from './older-clients.ts'
import type { PacedReads } from './paced-reads.ts'
import {
  errorReply,
  type ReadonlyHeaders,
  serveWire,
  type WireCall,
  type WireReply,
} from './wire.ts'

type Context = Pick<DoorContext, 'api' | 'counts' | 'limits' | 'log' | 'requestsInWork'>

interface RequestOptions {
  /** True if the client is likely to time out soon, as standard NATS clients do. */
  readonly hasShortTimeout: boolean
  /** The bytes that count against this client's limit in addition to the payload. */
  readonly otherBytes?: number
  /** True if the node had no room for the payload, and has not kept it. */
  readonly isDiscarded?: boolean
}

export class ClientRequests {
  readonly #context: Context
  readonly #caller: Caller
  readonly #reads: PacedReads
  readonly #changed: () => void
  #count = 0
  #bytes = 0
  #readCount = 0

  /** `changed` is called whenever a request has been accepted or answered. */
  constructor(context: Context, caller: Caller, reads: PacedReads, changed: () => void) {
    this.#reads = reads
    this.#context = context
    this.#caller = caller
    this.#changed = changed
  }

  /** The number of requests that have not been answered yet. */
  get inWork(): number {
    return this.#count
  }

  /** The number of unanswered requests of a logged-in client that read records. Most of them are long polls. */
  get readsInWork(): number {
    return this.#readCount
  }

  /** Returns true if the count or size of this client's requests in flight has reached `share` times its limit. */
  isFull(share: number): boolean {
    const { requestsPerClientMax, requestBytesPerClientMax } = this.#context.limits
    return (
      this.#count >= requestsPerClientMax * share || this.#bytes >= requestBytesPerClientMax * share
    )
  }

  /** Accepts or rejects one request. `respond` is called once, unless the request lacks a reply subject that it needs. */
  take(
    { subject, reply, headers, payload }: CoreMessage,
    { hasShortTimeout, otherBytes = 0, isDiscarded = false }: RequestOptions,
    respond: (answer: WireReply) => void,
  ): void {
    const { counts, limits, requestsInWork } = this.#context
    if (reply === undefined && !isOneWay(subject)) {
      counts.requestsDropped += 1
      return
    }
    const excessBytes = requestsInWork.bytes + payload.byteLength - limits.requestBytesMax
    const isFull =
      excessBytes > 0 && (sendsRecords(subject) || excessBytes > limits.requestBytesMax / 8)
    // large-request.ts has already found room for a large request.
    if (isDiscarded || (isFull && payload.byteLength <= limits.maxPayloadBytes)) {
      counts.requestsOverloaded += 1
      const detail = 'this node has too many bytes of unanswered requests from its clients'
      respond(errorReply(new QuorateError('QUORATE_OVERLOADED', detail)))
      return
    }
    let decoded: ReadonlyHeaders | undefined
    try {
      decoded = headers === undefined ? undefined : decodeHeaders(headers)
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      respond(errorReply(error))
      return
    }
    counts.requests += 1
    const caller = this.#caller
    const reads = caller.login && this.#reads
    const call = { subject, headers: decoded, payload, caller, hasShortTimeout, reads }
    this.#serve(call, otherBytes, respond)
  }

  #serve(call: WireCall, otherBytes: number, respond: (answer: WireReply) => void): void {
    const { api, log, requestsInWork } = this.#context
    const { subject } = call
    const { byteLength } = call.payload
    const verb = call.reads && parseApiSubject(subject)?.verb
    const metering = verb && meteredOperations[verb]
    const isCharged = verb !== undefined && metering?.direction === 'consume'
    const readCount = isCharged && metering.mayWait ? 1 : 0
    this.#readCount += readCount
    requestsInWork.count += 1
    requestsInWork.bytes += byteLength
    this.#count += 1
    this.#bytes += byteLength + otherBytes
    this.#changed()
    const answered = (answer: WireReply): void => {
      requestsInWork.count -= 1
      requestsInWork.bytes -= byteLength
      this.#count -= 1
      this.#bytes -= byteLength + otherBytes
      this.#readCount -= readCount
      const reply = receivableReply(answer, this.#caller)
      if (isCharged) this.#reads.replied(verb, reply.payload.byteLength)
      respond(reply)
      this.#changed()
    }
    serveWire(call, api, answered, (error) => log.error('door.handler-failed', { subject, error }))
  }
}

/** The other requests may exceed the node's limit a little, so that producers cannot crowd out consumers and operators. */
function sendsRecords(subject: string): boolean {
  const verb = parseApiSubject(subject)?.verb
  return verb === undefined || verb === 'write' || verb === 'produce' || verb === 'send'
}

function isOneWay(subject: string): boolean {
  const { verb, topic, lease } = parseApiSubject(subject) ?? {}
  return verb !== undefined && (topic ?? lease) !== undefined && operationOf(verb).oneWay === true
}
