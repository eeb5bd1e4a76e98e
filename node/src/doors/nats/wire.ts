// Defines a request on a `$Q.` subject and its reply as NATS messages: a subject, headers and a payload. Clients and
// peers use the same form. operations.ts turns it into values for the handlers.

import {
  type Chunks,
  chunksOf,
  encodeHeaders,
  errorBody,
  headerNames,
  joinChunks,
  leaderEventSubject,
  nextHeaders,
  parseApiSubject,
  QuorateError,
  type Verb,
} from '@quorate/protocol'
import { utf8Bytes } from '@quorate/protocol/private'
import type { Caller } from '../../api/caller.ts'
import { JsonSyntaxError, parseJson } from '../../api/json-steps.ts'
import { type ApiCall, type Dispatch, invalidRequest } from '../../api/request.ts'
import type { CoreMessage } from '../../core-messaging/subscription.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { isJsonObject } from '../../text/shown-json.ts'

export interface ReadonlyHeaders {
  /** Returns the first value of a header. The name is case-insensitive. */
  get(name: string): string | undefined
  /** All headers in the order in which they were sent, with their original names. */
  readonly entries: readonly (readonly [name: string, value: string])[]
  /** The name of the first header that is not valid UTF-8. Its decoded value differs from what was sent. */
  readonly malformed?: string
}

export interface WireReply {
  /** An HTTP-style status, for a reply that is neither a result nor an error. It is not sent between nodes. */
  readonly status?: { readonly code: number; readonly text: string }
  readonly headers?: Readonly<Record<string, string>>
  readonly payload: Chunks
}

export interface WireRequest extends WireCall {
  readonly verb: Verb
  /** The topic as the client wrote it, not yet validated. It is present exactly when the verb names a topic. */
  readonly topic?: string
  /** The group as the client wrote it, not yet validated. It is present exactly when the verb names a group. */
  readonly group?: string
  /** Identifies the lease that an `ack` refers to. It is the part of the subject after the verb. */
  readonly lease?: string
  /**
   * Sends the reply. It must be called even if nobody waits, because until then the request counts against the door's
   * limits. Only the first call has an effect.
   */
  respond(reply: WireReply): void
}

export type WireHandler = (request: WireRequest) => void

/** A request whose subject has not been parsed yet. */
export interface WireCall {
  readonly subject: string
  readonly headers: ReadonlyHeaders | undefined
  readonly payload: Chunks
  /** The caller's deadline as a monotonic time, if it gave one. After that time, nobody is waiting for the reply. */
  readonly deadlineMs?: number
  readonly caller: Caller
  /** True if the caller has given no deadline but is likely to time out soon, as standard NATS clients do. */
  readonly hasShortTimeout?: boolean
  /** Set if the caller has logged in. It dispatches the request as the user's consume rate allows. */
  readonly reads?:
    | { serve<Each extends Verb>(call: ApiCall<Each>, dispatch: Dispatch): void }
    | undefined
}

export function jsonReply(body: unknown, headers?: Readonly<Record<string, string>>): WireReply {
  const payload = chunksOf(utf8Bytes(JSON.stringify(body)))
  return headers === undefined ? { payload } : { headers, payload }
}

/** Encodes an error as a JSON body, and repeats its code in the header `q-error`. */
export function errorReply(error: QuorateError): WireReply {
  const body = errorBody(error)
  return jsonReply(body, { [headerNames.error]: body.error.code })
}

/** Encodes a reply as a message to the subject `to`. If it carries a leased record, its reply subject settles that. */
export function replyMessage(to: string, { status, headers, payload }: WireReply): CoreMessage {
  const block = (headers ?? status) && encodeHeaders(headers ?? {}, status)
  return { subject: to, reply: headers?.[nextHeaders.ack], headers: block, payload }
}

/**
 * Passes a call on a `$Q.` subject to the handler. It replies with an error itself if the subject is unknown or the
 * handler throws. Any exception other than a QuorateError is also passed to `failed`. `respond` is called at most once.
 */
export function serveWire(
  call: WireCall,
  handler: WireHandler,
  respond: (reply: WireReply) => void,
  failed: (error: unknown) => void,
): void {
  const parsed = parseApiSubject(call.subject)
  if (parsed === undefined) {
    respond(errorReply(unknownSubject(call.subject)))
    return
  }
  let answered = false
  const once = (reply: WireReply): void => {
    if (answered) return
    answered = true
    try {
      respond(reply)
    } catch (error) {
      // This runs inside whichever actor produced the answer, and a failing connection must not crash that actor.
      failed(error)
    }
  }
  try {
    handler({ ...call, ...parsed, respond: once })
  } catch (error) {
    if (error instanceof QuorateError) {
      once(errorReply(error))
      return
    }
    // The handler may have started a write before it threw, so the outcome is unknown.
    once(errorReply(new QuorateError('QUORATE_INTERNAL')))
    failed(error)
  }
}

function unknownSubject(subject: string): QuorateError {
  const hint =
    subject === leaderEventSubject
      ? '; clients can subscribe to this subject, but only nodes publish on it'
      : ''
  return new QuorateError('QUORATE_UNKNOWN_SUBJECT', `${subject}${hint}`)
}

const decoder = new TextDecoder()

/** Parses a JSON object. An empty payload is an empty object. Throws QUORATE_INVALID_REQUEST. */
export function jsonBody(payload: Chunks): Readonly<Record<string, unknown>> {
  if (payload.byteLength === 0) return {}
  let body: unknown
  try {
    body = JSON.parse(decoder.decode(joinChunks(payload)))
  } catch {
    throw invalidRequest('the body is not JSON')
  }
  return asObject(body)
}

/** Up to this size, `JSON.parse` takes at most a few milliseconds. */
const parsedAtOnceBytes = 16 * 1024

/** Works like `jsonBody`, for a payload that a client has chosen. */
export function* jsonBodyInSteps(payload: Chunks): Steps<Readonly<Record<string, unknown>>> {
  if (payload.byteLength <= parsedAtOnceBytes) return jsonBody(payload)
  try {
    return asObject(yield* parseJson(decoder.decode(joinChunks(payload))))
  } catch (error) {
    throw error instanceof JsonSyntaxError ? invalidRequest('the body is not JSON') : error
  }
}

function asObject(body: unknown): Readonly<Record<string, unknown>> {
  if (isJsonObject(body)) return body
  throw invalidRequest('the body is not a JSON object')
}
