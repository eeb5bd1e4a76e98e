// What a reader is told by stream.ts, what it tells back, and which partitions that makes it read.
import { partitionForKey, type QuorateError } from '@quorate/protocol'
import type { FetchedBatch } from './partition-reader.ts'
import type { TopicRoute } from './routing.ts'
import type { StartSettings } from './start-finder.ts'

export interface ReaderSettings extends StartSettings {
  /** When absent: that of `key`, or all. */
  readonly partitions: readonly number[] | undefined
  readonly key?: Uint8Array | undefined
  /** May change while it reads; after a rise the reader is to be woken. */
  readonly maxBufferedBytes: number
  /** Goes on behind what retention has deleted. Default: that is an error. */
  readonly skipsOvertaken?: boolean
  /** Its stream also gives the records whose time to live is over. */
  readonly givesExpired?: boolean
}

export interface ReaderListener {
  /** The start is found in every partition. */
  started(): void
  /** There may be something to take, or the end is reached. */
  ready(): void
  /** The reader has ended; nothing follows. */
  failed(error: QuorateError): void
}

/** A reader of one topic, or of a pattern. */
export interface BatchSource {
  /** Everything up to the end was taken. */
  readonly ended: boolean
  take(): FetchedBatch | undefined
  close(): void
}

export function partitionsToRead(
  { partitions, key }: ReaderSettings,
  { leaders }: TopicRoute,
): readonly number[] {
  if (partitions !== undefined) return [...new Set(partitions)]
  return key === undefined ? [...leaders.keys()] : [partitionForKey(key, leaders.length)]
}
