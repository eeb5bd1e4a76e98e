// A cache of a partition's committed batches, shared by its groups. Each batch is read, decompressed and
// indexed once, and kept briefly, because a record is usually handed out soon after it enters a window. No
// call waits for the disk: a miss starts a read, and the caller asks again when it is woken.

import { maxDecompressedBytes } from '@quorate/protocol'
import { maxFrameBytes } from '@quorate/protocol/private'
import { limits } from '../../limits/limits.ts'
import { invariant, oldestKey, outOfBounds, required } from '../../observe/invariants.ts'
import { type LogEntry, sizeOfEntries } from '../../storage/log/log-entry.ts'
import type { OffsetSet } from '../cursors/offset-set.ts'
import { type KeptRange, kept } from '../parts/kept.ts'
import { identifiedBatchesOf } from '../reading/identities.ts'
import { type ReadyBatch, readSurvivors, readyBatch } from '../reading/log-reads.ts'
import { type GroupBatch, isCompacted } from '../reading/survivors.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import { firstThat } from '../tables/first-that.ts'
import type { GroupContext } from './group-context.ts'

/** The identity of a caller. Each reader has at most one read in progress. */
export interface Reader {
  readonly group: { readonly id: number }
  /** Returns true if the reader is unlikely to need the records after this one, so that a small read is enough. */
  wantsFew?(offset: number): boolean
}

/**
 * Returns a reader for a group's unsettled records. It reads little around a record that was left behind among settled
 * ones, such as a retry, so that the record neither costs a large read nor keeps one in the cache.
 */
export function scatteredReader(context: Pick<GroupContext, 'group' | 'cursor'>): Reader {
  return {
    group: context.group,
    wantsFew: (offset) => context.cursor.passed.isNearlyFullAt(offset),
  }
}

const stepRecords = 256
/** A step also ends after this many bytes, because a filter reads every header, and a compressed batch has millions. */
const stepBytes = 512 * 1024

/** Returns where a step through a batch ends. The step includes at least the record at `from`. */
export function stepEnd({ to, records, isRemoved }: ReadyBatch, from: number): number {
  if (isRemoved) return to
  const limit = Math.min(to, from + stepRecords)
  if (records === undefined || records.bytes.byteLength <= stepBytes) return limit
  const endPosition = records.positionOf(from) + stepBytes
  let end = from + 1
  while (end < limit && records.positionOf(end) < endPosition) end += 1
  return end
}

/** The consecutive batches that one read returned. */
interface Stretch extends Kept {
  readonly from: number
  readonly to: number
  readonly entries: readonly GroupBatch[]
  /** The source of the entries, if they are survivors of compaction. */
  readonly source: { readonly range: KeptRange | undefined } | undefined
  readonly batches: Map<GroupBatch, ReadyBatch>
  /** The number of bytes in `byteLength` that belong to the decoded `batches`. */
  batchBytes: number
  /** True if any of these batches was used since the last call of `tidy`. */
  isUsed: boolean
  /** True once `readAhead` has been called for these batches. */
  hasReadAhead: boolean
  /** True if all groups had passed these batches before they were read. A reader then needs them for another reason. */
  readonly wasPassed: boolean
}

/**
 * The maximum number of decoded bytes to keep from one read. A small compressed batch can expand to a very
 * large one.
 */
const inflatedBytesMax = 8 * 1024 * 1024
/** The estimated size of the objects that describe one batch. */
const overheadBytes = 512
const retryMs = 200
const smallReadBytes = 32 * 1024
/** A read of survivors is this many times smaller than others, because each survivor may be a batch of its own. */
const survivorsFactor = 8

export class PartitionBatches {
  /**
   * The total bytes decoded so far. Callers limit how much they decode at a time, because decoding blocks the
   * event loop.
   */
  walkedBytes = 0
  readonly #leadership: LeaderContext
  readonly #budget: BatchBudget
  readonly #arrived: () => void
  /** Returns the offset below which every group has passed all records. */
  readonly #floor: () => number
  /** The cached results of reads. Invariant: they are sorted by offset and do not overlap. */
  readonly #stretches: Stretch[] = []
  /**
   * The large batches that are being decoded or that no reader has taken yet, by their first offset. They are kept apart
   * from the stretches, which may be evicted in the meantime.
   */
  readonly #large = new Map<
    number,
    'waiting' | { readonly records: ReadyBatch['records']; isFresh: boolean }
  >()
  #last: ReadyBatch | undefined
  /** The readers with a read in progress. Each reader reads independently, so a lagging group does not delay others. */
  readonly #reading = new Set<Reader>()
  /** The readers whose last read came from memory. They are exempt from the limit on concurrent reads. */
  readonly #current = new WeakSet<Reader>()
  #failed: { readonly offset: number; readonly untilMs: number } | undefined
  /** True if the last read has returned a large batch. The next one then probably does too. */
  #hasLarge = false
  #closed = false

