// Decodes stored batches for the leaders of one node. The client library never makes a batch that inflates to more than
// 960 KiB, but the protocol allows 64 MiB, and decoding that much at once would delay heartbeats until an election
// starts. Such batches are therefore inflated in the background, one at a time, and indexed in steps.

import {
  batchHeaderBytes,
  type Chunks,
  chunksOf,
  type DecodedRecord,
  joinChunks,
  QuorateError,
  readBatchHeader,
  sliceChunks,
  WalkedBatch,
} from '@quorate/protocol'
import { compactRecord, RecordIndex, type StoredCompression } from '@quorate/protocol/private'
import type { Payer, TimeShares } from '../../access/time-shares.ts'
import type { Steps } from '../../text/steps.ts'

/** Decompresses the records of batches. Both functions give undefined if the bytes are damaged. */
export interface Inflater {
  /** Also gives undefined if the result is too large to be decoded in one turn of the event loop. */
  small(bytes: Uint8Array, compression: StoredCompression): Uint8Array | undefined
  large(bytes: Uint8Array, compression: StoredCompression, done: (plain?: Uint8Array) => void): void
}

/** The records of a batch, or undefined if it is malformed. */
type Decoded = WalkedBatch | undefined

/** A node shows no key and headers of a record that has more headers than this. They would exceed 64 KiB. */
export const shownHeadersMax = 32_768

/** A leader does not know for whom it decodes a batch, so all large batches together get the time of one user. */
const largeBatches: Payer = { login: undefined, door: 'mesh', peer: 'large batches' }

export class BatchDecoder {
  readonly #paced: { readonly shares: TimeShares; readonly inflater: Inflater } | undefined
  /**
   * The large batches, oldest first. Each task waits for one batch at a time, which bounds their number.
   * Invariant: the first one is being decoded.
   */
  readonly #large: {
    readonly batch: Uint8Array
    readonly waiting: ((records: Decoded) => void)[]
  }[] = []

  /** Without an inflater, every batch is decoded at once, which suits a simulation. */
  constructor(shares?: TimeShares, inflater?: Inflater) {
    this.#paced = shares && inflater && { shares, inflater }
  }

  /** Decodes a batch, or returns `large` if it must be passed to `inTurn`. */
  atOnce(batch: Chunks): Decoded | 'large' {
    try {
      const header = readBatchHeader(batch)
      if (this.#paced === undefined || header.compression === 'none') return new WalkedBatch(batch)
      const plain = this.#paced.inflater.small(recordBytesOf(batch), header.compression)
      return plain === undefined ? 'large' : new WalkedBatch(batch, new RecordIndex(header, plain))
    } catch (error) {
      if (error instanceof QuorateError) return undefined
      throw error
    }
  }

  /**
   * Decodes a batch for which `atOnce` has returned `large`. `done` is called later, and must not throw. Tasks that wait
   * for the same batch share the result, because decoding it for each could outlast their deadlines.
   */
  inTurn(chunks: Chunks, done: (records: Decoded) => void): void {
    const batch = joinChunks(chunks)
    const same = this.#large.find((each) => Buffer.compare(each.batch, batch) === 0)
    if (same !== undefined) same.waiting.push(done)
    else if (this.#large.push({ batch, waiting: [done] }) === 1) this.#decodeFirst()
  }

  /** Decodes any batch. `done` is called at once, or else through `later`. */
  decode(batch: Chunks, later: (run: () => void) => void, done: (records: Decoded) => void): void {
    const records = this.atOnce(batch)
    if (records === 'large') this.inTurn(batch, (large) => later(() => done(large)))
    else done(records)
  }

  #decodeFirst(): void {
    const [first] = this.#large
    if (first === undefined || this.#paced === undefined) return
    const { shares, inflater } = this.#paced
    const batch = chunksOf(first.batch)
    const header = readBatchHeader(batch)
    const end = (records: Decoded): void => {
      // If `done` throws, the failure of the steps calls this again, and must not remove the next batch.
      if (this.#large[0] !== first) return
      this.#large.shift()
      this.#decodeFirst()
      for (const done of first.waiting) shares.run(largeBatches, () => done(records))
    }
    function* index(plain: Uint8Array): Steps {
      const records = new RecordIndex(header, plain)
      while (!records.step()) yield
      end(new WalkedBatch(batch, records))
    }
    inflater.large(recordBytesOf(batch), header.compression, (plain) => {
      if (plain === undefined) end(undefined)
      else shares.begin(largeBatches, index(plain), () => end(undefined))
    })
  }
}

function recordBytesOf(batch: Chunks): Uint8Array {
  return joinChunks(sliceChunks(batch, batchHeaderBytes))
}

/** Returns a record with at most one header more than a node shows. A compressed record can have millions. */
export function recordToShow(records: WalkedBatch, offset: number): DecodedRecord {
  return records.recordAt(offset, shownHeadersMax + 1)
}

/**
 * Returns a record that can be shown, copied or read as a dead letter. The headers after the first `shownHeadersMax`
 * may be `EncodedHeaders`. If the record is too large to be copied, those headers are left out.
 */
export function boundedRecord(records: WalkedBatch, offset: number): DecodedRecord {
  if (!records.isCopyable(offset)) return recordToShow(records, offset)
  return compactRecord(records, offset, shownHeadersMax + 1)
}
