// Walks through one partition for a `read` request, forwards or backwards. It reads and decodes nothing until it is
// asked to, because a merge of many partitions needs the records of only a few.

import {
  type DecodedRecord,
  maxDecompressedBytes,
  murmur2,
  type QuorateError,
  type WalkedBatch,
} from '@quorate/protocol'
import { recordToShow } from '../../partition/decoding/batch-decoder.ts'
import type { BatchesRead } from '../../partition/reading/kept-reads.ts'
import type { LogBrowser } from '../../partition/reading/log-browser.ts'
import type { StoredBatch } from '../../storage/log/compound-entry.ts'
import type { SearchText } from '../../text/record-search.ts'

/** What all partitions of one request share. */
export interface BrowseScan {
  readonly backwards: boolean
  readonly key: Uint8Array | undefined
  readonly text: SearchText | undefined
  /** The cluster time, which decides whether a record has expired. */
  readonly nowMs: number
  /** How many bytes to read at once. */
  readonly readBytes: number
  /** How many records the first backward read covers. */
  readonly firstSpan: number
  /** The number of records that were examined so far. */
  scanned: number
  /** The number of bytes that were read or decoded so far. */
  workBytes: number
}

/** The next thing that a partition has to show. */
export interface Head {
  readonly record: DecodedRecord
  /** Set if the batch cannot be decoded. `record` then is empty, and stands for this many records. */
  readonly undecodable?: number
}

/**
 * Records are merged by their producer's timestamp, but it counts as at most this much older than the time at which the
 * record was stored, and never as newer. A delayed record or a wrong clock therefore cannot hold up its partition.
 */
const skewMsMax = 1000
/** A search for text pauses inside a batch after this many bytes, because a batch can inflate to 64 MiB. */
const sliceBytes = 64 * 1024

export class PartitionWalk {
  readonly partition: number
  /** Forwards, the next offset to examine. Backwards, the offset after it. The walk has not passed `head`. */
  position: number
  head: Head | undefined
  /**
   * The place of `head` in the merge, where lower ranks come first. Without a head, no record that is still to come has a
   * lower rank than this.
   */
  rank = 0
  /** True once anything has been decoded. */
  hasBegun = false
  readonly #log: LogBrowser
  readonly #walk: BrowseScan
  /** The position at which the walk ends. */
  readonly #end: number
  /** The batches that were read and not passed yet. The last one contains the next record. */
  #batches: StoredBatch[] = []
  /** The decoded records of the last of `#batches`. It is `large` while they wait for `load` to decode them. */
  #records: WalkedBatch | 'large' | 'undecodable' | undefined
  /** How many records the next backward read covers. It adapts to their size. */
  #span: number

  constructor(log: LogBrowser, partition: number, position: number, walk: BrowseScan) {
    this.#log = log
    this.partition = partition
    this.position = position
    this.#walk = walk
    this.#span = walk.firstSpan
    this.#end = walk.backwards ? log.startOffset : log.endOffset
    this.#skipGaps()
    this.#estimate()
  }

  get ended(): boolean {
    return this.#walk.backwards ? this.position <= this.#end : this.position >= this.#end
  }

  /** The number of records that the walk has not passed. */
  get remaining(): number {
    if (this.ended) return 0
    const ends = [this.position, this.#end]
    return this.#log.recordsBetween(Math.min(...ends), Math.max(...ends))
  }

  /** True if the current batch is decoded, so that `seek` can continue in it. */
  get isInBatch(): boolean {
    return typeof this.#records === 'object'
  }

  /** True if `load` must be called before `seek`. */
  get needsLoad(): boolean {
    return this.#batches.length === 0 || this.#records === 'large'
  }

  get #offset(): number {
    return this.#walk.backwards ? this.position - 1 : this.position
  }

