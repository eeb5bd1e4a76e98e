// Appends one log's large writes to its open segment, and passes all of the log's requests on to the WAL in their
// original order. An appender serves one segment file, and closes when that segment ends, the log is idle or anything
// unusual happens. README.md has the steps and the invariants. It runs in the actor of appenders.ts.

import { invariant } from '../../observe/invariants.ts'
import type { IoGate } from '../../scheduling/io-gate.ts'
import type { ManifestSegment } from '../folder/manifest.ts'
import { type LogEntry, sizeOfEntries } from '../log/log-entry.ts'
import type { Segment } from '../log-files/segment.ts'
import type { ShardLogState } from '../shard-log/shard-log.ts'
import { inSegment } from '../shard-log/tail.ts'
import type { WalRequest } from '../wal/wal.ts'
import { catchUpEntries, isAppendable } from './appendable.ts'
import { AppendedFile, type AppendedFileOptions, type AppendedWrite } from './appended-file.ts'
import { isStale } from './manifest-changes.ts'
import {
  listSegments,
  type SegmentListing,
  type UnlistedOptions,
  UnlistedWrites,
} from './unlisted-writes.ts'

export interface AppenderOptions extends AppendedFileOptions, UnlistedOptions {
  /** Limits the number of appends in progress. */
  readonly gate: IoGate
  readonly toWal: (request: WalRequest) => void
  readonly monotonicMs: () => number
  /** Returns true if entries of this size should be appended now, instead of being written to the WAL. */
  readonly isWorthAppending: (log: ShardLogState, bytes: number) => boolean
  readonly copyForward: (log: ShardLogState, from: number, to: number, written: () => void) => void
  /** Deletes a file that no manifest lists. */
  readonly removeUnlisted: (path: string, done: () => void) => void
  readonly failed: (log: ShardLogState, error: Error) => void
  /** Reports that the unlisted part of the file has grown. */
  readonly appended: () => void
  /** Reports that the appender no longer writes, so that a move or another appender may continue the log. */
  readonly released: (appender: SegmentAppender) => void
  /** Reports that the manifest lists the appender's final state. */
  readonly closed: (appender: SegmentAppender) => void
}

/** The position from which nothing is appended. A reference has 32 bits for its position. */
const positionMax = 2 ** 31

export class SegmentAppender {
  readonly log: ShardLogState
  /** True from the moment that a write waits for the gate until it has ended. */
  isWriting = false
  /** The monotonic time at which the write in progress has passed the gate, or undefined if there is none. */
  writingSinceMs: number | undefined
  /** The monotonic time at which the last write ended. */
  writtenMs: number
  readonly #options: AppenderOptions
  readonly #file: AppendedFile
  readonly #writes: UnlistedWrites
  /** The requests that wait for the write in progress, or for the gate. */
  readonly #queue: WalRequest[] = []
  /** A `finishing` appender takes no more entries, and closes once its writes are settled. A `stopped` one does not wait for that. */
  #phase: 'open' | 'finishing' | 'stopped' | 'closing' = 'open'
  #hasFailed = false
  /** The newest state that an index block on disk proves to be committed, unless it has been given to the manifest. */
  #confirmed: ManifestSegment | undefined

  /** `segment` must end at `log.settled`, and may be an empty one. */
  constructor(log: ShardLogState, segment: Segment, options: AppenderOptions) {
    this.log = log
    this.#options = options
    this.#file = new AppendedFile(log, segment, options)
    this.#writes = new UnlistedWrites(log, segment, options)
    this.writtenMs = options.monotonicMs()
  }

  /** The size of what has been appended, but is not listed in the manifests. */
  get unlistedBytes(): number {
    return this.#file.position - this.#writes.listedBytes
  }

  /** The part of `unlistedBytes` that `takeListing` would return. */
  get listableBytes(): number {
    return this.#confirmed === undefined ? 0 : this.#confirmed.sizeBytes - this.#writes.listedBytes
  }

  add(request: WalRequest): void {
    this.#queue.push(request)
    this.#next()
  }

