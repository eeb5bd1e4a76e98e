// Decodes stored batches for the leaders of one node, and checks the compressed batches that Kafka producers send. The
// client library rarely makes a batch that inflates to more than 960 KiB, but the protocol allows 64 MiB, and decoding
// that much at once would delay heartbeats until an election starts. Such batches are therefore inflated in the
// background, one at a time, and indexed in steps. So is an uncompressed batch with several MiB of small records.

import {
  type BatchHeader,
  batchHeaderBytes,
  type Chunks,
  type Compression,
  chunksOf,
  type DecodedRecord,
  joinChunks,
  QuorateError,
  readBatchHeader,
  sliceChunks,
  WalkedBatch,
} from '@quorate/protocol'
import {
  compactRecord,
  compress,
  decompress,
  RecordIndex,
  type StoredCompression,
} from '@quorate/protocol/private'
import type { Steps } from '../../scheduling/steps.ts'
import { accountOf, type Payer, type TimeShares } from '../../scheduling/time-shares.ts'

/** Decompresses and compresses the records of batches without blocking the event loop for long. */
export interface Inflater {
  /** Gives undefined if the bytes are damaged, or cannot be decoded in one turn of the event loop. */
  small(bytes: Uint8Array, compression: StoredCompression): Uint8Array | undefined
  /** Calls `done` later. Its error is QUORATE_CORRUPT_BATCH or QUORATE_BATCH_TOO_LARGE. */
  large(
    bytes: Uint8Array,
    compression: StoredCompression,
    done: (plain: Uint8Array | QuorateError) => void,
  ): void
  /** Frees a result of `large` without waiting for a garbage collection. Nothing may use it afterwards. */
  free(plain: Uint8Array): void
  /** Compresses the pieces as one run, and calls `done` later. It gives undefined if that fails. */
  deflate(plain: Chunks, compression: Compression, done: (bytes?: Uint8Array) => void): void
}

/** The records of a batch, or undefined if it is malformed. */
type Decoded = WalkedBatch | undefined

/** A node shows no key and headers of a record that has more headers than this. They would exceed 64 KiB. */
export const shownHeadersMax = 32_768

/** The number of indexing steps that may run without a pause. They cover at least 2 MiB, or 17 records of any size. */
const stepsAtOnceMax = 17

/** A leader does not know for whom it decodes a batch, so all large batches together get the time of one user. */
const largeBatches: Payer = { login: undefined, door: 'mesh', peer: 'large batches' }

/** A batch that waits to be inflated in the background. */
interface LargeBatch {
  readonly batch: Uint8Array
  readonly payer: Payer
  /** With `check`, nobody gets the records. With `renumber`, their offset deltas are ignored. */
  readonly purpose: 'read' | 'renumber' | 'check'
  readonly waiting: ((outcome: RecordIndex | QuorateError) => void)[]
}

export class BatchDecoder {
  readonly #paced: { readonly shares: TimeShares; readonly inflater: Inflater } | undefined
  /**
   * The large batches, in the order of their turns. Each task or connection waits for one batch at a time, which bounds
   * their number. Invariant: the first one is being decoded.
   */
  #large: LargeBatch[] = []

  /** Without an inflater, every batch is decoded at once, which suits a simulation. */
  constructor(shares?: TimeShares, inflater?: Inflater) {
    this.#paced = shares && inflater && { shares, inflater }
  }

  /** Decodes a batch, or returns `large` if it must be passed to `inTurn`. `RecordIndex` explains `ignoresDeltas`. */
  atOnce(batch: Chunks, ignoresDeltas = false): Decoded | 'large' {
    try {
      const header = readBatchHeader(batch)
      const plain = this.#inflateAtOnce(batch, header)
      if (plain === undefined) return 'large'
      const index = new RecordIndex(header, plain, ignoresDeltas)
      for (let steps = 1; !index.step(); steps += 1)
        if (steps === stepsAtOnceMax && this.#paced !== undefined) return 'large'
      return new WalkedBatch(batch, index)
    } catch (error) {
      if (error instanceof QuorateError) return undefined
      throw error
    }
  }

  /**
   * Decodes a batch for which `atOnce` has returned `large`. `done` is called later, and must not throw. Tasks that wait
   * for the same batch share its records, because decoding it for each could outlast their deadlines.
   */
  inTurn(chunks: Chunks, done: (records: Decoded) => void, ignoresDeltas = false): void {
    const batch = joinChunks(chunks)
    const purpose = ignoresDeltas ? 'renumber' : 'read'
    const decoded = (index: RecordIndex | QuorateError): void =>
      done(index instanceof QuorateError ? undefined : new WalkedBatch(chunks, index))
    const same = this.#large.find(
      (each) => each.purpose === purpose && Buffer.compare(each.batch, batch) === 0,
    )
    if (same !== undefined) same.waiting.push(decoded)
    else this.#enqueue({ batch, payer: largeBatches, purpose, waiting: [decoded] })
  }

