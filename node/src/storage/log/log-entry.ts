// One entry of a shard's log, as the node carries it from admission to disk, peers and readers.
// The payload is never copied: it is the run of chunks that arrived, or a slice of what is stored.
import type { Chunks } from '@quorate/protocol'
import type { RaftEntry } from '@quorate/raft'

/** Numbers are stored on disk and sent to peers: never renumber. */
export const EntryType = {
  /** A Kafka RecordBatch v2 with base offset and leader epoch stamped. */
  records: 1,
  /** The first entry of a leader's term; empty. */
  termStart: 2,
  /** A command of the metadata shard, JSON. */
  metadata: 3,
  /** Records below an index are retired (retention), JSON `LogStart`. */
  logStart: 4,
  /** Who votes and who learns from here on, JSON (configuration-entry.ts). */
  configuration: 5,
  /** What groups have settled, and where they begin (cursor-entry.ts). From level 3 on. */
  cursor: 6,
  /** The topic was altered, and segments end by another rule (alteration.ts). From level 3 on. */
  alteration: 7,
  /** Batches that are readable, held or released, and decisions (compound-entry.ts). From level 4 on. */
  compound: 8,
} as const
export type EntryType = (typeof EntryType)[keyof typeof EntryType]

export interface LogEntry extends RaftEntry {
  /** Only index and term are known, and the chain of the last one of a damaged range. */
  readonly missing?: true
  readonly type: EntryType
  /** Leader's wall clock, raised to the previous entry's. Milliseconds since 1970. */
  readonly appendTimeMs: number
  readonly payload: Chunks
  /**
   * Records: CRC-32C of the first 21 bytes of the batch, which hold the batch's own CRC over the
   * rest, so the payload is hashed once. Other types: CRC-32C of the payload.
   */
  readonly payloadCrc: number
  /** First offset of its readable records; -1 for entries without any. */
  readonly baseOffset: number
  /** Offset after the last of them; -1 for entries without any. */
  readonly nextOffset: number
}

/** Identity of a shard: the metadata shard is { topicId: 0, partition: 0 }. */
export interface ShardId {
  /** Index of the metadata entry that created the topic. Never reused. */
  readonly topicId: number
  readonly partition: number
}

/** `topicId-partition`, the form used as map key, folder name and in logs. */
export type ShardKey = string

export function shardKey(shard: ShardId): ShardKey {
  return `${shard.topicId}-${shard.partition}`
}

export function parseShardKey(key: ShardKey): ShardId {
  const dash = key.indexOf('-')
  return { topicId: Number(key.slice(0, dash)), partition: Number(key.slice(dash + 1)) }
}

export const metadataShard: ShardId = { topicId: 0, partition: 0 }
export const metadataKey: ShardKey = shardKey(metadataShard)
