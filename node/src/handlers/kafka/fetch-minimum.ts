// Makes a Fetch wait for `fetch.min.bytes`. The request reads its partitions once, to learn how much they have. It then
// only counts the bytes that are appended, and holds no records while it waits.

import { type Chunks, splitBatches } from '@quorate/protocol'
import type { Caller } from '../../api/caller.ts'
import type { LogBrowser } from '../../partition/reading/log-browser.ts'
import { race, Signal, sleep, type Task } from '../../scheduling/task.ts'

interface WatchedSource {
  readonly log: LogBrowser
  readonly offset: number
  readonly maxBytes: number
}

interface Tally {
  /** The partition's end when the counting began. Records from there on are counted when they are appended. */
  readonly endOffset: number
  readonly source: WatchedSource
  byteLength: number
}

/**
 * Counts the bytes that are available to one request. They are enough once they reach the minimum, or once a partition
 * has more than the response can take from it. Waiting any longer would slow down a consumer that has a backlog.
 */
export class AvailableBytes {
  readonly #tallies = new Map<WatchedSource, Tally>()
  readonly #stops: (() => void)[] = []
  readonly #enough = new Signal()
  #missingBytes: number

  /** Starts counting. Create it before the partitions are read, and call `stop` in the end. */
  constructor(caller: Caller, sources: readonly WatchedSource[], minBytes: number) {
    this.#missingBytes = minBytes
    const ended = (): void => this.#enough.fire()
    this.#stops.push(caller.whenClosed(ended))
    for (const source of sources) {
      const tally = { source, endOffset: source.log.endOffset, byteLength: 0 }
      this.#tallies.set(source, tally)
      this.#stops.push(source.log.watch({ appended: (bytes) => this.#add(tally, bytes), ended }))
    }
  }

  /** True if the request should wait no longer. That includes the end of a leadership or of the connection. */
  get isEnough(): boolean {
    return this.#enough.hasFired
  }

  /** Counts the records that the response has room for in one partition. */
  noteRead(source: WatchedSource, records: Chunks): void {
    const tally = this.#tallies.get(source)
    if (tally === undefined || this.isEnough) return
    let nextOffset = source.offset
    for (const { header } of splitBatches(records)) {
      if (header.baseOffset < tally.endOffset) this.#add(tally, header.byteLength)
      nextOffset = header.baseOffset + header.lastOffsetDelta + 1
    }
    if (source.log.gaps.after(nextOffset) < tally.endOffset) this.#enough.fire()
  }

  /** Waits until there are enough bytes, but at most for `waitMs`. */
  wait(waitMs: number): Task {
    return race<void>(this.#enough.wait(), sleep(waitMs))
  }

  stop(): void {
    for (const stop of this.#stops.splice(0)) stop()
    this.#tallies.clear()
  }

  #add(tally: Tally, byteLength: number): void {
    tally.byteLength += byteLength
    this.#missingBytes -= byteLength
    if (this.#missingBytes <= 0 || tally.byteLength >= tally.source.maxBytes) this.#enough.fire()
  }
}