  /** Settles the writes that have been committed, and closes the appender if that is due. */
  advance(): void {
    if (this.#phase === 'closing') return
    const { log } = this
    this.#writes.settle()
    if (this.isWriting) return
    const [roll = Number.POSITIVE_INFINITY] = log.rolls
    const isAtRoll = this.#file.segment.ended || roll <= Math.min(log.commitIndex, log.durableIndex)
    const isFinished = this.#phase === 'finishing' && this.#writes.unsettled.length === 0
    const isOutdated = !this.#writes.isInLog(this.#file.last)
    if (!isAtRoll && !isFinished && !isOutdated && this.#phase !== 'stopped') return
    this.#phase = 'closing'
    this.#options.continueWith(() => this.#close())
  }

  /** Closes the appender once its writes are settled. */
  finish(): void {
    if (this.#phase === 'open') this.#phase = 'finishing'
    this.advance()
  }

  /** Closes the appender as soon as the write in progress has ended. */
  stop(): void {
    if (this.#phase === 'closing') return
    this.#phase = 'stopped'
    this.advance()
  }

  /** Stops the appender if its file is no longer in the data directory, so that no more entries are lost with it. */
  checkPlace(): void {
    if (this.#phase !== 'closing') this.#file.checkPlace(() => this.stop())
  }

  /** Returns as much of the segment as the manifest may list, if that has grown since the last call. */
  takeListing(): SegmentListing | undefined {
    const state = this.#confirmed
    this.#confirmed = undefined
    return state === undefined || this.#phase === 'closing'
      ? undefined
      : { writes: this.#writes, state }
  }

  /** Passes the waiting requests to the WAL, up to the first ones that are worth appending. */
  #next(): void {
    const { gate, continueWith, isWorthAppending } = this.#options
    while (!this.isWriting && this.#queue.length > 0) {
      const requests = this.#appendable()
      if (requests.length > 0 && isWorthAppending(this.log, sizeOfRequests(requests))) {
        this.isWriting = true
        gate.run((release) => continueWith(() => this.#write(release)))
      } else this.#passOn(Math.max(requests.length, 1))
    }
    this.advance()
  }

  #passOn(count: number): void {
    for (const request of this.#queue.splice(0, count)) this.#options.toWal(request)
  }

  /** Returns the first waiting requests, as far as one write could append them. */
  #appendable(): WalRequest[] {
    const requests: WalRequest[] = []
    if (this.#phase !== 'open' || this.#file.segment.ended) return requests
    const lastIndex = this.log.nextRoll()
    let bytes = 0
    for (const request of this.#queue) {
      if (bytes >= this.#options.settings.walBatchBytesMax) break
      if (!isAppendable(request, lastIndex)) break
      requests.push(request)
      bytes += sizeOfEntries(request.entries)
    }
    return requests
  }

  #write(release: () => void): void {
    // More requests may have arrived while this write waited for the gate, and the log may have been truncated.
    const requests = this.#appendable()
    const firstIndex = requests[0]?.entries[0]?.index
    const earlier = firstIndex === undefined ? undefined : this.#entriesUpTo(firstIndex - 1)
    const ended = (): void => {
      release()
      this.isWriting = false
      this.writingSinceMs = undefined
      this.writtenMs = this.#options.monotonicMs()
      this.#next()
    }
    if (earlier === undefined) {
      if (firstIndex !== undefined) this.finish()
      ended()
      return
    }
    this.writingSinceMs = this.#options.monotonicMs()
    const confirmed = this.#writes.settled
    const entries = [...earlier, ...requests.flatMap((request) => request.entries)]
    this.#file.write(entries, this.log.settled.index, (write) => {
      if (write instanceof Error) this.#fail(write)
      else {
        this.#refer(requests.length, write.position + sizeOfEntries(earlier))
        this.#writes.unsettled.push(write)
        if (confirmed !== undefined && confirmed.sizeBytes > this.#writes.listedBytes)
          this.#confirmed = confirmed
        this.#options.appended()
      }
      ended()
    })
  }

  /** Passes the first waiting requests to the WAL as references. Their entries start at `from` in the file. */
  #refer(count: number, from: number): void {
    const { toWal, settings } = this.#options
    settings.probe.reached('storage.appended')
    let position = from
    for (const request of this.#queue.splice(0, count)) {
      const stored = { segmentIndex: this.#file.segment.firstIndex, position }
      toWal({ ...request, stored })
      position += sizeOfEntries(request.entries)
    }
  }

  /** Returns the entries after those in the file up to `index`, or undefined if they cannot be appended. */
  #entriesUpTo(index: number): readonly LogEntry[] | undefined {
    const { last, position } = this.#file
    if (position >= positionMax || !this.#writes.isInLog(last)) return undefined
    return catchUpEntries(this.log, last.index, index)
  }

  #fail(error: Error): void {
    this.#hasFailed = true
    if (this.#phase !== 'closing') this.#phase = 'stopped'
    this.#options.failed(this.log, error)
  }

  #close(): void {
    const writes = this.#writes
    const { gate, continueWith } = this.#options
    const confirm = (): void => gate.run((release) => continueWith(() => this.#confirm(release)))
    if (writes.unsettled.length === 0 && !isStale(writes)) confirm()
    else copyReferenced(this.log, this.#options, confirm)
  }

  /**
   * Writes the last index block, which proves that all settled entries are committed. If the segment is due to end,
   * the write includes its remaining entries.
   */
  #confirm(release: () => void): void {
    const { log } = this
    const writes = this.#writes
    if (writes.settled === undefined || this.#hasFailed || isStale(writes)) {
      release()
      this.#handOver()
      return
    }
    const hasSurplus = writes.unsettled.length > 0
    const [roll = Number.POSITIVE_INFINITY] = log.rolls
    const isDue = !this.#file.segment.ended && roll <= Math.min(log.commitIndex, log.durableIndex)
    const entries = (isDue && !hasSurplus ? this.#entriesUpTo(roll) : undefined) ?? []
    this.#file.write(entries, entries.at(-1)?.index ?? log.settled.index, (write) => {
      release()
      if (write instanceof Error) this.#fail(write)
      else if (!hasSurplus) this.#settleLast(write)
      this.#handOver()
    })
  }

  #settleLast(write: AppendedWrite): void {
    this.#writes.unsettled.push(write)
    this.#writes.settle()
  }

  /** Gives the final state of the segment to the manifest, or deletes a file of which nothing is settled. */
  #handOver(): void {
    const { released, closed, removeUnlisted } = this.#options
    const writes = this.#writes
    const { segment } = this.#file
    this.#file.close()
    const finish = (): void =>
      this.log.owner.whenPersisted(() => {
        writes.releaseWal(Number.POSITIVE_INFINITY)
        closed(this)
      })
    if (segment.sizeBytes === 0) {
      removeUnlisted(segment.path, () => {
        released(this)
        finish()
      })
      return
    }
    // Bytes after the segment's end are never overwritten, because they may hold the proof that it is committed.
    segment.ended ||= this.#file.position > segment.sizeBytes
    if (writes.settled === undefined && !segment.ended) finish()
    else listSegments([{ writes, state: segment.state() }], this.#options, finish)
    released(this)
  }
}

/**
 * Copies the unsettled entries to which the WAL only refers into the WAL. `done` is called once start-up no longer needs
 * any bytes after the end of the log's segments, not even those of entries that have just been truncated.
 */
export function copyReferenced(
  log: ShardLogState,
  {
    copyForward,
    continueWith,
    settings,
  }: Pick<AppenderOptions, 'copyForward' | 'continueWith' | 'settings'>,
  done: () => void,
): void {
  const afterPersisted = (run: () => void): void => log.owner.whenPersisted(() => continueWith(run))
  // The first wait lets all references reach the WAL, which marks their entries.
  afterPersisted(() => {
    const indexes: number[] = []
    for (let index = log.settled.index + 1; index <= log.lastIndex && !log.dropped; index += 1)
      if (log.tail.at(index).position === inSegment) indexes.push(index)
    const [from, to] = [indexes[0], indexes.at(-1)]
    if (from === undefined || to === undefined) afterPersisted(done)
    else {
      invariant(from >= log.cachedFrom, 'a referenced entry stays in memory until it is settled')
      settings.probe.reached('storage.appended-copied')
      copyForward(log, from, to, () => afterPersisted(done))
    }
  })
}

function sizeOfRequests(requests: readonly WalRequest[]): number {
  return requests.reduce((sum, { entries }) => sum + sizeOfEntries(entries), 0)
}
