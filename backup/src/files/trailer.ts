// The trailer of a data file, which says what the file holds. It lets a later run reuse the files of an interrupted
// one, which no manifest lists. The layout is in docs/reference/storage-format.md.

import type { ShardId } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { crc32c, FieldReader, FieldWriter, viewOf } from '@quorate/protocol'
import { backupFormatVersion } from './layout.ts'

export interface Trailer {
  readonly clusterId: string
  readonly shard: ShardId
  /** The position before the first entry. For a state, it is the position of that state. */
  readonly before: LogMark
  /** The position of the last entry. Invariant: it equals `before` exactly if the file holds a state. */
  readonly last: LogMark
  /**
   * In a bucket, the sequence number of the run that writes the file. It makes the file's name differ from those
   * of earlier runs. It is stored in place of the append time of `before`, so `runOf` must read it from there.
   */
  readonly sequence?: number | undefined
}

export const trailerBytes = 112

/** The letters "QBAK". */
const magic = 0x5142_414b
const crcAt = trailerBytes - 4

export function encodeTrailer({ clusterId, shard, before, last, sequence }: Trailer): Uint8Array {
  const writer = new FieldWriter(trailerBytes)
  writer.uint32(magic)
  writer.uint32(backupFormatVersion)
  writer.uint32(Number.parseInt(clusterId.slice(0, 8), 16))
  writer.uint32(Number.parseInt(clusterId.slice(8), 16))
  writer.uint64(shard.topicId)
  writer.uint32(shard.partition)
  const first = { ...before, appendTimeMs: sequence ?? before.appendTimeMs }
  for (const { index, term, chain, endOffset, appendTimeMs } of [first, last]) {
    writer.uint64(index)
    writer.uint64(term)
    writer.uint32(chain.high)
    writer.uint32(chain.low)
    writer.uint64(endOffset)
    writer.uint64(appendTimeMs)
  }
  writer.uint32(0)
  const bytes = writer.finish()
  viewOf(bytes).setUint32(crcAt, crc32c(bytes.subarray(0, crcAt)))
  return bytes
}

/** No run has a sequence number as high as this, and no clock shows a time as low. */
const sequenceLimit = 1e9

/** Returns the sequence number in a decoded trailer, or 0 if the file was copied into the bucket from a directory. */
export function runOf({ before }: Trailer): number {
  return before.appendTimeMs < sequenceLimit ? before.appendTimeMs : 0
}

/** Decodes `trailerBytes` bytes. Returns undefined if they are damaged or have another format. */
export function decodeTrailer(bytes: Uint8Array): Trailer | undefined {
  if (viewOf(bytes).getUint32(crcAt) !== crc32c(bytes.subarray(0, crcAt))) return undefined
  const reader = new FieldReader(bytes)
  if (reader.uint32() !== magic || reader.uint32() !== backupFormatVersion) return undefined
  const hex = (): string => reader.uint32().toString(16).padStart(8, '0')
  // An object literal is evaluated in order, so keep the fields in their encoded order.
  const mark = (): LogMark => ({
    index: reader.uint64(),
    term: reader.uint64(),
    chain: { high: reader.uint32(), low: reader.uint32() },
    endOffset: reader.uint64(),
    appendTimeMs: reader.uint64(),
  })
  return {
    clusterId: hex() + hex(),
    shard: { topicId: reader.uint64(), partition: reader.uint32() },
    before: mark(),
    last: mark(),
  }
}
