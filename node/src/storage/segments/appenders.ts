// The actor that decides which logs append their entries straight to a segment, and runs their appenders. Every request
// for the WAL passes through `submit`. Appending saves the second write of each byte, but adds an fsync of a growing
// file, so only the large writes of a busy log take this way. README.md has the steps and the invariants.

import type { Actor, ActorContext, ActorRef } from '@quorate/actors'
import { sizeLevel } from '../../limits/level.ts'
import { IoGate } from '../../scheduling/io-gate.ts'
import { DiskError } from '../disk/disk.ts'
import { segmentPath } from '../folder/layout.ts'
import { sizeOfEntries } from '../log/log-entry.ts'
import { emptySegment } from '../log-files/segment.ts'
import type { ShardLogState } from '../shard-log/shard-log.ts'
import type { WalRequest } from '../wal/wal.ts'
import type { WalPool } from '../wal/wal-pool.ts'
import { catchUpEntries, isAppendable } from './appendable.ts'
import { withMoved } from './manifest-changes.ts'
import { type AppenderOptions, copyReferenced, SegmentAppender } from './segment-appender.ts'
import type { SegmentActor, SegmentMessage } from './segment-writer.ts'
import { listSegments } from './unlisted-writes.ts'

export type AppendersMessage =
  | { readonly type: 'continue'; readonly run: () => void }
  | { readonly type: 'tick' }
  | { readonly type: 'close'; readonly done: () => void }

export interface AppendersOptions
  extends Pick<
    AppenderOptions,
    'disk' | 'identity' | 'settings' | 'wal' | 'toWal' | 'manifest' | 'copyForward'
  > {
  readonly segments: ActorRef<SegmentMessage>
  readonly segmentActor: SegmentActor
  readonly walFiles: WalPool
  readonly workFailed: (error: unknown) => void
}

/** A log, and the first indexes of the segment files from which start-up has read some of its entries. */
export interface InterruptedLog {
  readonly log: ShardLogState
  readonly referenced: readonly number[]
}

/**
 * The size of the smallest write that is appended. An append also writes up to 4 KiB of padding, a reference, and about
 * 16 KiB of the file system's journal, so a much smaller one would save nothing.
 */
const largeBytes = 64 * 1024
/** A log is busy once its recent large writes add up to this size. Each tick halves the sum. */
const busyBytes = 2 * 1024 * 1024
/** A log is no longer busy once that sum has fallen below this size. */
const calmBytes = busyBytes / 4
/** The interval between two ticks, and the time without a write after which an appender closes. */
const tickMs = 1000
/** The maximum number of appenders. Each keeps up to three file descriptors open. */
const appendersMax = 32
/** The maximum number of appends in progress. Node.js has only four threads for files, which the WAL and reads need too. */
const writesMax = 2

export class AppendersActor implements Actor<AppendersMessage> {
  readonly #options: AppendersOptions
  readonly #shared: AppenderOptions
  /** The appender of each log that has one. */
  readonly #writing = new Map<ShardLogState, SegmentAppender>()
  /** All appenders, including those that only wait for the manifest. */
  readonly #all = new Set<SegmentAppender>()
  /** The logs whose appenders a crash has interrupted, until they are closed. */
  readonly #interrupted = new Map<ShardLogState, readonly number[]>()
  /** The interrupted logs whose entries are not being copied yet, because the WAL has no room for them. */
  readonly #waiting = new Set<ShardLogState>()
  /** The size of each log's recent large writes. A log is removed a few ticks after its last one. */
  readonly #recentBytes = new Map<ShardLogState, number>()
  /** True from a failed append until the next tick. */
  #isPaused = false
  #isStarted = false
  #isTicking = false
  #closing: (() => void) | undefined
  #context!: ActorContext<AppendersMessage>

  constructor(logs: readonly InterruptedLog[], options: AppendersOptions) {
    this.#options = options
    for (const { log, referenced } of logs) {
      if (referenced.length === 0) continue
      log.appendingFrom = Math.min(...referenced)
      this.#interrupted.set(log, referenced)
      this.#waiting.add(log)
    }
    const continueWith = (run: () => void): void => {
      this.#context.self.reply({ type: 'continue', run })
    }
    this.#shared = {
      ...options,
      gate: new IoGate(writesMax),
      continueWith,
      monotonicMs: () => this.#context.clock.monotonicMs(),
      isWorthAppending: (log, bytes) => this.#isWorthAppending(log, bytes),
      removeUnlisted: (path, done) => options.disk.remove(path, () => continueWith(done)),
      failed: (log, error) => this.#failed(log, error),
      appended: () => this.#appended(),
      released: ({ log }) => this.#released(log),
      closed: (appender) => continueWith(() => this.#closed(() => this.#all.delete(appender))),
    }
  }

