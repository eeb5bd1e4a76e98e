// An immutable set of offsets. It stores a floor below which all offsets are in the set, ranges for full pages
// of 4,096 offsets, and a bitmap for each partly filled page. One unsettled record therefore costs a cursor one
// page, however many settled records follow it. A change returns a new set that shares the unchanged pages with
// the old one, which may still be in use, for example by a checkpoint that is being written.

import { groupBy } from '@quorate/protocol/private'
import { invariant } from '../../observe/invariants.ts'
import { firstThat } from '../tables/first-that.ts'

/** A flat list of half-open ranges: from, to, from, to, … They are sorted, disjoint and not empty. */
export type Ranges = readonly number[]

/**
 * A stretch of an `OffsetSet`: either one partly filled page with a bitmap, or any number of full pages
 * without one.
 */
export interface Span {
  readonly from: number
  readonly to: number
  readonly bits: Uint32Array | undefined
  /** The number of the span's offsets that are in the set, including those below the floor. */
  readonly count: number
}

export const pageOffsets = 4096
export const pageWords: number = pageOffsets / 32

export class OffsetSet {
  /** The lowest offset that is not in the set. */
  readonly floor: number
  /** Invariant: the spans are sorted, each has an offset above the floor, and no two full spans touch. */
  readonly spans: readonly Span[]
  readonly size: number
  /** The number of spans that have a bitmap. */
  readonly pages: number

  constructor(floor: number, spans: readonly Span[] = []) {
    this.floor = floor
    this.spans = spans
    this.size = Math.min(floor, spans[0]?.from ?? floor)
    this.pages = 0
    for (const { bits, count } of spans) {
      this.size += count
      if (bits !== undefined) this.pages += 1
    }
  }

  /** One past the highest offset in the set. */
  get end(): number {
    const last = this.spans.at(-1)
    if (last?.bits === undefined) return last?.to ?? this.floor
    const word = last.bits.findLastIndex((bits) => bits !== 0)
    return last.from + 32 * word + 32 - Math.clz32(last.bits[word]!)
  }

  /** Returns one past the set's highest offset below `offset`, or 0 if it has none. */
  endBelow(offset: number): number {
    for (let at = firstThat(this.spans, ({ from }) => from >= offset) - 1; at >= 0; at -= 1) {
      const { from, to, bits } = this.spans[at]!
      let end = Math.min(to, offset)
      while (bits !== undefined && end > from && !this.has(end - 1)) end -= 1
      if (end > from) return end
    }
    return Math.min(this.floor, offset)
  }

  has(offset: number): boolean {
    if (offset < this.floor) return true
    const span = this.spans[firstThat(this.spans, ({ to }) => to > offset)]
    if (span === undefined || span.from > offset) return false
    const bit = offset - span.from
    return span.bits === undefined || (span.bits[bit >>> 5]! & (1 << bit)) !== 0
  }

  /** Returns the first offset at or after `offset` that is not in the set. */
  nextMissing(offset: number): number {
    return nextMissing(this.spans, Math.max(offset, this.floor))
  }

  missingBelow(offset: number): number {
    return offset <= this.floor ? 0 : this.with([0, offset]).size - this.size
  }

  /** Returns the set's offsets from `from` up to `to`. It visits every bit of the partly filled pages. */
  rangesBetween(from: number, to: number): Ranges {
    const ranges: number[] = []
    const add = (first: number, end: number): void => {
      const [low, high] = [Math.max(first, from), Math.min(end, to)]
      if (low >= high) return
      if (low > (ranges.at(-1) ?? -1)) ranges.push(low, high)
      else ranges[ranges.length - 1] = Math.max(high, ranges.at(-1)!)
    }
    add(0, this.floor)
    for (const span of this.spans.filter((each) => each.to > from && each.from < to)) {
      if (span.bits === undefined) add(span.from, span.to)
      for (let bit = 0; span.bits !== undefined && bit < pageOffsets; bit += 1) {
        if (span.bits[bit >>> 5]! & (1 << bit)) add(span.from + bit, span.from + bit + 1)
      }
    }
    return ranges
  }

  /** Returns the offsets from `from` up to `to` that are not in the set. It costs as much as `rangesBetween`. */
  gapsBetween(from: number, to: number): Ranges {
    const ends = [from, ...this.rangesBetween(from, to), to]
    return ends.filter((_end, at) => ends[at - (at % 2)]! < ends[at - (at % 2) + 1]!)
  }

  with(ranges: Ranges): OffsetSet {
    if (ranges.length === 0) return this
    const { floor } = this
    if (this.spans.length === 0 && ranges.length === 2 && ranges[0]! <= floor) {
      return new OffsetSet(Math.max(floor, ranges[1]!))
    }
    const merger = new Merger(this.spans)
    // Also set the bits below the floor in the page that contains it, so that this page can become full.
    merger.add(pageOf(floor), floor)
    for (let at = 0; at < ranges.length; at += 2) {
      merger.add(Math.max(ranges[at]!, floor), ranges[at + 1]!)
    }
    const spans = merger.finish()
    const raised = nextMissing(spans, floor)
    const above = spans.filter(({ from, count }) => from + count > raised)
    return new OffsetSet(raised, above)
  }