  constructor(
    leadership: LeaderContext,
    budget: BatchBudget,
    arrived: () => void,
    floor: () => number,
  ) {
    this.#leadership = leadership
    this.#budget = budget
    this.#arrived = arrived
    this.#floor = floor
  }

  /** Returns the batch that contains `offset`, or undefined while it is being read or cannot be read. */
  at(offset: number, reader: Reader): ReadyBatch | undefined {
    const last = this.#last
    if (last !== undefined && offset >= last.from && offset < last.to) return last
    return this.#find(offset, reader)
  }

  /**
   * Starts the read that follows the cached one with `offset`, unless its first record is in `passed`. A group with a
   * backlog then fills whole replies from one partition, so that their acks need few cursor entries.
   */
  readAhead(offset: number, reader: Reader, passed: OffsetSet): void {
    const stretch = this.#stretchAt(offset)
    if (stretch === undefined || stretch.hasReadAhead || !this.#budget.isSpacious) return
    stretch.hasReadAhead = true
    const { to } = stretch
    if (to >= this.#leadership.machine.nextOffset || passed.has(to)) return
    if (this.#stretchAt(to) === undefined) this.#read(to, reader)
  }

  /** Called periodically. Drops the batches that were not used since the last call. */
  tidy(): void {
    for (const stretch of this.#stretches.toReversed()) {
      if (!stretch.isUsed || this.#closed) this.#budget.drop(stretch)
      stretch.isUsed = false
    }
    for (const [offset, large] of this.#large) {
      if (large === 'waiting') continue
      if (!large.isFresh || this.#closed) this.#large.delete(offset)
      large.isFresh = false
    }
    if (this.#stretches.length === 0) this.#budget.partitions.delete(this)
  }

  /**
   * Drops the batches that may have records which compaction has removed. A window must not get such a record, because
   * it could not read it again. It must be called whenever entries have been applied.
   */
  dropCompacted(): void {
    const { machine } = this.#leadership
    if (!isCompacted(machine, this.#stretches[0]?.from ?? Infinity)) return
    for (const stretch of this.#stretches.filter(({ from }) => isCompacted(machine, from))) {
      const { source, from } = stretch
      if (source === undefined || source.range !== this.#rangeAt(from)) this.#budget.drop(stretch)
    }
  }

  #rangeAt(offset: number): KeptRange | undefined {
    const part = this.#leadership.machine.part(kept)
    return part.ranges[part.positionOf(offset)]
  }

  close(): void {
    this.#closed = true
    this.tidy()
  }

  #find(offset: number, reader: Reader): ReadyBatch | undefined {
    if (this.#stretchAt(offset) === undefined) this.#read(offset, reader)
    const stretch = this.#stretchAt(offset)
    if (stretch === undefined) return undefined
    const { entries, batches, batchBytes } = stretch
    const entry = entries[firstThat(entries, ({ nextOffset }) => nextOffset > offset)]
    invariant(entry !== undefined, 'a stretch ends with its last batch')
    const batch = batches.get(entry) ?? this.#walk(stretch, entry)
    stretch.isUsed = true
    this.#budget.use(stretch, stretch.batchBytes - batchBytes)
    this.#last = batch
    return batch
  }

  /** Decodes a batch. For a large one it returns undefined, and the readers are woken when it is ready. */
  #walk(stretch: Stretch, entry: GroupBatch): ReadyBatch | undefined {
    if (entry.isRemoved) return readyBatch(entry, undefined)
    const { decoder, runLater } = this.#leadership
    const large = this.#large.get(entry.baseOffset)
    if (large === 'waiting') return undefined
    this.#large.delete(entry.baseOffset)
    const records = large === undefined ? decoder.atOnce(entry.payload) : large.records
    if (records !== 'large') return this.#add(stretch, entry, readyBatch(entry, records))
    this.#large.set(entry.baseOffset, 'waiting')
    decoder.inTurn(entry.payload, (records) =>
      runLater(() => {
        if (this.#closed) return
        this.#large.set(entry.baseOffset, { records, isFresh: true })
        this.#arrived()
      }),
    )
    return undefined
  }

  #add(stretch: Stretch, entry: GroupBatch, batch: ReadyBatch): ReadyBatch {
    if (stretch.batchBytes > inflatedBytesMax) {
      stretch.batches.clear()
      stretch.batchBytes = 0
    }
    stretch.batches.set(entry, batch)
    stretch.batchBytes += overheadBytes + ownBytesOf(batch, entry)
    this.walkedBytes += batch.records?.bytes.byteLength ?? maxDecompressedBytes
    return batch
  }

  #placeOf(offset: number): number {
    return firstThat(this.#stretches, ({ to }) => to > offset)
  }

  #stretchAt(offset: number): Stretch | undefined {
    const stretch = this.#stretches[this.#placeOf(offset)]
    return stretch !== undefined && stretch.from <= offset ? stretch : undefined
  }

  #read(offset: number, reader: Reader): void {
    const { host, machine, clock, runLater } = this.#leadership
    const budget = this.#budget
    if (this.#reading.has(reader)) return
    if (!this.#current.has(reader) && !budget.mayRead(reader.group.id, this.#hasLarge)) return
    if (this.#failed?.offset === offset && clock.monotonicMs() < this.#failed.untilMs) return
    this.#reading.add(reader)
    this.#current.delete(reader)
    const endRead = budget.beginRead(reader.group.id)
    budget.partitions.add(this)
    let inline = true
    const came = (keep: () => void): void => {
      this.#reading.delete(reader)
      if (this.#closed) return
      this.#dropPassed()
      keep()
      // If the read failed, retry later. Meanwhile peers repair the damage, or one of them becomes leader.
      if (this.#stretchAt(offset) === undefined) {
        this.#failed = { offset, untilMs: clock.monotonicMs() + retryMs }
      } else if (inline) this.#current.add(reader)
      else this.#arrived()
    }
    const bytes = Math.min(budget.readBytes, reader.wantsFew?.(offset) ? smallReadBytes : Infinity)
    if (isCompacted(machine, offset)) {
      readSurvivors(this.#leadership, offset, bytes / survivorsFactor, (_error, batches) => {
        endRead()
        came(() => this.#keepSurvivors(offset, batches))
      })
    } else {
      host.log.read({ offset }, { index: host.applied, bytes }, (_error, _previous, entries) => {
        endRead()
        const keep = (): void => this.#keepEntries(offset, entries)
        if (inline) came(keep)
        else runLater(() => came(keep))
      })
    }
    inline = false
  }

  /** Drops the batches that all groups are done with, while a minor garbage collection can still free them. */
  #dropPassed(): void {
    for (const stretch of this.#stretches.slice(0, this.#placeOf(this.#floor()))) {
      if (!stretch.wasPassed) this.#budget.drop(stretch)
    }
  }

  /** Returns the offset at which the next cached batches begin. */
  #endAfter(offset: number): number {
    return this.#stretches[this.#placeOf(offset)]?.from ?? Number.POSITIVE_INFINITY
  }

  #keepEntries(offset: number, read: readonly LogEntry[]): void {
    // Compaction may have overtaken the read.
    if (isCompacted(this.#leadership.machine, offset)) return
    const end = this.#endAfter(offset)
    const entries = read
      .filter(({ nextOffset }) => nextOffset > offset && nextOffset <= end)
      .flatMap(identifiedBatchesOf)
    this.#keep(entries, sizeOfEntries(read), undefined)
  }

  #keepSurvivors(offset: number, read: readonly GroupBatch[]): void {
    // A read of survivors can begin at any offset, so the cached ones may begin inside one of these batches.
    const end = read.at(-1)?.nextOffset ?? 0
    if (this.#stretchAt(offset) !== undefined) return
    while (this.#endAfter(offset) < end)
      this.#budget.drop(this.#stretches[this.#placeOf(offset)] ?? outOfBounds())
    const byteLength = read.reduce((sum, { payload }) => sum + payload.byteLength, 0)
    this.#keep([...read], byteLength, { range: this.#rangeAt(offset) })
  }

  #keep(entries: GroupBatch[], byteLength: number, source: Stretch['source']): void {
    const [from, to] = [entries[0]?.baseOffset, entries.at(-1)?.nextOffset]
    if (from === undefined || to === undefined) return
    this.#hasLarge = byteLength > 2 * maxFrameBytes
    const forget = (): void => {
      this.#stretches.splice(this.#placeOf(from), 1)
      this.#last = undefined
      // The discarded tables of the budget's Set keep the stretch alive until a full garbage collection.
      entries.length = 0
      stretch.batches.clear()
    }
    const stretch: Stretch = {
      from,
      to,
      entries,
      source,
      batches: new Map(),
      isUsed: true,
      hasReadAhead: false,
      wasPassed: to <= this.#floor(),
      batchBytes: 0,
      byteLength: 0,
      forget,
    }
    this.#stretches.splice(this.#placeOf(from), 0, stretch)
    this.#budget.use(stretch, byteLength + overheadBytes * entries.length)
  }
}

/** Returns the memory that decoding added: the index, and the records if they were decompressed or copied. */
function ownBytesOf({ from, to, records }: ReadyBatch, { payload }: GroupBatch): number {
  if (records === undefined) return 0
  const isShared =
    records.bytes.buffer === required(payload.pieces.at(-1), 'a decoded batch has bytes').buffer
  return 8 * (to - from) + (isShared ? 0 : records.bytes.byteLength)
}

interface Kept {
  byteLength: number
  forget(): void
}

/** The maximum number of read results that a node caches. It keeps each partition's list short and quick to search. */
const keptMax = 4096
const [readsMax, firstReadsMax] = [8, 64]

/** Limits the memory of the batches that all leaders of a node cache. It evicts the least recently used. */
export class BatchBudget {
  /** The partitions that currently read or cache batches for their groups. */
  readonly partitions = new Set<object>()
  readonly #counts: { batchBytes: number }
  /** The group id of each read in progress. */
  readonly #reads: number[] = []
  /** The cached results of reads, least recently used first. */
  readonly #kept = new Set<Kept>()

  constructor(counts: { batchBytes: number }) {
    this.#counts = counts
  }

  /** True while the cache is mostly empty. Otherwise, larger or earlier reads would evict what other groups still need. */
  get isSpacious(): boolean {
    return this.#counts.batchBytes < limits.deliveryBatchBytesMax / 4
  }

  /** How many bytes to read at once. Partitions are served in rotation, so the cache must hold two reads of each. */
  get readBytes(): number {
    return Math.min(
      (this.isSpacious ? 1024 : 512) * 1024,
      Math.floor(limits.deliveryBatchBytesMax / 4 / this.partitions.size),
    )
  }

  /**
   * Returns whether the group may start a read. The limit is higher for a group that has none in progress. A group
   * reads one large batch at a time, because several would evict each other before their records are handed out.
   */
  mayRead(groupId: number, isLarge: boolean): boolean {
    if (isLarge && this.#reads.includes(groupId)) return false
    return this.#reads.length < (this.#reads.includes(groupId) ? readsMax : firstReadsMax)
  }

  /** Counts a read as in progress, and returns the function that ends it. */
  beginRead(groupId: number): () => void {
    this.#reads.push(groupId)
    return () => void this.#reads.splice(this.#reads.indexOf(groupId), 1)
  }

  /**
   * Marks `kept` as recently used, and evicts other cache entries if needed. `kept` itself stays, however
   * large it is.
   */
  use(kept: Kept, moreBytes: number): void {
    kept.byteLength += moreBytes
    this.#counts.batchBytes += moreBytes
    this.#kept.delete(kept)
    while (this.#kept.size > 0 && this.#isOver()) this.drop(oldestKey(this.#kept))
    this.#kept.add(kept)
  }

  drop(kept: Kept): void {
    this.#kept.delete(kept)
    this.#counts.batchBytes -= kept.byteLength
    kept.forget()
  }

  #isOver(): boolean {
    return this.#counts.batchBytes > limits.deliveryBatchBytesMax || this.#kept.size >= keptMax
  }
}
