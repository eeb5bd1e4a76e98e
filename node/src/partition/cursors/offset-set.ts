// An immutable set of offsets. It stores a floor below which all offsets are in the set, and spans (spans.ts)
// for the rest. Its size grows with the number of offsets that are missing, and not with the distance between
// them. A change returns a new set that shares the unchanged spans with the old one, which may still be in use,
// for example by a checkpoint that is being written.

import { invariant, outOfBounds, required } from '../../observe/invariants.ts'
import { firstThat } from '../tables/first-that.ts'
import {
  bitsOf,
  countBefore,
  countBelowIn,
  fullSpan,
  pageOf,
  pageOffsets,
  pageSpan,
  pageWords,
  plainSpansOf,
  type Span,
  SpanList,
  SpanSource,
} from './spans.ts'

/** A flat list of half-open ranges: from, to, from, to, … They are sorted, disjoint and not empty. */
export type Ranges = readonly number[]

/**
 * Two sets with the same offsets may divide them into spans differently, for example if one was read from a
 * checkpoint. Their counts are equal all the same, so replicated decisions may use those, but not `spans`.
 */
export class OffsetSet {
  /** The lowest offset that is not in the set. */
  readonly floor: number
  /** Invariant: the spans are sorted, and the first page has an offset above the floor. */
  readonly spans: readonly Span[]
  readonly size: number
  /** The number of partly filled pages. */
  readonly pages: number
  /** The number of partly filled pages that have a bitmap. */
  readonly bitmaps: number
  /** The number of offsets that are missing from the other partly filled pages. */
  readonly holes: number
  /** The number of runs of consecutive pages without a bitmap. */
  readonly runs: number
  /** The number of spans that `plainSpans` returns. */
  readonly plainCount: number

  constructor(floor: number, spans: readonly Span[] = []) {
    this.floor = floor
    this.spans = spans
    this.size = Math.min(floor, spans[0]?.from ?? floor)
    this.pages = 0
    this.bitmaps = 0
    this.holes = 0
    this.runs = 0
    this.plainCount = 0
    let runEnd = -1
    for (const span of spans) {
      this.size += span.count
      this.pages += span.pages
      this.holes += span.holes.length
      this.plainCount += span.plainCount
      if (span.bits !== undefined) this.bitmaps += 1
      else {
        if (span.from > runEnd) this.runs += 1
        runEnd = span.to
      }
    }
  }

  /** Returns the set that has exactly the offsets of these sorted spans, which must not include offset 0. */
  static of(spans: readonly Span[]): OffsetSet {
    const list = new SpanList()
    for (const span of spans) list.push(span)
    return new OffsetSet(0, list.spans)
  }

  /** One past the highest offset in the set. */
  get end(): number {
    const last = this.spans.at(-1)
    if (last === undefined) return this.floor
    if (last.bits === undefined) return this.endBelow(last.to)
    const word = last.bits.findLastIndex((bits) => bits !== 0)
    return (
      last.from + 32 * word + 32 - Math.clz32(required(last.bits[word], 'a span has an offset'))
    )
  }

  /** Returns one past the set's highest offset below `offset`, or 0 if it has none. */
  endBelow(offset: number): number {
    for (let at = firstThat(this.spans, ({ from }) => from >= offset) - 1; at >= 0; at -= 1) {
      const span = this.spans[at] ?? outOfBounds()
      let end = Math.min(span.to, offset)
      while (end > span.from && !hasIn(span, end - 1)) end -= 1
      if (end > span.from) return end
    }
    return Math.min(this.floor, offset)
  }

  has(offset: number): boolean {
    if (offset < this.floor) return true
    const span = this.#spanAt(offset)
    return span !== undefined && hasIn(span, offset)
  }

  /** Returns whether the page of `offset` lacks at most `pageHolesMax` offsets. It is false for pages below the floor. */
  isNearlyFullAt(offset: number): boolean {
    const span = this.#spanAt(offset)
    return span !== undefined && span.bits === undefined
  }

