// Encodes the gossip between nodes: which shards the sender leads, its wall clock, its resource pressure and
// the index of its access table. It travels as JSON in mesh messages of kind `leaders`. A new leader announces
// itself to every peer, and a peer whose link comes up receives all leaderships of this node. Gossip is only a hint,
// so a lost message is harmless: the next one replaces it, or the client asks for the leader itself.
import { type Chunks, chunksOf, joinChunks } from '@quorate/protocol'
import { Mismatch, readJson, s, type ValueOf } from '@quorate/protocol/private'
import type { KnownLeader } from './leader-table.ts'

const pressureSchema = s.inline({
  severe: s.flag,
  /** A human-readable description of the cause. */
  cause: s.text,
})
/** Reports that a node is short of a resource, which can make the cluster shed load. */
export interface ResourcePressure extends ValueOf<typeof pressureSchema> {}

/**
 * How little memory a node has left. While it is `short`, its partitions refuse new delayed records. While it is `full`,
 * they refuse all new records of producers.
 */
export type MemoryShortage = 'short' | 'full'

const hintSchema = s.verbatim(
  s.object<KnownLeader>({
    topicId: s.count,
    partition: s.count,
    node: s.optional(s.text),
    term: s.count,
  }),
)

const gossipSchema = s.inline({
  hints: s.list(s.lenient(hintSchema)),
  /** The shards without a leader, each with a term up to which the sender leads it no more. It needs feature level 8. */
  ended: s.optionalOrUndefined(s.lenient(s.list(hintSchema))),
  /** The sender's wall clock. */
  wallMs: s.integer,
  /** The time that the sender knows the cluster to have reached. It is present only while clocks disagree. */
  reachedMs: s.optionalOrUndefined(s.lenient(s.count)),
  /** True while the sender's disk is full, so that it should not lead. */
  diskFull: s.optionalOrUndefined(s.lenient(s.oneOf(true))),
  /** True while the sender has no room for more idempotency keys. Older versions ignore this field. */
  keysFull: s.optionalOrUndefined(s.lenient(s.oneOf(true))),
  /** Present if the sender is short of a resource. The name `strain` is part of the wire format and must not change. */
  strain: s.optionalOrUndefined(s.lenient(s.verbatim(pressureSchema))),
  /** Present while the sender is short of memory. It needs feature level 8. */
  memory: s.optionalOrUndefined(s.lenient(s.oneOf('short', 'full'))),
  /** The index of the sender's access table, if the table has ever changed. */
  accessIndex: s.optionalOrUndefined(s.lenient(s.count)),
})
export interface Gossip extends ValueOf<typeof gossipSchema> {}

const encoder = new TextEncoder()
const decoder = new TextDecoder()

export function encodeGossip(gossip: Gossip): Chunks {
  return chunksOf(encoder.encode(JSON.stringify(gossip)))
}

/**
 * Decodes a gossip message, or returns undefined if it is invalid. Hints that are malformed or name a leader other
 * than the sender are dropped, so that a peer's mistake does not reach clients.
 */
export function decodeGossip(bytes: Chunks, fromNode: string): Gossip | undefined {
  const gossip = readJson(gossipSchema, decoder.decode(joinChunks(bytes)))
  if (gossip instanceof Mismatch) return undefined
  return { ...gossip, hints: gossip.hints.filter(({ node }) => node === fromNode) }
}
