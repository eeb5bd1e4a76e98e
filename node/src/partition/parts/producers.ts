// The part of the partition machine that remembers each producer's latest batches, so that a resent
// batch is recognised as a duplicate and not stored twice. It judges a batch by its producer id,
// epoch and sequence number. Producers expire by append time, so no clock is needed. admission.ts
// uses a layer of this part to judge batches at the end of the log. From feature level 8 on, the leader
// moves idle producers to evicted-producers.ts, and back when they return (../eviction/evictions.ts).
//
// Epochs start at sequence 0, so the number of records accepted in the epoch is also the next
// sequence (modulo 2^31, where the 31-bit sequence of the wire wraps).
//
//   row   = id:uint64 epoch:uint16 accepted:uint64 last-append-time:uint64 count:uint8 *batch
//   batch = first:uint64 count:uint32 base-offset:uint64 index:uint64

import {
  type BatchHeader,
  type ErrorCode,
  type FieldReader,
  type FieldWriter,
  QuorateError,
  readBatchHeader,
} from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import { type Row, type Rows, Table } from '../tables/table.ts'
import { TableLayer } from '../tables/table-layer.ts'
import type { HeldChange, ProducerPosition } from './held-change.ts'
import type { ChangeStep, Part, PartKind, PartStep, Section } from './part.ts'

/** The sequence fields of a batch, or of a bundle that is treated as one batch. */
type Sequenced = Pick<
  BatchHeader,
  'producerId' | 'producerEpoch' | 'baseSequence' | 'lastOffsetDelta'
>

/** A recent batch, remembered so that a resend can be given its offset. */
interface RememberedBatch {
  /** The position of the batch's first record among all records that the producer has sent in this epoch. */
  readonly first: number
  readonly count: number
  /** It is `lostOffset` if the producer has been evicted since. `index` is then a later entry. */
  readonly baseOffset: number
  /** The index of the log entry that holds the batch. */
  readonly index: number
}

export interface ProducerState {
  readonly epoch: number
  /**
   * The number of records accepted in this epoch. Invariant: it equals `first + count` of the last batch in
   * `window`.
   */
  readonly accepted: number
  /** The log time of the last append, minus the sum of all wall-clock jumps up to that time. */
  readonly lastAppendTimeMs: number
  /**
   * The latest batches, oldest first. Invariant: they are consecutive, and there are 1 to
   * `producerWindowBatches` of them.
   */
  readonly window: readonly RememberedBatch[]
}

/** A producer as Kafka's DescribeProducers shows it. */
export interface ProducerSummary {
  readonly producerId: number
  readonly producerEpoch: number
  readonly lastSequence: number
  /** The log time of the last append. */
  readonly lastTimestamp: number
}

/** What is known about a producer that is not in the table, because it has been evicted. */
export interface EvictedProducer {
  readonly position: ProducerPosition
  /** A log index at or after the producer's last batch. */
  readonly index: number
}

export type SequenceVerdict =
  /**
   * The batch is new. `givesUp` means that the table is full, so the producer that has been idle longest is
   * evicted.
   */
  | { readonly kind: 'next'; readonly givesUp?: true }
  /**
   * The batch is a resend, and is committed once the entry at `index` is. `offset` is the original's, or −1
   * if no longer known. `wasEvicted` means that it matches a remembered batch whose offset eviction has lost.
   */
  | {
      readonly kind: 'duplicate'
      readonly offset: number
      readonly index: number
      readonly wasEvicted?: true
    }
  | { readonly kind: 'refused'; readonly code: ErrorCode; readonly detail: string }

export interface ProducerTableLimits {
  readonly producersMax: number
  readonly producerExpiryMs: number
  readonly producerSilenceMs: number
}

/** Sequences are 31 bits on the wire. */
const sequenceModulus = 2 ** 31
/**
 * A sequence number below the expected one is a possible resend only if the difference is less than this.
 * Otherwise it counts as too high, because sequence numbers wrap around.
 */
const behindMax = 2 ** 30
const lostOffset = Number.MAX_SAFE_INTEGER
const next: SequenceVerdict = { kind: 'next' }
const nextForSilent: SequenceVerdict = { kind: 'next', givesUp: true }

const producerBytes = 27
const batchBytes = 28

export function producersWithin(tableLimits: ProducerTableLimits): PartKind<ProducerTable> {
  return {
    tag: 1,
    entryTypes: [EntryType.records],
    rowBytesMax: producerBytes + 0xff * batchBytes,
    create: () => new ProducerTable(tableLimits),
  }
}

export const producers: PartKind<ProducerTable> = producersWithin(limits)

