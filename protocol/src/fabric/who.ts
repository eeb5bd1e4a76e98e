// The answer to a request on the `who` subject, from which a client learns which cluster is on the fabric and what
// its nodes are called. Anybody on the fabric can send such an answer, so it is only a hint: TLS and the login inside
// the stream decide whom the client talks to.

import { readUtf8, utf8Bytes } from '../bytes/utf8.ts'
import { s, type ValueOf } from '../schema/schema.ts'
import { Mismatch, readJson } from '../schema/schema-check.ts'

const name = s.matching(/^[!-~]{1,300}$/, 'printable ASCII')
const answerSchema = s.inline({
  clusterId: name,
  /** The advertised addresses of the cluster's nodes, beginning with the node that answers. */
  addresses: s.nonEmpty(name),
  /** The id of another cluster that answers on the same subjects, if the node has heard one. */
  otherClusterId: s.optional(s.lenient(name)),
})
export interface WhoAnswer extends ValueOf<typeof answerSchema> {}

export function encodeWho(answer: WhoAnswer): Uint8Array {
  return utf8Bytes(JSON.stringify(answer))
}

/** Returns undefined if the payload is not such an answer. */
export function decodeWho(payload: Uint8Array): WhoAnswer | undefined {
  const answer = readJson(answerSchema, readUtf8(payload, 0, payload.byteLength))
  return answer instanceof Mismatch ? undefined : answer
}