  /** Reads the next batches, or decodes a large one. A backward read may fall short, and `needsLoad` then stays true. */
  load(done: (error: QuorateError | undefined) => void): void {
    if (this.#records !== 'large') {
      this.#read(done)
      return
    }
    this.#log.decoder.inTurn(this.#batches.at(-1)!.payload, (records) => {
      this.#decoded(records)
      // The page is not complete without this batch, even if decoding it has used up the limits on work.
      this.seek()
      done(undefined)
    })
  }

  #decoded(records: WalkedBatch | undefined): void {
    this.#records = records ?? 'undecodable'
    this.#walk.workBytes += records?.bytes.byteLength ?? maxDecompressedBytes
  }

  #read(done: (error: QuorateError | undefined) => void): void {
    const walk = this.#walk
    const { position } = this
    const { gaps, compactedTo } = this.#log
    const isCompacted = walk.backwards && position <= compactedTo
    const loaded: BatchesRead = (error, read) => {
      walk.workBytes += Math.max(bytesOf(read), walk.readBytes)
      if (error !== undefined || !walk.backwards) this.#batches = read.reverse()
      else if (isCompacted) {
        this.#batches = read
        if (read.length === 0) this.position = this.#end
      }
      // If compaction has covered these records during the read, discard them. The next load reads their copies.
      else if (from >= this.#log.compactedTo) this.#keepBefore(position, read)
      this.#skipGaps()
      done(error)
    }
    const first = Math.max(this.#end, compactedTo, gaps.back(position, this.#span))
    const from = gaps.after(walk.backwards ? first : position)
    if (isCompacted) this.#log.readBefore(position, loaded)
    else this.#log.read(from, walk.readBytes, loaded)
  }

  #keepBefore(position: number, read: readonly StoredBatch[]): void {
    const { gaps } = this.#log
    const reached = read.at(-1)?.nextOffset ?? 0
    if (reached < position) {
      this.#span = Math.min(gaps.recordsBetween(reached, position), Math.ceil(this.#span / 2))
      return
    }
    this.#batches = read.filter(({ baseOffset }) => baseOffset < position)
    const covered = gaps.recordsBetween(this.#batches[0]!.baseOffset, position)
    if (2 * bytesOf(this.#batches) < this.#walk.readBytes) this.#span = 2 * covered
    else this.#span = this.#batches.length === 1 ? 1 : covered
  }

  /** Examines the current batch until it finds a head, reaches the batch's end, or has searched `sliceBytes`. */
  seek(): void {
    const walk = this.#walk
    const batch = this.#batches.at(-1)!
    if (this.#records === undefined) {
      const decoded = this.#log.decoder.atOnce(batch.payload)
      if (decoded === 'large') this.#records = decoded
      else this.#decoded(decoded)
    }
    const records = this.#records!
    if (records === 'large') return
    this.hasBegun = true
    this.head = records === 'undecodable' ? this.#undecodable(batch) : this.#find(batch, records)
    if (this.head === undefined) this.#leaveIfPassed()
    else {
      const { appendTimeMs } = batch
      const timeMs = Math.max(appendTimeMs - skewMsMax, this.head.record.timestampMs)
      this.rank = (walk.backwards ? -1 : 1) * Math.min(timeMs, appendTimeMs)
    }
  }

  #undecodable({ baseOffset, nextOffset, appendTimeMs: timestampMs }: StoredBatch): Head {
    return {
      record: { offset: this.#offset, timestampMs, key: null, value: null, headers: [] },
      undecodable: Math.abs((this.#walk.backwards ? baseOffset : nextOffset) - this.position),
    }
  }

  #find(batch: StoredBatch, records: WalkedBatch): Head | undefined {
    const { key, text, nowMs } = this.#walk
    const hash = key && (murmur2(key) || 1)
    let searchedBytes = 0
    for (; !this.ended && this.#isIn(batch) && searchedBytes < sliceBytes; this.#advance(1)) {
      const offset = this.#offset
      if (hash !== undefined && records.keyHashOf(offset) !== hash) continue
      if (records.expiryOf(offset) <= nowMs) continue
      if (text !== undefined) {
        // Most records do not match, and their encoded bytes show that without decoding them.
        const encoded = records.bytes.subarray(
          records.positionOf(offset),
          records.positionOf(offset + 1),
        )
        searchedBytes += encoded.byteLength
        if (!text.isIn(encoded)) continue
      }
      const record = recordToShow(records, offset)
      if (text?.isInRecord(record.value, record.headers) === false) continue
      if (key === undefined || Buffer.compare(record.key!, key) === 0) return { record }
    }
    return undefined
  }

  /** Advances to the record after `head`. If `head` stands for an undecodable batch, it skips that batch. */
  pass(): void {
    this.#advance(this.head?.undecodable ?? 1)
    this.head = undefined
    this.#leaveIfPassed()
    if (this.#records !== undefined && !this.ended) this.seek()
  }

  #advance(records: number): void {
    this.position += this.#walk.backwards ? -records : records
    this.#walk.scanned += records
  }

  #isIn({ baseOffset, nextOffset }: StoredBatch): boolean {
    return this.#offset >= baseOffset && this.#offset < nextOffset
  }

  #leaveIfPassed(): void {
    if (this.#isIn(this.#batches.at(-1)!)) return
    this.#batches.pop()
    this.#records = undefined
    this.#skipGaps()
    this.#estimate()
  }

  /** Moves over the offsets that a restore has skipped, or whose records compaction has removed. */
  #skipGaps(): void {
    const { gaps } = this.#log
    const [position, next] = [this.position, this.#batches.at(-1)]
    if (this.#walk.backwards)
      this.position = Math.min(gaps.before(position), next?.nextOffset ?? position)
    else this.position = Math.max(gaps.after(position), next?.baseOffset ?? position)
  }

  #estimate(): void {
    if (this.ended) return
    const storedMs = this.#batches.at(-1)?.appendTimeMs
    const { earliestMs, latestMs } =
      storedMs === undefined
        ? this.#log.storedBetween(this.#offset)
        : { earliestMs: storedMs, latestMs: storedMs }
    this.rank = this.#walk.backwards ? -latestMs : earliestMs - skewMsMax
  }
}

function bytesOf(batches: readonly StoredBatch[]): number {
  return batches.reduce((sum, { payload }) => sum + payload.byteLength, 0)
}
