// Finds the highest record timestamp in a log entry, for the index of a segment. It reads the records themselves,
// because some producers put -1, or the timestamp of the last record, into the `maxTimestampMs` of a batch's header.

import {
  batchHeaderBytes,
  type Chunks,
  chunksOf,
  joinChunks,
  QuorateError,
  readBatchHeader,
  sliceChunks,
} from '@quorate/protocol'
import {
  appendTimestampOf,
  decompress,
  type StoredCompression,
  VarintReader,
} from '@quorate/protocol/private'
import { batchesOf } from './compound-entry.ts'
import { EntryType, type LogEntry } from './log-entry.ts'

/** The highest timestamp of entries that have no records. No search matches it. */
export const noTimestamp: number = Number.NEGATIVE_INFINITY
/** The highest timestamp of entries whose records have not been examined. Every search must read them. */
export const unknownTimestamp: number = Number.POSITIVE_INFINITY

/** The largest batch that is decompressed here. A larger one would block the event loop for too long. */
const inflatedBytesMax = 4 * 1024 * 1024
/**
 * The highest average compression ratio that is indexed. Without it, a few bytes from one producer could cost so much
 * time that the WAL fills up for all of them.
 */
const inflationMax = 64
/** The largest size of a record's length, attributes and timestamp. */
const recordHeadBytes = 16

export class TimestampReader {
  /** The total size of the decompressed batches. */
  inflatedBytes = 0
  #compressedBytes = 0
  readonly #mayInflate: () => boolean

  /** While `mayInflate` returns false, the timestamps of compressed batches stay unknown. */
  constructor(mayInflate: () => boolean = () => true) {
    this.#mayInflate = mayInflate
  }

  /**
   * Returns the highest timestamp of the entry's readable records. The result is `unknownTimestamp` if a batch is
   * malformed, or too expensive to decompress.
   */
  highestIn(entry: LogEntry): number {
    try {
      if (entry.type === EntryType.records) return this.#highestInBatch(entry.payload)
      let highestMs = noTimestamp
      for (const { payload } of batchesOf(entry))
        highestMs = Math.max(highestMs, this.#highestInBatch(payload))
      return highestMs
    } catch (error) {
      if (error instanceof QuorateError) return unknownTimestamp
      throw error
    }
  }

  #highestInBatch(batch: Chunks): number {
    const header = readBatchHeader(batch)
    const appendTimestampMs = appendTimestampOf(header)
    if (appendTimestampMs !== undefined) return appendTimestampMs
    const { compression, recordCount, baseTimestampMs } = header
    if (compression === 'none')
      return baseTimestampMs + highestDelta(batch, batchHeaderBytes, recordCount)
    const records = this.#inflate(sliceChunks(batch, batchHeaderBytes), compression)
    if (records === undefined) return unknownTimestamp
    return baseTimestampMs + highestDelta(chunksOf(records), 0, recordCount)
  }

  #inflate(bytes: Chunks, compression: StoredCompression): Uint8Array | undefined {
    if (!this.#mayInflate()) return undefined
    this.#compressedBytes += bytes.byteLength
    if (this.inflatedBytes > inflatedBytesMax + inflationMax * this.#compressedBytes)
      return undefined
    // If `decompress` throws, it may have done the most work that it is allowed.
    this.inflatedBytes += inflatedBytesMax
    const records = decompress(joinChunks(bytes), compression, inflatedBytesMax, 1)
    this.inflatedBytes -= inflatedBytesMax - records.byteLength
    return records
  }
}

/**
 * Returns the highest timestamp delta of the `count` records that start at byte `from`. It does not join the pieces,
 * and throws QUORATE_CORRUPT_BATCH if the records do not fill the bytes exactly.
 */
function highestDelta(bytes: Chunks, from: number, count: number): number {
  let highest = noTimestamp
  let [position, pieceFrom, left] = [from, 0, count]
  for (const piece of bytes.pieces) {
    const pieceTo = pieceFrom + piece.byteLength
    const inPiece = new VarintReader(piece)
    for (; position < pieceTo && left > 0; left -= 1) {
      const headTo = Math.min(position + recordHeadBytes, bytes.byteLength)
      inPiece.position = position - pieceFrom
      const reader =
        headTo <= pieceTo
          ? inPiece
          : new VarintReader(joinChunks(sliceChunks(bytes, position, headTo)))
      const start = reader.position
      const length = reader.varint()
      if (length <= 0) throw new QuorateError('QUORATE_CORRUPT_BATCH', `record length ${length}`)
      position += reader.position - start + length
      reader.byte()
      highest = Math.max(highest, reader.varlong())
    }
    pieceFrom = pieceTo
  }
  if (left === 0 && position === bytes.byteLength) return highest
  throw new QuorateError('QUORATE_CORRUPT_BATCH', 'the records do not fill their batch')
}
