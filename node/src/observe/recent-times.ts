// How long something that is done again and again has taken of late: a write to disk, a commit. One at a
// time is measured. The median of a few, so that one slow case says nothing. Asked by `quorate doctor`.

const [keptMax, keptMin] = [5, 3]
const keptMs = 30_000
/** One that has not ended after so long speaks for itself. */
const stallMs = 2000

export class RecentTimes {
  /** Of the one that is being measured. */
  sinceMs: number | undefined
  readonly #endMs: number[] = []
  readonly #tookMs: number[] = []
  #count = 0

  end(nowMs: number): void {
    if (this.sinceMs === undefined) return
    this.#endMs[this.#count % keptMax] = nowMs
    this.#tookMs[this.#count % keptMax] = nowMs - this.sinceMs
    this.#count += 1
    this.sinceMs = undefined
  }

  /** Undefined when too few have ended lately. */
  typicalMs(nowMs: number): number | undefined {
    const waitedMs = nowMs - (this.sinceMs ?? nowMs)
    if (waitedMs >= stallMs) return waitedMs
    const recent = this.#tookMs.filter((_tookMs, at) => nowMs - this.#endMs[at]! < keptMs)
    recent.sort((one, other) => one - other)
    return recent.length < keptMin ? undefined : recent[(recent.length - 1) >> 1]
  }
}
