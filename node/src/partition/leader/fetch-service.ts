// Serves the readers of a partition at its leader. Committed records are returned immediately, and a fetch at
// the high watermark becomes a long poll. Replies contain whole record batches as they are stored, without
// decoding them.

import type { Chunks, ErrorCode, FetchReply, FetchRequest } from '@quorate/protocol'
import { gapText } from '@quorate/protocol/private'
import { limits } from '../../limits/limits.ts'
import { batchesOf, readableOf } from '../../storage/log/compound-entry.ts'
import type { LogEntry } from '../../storage/log/log-entry.ts'
import { type FetchCommand, refusedFetch } from '../interface/partition-message.ts'
import { kept } from '../parts/kept.ts'
import { AppendWatchers } from '../reading/append-watchers.ts'
import { readBatches } from '../reading/kept-reads.ts'
import { readFailure } from '../reading/log-reads.ts'
import type { LeaderAddress, LeaderContext, LeaderService } from '../service/leader-service.ts'

export class FetchService implements LeaderService {
  readonly watchers: AppendWatchers = new AppendWatchers()
  readonly #leadership: LeaderContext
  readonly #queue = new FetchQueue((fetch) => this.#abandoned(fetch))
  /** Fetches that arrived before this leader was ready to serve. */
  #early: FetchCommand[] = []
  #closed = false
  #next: LeaderAddress | undefined

  constructor(leadership: LeaderContext) {
    this.#leadership = leadership
  }

