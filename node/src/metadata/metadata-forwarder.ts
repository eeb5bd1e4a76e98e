// Forwards metadata proposals and linearizable reads to the metadata leader's node. It makes one attempt for each,
// and the metadata actor retries.

import type { ActorRef } from '@quorate/actors'
import { QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import type { PeerMethod, Peers } from '../api/peers.ts'
import type { Respond } from '../api/request.ts'
import { limits } from '../limits/limits.ts'
import { errorCodeSchema } from './machine-codec.ts'
import type { MetadataMessage, ProposalResult } from './metadata-message.ts'
import { parseMetadataRequest } from './metadata-request.ts'
import type { MetadataForwarder } from './request-router.ts'

interface Context {
  readonly metadataActor: ActorRef<MetadataMessage>
}

const ifWhole = s.optional(s.count)
/** The error in a reply. A code that this version does not know becomes QUORATE_INTERNAL. */
const refusal = s.inline({
  code: s.withDefault(s.lenient(errorCodeSchema), 'QUORATE_INTERNAL'),
  detail: s.withDefault(s.lenient(s.text), ''),
})

interface Proposal {
  readonly request: unknown
  /** How much longer the request's caller waits. Nodes before version 0.4.0 do not send it. */
  readonly withinMs?: number
}

export const proposeMethod: PeerMethod<Proposal, ProposalResult, Context> = {
  name: 'metadata.propose',
  request: s.inline({ request: s.anything, withinMs: ifWhole }),
  reply: s.inline({
    index: s.count,
    reply: s.inline({
      error: s.optional(refusal),
      topicId: ifWhole,
      closing: s.optional(s.oneOf(true)),
      replicaId: ifWhole,
      firstId: ifWhole,
      count: ifWhole,
      accessIndex: ifWhole,
    }),
  }),
  serve: ({ metadataActor }, { request, withinMs = limits.adminTimeoutMs }, respond) =>
    askMetadata(metadataActor, {
      type: 'peer-propose',
      request: parseMetadataRequest(request),
      withinMs,
      respond,
    }),
}

export const readMethod: PeerMethod<object, number, Context> = {
  name: 'metadata.read',
  request: s.inline({}),
  reply: s.count,
  serve: ({ metadataActor }, _body, respond) =>
    askMetadata(metadataActor, { type: 'peer-read', respond }),
}

/** Sends a proposal or a read to this node's metadata actor, and fails it if the mailbox is full. */
export function askMetadata(
  actor: ActorRef<MetadataMessage>,
  message: MetadataMessage & { readonly respond: Respond<never> },
): void {
  if (!actor.send(message)) message.respond({ error: new QuorateError('QUORATE_OVERLOADED') })
}

export function meshForwarder(peers: Peers): MetadataForwarder {
  return {
    propose: (node, request, withinMs, done) =>
      peers.call(node, proposeMethod, { request, withinMs }, done),
    read: (node, done) => peers.call(node, readMethod, {}, done),
  }
}
