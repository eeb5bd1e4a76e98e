// Long polls of one partition: fetches at the high watermark wait here until records are committed,
// their time is over or their connection closes. Knows nothing of the log; fetch-service.ts answers
// what is taken out.
import type { FetchCommand } from './partition-message.ts'

interface Waiting {
  readonly fetch: FetchCommand
  readonly untilMs: number
  stopWatching(): void
}

const nobody: readonly FetchCommand[] = []

export class FetchQueue {
  readonly #waiting = new Map<FetchCommand, Waiting>()
  readonly #abandoned: (fetch: FetchCommand) => void
  #deadlineMs = Number.POSITIVE_INFINITY

  /** `abandoned`: the connection of a fetch that waits has closed; called in the door's turn. */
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

  /** False when it does not wait here. */
  remove(fetch: FetchCommand): boolean {
    this.#waiting.get(fetch)?.stopWatching()
    return this.#waiting.delete(fetch)
  }

  /** No waiting fetch must be answered before this time. */
  get deadlineMs(): number {
    return this.#deadlineMs
  }

  takeExpired(nowMs: number): readonly FetchCommand[] {
    if (nowMs < this.#deadlineMs) return nobody
    return this.#take(({ untilMs }) => untilMs <= nowMs)
  }

  /** Fetches that records below the high watermark can answer now. */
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