  fetch(command: FetchCommand): void {
    const { machine, clock, probe, admission } = this.#leadership
    if (admission === undefined) {
      probe.reached('partition.fetch-before-serving')
      if (this.#early.length < limits.waitingFetchesMax) this.#early.push(command)
      else command.respond(this.#emptyReply('QUORATE_OVERLOADED'))
      return
    }
    const { offset, waitMs } = command.request
    const gap = machine.gaps.around(offset)
    if (gap !== undefined) {
      // Clients report `logStartOffset` as the place where reading can continue, or skip to it.
      const logStartOffset = Math.max(machine.gaps.after(offset), machine.readableFrom)
      const refusal = this.#emptyReply('QUORATE_OFFSET_OUT_OF_RANGE', gapText(gap))
      command.respond({ ...refusal, logStartOffset })
      return
    }
    const next = machine.gaps.after(offset)
    if (next !== offset) {
      this.fetch({ ...command, request: { ...command.request, offset: next } })
      return
    }
    const decision = decideFetch({
      offset,
      logStartOffset: machine.readableFrom,
      highWatermark: machine.nextOffset,
      logEndOffset: admission.nextOffset,
    })
    if (decision === 'out-of-range') {
      command.respond(this.#emptyReply('QUORATE_OFFSET_OUT_OF_RANGE'))
    } else if (decision === 'serve') {
      this.#serve(command)
    } else if (waitMs <= 0 || this.#queue.size >= limits.waitingFetchesMax) {
      command.respond(this.#emptyReply())
    } else {
      const isShort = probe.provoke('partition.fetch-ends-early')
      const untilMs = clock.monotonicMs() + (isShort ? 1 : Math.min(waitMs, limits.fetchWaitMsMax))
      this.#queue.wait(command, untilMs)
      this.#leadership.wakeAt(untilMs)
    }
  }

  begun(): void {
    const early = this.#early
    this.#early = []
    for (const fetch of early) this.fetch(fetch)
  }

  applied(entries: readonly LogEntry[]): void {
    this.watchers.applied(entries)
    const { nextOffset } = this.#leadership.machine
    for (const fetch of this.#queue.takeServable(nextOffset)) this.#serve(fetch)
  }

  woken(): void {
    const nowMs = this.#leadership.clock.monotonicMs()
    for (const fetch of this.#queue.takeExpired(nowMs)) fetch.respond(this.#emptyReply())
    if (this.#queue.size > 0) this.#leadership.wakeAt(this.#queue.deadlineMs)
  }

  close(leader: LeaderAddress | undefined): void {
    this.#closed = true
    this.#next = leader
    const waiting = [...this.#early, ...this.#queue.takeAll()]
    this.#early = []
    for (const fetch of waiting) fetch.respond(refusedFetch(leader))
    this.watchers.close()
  }

  /** Answers a waiting fetch whose connection has closed. Until it is answered, the listener counts it as in flight. */
  #abandoned(fetch: FetchCommand): void {
    this.#leadership.runLater(() => {
      if (this.#queue.remove(fetch)) fetch.respond(this.#emptyReply())
    })
  }

  #serve(command: FetchCommand): void {
    const { host, machine, runLater } = this.#leadership
    const { offset, maxBytes } = command.request
    const bytes = Math.max(1, Math.min(maxBytes, limits.fetchReplyBytesMax))
    if (offset < machine.part(kept).end) {
      readBatches(this.#leadership, offset, bytes, (error, batches) =>
        this.#answer(
          command,
          error,
          batches.map(({ payload }) => payload),
        ),
      )
      return
    }
    const answer = (error: Error | undefined, entries: readonly LogEntry[]): void => {
      // Compaction may have covered the records and deleted their segment during the read.
      if (error !== undefined && offset < machine.part(kept).end) this.#serve(command)
      else
        this.#answer(
          command,
          error,
          entries.flatMap((entry) => readableFrom(entry, offset)),
        )
    }
    let inline = true
    const limit = { index: host.applied, bytes, allocate: command.allocate }
    host.log.read({ offset }, limit, (error, _previous, entries) => {
      if (inline) answer(error, entries)
      else runLater(() => answer(error, entries))
    })
    inline = false
  }

  #answer(command: FetchCommand, error: Error | undefined, batches: readonly Chunks[]): void {
    const { machine, host, probe } = this.#leadership
    if (this.#closed) command.respond(refusedFetch(this.#next))
    else if (error === undefined) command.respond(this.#recordsReply(batches, command.request))
    else if (command.request.offset < machine.readableFrom) {
      // Retention deleted the records while they were being read.
      probe.reached('partition.retired-while-read')
      command.respond(this.#emptyReply('QUORATE_OFFSET_OUT_OF_RANGE'))
    } else command.respond(this.#emptyReply(readFailure(error, host), error.message))
  }

  #recordsReply(read: readonly Chunks[], { maxBytes }: FetchRequest): FetchReply {
    const isShort = this.#leadership.probe.provoke('partition.fetch-short')
    const bytesMax = isShort ? 1 : Math.min(maxBytes, limits.fetchReplyBytesMax)
    const pieces: Uint8Array[] = []
    let byteLength = 0
    for (const batches of read) {
      if (byteLength > 0 && byteLength + batches.byteLength > bytesMax) break
      for (const piece of batches.pieces) pieces.push(piece)
      byteLength += batches.byteLength
    }
    return { ...this.#emptyReply(), batches: { pieces, byteLength } }
  }

  #emptyReply(error?: ErrorCode, detail?: string): FetchReply {
    const { nextOffset, readableFrom: logStartOffset } = this.#leadership.machine
    return {
      ...(error === undefined ? {} : { error }),
      ...(detail === undefined ? {} : { detail }),
      highWatermark: nextOffset,
      logStartOffset,
      batches: { pieces: [], byteLength: 0 },
    }
  }
}

/** Returns the entry's readable batches, starting with the one that contains the offset. */
function readableFrom(entry: LogEntry, offset: number): Chunks[] {
  if (entry.baseOffset >= offset) return [readableOf(entry)]
  return batchesOf(entry).flatMap(({ nextOffset, payload }) =>
    nextOffset > offset ? [payload] : [],
  )
}

interface FetchPosition {
  readonly offset: number
  /** First offset that can be read. */
  readonly logStartOffset: number
  /** Offset after the last committed record. */
  readonly highWatermark: number
  /** Offset after the last record in the leader's log. */
  readonly logEndOffset: number
}

type FetchDecision = 'serve' | 'wait' | 'out-of-range'

/**
 * Decides what a leader does with a fetch. A reader sees only committed records. An offset between the
 * high watermark and the end of the log may yet be committed, so a fetch there waits instead of
 * failing.
 */
export function decideFetch(position: FetchPosition): FetchDecision {
  const { offset, logStartOffset, highWatermark, logEndOffset } = position
  if (offset < logStartOffset || offset > logEndOffset) return 'out-of-range'
  return offset < highWatermark ? 'serve' : 'wait'
}

interface Waiting {
  readonly fetch: FetchCommand
  readonly untilMs: number
  stopWatching(): void
}

const nobody: readonly FetchCommand[] = []

/**
 * The long polls of one partition. A fetch waits here until records are committed, it times out or
 * its connection closes.
 */
export class FetchQueue {
  readonly #waiting = new Map<FetchCommand, Waiting>()
  readonly #abandoned: (fetch: FetchCommand) => void
  #deadlineMs = Number.POSITIVE_INFINITY

  /** `abandoned` is called, from outside the partition actor, when the connection of a waiting fetch closes. */
  constructor(abandoned: (fetch: FetchCommand) => void) {
    this.#abandoned = abandoned
  }

  get size(): number {
    return this.#waiting.size
  }

  wait(fetch: FetchCommand, untilMs: number): void {
    const stopWatching = fetch.caller.whenClosed(() => this.#abandoned(fetch))
    this.#waiting.set(fetch, { fetch, untilMs, stopWatching })
    if (untilMs < this.#deadlineMs) this.#deadlineMs = untilMs
  }

  /** Removes a fetch. Returns false if it was not waiting here. */
  remove(fetch: FetchCommand): boolean {
    this.#waiting.get(fetch)?.stopWatching()
    return this.#waiting.delete(fetch)
  }

  /** No waiting fetch times out before this time. */
  get deadlineMs(): number {
    return this.#deadlineMs
  }

  takeExpired(nowMs: number): readonly FetchCommand[] {
    if (nowMs < this.#deadlineMs) return nobody
    return this.#take(({ untilMs }) => untilMs <= nowMs)
  }

  /** Removes and returns the fetches whose offset is now below the high watermark. */
  takeServable(highWatermark: number): readonly FetchCommand[] {
    if (this.#waiting.size === 0) return nobody
    return this.#take(({ fetch }) => fetch.request.offset < highWatermark)
  }

  takeAll(): readonly FetchCommand[] {
    return this.#take(() => true)
  }

  #take(wanted: (waiting: Waiting) => boolean): readonly FetchCommand[] {
    const taken: FetchCommand[] = []
    let deadlineMs = Number.POSITIVE_INFINITY
    for (const waiting of this.#waiting.values()) {
      if (wanted(waiting)) taken.push(waiting.fetch)
      else deadlineMs = Math.min(deadlineMs, waiting.untilMs)
    }
    for (const fetch of taken) this.remove(fetch)
    this.#deadlineMs = deadlineMs
    return taken
  }
}
