// The NATS adapter of the table of operations. It decodes a request's subject, headers and payload into
// values, and encodes the reply. A JSON body needs no code here, because its schema is in the table. Record
// batches stay slices of the received bytes in both directions.

import {
  apiSubject,
  type Chunks,
  decodeFetchRequest,
  decodeTakeRequest,
  decodeTransactReply,
  decodeTransactRequest,
  decodeWriteReply,
  decodeWriteRequest,
  encodeChecksReply,
  encodeFetchReply,
  encodeSettleReply,
  encodeTransactReply,
  encodeTransactRequest,
  encodeWriteReply,
  encodeWriteRequest,
  errorOfBody,
  headerNames,
  joinChunks,
  QuorateError,
  SettleRequestReader,
  type Verb,
} from '@quorate/protocol'
import { operationOf, type ReplyOf, type RequestOf, validated } from '@quorate/protocol/private'
import type { PeerInvocation } from '../../api/peers.ts'
import type { Precheck } from '../../api/precheck.ts'
import type { ApiCall, Dispatch } from '../../api/request.ts'
import { finished, type Steps } from '../../scheduling/steps.ts'
import type { TimeShares } from '../../scheduling/time-shares.ts'
import { backupPieceReply, readableChecksReply, readableFetchReply } from './older-clients.ts'
import { onBehalfHeader, onBehalfOf } from './on-behalf.ts'
import {
  decodeAck,
  decodeAckReply,
  decodeMessage,
  decodeNext,
  decodeRecord,
  encodeAck,
  encodeAckReply,
  encodeMessage,
  encodeReceived,
  encodeRecord,
  type Header,
} from './plain-codec.ts'
import { decodeSend, encodeProduced, encodeSent } from './send-codec.ts'
import {
  errorReply,
  jsonBody,
  jsonBodyInSteps,
  jsonReply,
  type WireHandler,
  type WireReply,
  type WireRequest,
} from './wire.ts'

export type WireMessage = Pick<WireRequest, 'subject' | 'payload'> & {
  readonly headers?: readonly Header[]
}

/** Encodes and decodes the requests and replies of one operation. Where a function is left out, the body is JSON. */
interface Codec<Each extends Verb> {
  decodeRequest?(request: WireRequest): RequestOf<Each>
  /** Replaces `decodeRequest` for a request that may contain JSON. */
  decodeInSteps?(request: WireRequest): Steps<RequestOf<Each>>
  encodeReply?(reply: ReplyOf<Each>, request: WireRequest): WireReply
  /** `encodeRequest` and `decodeReply` are needed only for operations that one node sends to another. */
  encodeRequest?(body: RequestOf<Each>): Pick<WireMessage, 'payload'> & Partial<WireMessage>
  decodeReply?(reply: WireReply): ReplyOf<Each>
}

const codecs: { readonly [Each in Verb]?: Codec<Each> } = {
  write: {
    decodeRequest: ({ payload }) => decodeWriteRequest(payload),
    encodeReply: (results) => ({ payload: encodeWriteReply(results) }),
    encodeRequest: (items) => ({ payload: encodeWriteRequest(items) }),
    decodeReply: ({ payload }) => decodeWriteReply(payload),
  },
  fetch: {
    decodeRequest: ({ payload }) => decodeFetchRequest(payload),
    encodeReply: (reply, { caller }) => ({
      payload: encodeFetchReply(readableFetchReply(reply, caller)),
    }),
  },
  take: {
    decodeRequest: ({ payload }) => decodeTakeRequest(payload),
    // The session has already encoded the reply, so that its records need not be copied here.
    encodeReply: (payload) => ({ payload }),
  },
  settle: {
    decodeRequest: ({ payload }) => new SettleRequestReader(payload),
    encodeReply: (reply) => ({ payload: encodeSettleReply(reply) }),
  },
  transact: {
    decodeRequest: ({ payload }) => decodeTransactRequest(payload),
    encodeReply: (reply) => ({ payload: encodeTransactReply(reply) }),
    encodeRequest: (body) => ({ payload: encodeTransactRequest(body) }),
    decodeReply: ({ payload }) => decodeTransactReply(joinChunks(payload)),
  },
  'backup-read': { encodeReply: (piece, { caller }) => backupPieceReply(piece, caller) },
  'backup-recent': { encodeReply: (pieces, { caller }) => backupPieceReply(pieces, caller) },
  checks: {
    encodeReply: (reply, { caller }) => ({
      payload: encodeChecksReply(readableChecksReply(reply, caller)),
    }),
  },
  produce: {
    decodeRequest: decodeRecord,
    encodeRequest: encodeRecord,
    encodeReply: encodeProduced,
  },
  send: { decodeRequest: decodeSend, encodeReply: encodeSent },
  next: { decodeInSteps: decodeNext, encodeReply: encodeMessage, decodeReply: decodeMessage },
  receive: { encodeReply: encodeReceived },
  ack: {
    decodeInSteps: decodeAck,
    encodeRequest: encodeAck,
    encodeReply: encodeAckReply,
    decodeReply: decodeAckReply,
  },
}

