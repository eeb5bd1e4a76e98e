// The actor that writes the write-ahead log with group commit. It has one durable write in progress
// at a time, and gathers the requests that arrive meanwhile into the next batch, so one fsync
// serves many shards. Requests complete in order, once they are on disk. After a write error other
// than a full disk, it stops writing and the node must exit. wal-pool.ts manages the files, and
// wal-batch.ts encodes the batches. On the write path, it comes after storage.ts.

import type { Actor, ActorContext } from '@quorate/actors'
import { shortList } from '@quorate/protocol/private'
import { Histogram } from '../../observe/histogram.ts'
import { required } from '../../observe/invariants.ts'
import { RecentTimes } from '../../observe/recent-times.ts'
import type { DiskError } from '../disk/disk.ts'
import type { LogEntry } from '../log/log-entry.ts'
import type { WalFile } from '../log-files/wal-file.ts'
import { BatchKind, blockBytes, type PreviousBatch } from '../log-files/wal-format.ts'
import type { ShardLogState } from '../shard-log/shard-log.ts'
import { inSegment, type TailRecord } from '../shard-log/tail.ts'
import { WalBatch, type WalWork } from './wal-batch.ts'
import { WalPool, type WalPoolOptions } from './wal-pool.ts'

export interface WalRequest extends WalWork {
  readonly log: ShardLogState
  /**
   * The tail records of the entries that `truncateAfter` removed. They keep their WAL files in use
   * until this request is on disk.
   */
  readonly cut: readonly TailRecord[]
  written(): void
}

export type WalMessage =
  | { readonly type: 'flush' }
  | { readonly type: 'written'; readonly error: DiskError | undefined }
  | { readonly type: 'seal' }
  | { readonly type: 'retry' }
  /** Recycles or deletes the WAL files that are no longer needed, after their entries have moved elsewhere. */
  | { readonly type: 'release' }
  | { readonly type: 'continue'; readonly run: () => void }
  | { readonly type: 'close'; readonly done: () => void }

/** The state from which the WAL continues after recovery. */
export interface WalStart {
  readonly files: WalFile[]
  readonly nextFileNumber: number
  readonly nextBatchNumber: number
  readonly previous: PreviousBatch
  /**
   * True if no seal is due, because the last batch is a seal or there is no batch yet. A seal is an
   * empty batch that proves that the previous one was synced.
   */
  readonly sealed: boolean
}

export interface WalOptions
  extends Omit<WalPoolOptions, 'continueWith' | 'continueAfter' | 'retryLater' | 'ready'> {
  /** Called after the WAL has switched from a full file to the next one. */
  readonly fileFilled: () => void
}

export interface WalMetrics {
  batches: number
  bytes: number
  entries: number
  seals: number
  /** The size of the entries that are queued or being written. */
  pendingBytes: number
  /** The durations of recent writes, by the monotonic clock. */
  readonly writes: RecentTimes
  /** The durations of all writes, including their fsync. */
  readonly writeSeconds: Histogram
}

export class WalActor implements Actor<WalMessage> {
  readonly metrics: WalMetrics = {
    batches: 0,
    bytes: 0,
    entries: 0,
    seals: 0,
    pendingBytes: 0,
    writes: new RecentTimes(),
    writeSeconds: new Histogram(),
  }
  readonly #options: WalOptions
  readonly #files: WalPool
  readonly #batch = new WalBatch()
  /** The requests that are not yet in a batch. */
  #queue: WalRequest[] = []
  #writing: WalRequest[] = []
  /**
   * The entries that the current batch copies from older batches, with their new positions, which
   * take effect once the batch is synced.
   */
  #moves: { readonly record: TailRecord; readonly position: number }[] = []
  #busy = false
  #flushAsked = false
  #dead = false
  #nextBatchNumber: number
  #previous: PreviousBatch
  #sealed: boolean
  #pendingPrevious: PreviousBatch
  #closing: (() => void)[] = []
  #context!: ActorContext<WalMessage>