  #spanAt(offset: number): Span | undefined {
    const span = this.spans[firstThat(this.spans, ({ to }) => to > offset)]
    return span !== undefined && span.from <= offset ? span : undefined
  }

  /** Returns the first offset at or after `offset` that is not in the set. */
  nextMissing(offset: number): number {
    return nextMissing(this.spans, Math.max(offset, this.floor))
  }

  missingBelow(offset: number): number {
    if (offset <= this.floor) return 0
    return (
      offset - Math.min(this.floor, this.spans[0]?.from ?? offset) - countBelow(this.spans, offset)
    )
  }

  /** Returns one span for each partly filled page, and one for each run of full pages. */
  plainSpans(): Generator<Span> {
    return plainSpansOf(this.spans)
  }

  /** Returns the set's offsets from `from` up to `to`. It visits every bit of the bitmaps. */
  rangesBetween(from: number, to: number): Ranges {
    const ranges: number[] = []
    const add = (first: number, end: number): void => {
      const [low, high] = [Math.max(first, from), Math.min(end, to)]
      if (low >= high) return
      const before = ranges.at(-1)
      if (before === undefined || low > before) ranges.push(low, high)
      else ranges[ranges.length - 1] = Math.max(high, before)
    }
    add(0, this.floor)
    for (const span of this.spans.filter((each) => each.to > from && each.from < to)) {
      let first = span.from
      for (const end of span.bits === undefined ? [...span.holes, span.to] : []) {
        add(first, end)
        first = end + 1
      }
      for (let bit = 0; span.bits !== undefined && bit < pageOffsets; bit += 1) {
        if (hasIn(span, span.from + bit)) add(span.from + bit, span.from + bit + 1)
      }
    }
    return ranges
  }

  /** Returns the offsets from `from` up to `to` that are not in the set. It costs as much as `rangesBetween`. */
  gapsBetween(from: number, to: number): Ranges {
    const ends = [from, ...this.rangesBetween(from, to), to]
    const isGap = (at: number): boolean =>
      (ends[at] ?? outOfBounds()) < (ends[at + 1] ?? outOfBounds())
    return ends.filter((_end, at) => isGap(at - (at % 2)))
  }

  with(ranges: Ranges): OffsetSet {
    if (ranges.length === 0) return this
    const { floor } = this
    if (this.spans.length === 0 && ranges.length === 2 && (ranges[0] ?? outOfBounds()) <= floor) {
      return new OffsetSet(Math.max(floor, ranges[1] ?? outOfBounds()))
    }
    // The spans must have all offsets below the floor in the page that contains it, so that this page can become full.
    const editor = new Editor(this.spans, true)
    editor.change(pageOf(floor), floor)
    for (let at = 0; at < ranges.length; at += 2)
      editor.change(Math.max(ranges[at] ?? outOfBounds(), floor), ranges[at + 1] ?? outOfBounds())
    const spans = editor.finish()
    return above(nextMissing(spans, floor), spans)
  }

  without(ranges: Ranges): OffsetSet {
    if (ranges.length === 0) return this
    const floor = Math.min(this.floor, ranges[0] ?? outOfBounds())
    const whole = new Editor(this.spans, true)
    whole.change(pageOf(floor), this.floor)
    const editor = new Editor(whole.finish(), false)
    for (let at = 0; at < ranges.length; at += 2)
      editor.change(ranges[at] ?? outOfBounds(), ranges[at + 1] ?? outOfBounds())
    return above(floor, editor.finish())
  }

  checkInvariants(): void {
    invariant(this.nextMissing(this.floor) === this.floor, 'the floor is the first missing offset')
    let end = 0
    for (const { from, to } of this.spans) {
      invariant(end <= from && this.floor < to, 'spans rise and end above the floor')
      end = to
    }
  }
}

/** Converts offsets in any order to ranges. */
export function rangesOf(offsets: readonly number[]): Ranges {
  const ranges: number[] = []
  // Sorting integers is several times faster than sorting floating-point numbers.
  const areSmall = offsets.every((offset) => offset === (offset | 0))
  for (const offset of (areSmall ? new Int32Array(offsets) : new Float64Array(offsets)).sort()) {
    if (offset <= (ranges.at(-1) ?? -1)) ranges[ranges.length - 1] = offset + 1
    else ranges.push(offset, offset + 1)
  }
  return ranges
}

export function countIn(ranges: Ranges): number {
  return ranges.reduce((sum, end, at) => (at % 2 === 0 ? sum - end : sum + end), 0)
}

