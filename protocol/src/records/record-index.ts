// Validates the decompressed records of a batch, and notes each one's position, key hash and expiry without creating
// an object for it. It validates as strictly as `readRecord` in record-codec.ts, so members can decode every accepted
// record. It works in steps, so that a node can let its event loop run while it indexes a large batch.

import { skipField, VarintReader } from '../bytes/varint.ts'
import { QuorateError } from '../errors/error.ts'
import { expiryBetween, namesExpiry, neverMs } from './expiry.ts'
import { murmur2Between } from './partitioner.ts'
import type { BatchHeader } from './record-batch.ts'

/** The number of bytes that one step covers. That takes at most a few milliseconds. */
const stepBytes = 128 * 1024

export class RecordIndex {
  readonly bytes: Uint8Array
  /** Two numbers for each record, its position in `bytes` and its key hash, followed by the end of the last record. */
  readonly entries: Int32Array
  /** The expiry of each record. It is undefined if no record has an expiry header. */
  expiries: Float64Array | undefined
  readonly #header: BatchHeader
  readonly #reader: VarintReader
  readonly #ignoresDeltas: boolean
  /** The number of records that have been begun, and the end and the unread headers of the last of them. */
  #begun = 0
  #end = 0
  #headersLeft = 0

  /** With `ignoresDeltas`, any offset deltas are accepted, and the caller must number the records by their order. */
  constructor(header: BatchHeader, bytes: Uint8Array, ignoresDeltas = false) {
    this.#ignoresDeltas = ignoresDeltas
    this.#header = header
    this.bytes = bytes
    this.entries = new Int32Array(2 * header.recordCount + 1)
    this.#reader = new VarintReader(bytes)
  }

  /** Indexes further records, and returns true once all are done. Throws QUORATE_CORRUPT_BATCH. */
  step(): boolean {
    const reader = this.#reader
    const pauseAt = reader.position + stepBytes
    for (;;) {
      for (; this.#headersLeft > 0; this.#headersLeft -= 1) {
        if (reader.position >= pauseAt) return false
        const nameFrom = skipField(reader)
        if (nameFrom < 0) throw corrupt('header without a name')
        const isExpiry = namesExpiry(this.bytes, nameFrom, reader.position)
        const valueFrom = skipField(reader)
        if (isExpiry && valueFrom >= 0) this.#noteExpiry(valueFrom, reader.position)
      }
      if (reader.position !== this.#end)
        throw corrupt(`record ${this.#begun - 1} is not as long as it says`)
      if (this.#begun === this.#header.recordCount) break
      if (reader.position >= pauseAt) return false
      this.#beginRecord()
    }
    if (reader.remaining !== 0) throw corrupt('bytes after the last record')
    return true
  }

  #noteExpiry(valueFrom: number, valueTo: number): void {
    this.expiries ??= new Float64Array(this.#header.recordCount).fill(neverMs)
    this.expiries[this.#begun - 1] = expiryBetween(this.bytes, valueFrom, valueTo)
  }

  /** Reads the next record up to its headers. */
  #beginRecord(): void {
    const reader = this.#reader
    const record = this.#begun++
    this.#end = reader.varint() + reader.position
    reader.byte()
    const timestampMs = this.#header.baseTimestampMs + reader.varlong()
    if (!Number.isSafeInteger(timestampMs)) throw corrupt(`record ${record} has no valid timestamp`)
    if (reader.varint() !== record && !this.#ignoresDeltas)
      throw corrupt(`record ${record} has another offset delta`)
    const keyFrom = skipField(reader)
    this.entries[2 * record + 1] =
      keyFrom < 0 ? 0 : murmur2Between(this.bytes, keyFrom, reader.position) || 1
    this.entries[2 * record + 2] = this.#end
    skipField(reader)
    this.#headersLeft = reader.varint()
    if (this.#headersLeft < 0) throw corrupt(`${this.#headersLeft} headers`)
  }
}

/** Moves the reader from the start of a valid record to its first header, and returns the number of headers. */
export function skipToHeaders(reader: VarintReader): number {
  reader.varint()
  reader.byte()
  reader.varlong()
  reader.varint()
  skipField(reader)
  skipField(reader)
  return reader.varint()
}

function corrupt(detail: string): QuorateError {
  return new QuorateError('QUORATE_CORRUPT_BATCH', detail)
}