  constructor(start: WalStart, options: WalOptions) {
    this.#options = options
    this.#nextBatchNumber = start.nextBatchNumber
    this.#previous = start.previous
    this.#pendingPrevious = start.previous
    this.#sealed = start.sealed
    this.#files = new WalPool(start.files, start.nextFileNumber, {
      ...options,
      continueWith: (run) => this.#context.self.reply({ type: 'continue', run }),
      continueAfter: (delayMs, run) =>
        this.#context.setTimer('fill', delayMs, { type: 'continue', run }),
      retryLater: (delayMs) => this.#context.setTimer('retry', delayMs, { type: 'retry' }),
      ready: () => this.#flush(),
      failed: (error) => this.#fail(error),
    })
  }

  get files(): WalPool {
    return this.#files
  }

  started(context: ActorContext<WalMessage>): void {
    this.#context = context
    this.#files.prepare()
    if (!this.#sealed) this.#armSeal()
  }

  receive(message: WalMessage): void {
    if (this.#dead) return
    switch (message.type) {
      case 'flush':
        if (this.#options.settings.probe.provoke('storage.wal-flush-later')) {
          this.#context.self.reply(message)
          return
        }
        this.#flushAsked = false
        this.#flush()
        return
      case 'written':
        this.#written(message.error)
        return
      case 'seal':
        this.#seal()
        return
      case 'retry':
        this.#files.prepare()
        return
      case 'release':
        this.#files.release()
        return
      case 'continue':
        message.run()
        this.#finishClosing()
        return
      case 'close':
        this.#closing.push(message.done)
        this.#finishClosing()
        return
    }
  }

  /**
   * Queues a request, and may be called from outside the actor. Returns true if the caller must send a `flush` message.
   * The actors that are ready run before that message, so their entries join the batch.
   */
  enqueue(request: WalRequest): boolean {
    if (this.#dead) return false
    this.#queue.push(request)
    if (this.#busy || this.#flushAsked) return false
    this.#flushAsked = true
    return true
  }

  #flush(): void {
    if (this.#busy || this.#dead) return
    const first = this.#queue[0]
    if (first === undefined) {
      this.#finishClosing()
      return
    }
    if (this.#endsEarly()) this.#nextFile()
    while (!this.#fits(first)) if (!this.#nextFile(this.#fileBytesFor(first))) return
    this.#gather()
    this.#write(BatchKind.data)
  }

  #endsEarly(): boolean {
    const { position, sizeBytes } = this.#files.current
    return (
      position * 2 > sizeBytes && this.#options.settings.probe.provoke('storage.wal-file-early')
    )
  }

  #fits(request: WalRequest): boolean {
    const { remainingBytes } = this.#files.current
    const previousRecords = this.#previous.records.length
    const { walBatchBytesMax } = this.#options.settings
    return this.#batch.hasRoomFor(request, previousRecords, remainingBytes, walBatchBytesMax)
  }

  /** Returns the size of a WAL file that is just large enough for the request. */
  #fileBytesFor(request: WalRequest): number {
    return blockBytes + this.#batch.sizeWith(request, this.#previous.records.length)
  }

  /**
   * Switches to the spare WAL file. Returns false if none is ready yet, in which case the pool's
   * `ready` callback flushes again later.
   */
  #nextFile(neededBytes = 0): boolean {
    if (!this.#files.takeSpare(neededBytes)) return false
    this.#options.fileFilled()
    return true
  }

  #gather(): void {
    const { probe } = this.#options.settings
    const positions = shortList<number>()
    let taken = 0
    for (const request of this.#queue) {
      if (!this.#fits(request)) break
      this.#batch.add(request, (_entry, position) => positions.push(position))
      taken += 1
      if (probe.provoke('storage.wal-batch-small')) break
    }
    const works = taken < this.#queue.length ? this.#queue.splice(0, taken) : this.#queue
    if (works === this.#queue) this.#queue = shortList()
    this.#writing = works
    this.#place(works, positions)
  }

  /** Records in each log the file and position to which its entries are being written. */
  #place(works: readonly WalRequest[], positions: readonly number[]): void {
    const file = this.#files.current
    const { directoryBytes } = this.#batch.measure(this.#previous.records.length)
    const base = file.position + directoryBytes
    this.#moves = []
    let each = 0
    for (const { log, entries, copied, stored } of works) {
      for (const entry of entries) {
        if (stored !== undefined) {
          log.recordOf(entry)?.place(file, inSegment)
          continue
        }
        const position = base + required(positions[each], 'the batch has placed each entry')
        each += 1
        const record = log.recordOf(entry)
        if (record === undefined) continue
        // A copied entry keeps its old position until the new copy is synced.
        if (copied) this.#moves.push({ record, position })
        else record.place(file, position)
      }
    }
  }

  #write(kind: BatchKind): void {
    const file = this.#files.current
    const { sizeBytes } = this.#batch.measure(this.#previous.records.length)
    const { pieces, crc } = this.#batch.finish(kind, this.#nextBatchNumber, this.#previous, file)
    this.#pendingPrevious = {
      crc,
      fileNumber: file.number,
      position: file.position,
      payloadBytes: this.#batch.payloadBytes,
      records: this.#batch.records,
    }
    this.#busy = true
    this.metrics.writes.sinceMs = this.#context.clock.monotonicMs()
    const { position } = file
    file.position += sizeBytes
    this.metrics.bytes += sizeBytes
    this.#sealed = kind === BatchKind.seal
    const { self } = this.#context
    file.file.writeDurable(pieces, position, (error) => self.reply({ type: 'written', error }))
  }

  #written(error: DiskError | undefined): void {
    this.#busy = false
    const { writes, writeSeconds } = this.metrics
    const nowMs = this.#context.clock.monotonicMs()
    if (writes.sinceMs !== undefined) writeSeconds.observe((nowMs - writes.sinceMs) / 1000)
    writes.end(nowMs)
    if (error !== undefined) {
      this.#writeFailed(error)
      return
    }
    this.#previous = this.#pendingPrevious
    this.#nextBatchNumber += 1
    const works = this.#writing
    const file = this.#files.current
    this.#writing = []
    this.#batch.reset()
    if (this.#sealed) this.metrics.seals += 1
    else this.metrics.batches += 1
    for (const { record, position } of this.#moves) {
      if (record.file !== undefined) record.place(file, position)
    }
    // Clear `#moves`. Otherwise the next seal batch would apply these positions again, perhaps to another file.
    this.#moves = []
    this.#files.wrote()
    for (const work of works) this.#complete(work)
    if (!this.#sealed && this.#queue.length === 0) this.#armSeal()
    this.#flush()
  }

  #complete(work: WalRequest): void {
    for (const record of work.cut) record.place(undefined, 0)
    if (!work.copied) work.log.markDurable(work.entries)
    for (const entry of work.entries) {
      this.metrics.pendingBytes -= entry.sizeBytes
      this.metrics.entries += 1
    }
    work.written()
  }

  /**
   * Handles a failed write. If the disk was full, the batch is retried in a new WAL file, never in
   * the current one. Any other error stops the WAL.
   */
  #writeFailed(error: DiskError): void {
    if (error.code !== 'ENOSPC') {
      this.#fail(error)
      return
    }
    this.#options.settings.probe.reached('storage.write-again')
    this.#options.diskFull(true)
    this.#sealed = false
    this.#queue = [...this.#writing, ...this.#queue]
    this.#writing = []
    this.#moves = []
    this.#batch.reset()
    const { current } = this.#files
    current.position = current.sizeBytes
    this.#flush()
  }

  /** Sets or postpones the timer. A write need not cancel it, because `#seal` does nothing while one is in progress. */
  #armSeal(): void {
    this.#context.setTimer('seal', this.#options.settings.sealIdleMs, { type: 'seal' })
  }

  #seal(): void {
    if (this.#busy || this.#sealed || this.#queue.length > 0) return
    const { sizeBytes } = this.#batch.measure(this.#previous.records.length)
    if (sizeBytes > this.#files.current.remainingBytes && !this.#nextFile()) return
    this.#write(BatchKind.seal)
  }

  #finishClosing(): void {
    if (this.#closing.length === 0 || this.#busy || this.#queue.length > 0) return
    // Wait until the spare file is prepared. Otherwise its writes could reach the data directory
    // after another instance has opened it.
    if (this.#files.preparing) return
    if (!this.#sealed) {
      this.#seal()
      if (this.#busy) return
    }
    this.#dead = true
    this.#files.close()
    // Empty the list so that no callback runs twice: this function can be called twice for one actor message.
    for (const done of this.#closing.splice(0)) done()
  }

  #fail(error: DiskError): void {
    if (this.#dead) return
    this.#dead = true
    this.#options.failed(error)
  }
}

/** Splits entries into parts of at most `partBytes`. A larger entry gets a part of its own. */
export function splitEntries(
  entries: readonly LogEntry[],
  partBytes: number,
): (readonly LogEntry[])[] {
  if (entries.length === 1) return [entries]
  const parts: LogEntry[][] = []
  let part: LogEntry[] = []
  let bytes = 0
  for (const entry of entries) {
    if (part.length > 0 && bytes + entry.sizeBytes > partBytes) {
      parts.push(part)
      part = []
      bytes = 0
    }
    part.push(entry)
    bytes += entry.sizeBytes
  }
  if (part.length > 0) parts.push(part)
  return parts
}