  /** Decodes any batch. `done` is called at once, or else through `later`. */
  decode(
    batch: Chunks,
    later: (run: () => void) => void,
    done: (records: Decoded) => void,
    ignoresDeltas = false,
  ): void {
    const records = this.atOnce(batch, ignoresDeltas)
    if (records !== 'large') done(records)
    else this.inTurn(batch, (large) => later(() => done(large)), ignoresDeltas)
  }

  /**
   * Checks the records of a batch whose header and CRC are valid. The steps throw a QuorateError if the records are
   * malformed. They return `large` if the batch must be passed to `checkInTurn`.
   */
  *check(batch: Chunks, header: BatchHeader): Steps<'large' | undefined> {
    const plain = this.#inflateAtOnce(batch, header)
    if (plain === undefined) return 'large'
    yield* indexAll(new RecordIndex(header, plain))
    return undefined
  }

  /** Checks a large batch within its sender's share of time. `done` is called later, and must not throw. */
  checkInTurn(batch: Chunks, payer: Payer, done: (refusal?: QuorateError) => void): void {
    const checked = (outcome: RecordIndex | QuorateError): void =>
      done(outcome instanceof QuorateError ? outcome : undefined)
    this.#enqueue({ batch: joinChunks(batch), payer, purpose: 'check', waiting: [checked] })
  }

  /** Compresses the records of a batch. `done` may be called at once. It gets undefined if that fails. */
  deflate(plain: Chunks, compression: Compression, done: (bytes?: Uint8Array) => void): void {
    if (this.#paced === undefined) done(compress(joinChunks(plain), compression))
    else this.#paced.inflater.deflate(plain, compression, done)
  }

  #inflateAtOnce(batch: Chunks, { compression }: BatchHeader): Uint8Array | undefined {
    if (this.#paced === undefined || compression === 'none')
      return decompress(recordBytesOf(batch), compression)
    return this.#paced.inflater.small(recordBytesOf(batch), compression)
  }

  #enqueue(large: LargeBatch): void {
    if (this.#large.push(large) === 1) this.#decodeFirst()
  }

  #decodeFirst(): void {
    const [first] = this.#large
    if (first === undefined || this.#paced === undefined) return
    const { shares, inflater } = this.#paced
    const { payer, purpose } = first
    const batch = chunksOf(first.batch)
    const header = readBatchHeader(batch)
    const end = (outcome: RecordIndex | QuorateError): void => {
      // The payer's other batches move to the end, so that a sender with many connections delays nobody for long.
      const rest = this.#large.slice(1)
      const isOwn = (each: LargeBatch): boolean => accountOf(each.payer) === accountOf(payer)
      this.#large = [...rest.filter((each) => !isOwn(each)), ...rest.filter(isOwn)]
      this.#decodeFirst()
      for (const done of first.waiting) shares.run(payer, () => done(outcome))
    }
    inflater.large(recordBytesOf(batch), header.compression, (plain) => {
      if (plain instanceof QuorateError) {
        end(plain)
        return
      }
      const index = new RecordIndex(header, plain, purpose === 'renumber')
      const indexed = (outcome: RecordIndex | QuorateError): void => {
        // If a waiting task throws, the failure of the steps calls this again, and must not end the next batch.
        if (this.#large[0] !== first) return
        if (purpose === 'check' || outcome instanceof QuorateError) inflater.free(plain)
        end(outcome)
      }
      const failed = (error: unknown): void =>
        indexed(error instanceof QuorateError ? error : new QuorateError('QUORATE_INTERNAL'))
      shares.begin(payer, indexAll(index), failed, () => indexed(index))
    })
  }
}

function* indexAll(index: RecordIndex): Steps {
  while (!index.step()) yield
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
