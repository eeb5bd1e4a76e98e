// `checks`: the long poll by which a member of a producer group shows that it lives, is asked about half
// messages, and answers. The request is JSON; in the reply batches follow the JSON. Big-endian:
//
//   checks-reply = version:uint8(1) length:uint32 json *batch   ; in the JSON a batch is its length
import type { NodeAddress } from './api-types.ts'
import { type Chunks, chunksOf } from './chunks.ts'
import { FieldReader, FieldWriter } from './fields.ts'
import { readVersion, writeVersion } from './session-head.ts'

export type Decision = 'commit' | 'rollback' | 'unknown'

export const checkLimits = {
  /** A node holds a poll for so long. */
  pollMs: 5000,
  /** Time for a checker; then its answer is `unknown`. */
  answerMs: 10_000,
  /** Of `open` in one reply, and of `left` in one request. */
  names: 500,
  /** Of one request. */
  answers: 64,
} as const

/** A half message in one partition. */
export interface HalfName {
  /** As the node has given it. */
  readonly shard: string
  readonly id: string
}

export interface CheckAnswer extends HalfName {
  readonly attempt: number
  readonly decision: Decision
  /** Why it is `unknown`. */
  readonly error?: string | undefined
}

export interface ChecksRequest {
  readonly producerGroup: string
  /** The `sender` of its half messages. */
  readonly member: string
  /** It is asked about this topic alone, and gets the batches. Absent: about any, by id. */
  readonly topic?: string | undefined
  /** Rises with each request, which ends the poll before it. */
  readonly sequence: number
  /** Those of `open` that it will not decide by itself. */
  readonly left: readonly HalfName[]
  readonly answers: readonly CheckAnswer[]
  readonly goodbye: boolean
}

export interface Check extends HalfName {
  readonly topic: string
  readonly partition: number
  readonly attempt: number
  /** No bytes for a member without a topic. */
  readonly batch: Chunks
}

export interface ChecksReply {
  /** A member polls all of them, so that a new leader knows who lives. */
  readonly nodes: readonly NodeAddress[]
  /** What the member itself has sent and not decided. No check is spent on work that still runs. */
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

/** Undefined when the bytes are none. Batches refer to them and are not validated. */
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