  checkInvariants(): void {
    invariant(this.nextMissing(this.floor) === this.floor, 'the floor is the first missing offset')
    let end = 0
    for (const { from, to } of this.spans) {
      invariant(end <= from && this.floor < to, 'spans rise and end above the floor')
      end = to
    }
  }

  /** Returns the set without these ranges. The cost is proportional to the number of offsets in them. */
  without(ranges: Ranges): OffsetSet {
    if (ranges.length === 0) return this
    const whole = new Merger(this.spans)
    whole.add(0, this.floor)
    const cleared = groupBy(offsetsOf(ranges), pageOf)
    const pages = [...cleared.keys()]
    const spans = whole.finish().flatMap((span) => {
      const parts: Span[] = []
      let { from } = span
      for (let at = firstThat(pages, (page) => page >= from); pages[at]! < span.to; at += 1) {
        const page = pages[at]!
        const bits = span.bits?.slice() ?? new Uint32Array(pageWords).fill(0xffff_ffff)
        for (const offset of cleared.get(page)!)
          bits[(offset - page) >>> 5]! &= ~(1 << (offset - page))
        parts.push(fullSpan(from, page), pageSpan(page, bits))
        from = page + pageOffsets
      }
      return parts.length === 0 ? [span] : [...parts, fullSpan(from, span.to)]
    })
    const floor = Math.min(this.floor, ranges[0]!)
    const above = spans.filter(({ from, count }) => count > 0 && from + count > floor)
    return new OffsetSet(floor, above)
  }
}

export function pageSpan(from: number, bits: Uint32Array): Span {
  let count = 0
  for (let at = 0; at < pageWords; at += 1) {
    const pairs = bits[at]! - ((bits[at]! >>> 1) & 0x5555_5555)
    const nibbles = (pairs & 0x3333_3333) + ((pairs >>> 2) & 0x3333_3333)
    count += Math.imul((nibbles + (nibbles >>> 4)) & 0x0f0f_0f0f, 0x0101_0101) >>> 24
  }
  return { from, to: from + pageOffsets, bits: count === pageOffsets ? undefined : bits, count }
}

export function fullSpan(from: number, to: number): Span {
  return { from, to, bits: undefined, count: to - from }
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
    for (let offset = ranges[at]!; offset < ranges[at + 1]!; offset += 1) yield offset
  }
}

function pageOf(offset: number): number {
  return offset - (offset % pageOffsets)
}

function nextMissing(spans: readonly Span[], offset: number): number {
  let next = offset
  for (let at = firstThat(spans, ({ to }) => to > offset); at < spans.length; at += 1) {
    const { from, to, bits } = spans[at]!
    if (from > next) break
    for (let bit = next - from; bits !== undefined && bit < pageOffsets; bit = (bit | 31) + 1) {
      const missing = ~bits[bit >>> 5]! >>> (bit & 31)
      if (missing !== 0) return from + bit + 31 - Math.clz32(missing & -missing)
    }
    next = to
  }
  return next
}

/** Merges sorted ranges into a list of spans in one pass, and copies only the pages that change. */
class Merger {
  readonly #before: readonly Span[]
  readonly #merged: Span[] = []
  #taken = 0
  /** The bitmap of the page that is being changed. */
  #bits: Uint32Array | undefined
  #page = -1

  constructor(before: readonly Span[]) {
    this.#before = before
  }

  add(from: number, to: number): void {
    for (let offset = from; offset < to; ) {
      const page = pageOf(offset)
      if (page !== this.#page) this.#goTo(page)
      const covered = this.#merged.at(-1)?.to ?? 0
      if (covered > offset) offset = covered
      else if (offset === page && to - page >= pageOffsets) this.#push(fullSpan(page, pageOf(to)))
      else offset = this.#setBits(offset, Math.min(to, page + pageOffsets))
    }
  }

  finish(): Span[] {
    this.#goTo(Number.POSITIVE_INFINITY)
    return this.#merged
  }

  #setBits(from: number, to: number): number {
    this.#bits ??= new Uint32Array(pageWords)
    const bits = this.#bits
    const end = to - this.#page
    for (let bit = from - this.#page; bit < end; bit = (bit | 31) + 1) {
      const width = Math.min(32 - (bit & 31), end - bit)
      bits[bit >>> 5]! |= (0xffff_ffff >>> (32 - width)) << (bit & 31)
    }
    return to
  }

  #goTo(page: number): void {
    if (this.#bits !== undefined) this.#push(pageSpan(this.#page, this.#bits))
    this.#bits = undefined
    this.#page = page
    for (; this.#taken < this.#before.length; this.#taken += 1) {
      const span = this.#before[this.#taken]!
      if (span.from > page) return
      if (span.from === page && span.bits !== undefined) this.#bits = span.bits.slice()
      else this.#push(span)
    }
  }

  #push(span: Span): void {
    const last = this.#merged.at(-1)
    if (last !== undefined && span.to <= last.to) return
    const areFull = last !== undefined && last.bits === undefined && span.bits === undefined
    if (!areFull || span.from > last.to) this.#merged.push(span)
    else this.#merged[this.#merged.length - 1] = fullSpan(last.from, span.to)
  }
}
