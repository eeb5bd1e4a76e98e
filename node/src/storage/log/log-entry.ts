// The type of a log entry, as it travels from admission to the disk, peers and readers. Its payload
// is not copied: it refers to the chunks that arrived, or to the bytes that were read from disk.
import type { Chunks } from '@quorate/protocol'
import { maxFrameBytes } from '@quorate/protocol/private'
import type { RaftEntry } from '@quorate/raft'

/** The types of log entries. The numbers are stored on disk and sent to peers, so they must never change. */
export const EntryType = {
  /** A Kafka RecordBatch v2, in which the leader has filled in the base offset and the leader epoch. */
  records: 1,
  /** The empty entry with which a leader starts its term. */
  termStart: 2,
  /** A command for the metadata shard, as JSON. */
  metadata: 3,
  /** Advances the start of the log, so that retention can delete older records. The payload is a `LogStart` as JSON. */
  logStart: 4,
  /** Sets the voters and learners from this entry on, as JSON (configuration-entry.ts). */
  configuration: 5,
  /**
   * Stores where consumer groups start and which records they have settled (cursor-entry.ts). Needs
   * feature level 3.
   */
  cursor: 6,
  /** Changes the topic's settings that determine when a new segment starts (alteration.ts). Needs feature level 3. */
  alteration: 7,
  /** Combines readable batches, held batches and changes to held batches (compound-entry.ts). Needs feature level 4. */
  compound: 8,
  /**
   * Ends the part of a partition's log that comes from a backup, and skips a range of offsets (restore-entry.ts). Needs
   * feature level 6.
   */
  restore: 9,
} as const
export type EntryType = (typeof EntryType)[keyof typeof EntryType]

export interface LogEntry extends RaftEntry {
  /** Marks a placeholder for an unreadable entry (missing-entry.ts). */
  readonly missing?: true
  readonly type: EntryType
  /**
   * The time of the append by the leader's wall clock, in milliseconds since 1970. It is never
   * earlier than that of the previous entry.
   */
  readonly appendTimeMs: number
  readonly payload: Chunks
  /**
   * The CRC-32C of the payload. For a records entry it covers only the first 21 bytes, which
   * include the batch's own CRC of the rest, so that the payload is hashed only once.
   */
  readonly payloadCrc: number
  /**
   * The offset of the entry's first readable record, or -1 if it has none. A restore entry has no records, but both
   * this and `nextOffset` are the offset at which the log continues.
   */
  readonly baseOffset: number
  /** The offset after the entry's last readable record, or -1 if it has none. */
  readonly nextOffset: number
}

/** Identifies a shard. The metadata shard is `{ topicId: 0, partition: 0 }`. */
/** Returns true for an entry that is too large for an ordinary frame, which only a topic with large records has. */
export function isLargeEntry({ payload }: LogEntry): boolean {
  return payload.byteLength > maxFrameBytes
}

export interface ShardId {
  /** The index of the metadata entry that created the topic. It is never reused. */
  readonly topicId: number
  readonly partition: number
}

/** A shard's id as `topicId-partition`, for map keys, directory names and logs. */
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

/** Returns the total size of the entries, including their headers. */
export function sizeOfEntries(entries: readonly LogEntry[]): number {
  let bytes = 0
  for (const entry of entries) bytes += entry.sizeBytes
  return bytes
}
