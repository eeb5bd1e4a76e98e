// Defines a request as plain values, independent of the protocol that it arrived in. An adapter in doors/ decodes the
// bytes into an `ApiCall`, handlers/dispatch.ts authorizes it, and a handler answers it with a value.

import { QuorateError, type Verb } from '@quorate/protocol'
import type { Invocation, ReplyOf, RequestOf } from '@quorate/protocol/private'
import type { AuditActor, Caller } from './caller.ts'

export type CallResult<Value> = { readonly value: Value } | { readonly error: QuorateError }
export type Respond<Value> = (outcome: CallResult<Value>) => void

export interface ApiCall<Each extends Verb> extends Invocation<RequestOf<Each>> {
  readonly verb: Each
  readonly caller: Caller
  /**
   * True if another node has forwarded this request for its client, in which case it is never forwarded again. It does
   * not say whether the sender is trusted: see `caller.isTrustedPeer`.
   */
  readonly isForwarded: boolean
  /**
   * The client for which a peer makes this request, if the peer has named it. It is only recorded, and never decides a
   * right, because the peer has authorized the request.
   */
  readonly onBehalfOf?: AuditActor | undefined
  /** The caller's deadline as a monotonic time, if it gave one. After that time, nobody is waiting for the reply. */
  readonly deadlineMs: number | undefined
  /** True if the caller has given no deadline but is likely to time out soon, as standard NATS clients do. */
  readonly hasShortTimeout: boolean
  /**
   * Set for a `next` or `receive` of a user that has a consume rate. The time for which the request has waited for that rate
   * counts as part of its long poll, and a reply with several messages has at most `replyBytesMax`.
   */
  readonly pacing?: { readonly waitedMs: number; readonly replyBytesMax: number } | undefined
  /** Set if the door can send the values of a `receive` as bytes after its JSON. */
  readonly takesRawValues?: true
  /**
   * Sends the reply. Either `respond` or `fail` must be called, even if nobody waits, because until then the
   * request counts against the limits of its connection. Only the first call has an effect.
   */
  readonly respond: (reply: ReplyOf<Each>) => void
  readonly fail: (error: QuorateError) => void
}

/** Serves a call. It may throw a QuorateError instead of calling `fail`. */
export type Dispatch = <Each extends Verb>(call: ApiCall<Each>) => void

export interface ApiRequest<Each extends Verb> extends ApiCall<Each> {
  /** Fails the request with an exception. Anything but a QuorateError is also reported as a defect. */
  readonly abort: (error: unknown) => void
}

/** A request of any operation, for code that neither reads its body nor answers it with a value. */
export type AnyRequest = Omit<ApiRequest<Verb>, 'body' | 'respond'>

export function invalidRequest(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_REQUEST', detail)
}