  started(context: ActorContext<AppendersMessage>): void {
    this.#context = context
    this.#isStarted = true
    if (this.#waiting.size > 0) this.#shared.continueWith(() => this.#closeWaiting())
  }

  receive(message: AppendersMessage): void {
    if (message.type === 'continue') message.run()
    else if (message.type === 'tick') this.#tick()
    else {
      this.#closing = message.done
      // The next start finds these logs as this one did.
      for (const log of this.#waiting) this.#interrupted.delete(log)
      this.#waiting.clear()
      for (const appender of this.#all) appender.stop()
      this.#finishClosing()
    }
  }

  /** Passes a request to the WAL, either at once or through its log's appender. */
  submit(request: WalRequest): void {
    const { log } = request
    const appender = log.appendingFrom === undefined ? this.#begin(request) : this.#writing.get(log)
    if (appender === undefined) this.#options.toWal(request)
    else appender.add(request)
  }

  /** Must be called when more of a log is committed or durable. */
  committed(log: ShardLogState): void {
    if (log.appendingFrom !== undefined) this.#writing.get(log)?.advance()
  }

  /** Has the manifest list all segments as far as it may, so that old WAL files can be released. */
  listAll(): void {
    const listings = [...this.#all].flatMap((appender) => appender.takeListing() ?? [])
    if (listings.length > 0) listSegments(listings, this.#shared)
  }

  /** Makes the log's appender close, and returns true if nothing is left of it. */
  stop(log: ShardLogState): boolean {
    this.#writing.get(log)?.stop()
    return !this.#interrupted.has(log) && [...this.#all].every((each) => each.log !== log)
  }

  /** Returns the earliest of `sinceMs` and the times at which the appends in progress began. */
  oldestSinceMs(sinceMs: number | undefined): number | undefined {
    let oldestMs = sinceMs
    for (const { writingSinceMs } of this.#all)
      if (writingSinceMs !== undefined)
        oldestMs = Math.min(oldestMs ?? writingSinceMs, writingSinceMs)
    return oldestMs
  }

  /** Starts an appender for the request's log, if that is possible and worthwhile. */
  #begin(request: WalRequest): SegmentAppender | undefined {
    if (!this.#isStarted) return undefined
    const { log, entries } = request
    const bytes = sizeOfEntries(entries)
    const isForced = this.#options.settings.probe.provoke('storage.append-small')
    if (!isForced && (bytes < largeBytes || this.#count(log, bytes) < busyBytes)) return undefined
    if (!this.#mayAppend || this.#all.size >= appendersMax) return undefined
    if (log.segmentClaims > 0 || log.oldStartIndex !== undefined) return undefined
    const [first] = entries
    if (first === undefined || !isAppendable(request, log.nextRoll())) return undefined
    if (catchUpEntries(log, log.settled.index, first.index - 1) === undefined) return undefined
    const last = log.segmentList.at(-1)
    const segment = last === undefined || last.ended ? emptySegment(log.folder, log.settled) : last
    const appender = new SegmentAppender(log, segment, this.#shared)
    log.appendingFrom = segment.firstIndex
    this.#writing.set(log, appender)
    this.#all.add(appender)
    this.#tickLater()
    return appender
  }

  #isWorthAppending(log: ShardLogState, bytes: number): boolean {
    if (bytes >= largeBytes) this.#count(log, bytes)
    else if (!this.#options.settings.probe.provoke('storage.append-small')) return false
    return this.#mayAppend
  }

  get #mayAppend(): boolean {
    const { segmentActor, settings } = this.#options
    if (segmentActor.level < sizeLevel || this.#isPaused || this.#closing !== undefined)
      return false
    let unlistedBytes = 0
    for (const appender of this.#all) unlistedBytes += appender.unlistedBytes
    return unlistedBytes < settings.unmovedBytesMax / 4
  }

  /** Counts a large write, and returns the size of the log's recent ones. */
  #count(log: ShardLogState, bytes: number): number {
    const recentBytes = (this.#recentBytes.get(log) ?? 0) + bytes
    this.#recentBytes.set(log, recentBytes)
    this.#tickLater()
    return recentBytes
  }

  /** Lists the segments once half a WAL file's worth of bytes is waiting, or half of what may stay unlisted. */
  #appended(): void {
    const { probe, walFileBytes, unmovedBytesMax } = this.#options.settings
    let listableBytes = 0
    for (const appender of this.#all) listableBytes += appender.listableBytes
    const isDue = listableBytes >= Math.min(walFileBytes / 2, unmovedBytesMax / 8)
    if (isDue || probe.provoke('storage.appender-hurried')) this.listAll()
  }

  #tickLater(): void {
    if (this.#isTicking) return
    this.#isTicking = true
    this.#context.setTimer('tick', tickMs, { type: 'tick' })
  }

  #tick(): void {
    const { probe } = this.#options.settings
    const nowMs = this.#context.clock.monotonicMs()
    this.#isTicking = false
    this.#isPaused = false
    for (const [log, appender] of this.#writing) {
      const isIdle = !appender.isWriting && nowMs - appender.writtenMs >= tickMs
      if (isIdle || probe.provoke('storage.appender-hurried')) appender.stop()
      else if ((this.#recentBytes.get(log) ?? 0) < calmBytes) appender.finish()
      else appender.checkPlace()
    }
    for (const [log, bytes] of this.#recentBytes) {
      if (bytes < largeBytes) this.#recentBytes.delete(log)
      else this.#recentBytes.set(log, bytes / 2)
    }
    this.#closeWaiting()
    if (this.#all.size > 0 || this.#recentBytes.size > 0) this.#tickLater()
  }

  #failed(log: ShardLogState, error: Error): void {
    this.#isPaused = true
    // A full disk is reported by the moves, which take over, and a dropped replica's files are expected to be gone.
    const isFull = error instanceof DiskError && error.code === 'ENOSPC'
    if (!isFull && !log.dropped) this.#options.workFailed(error)
  }

  #released(log: ShardLogState): void {
    log.appendingFrom = undefined
    this.#writing.delete(log)
  }

  #closed(forget: () => void): void {
    forget()
    this.#options.segments.reply({ type: 'work' })
    this.#finishClosing()
  }

  #finishClosing(): void {
    const done = this.#closing
    if (done === undefined || this.#all.size > 0 || this.#interrupted.size > 0) return
    this.#closing = () => {}
    done()
  }

  /**
   * Closes the interrupted appenders, unless their copies would need a WAL file that does not exist yet. On a full disk,
   * every other write would wait behind those copies, even one that lets retention free space.
   */
  #closeWaiting(): void {
    const { walFiles } = this.#options
    const logs = [...this.#waiting]
    const bytes = logs.reduce((sum, { tailBytes }) => sum + tailBytes, 0)
    if (logs.length > 0 && !walFiles.hasSpare && 2 * bytes > walFiles.current.remainingBytes) {
      this.#tickLater()
      return
    }
    this.#waiting.clear()
    for (const log of logs) this.#closeInterrupted(log, this.#interrupted.get(log) ?? [])
  }

  /** Copies the entries that start-up has read from these files into the WAL, and then ends or deletes the files. */
  #closeInterrupted(log: ShardLogState, referenced: readonly number[]): void {
    const { manifest, continueWith, removeUnlisted } = this.#shared
    const { epoch } = log
    const listed = log.segmentList.filter(({ firstIndex }) => referenced.includes(firstIndex))
    const unlisted = referenced.filter((index) => listed.every((each) => each.firstIndex !== index))
    const removeNext = (): void => {
      const index = unlisted.pop()
      if (index !== undefined) removeUnlisted(segmentPath(log.folder, index), removeNext)
      else {
        this.#released(log)
        this.#closed(() => this.#interrupted.delete(log))
      }
    }
    copyReferenced(log, this.#shared, () => {
      for (const segment of listed) segment.ended = true
      const moved = listed.map((segment) => ({ state: segment.state() }))
      if (moved.length === 0) removeNext()
      else {
        manifest.reply({
          type: 'change',
          change: (found) => withMoved(found, [{ log, epoch, moved }]),
          done: () => continueWith(removeNext),
        })
      }
    })
  }
}