export function* offsetsOf(ranges: Ranges): Generator<number> {
  for (let at = 0; at < ranges.length; at += 2) {
    const end = ranges[at + 1] ?? outOfBounds()
    for (let offset = ranges[at] ?? outOfBounds(); offset < end; offset += 1) yield offset
  }
}

function hasIn({ from, bits, holes }: Span, offset: number): boolean {
  if (bits === undefined) return holes[countBefore(holes, offset)] !== offset
  return ((bits[(offset - from) >>> 5] ?? outOfBounds()) & (1 << (offset - from))) !== 0
}

/** Counts the offsets that the spans have below `offset`. */
function countBelow(spans: readonly Span[], offset: number): number {
  let count = 0
  for (const span of spans) {
    if (span.from >= offset) break
    count += span.to <= offset ? span.count : countBelowIn(span, offset)
  }
  return count
}

function nextMissing(spans: readonly Span[], offset: number): number {
  let next = offset
  for (let at = firstThat(spans, ({ to }) => to > offset); at < spans.length; at += 1) {
    const { from, to, bits, holes } = spans[at] ?? outOfBounds()
    if (from > next) break
    const hole = holes[countBefore(holes, next)]
    if (hole !== undefined) return hole
    for (let bit = next - from; bits !== undefined && bit < pageOffsets; bit = (bit | 31) + 1) {
      const missing = ~(bits[bit >>> 5] ?? outOfBounds()) >>> (bit & 31)
      if (missing !== 0) return from + bit + 31 - Math.clz32(missing & -missing)
    }
    next = to
  }
  return next
}

/** Returns the set with this floor, and with those pages of the spans that have an offset above it. */
function above(floor: number, spans: readonly Span[]): OffsetSet {
  const page = pageOf(floor)
  const isNeeded = countBelow(spans, page + pageOffsets) > countBelow(spans, floor)
  const start = isNeeded ? page : page + pageOffsets
  const first = spans[0]
  if (first === undefined || first.from >= start) return new OffsetSet(floor, spans)
  const [source, list] = [new SpanSource(spans), new SpanList()]
  source.moveBelow(start)
  source.moveBelow(Number.POSITIVE_INFINITY, list)
  return new OffsetSet(floor, list.spans)
}

/** Adds sorted ranges to a list of spans, or removes them, in one pass. It copies only the spans that change. */
class Editor {
  readonly #source: SpanSource
  readonly #result = new SpanList()
  readonly #adds: boolean
  /** The bitmap of the page that is being changed. */
  #bits: Uint32Array | undefined
  #page = -1

  constructor(before: readonly Span[], adds: boolean) {
    this.#source = new SpanSource(before)
    this.#adds = adds
  }

  change(from: number, to: number): void {
    for (let offset = from; offset < to;) {
      const page = pageOf(offset)
      if (page !== this.#page) this.#goTo(page)
      if (offset === page && to - page >= pageOffsets) {
        offset = pageOf(to)
        this.#source.moveBelow(offset)
        if (this.#adds) this.#result.push(fullSpan(page, offset))
      } else offset = this.#changeBits(offset, Math.min(to, page + pageOffsets))
    }
  }

  finish(): Span[] {
    this.#goTo(Number.POSITIVE_INFINITY)
    return this.#result.spans
  }

  #changeBits(from: number, to: number): number {
    if (this.#bits === undefined) {
      const before = this.#source.nextBelow(this.#page + pageOffsets)
      this.#bits = before === undefined ? new Uint32Array(pageWords) : bitsOf(before)
    }
    const bits = this.#bits
    const end = to - this.#page
    for (let bit = from - this.#page; bit < end; bit = (bit | 31) + 1) {
      const width = Math.min(32 - (bit & 31), end - bit)
      const mask = (0xffff_ffff >>> (32 - width)) << (bit & 31)
      const word = bits[bit >>> 5] ?? outOfBounds()
      bits[bit >>> 5] = this.#adds ? word | mask : word & ~mask
    }
    return to
  }

  #goTo(page: number): void {
    if (this.#bits !== undefined) this.#result.push(pageSpan(this.#page, this.#bits))
    this.#bits = undefined
    this.#page = page
    this.#source.moveBelow(page, this.#result)
  }
}