/** What keeps the requests of clients from costing the node more than their rights and their share of time allow. */
export interface ClientGate {
  readonly precheck: Precheck
  readonly shares: TimeShares
}

/** Returns the handler for requests on `$Q.` subjects, from clients and from peers. */
export function natsAdapter(dispatch: Dispatch, gate?: ClientGate): WireHandler {
  function* serve<Each extends Verb>(verb: Each, request: WireRequest): Steps {
    const { topic = '', group = '', caller, deadlineMs, hasShortTimeout = false } = request
    const codec: Codec<Each> | undefined = codecs[verb]
    const body = codec?.decodeRequest
      ? codec.decodeRequest(request)
      : yield* codec?.decodeInSteps?.(request) ?? decodeJson(verb, request.payload)
    const encode = (reply: ReplyOf<Each>): WireReply =>
      codec?.encodeReply ? codec.encodeReply(reply, request) : jsonReply(reply)
    const call: ApiCall<Each> = {
      verb,
      topic,
      group,
      body,
      caller,
      // The mesh does not mark forwarded requests. But a node sends an operation with `servedBy: 'forward'` only on
      // behalf of a client, so such a request from the mesh was forwarded.
      isForwarded: caller.door === 'mesh' && operationOf(verb).servedBy === 'forward',
      // A forwarded request may repeat the headers that its client has chosen.
      onBehalfOf: operationOf(verb).servedBy === 'leader' ? onBehalfOf(request) : undefined,
      deadlineMs,
      hasShortTimeout,
      respond: (reply) => request.respond(encode(reply)),
      fail: (error) => request.respond(errorReply(error)),
    }
    if (request.reads === undefined) dispatch(call)
    else request.reads.serve(call, dispatch)
  }
  return (request) => {
    const { verb, topic = '', group = '', caller } = request
    if (gate === undefined || caller.isTrustedPeer) {
      finished(serve(verb, request))
      return
    }
    gate.precheck({ verb, topic, group, caller })
    gate.shares.begin(caller, serve(verb, request), (error) => {
      const isDefect = !(error instanceof QuorateError)
      request.respond(errorReply(isDefect ? new QuorateError('QUORATE_INTERNAL') : error))
      if (isDefect) throw error
    })
  }
}

function* decodeJson<Each extends Verb>(verb: Each, payload: Chunks): Steps<RequestOf<Each>> {
  const schema = operationOf(verb).request
  if (schema.encoding === 'empty') return undefined as RequestOf<Each>
  let body = {}
  try {
    body = yield* jsonBodyInSteps(payload)
  } catch (error) {
    // For compatibility, operations with `ignoreInvalid` treat an invalid payload as an empty body.
    if (!schema.ignoreInvalid) throw error
  }
  return validated(schema, body, verb)
}

/** Encodes a request that this node sends to a peer. */
export function encodeRequest<Each extends Verb>({
  verb,
  topic,
  group,
  body,
  onBehalfOf: client,
}: PeerInvocation<Each>): WireMessage {
  const codec: Codec<Each> | undefined = codecs[verb]
  const { subject, ...message } = codec?.encodeRequest?.(body) ?? {
    payload: jsonReply(body).payload,
  }
  return {
    subject: subject ?? apiSubject(verb, topic || undefined, group || undefined),
    ...message,
    ...(client && { headers: [onBehalfHeader(client)] }),
  }
}

/** Decodes a peer's reply to `encodeRequest`. Throws the error that the reply contains, if any. */
export function decodeReply<Each extends Verb>(verb: Each, reply: WireReply): ReplyOf<Each> {
  const codec: Codec<Each> | undefined = codecs[verb]
  if (reply.headers?.[headerNames.error] !== undefined) {
    throw errorOfBody(jsonBody(reply.payload)) ?? new QuorateError('QUORATE_INTERNAL')
  }
  // The reply is passed to the client unchanged, including any fields that a newer peer has added.
  return codec?.decodeReply ? codec.decodeReply(reply) : (jsonBody(reply.payload) as ReplyOf<Each>)
}
