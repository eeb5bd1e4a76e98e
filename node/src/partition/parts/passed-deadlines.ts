// Tracks which transaction deadlines have passed in a partition. A passed deadline must stay passed, or a late
// request could commit a transaction that was dropped. Deadlines are not compared with log time, which never
// goes back: after one timestamp years ahead, every transaction would abort for years. Instead the log records
// cluster time, which may go back, and this class remembers the spans of time that have already passed. The
// value is immutable, and is stored as a big-endian row of decisions.ts:
//
//   passed = now:uint64 count:uint16 *(from:uint64 to:uint64)
import { deadlineOf } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { outOfBounds } from '../../observe/invariants.ts'
import type { HeldChange } from './held-change.ts'
import type { RowFormat } from './tabled-part.ts'

/** A span of time that includes both ends. */
type Span = readonly [fromMs: number, toMs: number]

/**
 * The maximum time for which a transaction must be remembered after its request: the furthest allowed deadline
 * plus `commitMemoryMs`.
 */
const reachMs = limits.deadlineAheadMsMax + limits.commitMemoryMs
/**
 * The maximum number of time spans to keep. A new span begins after each long idle period. All replicas must
 * use the same value.
 */
const spansMax = 8

export class PassedDeadlines {
  static readonly none: PassedDeadlines = new PassedDeadlines(0, [])
  /** The cluster time that the log recorded last. A small step backwards does not change it. */
  readonly nowMs: number
  /**
   * The spans of cluster time whose deadlines have passed. Invariant: they are sorted and disjoint, and never
   * shrink.
   */
  readonly spans: readonly Span[]

  constructor(nowMs: number, spans: readonly Span[]) {
    this.nowMs = nowMs
    this.spans = spans
  }

  has(id: string): boolean {
    return this.lateMs(id) >= 0
  }

  /** Returns how long ago the deadline passed, or −1 if it has not. The result never decreases. */
  lateMs(id: string): number {
    const deadlineMs = deadlineOf(id)
    for (const span of this.spans) {
      if (deadlineMs >= span[0] && deadlineMs <= span[1]) return span[1] - deadlineMs
    }
    return -1
  }

  after(change: HeldChange): PassedDeadlines {
    if (change.kind === 'time') return this.at(change.nowMs)
    if (change.kind !== 'expire') return this
    const fromMs = deadlineOf(change.id)
    const toMs = Math.max(fromMs, Math.min(this.nowMs, fromMs + limits.commitMemoryMs))
    return joined(this, this.nowMs, [fromMs, toMs])
  }

  /**
   * Returns the state at this cluster time. After a large jump, most skipped deadlines do not count as
   * passed, because the clock may jump back.
   */
  at(nowMs: number): PassedDeadlines {
    const lastMs = this.nowMs
    if (Math.abs(nowMs - lastMs) > reachMs) {
      return joined(this, nowMs, [lastMs, lastMs + reachMs], [nowMs, nowMs])
    }
    return nowMs > lastMs ? joined(this, nowMs, [lastMs, nowMs]) : this
  }
}

/**
 * Returns the state with these time spans added. This is not a private method, because TypeScript 7
 * initialises the static `none` before the class exists if a private method names the class.
 */
function joined(before: PassedDeadlines, nowMs: number, ...added: Span[]): PassedDeadlines {
  const spans: Span[] = []
  for (const span of [...before.spans, ...added].sort((one, other) => one[0] - other[0])) {
    const last = spans.at(-1)
    if (last === undefined || span[0] > last[1]) spans.push(span)
    else spans[spans.length - 1] = [last[0], Math.max(last[1], span[1])]
  }
  while (spans.length > spansMax) closeSmallestGap(spans, nowMs)
  return new PassedDeadlines(nowMs, spans)
}

/**
 * Merges the two closest spans. It never closes the gap after `nowMs`, which would mark upcoming deadlines as
 * passed.
 */
function closeSmallestGap(spans: Span[], nowMs: number): void {
  const next = spans.findLastIndex(([fromMs]) => fromMs <= nowMs)
  const gapsMs = spans
    .slice(1)
    .map(([fromMs], at) =>
      at === next ? Number.POSITIVE_INFINITY : fromMs - (spans[at] ?? outOfBounds())[1],
    )
  const at = gapsMs.indexOf(Math.min(...gapsMs))
  spans.splice(at, 2, [(spans[at] ?? outOfBounds())[0], (spans[at + 1] ?? outOfBounds())[1]])
}

/** Returns whether the deadline has passed, or is so far ahead that a clock must be wrong. */
export function isOutOfReach(id: string, nowMs: number): boolean {
  const leftMs = deadlineOf(id) - nowMs
  return leftMs <= 0 || leftMs > reachMs
}

export const passedFormat: RowFormat<0, PassedDeadlines> = {
  bytesOf: ({ spans }) => 10 + 16 * spans.length,
  write: (fields, _key, { nowMs, spans }) => {
    fields.uint64(nowMs)
    fields.list(spans, (into, [fromMs, toMs]) => {
      into.uint64(fromMs)
      into.uint64(toMs)
    })
  },
  read: (fields) => {
    const nowMs = fields.uint64()
    const spans = fields.list((from): Span => [from.uint64(), from.uint64()])
    return [0, new PassedDeadlines(nowMs, spans)]
  },
}
