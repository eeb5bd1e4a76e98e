// The `checks` long poll, with which a member of a producer group shows that it is alive, receives checks
// of half messages and answers them. The request is JSON. The reply is JSON followed by batches:
//
//   checks-reply = version:uint8(1) length:uint32 json *batch   ; big-endian; the JSON has each batch's length

import { positive } from '../bodies/body-fields.ts'
import type { NodeAddress } from '../bodies/topic-bodies.ts'
import { type Chunks, chunksOf } from '../bytes/chunks.ts'
import { FieldReader, FieldWriter } from '../bytes/fields.ts'
import {
  count,
  flag,
  list,
  matching,
  object,
  oneOf,
  optionalOrUndefined,
  refined,
  type Schema,
  type Shape,
  text,
} from '../schema/schema.ts'
import { readVersion, writeVersion } from './session-head.ts'

/** Says whether a half message is to be delivered or discarded, or that this is not known yet. */
export type Decision = 'commit' | 'rollback' | 'unknown'
export const decision: Schema<Decision> = oneOf('commit', 'rollback', 'unknown')

export const checkLimits = {
  /** How long a node keeps a poll open. */
  pollMs: 5000,
  /** How long a producer's check callback can run before its answer counts as `unknown`. */
  answerMs: 10_000,
  /** The maximum number of half messages in the `open` list of one reply, and in the `left` list of one request. */
  names: 500,
  /** The maximum number of answers in one request. */
  answers: 64,
} as const

const nameFields = {
  /** The key of the partition's shard, exactly as the node sent it. */
  shard: text,
  id: text,
}
/** Names a half message in one partition. */
export interface HalfName extends Shape<typeof nameFields> {}

const answerFields = {
  attempt: positive,
  decision,
  /** Says why the decision is `unknown`. */
  error: optionalOrUndefined(text),
}
export interface CheckAnswer extends HalfName, Shape<typeof answerFields> {}
const checkAnswer = object<CheckAnswer>({ ...nameFields, ...answerFields })

const memberName = matching(/^[!-~]{1,128}$/, '1 to 128 printable ASCII characters')
const requestFields = {
  producerGroup: memberName,
  /** The name that the member gives as the `sender` of its half messages. */
  member: memberName,
  /**
   * If set, the member is asked only about this topic's half messages, and each check includes the records.
   * Otherwise checks include only ids.
   */
  topic: optionalOrUndefined(matching(/^(?!\.|.*\.\.)[\w.-]{1,200}(?<!\.)$/, 'a topic name')),
  /** The request's sequence number, which increases with each request. A new request ends the previous poll. */
  sequence: count,
  /** The half messages from a reply's `open` list that the member is no longer working on, so they need a check. */
  left: refined(list(object<HalfName>(nameFields)), { maxItems: checkLimits.names }),
  answers: refined(list(checkAnswer), { maxItems: checkLimits.answers }),
  goodbye: flag,
}
export interface ChecksRequest extends Shape<typeof requestFields> {}
export const checksRequest = object<ChecksRequest>(requestFields, 'ChecksRequest')

export interface Check extends HalfName {
  readonly topic: string
  readonly partition: number
  readonly attempt: number
  /** The half message's records. It is empty if the member did not name a topic. */
  readonly batch: Chunks
}

export interface ChecksReply {
  /** The cluster's nodes. A member polls all of them, so that any new leader already knows that the member is alive. */
  readonly nodes: readonly NodeAddress[]
  /**
   * The undecided half messages that this member sent. They are not checked while the member is still working on
   * them.
   */
  readonly open: readonly HalfName[]
  readonly checks: readonly Check[]
}

interface ReplyHead extends Omit<ChecksReply, 'checks'> {
  readonly checks: readonly (Omit<Check, 'batch'> & { readonly batch: number })[]
}

const encoder = new TextEncoder()
const decoder = new TextDecoder()

export function encodeChecksReply(reply: ChecksReply): Chunks {
  const checks = reply.checks.map((check) => ({ ...check, batch: check.batch.byteLength }))
  const json = encoder.encode(JSON.stringify({ ...reply, checks } satisfies ReplyHead))
  const fields = new FieldWriter(5 + json.byteLength)
  writeVersion(fields)
  fields.uint32(json.byteLength)
  fields.bytes(json)
  const pieces = [fields.finish(), ...reply.checks.flatMap(({ batch }) => batch.pieces)]
  return { pieces, byteLength: pieces.reduce((sum, piece) => sum + piece.byteLength, 0) }
}

/** Returns undefined for an invalid reply. The batches refer to `bytes` and are not validated. */
export function decodeChecksReply(bytes: Uint8Array): ChecksReply | undefined {
  try {
    const fields = new FieldReader(bytes)
    readVersion(fields)
    const head = JSON.parse(decoder.decode(fields.bytes(fields.uint32()))) as ReplyHead
    return {
      nodes: head.nodes.map(({ id, address }) => ({ id, address })),
      open: head.open.map(({ shard, id }) => ({ shard, id })),
      checks: head.checks.map((each) => ({ ...each, batch: chunksOf(fields.bytes(each.batch)) })),
    }
  } catch {
    return undefined
  }
}