/**
 * Tracks each producer's sequence numbers. `apply` returns the base offset of the entry's batch, or −1 if it
 * has none.
 */
export class ProducerTable implements Part<number> {
  readonly #limits: ProducerTableLimits
  /**
   * The producers by id. The table keeps them in the order of their last append, so the first has been idle
   * longest.
   */
  readonly #table: Table<number, ProducerState>
  /** `#table` itself, or a copy-on-write overlay of it. */
  #producers: Rows<number, ProducerState>
  /** The sum of all wall-clock jumps. It is added to each row's time, so that a jump needs no update of the rows. */
  #jumpsMs = 0

  constructor(
    tableLimits: ProducerTableLimits,
    table: Table<number, ProducerState> = new Table(bytesOf),
  ) {
    this.#limits = tableLimits
    this.#table = table
    this.#producers = table
  }

  get size(): number {
    return this.#producers.size
  }
  get byteLength(): number {
    return this.#producers.byteLength
  }

  has(producerId: number): boolean {
    return this.#producers.get(producerId) !== undefined
  }

  /** Returns the producer that has been idle longest. Returns undefined if it has expired, or if there is none. */
  oldest(appendTimeMs: number): { position: ProducerPosition; silentMs: number } | undefined {
    const row = this.#producers.oldest()
    if (row === undefined || this.#isExpired(row.value, appendTimeMs)) return undefined
    const position = positionOf(row.key, row.value)
    return { position, silentMs: this.#silentMs(row.value, appendTimeMs) }
  }

  /** Returns the producers that have not expired at this log time. */
  summaries(appendTimeMs: number): ProducerSummary[] {
    const summaries: ProducerSummary[] = []
    for (const { key: producerId, value: state } of this.#table.freeze()) {
      if (this.#isExpired(state, appendTimeMs)) continue
      summaries.push({
        producerId,
        producerEpoch: state.epoch,
        lastSequence: (state.accepted - 1) % sequenceModulus,
        lastTimestamp: state.lastAppendTimeMs + this.#jumpsMs,
      })
    }
    return summaries
  }

  /** Returns the position of a producer that has expired, but has not been removed from the table yet. */
  expired(producerId: number, appendTimeMs: number): ProducerPosition | undefined {
    const known = this.#producers.get(producerId)
    return known && this.#isExpired(known, appendTimeMs) ? positionOf(producerId, known) : undefined
  }

  objection({ entry, header }: PartStep): string | undefined {
    return header && this.#objectionTo(header, entry.appendTimeMs)
  }

  change(change: HeldChange, { index, endOffset, appendTimeMs }: ChangeStep): string | undefined {
    if (change.kind === 'evict-producer') this.#producers.delete(change.producerId)
    if (change.kind === 'restore-producer') {
      const { producerId } = change
      if (this.has(producerId)) return `producer ${producerId} is restored, but is in the table`
      this.#producers.set(producerId, restoredState(change, index, appendTimeMs - this.#jumpsMs))
    }
    if (change.kind !== 'bundle' && change.kind !== 'kafka-hold') return undefined
    const [header, offset] =
      change.kind === 'bundle'
        ? [{ ...change, lastOffsetDelta: change.receipts.length - 1 }, endOffset]
        : [readBatchHeader(change.batch.bytes), change.offset]
    const objection = this.#objectionTo(header, appendTimeMs)
    if (objection === undefined) this.record(header, index, offset, appendTimeMs)
    return objection
  }

  #objectionTo(header: Sequenced, appendTimeMs: number): string | undefined {
    const verdict = this.judge(header, appendTimeMs)
    if (verdict.kind === 'duplicate') return `duplicate of the entry at or before ${verdict.index}`
    return verdict.kind === 'refused' ? `${verdict.code}: ${verdict.detail}` : undefined
  }

  apply({ entry, header, clockJumpMs }: PartStep): number {
    const { index, appendTimeMs } = entry
    this.#jumpsMs += clockJumpMs
    if (header !== undefined) this.record(header, index, header.baseOffset, appendTimeMs)
    this.expire(index, appendTimeMs)
    return header?.baseOffset ?? -1
  }

  layer(): ProducerTable {
    const layer = new ProducerTable(this.#limits, this.#table)
    layer.#producers = new TableLayer(this.#table)
    layer.#jumpsMs = this.#jumpsMs
    return layer
  }

  freeze(): Section<Row<number, ProducerState>> {
    const jumpsMs = this.#jumpsMs
    return {
      count: this.#table.size,
      byteLength: this.#table.byteLength,
      rows: this.#table.freeze(),
      bytesOf: ({ value }) => bytesOf(value),
      write: (writer, row) => writeProducer(writer, row, jumpsMs),
    }
  }

  restore(reader: FieldReader): void {
    this.#table.set(reader.uint64(), readProducer(reader))
  }

  /**
   * Returns the verdict that the batch would get if it were appended now. It changes nothing. Pass `evicted` if the
   * batch's producer has been evicted.
   */
  judge(header: Sequenced, appendTimeMs: number, evicted?: EvictedProducer): SequenceVerdict {
    const { producerId, producerEpoch, baseSequence } = header
    if (producerId < 0) return next
    if (producerEpoch < 0 || baseSequence < 0) {
      return refused(
        'QUORATE_CORRUPT_BATCH',
        `producer ${producerId} sent no epoch or sequence number`,
      )
    }
    const known = evicted
      ? restoredState(evicted.position, evicted.index, appendTimeMs - this.#jumpsMs)
      : this.#producers.get(producerId)
    if (known === undefined || this.#isExpired(known, appendTimeMs)) {
      return this.#judgeNewcomer(header, known !== undefined, appendTimeMs)
    }
    if (producerEpoch < known.epoch) {
      return refused(
        'QUORATE_PRODUCER_FENCED',
        `producer ${producerId} sent epoch ${producerEpoch}, but its current epoch is ${known.epoch}`,
      )
    }
    if (producerEpoch > known.epoch) {
      if (baseSequence === 0) return next
      return refused(
        'QUORATE_OUT_OF_ORDER_SEQUENCE',
        `producer ${producerId} began epoch ${producerEpoch} at sequence ${baseSequence} instead of 0`,
      )
    }
    return judgeSequence(header, known)
  }

  /** Adds an appended batch to its producer's row. `judge` must have returned `next` for the batch. */
  record(header: Sequenced, index: number, baseOffset: number, appendTimeMs: number): void {
    const { producerId, producerEpoch } = header
    if (producerId < 0) return
    const known = this.#producers.get(producerId)
    const goesOn =
      known !== undefined && known.epoch === producerEpoch && !this.#isExpired(known, appendTimeMs)
    const first = goesOn ? known.accepted : 0
    const count = header.lastOffsetDelta + 1
    const batch: RememberedBatch = { first, count, baseOffset, index }
    const kept = goesOn ? windowWith(known.window, batch) : [batch]
    // `judge` admits a new producer to a full table only if the oldest one may be evicted.
    const isFull = known === undefined && this.#producers.size >= this.#limits.producersMax
    if (isFull)
      this.#producers.delete(required(this.#producers.oldest(), 'a full table has a row').key)
    this.#producers.set(producerId, {
      epoch: producerEpoch,
      accepted: first + count,
      lastAppendTimeMs: appendTimeMs - this.#jumpsMs,
      window: kept,
    })
  }

  /**
   * Removes a bounded number of expired producers. It runs only every few entries, because finding
   * the oldest row is cheap but not free.
   */
  expire(index: number, appendTimeMs: number): void {
    if (index % limits.producerPurgeEveryEntries === 0) {
      this.#expireOldest(limits.producerPurgeMax, appendTimeMs)
    }
  }

  #judgeNewcomer(header: Sequenced, present: boolean, appendTimeMs: number): SequenceVerdict {
    const { producerId, baseSequence } = header
    if (baseSequence !== 0) {
      return refused(
        'QUORATE_UNKNOWN_PRODUCER',
        `producer ${producerId} is unknown to this partition and sent sequence ${baseSequence} instead of 0`,
      )
    }
    if (present || this.#producers.size < this.#limits.producersMax) return next
    const oldest = this.#producers.oldest()
    const silentMs = oldest === undefined ? 0 : this.#silentMs(oldest.value, appendTimeMs)
    if (silentMs >= this.#limits.producerExpiryMs) return next
    if (silentMs > this.#limits.producerSilenceMs) return nextForSilent
    return tableFull(this.#producers.size)
  }

  #silentMs(producer: ProducerState, appendTimeMs: number): number {
    return appendTimeMs - this.#jumpsMs - producer.lastAppendTimeMs
  }

  #isExpired(producer: ProducerState, appendTimeMs: number): boolean {
    return this.#silentMs(producer, appendTimeMs) >= this.#limits.producerExpiryMs
  }

  #expireOldest(max: number, appendTimeMs: number): void {
    for (let left = max; left > 0; left -= 1) {
      const oldest = this.#producers.oldest()
      if (oldest === undefined || !this.#isExpired(oldest.value, appendTimeMs)) return
      this.#producers.delete(oldest.key)
    }
  }
}

function positionOf(producerId: number, state: ProducerState): ProducerPosition {
  const { epoch: producerEpoch, accepted: all, window } = state
  // A sequence that has wrapped stays above the modulus, so that the numbers before the wrap still count as resends.
  const accepted = Math.min(all, sequenceModulus + (all % sequenceModulus))
  return { producerId, producerEpoch, accepted, counts: window.map(({ count }) => count) }
}

/**
 * Rebuilds a producer's state from the sequence numbers that were kept when it was evicted. The log indexes of its batches
 * are lost, so each batch gets `index`, which must not be lower than the index of the producer's last batch.
 */
function restoredState(
  { producerEpoch: epoch, accepted, counts }: ProducerPosition,
  index: number,
  lastAppendTimeMs: number,
): ProducerState {
  const window = counts.map((count, at) => {
    const first = counts.slice(at).reduce((end, each) => end - each, accepted)
    return { first, count, baseOffset: lostOffset, index }
  })
  return { epoch, accepted, lastAppendTimeMs, window }
}

export function tableFull(producers: number): SequenceVerdict & { readonly kind: 'refused' } {
  const detail = `${producers} producers have written to this partition recently`
  return { kind: 'refused', code: 'QUORATE_PRODUCER_TABLE_FULL', detail }
}

/** Returns a new window that ends with `batch`. It has its exact size, whereas `push` would leave room for many more. */
function windowWith(window: readonly RememberedBatch[], batch: RememberedBatch): RememberedBatch[] {
  if (window.length === limits.producerWindowBatches)
    return window.map((_, at) => window[at + 1] ?? batch)
  return [...window, batch].slice(-limits.producerWindowBatches)
}

function judgeSequence(header: Sequenced, known: ProducerState): SequenceVerdict {
  const { producerId, baseSequence } = header
  const { accepted } = known
  const expected = accepted % sequenceModulus
  if (baseSequence === expected) return next
  const behind = (expected - baseSequence + sequenceModulus) % sequenceModulus
  const count = header.lastOffsetDelta + 1
  // A batch is a duplicate only if all of its records were accepted in this epoch.
  if (behind > accepted || behind >= behindMax || count > behind) {
    return refused(
      'QUORATE_OUT_OF_ORDER_SEQUENCE',
      `producer ${producerId} sent sequence ${baseSequence}, but ${expected} was expected`,
    )
  }
  const first = accepted - behind
  const end = first + count
  for (const batch of known.window) {
    if (batch.first + batch.count < end) continue
    // This is the first remembered batch that ends at or after `end`. Once it is committed, so are the resent
    // records.
    const same = batch.first === first && batch.count === count
    if (same && batch.baseOffset === lostOffset)
      return { kind: 'duplicate', offset: -1, index: batch.index, wasEvicted: true }
    return { kind: 'duplicate', offset: same ? batch.baseOffset : -1, index: batch.index }
  }
  throw new Error(`producer ${producerId}: window ends before its ${accepted} accepted records`)
}

function refused(code: ErrorCode, detail: string): SequenceVerdict {
  return { kind: 'refused', code, detail }
}

function bytesOf({ window }: ProducerState): number {
  return producerBytes + window.length * batchBytes
}

function writeProducer(
  writer: FieldWriter,
  row: Row<number, ProducerState>,
  jumpsMs: number,
): void {
  const { key: id, value: producer } = row
  writer.uint64(id)
  writer.uint16(producer.epoch)
  writer.uint64(producer.accepted)
  writer.uint64(producer.lastAppendTimeMs + jumpsMs)
  writer.uint8(producer.window.length)
  for (const { first, count, baseOffset, index } of producer.window) {
    writer.uint64(first)
    writer.uint32(count)
    writer.uint64(baseOffset)
    writer.uint64(index)
  }
}

function readProducer(reader: FieldReader): ProducerState {
  const epoch = reader.uint16()
  const accepted = reader.uint64()
  const lastAppendTimeMs = reader.uint64()
  const window: RememberedBatch[] = []
  for (let left = reader.uint8(); left > 0; left--) window.push(readBatch(reader))
  const last = window.at(-1)
  if (last === undefined || last.first + last.count !== accepted) {
    throw new QuorateError('QUORATE_STORAGE_DAMAGED', 'checkpoint: a producer has no last batch')
  }
  return { epoch, accepted, lastAppendTimeMs, window }
}

function readBatch(reader: FieldReader): RememberedBatch {
  return {
    first: reader.uint64(),
    count: reader.uint32(),
    baseOffset: reader.uint64(),
    index: reader.uint64(),
  }
}
